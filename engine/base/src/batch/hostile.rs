//! Random damage at every entrance of untrusted bytes: no panic, bounded output, sound answers. The
//! corpus is the fixtures.

#![expect(clippy::disallowed_methods, reason = "the fixtures lie in the repository")]

use std::path::Path;

use super::*;
use crate::{
    fuzz::{Random, damage, reaching_runs, runs},
    io::buf::{Chain, Slice},
    types::Offset,
};

const NOW_MS: i64 = 1_700_000_000_000;

fn corpus() -> Vec<Vec<u8>> {
    let directory = Path::new(env!("CARGO_MANIFEST_DIR")).join("src/batch/fixtures");
    let mut batches = Vec::new();
    for entry in std::fs::read_dir(directory).expect("the fixtures are in the repository") {
        let path = entry.expect("readable").path();
        if path.extension().is_some_and(|extension| extension == "batch") {
            batches.push(std::fs::read(path).expect("readable"));
        }
    }
    // In an order that no file system decides, so that a seed means the same everywhere.
    batches.sort();
    batches
}

fn random_slices(random: &mut Random, bytes: &[u8]) -> Chain {
    let mut chain = Chain::new();
    let mut rest = bytes;
    while !rest.is_empty() {
        let most = if random.chance(50) { rest.len() } else { 40 };
        let (part, behind) = rest.split_at((1 + random.below(most)).min(rest.len()));
        chain.push(Slice::copy_of(part));
        rest = behind;
    }
    chain
}

fn random_rules(random: &mut Random) -> Rules {
    Rules {
        compacted: random.chance(33),
        timestamp_type: if random.chance(33) {
            TimestampType::LogAppendTime
        } else {
            TimestampType::CreateTime
        },
        timestamp_before_max_ms: if random.chance(33) { 1000 } else { i64::MAX },
        strict: random.chance(50),
        decompressed_cap_bytes: if random.chance(33) { 1000 } else { 1 << 20 },
        ..Rules::default()
    }
}

#[test]
fn headers() {
    runs(|random| {
        let mut bytes = [0; HEADER_BYTES];
        bytes.iter_mut().for_each(|byte| *byte = random.byte());
        if random.chance(50) {
            bytes[random.below(HEADER_BYTES)..].fill(0xFF);
        }
        let header = Header::parse(&bytes);
        assert_eq!(header.encode(), bytes);
        assert!(header.next_offset() >= header.last_offset());
        assert!(header.last_sequence() >= -1);
        assert!(header.size_bytes() >= header.payload_bytes());
        if header.is_plausible() {
            assert_eq!(header.size_bytes(), header.payload_bytes() + HEADER_BYTES);
        }
    });
}

#[test]
fn batches() {
    let corpus = corpus();
    reaching_runs(|random| {
        let mut bytes = random.choose(&corpus).clone();
        let mut damaged = bytes.split_off(random.pick(&[0, HEADER_BYTES]));
        let other = random.choose(&corpus);
        damage(random, &mut damaged, other);
        bytes.append(&mut damaged);
        if random.chance(88) {
            mend(&mut bytes);
        }
        let rules = random_rules(random);
        let chain = random_slices(random, &bytes);
        let Ok(accepted) = check(&chain, &rules, NOW_MS) else { return false };
        let header = accepted.header;
        assert!(header.is_plausible());
        assert_eq!(accepted.size_bytes(), bytes.len());
        assert_eq!(accepted.payload.to_vec(), bytes[HEADER_BYTES..]);
        assert_eq!(header.crc, checksum(&header.encode(), [&bytes[HEADER_BYTES..]]));
        if rules.strict {
            reads_back(&accepted);
        }
        if random.chance(12) {
            changes_codec_or_refuses(random, &chain, &accepted, &rules);
        }
        true
    });
}

/// The consumer's decoder, which has a record parser of its own, finds what the header promises.
fn reads_back(Accepted { header, payload }: &Accepted) {
    let bytes = record_bytes(header, payload, 1 << 20).expect("validated");
    let records: Vec<_> = Records::new(header, &bytes).map(|it| it.expect("validated")).collect();
    assert!(records.iter().map(|record| record.offset_delta).eq(0..header.record_count));
    let newest = records.iter().map(|record| record.timestamp_ms(header)).fold(-1, i64::max);
    assert_eq!(header.max_timestamp_ms, newest);
}

fn changes_codec_or_refuses(random: &mut Random, sent: &Chain, accepted: &Accepted, rules: &Rules) {
    let codec = random.pick(&Codec::ALL);
    let rules = Rules { compression: Some(Compression { codec, level: None }), ..rules.clone() };
    let Ok(made) = check(sent, &rules, NOW_MS) else { return };
    if accepted.header.codec() == Some(codec) {
        return assert_eq!(made.header, accepted.header);
    }
    let mut whole = Chain::from(Slice::copy_of(&made.header.encode()));
    made.payload.slices().iter().for_each(|slice| whole.push(slice.clone()));
    let again = Rules { decompressed_cap_bytes: 1 << 20, ..Rules::default() };
    match check(&whole, &again, NOW_MS) {
        Ok(again) => assert_eq!(again.header.codec(), Some(codec)),
        // A stored batch may say LogAppendTime or carry a time from the future; clients may not.
        Err(Rejection::InvalidTimestamp { .. }) => {}
        Err(other) => panic!("{other:?}"),
    }
}

#[test]
fn records() {
    let corpus = corpus();
    let mut header = Header::from_prefix(&corpus[0]).expect("a header");
    let seeds: Vec<Vec<u8>> = corpus
        .iter()
        .filter(|batch| {
            Header::from_prefix(batch).is_some_and(|header| header.codec() == Some(Codec::None))
        })
        .map(|batch| batch[HEADER_BYTES..].to_vec())
        .collect();
    runs(|random| {
        let mut bytes =
            if random.chance(12) { random.bytes(200) } else { seeds[random.below(3)].clone() };
        damage(random, &mut bytes, &seeds[0]);
        header.record_count = match random.below(4) {
            0 => i32::MAX,
            1 => -1,
            _ => i32::try_from(random.below(6)).expect("small"),
        };
        let (mut walked, mut seen_bytes, mut failed) = (0, 0, false);
        for record in Records::new(&header, &bytes) {
            assert!(!failed, "nothing follows an error");
            let Ok(record) = record else {
                failed = true;
                continue;
            };
            walked += 1;
            seen_bytes += 7 + record.key.map_or(0, <[u8]>::len);
            seen_bytes += record.value.map_or(0, <[u8]>::len);
            let declared = record.headers.len();
            let pairs: Vec<_> = record.headers.collect();
            assert_eq!(pairs.len(), declared);
            seen_bytes += pairs
                .iter()
                .map(|(key, value)| 2 + key.len() + value.map_or(0, <[u8]>::len))
                .sum::<usize>();
        }
        assert!(seen_bytes <= bytes.len(), "nothing is seen that is not there");
        assert!(failed || walked == header.record_count.max(0));
        let found = first_at_or_after(&header, &bytes, NOW_MS, Offset(0));
        assert!(failed || found.is_ok());
        assert_eq!(first_with_max_timestamp(&header, &bytes).is_err(), failed);
    });
}

#[test]
fn compressed() {
    let corpus = corpus();
    let mut out = Vec::new();
    runs(|random| {
        let batch = random.choose(&corpus);
        let header = Header::from_prefix(batch).expect("a header");
        let mut bytes = batch[HEADER_BYTES..].to_vec();
        let mut codec = header.codec().expect("known");
        if random.chance(6) {
            (codec, bytes) = (random.pick(&Codec::ALL), random.bytes(300));
        }
        damage(random, &mut bytes, &corpus[0]);
        let cap_bytes = if random.chance(50) { random.below(1000) } else { 1 << 20 };
        if random.chance(2) {
            out = Vec::new();
        }
        let before = out.capacity();
        let result = decompress(codec, &bytes, cap_bytes, &mut out);
        if result.is_ok() {
            assert!(out.len() <= cap_bytes);
        }
        // Reading into a vector asks for a little room, then at most doubles what it holds.
        assert!(out.capacity() <= before.max(2 * cap_bytes + 64), "{codec:?}");
    });
}

/// What compaction leaves of a stored batch is one again, in the same place.
#[test]
fn filtered() {
    let corpus = corpus();
    reaching_runs(|random| {
        let (mut bytes, other) = (random.choose(&corpus).clone(), random.choose(&corpus));
        damage(random, &mut bytes, other);
        mend(&mut bytes);
        if !is_intact(&bytes) {
            return false;
        }
        let remains = Remains {
            horizon_ms: random.pick(&[None, Some(0), Some(NOW_MS), Some(i64::MAX)]),
            keep_empty: random.chance(50),
            cap_bytes: 1 << 20,
        };
        let mut out = b"before".to_vec();
        let left =
            filter(&bytes, &remains, |_, stays| stays.fill_with(|| random.chance(50)), &mut out);
        let batch = out.strip_prefix(b"before").expect("what was there stays");
        let Ok(Some(header)) = left.as_ref().map(Filtered::header) else {
            assert!(batch.is_empty());
            return false;
        };
        let before = Header::from_prefix(&bytes).expect("an intact batch has one");
        assert!(is_intact(batch) && Header::from_prefix(batch) == Some(*header));
        assert_eq!(header.base_offset, before.base_offset);
        assert_eq!(header.next_offset(), before.next_offset());
        true
    });
}
