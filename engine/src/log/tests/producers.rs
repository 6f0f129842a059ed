//! What the logs of a volume remember of producers together.

use super::*;
use crate::{
    limits::{PRODUCER_STATE_BYTES, PRODUCERS_PER_LOG},
    types::ProducerId,
};

/// The default of `producer.id.expiration.ms`.
const DAY_MS: i64 = 86_400_000;

fn options(producer: i64) -> BatchOptions {
    BatchOptions {
        producer_id: ProducerId(producer),
        producer_epoch: 0,
        base_sequence: 0,
        ..BatchOptions::default()
    }
}

fn open_logs(world: &World, count: usize) -> Vec<Log<FakeEnv>> {
    let dirs = (0..count).map(|n| PathBuf::from(format!("/data/topic-{n}")));
    dirs.map(|dir| world.open_at(&dir, &Settings::default()).0).collect()
}

/// Has `log` know producers 0 to `count`, as by one batch of each; the last one is appended.
fn flood(world: &World, log: &Log<FakeEnv>, count: usize) {
    flood_at(world, log, count, Offset);
}

/// The same with the batches at the given offsets.
fn flood_at(world: &World, log: &Log<FakeEnv>, count: usize, place: fn(i64) -> Offset) {
    let last = i64::try_from(count).expect("small") - 1;
    let (mut header, _) = batch(&[b"x"], 0, &options(0));
    for id in 0..last {
        (header.producer_id, header.base_offset) = (ProducerId(id), place(id));
        log.shared.state.borrow_mut().producers.remember(&header);
    }
    world.send(log, &[b"x"], &options(last)).expect("taken");
    world.sim.settle();
}

fn known(logs: &[Log<FakeEnv>]) -> usize {
    logs.iter().map(|log| log.shared.state.borrow().producers.len()).sum()
}

fn is_refused(world: &World, log: &Log<FakeEnv>, producer: i64) -> bool {
    let result = world.send(log, &[b"x"], &options(producer));
    matches!(result, Err(AppendError::Failed(error)) if error.kind() == crate::error::Kind::Full)
}

fn check_retention(world: &World, logs: &[Log<FakeEnv>], later_ms: i64) {
    for log in logs {
        let (log, now_ms) = (log.clone(), log.guarded_wall_ms() + later_ms);
        world.sim.block_on(async move { log.apply_retention(now_ms).await }).expect("retention");
    }
}

#[test]
fn a_flood_of_producers_is_bounded_and_costs_other_partitions_nothing() {
    let world = World::fresh();
    let logs = open_logs(&world, 2);
    let (quiet, flooded) = (&logs[0], &logs[1]);
    quiet.shared.volume.set_producer_state_limit(100 * PRODUCER_STATE_BYTES);
    world.send(quiet, &[b"x"], &options(7)).expect("taken");
    assert_eq!((0..200).find(|id| is_refused(&world, flooded, *id)), Some(99));
    assert!(!world.send(quiet, &[b"x"], &options(8)).expect("its reserve").duplicate);
    world.send(flooded, &[b"x"], &BatchOptions::default()).expect("it needs no state");
    check_retention(&world, &logs, DAY_MS - 60_000);
    assert!((0..99).all(|id| world.send(flooded, &[b"x"], &options(id)).expect("known").duplicate));
    assert!(is_refused(&world, flooded, 99));
    assert!(world.send(quiet, &[b"x"], &options(7)).expect("known").duplicate);
    check_retention(&world, &logs, DAY_MS);
    assert!(!is_refused(&world, flooded, 99));
}

#[test]
fn no_producer_expires_early_when_memory_is_full() {
    let world = World::fresh();
    let logs = open_logs(&world, 30);
    let volume = &logs[0].shared.volume;
    volume.set_producer_state_limit(1 << 30);
    logs.iter().for_each(|log| flood(&world, log, 10_000));
    check_retention(&world, &logs, 0);
    volume.set_producer_state_limit(300_000 * PRODUCER_STATE_BYTES);
    check_retention(&world, &logs, DAY_MS - 60_000);
    assert_eq!(known(&logs), 300_000);
    check_retention(&world, &logs, DAY_MS);
    assert_eq!((known(&logs), volume.producer_state_use().0), (0, 0));
}

#[test]
fn a_restart_with_less_memory_keeps_every_producer_and_refuses_new_ones() {
    let world = World::fresh();
    let logs = open_logs(&world, 1);
    // A snapshot is valid only if its batches lie before its end.
    flood_at(&world, &logs[0], PRODUCERS_PER_LOG + 1, |_| Offset(0));
    world.close(&logs[0]);
    let world = World::new(world.sim);
    let logs = open_logs(&world, 1);
    logs[0].shared.volume.set_producer_state_limit(1 << 20);
    check_retention(&world, &logs, 0);
    assert_eq!(known(&logs), PRODUCERS_PER_LOG + 1);
    assert!(is_refused(&world, &logs[0], 1 << 40));
}

#[test]
fn a_copy_of_a_log_does_not_fill_the_memory_with_producers_that_are_long_gone() {
    for (is_backlog, age_ms) in [(true, DAY_MS), (true, DAY_MS / 2), (false, DAY_MS)] {
        let world = World::fresh();
        world.volume.set_producer_state_limit(100 * PRODUCER_STATE_BYTES);
        let logs = open_logs(&world, 1);
        logs[0].catch_up_to(Offset(if is_backlog { 300 } else { 0 }));
        for id in 0..300 {
            let (mut header, bytes) =
                batch(&[b"x"], world.sim.env().wall_ms() - age_ms, &options(id));
            (header.base_offset, header.partition_leader_epoch) = (Offset(id), LeaderEpoch(0));
            let payload = Slice::copy_of(&bytes[HEADER_BYTES..]).into();
            logs[0].append_replicated(&header, &payload).expect("a follower takes every batch");
            world.sim.settle();
        }
        let expected = if is_backlog && age_ms == DAY_MS { 0..90 } else { 300..301 };
        assert!(expected.contains(&known(&logs)), "{is_backlog}, {age_ms}: {}", known(&logs));
    }
}

/// Copies a batch of each producer and sequence number, as a follower does.
fn copy(world: &World, log: &Log<FakeEnv>, time_ms: i64, sent: impl Iterator<Item = (i64, i32)>) {
    for (id, base_sequence) in sent {
        let options = BatchOptions { base_sequence, ..options(id) };
        let (mut header, bytes) = batch(&[b"x"], time_ms, &options);
        header.base_offset = log.offsets().log_end();
        header.partition_leader_epoch = LeaderEpoch(0);
        let payload = Slice::copy_of(&bytes[HEADER_BYTES..]).into();
        log.append_replicated(&header, &payload).expect("a follower takes every batch");
        world.sim.settle();
    }
}

/// Whether the log would refuse this batch after `later_ms`, because it may be a retry.
fn doubts(log: &Log<FakeEnv>, sent: (i64, i32), time_ms: i64, later_ms: i64) -> bool {
    let options = BatchOptions { base_sequence: sent.1, ..options(sent.0) };
    let (header, _) = batch(&[b"x"], time_ms, &options);
    let now_ms = log.guarded_wall_ms() + later_ms;
    log.shared.state.borrow().producers.may_be_evicted_retry(&header, now_ms, DAY_MS)
}

#[test]
fn a_log_doubts_only_the_retries_of_evicted_producers_until_they_would_have_expired() {
    let mut world = World::fresh();
    world.volume.set_producer_state_limit(100 * PRODUCER_STATE_BYTES);
    let mut logs = open_logs(&world, 1);
    let old_ms = world.sim.env().wall_ms() - 2 * DAY_MS;
    logs[0].catch_up_to(Offset(101));
    copy(&world, &logs[0], old_ms, (0..100).map(|id| (id, 0)).chain([(7, 1)]));
    assert!(known(&logs) < 20);
    for _ in ["before a restart", "after it"] {
        let log = &logs[0];
        assert!(doubts(log, (3, 0), old_ms, DAY_MS - 60_000));
        // This one was evicted between two batches.
        let (header, bytes) = batch(&[b"x"], old_ms, &options(7));
        let payload = Slice::copy_of(&bytes[HEADER_BYTES..]).into();
        let retry = crate::batch::Accepted { header, payload };
        let result = log.append(&retry, LeaderEpoch(0), log.guarded_wall_ms());
        let is_full = |error: &crate::error::Error| error.kind() == crate::error::Kind::Full;
        assert!(matches!(result, Err(AppendError::Failed(error)) if is_full(&error)));
        assert!(!doubts(log, (7, 1), old_ms, 0) && !doubts(log, (7, 2), old_ms, 0));
        assert!(!doubts(log, (3, 1), old_ms + 1, 0), "a later record");
        assert!(!doubts(log, (100, 0), old_ms, 0), "a later producer");
        assert!(!doubts(log, (3, 0), old_ms, DAY_MS + 60_000));
        world.close(log);
        world = World::new(world.sim);
        logs = open_logs(&world, 1);
    }
}

#[test]
fn a_restart_evicts_only_producers_that_stay_silent() {
    let world = World::fresh();
    let logs = open_logs(&world, 1);
    let old_ms = world.sim.env().wall_ms() - 2 * DAY_MS;
    copy(&world, &logs[0], old_ms, (0..100).map(|id| (id, 0)));
    world.close(&logs[0]);
    let world = World::new(world.sim);
    world.volume.set_producer_state_limit(100 * PRODUCER_STATE_BYTES);
    let logs = open_logs(&world, 1);
    check_retention(&world, &logs, 0);
    assert_eq!(known(&logs), 100);
    copy(&world, &logs[0], old_ms, [(7, 1)].into_iter());
    check_retention(&world, &logs, crate::limits::PRODUCER_RETURN_MS);
    assert_eq!(known(&logs), 1);
    assert!(doubts(&logs[0], (3, 0), old_ms, 0) && !doubts(&logs[0], (7, 0), old_ms, 0));
}
