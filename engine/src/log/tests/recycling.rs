//! Segments in the files of removed ones.

use std::time::Duration;

use super::{pacing::count_writes, retention::apply, *};
use crate::{io::fake::FaultPoint, limits::RECYCLED_SEGMENT_MS};

const RECYCLED: &str = "00000000000000000016.log";
/// Of a batch with its header: four are a block, eight a segment.
const BATCH_BYTES: usize = 1024;

fn settings() -> Settings {
    Settings { segment_bytes: 8 * BATCH_BYTES as u64, retention_bytes: 1, ..Settings::default() }
}

fn append(world: &World, log: &Log<FakeEnv>, values: std::ops::Range<u8>) {
    for value in values {
        world.sim.advance(Duration::from_millis(1));
        world.append(log, &[&[value; BATCH_BYTES - 70]]);
    }
}

/// A log whose first segment has been removed, and whose second one is full.
fn with_a_spare() -> (World, Log<FakeEnv>) {
    let world = World::fresh();
    let (log, _) = world.open(&settings());
    append(&world, &log, 0..16);
    assert_eq!(apply(&world, &log), 1);
    (world, log)
}

fn has_deleted_records(world: &World) -> bool {
    world.files().iter().any(|(_, bytes)| bytes.windows(100).any(|part| part == [7; 100]))
}

#[test]
fn a_recycled_file_needs_no_zeros_and_outlives_its_delay() {
    let (world, log) = with_a_spare();
    world.sim.disk().fail(FaultPoint::Zeros, 0, libc::EIO);
    append(&world, &log, 16..20);
    world.sim.advance(Duration::from_mins(2));
    let all = world.read_all(&log);
    let world = world.power_cut();
    let (log, report) = world.open(&settings());
    assert_eq!((world.read_all(&log), report.cut_bytes), (all, 0));
    assert!(!has_deleted_records(&world));
}

#[test]
pub(in crate::log) fn no_tear_makes_an_old_batch_the_next_one() {
    for kept in 0..HEADER_BYTES {
        let (world, log) = with_a_spare();
        append(&world, &log, 16..20);
        let content = || world.sim.disk().content(&file(RECYCLED)).expect("there");
        let (mut torn, until) = (content(), 4 * BATCH_BYTES + kept);
        append(&world, &log, 20..21);
        torn[..until].copy_from_slice(&content()[..until]);
        let world = world.power_cut();
        world.sim.disk().edit(&file(RECYCLED), |bytes| *bytes = torn);
        assert_eq!(end(&world.open(&settings()).0), Offset(20), "{kept} bytes of the write");
    }
}

#[test]
fn no_fence_is_held_against_an_acknowledged_batch() {
    for (restarts, epoch, ahead_ms) in [(false, 0, -1_000), (false, 1, 1), (true, 1, -10_000)] {
        let (mut world, mut log) = with_a_spare();
        append(&world, &log, 16..17);
        if restarts {
            world = world.power_cut();
            log = world.open(&settings()).0;
        }
        let now_ms = world.sim.env().wall_ms();
        let (header, bytes) = batch(&[b"odd"], now_ms + ahead_ms, &BatchOptions::default());
        let payload = Slice::copy_of(&bytes[HEADER_BYTES..]).into();
        log.append_parts(&header, &payload, LeaderEpoch(epoch), now_ms).expect("taken");
        world.sim.settle();
        assert_eq!(end(&world.power_cut().open(&settings()).0), Offset(18));
    }
}

#[test]
fn deleted_records_go_though_the_log_falls_silent() {
    let (world, log) = with_a_spare();
    append(&world, &log, 16..17);
    world.sim.advance(Duration::from_millis(RECYCLED_SEGMENT_MS.unsigned_abs() + 1));
    assert!(has_deleted_records(&world));
    apply(&world, &log);
    world.sim.settle();
    assert!(!has_deleted_records(&world));
}

#[test]
fn what_a_start_cuts_off_a_recycled_file_is_reported() {
    for at in [7, 500] {
        let (world, log) = with_a_spare();
        append(&world, &log, 16..20);
        let world = world.power_cut();
        world.sim.disk().edit(&file(RECYCLED), |bytes| bytes[2 * BATCH_BYTES + at] ^= 1);
        assert!(world.open(&settings()).1.cut_bytes > BATCH_BYTES as u64);
    }
}

/// Appends a batch of 16 KB every 5 s, with retention checks at the default interval.
fn run_minutes(world: &World, log: &Log<FakeEnv>, minutes: u32) {
    for second in (5..=60 * minutes).step_by(5) {
        world.sim.advance(Duration::from_secs(5));
        world.append(log, &[&[1; 16_000]]);
        if second % 300 == 0 {
            apply(world, log);
        }
    }
}

/// A log that fills a segment in 40 s, two minutes after its third retention check.
fn busy_under_retention() -> (World, Log<FakeEnv>) {
    let world = World::fresh();
    let (log, _) = world.open(&Settings { segment_bytes: 128 << 10, ..settings() });
    journal::enable(&world.volume, 1 << 20);
    run_minutes(&world, &log, 17);
    (world, log)
}

fn spare_files(world: &World) -> usize {
    world.sim.disk().names(dir()).iter().filter(|name| name.ends_with(".log.deleted")).count()
}

#[test]
fn with_the_default_timers_a_busy_log_reuses_its_files_and_skips_the_journal() {
    let (world, log) = busy_under_retention();
    let recycled = &world.volume.disk().metering().writes().recycled_segments;
    let before = recycled.get();
    let [_, journaled, _] = count_writes(&world, || run_minutes(&world, &log, 2));
    assert_eq!((recycled.get() - before, journaled), (3, 0));
    let all = world.read_all(&log);
    let world = world.power_cut();
    journal::replay(&world.sim).expect("replayed");
    assert!(world.read_all(&world.open(&settings()).0) == all);
}

#[test]
fn spare_files_go_when_space_is_short_or_the_log_falls_silent() {
    for (free_bytes, seconds) in [(4_200 << 10, 3), (1 << 30, 8 * 60)] {
        let (world, _log) = busy_under_retention();
        assert!(spare_files(&world) >= 3);
        world.sim.disk().set_room(world.sim.disk().used_bytes() + free_bytes);
        world.sim.advance(Duration::from_secs(seconds));
        assert_eq!(spare_files(&world), 0, "with {free_bytes} bytes free");
    }
}
