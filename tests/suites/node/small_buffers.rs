//! A shard with the smallest `millrace.buffer.bytes` always has buffers left for appends and for
//! reads from the disk.

use std::{
    io,
    time::{Duration, Instant},
};

use millrace_tests::{
    broker::{Broker, Options},
    cluster::Cluster,
    cluster_admin::STEADY,
    kernel::{self, Signal},
    speed,
    wire::{self, ApiKey, Connection},
};

static LARGE_VALUE: [u8; 200_000] = [7; 200_000];

fn start() -> Broker {
    let options = Options::default().with("millrace.buffer.bytes", "4194304");
    Broker::start(options.with("millrace.cache.bytes", "0").with_shards(1))
}

fn connect(broker: &Broker) -> Connection {
    let link = Connection::open(broker.address()).expect("it answers");
    // A response can wait for a thousand fsyncs, on a disk that other tests use too.
    link.stream().set_read_timeout(Some(Duration::from_secs(180))).expect("a socket");
    link
}

/// Retries as a client would.
fn assert_succeeds<T>(what: &str, mut attempt: impl FnMut() -> io::Result<T>) {
    let begun = Instant::now();
    while let Err(error) = attempt() {
        assert!(begun.elapsed() < speed::TIMEOUT, "{what}: {error}");
        std::thread::sleep(Duration::from_millis(100));
    }
}

fn assert_reads_large_value(link: &mut Connection, topic: &str) {
    assert_succeeds("the read from the disk", || {
        let is_whole = link.fetch(topic, 0, 0)?.len() > LARGE_VALUE.len();
        is_whole.then_some(()).ok_or_else(|| io::Error::other("no record came"))
    });
}

#[test]
fn a_burst_of_requests_leaves_buffers_for_appends_and_reads() {
    let mut broker = start();
    let mut link = connect(&broker);
    ["old", "new"].iter().for_each(|topic| link.create_topic(topic, 1).expect("created"));
    link.produce("old", 0, &LARGE_VALUE).expect("acknowledged");
    broker.stop(Signal::Terminate);
    broker.restart();

    // The requests arrive at once, so the kernel runs out of receive buffers again and again.
    let mut burst: Vec<_> = (0..256).map(|_| connect(&broker)).collect();
    burst.iter_mut().for_each(|link| drop(link.api_versions().expect("it is accepted")));
    let body = wire::produce_body("new", 0, &wire::one_record_batch(&[7; 30_000]));
    assert!(kernel::signal(broker.pid(), Signal::Stop));
    burst.iter_mut().for_each(|link| _ = link.send(ApiKey::Produce, 7, &body).expect("sent"));
    assert!(kernel::signal(broker.pid(), Signal::Continue));
    burst.iter_mut().for_each(|link| drop(link.receive().expect("it is answered")));

    let mut link = connect(&broker);
    assert_reads_large_value(&mut link, "old");
    assert_succeeds("the append", || link.produce("new", 0, &LARGE_VALUE));
}

#[test]
fn idle_partitions_leave_buffers_for_appends_and_reads() {
    // Each keeps a partly filled block of 4 KiB, and together these exceed the budget.
    const PARTITIONS: i32 = 1_100;
    let mut broker = start();
    let mut link = connect(&broker);
    link.create_topic("wide", PARTITIONS).expect("created");
    link.produce("wide", 0, &LARGE_VALUE).expect("acknowledged");
    let batch = wire::one_record_batch(b"value");
    for partition in 1..PARTITIONS {
        link.send(ApiKey::Produce, 7, &wire::produce_body("wide", partition, &batch))
            .expect("sent");
    }
    for partition in 1..PARTITIONS {
        if wire::produced_at(&link.receive().expect("it is answered").1).is_err() {
            assert_succeeds("a first append", || connect(&broker).produce("wide", partition, b"v"));
        }
    }
    assert_succeeds("the append", || link.produce("wide", 1, &LARGE_VALUE));

    broker.stop(Signal::Terminate);
    broker.restart();
    let mut link = connect(&broker);
    assert_reads_large_value(&mut link, "wide");
    for partition in [1, PARTITIONS - 1] {
        assert_succeeds("an append after the restart", || {
            link.produce("wide", partition, &LARGE_VALUE)
        });
    }
}

#[test]
fn batches_of_half_the_buffers_are_appended_and_replicated() {
    let settings = [
        ("millrace.buffer.bytes", "4194304"),
        ("millrace.shards", "1"),
        ("message.max.bytes", "2097152"),
        ("min.insync.replicas", "2"),
    ];
    let mut cluster = Cluster::configure(&["127.0.0.1"; 2], 1, &[&STEADY[..], &settings].concat());
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster.create_topic("large", &[&[1, 2]], &[]);
    let values = [2_097_000, 10, 1_600_000, 2_097_000, 1_100_000].repeat(3);
    let values: Vec<_> = values.into_iter().map(|bytes| "x".repeat(bytes)).collect();
    values.iter().for_each(|value| _ = cluster.append("large", &[("key", value)]));
    assert!(cluster.values("large") == values);
}
