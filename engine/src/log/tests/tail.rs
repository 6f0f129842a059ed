//! The tail in memory: what it costs and what it serves.

use std::time::Duration;

use super::{super::state::volume::cache::Cached, *};
use crate::{
    io::{buf::copied_bytes, fake::FaultPoint},
    limits::{INDEX_CACHE_BYTES, OPEN_SEALED_FILES},
};

#[test]
fn a_payload_byte_is_copied_once() {
    let world = World::fresh();
    let (log, _) = world.open(&Settings::default());
    world.append(&log, &[b"makes the files"]);
    let (header, bytes) = batch(&[&[5; 100_000]], 1, &BatchOptions::default());
    let payload = Slice::copy_of(&bytes[HEADER_BYTES..]).into();
    let before = copied_bytes();
    let appended = log.append_parts(&header, &payload, LeaderEpoch(0), 1).expect("taken");
    world.sim.settle();
    let Read::Ready(chain) = log.read(appended.base_offset, 1, end(&log)) else {
        panic!("the tail is in memory")
    };
    assert_eq!(copied_bytes() - before, bytes.len() as u64);
    assert_eq!(chain.len(), bytes.len());
}

#[test]
fn a_quiet_log_keeps_one_block() {
    let world = World::fresh();
    let (log, _) = world.open(&Settings::default());
    for _ in 0..100 {
        world.append(&log, &[&[1; 3_000]]);
    }
    assert!(world.pool.in_use_bytes() > 4_096);
    let all = world.read_all(&log);
    world.sim.advance(Duration::from_secs(60));
    assert_eq!(world.pool.in_use_bytes(), 4_096);
    assert_eq!(world.read_all(&log), all, "the rest is read from disk");
    world.append(&log, &[b"goes on"]);
}

#[test]
fn the_tail_is_bounded_over_all_logs() {
    let world = World::fresh();
    let (log, _) = world.open(&Settings::default());
    for _ in 0..100 {
        world.append(&log, &[&[1; 60_000]]);
    }
    let held = world.pool.in_use_bytes();
    assert!(held <= (1 << 20) + (512 << 10), "{held} bytes for a budget of 1 MiB");
    let last = Offset(end(&log).0 - 1);
    assert!(matches!(log.read(last, 1, end(&log)), Read::Ready(_)));
    assert!(matches!(log.read(Offset(0), 1, end(&log)), Read::Cold(_)));
}

#[test]
fn without_buffers_an_append_waits() {
    let world = World::fresh();
    let pool = Pool::new(64 << 10);
    let opening = Log::open(
        world.sim.env(),
        world.volume.clone(),
        pool,
        dir().to_owned(),
        Settings::default(),
    );
    let (log, _) = world.sim.block_on(opening).expect("opened");
    let mut sent = 0;
    while world.send(&log, &[&[1; 10_000]], &BatchOptions::default()).is_ok() {
        sent += 1;
    }
    assert!((2..7).contains(&sent), "{sent}");
    let full = world.send(&log, &[&[1; 10_000]], &BatchOptions::default());
    assert!(matches!(full, Err(AppendError::Busy)));
    world.sim.settle();
    world.append(&log, &[&[1; 10_000]]);
}

#[test]
fn the_largest_batch_spans_chunks_and_segments_of_any_size() {
    let world = World::fresh();
    let settings = Settings { segment_bytes: 4_096, ..Settings::default() };
    let (log, _) = world.open(&settings);
    let values: Vec<Vec<u8>> = (1..6_u8).map(|n| vec![n; 700_000]).collect();
    for value in &values {
        world.append(&log, &[value]);
    }
    let all = world.read_all(&log);
    drop(log);
    let world = world.power_cut();
    let (log, _) = world.open(&settings);
    assert_eq!(world.read_all(&log), all);
    assert_eq!(end(&log), Offset(5));
}

/// Of the chunks of one batch only the first was given back. The others filled the pool, and
/// appends waited until the log counted as quiet.
#[test]
fn batches_of_any_size_keep_the_tail_within_its_budget() {
    for value_bytes in [100_000, 300_000, 600_000, 1_000_000] {
        let world = World::fresh();
        let (log, _) = world.open(&Settings::default());
        for _ in 0..20 {
            world.append(&log, &[&vec![1; value_bytes]]);
            assert!(world.pool.in_use_bytes() <= 2 << 20, "{value_bytes}: {:?}", world.pool);
        }
    }
}

/// The file that had to make room for another was of the same log, which was still borrowed: a
/// consumer of 257 segments ended the process.
#[test]
fn a_log_may_push_its_own_files_and_indexes_out_of_the_cache() {
    let world = World::fresh();
    let (log, _) = world.open(&small_segments());
    for _ in 0..OPEN_SEALED_FILES + 10 {
        world.append(&log, &[&[1; 900]]);
    }
    let all = world.read_all(&log);
    world.sim.advance(Duration::from_secs(30));
    for _ in 0..2 {
        world.volume.cache().note(&log.shared, Offset(0), Cached::Indexes(INDEX_CACHE_BYTES));
        assert!(world.read_all(&log) == all);
    }
    let state = log.shared.state.borrow();
    let open = state.segments.iter().filter(|segment| segment.file.is_some()).count();
    assert_eq!(open, OPEN_SEALED_FILES + 1, "those of the cache, and the active one");
}

/// What it had not written stayed for ever, and the logs of other disks had to do without.
#[test]
fn a_log_that_fails_gives_its_memory_back_and_is_read_on() {
    for point in [FaultPoint::Write, FaultPoint::Zeros, FaultPoint::Sync] {
        let (world, log) = World::with_batches::<150>(10);
        let acknowledged = world.read_all(&log);
        world.sim.disk().fail(point, 0, libc::EIO);
        for n in 0..10 {
            world.send(&log, &[&[n; 50_000]], &BatchOptions::default()).expect("taken");
        }
        world.sim.settle();
        assert!(log.failure().is_some(), "{point:?}");
        assert_eq!(world.pool.in_use_bytes(), 0, "{point:?}");
        assert_eq!(world.read_all(&log), acknowledged, "{point:?}");
    }
}
