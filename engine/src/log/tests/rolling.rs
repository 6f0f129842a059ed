//! Rolls and first writes, for which no acknowledgement waits.

use std::{collections::BTreeSet, path::Path, time::Duration};

use super::{
    SEED, World, dir, end,
    journal::{ROOT, start},
};
use crate::{
    batch::BatchOptions,
    io::{
        Clock,
        fake::{FakeEnv, Sim},
    },
    log::{Log, Settings, write::writer},
    types::Offset,
};

const SECOND: Duration = Duration::from_secs(1);
const SYNC_MS: usize = 10;

fn settings(segment_ms: i64) -> Settings {
    Settings { segment_ms, ..Settings::default() }
}

fn open_many(world: &World, count: usize, settings: &Settings) -> Vec<Log<FakeEnv>> {
    let open = |index| world.open_at(&Path::new(ROOT).join(format!("t-{index}")), settings).0;
    (0..count).map(open).collect()
}

fn send_to_all(world: &World, logs: &[Log<FakeEnv>]) {
    for log in logs {
        world.send(log, &[b"value"], &BatchOptions::default()).expect("taken");
    }
}

/// Appends to each log, and returns the number of fsyncs in a row that the slowest waits for.
fn syncs_waited(world: &World, logs: &[Log<FakeEnv>]) -> usize {
    send_to_all(world, logs);
    world.sim.settle();
    let is_pending = || logs.iter().any(|log| log.offsets().ack_end() < end(log));
    let steps = (0..10_000).take_while(|_| is_pending());
    steps.map(|_| world.sim.advance(Duration::from_millis(1))).count().div_ceil(SYNC_MS)
}

fn names(world: &World, suffix: &str) -> Vec<String> {
    world.sim.disk().names(dir()).into_iter().filter(|name| name.ends_with(suffix)).collect()
}

#[test]
fn logs_that_reach_segment_ms_together_commit_with_one_fsync_and_are_sealed_soon() {
    // The second disk needs an fsync for each file.
    for seed in [SEED, 7] {
        let world = start(Sim::new(seed));
        let logs = open_many(&world, 20, &settings(20_000));
        (0..2).for_each(|_| _ = syncs_waited(&world, &logs));
        world.sim.set_sync_ms(Some((SYNC_MS, SYNC_MS)));
        for second in 0..30 {
            world.sim.advance(SECOND);
            assert_eq!(syncs_waited(&world, &logs), 1, "in second {second}");
        }
        for (index, log) in logs.iter().enumerate() {
            let names = world.sim.disk().names(&Path::new(ROOT).join(format!("t-{index}")));
            let seals = names.iter().filter(|name| name.ends_with(".seal")).count();
            assert_eq!((log.segment_count(), seals), (2, 1), "{names:?}");
        }
    }
}

#[test]
fn the_first_write_to_a_new_log_commits_with_one_fsync() {
    let world = start(Sim::new(SEED));
    let logs = open_many(&world, 20, &Settings::default());
    syncs_waited(&world, &logs[..1]);
    logs[1..].iter().for_each(Log::prepare_first_file);
    world.sim.advance(SECOND);
    world.sim.set_sync_ms(Some((SYNC_MS, SYNC_MS)));
    assert_eq!(syncs_waited(&world, &logs), 1);
}

/// Retention rolls and seals 20 logs in turn, while `new_count` others prepare their first file.
fn retention_round_ns(new_count: usize) -> u64 {
    let world = start(Sim::new(SEED));
    let expiring = Settings { retention_ms: 1_000, ..Settings::default() };
    let logs = open_many(&world, 20 + new_count, &expiring);
    let (aged, new) = logs.split_at(20);
    syncs_waited(&world, aged);
    world.sim.advance(30 * SECOND);
    world.sim.set_sync_ms(Some((SYNC_MS, SYNC_MS)));
    new.iter().for_each(Log::prepare_first_file);
    let env = world.sim.env();
    let began_ns = env.monotonic_ns();
    for log in aged {
        let (handle, now_ms) = (log.clone(), env.wall_ms());
        world.sim.block_on(async move {
            handle.apply_retention(now_ms).await.expect("applied");
            handle.sealed().await;
        });
        assert_eq!(log.segment_count(), 2);
    }
    let took_ns = env.monotonic_ns() - began_ns;
    world.sim.advance(30 * SECOND);
    for index in aged.len()..logs.len() {
        let names = world.sim.disk().names(&Path::new(ROOT).join(format!("t-{index}")));
        assert!(names.iter().any(|name| name.ends_with(".next")), "{index}: {names:?}");
    }
    took_ns
}

#[test]
fn files_that_are_prepared_ahead_do_not_slow_retention_down() {
    let (alone_ns, beside_ns) = (retention_round_ns(0), retention_round_ns(50));
    assert!(beside_ns < alone_ns * 5 / 4, "{beside_ns} ns, and {alone_ns} ns alone");
}

#[test]
fn a_batch_after_a_long_pause_begins_a_segment_at_once() {
    let world = World::fresh();
    let (log, _) = world.open(&settings(20_000));
    world.append(&log, &[b"old"]);
    world.sim.advance(100 * SECOND);
    world.send(&log, &[b"new"], &BatchOptions::default()).expect("taken");
    assert_eq!(log.segment_count(), 2);
}

#[test]
fn a_deferred_roll_keeps_the_size_limit() {
    let world = World::fresh();
    let (log, _) = world.open(&Settings { segment_bytes: 1_000, ..settings(1_000) });
    for _ in 0..2 {
        world.append(&log, &[b"first"]);
        world.sim.advance(Duration::from_millis(600));
    }
    for _ in 0..30 {
        world.send(&log, &[&[7; 100]], &BatchOptions::default()).expect("taken");
    }
    world.close(&log);
    let segments = world.files().into_iter().filter(|(name, _)| name.ends_with(".log"));
    let sizes: Vec<_> = segments.map(|(_, bytes)| bytes.len()).collect();
    assert!(sizes.len() > 5 && sizes.iter().all(|size| *size <= 1_000), "{sizes:?}");
}

#[test]
fn jitter_spreads_the_rolls_over_its_range() {
    for (jitter_ms, expected) in [(0, 1..=1), (20_000, 15..=21)] {
        let world = start(Sim::new(SEED));
        let settings = Settings { segment_jitter_ms: jitter_ms, ..settings(30_000) };
        let logs = open_many(&world, 50, &settings);
        let mut counts = BTreeSet::new();
        for second in 0..33 {
            syncs_waited(&world, &logs);
            world.sim.advance(SECOND);
            let rolled = logs.iter().filter(|log| log.segment_count() > 1).count();
            assert!(rolled == 0 || second * 1_000 >= 30_000 - jitter_ms, "one has rolled early");
            counts.insert(rolled);
        }
        assert_eq!(counts.last(), Some(&logs.len()));
        assert!(expected.contains(&(counts.len() - 1)), "{jitter_ms}: {counts:?}");
    }
}

/// The process ends after each step of a roll in turn, while appends go on.
#[test]
fn a_crash_at_any_step_of_a_prepared_roll_loses_nothing() {
    let mut replayed_renames = 0;
    for (steps, is_kill) in (0..400_u64).flat_map(|steps| [(steps, false), (steps, true)]) {
        let seed = SEED + steps;
        let world = start(Sim::new(seed));
        let (log, _) = world.open(&Settings { segment_bytes: 2_000, ..settings(4_000) });
        // In turn, a roll by time and one by size.
        let value = vec![7; if steps % 4 < 2 { 1 } else { 300 }];
        for _ in 0..4 {
            world.append(&log, &[&value]);
            world.sim.advance(Duration::from_millis(1_100));
        }
        assert_eq!(names(&world, ".next").len(), 1);
        for step in 0..steps / 2 {
            if step % 10 == 0 {
                world.send(&log, &[&value], &BatchOptions::default()).expect("taken");
            }
            world.sim.run(1);
        }
        let (expected, acknowledged) = (world.read_all(&log), log.offsets().ack_end());
        let sim = if is_kill { world.sim.kill(seed) } else { world.sim.crash(seed) };
        let before = sim.disk().names(dir());
        let world = start(sim);
        replayed_renames += usize::from(world.sim.disk().names(dir()) != before);
        let (log, report) = world.open(&settings(4_000));
        assert!(end(&log) >= acknowledged && report.damage.is_empty(), "{steps}: {report:?}");
        assert!(world.read_all(&log).starts_with(&expected), "{steps}");
        assert_eq!(names(&world, ".next"), [""; 0]);
    }
    assert!(replayed_renames > 0, "no journal had the only copy of a new segment's batches");
}

/// The writer asks for the new file while the roll still has the turn.
#[test]
fn appends_at_any_step_of_a_roll_hold_up_no_seal() {
    for steps in 0..60 {
        let world = start(Sim::new(steps as u64));
        let logs = open_many(&world, 2, &settings(4_000));
        for _ in 0..4 {
            syncs_waited(&world, &logs);
            world.sim.advance(Duration::from_millis(1_100));
        }
        send_to_all(&world, &logs);
        for _ in 0..3 {
            world.sim.run(steps);
            send_to_all(&world, &logs);
            logs.iter().for_each(|log| writer::kick(&log.shared));
        }
        world.sim.advance(SECOND);
        let is_sealed = |index| {
            let seal = format!("{ROOT}/t-{index}/00000000000000000000.seal");
            world.sim.disk().content(Path::new(&seal)).is_some()
        };
        assert!((0..2).all(is_sealed), "after {steps} steps");
    }
}

#[test]
fn a_prepared_file_that_another_program_removes_is_created_again() {
    let world = start(Sim::new(SEED));
    let (log, _) = world.open(&Settings::default());
    log.prepare_first_file();
    world.sim.advance(SECOND);
    world.sim.disk().lose(&dir().join(&names(&world, ".next")[0]));
    world.append(&log, &[b"first"]);
    world.close(&log);
    assert_eq!(end(&world.power_cut().open(&Settings::default()).0), Offset(1));
}
