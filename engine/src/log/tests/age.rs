//! Retention of segments whose batch headers do not tell their age.

use std::time::Duration;

use super::*;

const HOUR_MS: i64 = 3_600_000;

/// What the process knows of the segment when retention checks it.
#[derive(Clone, Copy, Debug)]
enum Restart {
    None,
    Clean,
    PowerCut,
}

const RESTARTS: [Restart; 3] = [Restart::None, Restart::Clean, Restart::PowerCut];

fn settings() -> Settings {
    Settings { retention_ms: 10 * HOUR_MS, ..Settings::default() }
}

fn pass_hours(world: &World, hours: u64) {
    world.sim.advance(Duration::from_secs(hours * 3_600));
}

/// Appends a batch with these timestamps in its header, as given.
fn append(world: &World, log: &Log<FakeEnv>, base_ms: i64, max_ms: i64) {
    let (mut header, bytes) = batch(&[b"value"], base_ms, &BatchOptions::default());
    header.max_timestamp_ms = max_ms;
    header.crc = crate::batch::checksum(&header.encode(), [&bytes[HEADER_BYTES..]]);
    let payload = Slice::copy_of(&bytes[HEADER_BYTES..]).into();
    log.append_parts(&header, &payload, LeaderEpoch(0), world.sim.env().wall_ms()).expect("taken");
    world.sim.settle();
}

/// Restarts with a downtime of `hours`, or just lets them pass.
fn restart(world: World, log: Log<FakeEnv>, how: Restart, hours: u64) -> (World, Log<FakeEnv>) {
    match how {
        Restart::None => {
            pass_hours(&world, hours);
            return (world, log);
        }
        Restart::Clean => world.close(&log),
        Restart::PowerCut => {}
    }
    drop(log);
    let world = world.power_cut();
    pass_hours(&world, hours);
    let (log, _) = world.open(&settings());
    (world, log)
}

/// The records that are left after retention has rolled, sealed and deleted what it may.
fn kept(world: &World, log: &Log<FakeEnv>) -> i64 {
    for _ in 0..3 {
        retention::apply(world, log);
        world.sim.advance(Duration::from_secs(1));
    }
    end(log).distance_from(log.offsets().log_start())
}

#[test]
fn a_segment_with_an_untimed_batch_ages_from_its_last_append() {
    type Timestamps = fn(i64) -> (i64, i64);
    let timed: Timestamps = |now_ms| (now_ms, now_ms);
    let old_sarama: Timestamps = |now_ms| (now_ms, -1);
    let below_base: Timestamps = |now_ms| (now_ms, 0);
    let untimed: Timestamps = |_| (-1, -1);
    let pairs = [
        [old_sarama, old_sarama],
        [untimed, untimed],
        [timed, old_sarama],
        [timed, below_base],
        [timed, untimed],
    ];
    for (case, pair) in pairs.into_iter().enumerate() {
        for how in RESTARTS {
            let world = World::fresh();
            let (log, _) = world.open(&settings());
            for timestamps in pair {
                pass_hours(&world, 9);
                let (base_ms, max_ms) = timestamps(world.sim.env().wall_ms());
                append(&world, &log, base_ms, max_ms);
            }
            let (world, log) = restart(world, log, how, 2);
            assert_eq!(kept(&world, &log), 2, "case {case}, {how:?}");
            pass_hours(&world, 11);
            assert_eq!(kept(&world, &log), 0, "case {case}, {how:?}");
        }
    }
}

#[test]
fn a_restart_does_not_make_an_untimed_segment_young_again() {
    let world = World::fresh();
    let (log, _) = world.open(&settings());
    append(&world, &log, -1, -1);
    let (world, log) = restart(world, log, Restart::Clean, 11);
    assert_eq!(kept(&world, &log), 0);
}

#[test]
fn old_timestamps_expire_at_once_however_recent_the_append() {
    for how in RESTARTS {
        let world = World::fresh();
        let (log, _) = world.open(&settings());
        let old_ms = world.sim.env().wall_ms() - 11 * HOUR_MS;
        append(&world, &log, old_ms, old_ms);
        let (world, log) = restart(world, log, how, 0);
        assert_eq!(kept(&world, &log), 0, "{how:?}");
    }
}
