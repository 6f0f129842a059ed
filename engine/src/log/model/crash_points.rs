//! The work of one seed, again and again, with a fault at each of its I/O steps in turn, first to
//! last: those of its life, those of the recovery behind it, and those of a compaction.

use super::{
    super::{Log, inspect},
    compacted,
    driver::{End, begin, live, required, start},
    partition::Partition,
};
use crate::io::fake::{Random, Sim, StepFault};

/// Runs one seed; panics when something does not hold.
pub(super) fn run(seed: u64) {
    for fault in StepFault::ALL {
        let [life, recovery] = [false, true].map(|in_recovery| {
            (0..).take_while(|step| survive(seed, fault, *step, in_recovery)).count()
        });
        let cleaning = (0..).take_while(|step| compacted::survive(seed, fault, *step)).count();
        println!(
            "seed {seed}, {fault:?}: {} steps met, {recovery} in its recovery",
            life + recovery + cleaning
        );
    }
}

/// One life, a power cut, a recovery, another cut, and the comparison. Returns whether there is
/// such a step.
fn survive(seed: u64, fault: StepFault, step: usize, in_recovery: bool) -> bool {
    let (mut sim, mut random) = (Sim::new(seed), Random::new(seed));
    let (volume, pool) = start(&sim);
    let mut partitions = begin(&sim, &volume, &pool, &mut random);
    if !in_recovery {
        fault.set(&sim.disk(), step);
    }
    live(&sim, &mut partitions, &mut random);
    let ends: Vec<_> = partitions.iter().map(|it| required(it, End::PowerCut)).collect();
    if in_recovery {
        sim = sim.crash(seed);
        fault.set(&sim.disk(), step);
        recover(&sim, &partitions);
    }
    let is_met = !sim.disk().fault_lies_ahead();
    let sim = sim.crash(seed ^ step as u64);
    let (volume, pool) = start(&sim);
    for (partition, end) in partitions.iter_mut().zip(ends) {
        let (disk, dir) = (sim.disk(), partition.dir.clone());
        let verified = sim.block_on(async move { inspect::verify(&disk, &dir).await });
        assert_eq!(verified.expect("read").damage, [""; 0], "no crash looks like damage");
        partition.reopen(&sim, &volume, &pool, end);
        if in_recovery && fault == StepFault::Io {
            // Where a snapshot cannot be read, producers are known by the batches that are left.
            partition.history.retain(|batch| batch.header.base_offset >= partition.log_start);
        }
        partition.repeat(&mut random, 0);
    }
    is_met
}

fn recover(sim: &Sim, partitions: &[Partition]) {
    let (volume, pool) = start(sim);
    for Partition { dir, settings, .. } in partitions {
        let opening =
            Log::open(sim.env(), volume.clone(), pool.clone(), dir.clone(), settings.clone());
        let _may_fail = sim.block_on(opening);
    }
    sim.settle();
}
