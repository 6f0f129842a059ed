//! The journals: what they acknowledge survives, and what they hold is never replayed over other
//! bytes. The model tests use journals too.

use std::{
    path::{Path, PathBuf},
    time::Duration,
};

use super::{SEED, World, end, file};
use crate::{
    batch::BatchOptions,
    error::Kind,
    io::{
        Disk, DiskFile,
        buf::{Chain, Pool, Slice, TailBuf},
        fake::{FakeEnv, FaultPoint, Sim},
    },
    log::{
        AppendError, JournalOptions, Log, Settings, Volume,
        format::{
            frame::Format,
            journal::{Entry, HEADER_BYTES, Header, Order, file_name},
            loss_marker::{LossMarker, RUN_FILE_NAME},
        },
        is_journal_name, replay_journals,
        state::tasks::journaled::JournalKind,
        write::flush,
    },
    planted::{Bug, seeds::assert_caught},
    types::Offset,
};

pub(super) const ROOT: &str = "/data";
const SEGMENT: &str = "00000000000000000000.log";

/// Replays the journals as a startup does.
pub(super) fn replay(sim: &Sim) -> crate::error::Result<()> {
    let disk = sim.disk();
    sim.block_on(async move {
        let is_new = disk.names(Path::new(ROOT)).is_empty();
        if is_new { Ok(()) } else { replay_journals(&disk, Path::new(ROOT)).await }
    })
}

/// Has a journal of `bytes` created.
pub(super) fn enable(volume: &Volume<FakeEnv>, bytes: u64) {
    volume.enable_journals(JournalOptions::new(ROOT.into(), bytes, 0));
}

pub(super) fn start(sim: Sim) -> World {
    replay(&sim).expect("replayed");
    let world = World::new(sim);
    enable(&world.volume, 256 << 10);
    world
}

/// The end of the process that this kind of journal protects against.
fn restart(world: World, kind: JournalKind, seed: u64) -> World {
    let World { sim, .. } = world;
    start(if kind == JournalKind::Synced { sim.crash(seed) } else { sim.kill(seed) })
}

fn settings(kind: JournalKind) -> Settings {
    let flush_messages = if kind == JournalKind::Synced { 1 } else { i64::MAX };
    Settings { flush_messages, ..Settings::default() }
}

/// A log with one record in its segment, and one that is only in the journal.
fn with_journaled_record(kind: JournalKind) -> (World, Log<FakeEnv>) {
    let world = start(Sim::new(SEED));
    let (log, _) = world.open(&settings(kind));
    world.append(&log, &[b"in the segment"]);
    let before = world.sim.disk().content(&file(SEGMENT));
    world.append(&log, &[b"in the journal"]);
    assert_eq!(world.sim.disk().content(&file(SEGMENT)), before);
    (world, log)
}

fn journals(world: &World) -> Vec<String> {
    let names = world.sim.disk().names(Path::new(ROOT));
    names.into_iter().filter(|name| is_journal_name(name)).collect()
}

#[test]
fn one_fsync_commits_twelve_logs_and_none_is_needed_without_flushes() {
    for (kind, syncs) in [(JournalKind::Synced, 1), (JournalKind::Cached, 0)] {
        let world = start(Sim::new(SEED + 1));
        let open =
            |index| world.open_at(&Path::new(ROOT).join(format!("t-{index}")), &settings(kind));
        let logs: Vec<_> = (0..12).map(|index| open(index).0).collect();
        logs.iter().for_each(|log| _ = world.append(log, &[b"first"]));
        let before = world.sim.disk().syncs();
        for log in &logs {
            world.send(log, &[b"second"], &BatchOptions::default()).expect("taken");
        }
        world.sim.settle();
        assert!(logs.iter().all(|log| log.offsets().ack_end() == Offset(2)));
        assert_eq!(world.sim.disk().syncs() - before, syncs);
    }
}

#[test]
fn a_record_that_is_only_in_the_journal_is_there_after_a_restart() {
    for (kind, seed) in
        JournalKind::ALL.into_iter().flat_map(|kind| (0..20).map(move |it| (kind, it)))
    {
        let (world, log) = with_journaled_record(kind);
        let expected = world.read_all(&log);
        let replayed = journals(&world);
        let world = restart(world, kind, seed);
        let (log, report) = world.open(&settings(kind));
        assert_eq!((world.read_all(&log), report.damage.len()), (expected, 0));
        assert!(!journals(&world).iter().any(|name| replayed.contains(name)));
    }
}

#[test]
fn the_first_record_after_a_crash_or_a_quick_close_takes_one_write() {
    for (kind, syncs) in [(JournalKind::Synced, 1), (JournalKind::Cached, 0)] {
        for is_closed in [false, true] {
            let (world, log) = with_journaled_record(kind);
            if is_closed {
                world.sim.block_on(async move { log.close_quickly().await }).expect("closed");
            }
            let world = restart(world, kind, SEED);
            let (log, _) = world.open(&settings(kind));
            world.sim.settle();
            let before = (world.sim.disk().syncs(), world.sim.disk().content(&file(SEGMENT)));
            world.append(&log, &[b"first"]);
            assert_eq!(world.sim.disk().syncs() - before.0, syncs, "{kind:?}, {is_closed}");
            assert!(world.sim.disk().content(&file(SEGMENT)) == before.1);
            assert_eq!(end(&restart(world, kind, SEED).open(&settings(kind)).0), Offset(3));
        }
    }
}

#[test]
fn a_replica_is_disqualified_if_only_the_journal_knows_its_missing_segment() {
    for is_lost in [false, true] {
        let (world, _log) = with_journaled_record(JournalKind::Synced);
        let sim = world.sim.kill(SEED);
        let (disk, run) = (sim.disk(), Path::new(ROOT).join(RUN_FILE_NAME));
        sim.block_on(async move { disk.write_file(&run, b"a member").await }).expect("written");
        if is_lost {
            sim.disk().lose(&file(SEGMENT));
        }
        replay(&sim).expect("replayed");
        let disk = sim.disk();
        let marker = sim.block_on(async move { LossMarker::find(&disk, Path::new(ROOT)).await });
        assert_eq!(marker, is_lost.then_some(LossMarker::Any));
    }
}

#[test]
fn a_slow_log_gets_its_records_into_its_segment_within_seconds() {
    let (world, log) = with_journaled_record(JournalKind::Synced);
    world.sim.advance(Duration::from_secs(5));
    let segment = world.sim.disk().content(&file(SEGMENT)).expect("there");
    assert!(segment.starts_with(&world.read_all(&log)));
}

#[test]
fn a_clean_shutdown_removes_the_journals() {
    for kind in JournalKind::ALL {
        let (world, log) = with_journaled_record(kind);
        assert_eq!(journals(&world).len(), if kind == JournalKind::Synced { 2 } else { 4 });
        world.close(&log);
        let volume = world.volume.clone();
        world.sim.block_on(async move { volume.close_journals().await });
        assert_eq!(journals(&world), [""; 0]);
        assert_eq!(end(&world.power_cut().open(&settings(kind)).0), Offset(2));
    }
}

/// After `replace`, the log's files hold other bytes where the journal had some.
fn replaced_bytes_stay(seed: u64, replace: fn(&World, Log<FakeEnv>, &Settings) -> Log<FakeEnv>) {
    for kind in JournalKind::ALL {
        let (world, log) = with_journaled_record(kind);
        // The kernel may write the cached journal back at any time.
        for file in world.volume.journal(kind).files() {
            let synced = async move { file.file.sync().await };
            world.sim.block_on(synced).expect("synced");
        }
        let log = replace(&world, log, &settings(kind));
        let expected = world.read_all(&log);
        flush::request(&log.shared);
        world.sim.settle();
        let world = restart(world, JournalKind::Synced, seed);
        assert_eq!(world.read_all(&world.open(&settings(kind)).0), expected);
    }
}

fn truncate(seed: u64) {
    replaced_bytes_stay(seed, |world, log, settings| {
        let truncated = async move { log.close_and_truncate(Offset(1)).await };
        world.sim.block_on(truncated).expect("truncated");
        let (log, _) = world.open(settings);
        world.append(&log, &[b"of the new leader"]);
        log
    });
}

fn delete(seed: u64) {
    replaced_bytes_stay(seed, |world, log, settings| {
        world.sim.block_on(async move { log.delete().await }).expect("deleted");
        let (log, _) = world.open(settings);
        world.append(&log, &[&[7; 500]]);
        log
    });
}

#[test]
fn no_entry_is_replayed_after_a_truncation_or_a_deletion() {
    for replace in [truncate, delete] {
        (0..20).for_each(replace);
        assert_caught(Bug::KeepJournalEntries, 1, replace);
    }
}

#[test]
fn a_change_to_flushed_makes_the_cached_records_durable_first() {
    for seed in 0..20 {
        let (world, log) = with_journaled_record(JournalKind::Cached);
        log.set_settings(Settings::default()).expect("valid");
        (0..3).for_each(|_| _ = world.append(&log, &[b"flushed"]));
        let world = restart(world, JournalKind::Synced, seed);
        assert_eq!(end(&world.open(&Settings::default()).0), Offset(5));
    }
}

#[test]
fn a_log_that_fails_with_journaled_records_serves_them_and_keeps_the_journal() {
    for kind in JournalKind::ALL {
        let (world, log) = with_journaled_record(kind);
        let expected = world.read_all(&log);
        // The journal writes its last entry first.
        world.sim.advance(Duration::from_millis(600));
        world.sim.disk().fail(FaultPoint::Write, 0, libc::EIO);
        world.sim.advance(Duration::from_secs(30));
        let failure = world.volume.health().failure().expect("the disk has failed");
        assert!(failure.to_string().contains("only in the journal"), "{failure}");
        assert_eq!(world.read_all(&log), expected);
        let volume = world.volume.clone();
        world.sim.block_on(async move { volume.close_journals().await });
        let world = restart(world, kind, SEED);
        assert_eq!(world.read_all(&world.open(&settings(kind)).0), expected);
    }
}

#[test]
fn a_full_disk_holds_up_no_checkpoint_and_no_deletion() {
    for kind in JournalKind::ALL {
        let (world, log) = with_journaled_record(kind);
        world.sim.disk().set_room(world.sim.disk().used_bytes());
        world.send(&log, &[&[1; 100_000]], &BatchOptions::default()).expect("taken");
        world.sim.settle();
        assert_eq!(log.failure().map(|error| error.kind()), Some(Kind::Full));
        assert_eq!(log.offsets().ack_end(), Offset(2));
        world.sim.block_on(async move { log.delete().await }).expect("deleted");
        assert!(!world.volume.health().is_failed());
    }
}

#[test]
fn a_disk_with_little_space_gets_no_journal() {
    let world = start(Sim::new(SEED));
    world.sim.disk().set_room(1 << 20);
    let (log, _) = world.open(&Settings::default());
    (0..5).for_each(|_| _ = world.append(&log, &[b"value"]));
    assert_eq!(journals(&world), [""; 0]);
}

#[test]
fn unwritten_records_do_not_keep_the_memory_that_an_append_needs() {
    let mut world = start(Sim::new(SEED));
    world.pool = Pool::new(256 << 10);
    let open = |index| {
        world.open_at(&Path::new(ROOT).join(format!("t-{index}")), &settings(JournalKind::Cached))
    };
    let logs: Vec<_> = (0..16).map(|index| open(index).0).collect();
    let mut refusals = 0;
    for log in logs.iter().cycle().take(400) {
        let send = || world.send(log, &[&[1; 1_000]], &BatchOptions::default());
        if matches!(send(), Err(AppendError::Busy)) {
            refusals += 1;
            // No time passes, so the periodic check cannot help.
            world.sim.settle();
            send().expect("the memory was freed");
        }
        world.sim.settle();
    }
    assert!(refusals > 0, "the pool is too small for all logs");
}

#[test]
fn a_journal_of_a_later_release_stops_the_startup_and_stays() {
    let (world, _log) = with_journaled_record(JournalKind::Synced);
    let path = Path::new(ROOT).join(&journals(&world)[0]);
    let header = Format { magic: *b"MRJL", version: 4 }.encode(&[0; 9]);
    world.sim.disk().edit(&path, |bytes| bytes[..header.len()].copy_from_slice(&header));
    let sim = world.sim.kill(SEED);
    assert_eq!(replay(&sim).map_err(|error| error.kind()), Err(Kind::Invalid));
    assert!(sim.disk().content(&path).is_some());
}

#[test]
fn nothing_is_replayed_over_a_segment_that_an_older_release_has_sealed() {
    let (world, _log) = with_journaled_record(JournalKind::Synced);
    let older = World::new(world.sim.kill(SEED));
    let (log, _) = older.open(&Settings::default());
    older.append(&log, &[&[7; 500]]);
    let expected = older.read_all(&log);
    older.close(&log);
    let world = restart(older, JournalKind::Synced, SEED);
    assert_eq!(world.read_all(&world.open(&Settings::default()).0), expected);
}

#[test]
fn a_file_that_takes_the_name_of_a_prepared_segment_is_not_overwritten() {
    for (kind, restored) in JournalKind::ALL.into_iter().zip([&b"restored"[..], &[7; 5_000]]) {
        let world = start(Sim::new(SEED));
        let (log, _) = world.open(&settings(kind));
        log.prepare_first_file();
        world.sim.advance(Duration::from_secs(1));
        world.sim.disk().edit(&file(SEGMENT), |bytes| *bytes = restored.to_vec());
        world.send(&log, &[b"only in the journal"], &BatchOptions::default()).expect("taken");
        world.sim.settle();
        assert!(log.failure().is_some());
        let sim = world.sim.kill(SEED);
        replay(&sim).expect("replayed");
        assert_eq!(sim.disk().content(&file(SEGMENT)).as_deref(), Some(restored));
        let is_aside = |path: &PathBuf| path.to_string_lossy().contains("unreplayed");
        assert!(sim.disk().files().iter().any(is_aside));
    }
}

#[test]
fn such_a_file_is_not_overwritten_by_the_entries_of_a_second_journal_file() {
    for ids in [[1, 2], [2, 1]] {
        let world = World::fresh();
        let (log, _) = world.open(&Settings::default());
        log.prepare_first_file();
        world.sim.advance(Duration::from_secs(1));
        let sim = world.sim.kill(SEED);
        sim.disk().edit(&file(SEGMENT), |bytes| *bytes = vec![7; 5_000]);
        let batch = super::batch(&[b"only in a journal"], 0, &BatchOptions::default()).1;
        let bytes = Chain::from(Slice::copy_of(&batch));
        let directory = super::dir().file_name().and_then(|it| it.to_str()).expect("a name");
        for (id, position) in ids.into_iter().zip([0, 1_000]) {
            let (header, order) =
                (Header::new(id, false), Order { sequence: 1, ..Order::default() });
            let entry = Entry { order, directory, base: Offset(0), position, bytes: &bytes };
            let mut record = TailBuf::unpooled(HEADER_BYTES);
            header.encode_record([entry].into_iter(), &mut record);
            let content = [&header.encode(0)[..], &record[..]].concat();
            sim.disk().edit(&Path::new(ROOT).join(file_name(id)), |it| *it = content);
        }
        replay(&sim).expect("replayed");
        assert_eq!(sim.disk().content(&file(SEGMENT)), Some(vec![7; 5_000]));
        let is_aside = |path: &&PathBuf| path.to_string_lossy().contains("unreplayed");
        assert_eq!(sim.disk().files().iter().filter(is_aside).count(), 2);
    }
}

#[test]
fn a_replay_that_fails_names_the_partition_and_keeps_the_journal() {
    let (world, log) = with_journaled_record(JournalKind::Synced);
    let expected = world.read_all(&log);
    let sim = world.sim.kill(SEED);
    sim.disk().fail(FaultPoint::Write, 0, libc::EIO);
    let error = replay(&sim).expect_err("the write fails");
    assert!(error.to_string().contains("/data/topic-0: "), "{error}");
    let world = start(sim.kill(SEED));
    assert_eq!(world.read_all(&world.open(&Settings::default()).0), expected);
}
