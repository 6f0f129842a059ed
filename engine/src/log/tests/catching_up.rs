//! The fsyncs of a log that catches up with its leader, beside those of commits.

use std::time::Duration;

use super::*;

/// Two logs with space for small batches, on a disk whose fsyncs take 100 ms.
fn slow_disk() -> (World, [Log<FakeEnv>; 2]) {
    let world = World::fresh();
    // Reserved space needs an fsync of its own file.
    let reserving = Settings { reserve_from_bytes_per_flush: 0, ..Settings::default() };
    let logs = ["/data/behind-0", "/data/current-0"].map(|dir| {
        let (log, _) = world.open_at(Path::new(dir), &reserving);
        world.append(&log, &[b"first"]);
        log
    });
    world.sim.settle();
    world.sim.set_sync_ms(Some((100, 100)));
    logs[0].catch_up_to(Offset(2));
    (world, logs)
}

fn send_and_wait(world: &World, log: &Log<FakeEnv>, ms: u64) {
    world.send(log, &[b"next"], &BatchOptions::default()).expect("taken");
    world.sim.advance(Duration::from_millis(ms));
}

#[test]
fn a_commit_does_not_wait_for_the_fsync_of_a_backlog() {
    let (world, [behind, current]) = slow_disk();
    send_and_wait(&world, &behind, 10);
    send_and_wait(&world, &current, 110);
    assert_eq!([&behind, &current].map(|log| log.offsets().ack_end()), [Offset(2); 2]);
}

#[test]
fn a_log_that_has_caught_up_during_an_fsync_gets_another_one_after_it() {
    let (world, [behind, _]) = slow_disk();
    send_and_wait(&world, &behind, 10);
    send_and_wait(&world, &behind, 110);
    assert_eq!(behind.offsets().ack_end(), Offset(2));
    world.sim.advance(Duration::from_millis(100));
    assert_eq!(behind.offsets().ack_end(), Offset(3));
    let (reopened, _) =
        world.power_cut().open_at(Path::new("/data/behind-0"), &Settings::default());
    assert_eq!(end(&reopened), Offset(3));
}
