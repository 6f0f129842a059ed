//! Bits that flip in a sealed segment, which no start reads.

use std::{ops::Range, time::Duration};

use super::*;
use crate::{
    error::{Error, Kind, Result},
    io::Spawn,
    log::inspect,
};

const LOG: &str = "00000000000000000000.log";

/// The bytes of a header that nothing vouches for, as in Kafka.
const LEADER_EPOCH: Range<usize> = 12..16;

/// A log of 20 batches after a restart, with a bit flipped in byte `at` of its second batch; and
/// its first batch.
fn rotten(at: usize) -> (World, Log<FakeEnv>, Vec<u8>) {
    let (world, log) = World::with_batches::<30>(20);
    let all = world.read_all(&log);
    let size = all.len() / 20;
    world.close(&log);
    let world = world.power_cut();
    world.sim.disk().edit(&file(LOG), |bytes| bytes[size + at] ^= 1 << (at % 8));
    let (log, _) = world.open(&small_segments());
    (world, log, all[..size].to_vec())
}

fn every_byte() -> impl Iterator<Item = usize> {
    (0..rotten(0).2.len()).filter(|at| !LEADER_EPOCH.contains(at))
}

fn read(world: &World, log: &Log<FakeEnv>, from: i64) -> Result<Vec<u8>> {
    let Read::Cold(cold) = log.read(Offset(from), 10_000, end(log)) else {
        panic!("{from} is not on disk alone");
    };
    let log = log.clone();
    world.sim.block_on(async move { log.read_cold(cold).await }).map(|chain| chain.to_vec())
}

/// Only headers were looked at, and librdkafka compares no checksum unless it is told to.
#[test]
fn no_flipped_bit_is_served() {
    for at in every_byte() {
        let (world, log, first) = rotten(at);
        assert_eq!(read(&world, &log, 0).expect("whole"), first, "byte {at}");
        let error = read(&world, &log, 1).expect_err("damaged");
        assert_eq!(error.kind(), Kind::Corrupt, "byte {at}");
        assert!(error.to_string().contains(LOG), "{error}");
        read(&world, &log, 4).expect("the index leads on");
    }
}

/// At a megabyte a second.
fn scrub(world: &World, log: &Log<FakeEnv>) -> Vec<Error> {
    let log = log.clone();
    world.sim.block_on(async move { log.scrub(1e6).await })
}

#[test]
fn the_scrubber_finds_every_flipped_bit() {
    for at in every_byte() {
        let (world, log, first) = rotten(at);
        let [damage] = &scrub(&world, &log)[..] else { panic!("byte {at}: not one finding") };
        let (text, place) = (damage.to_string(), format!("file position {}", first.len()));
        assert!(text.contains(LOG) && text.contains(&place), "byte {at}: {text}");
    }
}

#[test]
fn the_scrubber_keeps_its_rate_and_mends_an_index() {
    let world = World::fresh();
    let (log, _) = world.open(&Settings { segment_bytes: 2 << 20, ..Settings::default() });
    for _ in 0..21 {
        world.send(&log, &[&vec![7; 100_000]], &BatchOptions::default()).expect("taken");
        world.sim.advance(Duration::from_secs(1));
    }
    let (disk, index) = (world.sim.disk(), file(LOG).with_extension("index"));
    let (good, since_ms) = (disk.content(&index), world.sim.env().wall_ms());
    disk.edit(&index, |bytes| bytes[3] ^= 1);
    assert!(scrub(&world, &log).is_empty());
    assert!((2_000..2_300).contains(&(world.sim.env().wall_ms() - since_ms)));
    world.sim.advance(Duration::from_secs(1));
    assert_eq!(disk.content(&index), good);
}

#[test]
fn a_segment_that_goes_while_it_is_scrubbed_is_no_damage() {
    for steps in 0..40 {
        let (world, log) = World::with_batches::<200>(9);
        let none = Settings { retention_bytes: 0, file_delete_delay_ms: 0, ..small_segments() };
        log.set_settings(none).expect("valid");
        let scrubbed = log.clone();
        world.sim.env().spawn(async move { assert!(scrubbed.scrub(f64::MAX).await.is_empty()) });
        world.sim.run(steps);
        assert!(retention::apply(&world, &log) > 0);
        world.sim.advance(Duration::from_secs(1));
    }
}

fn verify(world: &World) -> Vec<String> {
    let disk = world.sim.disk();
    world.sim.block_on(async move { inspect::verify(&disk, dir()).await }).expect("read").damage
}

#[test]
fn verifying_names_the_batch_of_every_flipped_bit() {
    for at in every_byte() {
        let (world, _, first) = rotten(at);
        let (found, place) = (verify(&world), format!("file position {}", first.len()));
        assert!(found[0].contains(LOG) && found[0].contains(&place), "byte {at}: {found:?}");
    }
}

#[test]
fn verifying_names_each_file_that_is_cut_or_changed_and_a_dump_survives_it() {
    let (world, log) = World::with_batches::<200>(9);
    world.close(&log);
    assert_eq!(verify(&world), [""; 0]);
    let files = world.files().into_iter().filter(|(name, _)| name != "leader-epoch-checkpoint");
    for (name, good) in files {
        let changed = good.iter().map(|byte| byte ^ 0x55).collect();
        // One that is empty was never written.
        let cut = (name != "durable-end").then(Vec::new);
        for bad in cut.into_iter().chain([changed]) {
            let (disk, path) = (world.sim.disk(), file(&name));
            disk.edit(&path, |bytes| *bytes = bad);
            assert_eq!(verify(&world).len(), 1, "{name}");
            let dump = async move { inspect::dump(&disk, &path, true, &mut Vec::new()).await };
            let _may_be_refused = world.sim.block_on(dump);
        }
        world.sim.disk().edit(&file(&name), |bytes| *bytes = good);
    }
}
