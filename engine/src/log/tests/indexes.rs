//! Index files that were cut, changed or lost: readers do without them, and they are made again.

use std::time::Duration;

use super::{compaction::LIMITS, damage::remove, *};
use crate::{io::fake::FaultPoint, limits::SEAL_PAUSE_MAX_MS};

/// Names and bytes of files.
type Files = Vec<(String, Vec<u8>)>;

/// The index files that are there, but for those of the last segment, which is to grow on.
fn index_files(world: &World) -> Files {
    let disk = world.sim.disk();
    let names = disk.names(dir());
    let last = names.iter().rfind(|name| name.ends_with(".log")).expect("a segment");
    let sealed = names.iter().filter(|name| name.ends_with("index") && name[..20] < last[..20]);
    sealed.map(|name| (name.clone(), disk.content(&file(name)).expect("there"))).collect()
}

/// A log of many segments after a clean stop and a power cut, with what it holds and its index
/// files.
fn stopped() -> (World, Vec<u8>, Files) {
    let (world, log) = World::with_batches::<100>(30);
    let all = world.read_all(&log);
    world.close(&log);
    drop(log);
    let world = world.power_cut();
    let good = index_files(&world);
    assert!(good.len() >= 8, "{good:?}");
    (world, all, good)
}

fn harm(world: &World, files: &Files, change: fn(&mut Vec<u8>)) {
    files.iter().for_each(|(name, _)| world.sim.disk().edit(&file(name), change));
}

fn cut(bytes: &mut Vec<u8>) {
    bytes.pop();
}

#[expect(clippy::ptr_arg, reason = "one of several kinds of damage, some of which cut")]
fn flip(bytes: &mut Vec<u8>) {
    bytes.iter_mut().for_each(|byte| *byte ^= 0x55);
}

/// Time enough to make all index files of a log again.
const SOON: Duration = Duration::from_secs(1);

/// Each first use made such an index again, in memory only: its file stayed damaged for good, also
/// for Kafka's tools.
#[test]
fn damaged_index_files_are_replaced_by_good_ones() {
    let lengthen = |bytes: &mut Vec<u8>| bytes.extend([0; 24]);
    for change in [Some(cut as fn(&mut Vec<u8>)), Some(lengthen), None] {
        let (world, all, good) = stopped();
        match change {
            Some(change) => harm(&world, &good, change),
            None => remove(&world, &good.iter().map(|(name, _)| name.clone()).collect::<Vec<_>>()),
        }
        let (log, report) = world.open(&small_segments());
        assert_eq!((report.damage, report.scanned_bytes), (Vec::new(), 0), "no batch is read");
        world.sim.advance(SOON);
        assert!(index_files(&world) == good, "by their lengths, with nobody asking for them");
        assert_eq!(world.read_all(&log), all);
    }
    let (world, all, good) = stopped();
    harm(&world, &good, flip);
    let (log, _) = world.open(&small_segments());
    world.sim.advance(SOON);
    assert!(index_files(&world) != good, "a start reads no index");
    let flipped = index_files(&world);
    assert_eq!(world.read_all(&log), all);
    world.sim.advance(SOON);
    assert!(index_files(&world) == flipped, "a sequential reader reads none either");
    assert_eq!(world.read_by_seeks(&log), all);
    world.sim.advance(SOON);
    assert!(index_files(&world) == good, "by their checksums, once used");
}

/// What an index holds depends on a setting, which may have changed since the segment was sealed.
#[test]
fn an_index_made_again_with_another_interval_is_as_good() {
    let (world, all, good) = stopped();
    harm(&world, &good, cut);
    let (log, _) = world.open(&Settings { index_interval_bytes: 300, ..small_segments() });
    world.sim.advance(SOON);
    let made = index_files(&world);
    assert!(made.len() == good.len() && made != good);
    drop(log);
    let world = world.power_cut();
    let (log, _) = world.open(&small_segments());
    assert_eq!(world.read_by_seeks(&log), all);
    world.sim.advance(SOON);
    assert!(index_files(&world) == made, "its seal vouches for it");
}

#[test]
fn index_files_wait_for_room_and_descriptors_and_nothing_fails() {
    for is_full in [true, false] {
        let (world, all, good) = stopped();
        harm(&world, &good, cut);
        let cut_files = index_files(&world);
        let (log, _) = world.open(&small_segments());
        let disk = world.sim.disk();
        if is_full {
            disk.set_room(disk.used_bytes());
        } else {
            disk.fail_until_healed(FaultPoint::Descriptor, libc::EMFILE);
        }
        world.sim.advance(Duration::from_secs(1_000));
        assert!(index_files(&world) == cut_files && log.failure().is_none());
        if is_full {
            assert_eq!(world.read_by_seeks(&log), all, "the index in memory serves");
        }
        disk.set_room(usize::MAX);
        disk.heal();
        world.sim.advance(SOON + Duration::from_millis(SEAL_PAUSE_MAX_MS));
        assert!(index_files(&world) == good);
        world.append(&log, &[b"goes on"]);
    }
}

/// Lets so much time pass, with what happens in it.
fn run_for(world: &World, time: Duration) {
    let env = world.sim.env();
    world.sim.block_on(async move { env.sleep(time).await });
}

#[test]
fn a_crash_while_index_files_are_replaced_does_no_harm() {
    let (mut none, mut some, mut both) = (0, 0, 0);
    for step in 0..150 {
        let (world, all, good) = stopped();
        let damaged = good[..2].to_vec();
        harm(&world, &damaged, cut);
        let (log, _) = world.open(&small_segments());
        run_for(&world, Duration::from_micros(step));
        let World { sim, volume, pool } = world;
        drop((log, volume, pool));
        let world = World::new(if step % 2 == 0 { sim.kill(step) } else { sim.crash(step) });
        let found = index_files(&world);
        match found.iter().zip(&damaged).filter(|(found, good)| found == good).count() {
            0 => none += 1,
            1 => some += 1,
            _ => both += 1,
        }
        let (log, report) = world.open(&small_segments());
        assert_eq!((report.damage, world.read_all(&log)), (Vec::new(), all), "step {step}");
        world.sim.advance(SOON);
        assert!(index_files(&world) == good, "step {step}");
    }
    assert!(none > 0 && some > 0 && both > 0, "{none}, {some}, {both}");
}

/// What may come between while index files are replaced.
#[derive(Clone, Copy, Debug)]
enum Between {
    Retention,
    Compaction,
    Deletion,
    Stop,
}

impl Between {
    async fn happen(self, log: Log<FakeEnv>, now_ms: i64) {
        match self {
            Self::Retention => drop(log.apply_retention(now_ms).await.expect("applied")),
            Self::Compaction => drop(log.compact(&|| LIMITS).await.expect("compacted")),
            Self::Deletion => log.delete().await.expect("deleted"),
            Self::Stop => log.close().await.expect("closed"),
        }
    }
}

/// Files of a segment that was gone or had been replaced would be made again, under names that are
/// free or another's.
#[test]
fn nothing_is_replaced_that_is_gone_or_another_segments() {
    let all = [Between::Retention, Between::Compaction, Between::Deletion, Between::Stop];
    for (seed, between) in (0..200).flat_map(|seed| all.map(|between| (seed, between))) {
        let (world, _, good) = stopped();
        harm(&world, &good, cut);
        let settings = Settings {
            retention_bytes: if matches!(between, Between::Retention) { 1_000 } else { -1 },
            file_delete_delay_ms: 1,
            compact: matches!(between, Between::Compaction),
            min_cleanable_dirty_ratio: 0.0,
            ..small_segments()
        };
        let (log, _) = world.open(&settings);
        run_for(&world, Duration::from_micros(seed * 100));
        let now_ms = world.sim.env().wall_ms();
        world.sim.block_on(between.happen(log.clone(), now_ms));
        let what = format!("{between:?}, seed {seed}");
        if matches!(between, Between::Deletion) {
            let names = || world.sim.disk().names(dir());
            assert_eq!(names(), Vec::<String>::new(), "{what}");
            world.sim.advance(SOON);
            assert_eq!(names(), Vec::<String>::new(), "{what}");
            continue;
        }
        let stopped = index_files(&world);
        world.sim.advance(SOON);
        if matches!(between, Between::Stop) {
            assert!(index_files(&world) == stopped, "{what}: a closed log is left alone");
        }
        let names = world.sim.disk().names(dir());
        for name in names.iter().filter(|name| name.ends_with("index") || name.ends_with("seal")) {
            assert!(names.contains(&format!("{}.log", &name[..20])), "{what}: {name} is alone");
        }
        let left = world.read_all(&log);
        drop(log);
        let world = world.power_cut();
        let (log, report) = world.open(&settings);
        assert_eq!((report.damage, world.read_all(&log)), (Vec::new(), left), "{what}");
    }
}

/// No checksum covers a batch's offset; one far beyond its segment ended the process that made the
/// index again.
#[test]
fn a_segment_that_cannot_be_read_to_its_end_keeps_its_index_files() {
    let (world, _, good) = stopped();
    harm(&world, &good, cut);
    let cut_files = index_files(&world);
    let log = world.sim.disk().content(&file("00000000000000000000.log")).expect("there");
    let third = 2 * Header::from_prefix(&log).expect("a batch").size_bytes();
    world.sim.disk().edit(&file("00000000000000000000.log"), |bytes| bytes[third] ^= 0x40);
    let (log, report) = world.open(&small_segments());
    assert_eq!(report.damage, Vec::<String>::new(), "a seal is believed");
    let Read::Cold(cold) = log.read(Offset(1), 1, end(&log)) else { panic!("on disk") };
    let reading = log.clone();
    let chain = world.sim.block_on(async move { reading.read_cold(cold).await }).expect("whole");
    assert_eq!(Header::from_chain(&chain, 0).expect("a batch").base_offset, Offset(1));
    world.sim.advance(SOON);
    let (found, kept) = (index_files(&world), &cut_files[..2]);
    assert!(found[..2] == *kept && found[2..] == good[2..], "the other segments' are made again");
    assert!(log.failure().is_none());
}
