//! What it costs to close many logs and to recover them after a kill, and what is still guaranteed.

use std::{cell::RefCell, rc::Rc, time::Duration};

use super::*;
use crate::{
    io::{Spawn, fake::FaultPoint},
    limits::{SHARED_SYNC_SLOW_NS, SHARED_SYNCS_SLOW_MAX},
};

const LOGS: usize = 40;
const LOG: &str = "00000000000000000000.log";

type Opened = Rc<RefCell<Vec<crate::error::Result<Log<FakeEnv>>>>>;

fn dirs() -> impl Iterator<Item = PathBuf> {
    (0..LOGS).map(|number| format!("/data/topic-{number}").into())
}

fn relaxed() -> Settings {
    Settings { flush_messages: 100, ..Settings::default() }
}

/// Each log has a record that is written and not flushed.
fn killed(seed: u64) -> World {
    let world = World::fresh();
    for dir in dirs() {
        world.append(&world.open_at(&dir, &relaxed()).0, &[b"in a cache"]);
    }
    let World { sim, .. } = world;
    let world = World::new(sim.kill(seed));
    world.volume.share_recovery_syncs(true);
    world
}

fn open_together(world: &World) -> Opened {
    let opened = Opened::default();
    for dir in dirs() {
        let (env, volume, pool) = (world.sim.env(), world.volume.clone(), world.pool.clone());
        let opened = opened.clone();
        world.sim.env().spawn(async move {
            let log = Box::pin(Log::open(env, volume, pool, dir, relaxed())).await;
            opened.borrow_mut().push(log.map(|(log, _)| log));
        });
    }
    opened
}

/// Each log took three syncs, three reads and a truncation.
#[test]
fn logs_share_their_syncs_and_are_read_once() {
    let world = killed(SEED);
    let disk = world.sim.disk();
    let (syncs, reads, bytes) = (disk.syncs(), disk.reads(), disk.used_bytes());
    let opened = open_together(&world);
    world.sim.settle();
    assert_eq!(opened.take().into_iter().flatten().count(), LOGS);
    assert!(disk.syncs() - syncs < LOGS as u64, "{} syncs", disk.syncs() - syncs);
    assert_eq!(disk.reads() - reads, LOGS as u64);
    assert_eq!(disk.used_bytes(), bytes, "no blocks are freed");
}

#[test]
fn what_an_opened_log_serves_survives_a_power_cut() {
    for seed in 0..LOGS {
        let world = killed(seed as u64);
        let opened = open_together(&world);
        while opened.borrow().len() <= seed {
            assert!(world.sim.run(1), "work goes on");
        }
        let logs = opened.take().into_iter().map(|log| log.expect("opened"));
        let served: Vec<_> = logs.map(|log| log.shared.dir.clone()).collect();
        let World { sim, .. } = world;
        let world = World::new(sim.crash(seed as u64));
        for dir in served {
            assert_eq!(end(&world.open_at(&dir, &relaxed()).0), Offset(1), "seed {seed}");
        }
    }
}

#[test]
fn no_log_opens_after_a_failed_shared_sync() {
    let world = killed(SEED);
    let syncs = world.sim.disk().syncs();
    world.sim.disk().fail(FaultPoint::Flush, 0, libc::EIO);
    let opened = open_together(&world);
    world.sim.settle();
    assert_eq!(opened.take().iter().filter(|log| log.is_err()).count(), LOGS);
    assert_eq!(world.sim.disk().syncs() - syncs, 1, "it is not retried");
}

#[test]
fn logs_sync_their_own_files_after_some_slow_shared_syncs() {
    let world = killed(SEED);
    for (number, dir) in (0..=SHARED_SYNCS_SLOW_MAX).zip(dirs()) {
        let (env, volume, pool) = (world.sim.env(), world.volume.clone(), world.pool.clone());
        let syncs = world.sim.disk().syncs();
        world.sim.env().spawn(async move {
            Box::pin(Log::open(env, volume, pool, dir, relaxed())).await.expect("opened");
        });
        while world.sim.disk().syncs() == syncs {
            assert!(world.sim.run(1), "work goes on");
        }
        world.sim.stall(Duration::from_nanos(2 * SHARED_SYNC_SLOW_NS));
        world.sim.settle();
        let expected = if number < SHARED_SYNCS_SLOW_MAX { 1 } else { 2 };
        assert_eq!(world.sim.disk().syncs() - syncs, expected, "log {number}");
    }
}

#[test]
fn zeros_that_recovery_has_kept_are_gone_after_a_clean_stop() {
    for appends in [0, 1] {
        let world = killed(SEED);
        let (log, _) = world.open(&Settings::default());
        for _ in 0..appends {
            world.append(&log, &[b"over the zeros"]);
        }
        let batches = world.read_all(&log);
        world.close(&log);
        assert_eq!(world.sim.disk().content(&file(LOG)), Some(batches));
    }
}

#[test]
fn a_byte_far_into_the_zeros_is_truncated() {
    let world = killed(SEED);
    world.sim.disk().edit(&file(LOG), |content| {
        content.resize(1 << 20, 0);
        content[(1 << 20) - 1] = 1;
    });
    let (log, report) = world.open(&Settings::default());
    assert!(report.cut_bytes > 0);
    assert_eq!(world.sim.disk().content(&file(LOG)), Some(world.read_all(&log)));
}

/// Closes a log with `batches` of 1 KB as one of many. Returns the count of syncs and its batches.
fn close_quickly(world: &World, batches: usize) -> (u64, Vec<u8>) {
    let (log, _) = world.open(&Settings::default());
    (0..batches).for_each(|_| _ = world.append(&log, &[&[7; 1_000]]));
    let (syncs, bytes) = (world.sim.disk().syncs(), world.read_all(&log));
    world.sim.block_on(async move { log.close_quickly().await }).expect("closed");
    (world.sim.disk().syncs() - syncs, bytes)
}

#[test]
fn one_of_many_logs_closes_with_few_syncs_and_leaves_little_to_scan() {
    // A seal is only for the log that has preallocated a lot.
    for (batches, most_syncs, is_scanned) in [(3, 1, true), (100, 5, false), (200, 12, false)] {
        let world = World::fresh();
        let (syncs, bytes) = close_quickly(&world, batches);
        assert!(syncs <= most_syncs, "{batches}: {syncs}");
        let has_seal = world.files().iter().any(|(name, _)| name.ends_with(".seal"));
        assert_eq!(has_seal, batches == 200);
        let world = world.power_cut();
        let (log, report) = world.open(&Settings::default());
        assert_eq!((report.scanned_bytes > 0, report.cut_bytes), (is_scanned, 0), "{batches}");
        assert_eq!(world.read_all(&log), bytes);
    }
}

#[test]
fn a_corrupt_last_batch_is_not_taken_for_a_torn_write_after_a_close_without_a_seal() {
    let world = World::fresh();
    let (_, bytes) = close_quickly(&world, 3);
    world.sim.disk().edit(&file(LOG), |content| content[bytes.len() - 5] ^= 0xFF);
    let (_, report) = world.power_cut().open(&Settings::default());
    assert_eq!((report.damage.len(), report.cut_bytes), (1, 0));
}
