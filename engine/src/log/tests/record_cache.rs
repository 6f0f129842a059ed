//! The record cache: which reads it saves, what it evicts, and what it must no longer serve.

use std::{cell::RefCell, rc::Rc, sync::Arc, time::Duration};

use super::{
    compaction::{LIMITS, compacted, records_in},
    *,
};
use crate::{
    error::Kind,
    io::{Spawn, cache_budget::CacheBudget},
    limits::{
        CACHE_CHECK_INTERVAL_MS, CACHE_INITIAL_BYTES, CACHE_READER_CHECKS, CACHE_UNUSED_CHECKS,
    },
    log::{CacheStatistics, format::names},
};

const MIB: usize = 1 << 20;
const VALUE_BYTES: usize = 20_000;

/// A world whose disk reads into the shard's buffers, with a cache of `limit_bytes`.
fn with_cache(sim: Sim, limit_bytes: usize) -> (World, Arc<CacheBudget>) {
    let (world, budget) = (World::new(sim), Arc::new(CacheBudget::fixed(limit_bytes)));
    world.sim.disk().read_into(&world.pool);
    world.volume.enable_record_cache(budget.clone());
    (world, budget)
}

fn write(world: &World, name: &str, bytes: usize) -> Log<FakeEnv> {
    let (log, _) = world.open_at(&Path::new("/data").join(name), &Settings::default());
    for n in 0..bytes / VALUE_BYTES {
        world.append(&log, &[&[u8::try_from(n % 251).expect("small"); VALUE_BYTES]]);
    }
    log
}

/// A log of `bytes` that an earlier process has written, and its contents.
fn old_log(bytes: usize, limit_bytes: usize) -> (World, Log<FakeEnv>, Vec<u8>) {
    let world = World::fresh();
    let log = write(&world, "topic-0", bytes);
    let contents = world.read_all(&log);
    world.close(&log);
    let (world, _) = with_cache(world.sim.crash(SEED), limit_bytes);
    let (log, _) = world.open(&Settings::default());
    (world, log, contents)
}

fn statistics(world: &World) -> CacheStatistics {
    let mut sum = CacheStatistics::default();
    world.volume.add_cache_statistics(&mut sum);
    sum
}

#[test]
fn written_batches_are_read_from_memory_also_after_the_log_has_gone_idle() {
    let (world, _) = with_cache(Sim::new(SEED), 32 * MIB);
    let log = write(&world, "topic-0", 12 * MIB);
    let reads = world.sim.disk().reads();
    let contents = world.read_all(&log);
    world.sim.advance(Duration::from_secs(300));
    assert!(world.read_all(&log) == contents);
    assert_eq!(world.sim.disk().reads(), reads);
    let figures = statistics(&world);
    assert_eq!((figures.hit_bytes, figures.miss_bytes), (2 * contents.len() as u64, 0));
    assert!(world.pool.in_use_bytes() < 64 << 10, "the cache takes nothing from appends");
    assert!(world.files().iter().any(|(_, file)| file.starts_with(&contents)));
}

#[test]
fn the_cache_grows_only_for_a_reader_that_it_has_missed_and_shrinks_afterwards() {
    let (world, _) = with_cache(Sim::new(SEED), 1024 * MIB);
    let (log, _) = world.open(&Settings { segment_bytes: 4 << 20, ..Settings::default() });
    let grown_mib = |written_mib: usize| {
        let before = statistics(&world).used_bytes;
        (0..4 * written_mib).for_each(|_| _ = world.append(&log, &[&vec![7; 250_000]]));
        statistics(&world).used_bytes.saturating_sub(before) >> 20
    };
    grown_mib(CACHE_INITIAL_BYTES / MIB + 16);
    assert_eq!(grown_mib(8), 0);
    world.sim.advance(Duration::from_secs(2));
    assert_eq!(grown_mib(8), 0);
    let before = statistics(&world).used_bytes;
    (0..32).for_each(|offset| _ = world.read(&log, Offset(offset), 1));
    assert!((6..=9).contains(&grown_mib(12)));
    let grown = statistics(&world).used_bytes;
    world.sim.advance(Duration::from_secs(70));
    assert!(statistics(&world).used_bytes + 6 * MIB as u64 <= grown, "{before} {grown}");
}

#[test]
fn the_cache_keeps_what_the_slowest_reader_has_not_passed_and_no_more() {
    let (world, _) = with_cache(Sim::new(SEED), 1024 * MIB);
    let (log, _) = world.open(&Settings { segment_bytes: 4 << 20, ..Settings::default() });
    let is_in_memory = |at| matches!(log.read(Offset(at), 1, end(&log)), Read::Ready(_));
    // Each second has 2 MB. One reader keeps up, and the other is `lag_s` behind.
    let run = |seconds, lag_s: i64| {
        for _ in 0..seconds * 2 {
            let last = world.append(&log, &[&vec![7; 1_000_000]]).last_offset.0;
            assert!(is_in_memory((last - 2 * lag_s).max(0)) && is_in_memory(last));
            world.sim.advance(Duration::from_millis(500));
        }
        usize::try_from(statistics(&world).used_bytes).expect("small")
    };
    assert!((110 * MIB..135 * MIB).contains(&run(80, 60)));
    assert!(run(70, 0) <= CACHE_INITIAL_BYTES + 4 * MIB);
}

#[test]
fn the_cache_grows_for_a_reader_that_falls_behind_until_it_is_silent_for_too_long() {
    let (world, _) = with_cache(Sim::new(SEED), 1024 * MIB);
    let (log, _) = world.open(&Settings { segment_bytes: 4 << 20, ..Settings::default() });
    let write = |mib| (0..4 * mib).for_each(|_| _ = world.append(&log, &[&vec![7; 250_000]]));
    let is_in_memory = |at| matches!(log.read(Offset(at), 1, end(&log)), Read::Ready(_));
    let initial_mib = CACHE_INITIAL_BYTES / MIB;
    assert!(matches!(log.read(Offset(0), 1, Offset(0)), Read::Empty));
    write(initial_mib + 16);
    assert!(is_in_memory(0));
    world.sim.advance(Duration::from_secs(6));
    assert!(is_in_memory(16));

    write(8);
    assert!(!is_in_memory(0) && is_in_memory(16), "what the reader has passed is evicted");

    let checks = u32::try_from(CACHE_READER_CHECKS + 2).expect("small");
    world.sim.advance(Duration::from_millis(CACHE_CHECK_INTERVAL_MS) * checks);
    write(initial_mib + 16);
    assert!(!is_in_memory(16));
}

#[test]
fn one_disk_read_serves_concurrent_readers_with_different_fetch_sizes() {
    let (world, log, contents) = old_log(6 * MIB, 32 * MIB);
    let results = Rc::new(RefCell::new(Vec::new()));
    for max_bytes in [30_000, 100_000, 300_000, MIB] {
        let (log, results) = (log.clone(), results.clone());
        world.sim.env().spawn(async move {
            let read = read_through(&log, max_bytes).await;
            results.borrow_mut().push(read);
        });
    }
    world.sim.settle();
    assert!(*results.borrow() == [&contents; 4].map(Vec::clone));
    assert_eq!(statistics(&world).miss_bytes, contents.len() as u64);
}

#[test]
fn a_scan_of_old_data_evicts_no_recent_batch() {
    let (world, old, contents) = old_log(16 * MIB, 8 * MIB);
    let recent = write(&world, "recent-0", 12 * MIB);
    let in_memory = || {
        let is_ready =
            |at: &i64| matches!(recent.read(Offset(*at), 1, end(&recent)), Read::Ready(_));
        (0..end(&recent).0).filter(is_ready).count()
    };
    let before = in_memory();
    assert!((7 * MIB..9 * MIB).contains(&(before * VALUE_BYTES)), "{before}");
    assert!(world.read_all(&old) == contents);
    assert_eq!(in_memory(), before);
    assert!(statistics(&world).used_bytes <= 8 * MIB as u64 + (256 << 10));
}

#[test]
fn memory_goes_back_when_the_limit_falls_and_after_a_deletion() {
    let (world, budget) = with_cache(Sim::new(SEED), 32 * MIB);
    let log = write(&world, "topic-0", 12 * MIB);
    let (contents, check) = (world.read_all(&log), Duration::from_millis(CACHE_CHECK_INTERVAL_MS));
    assert!(statistics(&world).used_bytes > 10 * MIB as u64);
    budget.set_limit(4 * MIB);
    world.sim.advance(2 * check);
    assert!((3 * MIB as u64..=4 * MIB as u64).contains(&statistics(&world).used_bytes));
    assert!(world.read_all(&log) == contents);
    world.sim.block_on(async move { log.delete().await }).expect("deleted");
    world.sim.advance(check * u32::try_from(CACHE_UNUSED_CHECKS + 3).expect("small"));
    assert_eq!(statistics(&world).used_bytes, 0);
}

#[test]
fn responses_that_slow_clients_hold_do_not_make_the_cache_grow() {
    let (world, log, contents) = old_log(6 * MIB, 2 * MIB);
    let (mut held, mut from) = (Vec::new(), Offset(0));
    while from < end(&log) {
        let (Read::Cold(cold), log) = (log.read(from, 200_000, end(&log)), log.clone()) else {
            panic!("{from} has not been read before");
        };
        let chain = world.sim.block_on(async move { log.read_cold(cold).await }).expect("intact");
        if chain.is_empty() {
            break;
        }
        from = from.plus(i64::try_from(chain.len() / VALUE_BYTES).expect("small"));
        held.push(chain);
    }
    assert!(statistics(&world).used_bytes < 4 * MIB as u64, "{:?}", statistics(&world));
    drop(held);
    assert!(world.read_all(&log) == contents);
}

#[test]
fn a_corrupt_batch_is_neither_cached_nor_served() {
    let (world, log, _) = old_log(MIB, 32 * MIB);
    let segment = file(&names::file_name(Offset(0), names::LOG_SUFFIX));
    world.sim.disk().flip_bit(&segment, 10 * VALUE_BYTES + VALUE_BYTES / 2, 0);
    let read = |from: i64| match (log.read(Offset(from), MIB, end(&log)), log.clone()) {
        (Read::Ready(chain), _) => Ok(chain),
        (Read::Cold(cold), log) => world.sim.block_on(async move { log.read_cold(cold).await }),
        (other, _) => panic!("{other:?}"),
    };
    for _ in 0..2 {
        assert_eq!(records_in(&read(0).expect("the first ten are intact").to_vec()).len(), 10);
        assert_eq!(read(10).expect_err("corrupt").kind(), Kind::Corrupt);
    }
}

#[test]
fn compacted_records_are_not_served_from_the_cache() {
    let (world, _) = with_cache(Sim::new(SEED), 32 * MIB);
    let log = compaction::updated(&world, &compacted());
    world.sim.advance(Duration::from_secs(60));
    let before = records_in(&world.read_all(&log));
    assert_eq!(statistics(&world).miss_bytes, 0);
    let cleaned = log.clone();
    assert!(
        world.sim.block_on(async move { cleaned.compact(&|| LIMITS).await }).expect("compacted")
    );
    let after = records_in(&world.read_all(&log));
    assert!(after.len() < before.len());
    world.close(&log);
    let world = world.power_cut();
    assert_eq!(records_in(&world.read_all(&world.open(&compacted()).0)), after);
}

/// Calls `interrupt` on a log whose truncation has moved its offsets back, but has not ended.
fn during_truncation(interrupt: impl FnOnce(&World, &Log<FakeEnv>)) {
    let (world, _) = with_cache(Sim::new(SEED), 32 * MIB);
    let log = write(&world, "topic-0", MIB / 2);
    let (truncating, before) = (log.clone(), log.offsets().high_watermark());
    log.set_on_advance(Box::new(move |offsets| assert_eq!(offsets.high_watermark(), before)));
    world.sim.env().spawn(async move { drop(truncating.close_and_truncate(Offset(1)).await) });
    while end(&log) > Offset(1) {
        assert!(world.sim.run_through(1), "the truncation goes on");
    }
    assert!(log.failure().is_none(), "the truncation has not ended");
    interrupt(&world, &log);
    world.sim.settle();
}

#[test]
fn the_tail_of_a_log_that_is_being_truncated_is_not_cached() {
    during_truncation(|world, _| {
        let in_use = world.pool.in_use_bytes();
        world.volume.evict(usize::MAX);
        assert!(world.pool.in_use_bytes() < in_use, "the tail was evicted");
    });
}

#[test]
fn a_volume_that_fails_during_a_truncation_reports_no_lower_high_watermark() {
    during_truncation(|world, log| {
        world.volume.fail("an fsync has failed");
        assert!(log.failure().is_some());
    });
}
