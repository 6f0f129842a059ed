//! Want of room or descriptors: what it refuses, what it leaves alone, and that it passes.

use std::{cell::Cell, rc::Rc, time::Duration};

use super::{
    retention::{apply, filled, log_files},
    *,
};
use crate::{
    error::{Error, Kind, Result},
    io::{Spawn, fake::FaultPoint},
    limits::{SEAL_PAUSE_MAX_MS, SHORTAGE_PAUSE_MS},
    log::is_deleted_name,
};

/// Errors of calls that have found nothing to take.
const SHORTAGES: [i32; 4] = [libc::ENOSPC, libc::EDQUOT, libc::EMFILE, libc::ENFILE];

fn try_apply(world: &World, log: &Log<FakeEnv>) -> Result<usize> {
    let (log, now_ms) = (log.clone(), world.sim.env().wall_ms());
    world.sim.block_on(async move { log.apply_retention(now_ms).await })
}

/// The flush of a directory counts among the operations that fail, and what it says of room is
/// final.
fn is_flush(error: &Error) -> bool {
    error.to_string().contains("flush: ")
}

fn renamed(world: &World) -> usize {
    let names = world.sim.disk().names(dir());
    names.iter().filter(|name| name.ends_with(".deleted")).count()
}

/// A disk that the log had filled itself stayed full: its first failed preparation ended the log,
/// and with it retention.
#[test]
fn a_full_disk_heals_by_retention_and_by_nothing_else() {
    let world = World::fresh();
    let settings = Settings { retention_bytes: 3_000, ..small_segments() };
    let log = filled(&world, &settings);
    world.sim.disk().set_room(world.sim.disk().used_bytes());
    while log.failure().is_none() {
        world.send(&log, &[&[1; 200]], &BatchOptions::default()).expect("taken");
        world.sim.settle();
    }
    world.sim.advance(Duration::from_secs(100));
    assert_eq!(log.failure().map(|error| error.kind()), Some(Kind::Full), "still full");
    assert!(apply(&world, &log) > 0, "retention goes on");
    let start = log.offsets().log_start();
    let deleting = log.clone();
    let deleted = world.sim.block_on(async move { deleting.delete_records(start.plus(1)).await });
    assert_eq!(deleted.expect("so does deletion"), start.plus(1));
    let delay_ms = u64::try_from(settings.file_delete_delay_ms).expect("positive");
    world.sim.advance(Duration::from_millis(delay_ms + 10_000));
    assert_eq!(log.offsets().ack_end(), end(&log), "what waited is written");
    world.append(&log, &[b"goes on"]);
}

#[test]
fn a_full_follower_uses_its_headroom_once_its_leader_has_deleted_all_that_it_can() {
    // A new leader's high watermark can be behind. In the last case it has kept a record.
    for (leader_lag, kept, resumes) in [(0, 0, true), (1, 0, true), (9, 0, true), (1, 1, false)] {
        let world = World::fresh();
        world.volume.keep_headroom();
        world.sim.disk().set_room(8 << 20);
        let (log, _) = world.open(&Settings::default());
        while log.failure().is_none() {
            world.send(&log, &[&vec![1; 100_000]], &BatchOptions::default()).expect("taken");
            // After a failure, the log tries again with less space.
            world.sim.advance(Duration::from_secs(10));
        }
        let committed = log.offsets().high_watermark().plus(-leader_lag);
        log.set_commit_limit(committed);
        let deleting = log.clone();
        let deleted = async move { deleting.delete_records(committed.plus(-kept)).await };
        world.sim.block_on(deleted).expect("they are committed");
        apply(&world, &log);
        world.sim.advance(Duration::from_secs(10));
        assert_eq!(log.offsets().ack_end() == end(&log), resumes, "{leader_lag}, {kept}");
    }
}

/// A log that is larger than it may be.
fn with_too_much(world: &World) -> Log<FakeEnv> {
    let settings = Settings { retention_bytes: 3_000, file_delete_delay_ms: 1, ..small_segments() };
    filled(world, &settings)
}

/// A log whose only records have aged, in a sealed segment, and whose active segment has no file.
fn with_one_to_remove(world: &World) -> Log<FakeEnv> {
    let settings = Settings { retention_ms: 15_000, file_delete_delay_ms: 1, ..small_segments() };
    let (log, _) = world.open(&settings);
    world.append(&log, &[b"ages"]);
    world.sim.advance(Duration::from_secs(100));
    assert_eq!(apply(world, &log), 0, "it is rolled, and sealed in the background");
    world.sim.settle();
    assert_eq!(log.segment_count(), 2);
    log
}

/// Retention that found no room for the longer name, or no descriptor to sync the directory with,
/// ended the log; and what it had taken out of the log was never looked at again.
#[test]
fn retention_short_of_anything_goes_on_the_next_time() {
    let (mut missed, mut healed) = (0, 0);
    for (errno, after) in SHORTAGES.iter().flat_map(|errno| (0..24).map(move |n| (*errno, n))) {
        for keep_one in [false, true] {
            let world = World::fresh();
            let log = if keep_one { with_too_much(&world) } else { with_one_to_remove(&world) };
            world.sim.disk().fail(FaultPoint::Other, after, errno);
            missed += usize::from(try_apply(&world, &log).is_err());
            if let Some(error) = log.failure() {
                assert!(is_flush(&error), "{errno} {after}: {error}");
                continue;
            }
            world.sim.disk().heal();
            world.sim.advance(Duration::from_secs(10));
            apply(&world, &log);
            world.sim.advance(Duration::from_secs(10));
            let left = if keep_one { log.segment_count() } else { 0 };
            assert_eq!(log_files(&world), left, "{errno} {after}");
            assert_eq!(renamed(&world), 0, "{errno} {after}");
            healed += 1;
        }
    }
    assert!(missed > 20 && healed > 100, "{missed} missed, {healed} healed");
}

/// The owner was not told of the segments that were gone before one found no room for its longer
/// name.
#[test]
fn a_start_that_has_moved_is_told_though_something_was_short() {
    let mut cut_short = 0;
    for after in 0..24 {
        let world = World::fresh();
        let log = with_too_much(&world);
        let told = Rc::new(Cell::new(log.offsets().log_start()));
        let heard = told.clone();
        log.set_on_advance(Box::new(move |marks| heard.set(marks.log_start())));
        world.sim.disk().fail(FaultPoint::Other, after, libc::ENOSPC);
        let outcome = try_apply(&world, &log);
        assert_eq!(told.get(), log.offsets().log_start(), "after {after}");
        cut_short += usize::from(outcome.is_err_and(|error| error.is_resource_exhaustion()));
    }
    assert!(cut_short > 4, "{cut_short}");
    for after in 0..8 {
        let world = World::fresh();
        let log = filled(&world, &small_segments());
        let told = Rc::new(Cell::new(log.offsets().log_start()));
        let heard = told.clone();
        log.set_on_advance(Box::new(move |marks| heard.set(marks.log_start())));
        world.sim.disk().fail(FaultPoint::Descriptor, 0, libc::EMFILE);
        world.sim.disk().fail(FaultPoint::Other, after, libc::ENOSPC);
        let deleting = log.clone();
        let _may_be_short =
            world.sim.block_on(async move { deleting.delete_records(Offset(3)).await });
        assert_eq!(told.get(), log.offsets().log_start(), "after {after}");
        assert_eq!(told.get(), Offset(3), "it has moved in memory");
    }
}

/// The removed segments of a broker near its limit of descriptors kept their room until a restart.
#[test]
fn a_removed_segment_gives_its_room_back_though_no_descriptor_is_left() {
    let world = World::fresh();
    let log = filled(&world, &Settings { retention_bytes: 3_000, ..small_segments() });
    assert!(apply(&world, &log) > 0);
    assert!(renamed(&world) > 0, "unlinked later");
    world.sim.disk().fail_until_healed(FaultPoint::Descriptor, libc::EMFILE);
    world.sim.advance(Duration::from_secs(100));
    assert_eq!(renamed(&world), 0);
}

/// A partition deleted when no descriptor was left kept its files until a restart.
#[test]
fn a_deleted_partition_goes_though_no_descriptor_was_left() {
    let world = World::fresh();
    let log = filled(&world, &small_segments());
    world.sim.disk().fail_until_healed(FaultPoint::Descriptor, libc::EMFILE);
    let error = world.sim.block_on(async move { log.delete().await }).expect_err("not durable");
    assert!(error.is_resource_exhaustion(), "{error}");
    let names = || world.sim.disk().names(Path::new("/data"));
    assert!(names().iter().all(|name| is_deleted_name(name)), "{:?}", names());
    world.sim.advance(Duration::from_secs(10));
    assert_eq!(names().len(), 1, "it cannot be listed");
    world.sim.disk().heal();
    world.sim.advance(Duration::from_secs(10));
    assert_eq!(names(), Vec::<String>::new());
}

/// A preparation of space for later writes that found none answered all that waited for a flush.
#[test]
fn space_that_nothing_waits_for_yet_is_no_shortage() {
    let world = World::fresh();
    let (log, _) = world.open(&Settings::default());
    world.append(&log, &[b"prepares the space"]);
    world.sim.disk().fail_until_healed(FaultPoint::Zeros, libc::ENOSPC);
    let mut taken = 0;
    while log.failure().is_none() {
        let before = log.offsets().ack_end();
        world.send(&log, &[&[1; 5_000]], &BatchOptions::default()).expect("taken");
        world.sim.settle();
        match log.failure_behind() {
            None => taken += i64::from(log.offsets().ack_end() > before),
            Some((end, _)) => assert_eq!(end, before, "what is written is not concerned"),
        }
    }
    assert!(taken > 8, "{taken} of 64 KiB");
    assert_eq!(log.offsets().ack_end(), Offset(1 + taken));
    world.sim.disk().heal();
    world.sim.advance(Duration::from_secs(2));
    assert_eq!(log.offsets().ack_end(), end(&log));
}

/// A world, and a log that has a second segment with its file and begins to seal the first.
fn about_to_seal(seed: u64) -> (World, Log<FakeEnv>) {
    let world = World::new(Sim::new(seed));
    let (log, _) = world.open(&small_segments());
    for n in 0..3_u8 {
        world.append(&log, &[&[n; 200]]);
    }
    assert_eq!(log.segment_count(), 1, "three fit");
    world.send(&log, &[&[3; 200]], &BatchOptions::default()).expect("taken");
    assert_eq!(log.segment_count(), 2);
    let has_file =
        || log.shared.state.borrow().segments.back().is_some_and(|last| last.file.is_some());
    while !has_file() {
        assert!(world.sim.run(1), "work goes on");
    }
    (world, log)
}

/// Every log of a full disk cut and synced its segment once a second, for as long as that lasted.
#[test]
fn a_seal_that_is_short_of_something_waits_ever_longer() {
    let (world, log) = about_to_seal(SEED);
    world.sim.disk().fail_until_healed(FaultPoint::Descriptor, libc::EMFILE);
    world.sim.settle();
    assert!(log.shared.state.borrow().tasks.sealer.is_backing_off());
    let before = world.sim.disk().syncs();
    world.sim.advance(Duration::from_millis(20 * SEAL_PAUSE_MAX_MS));
    let tries = world.sim.disk().syncs() - before;
    assert!((15..40).contains(&tries), "{tries}");
    world.sim.disk().heal();
    world.sim.advance(Duration::from_millis(SEAL_PAUSE_MAX_MS));
    let state = log.shared.state.borrow();
    assert!(state.segments[0].seal().is_some() && !state.tasks.sealer.is_backing_off());
    assert_eq!(state.tasks.sealer.backoff_ms(), SHORTAGE_PAUSE_MS, "the next one is tried soon");
}

/// Each round took the turn of a recovery point that could not begin, and synced.
#[test]
fn a_quiet_log_syncs_no_record_while_its_seal_waits() {
    let world = World::fresh();
    let (log, _) = world.open(&Settings { segment_bytes: 2 << 20, ..Settings::default() });
    world.append(&log, &[&vec![1; 1_500_000]]);
    world.send(&log, &[&vec![2; 1_500_000]], &BatchOptions::default()).expect("taken");
    while log.offsets().ack_end() < Offset(2) {
        assert!(world.sim.run(1), "work goes on");
    }
    world.sim.disk().set_room(0);
    let records_after_a_minute = || {
        world.sim.advance(Duration::from_secs(60));
        assert!(log.shared.state.borrow().tasks.sealer.is_backing_off());
        log.shared.state.borrow().tasks.checkpointer.sequence()
    };
    assert_eq!(records_after_a_minute(), records_after_a_minute());
    world.sim.disk().set_room(usize::MAX);
    world.sim.advance(Duration::from_secs(600));
    assert!(world.sim.disk().content(&file("00000000000000000001.point")).is_some());
}

/// The second try of a seal began while a stop sealed the last segment: both replaced the file of
/// the leader epochs through one temporary file.
#[test]
fn a_stop_and_a_seal_that_waited_do_not_meet() {
    for seed in 0..200 {
        let (world, log) = about_to_seal(seed);
        world.sim.disk().fail_until_healed(FaultPoint::Descriptor, libc::EMFILE);
        world.sim.settle();
        assert!(log.shared.state.borrow().tasks.sealer.is_backing_off());
        world.sim.disk().heal();
        let (env, closing) = (world.sim.env(), log.clone());
        let pause = Duration::from_millis(SHORTAGE_PAUSE_MS) - Duration::from_micros(seed);
        world.sim.env().spawn(async move {
            env.sleep(pause).await;
            closing.close().await.expect("closed");
        });
        world.sim.advance(Duration::from_secs(5));
        let all = world.read_all(&log);
        drop(log);
        let world = world.power_cut();
        let (log, report) = world.open(&small_segments());
        assert_eq!((report.damage, world.read_all(&log)), (vec![], all), "seed {seed}");
    }
}

/// A log that grew while its durable-end record found no room was looked after twice as often.
#[test]
fn a_log_is_listed_once_for_care() {
    let begun = || {
        let world = World::fresh();
        let (log, _) = world.open(&Settings::default());
        world.append(&log, &[b"goes silent"]);
        (world, log)
    };
    let (world, log) = begun();
    let mut quiet_ms = 0;
    while log.shared.state.borrow().tasks.checkpointer.position() == 0 {
        world.sim.advance(Duration::from_millis(1));
        quiet_ms += 1;
    }
    let (world, log) = begun();
    world.sim.advance(Duration::from_millis(quiet_ms - 1));
    world.sim.disk().fail_until_healed(FaultPoint::Descriptor, libc::EMFILE);
    let (env, seen) = (world.sim.env(), log.shared.clone());
    world.sim.block_on(async move {
        while !seen.state.borrow().tasks.checkpointer.is_writing() {
            env.yield_now().await;
        }
    });
    world.send(&log, &[b"goes on"], &BatchOptions::default()).expect("taken");
    world.sim.settle();
    assert_eq!(world.volume.periodic_checks().len(), 1);
    world.sim.disk().heal();
    world.sim.advance(Duration::from_secs(60));
    assert_eq!(world.volume.periodic_checks().len(), 0, "quiet, and recorded");
}

#[test]
fn a_truncation_that_finds_no_buffer_can_be_repeated() {
    let world = World::fresh();
    let (log, _) = world.open(&Settings::default());
    (0..3).for_each(|_| _ = world.append(&log, &[b"value"]));
    let truncate = |log: Log<FakeEnv>| {
        world.sim.block_on(async move { log.close_and_truncate(Offset(1)).await })
    };
    world.sim.disk().read_into(&Pool::new(0));
    assert_eq!(truncate(log).map_err(|error| error.kind()), Err(Kind::Full));
    world.sim.disk().read_into(&world.pool);
    let (log, _) = world.open(&Settings::default());
    assert_eq!(end(&log), Offset(3));
    truncate(log).expect("truncated");
    assert_eq!(end(&world.open(&Settings::default()).0), Offset(1));
}
