//! Replays and followers use most of a device whose latency varies.

use std::{
    net::SocketAddr,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
    thread,
    time::{Duration, Instant},
};

use millrace_tests::{
    cluster::eventually,
    cluster_records::batch,
    imitated::Model,
    kernel::Signal,
    wire::{ApiKey, Connection, produce_body, produced_at},
};

use super::rig::Rig;

const TOPIC: &str = "backlog";
const BATCH_BYTES: usize = 500_000;

/// Each partition gets a thread that repeats its step until `work` ends. Steps are counted from 0.
fn beside<Step: FnMut(u32)>(
    partitions: i32,
    step_of: impl Fn(i32) -> Step + Sync,
    work: impl FnOnce() + Send,
) {
    thread::scope(|outer| {
        let (work, step_of) = (&outer.spawn(work), &step_of);
        thread::scope(|scope| {
            for it in 0..partitions {
                scope
                    .spawn(move || (0..).take_while(|_| !work.is_finished()).for_each(step_of(it)));
            }
        });
    });
}

/// Returns a function that appends a batch, at the time that its number and `interval` give.
fn producer(broker: SocketAddr, partition: i32, interval: Duration) -> impl FnMut(u32) {
    let body = produce_body(TOPIC, partition, &batch((-1, -1), &[("", &"v".repeat(BATCH_BYTES))]));
    let (mut link, began) = (Connection::open(broker).expect("it accepts"), Instant::now());
    move |number| {
        thread::sleep((interval * number).saturating_sub(began.elapsed()));
        produced_at(&link.call(ApiKey::Produce, 7, &body).expect("a response")).expect("stored");
    }
}

fn fill(broker: SocketAddr, partitions: i32, batches: u32) {
    thread::scope(|scope| {
        for it in 0..partitions {
            scope.spawn(move || (0..batches).for_each(producer(broker, it, Duration::ZERO)));
        }
    });
}

/// Repeats a read of the idle device until one is unusually fast. A scheduler that takes this for
/// the device's latency then sees a queue in every ordinary read. Under load, that can take 40 s.
fn read_until_one_is_fast(broker: SocketAddr, topic: &str) {
    let mut link = Connection::open(broker).expect("it accepts");
    let mut time_a_read = |_| {
        let began = Instant::now();
        eventually("it has a leader", || link.fetch(topic, 0, 0).ok());
        began.elapsed()
    };
    let fastest = (0..40).map(&mut time_a_read).min().expect("there are reads");
    let _found = (0..200).map(time_a_read).any(|took| took < fastest * 11 / 10);
}

/// Checks that `bytes` grows at 0.7 of the device's rate for so many seconds.
fn assert_uses_the_device(seconds: u64, mut bytes: impl FnMut() -> u64) {
    let (before, began) = (bytes(), Instant::now());
    thread::sleep(Duration::from_secs(seconds));
    let rate = (bytes() - before) as f64 / began.elapsed().as_secs_f64() / 1e6;
    println!("{rate:.0} MB/s");
    let limit = f64::from(Model::UNEVEN.mb_per_s);
    assert!(rate >= 0.7 * limit, "it uses only {rate:.0} of the device's {limit} MB/s");
}

#[test]
#[ignore = "timed: needs root"]
fn sixteen_replays_use_most_of_a_device_with_uneven_latency() {
    const BATCHES: u32 = 32;
    // Without the record cache, each pass reads from the device.
    let settings = [("millrace.shards", "2"), ("millrace.cache.bytes", "0")];
    let Some(mut rig) = Rig::start(&[Some(Model::UNEVEN)], &settings) else { return };
    rig.cluster.create_topic(TOPIC, &[&[1][..]; 16], &[]);
    let (broker, read) = (rig.cluster.node(1).address(), &AtomicU64::new(0));
    fill(broker, 16, BATCHES);
    rig.cluster.create_topic("small", &[&[1]], &[]);
    rig.cluster.append("small", &[("", &"v".repeat(20_000))]);
    rig.cluster.node(1).stop(Signal::Terminate);
    rig.cluster.node(1).start();
    read_until_one_is_fast(broker, "small");
    let consumer = |partition| {
        let (mut link, mut offset) = (Connection::open(broker).expect("it accepts"), 0);
        eventually("it has a leader", || link.end_offset(TOPIC, partition).ok());
        move |_| {
            let batches =
                link.fetch(TOPIC, partition, offset).expect("records").len() / BATCH_BYTES;
            offset = (offset + i64::try_from(batches).expect("few")) % i64::from(BATCHES);
            read.fetch_add((batches * BATCH_BYTES) as u64, Relaxed);
        }
    };
    beside(16, consumer, || {
        eventually("the replays have begun", || (read.load(Relaxed) > 30_000_000).then_some(()));
        (0..3).for_each(|_| assert_uses_the_device(4, || read.load(Relaxed)));
    });
}

#[test]
#[ignore = "timed: needs root"]
fn a_follower_catches_up_with_most_of_a_device_with_uneven_latency() {
    let devices = [None, Some(Model::UNEVEN)];
    let Some(mut rig) = Rig::start(&devices, &[("millrace.shards", "2")]) else { return };
    rig.cluster.create_topic(TOPIC, &[&[1, 2][..]; 6], &[("min.insync.replicas", "1")]);
    rig.cluster.node(2).stop(Signal::Terminate);
    rig.cluster.wait_for_isr(TOPIC, &[1]);
    let leader = rig.cluster.node(1).address();
    // These 1,200 MB outlast the measurement, although a third is copied while the node starts.
    fill(leader, 6, 400);
    rig.cluster.node(2).start();
    let at_35_mb_per_s = Duration::from_micros(6 * BATCH_BYTES as u64 / 35);
    let live_producer = |partition| producer(leader, partition, at_35_mb_per_s);
    beside(6, live_producer, || {
        let mut copied = || rig.counter(2, "millrace_disk_appended_bytes_total");
        eventually("the follower has begun", || (copied() > 50_000_000).then_some(()));
        assert_uses_the_device(5, copied);
        rig.cluster.wait_for_isr(TOPIC, &[1, 2]);
    });
}
