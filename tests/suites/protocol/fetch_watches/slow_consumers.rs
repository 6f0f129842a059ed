//! Consumers that read slowly, pause or stop, and fetches from a slow disk.

use std::{
    collections::BTreeSet,
    thread,
    time::{Duration, Instant},
};

use millrace_tests::{
    broker::{Broker, Options, fresh_folder},
    imitated::{Disk, Model},
    kernel::Signal,
    mount::may_mount_with,
    speed::TIMEOUT,
    wire::Connection,
};

use super::{
    backlog::{MIB, TOPIC, append, start},
    consumer::{Consumer, FOR_EVER_MS},
    counters::Counters,
};

const BATCH_BYTES: usize = 900_000;

/// What the broker logs if it closes a connection for its memory.
const CLOSED: &str = "other connections need its memory";

/// Over loopback, the kernel would otherwise take megabytes of each response.
fn options(shards: usize) -> Options {
    Options::default().with_shards(shards).with("socket.send.buffer.bytes", "65536")
}

fn with_buffers(shards: usize, mib: i32) -> Options {
    options(shards).with("millrace.buffer.bytes", &(mib * MIB).to_string())
}

/// A broker that has `batches` in each partition, and none of them in memory.
fn with_backlog(options: Options, partitions: i32, batches: usize) -> Broker {
    let mut broker = start(options, partitions, &[]);
    (0..partitions).for_each(|index| append(broker.address(), index, batches, BATCH_BYTES));
    broker.stop(Signal::Terminate);
    broker.restart();
    broker
}

fn consumer(broker: &Broker, partitions: i32) -> Consumer {
    let mut consumer = Consumer::new(broker.address(), false).with_limits(50 * MIB, 8 * MIB);
    consumer.stream().set_read_timeout(Some(TIMEOUT)).expect("a socket");
    (0..partitions).for_each(|index| consumer.seek((TOPIC, index), 0));
    consumer
}

/// Consumers that have all fetched at once, and have read nothing of their responses.
fn stalled(broker: &Broker, count: usize) -> Vec<Consumer> {
    let mut all: Vec<_> = (0..count).map(|_| consumer(broker, 1)).collect();
    all.iter_mut().for_each(|it| it.begin_fetch(0, 1));
    all.iter().for_each(|it| _ = it.stream().peek(&mut [0]).expect("the response begins"));
    all
}

/// The consumers of all shards read from the buffers of one.
fn assert_burst_leaves_reserve(options: Options, buffer_mib: u64, count: usize) {
    let (options, counters) = Counters::enable(options.with("millrace.cache.bytes", "0"));
    let broker = with_backlog(options, 1, 9);
    let _stalled = stalled(&broker, count);
    // Each of these finds the readers' part of the buffers in use.
    let _latecomers = [(); 16].map(|()| stalled(&broker, 1));
    let used_mib = counters.highest("millrace_shard_buffer_used_bytes") >> 20;
    // Receive buffers may come on top of the readers' three quarters.
    assert!(used_mib <= buffer_mib / 4 * 3 + 4, "{used_mib} MiB are in use");
    assert!(!broker.log().contains(CLOSED));
    append(broker.address(), 0, 2, BATCH_BYTES);
}

#[test]
fn a_burst_of_fetches_leaves_the_producers_their_buffers() {
    assert_burst_leaves_reserve(with_buffers(4, 32), 32, 16);
}

#[test]
#[ignore = "long: it reads 300 MB"]
fn a_burst_of_fetches_leaves_the_producers_their_default_buffers() {
    assert_burst_leaves_reserve(options(4), 256, 200);
}

#[test]
fn unread_responses_are_bounded_and_a_tail_consumer_passes_them() {
    let broker = with_backlog(with_buffers(1, 16), 1, 4);
    let mut producer = Connection::open(broker.address()).expect("it accepts");
    producer.create_topic("tail", 1).expect("created");
    producer.produce("tail", 0, b"new").expect("stored");
    // The first ones move to the budget of slow consumers, and the others fill their place.
    let mut all = [stalled(&broker, 12), stalled(&broker, 12)];
    assert!(!producer.fetch("tail", 0, 0).expect("a response").is_empty());
    let batches = all.iter_mut().flatten().map(|it| it.fetched()[&(TOPIC, 0)].offsets.len());
    let batches: usize = batches.sum();
    // Each of the two budgets has 4 MiB, and one response may exceed it.
    assert!((1..=10).contains(&batches), "the responses had {batches} batches");
}

#[test]
fn slow_consumers_leave_their_budget_to_a_fast_one() {
    let broker = with_backlog(with_buffers(1, 16), 1, 1);
    let _stalled = stalled(&broker, 6);
    assert_eq!(consumer(&broker, 1).fetch(FOR_EVER_MS, 1)[&(TOPIC, 0)].offsets, [0]);
    assert!(!broker.log().contains(CLOSED));
}

#[test]
fn partitions_take_turns_in_responses_that_are_cut() {
    let broker = with_backlog(with_buffers(2, 16), 4, 1);
    let (mut consumer, mut served) = (consumer(&broker, 4).in_fixed_order(), BTreeSet::new());
    for round in 1..=4 {
        let all = consumer.fetch(FOR_EVER_MS, 1).into_iter();
        served.extend(all.filter(|(_, told)| !told.offsets.is_empty()).map(|(key, _)| key));
        assert_eq!(served.len(), round, "each response has one batch, of another partition");
    }
}

/// Each of `count` consumers reads `bytes` after each `pause`, and after 9 s as fast as it can.
fn assert_all_are_served(options: Options, count: usize, bytes: usize, pause: Duration) {
    let broker = with_backlog(options, 4, 2);
    let until = Instant::now() + Duration::from_secs(9);
    let read = || {
        let (mut consumer, mut has_records) = (consumer(&broker, 4), false);
        let wait = || thread::sleep(pause.min(until.saturating_duration_since(Instant::now())));
        while !has_records || Instant::now() < until {
            assert!(until.elapsed() < TIMEOUT, "a consumer gets no records");
            consumer.begin_fetch(500, 1);
            has_records |=
                consumer.fetched_slowly(bytes, wait).values().any(|it| !it.offsets.is_empty());
        }
    };
    thread::scope(|scope| (0..count).for_each(|_| _ = scope.spawn(read)));
    assert!(!broker.log().contains(CLOSED));
}

/// Two shards have 64 MiB of buffers each under a memory limit of 1 GiB.
#[test]
#[ignore = "long: the consumers are slow for 9 s"]
fn fifty_consumers_that_share_100_mbit_keep_their_connections_with_1_gib() {
    let options = with_buffers(2, 64).with("millrace.cache.bytes", "0");
    assert_all_are_served(options, 50, 25_000, Duration::from_millis(100));
}

#[test]
#[ignore = "long: the consumers are slow for 9 s"]
fn a_hundred_consumers_that_share_100_mbit_keep_their_connections() {
    assert_all_are_served(options(2), 100, 12_500, Duration::from_millis(100));
}

/// A Java consumer without a group reads its socket only within `poll`.
#[test]
#[ignore = "long: the consumers are slow for 9 s"]
fn consumers_that_pause_between_polls_keep_their_connections() {
    assert_all_are_served(with_buffers(2, 64), 12, usize::MAX, Duration::from_secs(6));
}

#[test]
#[ignore = "long: a consumer may read nothing for 30 s"]
fn consumers_that_have_stopped_are_closed_and_one_that_trickles_is_not() {
    let broker = with_backlog(with_buffers(1, 16), 1, 4);
    let mut trickling = stalled(&broker, 1).remove(0);
    let (_stalled, began) = (stalled(&broker, 12), Instant::now());
    let told = trickling.fetched_slowly(1_500, || {
        if !broker.log().contains(CLOSED) {
            thread::sleep(Duration::from_millis(100));
        }
    });
    assert!(!told[&(TOPIC, 0)].offsets.is_empty());
    assert!(broker.log().contains(CLOSED) && began.elapsed() > Duration::from_secs(10));
    assert!(!trickling.fetch(FOR_EVER_MS, 1)[&(TOPIC, 0)].offsets.is_empty());
}

#[test]
#[ignore = "needs root"]
fn a_fetch_from_a_slow_disk_returns_what_it_has() {
    const BATCHES: usize = 12;
    if !may_mount_with(&["mkfs.ext4", "losetup"]) {
        return;
    }
    let (model, point) = (Model { mb_per_s: 1, ..Model::SERVER }, fresh_folder("imitated"));
    let _disk = Disk::new(model, "ext4", 512, point.path(), point.path()).expect("a disk");
    let mut broker = start(options(1), 1, &[]);
    append(broker.address(), 0, BATCHES, BATCH_BYTES);
    broker.stop(Signal::Terminate);
    // A copy is quicker than the broker's own writes, which include zeros.
    let data = point.path().join("data");
    let mut copy = std::process::Command::new("cp");
    let copied = copy.args(["-r", "--sparse=always"]).arg(broker.data_dir()).arg(&data).status();
    assert!(copied.expect("it runs").success());
    let synced = std::process::Command::new("sync").arg("-f").arg(&data).status();
    assert!(synced.expect("it runs").success());
    let options = Options { data_dir: Some(data), ..options(1) };
    let broker = Broker::start(options.with("millrace.scrub.bytes.per.second", "0"));
    let mut consumer = consumer(&broker, 1).with_limits(50 * MIB, 50 * MIB);
    // The disk's rate bounds what can arrive in time, however fast the host is.
    for (offset, most) in [(0, 7), (14, 3)] {
        consumer.seek((TOPIC, 0), offset);
        let batches = consumer.fetch(500, 1)[&(TOPIC, 0)].offsets.len();
        assert!((1..=most).contains(&batches), "{batches} batches from offset {offset}");
    }
}
