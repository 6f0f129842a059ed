//! The work of one seed, again and again, with a fault at each of its I/O steps in turn, first to
//! last: those of its life, those of the recovery behind it, of a truncation and of a compaction.

use super::{
    compacted,
    driver::{End, TAIL_BYTES, begin, live, required, start, try_start},
    partition::Partition,
};
use crate::{
    io::fake::{Random, Sim, StepFault},
    log::{Log, inspect},
    types::Offset,
};

/// Runs one seed; panics when something does not hold.
pub(super) fn run(seed: u64) {
    for fault in StepFault::ALL {
        let [life, recovery] = [false, true].map(|in_recovery| {
            (0..).take_while(|step| survive(seed, fault, *step, in_recovery)).count()
        });
        let cleaning = (0..).take_while(|step| compacted::survive(seed, fault, *step)).count();
        let cutting = (0..).take_while(|step| survive_truncation(seed, fault, *step)).count();
        println!(
            "seed {seed}, {fault:?}: {} steps met, {recovery} in its recovery, {cutting} in a cut",
            life + recovery + cleaning + cutting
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
    let _sim = restart(sim, seed ^ step as u64, &mut partitions, ends);
    for partition in &mut partitions {
        if in_recovery && fault == StepFault::Io {
            // Where a snapshot cannot be read, producers are known by the batches that are left.
            partition.history.retain(|batch| batch.header.base_offset >= partition.log_start);
        }
        partition.repeat(&mut random, 0);
    }
    is_met
}

/// One life, a start, a truncation of each log, a power cut, and the comparison. Returns whether
/// there is such a step.
fn survive_truncation(seed: u64, fault: StepFault, step: usize) -> bool {
    let (sim, mut random) = (Sim::new(seed), Random::new(seed));
    let (volume, pool) = start(&sim);
    let mut partitions = begin(&sim, &volume, &pool, &mut random);
    live(&sim, &mut partitions, &mut random);
    let ends: Vec<_> = partitions.iter().map(|it| required(it, End::PowerCut)).collect();
    let sim = restart(sim, seed, &mut partitions, ends);
    sim.settle();
    fault.set(&sim.disk(), step);
    let cut = |partition: &mut Partition| {
        let Some(first_gone) = partition.choose_cut(&mut random) else {
            return partition.log.offsets().log_start();
        };
        let outcome = partition.cut_before(&sim, first_gone);
        assert!(outcome.is_ok() || !sim.disk().fault_lies_ahead(), "{outcome:?}");
        first_gone.base_offset
    };
    let ends = partitions.iter_mut().map(cut).collect();
    let is_met = !sim.disk().fault_lies_ahead();
    restart(sim, seed ^ step as u64, &mut partitions, ends);
    is_met
}

/// A power cut, after which the logs are whole and reach to these ends at least.
fn restart(sim: Sim, luck: u64, partitions: &mut [Partition], ends: Vec<Offset>) -> Sim {
    let sim = sim.crash(luck);
    let (volume, pool) = start(&sim);
    for (partition, end) in partitions.iter_mut().zip(ends) {
        let (disk, dir) = (sim.disk(), partition.dir.clone());
        let verified = sim.block_on(async move { inspect::verify(&disk, &dir).await });
        assert_eq!(verified.expect("read").damage, [""; 0], "no crash looks like damage");
        partition.reopen(&sim, &volume, &pool, end);
    }
    sim
}

fn recover(sim: &Sim, partitions: &[Partition]) {
    let Ok((volume, pool)) = try_start(sim, TAIL_BYTES) else { return };
    for Partition { dir, settings, .. } in partitions {
        let opening =
            Log::open(sim.env(), volume.clone(), pool.clone(), dir.clone(), settings.clone());
        let _may_fail = sim.block_on(opening);
    }
    sim.settle();
}
