//! Hostile bytes at every entrance of the wire module: golden frames, damaged and cut at random,
//! must neither panic nor take more memory than a small multiple of themselves, and what is
//! understood must read the same once written. Each entrance has a loop of `engine::fuzz`.

#[path = "../../engine/tests/memory/counting.rs"]
mod counting;
#[path = "wire/golden.rs"]
mod golden;

use counting::counted;
use millrace_engine::{
    fuzz::{Random, damage, runs},
    io::buf::{Chain, Pool, TailBuf},
};
use millrace_net::wire::{
    ApiKey, Encoder,
    testing::{ENTRANCES, Entrance, Outcome},
};

/// What a frame may cost beyond its own length, in bytes: the text of an error, a spilled chain.
const MEMORY_BASE_BYTES: i64 = 8 << 10;

/// What a frame off the hot path may cost per byte of its own: its smallest elements take one byte
/// on the wire and a vector's slot in memory. The hot path has no such vectors.
const MEMORY_FACTOR_TYPED: i64 = 76;

/// The bytes as a chain of up to three slices.
fn chain_of(bytes: &[u8], random: &mut Random) -> Chain {
    let mut buffer = TailBuf::unpooled(bytes.len());
    buffer.append(bytes);
    let mut cuts = [random.below(bytes.len()), random.below(bytes.len())];
    cuts.sort_unstable();
    let mut chain = Chain::new();
    chain.push(buffer.slice(0..cuts[0]));
    chain.push(buffer.slice(cuts[0]..cuts[1]));
    chain.push(buffer.slice(cuts[1]..bytes.len()));
    chain
}

fn is_hot(key: ApiKey) -> bool {
    matches!(key, ApiKey::Produce | ApiKey::Fetch | ApiKey::ApiVersions)
}

/// Prints what was being tried when a check fails.
struct Report<'a> {
    entrance: &'a Entrance,
    version: i16,
    frame: &'a [u8],
}

impl Drop for Report<'_> {
    fn drop(&mut self) {
        if std::thread::panicking() {
            let (key, version) = (self.entrance.key, self.version);
            let hex: String = self.frame.iter().map(|byte| format!("{byte:02x}")).collect();
            eprintln!("{key:?} v{version}: {hex}");
        }
    }
}

fn attack(entrance: &Entrance) {
    let frames = golden::frames(entrance.key, entrance.is_request);
    // The APIs of telemetry, share groups and streams have no golden frames.
    if frames.is_empty() {
        return;
    }
    let mut encoder = Encoder::new(Pool::new(64 << 20));
    runs(|random| {
        let (base, other) = (random.choose(&frames), random.choose(&frames));
        let mut frame = base.bytes.clone();
        damage(random, &mut frame, &other.bytes);
        let chain = chain_of(&frame, random);
        let version = base.version;
        let _report = Report { entrance, version, frame: &frame };
        check(entrance, &mut encoder, &chain, version);
    });
}

fn check(entrance: &Entrance, encoder: &mut Encoder, frame: &Chain, version: i16) {
    let (outcome, counts) = counted(|| (entrance.pass)(encoder, frame, version));
    let factor = if is_hot(entrance.key) { 1 } else { MEMORY_FACTOR_TYPED };
    let length = i64::try_from(frame.len()).expect("a small frame");
    let bound = MEMORY_BASE_BYTES + factor * length;
    assert!(counts.peak <= bound, "{counts:?} for {length} bytes");
    match outcome {
        Outcome::Refused(_) => {}
        Outcome::Unwritable(error) => assert!(!is_hot(entrance.key), "{error}"),
        Outcome::Written(written) => {
            let body = written.sub(4..written.len());
            match (entrance.pass)(encoder, &body, version) {
                Outcome::Written(again) => assert_eq!(again.to_vec(), written.to_vec()),
                other => panic!("what was written is not understood: {other:?}"),
            }
        }
    }
}

#[test]
fn hostile_requests_off_the_hot_path() {
    ENTRANCES.iter().filter(|one| one.is_request && !is_hot(one.key)).for_each(attack);
}

#[test]
fn hostile_responses_off_the_hot_path() {
    ENTRANCES.iter().filter(|one| !one.is_request && !is_hot(one.key)).for_each(attack);
}

#[test]
fn hostile_requests_on_the_hot_path() {
    ENTRANCES.iter().filter(|one| one.is_request && is_hot(one.key)).for_each(attack);
}

#[test]
fn hostile_responses_on_the_hot_path() {
    ENTRANCES.iter().filter(|one| !one.is_request && is_hot(one.key)).for_each(attack);
}
