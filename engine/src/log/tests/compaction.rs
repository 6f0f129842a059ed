//! What compaction keeps, what it leaves out, and what a crash, a full disk or a reader meanwhile
//! make of it.

use std::{
    cell::Cell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    time::Duration,
};

use super::*;
use crate::{
    batch::{Codec, for_each_record},
    error::Kind,
    io::{Disk, Spawn, fake::FaultPoint},
    log::CleanerLimits,
    types::ProducerId,
};

const HORIZON_MS: i64 = 10_000;

/// Memory for as many keys as a test has.
pub(in crate::log) const LIMITS: CleanerLimits =
    CleanerLimits { keys_bytes: 1 << 20, load_factor: 0.9, bytes_per_second: f64::MAX };

pub(super) fn compacted() -> Settings {
    Settings {
        segment_bytes: 1_500,
        compact: true,
        delete_retention_ms: HORIZON_MS,
        min_cleanable_dirty_ratio: 0.0,
        retention_ms: -1,
        file_delete_delay_ms: 1,
        ..small_segments()
    }
}

/// A record as its readers see it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Seen {
    pub(super) offset: i64,
    pub(super) key: Option<Vec<u8>>,
    pub(super) value: Option<Vec<u8>>,
    pub(super) timestamp_ms: i64,
}

/// All records in these bytes of batches, whose offsets ascend.
pub(super) fn records_in(bytes: &[u8]) -> Vec<Seen> {
    let mut rest = bytes;
    let (mut all, mut expected) = (Vec::new(), Offset(0));
    while let Some(header) = Header::from_prefix(rest) {
        let (batch, behind) = rest.split_at(header.size_bytes());
        assert!(crate::batch::is_intact(batch), "batch at {}", header.base_offset);
        assert!(header.base_offset >= expected, "offsets ascend");
        expected = header.next_offset();
        for_each_record(batch, 1 << 20, |header, record| {
            let own = |bytes: Option<&[u8]>| bytes.map(<[u8]>::to_vec);
            all.push(Seen {
                offset: record.offset(header).0,
                key: own(record.key),
                value: own(record.value),
                timestamp_ms: record.timestamp_ms(header),
            });
            true
        })
        .expect("readable");
        rest = behind;
    }
    all
}

/// What a reader of all of them ends up with.
pub(super) fn table(records: &[Seen]) -> BTreeMap<Vec<u8>, Vec<u8>> {
    let mut table = BTreeMap::new();
    for record in records {
        let Some(key) = record.key.clone() else { continue };
        match record.value.clone() {
            Some(value) => table.insert(key, value),
            None => table.remove(&key),
        };
    }
    table
}

/// A batch of these keys; a capital is a tombstone, a dash no key.
fn send_keys(
    world: &World,
    log: &Log<FakeEnv>,
    keys: &str,
    options: &BatchOptions,
) -> std::result::Result<Appended, AppendError> {
    let now_ms = world.sim.env().wall_ms();
    let mut builder = BatchBuilder::new();
    for key in keys.bytes() {
        let lower = [key.to_ascii_lowercase()];
        let value = [key; 100];
        let record = NewRecord {
            timestamp_ms: now_ms,
            key: (key != b'-').then_some(&lower[..]),
            value: (!key.is_ascii_uppercase()).then_some(&value[..]),
            headers: &[],
        };
        builder.push(&record).expect("it fits");
    }
    let mut bytes = Vec::new();
    let header = builder.finish(options, &mut bytes).expect("it has records");
    let payload = Slice::copy_of(&bytes[HEADER_BYTES..]).into();
    log.append_parts(&header, &payload, LeaderEpoch(0), now_ms)
}

fn append_keys(world: &World, log: &Log<FakeEnv>, keys: &str) {
    send_keys(world, log, keys, &BatchOptions::default()).expect("taken");
    world.sim.settle();
}

/// Ends the active segment, so that all before can be cleaned.
fn end_segment(world: &World, log: &Log<FakeEnv>) {
    let now_ms = world.sim.env().wall_ms();
    crate::log::write::roll::roll_segment(&mut log.shared.state.borrow_mut(), now_ms);
    crate::log::write::seal::start(&log.shared);
    world.sim.settle();
}

fn try_compact(world: &World, log: &Log<FakeEnv>) -> crate::error::Result<bool> {
    let log = log.clone();
    world.sim.block_on(async move { log.compact(&|| LIMITS).await })
}

fn compact(world: &World, log: &Log<FakeEnv>) -> bool {
    let further = try_compact(world, log).expect("compacted");
    world.sim.settle();
    further
}

/// Offset and key of each record left, as `offset key`, a tombstone's key in capitals.
fn shown(world: &World, log: &Log<FakeEnv>) -> Vec<String> {
    let show = |seen: Seen| {
        let key = String::from_utf8(seen.key.unwrap_or(b"-".to_vec())).expect("a letter");
        let key = if seen.value.is_some() { key } else { key.to_uppercase() };
        format!("{}{key}", seen.offset)
    };
    records_in(&world.read_all(log)).into_iter().map(show).collect()
}

fn leftovers(world: &World) -> Vec<String> {
    let names = world.sim.disk().names(dir());
    names.into_iter().filter(|name| name.contains("cleaned") || name.contains("swap")).collect()
}

/// Many updates of few keys in many segments, the last one still active.
pub(super) fn updated(world: &World, settings: &Settings) -> Log<FakeEnv> {
    let (log, _) = world.open(settings);
    for n in 0..40 {
        append_keys(world, &log, ["abc", "bd", "eA", "acf", "Db"][n % 5]);
    }
    log
}

#[test]
fn the_last_of_each_key_stays_at_its_offset() {
    let world = World::fresh();
    let (log, _) = world.open(&compacted());
    for keys in ["abc", "a-b", "Cd", "ae"] {
        append_keys(&world, &log, keys);
    }
    end_segment(&world, &log);
    append_keys(&world, &log, "a");
    let before = log.size_bytes();
    assert!(compact(&world, &log));
    assert_eq!(shown(&world, &log), ["5b", "6C", "7d", "8a", "9e", "10a"]);
    assert!(log.size_bytes() < before);
    assert_eq!((log.offsets().log_start(), end(&log)), (Offset(0), Offset(11)));
    assert_eq!(leftovers(&world), Vec::<String>::new());
    assert!(!compact(&world, &log), "nothing is dirty");
    drop(log);
    let world = world.power_cut();
    let (log, report) = world.open(&compacted());
    assert_eq!(report.damage, Vec::<String>::new());
    assert_eq!(shown(&world, &log), ["5b", "6C", "7d", "8a", "9e", "10a"]);
    assert!(!compact(&world, &log), "nor after a restart");
}

#[test]
fn a_tombstone_goes_once_its_time_has_come_and_not_before() {
    let world = World::fresh();
    let (log, _) = world.open(&compacted());
    append_keys(&world, &log, "abA");
    end_segment(&world, &log);
    assert!(compact(&world, &log));
    assert_eq!(shown(&world, &log), ["1b", "2A"]);
    for (wait_ms, left) in [(HORIZON_MS - 1_000, &["1b", "2A", "3c"][..]), (2_000, &["1b", "4c"])] {
        world.sim.advance(Duration::from_millis(wait_ms.unsigned_abs()));
        append_keys(&world, &log, "c");
        end_segment(&world, &log);
        assert!(compact(&world, &log));
        assert_eq!(shown(&world, &log), left);
    }
}

#[test]
fn neighbouring_segments_become_one_and_the_log_goes_on_in_it() {
    let world = World::fresh();
    let log = updated(&world, &compacted());
    let before = log.segment_count();
    for keys in ["abc", "d"] {
        append_keys(&world, &log, keys);
        end_segment(&world, &log);
        append_keys(&world, &log, "b");
        let all = table(&records_in(&world.read_all(&log)));
        assert!(compact(&world, &log));
        assert_eq!(table(&records_in(&world.read_all(&log))), all);
    }
    let all = table(&records_in(&world.read_all(&log)));
    assert!(log.segment_count() * 2 < before, "{} of {before}", log.segment_count());
    assert_eq!(table(&records_in(&world.read_all(&log))), all);
    let files = world.sim.disk().names(dir());
    let batches = files.iter().filter(|name| name.ends_with(".log")).count();
    assert_eq!(batches, log.segment_count(), "{files:?}");
    world.close(&log);
    drop(log);
    let world = world.power_cut();
    let (log, report) = world.open(&compacted());
    assert_eq!((report.scanned_bytes, report.damage), (0, Vec::new()));
    append_keys(&world, &log, "xyz");
    let mut all = all;
    all.extend("xyz".bytes().map(|key| (vec![key], vec![key; 100])));
    assert_eq!(table(&records_in(&world.read_all(&log))), all);
    // Without seals and indexes everything is found again by reading it.
    let whole = world.read_all(&log);
    drop(log);
    let world = world.power_cut();
    for name in world.sim.disk().names(dir()) {
        if name.ends_with(".seal") {
            world.sim.disk().edit(&file(&name), Vec::clear);
        }
    }
    let (log, report) = world.open(&compacted());
    assert_eq!(report.damage, Vec::<String>::new());
    assert_eq!(world.read_all(&log), whole);
}

/// A log all of whose records go keeps its start, its end and a header, also over a restart without
/// an active segment.
#[test]
fn a_log_that_loses_all_records_keeps_its_offsets() {
    let world = World::fresh();
    let (log, _) = world.open(&Settings { delete_retention_ms: 0, ..compacted() });
    append_keys(&world, &log, "ab");
    append_keys(&world, &log, "AB");
    end_segment(&world, &log);
    assert!(compact(&world, &log));
    assert_eq!(shown(&world, &log), ["2A", "3B"]);
    append_keys(&world, &log, "-");
    end_segment(&world, &log);
    world.sim.advance(Duration::from_secs(1));
    assert!(compact(&world, &log));
    assert_eq!(shown(&world, &log), Vec::<String>::new());
    let asked = log.clone();
    let newest = world.sim.block_on(async move { asked.max_timestamp_offset().await });
    assert_eq!(newest.expect("answered"), None);
    for seals in [true, false] {
        world.close(&log);
        if !seals {
            world.sim.disk().edit(&file("00000000000000000000.seal"), Vec::clear);
        }
        let (log, report) = world.open(&compacted());
        assert_eq!(report.damage, Vec::<String>::new());
        assert_eq!((log.offsets().log_start(), end(&log)), (Offset(0), Offset(5)));
    }
}

/// Only the newest copy of the durable-end record knew of the gaps: without it they are damage.
#[test]
fn either_copy_of_the_durable_end_record_knows_of_the_gaps() {
    for slot in 0..2 {
        let world = World::fresh();
        let log = updated(&world, &compacted());
        assert!(compact(&world, &log));
        let left = shown(&world, &log);
        drop(log);
        let world = world.power_cut();
        world.sim.disk().edit(&file("durable-end"), |bytes| bytes[slot * 4096..][..16].fill(0xFF));
        let (log, report) = world.open(&compacted());
        assert_eq!((report.damage, shown(&world, &log)), (Vec::new(), left), "copy {slot}");
    }
}

#[test]
fn a_producer_is_known_by_what_is_left_of_its_batches() {
    let world = World::fresh();
    let (log, _) = world.open(&compacted());
    let sent = |sequence: i32| BatchOptions {
        producer_id: ProducerId(7),
        producer_epoch: 0,
        base_sequence: sequence,
        ..BatchOptions::default()
    };
    for sequence in 0..8 {
        send_keys(&world, &log, "a", &sent(sequence)).expect("taken");
    }
    world.sim.settle();
    append_keys(&world, &log, "a");
    end_segment(&world, &log);
    assert!(compact(&world, &log));
    assert_eq!(shown(&world, &log), ["8a"]);
    drop(log);
    let world = world.power_cut();
    // Without a snapshot of the producers, the batches tell.
    for name in world.sim.disk().names(dir()) {
        if name.ends_with(".producers") {
            world.sim.disk().edit(&file(&name), Vec::clear);
        }
    }
    let (log, _) = world.open(&compacted());
    for sequence in 3..8 {
        let again = send_keys(&world, &log, "a", &sent(sequence)).expect("known");
        assert!(again.duplicate && again.base_offset == Offset(i64::from(sequence)));
    }
    assert!(!send_keys(&world, &log, "a", &sent(8)).expect("the next one").duplicate);
}

/// With memory for two keys a pass ends early; the next ones come to the end.
#[test]
fn little_memory_takes_more_passes() {
    let world = World::fresh();
    let log = updated(&world, &compacted());
    end_segment(&world, &log);
    let limits = CleanerLimits { keys_bytes: 72, ..LIMITS };
    let all = table(&records_in(&world.read_all(&log)));
    let (mut passes, mut further) = (0, true);
    while further {
        let cleaning = log.clone();
        further =
            world.sim.block_on(async move { cleaning.compact(&|| limits).await }).expect("ok");
        passes += 1;
        assert_eq!(table(&records_in(&world.read_all(&log))), all, "pass {passes}");
    }
    assert!(passes > 5, "{passes}");
    let keys: Vec<_> = records_in(&world.read_all(&log)).into_iter().map(|one| one.key).collect();
    let different: BTreeSet<_> = keys.iter().collect();
    assert_eq!(different.len(), keys.len(), "each key once");
}

/// Each pass wrote every segment anew, to find that most were as before.
#[test]
fn a_segment_that_loses_nothing_is_only_read() {
    let world = World::fresh();
    let (log, _) = world.open(&compacted());
    append_keys(&world, &log, "abcdefghij");
    end_segment(&world, &log);
    append_keys(&world, &log, "klmnopqrs");
    end_segment(&world, &log);
    let generations = || {
        let state = log.shared.state.borrow();
        state.segments.iter().map(|segment| segment.generation).collect::<Vec<_>>()
    };
    assert!(compact(&world, &log));
    assert_eq!(generations(), [0, 0, 0]);
    append_keys(&world, &log, "klmnopqrst");
    end_segment(&world, &log);
    let before = world.sim.disk().content(&file("00000000000000000000.log"));
    assert!(compact(&world, &log));
    assert_eq!(generations(), [0, 1, 0, 0]);
    assert_eq!(world.sim.disk().content(&file("00000000000000000000.log")), before);
}

#[test]
fn every_codec_stays() {
    for codec in Codec::ALL {
        let world = World::fresh();
        let (log, _) = world.open(&compacted());
        for _ in 0..3 {
            let options = BatchOptions { codec, ..BatchOptions::default() };
            send_keys(&world, &log, "abcabD", &options).expect("taken");
            world.sim.settle();
        }
        end_segment(&world, &log);
        assert!(compact(&world, &log));
        assert_eq!(shown(&world, &log), ["14c", "15a", "16b", "17D"], "{codec:?}");
        let header = Header::from_prefix(&world.read_all(&log)).expect("a batch");
        assert_eq!(header.codec(), Some(codec));
    }
}

#[test]
fn what_is_damaged_ends_it_until_a_restart_and_nothing_is_lost() {
    let world = World::fresh();
    let log = updated(&world, &compacted());
    let name = "00000000000000000000.log";
    world.sim.disk().edit(&file(name), |bytes| bytes[100] ^= 1);
    let before = world.sim.disk().content(&file(name));
    let refused = try_compact(&world, &log).expect_err("a checksum is wrong");
    assert_eq!(refused.kind(), Kind::Corrupt, "{refused}");
    assert!(log.failure().is_none(), "appends go on");
    assert_eq!(log.dirty_ratio(world.sim.env().wall_ms()), None);
    assert!(!compact(&world, &log), "it is left alone");
    assert_eq!(world.sim.disk().content(&file(name)), before);
    assert_eq!(leftovers(&world), Vec::<String>::new());
}

/// Batches of two records, three in the first segment.
fn short_segments(world: &World) -> Log<FakeEnv> {
    let (log, _) = world.open(&compacted());
    for keys in ["ab", "ca", "bd"] {
        append_keys(world, &log, keys);
    }
    end_segment(world, &log);
    append_keys(world, &log, "ad");
    end_segment(world, &log);
    log
}

/// A batch's checksum says nothing of its offset and its length. A changed offset ended the process
/// at an assertion, at each start again, or took the records of another key's last value.
#[test]
fn whatever_bit_of_a_header_changes_nothing_is_lost() {
    for (at, bit) in (0..HEADER_BYTES).flat_map(|at| (0..8).map(move |bit| (at, bit))) {
        for batch in 0..3 {
            let world = World::fresh();
            let log = short_segments(&world);
            let path = file("00000000000000000000.log");
            let before = world.sim.disk().content(&path).expect("there");
            let at = at + batch * (before.len() / 3);
            world.sim.disk().edit(&path, |bytes| bytes[at] ^= 1 << bit);
            let damaged = world.sim.disk().content(&path);
            let outcome = try_compact(&world, &log);
            // The leader epoch is no matter of compaction.
            let harmless = (12..16).contains(&(at % (before.len() / 3)));
            assert_eq!(outcome.is_ok(), harmless, "byte {at}, bit {bit}: {outcome:?}");
            if harmless {
                assert_eq!(shown(&world, &log), ["2c", "4b", "6a", "7d"]);
                continue;
            }
            assert_eq!(outcome.map_err(|error| error.kind()), Err(Kind::Corrupt));
            assert_eq!(world.sim.disk().content(&path), damaged, "byte {at}, bit {bit}");
            assert_eq!(leftovers(&world), Vec::<String>::new());
        }
    }
}

/// A cleaning that finds no room has filled the disk for a moment, and producers were refused; each
/// look did so again.
#[test]
fn a_full_disk_is_not_filled_at_every_look() {
    let world = World::fresh();
    let log = updated(&world, &compacted());
    let before = expected(&world, &log);
    let used = world.sim.disk().used_bytes();
    world.sim.disk().set_room(used + 200);
    assert!(dirty_ratio(&world, &log).is_some());
    let refused = try_compact(&world, &log).expect_err("there is no room");
    assert!(refused.is_resource_exhaustion(), "{refused}");
    assert_eq!(world.sim.disk().used_bytes(), used, "it is given back");
    world.sim.disk().set_room(usize::MAX);
    for (wait_s, due) in [(0, false), (290, false), (11, true)] {
        world.sim.advance(Duration::from_secs(wait_s));
        assert_eq!(dirty_ratio(&world, &log).is_some(), due, "{wait_s}");
    }
    while compact(&world, &log) {}
    assert_eq!(expected(&world, &log), before);
}

/// A deletion amid a cleaning was reported as a failure of it.
#[test]
fn a_deletion_is_no_failure_of_a_cleaning() {
    for steps in 0..200 {
        let world = World::fresh();
        let log = updated(&world, &compacted());
        let (cleaning, deleting) = (log.clone(), log);
        let ended = Rc::new(Cell::new(false));
        let done = ended.clone();
        world.sim.env().spawn(async move {
            cleaning.compact(&|| LIMITS).await.expect("nothing failed");
            done.set(true);
        });
        world.sim.run(steps * 2);
        world.sim.block_on(async move { deleting.delete().await }).expect("deleted");
        world.sim.settle();
        assert!(ended.get(), "{steps}");
    }
}

/// Bytes of the log as they must read, whatever happens to a cleaning.
fn expected(world: &World, log: &Log<FakeEnv>) -> BTreeMap<Vec<u8>, Vec<u8>> {
    table(&records_in(&world.read_all(log)))
}

/// The power is cut after each step of a cleaning, and the process killed.
#[test]
fn a_crash_at_every_step_leaves_a_log_that_reads_the_same() {
    let mut unfinished = 0;
    for step in 0.. {
        let mut is_over = false;
        for (seed, kill) in [(step, false), (step + 7, false), (step, true)] {
            let world = World::fresh();
            let log = updated(&world, &compacted());
            let before = expected(&world, &log);
            let (cleaning, done) = (log.clone(), Rc::new(Cell::new(false)));
            let ended = done.clone();
            world.sim.env().spawn(async move {
                cleaning.compact(&|| LIMITS).await.expect("compacted");
                ended.set(true);
            });
            world.sim.run(usize::try_from(step).expect("small") * 3);
            is_over = done.get();
            let World { sim, volume, pool } = world;
            drop((log, volume, pool));
            let world = World::new(if kill { sim.kill(seed) } else { sim.crash(seed) });
            unfinished += usize::from(!leftovers(&world).is_empty());
            let (log, report) = world.open(&compacted());
            assert_eq!(report.damage, Vec::<String>::new(), "step {step}, kill {kill}");
            assert_eq!(expected(&world, &log), before, "step {step}, kill {kill}");
            assert_eq!(leftovers(&world), Vec::<String>::new(), "step {step}");
            append_keys(&world, &log, "z");
            while compact(&world, &log) {}
            let mut after = before;
            after.insert(b"z".to_vec(), vec![b'z'; 100]);
            assert_eq!(expected(&world, &log), after, "step {step}, kill {kill}");
        }
        if is_over {
            break;
        }
    }
    assert!(unfinished > 20, "{unfinished} crashes came amid a cleaning");
}

/// Each operation of a cleaning fails once, for each reason.
#[test]
fn whatever_fails_in_a_cleaning_the_log_reads_the_same() {
    let points = [
        FaultPoint::Write,
        FaultPoint::Read,
        FaultPoint::Sync,
        FaultPoint::SyncDir,
        FaultPoint::ReadFile,
        FaultPoint::Descriptor,
        FaultPoint::Other,
    ];
    let (mut healed, mut failed) = (0, 0);
    for (point, errno) in points
        .iter()
        .flat_map(|point| [libc::EIO, libc::ENOSPC, libc::EMFILE].map(|errno| (*point, errno)))
    {
        let mut unharmed = 0;
        for after in 0.. {
            let world = World::fresh();
            let log = updated(&world, &compacted());
            let before = expected(&world, &log);
            world.sim.disk().fail(point, after, errno);
            let outcome = try_compact(&world, &log);
            world.sim.disk().heal();
            let what = format!("{point:?} {after} {errno}: {outcome:?}");
            assert_eq!(expected(&world, &log), before, "{what}");
            unharmed = if outcome.is_ok() && log.failure().is_none() { unharmed + 1 } else { 0 };
            if unharmed == 5 {
                break;
            }
            if log.failure().is_some() {
                failed += 1;
            } else if outcome.is_err_and(|error| error.is_resource_exhaustion()) {
                assert_eq!(leftovers(&world), Vec::<String>::new(), "{what}");
                while compact(&world, &log) {}
                assert_eq!(expected(&world, &log), before, "{what}");
                healed += 1;
            }
            drop(log);
            let world = world.power_cut();
            let (log, report) = world.open(&compacted());
            assert_eq!(report.damage, Vec::<String>::new(), "{what}");
            assert_eq!(expected(&world, &log), before, "{what}");
        }
    }
    assert!(healed > 10 && failed > 10, "{healed} healed, {failed} failed");
}

/// Readers walk the log while it is cleaned under them, and all of them see each key's last value.
#[test]
fn readers_see_the_same_table_while_a_cleaning_runs() {
    for seed in 0..60 {
        let world = World::new(Sim::new(seed));
        world.sim.disk().read_into(&world.pool);
        let log = updated(&world, &compacted());
        world.sim.advance(Duration::from_secs(60));
        let before = expected(&world, &log);
        let ended = Rc::new(Cell::new(0));
        for max_bytes in [1, 300, 2_000] {
            let (reading, ended, before) = (log.clone(), ended.clone(), before.clone());
            world.sim.env().spawn(async move {
                for _ in 0..3 {
                    let read = read_through(&reading, max_bytes).await;
                    assert_eq!(table(&records_in(&read)), before);
                }
                ended.set(ended.get() + 1);
            });
        }
        let (asking, answered) = (log.clone(), ended.clone());
        let last = world.sim.env().wall_ms();
        let latest = records_in(&world.read_all(&log)).iter().map(|one| one.timestamp_ms).max();
        world.sim.env().spawn(async move {
            let newest = asking.max_timestamp_offset().await.expect("answered");
            assert_eq!(newest.map(|found| found.timestamp_ms), latest);
            let none = asking.offset_for_timestamp(last, Offset(100)).await.expect("answered");
            assert_eq!(none, None);
            answered.set(answered.get() + 1);
        });
        world.sim.run(usize::try_from(seed * 7).expect("small"));
        while compact(&world, &log) {}
        world.sim.advance(Duration::from_secs(1));
        assert_eq!(ended.get(), 4, "seed {seed}");
        let read = world.read_all(&log);
        assert_eq!(table(&records_in(&read)), before, "seed {seed}");
    }
}

/// Retention and deletion of the log at any moment of a cleaning.
#[test]
fn retention_and_deletion_come_in_between() {
    for seed in 0..60_u64 {
        for delete in [false, true] {
            let world = World::new(Sim::new(seed));
            let settings = Settings { retention_bytes: 3_000, ..compacted() };
            let log = updated(&world, &settings);
            let cleaning = log.clone();
            world.sim.env().spawn(async move {
                let _may_be_deleted = cleaning.compact(&|| LIMITS).await;
            });
            world.sim.run(usize::try_from(seed * 5).expect("small"));
            if delete {
                world.sim.block_on(async move { log.delete().await }).expect("deleted");
                let (log, _) = world.open(&settings);
                append_keys(&world, &log, "new");
                world.sim.settle();
                assert_eq!(shown(&world, &log), ["0n", "1e", "2w"], "seed {seed}");
                assert_eq!(leftovers(&world), Vec::<String>::new());
                continue;
            }
            retention::apply(&world, &log);
            world.sim.settle();
            let start = log.offsets().log_start();
            while compact(&world, &log) {}
            let left = world.read_all(&log);
            drop(log);
            let world = world.power_cut();
            let (log, report) = world.open(&settings);
            assert_eq!(report.damage, Vec::<String>::new(), "seed {seed}");
            assert_eq!((log.offsets().log_start(), world.read_all(&log)), (start, left));
        }
    }
}

#[test]
fn a_stop_ends_a_cleaning_soon() {
    for steps in 0..60 {
        let world = World::fresh();
        let log = updated(&world, &compacted());
        let before = expected(&world, &log);
        let cleaning = log.clone();
        let slow = CleanerLimits { bytes_per_second: 10.0, ..LIMITS };
        world.sim.env().spawn(async move {
            cleaning.compact(&|| slow).await.expect("no fault");
        });
        world.sim.run(steps * 5);
        let (since, closing) = (world.sim.env().wall_ms(), log.clone());
        world.sim.block_on(async move { closing.close().await }).expect("closed");
        assert!(world.sim.env().wall_ms() - since < 1_000, "{steps}");
        drop(log);
        let (log, report) = world.open(&compacted());
        assert_eq!(report.damage, Vec::<String>::new());
        assert_eq!(expected(&world, &log), before, "{steps}");
    }
}

/// One record of key `a` that claims this time.
fn append_at(world: &World, log: &Log<FakeEnv>, timestamp_ms: i64) {
    let mut builder = BatchBuilder::new();
    let (key, value) = (Some(&b"a"[..]), Some(&b"value"[..]));
    builder.push(&NewRecord { timestamp_ms, key, value, headers: &[] }).expect("it fits");
    let mut bytes = Vec::new();
    let header = builder.finish(&BatchOptions::default(), &mut bytes).expect("it has a record");
    let payload = Slice::copy_of(&bytes[HEADER_BYTES..]).into();
    log.append_parts(&header, &payload, LeaderEpoch(0), 0).expect("taken");
    world.sim.settle();
}

fn dirty_ratio(world: &World, log: &Log<FakeEnv>) -> Option<crate::log::DirtyRatio> {
    log.dirty_ratio(world.sim.env().wall_ms())
}

#[test]
fn a_log_is_due_by_the_share_that_is_dirty() {
    let world = World::fresh();
    let (log, _) = world.open(&Settings {
        min_cleanable_dirty_ratio: 0.4,
        segment_bytes: 3_000,
        ..compacted()
    });
    append_keys(&world, &log, "abcdefgh");
    assert_eq!(dirty_ratio(&world, &log), None, "the active segment does not count");
    end_segment(&world, &log);
    assert_eq!(dirty_ratio(&world, &log).map(|due| due.ratio), Some(1.0));
    assert!(compact(&world, &log));
    append_keys(&world, &log, "ab");
    end_segment(&world, &log);
    assert_eq!(dirty_ratio(&world, &log), None, "a fifth");
    append_keys(&world, &log, "cdef");
    end_segment(&world, &log);
    let ratio = dirty_ratio(&world, &log).expect("due").ratio;
    assert!((0.4..0.5).contains(&ratio), "{ratio}");
    log.set_settings(Settings { compact: false, ..compacted() }).expect("valid");
    assert_eq!(dirty_ratio(&world, &log), None, "it is not compacted any more");
    assert!(!compact(&world, &log));
}

/// A clock that was wrong once kept a log from being compacted until its time came.
#[test]
fn records_wait_for_the_least_lag_and_none_for_ever() {
    for ahead_ms in [0, 1 << 40] {
        let world = World::fresh();
        let (log, _) = world.open(&Settings { min_compaction_lag_ms: 60_000, ..compacted() });
        append_at(&world, &log, world.sim.env().wall_ms() + ahead_ms);
        append_at(&world, &log, world.sim.env().wall_ms());
        end_segment(&world, &log);
        for (wait_s, due) in [(0, false), (50, false), (20, true)] {
            world.sim.advance(Duration::from_secs(wait_s));
            assert_eq!(dirty_ratio(&world, &log).is_some(), due, "ahead {ahead_ms}, {wait_s}");
        }
    }
}

#[test]
fn records_wait_for_the_greatest_lag_at_most() {
    for ahead_ms in [0, 1 << 40] {
        let world = World::fresh();
        let lag = Settings { max_compaction_lag_ms: 60_000, ..compacted() };
        let (log, _) = world.open(&Settings { min_cleanable_dirty_ratio: 1.0, ..lag });
        append_at(&world, &log, world.sim.env().wall_ms() + ahead_ms);
        append_keys(&world, &log, "bab");
        world.sim.advance(Duration::from_secs(50));
        assert_eq!((dirty_ratio(&world, &log), log.segment_count()), (None, 1), "ahead {ahead_ms}");
        world.sim.advance(Duration::from_secs(20));
        let _ends_the_segment = dirty_ratio(&world, &log);
        world.sim.settle();
        assert!(dirty_ratio(&world, &log).is_some_and(|due| due.overdue), "ahead {ahead_ms}");
        assert!(compact(&world, &log));
        assert_eq!(shown(&world, &log), ["2a", "3b"]);
        assert_eq!(dirty_ratio(&world, &log), None);
    }
}

/// What happens to the files of a swap between a crash and the start.
#[derive(Clone, Copy, Debug)]
enum Harm {
    Record,
    OtherBatches,
    RottenBatches,
    NoBatches,
}

impl Harm {
    /// Does it, or undoes it.
    fn flip(self, world: &World, swap: &str, cleaned: &str) {
        let disk = world.sim.disk();
        match self {
            Self::Record => disk.edit(&file(swap), |bytes| bytes[20] ^= 1),
            Self::OtherBatches => disk.edit(&file(cleaned), |bytes| match bytes.pop() {
                Some(0xAA) => {}
                last => bytes.extend(last.into_iter().chain([0xAA])),
            }),
            Self::RottenBatches => disk.edit(&file(cleaned), |bytes| bytes[5] ^= 1),
            Self::NoBatches => {
                let (here, away) = (file(cleaned), file("kept"));
                let is_here = disk.content(&here).is_some();
                let (from, to) = if is_here { (here, away) } else { (away, here) };
                world.sim.block_on(async move { disk.rename(&from, &to).await }).expect("renamed");
            }
        }
    }
}

/// A world that crashed so many steps after a swap was decided, with the names of its record and
/// its batches; `None` once the names are right.
pub(super) fn crashed_amid_swap(
    steps: usize,
    seed: u64,
) -> Option<(World, String, Option<String>)> {
    let world = World::fresh();
    let log = updated(&world, &compacted());
    let cleaning = log.clone();
    world.sim.env().spawn(async move {
        let _ends_with_the_world = cleaning.compact(&|| LIMITS).await;
    });
    let found = |world: &World, suffix: &str| {
        world.sim.disk().names(dir()).into_iter().find(|name| name.ends_with(suffix))
    };
    while found(&world, ".swap").is_none() {
        assert!(world.sim.run(1), "a cleaning swaps");
    }
    for _ in 0..steps {
        world.sim.run(1);
        found(&world, ".swap")?;
    }
    let World { sim, volume, pool } = world;
    drop((log, volume, pool));
    let world = World::new(sim.crash(seed));
    let swap = found(&world, ".swap");
    let cleaned = found(&world, ".log.cleaned");
    // A record that was not durable yet decides nothing.
    Some((world, swap.unwrap_or_default(), cleaned))
}

/// A damaged record counted as none, when segments had been renamed already: what is `.deleted` is
/// removed by a start. Without the new batches the old ones were served, without the others'. New
/// batches with a flipped bit took the place of the old ones, which were whole.
#[test]
fn a_swap_whose_files_are_damaged_is_refused_and_nothing_is_changed() {
    let before = {
        let world = World::fresh();
        let log = updated(&world, &compacted());
        expected(&world, &log)
    };
    let (mut refused, mut finished, mut is_over) = (0, 0, false);
    for steps in 0.. {
        let harms = [Harm::Record, Harm::OtherBatches, Harm::RottenBatches, Harm::NoBatches];
        for (harm, seed) in
            harms.into_iter().flat_map(|harm| [SEED, SEED + 1].map(|seed| (harm, seed)))
        {
            let Some((world, swap, cleaned)) = crashed_amid_swap(steps, seed) else {
                is_over = true;
                break;
            };
            let what = format!("{harm:?} at step {steps}, seed {seed}");
            let harms_batches = !matches!(harm, Harm::Record);
            if swap.is_empty() || harms_batches && cleaned.is_none() {
                continue;
            }
            let cleaned = cleaned.unwrap_or_default();
            harm.flip(&world, &swap, &cleaned);
            let names = world.sim.disk().names(dir());
            let opened = world.try_open(&compacted()).map(|_| ());
            let error = opened.expect_err(&what);
            assert!(error.to_string().contains("swap"), "{what}: {error}");
            assert_eq!(error.kind(), Kind::Corrupt, "{what}: {error}");
            assert_eq!(world.sim.disk().names(dir()), names, "{what}");
            refused += 1;
            harm.flip(&world, &swap, &cleaned);
            let (log, report) = world.open(&compacted());
            assert_eq!(report.damage, Vec::<String>::new(), "{what}");
            assert_eq!(expected(&world, &log), before, "{what}");
            finished += 1;
        }
        if is_over {
            break;
        }
    }
    assert!(refused > 20 && finished == refused, "{refused} refused");
}

/// A copy of the directory is overwritten by a later one, and keeps the files that this lacks.
#[test]
fn a_swap_from_an_older_copy_undoes_no_later_compaction() {
    let world = World::fresh();
    let log = updated(&world, &compacted());
    let cleaning = log.clone();
    world.sim.env().spawn(async move { _ = cleaning.compact(&|| LIMITS).await });
    while !world.sim.disk().names(dir()).iter().any(|name| name.ends_with(".swap")) {
        assert!(world.sim.run(1), "a cleaning swaps");
    }
    let older = world.files();
    world.sim.advance(Duration::from_secs(1));
    for _ in 0..2 {
        append_keys(&world, &log, "g");
        end_segment(&world, &log);
        append_keys(&world, &log, "h");
        compact(&world, &log);
    }
    let before = shown(&world, &log);
    world.close(&log);
    let disk = world.sim.disk();
    for (name, bytes) in older.into_iter().filter(|it| disk.content(&file(&it.0)).is_none()) {
        disk.edit(&file(&name), |it| *it = bytes);
    }
    let (log, report) = world.open(&compacted());
    assert_eq!(report.damage, Vec::<String>::new());
    assert_eq!(shown(&world, &log), before);
}
