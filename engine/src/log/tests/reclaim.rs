//! The pace at which the space of removed segments and deleted logs is freed.

use std::{cell::RefCell, rc::Rc, time::Duration};

use super::{
    compaction::{LIMITS, compacted, updated},
    retention::apply,
    *,
};
use crate::{
    error::Kind,
    io::{
        Disk, Spawn,
        fake::FaultPoint,
        scheduler::{IoClass, Request},
    },
    limits::{RECLAIM_STEP_MAX_BYTES, RECLAIM_STEP_MIN_BYTES},
    log::{delete_directory, state::volume::reclaim::ReclaimPermit},
};

const MIB: usize = 1 << 20;
const STEP_BYTES: usize = 2 * MIB;
const _: () = assert!(STEP_BYTES as u64 == RECLAIM_STEP_MIN_BYTES, "the sizes below go by it");

fn append_mib(world: &World, log: &Log<FakeEnv>, count: usize) {
    let value = vec![1; MIB];
    for _ in 0..count {
        world.append(log, &[&value]);
    }
}

/// A log with a sealed segment of 7 MiB, which retention may remove.
fn large_log(world: &World, number: usize) -> Log<FakeEnv> {
    let settings = Settings {
        segment_bytes: 8 << 20,
        retention_bytes: 0,
        file_delete_delay_ms: 1_000,
        ..Settings::default()
    };
    let (log, _) = world.open_at(format!("/data/large-{number}").as_ref(), &settings);
    append_mib(world, &log, 8);
    world.sim.advance(Duration::from_millis(100));
    log
}

/// Gives up a directory with a segment of so many bytes.
fn give_up(world: &World, bytes: usize) {
    let (volume, path) = (world.volume.clone(), Path::new("/data/gone-0"));
    let disk = world.sim.disk();
    world.sim.block_on(async move { disk.create_dir(path).await }).expect("made");
    world.sim.disk().edit(&path.join("0.log"), |content| content.resize(bytes, 1));
    world.sim.block_on(async move { delete_directory(&volume, path).await }).expect("renamed");
}

/// Runs until a MiB or more is freed. Returns when that was, in microseconds, and how many bytes.
fn next_step(world: &World) -> (u64, usize) {
    loop {
        let before = world.sim.disk().used_bytes();
        assert!(world.sim.run_through(1), "more is freed");
        let freed = before.saturating_sub(world.sim.disk().used_bytes());
        if freed >= MIB {
            return (world.sim.env().monotonic_ns() / 1_000, freed);
        }
    }
}

/// All logs freed 64 MiB at a time, at once, and appends waited for up to 0.4 s.
#[test]
fn retention_and_deletion_free_one_file_at_a_time_in_small_steps_with_rests() {
    for is_deleted in [false, true] {
        let world = World::fresh();
        for log in [0, 1, 2].map(|number| large_log(&world, number)) {
            if is_deleted {
                let env = world.sim.env();
                env.spawn(async move { log.delete().await.expect("deleted") });
            } else {
                assert_eq!(apply(&world, &log), 1);
            }
        }
        let steps: Vec<_> = (0..12).map(|_| next_step(&world)).collect();
        assert!(steps.iter().all(|(_, bytes)| *bytes <= STEP_BYTES), "{steps:?}");
        assert!(steps.windows(2).all(|two| two[1].0 - two[0].0 > 900), "{steps:?}");
        let is_one_file = steps[..4].iter().map(|(_, bytes)| bytes / MIB).eq([2, 2, 2, 1]);
        assert!(is_one_file, "{steps:?}");
    }
}

#[test]
fn a_slow_step_is_followed_by_a_long_rest() {
    let world = World::fresh();
    give_up(&world, 4 * STEP_BYTES);
    next_step(&world);
    while world.sim.operations_under_way() == 0 {
        world.sim.run_through(1);
    }
    world.sim.hold_operations(Duration::from_millis(10));
    let (slow_us, next_us) = (next_step(&world).0, next_step(&world).0);
    assert_eq!((next_us - slow_us + 500) / 1_000, 20);
}

#[test]
fn steps_grow_to_keep_ahead_of_the_writes_and_earlier_writes_do_not_count() {
    let world = World::fresh();
    let log = large_log(&world, 0);
    give_up(&world, 16 * MIB);
    assert_eq!(next_step(&world).1, STEP_BYTES);
    append_mib(&world, &log, 3);
    assert_eq!(next_step(&world).1 / MIB, 6);
    assert_eq!(next_step(&world).1, STEP_BYTES);
}

#[test]
fn a_line_that_falls_behind_the_writes_lets_more_go_until_it_has_caught_up() {
    let world = World::fresh();
    let began = Rc::new(RefCell::new(Vec::new()));
    for number in 0..5 {
        let (volume, env, began) = (world.volume.clone(), world.sim.env(), began.clone());
        world.sim.env().spawn(async move {
            let mut turn = ReclaimPermit::of_segment(&volume).await;
            let step = async {
                began.borrow_mut().push(number);
                env.sleep(Duration::from_secs(1)).await;
            };
            turn.free(0, step).await;
        });
        world.sim.settle();
    }
    assert_eq!(*began.borrow(), [0]);
    // Twice that is what may be owed, and a little over two small steps.
    let (log, _) = world.open(&Settings::default());
    append_mib(&world, &log, usize::try_from(RECLAIM_STEP_MAX_BYTES).expect("small") / MIB / 2 + 2);
    world.sim.advance(Duration::from_millis(1_500));
    assert_eq!(*began.borrow(), [0, 1, 2, 3]);
}

#[test]
fn steps_that_one_stall_held_up_together_call_for_one_rest() {
    let world = World::fresh();
    for _ in 0..20 {
        let (volume, env) = (world.volume.clone(), world.sim.env());
        world.sim.env().spawn(async move {
            ReclaimPermit::without_queueing(&volume)
                .free(0, env.sleep(Duration::from_secs(2)))
                .await;
        });
    }
    world.sim.advance(Duration::from_millis(2_001));
    let volume = world.volume.clone();
    world
        .sim
        .block_on(async move { ReclaimPermit::without_queueing(&volume).free(0, async {}).await });
    assert!(world.sim.env().monotonic_ns() / 1_000 < 2_110_000);
}

#[test]
fn a_volume_that_is_short_of_room_takes_large_steps() {
    let world = World::fresh();
    let (log, _) = world.open(&Settings::default());
    world.sim.disk().fail_until_healed(FaultPoint::Zeros, libc::ENOSPC);
    world.send(&log, &[b"finds no room"], &BatchOptions::default()).expect("taken");
    world.sim.settle();
    give_up(&world, 16 * MIB);
    assert_eq!(next_step(&world).1, 16 * MIB);
}

#[test]
fn a_seal_frees_prepared_space_in_small_steps_unless_a_stop_waits_for_it() {
    for is_stopped in [false, true] {
        let world = World::fresh();
        let (log, _) = world.open(&Settings { segment_ms: 1_000, ..Settings::default() });
        append_mib(&world, &log, 12);
        world.sim.advance(Duration::from_secs(2));
        if is_stopped {
            world.sim.env().spawn(async move { log.close().await.expect("closed") });
        } else {
            world.send(&log, &[b"rolls"], &BatchOptions::default()).expect("taken");
        }
        let (_, freed) = next_step(&world);
        assert_eq!(freed > STEP_BYTES, is_stopped, "{freed}");
    }
}

/// The rename of the second one freed it whole.
#[test]
fn what_one_cleaning_has_replaced_goes_in_steps_before_the_next_takes_its_name() {
    let world = World::fresh();
    let log = updated(&world, &compacted());
    let replaced = file("00000000000000000000.log.deleted");
    world.sim.disk().edit(&replaced, |content| content.resize(4 * STEP_BYTES, 1));
    world
        .sim
        .env()
        .spawn(async move { assert!(log.compact(&|| LIMITS).await.expect("compacted")) });
    assert_eq!(next_step(&world).1, STEP_BYTES);
}

#[test]
fn retention_does_not_wait_for_deleted_topics() {
    let world = World::fresh();
    let (log, volume) = (large_log(&world, 0), world.volume.clone());
    world.sim.env().spawn(async move {
        let _turn = ReclaimPermit::of_directory(&volume).await;
        std::future::pending::<()>().await;
    });
    apply(&world, &log);
    assert_eq!(next_step(&world).1, STEP_BYTES);
}

#[test]
fn a_deletion_does_not_wait_for_the_steps_of_its_log() {
    let world = World::fresh();
    let log = large_log(&world, 0);
    apply(&world, &log);
    let (first_us, _) = next_step(&world);
    world.sim.block_on(async move { log.delete().await }).expect("deleted");
    assert!(world.sim.env().monotonic_ns() / 1_000 - first_us < 1_000);
    world.sim.advance(Duration::from_secs(1));
    assert_eq!(world.sim.disk().names(Path::new("/data")), Vec::<String>::new());
}

/// It was told to the operator as damage.
#[test]
fn a_file_that_is_cut_under_a_reader_of_a_deleted_log_is_no_damage() {
    let world = World::fresh();
    let log = large_log(&world, 0);
    // The first batch outlasts the cut, and a read returns the whole batches that it has.
    let Read::Cold(cold) = log.read(Offset(1), 7 * MIB, end(&log)) else { panic!("evicted") };
    let (reader, env) = (log.clone(), world.sim.env());
    let read = world.sim.block_on(async move {
        // The reader opens the file, and then waits for the disk until the log is deleted.
        let filling = Request::read(IoClass::Background, 1 << 30);
        let busy = log.shared.disk().scheduler().admit(filling).await;
        env.clone().spawn(async move {
            env.sleep(Duration::from_millis(1)).await;
            log.delete().await.expect("deleted");
            // Its files are cut in the background.
            env.sleep(Duration::from_millis(100)).await;
            drop(busy);
        });
        reader.read_cold(cold).await
    });
    assert_eq!(read.expect_err("it was cut").kind(), Kind::NotOwner);
}

#[test]
fn a_late_reader_of_a_moved_log_is_told_to_look_for_it_again() {
    let world = World::fresh();
    let log = large_log(&world, 0);
    let Read::Cold(cold) = log.read(Offset(0), MIB, end(&log)) else { panic!("evicted") };
    let read = world.sim.block_on(async move {
        log.quiesce().await.expect("durable");
        log.abandon();
        log.read_cold(cold).await
    });
    assert_eq!(read.expect_err("its files are others'").kind(), Kind::NotOwner);
}
