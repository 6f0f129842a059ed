//! Bursts of appends, many segments ahead of the disk, with all that else a log does begun in their
//! midst: each of them ends, and each append is answered.
//!
//! The tasks of a log wait for one another. Two that do so in a circle lose nothing, so that no
//! comparison after a restart tells of them; here they leave the world with nothing to do.

use std::{cell::Cell, rc::Rc, time::Duration};

use super::{
    driver::{begin, perhaps_fail, start},
    partition::Partition,
};
use crate::{
    io::{
        Clock, Spawn,
        fake::{FakeEnv, Random, Sim},
    },
    log::{Log, Settings, tests::compaction::LIMITS, write::recovery_point},
};

/// Far more steps than any burst takes: a task that waits by polling keeps the world busy for ever.
const STEPS_MAX: usize = 1_000_000;

/// Runs one seed; panics when something does not end.
pub(super) fn run(seed: u64) {
    let (sim, mut random) = (Sim::new(seed), Random::new(seed ^ 0xB025));
    let (volume, pool) = start(&sim);
    let mut partitions = begin(&sim, &volume, &pool, &mut random);
    for Partition { log, settings, .. } in &partitions {
        let compact = random.chance(30);
        let settings = Settings { segment_bytes: 3_000, compact, ..settings.clone() };
        log.set_settings(settings).expect("a log can obey them");
    }
    let chores = Rc::new(Cell::new(0));
    for _ in 0..1 + random.below(3) {
        perhaps_fail(&sim, &mut random);
        burst(&sim, &mut partitions, &chores, &mut random);
        let is_answered =
            |log: &Log<_>| log.offsets().ack_end() == log.offsets().log_end() || has_failed(log);
        run_until(&sim, || chores.get() == 0 && partitions.iter().all(|it| is_answered(&it.log)));
        sim.advance(Duration::from_millis(random.below(10_000) as u64));
    }
    burst(&sim, &mut partitions, &chores, &mut random);
    for partition in &partitions {
        spawn(&sim, &chores, end(partition.log.clone(), random.below(3)));
    }
    run_until(&sim, || chores.get() == 0);
}

/// For good: a log that is short of room goes on by itself.
fn has_failed(log: &Log<FakeEnv>) -> bool {
    log.shared.state.borrow().status.has_failed()
}

fn burst(sim: &Sim, partitions: &mut [Partition], chores: &Rc<Cell<usize>>, random: &mut Random) {
    for _ in 0..1 + random.below(6) {
        let partition = &mut partitions[random.below(partitions.len())];
        for _ in 0..random.below(40) {
            partition.append(random, sim.env().wall_ms());
        }
        sim.run_through(random.below(100));
        spawn(sim, chores, chore(partition.log.clone(), random.below(6)));
        sim.run_through(random.below(100));
    }
}

/// Each fails with its log at worst.
async fn chore(log: Log<FakeEnv>, which: usize) {
    let (now_ms, readable_end) = (log.guarded_wall_ms(), log.offsets().high_watermark());
    match which {
        0 => drop(recovery_point::write(&log.shared).await),
        1 => drop(log.apply_retention(now_ms).await),
        2 => drop(log.delete_records(readable_end).await),
        3 => drop(log.compact(&|| LIMITS).await),
        4 => drop(log.scrub(f64::MAX).await),
        _ => drop(log.offset_for_timestamp(now_ms, readable_end).await),
    }
}

async fn end(log: Log<FakeEnv>, how: usize) {
    let _may_have_failed = match how {
        0 if log.offsets().log_end().0 % 2 == 1 => log.close_quickly().await,
        0 => log.close().await,
        1 => log.quiesce().await,
        _ => log.delete().await,
    };
}

/// Runs `work` beside all else, counted in `chores` until it ends.
fn spawn(sim: &Sim, chores: &Rc<Cell<usize>>, work: impl Future<Output = ()> + 'static) {
    chores.update(|count| count + 1);
    let chores = chores.clone();
    sim.env().spawn(async move {
        work.await;
        chores.update(|count| count - 1);
    });
}

fn run_until(sim: &Sim, is_done: impl Fn() -> bool) {
    let _ended = (0..STEPS_MAX).find(|_| is_done() || !sim.run_through(1));
    assert!(is_done(), "something waits for ever");
}
