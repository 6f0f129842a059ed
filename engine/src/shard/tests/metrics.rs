//! What the metrics say of a disk that is slow, hangs or fails.

use super::{
    shortage::{ORDERS, World, batch, partition_of, produce},
    *,
};
use crate::{
    io::{Spawn, fake::FaultPoint},
    metrics::DISK_METRICS,
};

/// The value of the one series of `millrace_disk_<name>`, to a tenth.
fn value(world: &World, name: &str) -> f64 {
    let name = format!("millrace_disk_{name}");
    let metric = DISK_METRICS.iter().find(|it| it.name == name).expect("there is such a metric");
    let value = world.shard.disk_metrics()[0].value_at(metric, world.sim.env().monotonic_ns());
    (value * 10.0).round() / 10.0
}

fn values(world: &World) -> [f64; 6] {
    let counters = ["flushes_total", "flush_seconds_total", "flushes_over_budget_total"];
    let [flushes, seconds, over] = counters.map(|name| value(world, name));
    let gauges = ["flush_in_flight_seconds", "unanswered_seconds"];
    let [in_flight, unanswered] = gauges.map(|name| value(world, name));
    let failed = f64::from(u8::from(world.shard.disk_metrics()[0].has_failed()));
    [flushes, seconds, over, in_flight, unanswered, failed]
}

/// With a partition whose one batch has had its flush.
fn world() -> World {
    let mut world = World::new();
    world.create_named("orders", ORDERS);
    produce(&world.sim, &world.shard, ORDERS, 1, 10);
    world.sim.settle();
    assert_eq!(values(&world), [1.0, 0.0, 0.0, 0.0, 0.0, 0.0]);
    world
}

/// Sends a batch, and lets things happen until `is_there`.
fn send_until(world: &World, is_there: impl Fn() -> bool) {
    let (shard, slot) = (world.shard.clone(), Join::new(1).slot(0));
    let now_ms = world.sim.env().wall_ms();
    world.sim.env().spawn(async move {
        shard.produce(partition_of(ORDERS), batch(now_ms, 10), -1, now_ms, slot).await;
    });
    while !is_there() {
        assert!(world.sim.run_through(1), "it gets there");
    }
}

#[test]
fn a_slow_flush_shows_while_it_lasts_and_counts_when_it_ends() {
    let world = world();
    for (pause_ms, after) in [(400, [2.0, 0.4, 0.0]), (2_000, [3.0, 2.4, 1.0])] {
        let (disk, pause) = (world.sim.disk(), Duration::from_millis(pause_ms));
        let (before, flushes) = (values(&world), disk.flushes());
        send_until(&world, || disk.flushes() != flushes);
        world.sim.hold_operations(pause);
        let meanwhile = values(&world);
        assert_eq!(meanwhile[..3], before[..3]);
        assert_eq!(meanwhile[3..], [pause.as_secs_f64(), pause.as_secs_f64(), 0.0]);
        world.sim.settle();
        assert_eq!(values(&world)[..], [after, [0.0; 3]].concat());
    }
}

#[test]
fn a_disk_that_hangs_at_a_write_shows_without_a_flush() {
    let world = world();
    send_until(&world, || world.sim.operations_under_way() > 0);
    world.sim.hold_operations(Duration::from_secs(1));
    assert_eq!(values(&world), [1.0, 0.0, 0.0, 0.0, 1.0, 0.0]);
    world.sim.settle();
    assert_eq!(values(&world), [2.0, 0.0, 0.0, 0.0, 0.0, 0.0]);
}

#[test]
fn a_failed_flush_shows() {
    let world = world();
    world.sim.disk().fail(FaultPoint::Flush, 0, libc::EIO);
    produce(&world.sim, &world.shard, ORDERS, 1, 10);
    assert_eq!(values(&world), [2.0, 0.0, 0.0, 0.0, 0.0, 1.0]);
}
