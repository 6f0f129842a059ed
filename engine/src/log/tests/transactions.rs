//! Compaction of a log with transactions, as Kafka leaves one.

use std::time::Duration;

use super::{
    compaction::{LIMITS, compacted, records_in},
    *,
};
use crate::{io::Disk, types::ProducerId};

/// Keys of control records.
pub(in crate::log) const ABORT: &str = "\0\0\0\0";
pub(in crate::log) const COMMIT: &str = "\0\0\0\x01";
const UNKNOWN: &str = "\0\0\0\x09";

/// A batch of one record in a transaction of `producer`.
pub(in crate::log) fn of_transaction(offset: i32, producer: i64, key: &str) -> Vec<u8> {
    let options = BatchOptions {
        producer_id: ProducerId(producer),
        producer_epoch: 0,
        base_sequence: offset,
        transactional: true,
        control: key.starts_with('\0'),
        base_offset: Offset(offset.into()),
        ..BatchOptions::default()
    };
    let record = NewRecord {
        timestamp_ms: 1,
        key: Some(key.as_bytes()),
        value: Some(&[0; 6]),
        headers: &[],
    };
    let (mut builder, mut bytes) = (BatchBuilder::new(), Vec::new());
    builder.push(&record).expect("it fits");
    builder.finish(&options, &mut bytes).expect("it has a record");
    bytes
}

/// The offsets that are left of these batches, two to a segment, after each of three passes.
fn passes(batches: &[(i64, &str)], segment_bytes: u64) -> [Vec<i64>; 3] {
    let world = World::fresh();
    let disk = world.sim.disk();
    world.sim.block_on(async move { disk.create_dir(dir()).await }).expect("made");
    for (&(producer, key), offset) in batches.iter().zip(0..) {
        let path = file(&format!("{:020}.log", offset / 2 * 2));
        world.sim.disk().edit(&path, |bytes| bytes.extend(of_transaction(offset, producer, key)));
    }
    let (log, _) =
        world.open(&Settings { segment_bytes, producer_id_expiration_ms: 1, ..compacted() });
    let theirs = end(&log).0;
    std::array::from_fn(|_| {
        for _ in 0..2 {
            world.append(&log, &[&[0; 2_000]]);
            world.sim.advance(Duration::from_mins(1));
            retention::apply(&world, &log);
        }
        let cleaned = log.clone();
        world.sim.block_on(async move { cleaned.compact(&|| LIMITS).await }).expect("cleaned");
        let offsets = records_in(&world.read_all(&log)).into_iter().map(|record| record.offset);
        offsets.filter(|offset| *offset < theirs).collect()
    })
}

#[test]
fn aborted_records_go_at_once_and_markers_after_their_records() {
    let batches = [
        (1, "a"),
        (1, COMMIT),
        (1, "a"),
        (2, "b"),
        (1, "b"),
        (2, COMMIT),
        (1, ABORT),
        (2, UNKNOWN),
        (3, "c"),
        (3, COMMIT),
        (3, "c"),
        (3, COMMIT),
    ];
    for segment_bytes in [1, 1_500] {
        let [first, second, third] = passes(&batches, segment_bytes);
        assert_eq!(first, [0, 1, 3, 5, 6, 7, 9, 10, 11]);
        assert_eq!(second, first, "the time of the markers begins");
        assert_eq!(third, [0, 1, 3, 5, 7, 10, 11]);
    }
}

#[test]
fn nothing_from_an_open_transaction_on_counts_or_goes() {
    let batches = [(1, "a"), (1, "a"), (2, "a"), (1, "a"), (1, "a"), (1, COMMIT)];
    // The marker of the first transaction is after the last stable offset, so that one waits too.
    assert_eq!(passes(&batches, 1_500)[2], [0, 1, 2, 3, 4, 5]);
}
