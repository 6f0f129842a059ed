//! One seed: a world, some logs, random work, and restarts of every kind.

use std::{cell::Cell, path::PathBuf, sync::Arc, time::Duration};

use super::partition::{Partition, harm_indexes, open};
use crate::{
    error::Result,
    io::{
        Clock, Entropy,
        buf::Pool,
        cache_budget::CacheBudget,
        fake::{FakeEnv, FaultPoint, Random, Sim},
        health::DiskHealth,
    },
    log::{RecoveryReport, Settings, Volume, tests::journal},
    types::Offset,
};

const POOL_BYTES: usize = 4 << 20;
pub(super) const TAIL_BYTES: usize = 128 << 10;

thread_local! {
    /// The size of the record cache in this thread's runs, if they have one.
    pub(super) static CACHE_BYTES: Cell<Option<usize>> = const { Cell::new(None) };
}

/// How a life of the process ends.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum End {
    PowerCut,
    Kill,
    CleanStop,
}

/// Runs one seed; panics when something does not hold.
pub(super) fn run(seed: u64) {
    let mut random = Random::new(seed ^ 0x5EED);
    let mut sim = Sim::new(seed);
    let (mut volume, mut pool) = start(&sim);
    let mut partitions = begin(&sim, &volume, &pool, &mut random);
    for _ in 0..1 + random.below(4) {
        perhaps_fail(&sim, &mut random);
        let end = live(&sim, &mut partitions, &mut random);
        let required: Vec<Offset> =
            partitions.iter().map(|partition| required(partition, end)).collect();
        drop((volume, pool));
        sim = match end {
            End::PowerCut | End::CleanStop => sim.crash(random.bits()),
            End::Kill => sim.kill(random.bits()),
        };
        (volume, pool) = start(&sim);
        for (partition, required) in partitions.iter_mut().zip(required) {
            harm_indexes(&sim, &partition.dir, &mut random);
            partition.reopen(&sim, &volume, &pool, required);
        }
        if random.chance(50) {
            // A second cut during or right after recovery, or a truncation.
            sim.run(random.below(30));
            let mut required: Vec<Offset> =
                partitions.iter().map(|partition| partition.log.offsets().ack_end()).collect();
            if random.chance(40) {
                required[0] = partitions[0].truncate(&sim, &mut random);
            }
            drop((volume, pool));
            sim = sim.crash(random.bits());
            (volume, pool) = start(&sim);
            for (partition, required) in partitions.iter_mut().zip(required) {
                partition.reopen(&sim, &volume, &pool, required);
            }
        }
    }
}

/// A few new logs.
pub(super) fn begin(
    sim: &Sim,
    volume: &Volume<FakeEnv>,
    pool: &Pool,
    random: &mut Random,
) -> Vec<Partition> {
    (0..1 + random.below(4))
        .map(|index| {
            let dir = PathBuf::from(format!("/data/topic-{index}"));
            let settings = settings(random);
            let (log, report) = open(sim, volume, pool, &dir, &settings);
            assert_eq!(report, RecoveryReport::default());
            Partition::new(log, dir, settings, i64::try_from(index).expect("small"))
        })
        .collect()
}

pub(super) fn start(sim: &Sim) -> (Volume<FakeEnv>, Pool) {
    try_start(sim, TAIL_BYTES).expect("the journals are replayed after any crash")
}

/// Replays the journals. Two processes in three use journals, which fill quickly or slowly.
pub(super) fn try_start(sim: &Sim, tail_bytes: usize) -> Result<(Volume<FakeEnv>, Pool)> {
    journal::replay(sim)?;
    let volume = Volume::new(sim.env(), sim.disk(), DiskHealth::new(), tail_bytes);
    if let Some(bytes) = CACHE_BYTES.get() {
        volume.create_record_cache(Arc::new(CacheBudget::fixed(bytes)));
    }
    // In about half of all starts.
    volume.share_recovery_syncs(sim.disk().syncs() % 2 == 1);
    match sim.env().next_u64() % 3 {
        0 => journal::enable(&volume, 32 << 10),
        1 => journal::enable(&volume, 128 << 10),
        _ => {}
    }
    Ok((volume, Pool::new(POOL_BYTES)))
}

fn settings(random: &mut Random) -> Settings {
    Settings {
        segment_bytes: [3_000, 20_000, 100_000, 1 << 20][random.below(4)],
        segment_ms: [5_000, 1 << 40][random.below(2)],
        index_interval_bytes: [0, 300, 4_096][random.below(3)],
        segment_index_bytes: [64, 10 << 20][random.below(2)],
        retention_ms: [3_000, 1 << 40][random.below(2)],
        retention_bytes: [10_000, -1][random.below(2)],
        file_delete_delay_ms: [50, 60_000][random.below(2)],
        flush_messages: if random.chance(20) { 5 } else { 1 },
        reserve_from_bytes_per_flush: [0, 4_000, u64::MAX][random.below(3)],
        ..Settings::default()
    }
}

/// What must be there after the restart.
pub(super) fn required(partition: &Partition, end: End) -> Offset {
    let marks = partition.log.offsets();
    let relaxed = partition.settings.flush_messages > 1;
    if relaxed && end != End::Kill {
        marks.durable_end()
    } else {
        partition.acknowledged.get().max(marks.ack_end())
    }
}

/// Now and then, one operation to come fails.
pub(super) fn perhaps_fail(sim: &Sim, random: &mut Random) {
    if random.chance(10) {
        let point = [
            FaultPoint::Write,
            FaultPoint::ShortWrite,
            FaultPoint::Zeros,
            FaultPoint::Sync,
            FaultPoint::Flush,
            FaultPoint::ReadFile,
            FaultPoint::Other,
        ][random.below(7)];
        let errno = [libc::EIO, libc::ENOSPC][random.below(2)];
        sim.disk().fail(point, random.below(40), errno);
    }
}

/// Random work until the process ends.
pub(super) fn live(sim: &Sim, partitions: &mut [Partition], random: &mut Random) -> End {
    for _ in 0..5 + random.below(80) {
        let which = random.below(partitions.len());
        let partition = &mut partitions[which];
        match random.below(100) {
            0..50 => partition.append(random, sim.env().wall_ms()),
            50..55 => partition.repeat(random, sim.env().wall_ms()),
            55..60 => partition.read(sim, random),
            60..63 => partition.look_up(sim, random),
            63..65 => partition.delete(sim, random),
            65..66 => sim.settle(),
            66..67 => partition.note_durable_end(sim),
            67..69 => sim.advance(Duration::from_millis(random.below(20_000) as u64)),
            // What a log needs to come by a spare file that is older than its next batch.
            69..75 => {
                sim.advance(Duration::from_millis(random.below(100) as u64));
                partition.delete(sim, random);
            }
            75..79 => partition.write_point(sim),
            _ => {
                sim.run(random.below(60));
            }
        }
    }
    // A cut is worth most while writes and flushes overlap.
    for _ in 0..random.below(30) {
        let which = random.below(partitions.len());
        partitions[which].append(random, sim.env().wall_ms());
        sim.run(random.below(8));
    }
    let end = [End::PowerCut, End::PowerCut, End::Kill, End::CleanStop][random.below(4)];
    if end == End::CleanStop {
        for partition in partitions.iter() {
            let log = partition.log.clone();
            let closed = sim.block_on(async move {
                let is_quick = log.offsets().log_end().0 % 2 == 1;
                if is_quick { log.close_quickly().await } else { log.close().await }
            });
            assert!(closed.is_ok() || partition.log.failure().is_some(), "{closed:?}");
        }
    }
    end
}
