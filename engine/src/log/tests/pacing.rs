//! When a journal's logs write their segments, which way large batches take, and when a busy node
//! creates journals. The tests count I/O, and time is the simulator's.

use std::time::Duration;

use super::{journal::replay, *};
use crate::log::{
    JournalDemand, JournalOptions, is_journal_name, state::tasks::journaled::JournalKind,
};

const MEMORY_BYTES: usize = 128 << 20;

fn open_all(world: &World, count: usize) -> Vec<Log<FakeEnv>> {
    let open = |index| world.open_at(Path::new(&format!("/data/t-{index}")), &Settings::default());
    (0..count).map(|index| open(index).0).collect()
}

/// Logs with one record each in their segments, and an open journal of `journal_bytes`.
fn start(count: usize, journal_bytes: u64) -> (World, Vec<Log<FakeEnv>>) {
    let sim = Sim::new(SEED);
    let volume = Volume::new(sim.env(), sim.disk(), DiskHealth::new(), MEMORY_BYTES / 2);
    let world = World { sim, volume, pool: Pool::new(MEMORY_BYTES) };
    let logs = open_all(&world, count);
    logs.iter().for_each(|log| _ = world.append(log, &[b"first"]));
    journal::enable(&world.volume, journal_bytes);
    world.append(&logs[0], &[b"creates the journal"]);
    world.sim.advance(Duration::from_millis(200));
    assert!(world.volume.journal(JournalKind::Synced).is_open());
    (world, logs)
}

fn send_to_each(world: &World, logs: &[Log<FakeEnv>], bytes: usize) {
    for log in logs {
        world.send(log, &[&vec![7; bytes]], &BatchOptions::default()).expect("taken");
    }
}

fn is_acknowledged(log: &Log<FakeEnv>) -> bool {
    log.offsets().ack_end() == end(log)
}

fn written(log: &Log<FakeEnv>) -> u64 {
    log.shared.state.borrow().writer.position()
}

/// Commits a batch to each of `senders`. Returns how many of `logs` wrote their segments then.
fn commit(world: &World, senders: &[Log<FakeEnv>], bytes: usize, logs: &[Log<FakeEnv>]) -> usize {
    let before: Vec<u64> = logs.iter().map(written).collect();
    send_to_each(world, senders, bytes);
    world.sim.settle();
    assert!(senders.iter().all(is_acknowledged));
    logs.iter().zip(before).filter(|(log, before)| written(log) > *before).count()
}

fn assert_survives_a_power_cut(world: World, logs: &[Log<FakeEnv>]) {
    let acknowledged: Vec<Offset> = logs.iter().map(|log| log.offsets().ack_end()).collect();
    let world = world.power_cut();
    replay(&world.sim).expect("replayed");
    for (log, acknowledged) in open_all(&world, logs.len()).iter().zip(acknowledged) {
        assert!(end(log) >= acknowledged);
    }
}

#[test]
fn logs_that_fill_at_the_same_pace_write_one_after_each_commit() {
    let (world, logs) = start(12, 16 << 20);
    let writes: Vec<usize> = (0..300).map(|_| commit(&world, &logs, 1_200, &logs)).collect();
    assert_eq!((writes.iter().max(), writes.iter().sum()), (Some(&1), 12));
    assert_survives_a_power_cut(world, &logs);
}

#[test]
fn a_log_that_was_flushed_often_before_the_journal_is_not_zero_filled_with_it() {
    let world = World::fresh();
    let (log, _) = world.open(&Settings::default());
    (0..30).for_each(|_| _ = world.append(&log, &[&[7; 1_000]]));
    let is_reserved = || log.shared.state.borrow().tasks.preallocator.may_be_reserved(64 << 10);
    assert!(!is_reserved());
    journal::enable(&world.volume, 256 << 10);
    (0..20).for_each(|_| _ = world.append(&log, &[&[7; 1_000]]));
    assert!(is_reserved());
}

#[test]
fn a_checkpoint_writes_one_log_after_each_commit_and_ends_in_time() {
    let (world, logs) = start(40, 1 << 20);
    let writes = logs.chunks(1).cycle().take(400).map(|one| commit(&world, one, 100, &logs));
    assert_eq!(writes.max(), Some(1));
    assert_eq!(world.volume.journal(JournalKind::Synced).generation(), 4);
    assert_survives_a_power_cut(world, &logs);
}

#[test]
fn a_deletion_does_not_wait_for_the_commits_that_pace_a_checkpoint() {
    let (world, logs) = start(2, 1 << 20);
    commit(&world, &logs, 100, &logs);
    while world.volume.journal(JournalKind::Synced).generation() == 0 {
        commit(&world, &logs[..1], 100, &logs);
    }
    let log = logs[1].clone();
    world.sim.block_on(async move { log.delete().await }).expect("deleted");
    assert_survives_a_power_cut(world, &logs[..1]);
}

#[test]
fn slow_logs_wait_for_their_turn_in_a_busy_journal_for_one_periodic_check() {
    let (world, logs) = start(10, 1 << 20);
    commit(&world, &logs, 100, &logs);
    let unwritten = || logs.iter().filter(|it| it.shared.state.borrow().unwritten_bytes() > 0);
    for left in [9, 1] {
        logs.iter().for_each(|log| crate::log::write::journal::write_soon(&log.shared));
        commit(&world, &logs[..1], 100, &logs);
        assert_eq!(unwritten().count(), left);
    }
}

#[test]
fn a_group_that_overflows_a_record_takes_two_commits_and_no_segment_write() {
    let (world, logs) = start(300, 8 << 20);
    let syncs = world.sim.disk().syncs();
    assert_eq!(commit(&world, &logs, 4_000, &logs), 0);
    assert_eq!(world.sim.disk().syncs() - syncs, 2);
}

/// The bytes that `load` appends, those that go through the journal, and those that are written.
pub(super) fn count_writes(world: &World, load: impl FnOnce()) -> [u64; 3] {
    let writes = world.volume.disk().metering().writes();
    let counters = [&writes.appended_bytes, &writes.journaled_bytes, &writes.device_bytes];
    let before = counters.map(|counter| counter.get());
    load();
    [0, 1, 2].map(|at| counters[at].get() - before[at])
}

#[test]
fn a_log_skips_the_journal_while_its_commits_are_large() {
    let (world, logs) = start(1, 16 << 20);
    let commit_batches = |count| {
        (1..count).for_each(|_| send_to_each(&world, &logs, 60_000));
        commit(&world, &logs, if count > 1 { 60_000 } else { 100 }, &logs);
    };
    for (count, is_journaled) in [(8, false), (1, true)] {
        (0..16).for_each(|_| commit_batches(count));
        let [appended, journaled, _] = count_writes(&world, || commit_batches(count));
        assert_eq!(journaled, if is_journaled { appended } else { 0 });
    }
    assert_survives_a_power_cut(world, &logs);
}

#[test]
fn a_commit_waits_briefly_for_a_producer_that_had_all_its_requests_in_flight() {
    for (in_flight, waits) in [(4, false), (5, true)] {
        let (world, logs) = start(1, 16 << 20);
        (0..20).for_each(|_| _ = commit(&world, &logs, 20_000, &logs));
        world.sim.set_sync_ms(Some((20, 20)));
        let send = |base_sequence| {
            let (producer_id, producer_epoch) = (crate::types::ProducerId(1), 0);
            let options = BatchOptions {
                producer_id,
                producer_epoch,
                base_sequence,
                ..BatchOptions::default()
            };
            world.send(&logs[0], &[&[7; 9_000]], &options).expect("taken");
        };
        (0..in_flight).for_each(send);
        while !is_acknowledged(&logs[0]) {
            assert!(world.sim.run_through(1), "work goes on");
        }
        send(in_flight);
        world.sim.advance(Duration::from_millis(21));
        assert_eq!(is_acknowledged(&logs[0]), !waits);
        world.sim.advance(Duration::from_millis(2));
        assert!(is_acknowledged(&logs[0]));
    }
}

#[test]
fn segment_writes_grow_with_the_commits() {
    let (world, logs) = start(8, 32 << 20);
    let writes: usize = (0..60).map(|_| commit(&world, &logs, 30_000, &logs)).sum();
    assert!(writes <= 2 * logs.len(), "{writes} writes for 1.8 MB in each log");
    assert_survives_a_power_cut(world, &logs);
}

#[test]
fn many_slow_logs_write_each_byte_twice() {
    let (world, logs) = start(50, 4 << 20);
    let load = || (0..200).for_each(|_| _ = commit(&world, &logs, 1_000, &logs));
    let [appended, _, written] = count_writes(&world, load);
    assert!(written * 10 <= appended * 22, "{written} bytes written for {appended}");
    assert_survives_a_power_cut(world, &logs);
}

#[test]
fn shards_that_are_busy_only_together_create_their_journals_one_after_the_other() {
    let (sim, node) = (Sim::new(SEED), JournalDemand::default());
    let open = |shard| {
        let volume = Volume::new(sim.env(), sim.disk(), DiskHealth::new(), 1 << 20);
        let options =
            JournalOptions { directory: "/data".into(), bytes: 64 << 10, from_appends_per_s: 50 };
        volume.enable_journals_on(options, node.clone());
        let (dir, pool) = (format!("/data/t-{shard}").into(), Pool::new(8 << 20));
        sim.block_on(Log::open(sim.env(), volume, pool, dir, Settings::default())).expect("open").0
    };
    let logs: Vec<_> = (0..4).map(open).collect();
    let world = World::new(sim);
    let journals_after = |rounds, every_ms| {
        for _ in 0..rounds {
            send_to_each(&world, &logs, 10);
            world.sim.advance(Duration::from_millis(every_ms));
        }
        let names = world.sim.disk().names(Path::new("/data"));
        names.iter().filter(|name| is_journal_name(name)).count() / 2
    };
    assert_eq!(journals_after(30, 100), 0, "40 appends per second in all");
    assert_eq!(journals_after(15, 25), 1, "40 per second on each shard");
    assert_eq!(journals_after(200, 25), 3, "the last shard is not busy on its own");
}

#[test]
fn a_light_topic_overtakes_the_backlog_of_a_bulk_topic_on_either_route() {
    for (count, bytes) in [(24, 500_000), (200, 30_000)] {
        let (world, logs) = start(count, 32 << 20);
        let light = [world.open_at(Path::new("/data/light-0"), &Settings::default()).0];
        commit(&world, &light, 100, &[]);
        send_to_each(&world, &logs, bytes);
        send_to_each(&world, &light, 100);
        while !is_acknowledged(&light[0]) {
            world.sim.advance_slowly(Duration::from_micros(10), 1);
        }
        let earlier = logs.iter().filter(|log| is_acknowledged(log)).count();
        assert!(earlier <= count / 4, "{earlier} of {count} logs came first");
        world.sim.advance(Duration::from_secs(1));
        assert!(logs.iter().all(is_acknowledged));
        assert_survives_a_power_cut(world, &logs);
    }
}

#[test]
fn only_a_full_core_delays_a_commit_and_only_one_of_bulk_topics() {
    let steps_of_a_commit = |step_us, has_light| {
        let (world, logs) = start(4, 32 << 20);
        let light = [world.open_at(Path::new("/data/light-0"), &Settings::default()).0];
        commit(&world, &light, 100, &[]);
        (0..30).for_each(|_| _ = commit(&world, &logs, 40_000, &[]));
        send_to_each(&world, &logs, 40_000);
        send_to_each(&world, &light[..usize::from(has_light)], 100);
        let is_done = |_: &u32| {
            world.sim.stall(Duration::from_micros(step_us));
            !world.sim.run(1) || logs.iter().any(is_acknowledged)
        };
        (0..1_000).find(is_done).expect("the commit ends")
    };
    // 4 ms are 20 steps of 200 µs, and the first step begins the wait.
    let more = |has_light| steps_of_a_commit(200, has_light) - steps_of_a_commit(50, has_light);
    assert!((15..=20).contains(&more(false)), "{}", more(false));
    assert_eq!(more(true), 0);
}
