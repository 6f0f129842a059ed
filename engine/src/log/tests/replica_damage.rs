//! A replica either keeps every acknowledged record or says that it may not, whichever of its files
//! is damaged. A power cut is not damage.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use super::{SEED, World, batch, end, file, journal, small_segments};
use crate::{
    batch::{BatchOptions, HEADER_BYTES},
    error::Kind,
    io::{
        Disk,
        buf::Slice,
        fake::{FakeEnv, FaultPoint, Sim},
    },
    log::{
        Interruption, Log, LossMarker, RUN_FILE_NAME, Read, Settings,
        format::durable_end::{self, Checkpoint, CheckpointFile, Witness},
        is_journal_name, replay_journals, replay_journals_after_kill,
        transfer::Transfer,
    },
    planted::{Bug, seeds::assert_caught},
    types::{LeaderEpoch, Offset, ProducerId},
};

const ROOT: &str = "/data";
const RECORDS: u8 = 12;

/// Starts as a cluster member does.
fn start(sim: Sim, after: Interruption) -> World {
    let disk = sim.disk();
    sim.block_on(async move {
        let root = Path::new(ROOT);
        disk.create_dir(root).await.expect("made");
        disk.write_file(&root.join(RUN_FILE_NAME), b"").await.expect("written");
        match after {
            Interruption::Kill => replay_journals_after_kill(&disk, root).await,
            Interruption::PowerCut => replay_journals(&disk, root).await,
        }
        .expect("replayed");
    });
    let world = World::new(sim);
    world.volume.hold_replicas(after);
    world
}

fn marker(world: &World) -> Option<LossMarker> {
    let disk = world.sim.disk();
    world.sim.block_on(async move { LossMarker::find(&disk, Path::new(ROOT)).await })
}

fn value(n: u8) -> Vec<u8> {
    format!("<record {n:03}>").repeat(20).into_bytes()
}

fn send(log: &Log<FakeEnv>, n: u8) {
    let (header, bytes) = batch(&[&value(n)], 1_000, &BatchOptions::default());
    let payload = Slice::copy_of(&bytes[HEADER_BYTES..]).into();
    log.append_parts(&header, &payload, LeaderEpoch(i32::from(n / 5)), 1_000).expect("taken");
}

/// A killed replica that has acknowledged [`RECORDS`] records in three leader epochs.
fn killed_replica(settings: &Settings, has_journal: bool) -> Sim {
    let world = start(Sim::new(SEED), Interruption::Kill);
    if has_journal {
        journal::enable(&world.volume, 256 << 10);
    }
    let (log, _) = world.open(settings);
    for n in 0..RECORDS {
        send(&log, n);
        world.sim.settle();
    }
    assert_eq!(log.offsets().ack_end(), Offset(RECORDS.into()));
    world.sim.kill(SEED)
}

fn remove(sim: &Sim, path: &Path) {
    let (disk, path) = (sim.disk(), path.to_owned());
    sim.block_on(async move { disk.remove_file(&path).await }).expect("removed");
}

/// The journal file with record `n`, and where that record's value starts in it.
fn journal_with(sim: &Sim, n: u8) -> (PathBuf, usize) {
    let names = sim.disk().names(Path::new(ROOT)).into_iter().filter(|it| is_journal_name(it));
    let find = |path: PathBuf| {
        let (bytes, wanted) = (sim.disk().content(&path)?, value(n));
        Some((path, bytes.windows(wanted.len()).position(|it| it == wanted)?))
    };
    names.map(|name| Path::new(ROOT).join(name)).find_map(find).expect("a journal has it")
}

/// Damages a journal file, given where the last record's value starts. `None` removes the file.
type Damage = Option<fn(&mut Vec<u8>, usize)>;

fn damaged_journals_are_remembered(seed: u64) {
    let damages: [(Damage, Interruption); 7] = [
        (Some(|bytes, last| bytes[last] ^= 4), Interruption::PowerCut),
        (Some(|bytes, last| bytes[last..last + 9].fill(0xee)), Interruption::Kill),
        (Some(|bytes, _| bytes[4_096..8_192].fill(0)), Interruption::PowerCut),
        (Some(|bytes, _| bytes[..4_096].fill(0)), Interruption::PowerCut),
        (Some(|bytes, last| bytes.truncate(last / 4_096 * 4_096)), Interruption::PowerCut),
        (Some(|bytes, _| bytes.clear()), Interruption::PowerCut),
        (None, Interruption::PowerCut),
    ];
    for (case, (damage, after)) in damages.into_iter().enumerate() {
        let sim = killed_replica(&Settings::default(), true);
        let (path, last) = journal_with(&sim, RECORDS - 1);
        match damage {
            Some(damage) => sim.disk().edit(&path, |bytes| damage(bytes, last)),
            None => remove(&sim, &path),
        }
        let world = start(sim, after);
        assert!(end(&world.open(&Settings::default()).0) < Offset(RECORDS.into()), "case {case}");
        let world = start(world.sim.crash(seed), Interruption::PowerCut);
        assert_eq!(marker(&world), Some(LossMarker::Any), "case {case}");
    }
}

#[test]
fn a_damaged_journal_is_remembered_across_another_crash() {
    damaged_journals_are_remembered(SEED);
    assert_caught(Bug::TrustDamagedJournal, 1, damaged_journals_are_remembered);
}

#[test]
fn a_damaged_cached_journal_concerns_only_unflushed_topics() {
    let settings = Settings { flush_messages: i64::MAX, ..Settings::default() };
    let sim = killed_replica(&settings, true);
    let (path, at) = journal_with(&sim, 5);
    sim.disk().edit(&path, |bytes| bytes[at..at + 9].fill(0xee));
    assert_eq!(marker(&start(sim, Interruption::Kill)), Some(LossMarker::Unflushed));
}

#[test]
fn a_crash_in_the_middle_of_writes_is_not_taken_for_damage() {
    for seed in 0..400_u64 {
        let world = start(Sim::new(seed), Interruption::Kill);
        if seed % 4 > 0 {
            journal::enable(&world.volume, 32 << 10);
        }
        let settings = Settings { segment_bytes: 5_000, ..Settings::default() };
        let (log, _) = world.open(&settings);
        for n in 0..=u8::try_from(seed % 47).expect("small") {
            send(&log, n);
            world.sim.advance_slowly(Duration::from_millis(1), usize::from(n % 7));
        }
        let acknowledged = log.offsets().ack_end();
        let world = match seed % 3 {
            0 => start(world.sim.kill(seed), Interruption::Kill),
            _ => start(world.sim.crash(seed), Interruption::PowerCut),
        };
        let (log, report) = world.open(&settings);
        assert_eq!((marker(&world), report.damage), (None, Vec::new()), "seed {seed}");
        assert!(end(&log) >= acknowledged, "seed {seed}");
    }
}

#[test]
fn a_crash_between_the_pieces_of_a_batch_is_not_taken_for_damage() {
    let (value, settings) = (vec![7; 2_000_000], Settings::default());
    let mut cut_batches = 0;
    for seed in 0..24_u64 {
        let world = start(Sim::new(seed), Interruption::Kill);
        let (log, _) = world.open(&settings);
        let other = world.open_at(Path::new("/data/other-0"), &settings).0;
        for log in [&log, &other] {
            world.send(log, &[&value], &BatchOptions::default()).expect("taken");
        }
        let is_submitted = || log.shared.state.borrow().writer.submitted_end() > Offset(0);
        while !is_submitted() {
            world.sim.advance_slowly(Duration::from_millis(1), 1);
        }
        world
            .sim
            .advance_slowly(Duration::from_millis(1), usize::try_from(seed / 4).expect("small"));
        let acknowledged = log.offsets().ack_end();
        let world = match seed % 2 {
            0 => start(world.sim.kill(seed), Interruption::Kill),
            _ => start(world.sim.crash(seed), Interruption::PowerCut),
        };
        let (log, report) = world.open(&settings);
        cut_batches += usize::from(seed % 2 == 0 && report.cut_bytes > 100_000);
        assert_eq!((marker(&world), report.damage), (None, Vec::new()), "seed {seed}");
        assert!(end(&log) >= acknowledged, "seed {seed}");
    }
    assert!(cut_batches > 0, "no kill fell between two pieces");
}

/// All batches and the end of each leader epoch, unless the replica reports a fault.
fn contents(sim: Sim, after: Interruption) -> Option<(Vec<u8>, Vec<Option<Offset>>)> {
    let world = start(sim, after);
    let (log, _) = world.try_open(&small_segments()).ok()?;
    if log.missing_start().is_some() {
        return None;
    }
    if log.is_corrupt() || log.is_suspect() {
        assert!(log.is_corrupt() || marker(&world) == Some(LossMarker::Any));
        return None;
    }
    log.set_commit_limit(end(&log));
    let epochs = (0..3).map(|epoch| Some(log.epoch_end(LeaderEpoch(epoch))?.1)).collect();
    let batches = world.sim.block_on(async move {
        let mut bytes = Vec::new();
        for offset in (log.offsets().log_start().0..end(&log).0).map(Offset) {
            let chain = match log.read(offset, 1, end(&log)) {
                Read::Ready(chain) => chain,
                Read::Cold(cold) => log.read_cold(cold).await.ok()?,
                other => panic!("{offset} reads as {other:?}"),
            };
            bytes.extend(chain.to_vec());
        }
        Some(bytes)
    });
    Some((batches?, epochs))
}

#[test]
fn each_file_is_deleted_or_flipped_in_turn_and_no_loss_goes_unreported() {
    let killed = || killed_replica(&small_segments(), false);
    let whole = contents(killed(), Interruption::PowerCut).expect("nothing is damaged");
    let files = World::new(killed()).files();
    assert!(files.iter().filter(|(name, _)| name.ends_with(".log")).count() >= 3);
    for (name, bytes) in files {
        let used = bytes.iter().rposition(|byte| *byte != 0).map_or(0, |last| last + 1);
        // No checksum covers the leader epoch, which is in the bytes 12 to 15 of a batch.
        let batch_bytes = whole.0.len() / usize::from(RECORDS);
        let is_epoch =
            |at: &usize| name.ends_with(".log") && (12..16).contains(&(at % batch_bytes));
        let positions = (0..used).step_by(used / 30 + 1).filter(|at| !is_epoch(at));
        for at in positions.map(Some).chain([None]) {
            let sim = killed();
            match at {
                Some(at) => sim.disk().edit(&file(&name), |bytes| bytes[at] ^= 1),
                None => remove(&sim, &file(&name)),
            }
            let found = contents(sim, Interruption::PowerCut);
            assert!(found.is_none_or(|found| found == whole), "{name}, byte {at:?}");
        }
    }
}

#[test]
fn a_lost_first_segment_is_reported_although_only_the_journal_made_it_durable() {
    let world = start(Sim::new(SEED), Interruption::Kill);
    journal::enable(&world.volume, 256 << 10);
    let (log, _) = world.open(&small_segments());
    (0..RECORDS).for_each(|n| send(&log, n));
    world.sim.settle();
    // The replay leaves the batches in the segments alone.
    let sim = start(world.sim.kill(SEED), Interruption::Kill).sim.kill(SEED);
    let disk = sim.disk();
    let record = disk.content(&file(durable_end::FILE_NAME)).expect("it was written");
    let CheckpointFile::Good(record) = Checkpoint::find(&record) else { panic!("it is valid") };
    let witness = record.witness.map(|it| Witness { first_segment: None, ..it });
    let early = Checkpoint { durable_end: Offset(0), witness, ..record };
    disk.edit(&file(durable_end::FILE_NAME), |bytes| {
        bytes.fill(0);
        bytes[..early.encode().len()].copy_from_slice(&early.encode());
    });
    remove(&sim, &file("00000000000000000000.log"));
    assert_eq!(contents(sim, Interruption::PowerCut), None);
}

#[test]
fn a_lost_segment_is_reported_although_it_was_empty_when_the_log_was_opened() {
    for is_truncated in [false, true] {
        let world = start(killed_replica(&Settings::default(), false), Interruption::Kill);
        if is_truncated {
            let (log, _) = world.open(&Settings::default());
            let truncating = async move { log.close_and_truncate(Offset(0)).await };
            world.sim.block_on(truncating).expect("truncated");
        } else {
            world.sim.disk().edit(&file("00000000000000000000.log"), |bytes| bytes.fill(0));
        }
        let (log, _) = world.open(&Settings::default());
        assert_eq!(end(&log), Offset(0));
        send(&log, 0);
        world.sim.settle();
        let sim = world.sim.kill(SEED);
        remove(&sim, &file("00000000000000000000.log"));
        assert_eq!(contents(sim, Interruption::Kill), None, "truncated: {is_truncated}");
    }
}

#[test]
fn a_new_segment_is_named_before_its_first_record_is_acknowledged() {
    for seed in 0..100 {
        let world = start(Sim::new(seed), Interruption::Kill);
        let (log, _) = world.open(&Settings::default());
        send(&log, 0);
        while log.offsets().ack_end() == Offset(0) {
            world.sim.advance_slowly(Duration::from_millis(1), 1);
        }
        let sim = world.sim.crash(seed);
        remove(&sim, &file("00000000000000000000.log"));
        assert_eq!(contents(sim, Interruption::PowerCut), None, "seed {seed}");
    }
}

#[test]
fn a_truncation_that_meets_an_invalid_batch_reports_corruption() {
    let world = start(killed_replica(&Settings::default(), false), Interruption::Kill);
    let (log, _) = world.open(&Settings::default());
    world.sim.disk().edit(&file("00000000000000000000.log"), |bytes| bytes[11] ^= 64);
    let truncating = async move { log.close_and_truncate(Offset(2)).await };
    assert_eq!(world.sim.block_on(truncating).expect_err("it is corrupt").kind(), Kind::Corrupt);
}

#[test]
fn a_deep_truncation_keeps_a_producer_whose_batches_are_deleted() {
    let (world, settings) = (start(Sim::new(SEED), Interruption::Kill), small_segments());
    let (log, _) = world.open(&settings);
    let producer_id = ProducerId(7);
    let options =
        BatchOptions { producer_id, producer_epoch: 0, base_sequence: 0, ..Default::default() };
    world.send(&log, &[b"first"], &options).expect("taken");
    for n in 1..30 {
        log.set_commit_limit(end(&log).min(Offset(8)));
        world.append(&log, &[&value(n)]);
    }
    let truncating = async move {
        log.delete_records(Offset(7)).await.expect("deleted");
        log.close_and_truncate(Offset(8)).await.expect("truncated");
    };
    world.sim.block_on(truncating);
    assert!(world.open(&settings).0.producer(producer_id).is_some());
}

#[test]
fn a_leader_epoch_that_falls_within_a_segment_is_corruption() {
    let sim = killed_replica(&Settings::default(), false);
    sim.disk().edit(&file("00000000000000000000.log"), |bytes| bytes[15] ^= 8);
    assert_eq!(contents(sim, Interruption::PowerCut), None);
}

#[test]
fn after_a_kill_any_corrupt_last_batch_is_reported() {
    let sim = killed_replica(&Settings::default(), false);
    sim.disk().edit(&file("00000000000000000000.log"), |bytes| {
        let last = bytes.iter().rposition(|byte| *byte != 0).expect("it has batches");
        bytes[last - 20..last].fill(0xee);
    });
    assert_eq!(contents(sim, Interruption::Kill), None);
}

#[test]
fn retention_is_not_taken_for_a_missing_segment() {
    let settings = Settings { retention_bytes: 1_000, ..small_segments() };
    let world = start(killed_replica(&settings, false), Interruption::Kill);
    let (log, _) = world.open(&settings);
    log.set_commit_limit(end(&log));
    world.sim.settle();
    let removed = world.sim.block_on(async move { log.apply_retention(1_000).await });
    assert!(removed.expect("applied") > 0);
    assert!(contents(world.sim.crash(SEED), Interruption::PowerCut).is_some());
}

#[test]
fn a_replica_tells_a_requested_start_from_its_own_retention_after_a_power_cut() {
    let settings = Settings { retention_bytes: 1_000, ..small_segments() };
    for requested in [None, Some(Offset(1))] {
        let world = start(killed_replica(&settings, false), Interruption::Kill);
        let (log, _) = world.open(&settings);
        log.set_commit_limit(end(&log));
        world.sim.settle();
        world.sim.block_on(async move {
            log.apply_retention(1_000).await.expect("applied");
            if let Some(offset) = requested {
                log.delete_records(offset).await.expect("deleted");
            }
        });
        let world = start(world.sim.crash(SEED), Interruption::PowerCut);
        let (log, _) = world.open(&settings);
        assert!(log.offsets().log_start() > Offset(1));
        assert_eq!(log.requested_start(), requested.unwrap_or_default());
    }
}

#[test]
fn a_move_off_a_disk_too_full_for_retention_is_not_taken_for_a_missing_segment() {
    let settings = Settings { retention_bytes: 1_000, ..small_segments() };
    let world = start(killed_replica(&settings, false), Interruption::Kill);
    let (log, _) = world.open(&settings);
    log.set_commit_limit(end(&log));
    world.sim.settle();
    world.sim.disk().fail(FaultPoint::Any, 0, libc::ENOSPC);
    let (env, volume) = (world.sim.env(), world.volume.clone());
    let (copy, _) = world.sim.block_on(async move {
        assert!(log.apply_retention(1_000).await.is_err());
        let dir = Path::new(ROOT).join("copy-0");
        let transfer = Transfer::begin(&log, &volume, dir.clone()).await.expect("begun");
        transfer.complete().await.expect("copied");
        Log::open(env, volume, log.shared.pool.clone(), dir, settings).await.expect("opened")
    });
    assert_eq!(copy.missing_start(), None);
    assert!(!copy.is_corrupt() && copy.offsets().log_start() > Offset(0));
}
