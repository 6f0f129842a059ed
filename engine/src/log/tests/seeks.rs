//! The size of an index, and what seeks, searches and truncations read in a large segment.

use std::time::Duration;

use super::*;
use crate::{
    io::fake::{FaultPoint, Random},
    limits::{INDEX_SPACING_MAX_BYTES, READ_AHEAD_IDLE_MS, RECENT_READS},
    log::format::index::Indexes,
};

const VALUE: [u8; 4_200] = [7; 4_200];

/// Appends a batch of one record for each timestamp.
fn fill(world: &World, log: &Log<FakeEnv>, timestamps: impl IntoIterator<Item = i64>) {
    for (at, ms) in timestamps.into_iter().enumerate() {
        let (header, bytes) = batch(&[&VALUE], ms, &BatchOptions::default());
        let payload = Slice::copy_of(&bytes[HEADER_BYTES..]).into();
        let now_ms = world.sim.env().wall_ms();
        log.append_parts(&header, &payload, LeaderEpoch(0), now_ms).expect("taken");
        if at % 500 == 0 {
            world.sim.settle();
        }
    }
    world.sim.settle();
}

/// An idle log, with a recovery point and without a tail.
fn on_disk(settings: &Settings, times: impl IntoIterator<Item = i64>) -> (World, Log<FakeEnv>) {
    let world = World::fresh();
    let (log, _) = world.open(settings);
    fill(&world, &log, times);
    world.sim.advance(Duration::from_secs(60));
    (world, log)
}

/// Timestamps that rise with jitter, and stay below an outlier for long stretches.
fn uneven_timestamps(count: i64) -> Vec<i64> {
    let mut random = Random::new(SEED);
    let outlier = |n| if n % (count / 3) == 100 { count / 4 } else { 0 };
    (0..count).map(|n| n + outlier(n) + i64::from(random.byte() / 16)).collect()
}

fn base_of(batches: &[u8]) -> i64 {
    Header::from_prefix(batches).expect("a batch").base_offset.0
}

#[test]
fn the_index_of_the_largest_segment_is_small_whatever_the_interval() {
    for (batch_bytes, interval_bytes) in [(300, 0), (4_200, 4_096), (140_000, 4_096)] {
        let (mut indexes, base) = (Indexes::default(), Offset(0));
        for (position, n) in (0..2 << 30).step_by(batch_bytes).zip(0..) {
            indexes.add(base, Offset(n), position, (n, Offset(n)), interval_bytes);
            let most_bytes = (12 << 10) + position / INDEX_SPACING_MAX_BYTES * 20 + (5 << 10);
            assert!(indexes.held_bytes() as u64 <= most_bytes, "{batch_bytes} at {position}");
        }
    }
}

#[test]
fn dense_index_files_load_as_the_index_that_appends_build() {
    const BATCH_BYTES: i32 = 4_200;
    let (mut offsets, mut times, mut built) = (Vec::new(), Vec::new(), Indexes::default());
    let mut newest = (-1, Offset(0));
    for (ms, n) in uneven_timestamps(250_000).into_iter().zip(1_i32..) {
        let (offset, position) = (Offset(n.into()), n * BATCH_BYTES);
        offsets.extend([n.to_be_bytes(), position.to_be_bytes()].concat());
        if ms > newest.0 {
            newest = (ms, offset);
            times.extend([&ms.to_be_bytes()[..], &n.to_be_bytes()].concat());
        }
        built.add(Offset(0), offset, position.unsigned_abs().into(), newest, 4_096);
    }
    built.add_time(Offset(0), newest);
    let decode = |offsets: &[u8], times: &[u8]| Indexes::decode(offsets, times, 1 << 30, 250_001);
    let loaded = decode(&offsets, &times).expect("valid");
    assert!(loaded == built && loaded.held_bytes() < 96 << 10);
    assert!(decode(&built.encode_offsets(), &built.encode_times()) == Some(built));
}

#[test]
fn seeks_and_searches_by_time_are_exact_and_take_few_reads() {
    let timestamps = uneven_timestamps(7_000);
    let settings = Settings { segment_bytes: 24 << 20, ..Settings::default() };
    let (world, log) = on_disk(&settings, timestamps.iter().copied());
    for n in (0..7_100).step_by(7) {
        let (before, asked) = (world.sim.disk().reads(), log.clone());
        assert_eq!(base_of(&world.read(&log, Offset(n % 7_000), 1)), n % 7_000);
        assert!(world.sim.disk().reads() - before <= 6, "offset {n}");
        let search = async move { asked.offset_for_timestamp(n, end(&asked)).await };
        let found = world.sim.block_on(search).expect("readable").map(|hit| hit.offset.0);
        assert_eq!(found, (0..).zip(&timestamps).find(|(_, ms)| **ms >= n).map(|(at, _)| at));
        world.sim.settle();
        assert!(world.sim.disk().reads() - before <= 20, "time {n}");
        assert_eq!(world.volume.read_ahead().held_bytes(), 0, "nothing is read ahead");
    }
}

#[test]
fn slow_readers_keep_their_positions_beside_a_fast_one() {
    let settings = Settings { segment_bytes: 8 << 20, ..Settings::default() };
    let (world, log) = on_disk(&settings, 0..2_000);
    let starts: Vec<i64> = (5..).step_by(20).take(RECENT_READS - 1).collect();
    for start in starts.iter().chain(&[999]) {
        world.read(&log, Offset(*start), 1);
    }
    log.shared.state.borrow_mut().segments[0].evict_indexes();
    world.sim.disk().fail_until_healed(FaultPoint::ReadFile, libc::EMFILE);
    let mut fast = 1_000..;
    for step in 1..5 {
        world.sim.advance(Duration::from_millis(2 * READ_AHEAD_IDLE_MS));
        for from in fast.by_ref().take(100).chain(starts.iter().map(|start| start + step)) {
            assert_eq!(base_of(&world.read(&log, Offset(from), 1)), from);
        }
    }
    assert_eq!(base_of(&world.read(&log, Offset(9), 1)), 9, "a read may be repeated");
    for from in 1_400..1_450 {
        assert_eq!(base_of(&world.read(&log, Offset(from), 20_000)), from, "or be used in part");
    }
}

#[test]
fn a_corrupt_base_offset_hides_no_later_batch() {
    let (world, log) = on_disk(&Settings::default(), 0..1_000);
    let batch_bytes = world.read(&log, Offset(0), 1).len();
    for (corrupt, next) in (900..940).zip(901..).step_by(3) {
        let flip = |bytes: &mut Vec<u8>| bytes[corrupt * batch_bytes + 5] ^= 1;
        world.sim.disk().edit(&file("00000000000000000000.log"), flip);
        assert_eq!(base_of(&world.read(&log, Offset(next), 1)), next);
    }
}

#[test]
fn a_crash_after_a_clean_restart_scans_from_the_recovery_point() {
    let (world, log) = on_disk(&Settings::default(), 0..1_000);
    let known_bytes = log.size_bytes();
    world.close(&log);
    let (log, _) = world.open(&Settings::default());
    fill(&world, &log, 0..10);
    let world = world.power_cut();
    let (log, report) = world.open(&Settings::default());
    assert_eq!((end(&log), report.scanned_bytes), (Offset(1_010), log.size_bytes() - known_bytes));
}

#[test]
fn a_truncation_scans_from_the_recovery_point_if_that_stays() {
    let (world, mut log) = on_disk(&Settings::default(), 0..2_000);
    let batch_bytes = log.size_bytes() / 2_000;
    fill(&world, &log, 0..10);
    for (to, scanned_batches) in [(2_005, 5), (2_000, 0), (1_999, 1_999), (2_003, 2_003)] {
        let before = world.sim.disk().reads();
        world.sim.block_on(async move { log.close_and_truncate(Offset(to)).await }).expect("done");
        let (reopened, report) = world.open(&Settings::default());
        log = reopened;
        assert_eq!((end(&log), report.scanned_bytes), (Offset(to), scanned_batches * batch_bytes));
        assert!(scanned_batches > 5 || world.sim.disk().reads() - before < 10, "to {to}");
        fill(&world, &log, 0..10);
    }
}
