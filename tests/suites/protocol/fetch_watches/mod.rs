//! A fetch costs what has changed, and misses no change.

mod backlog;
mod consumer;
pub(crate) mod counters;
mod model;
mod slow_consumers;

use millrace_tests::{
    broker::{Broker, Options},
    cluster::{Cluster, eventually},
    cluster_admin::STEADY,
    wire::Connection,
};

use self::{
    consumer::{Consumer, FOR_EVER_MS},
    counters::{Counters, MESSAGES, VISITS, WATCHERS},
};

const PARTITIONS: i32 = 1_000;
const RECORDS: u64 = 64;

/// They lie on all shards.
fn written_partitions() -> impl Iterator<Item = i32> {
    (0..).step_by(7).take(usize::try_from(RECORDS).expect("few"))
}

#[test]
fn one_record_among_a_thousand_partitions_on_sixteen_shards_costs_a_few_messages() {
    let (options, counters) = Counters::enable(Options::default().with_shards(16));
    let broker = Broker::start(options);
    let mut producer = Connection::open(broker.address()).expect("it accepts");
    producer.create_topic("wide", PARTITIONS).expect("created");
    let [before] = counters.now([MESSAGES]);
    for index in written_partitions() {
        producer.produce("wide", index, b"v").expect("stored");
    }
    let producing = counters.now([MESSAGES])[0] - before;

    for (end, has_session) in [(1, true), (2, false)] {
        let mut consumer = Consumer::new(broker.address(), has_session);
        (0..PARTITIONS).for_each(|index| consumer.seek(("wide", index), 0));
        written_partitions().for_each(|index| consumer.seek(("wide", index), end));
        consumer.fetch(0, 1);
        let before = counters.now([MESSAGES, VISITS]);
        for index in written_partitions() {
            consumer.begin_fetch(FOR_EVER_MS, 1);
            producer.produce("wide", index, b"v").expect("stored");
            assert_eq!(consumer.fetched()[&("wide", index)].offsets, [end]);
            consumer.seek(("wide", index), end + 1);
            assert!(consumer.fetch(0, 1).values().all(|it| it.offsets.is_empty()));
        }
        let [messages, visits, watchers] = counters.now([MESSAGES, VISITS, WATCHERS]);
        let messages = messages - before[0] - producing;
        assert!(messages <= 4 * RECORDS, "{messages} messages for {RECORDS} records");
        assert_eq!((visits - before[1], watchers), (RECORDS, 16));
        drop(consumer);
        eventually("the watches end with their connection", || {
            (counters.now([WATCHERS]) == [0]).then_some(())
        });
    }
}

#[test]
fn a_new_topic_costs_the_consumers_of_other_topics_nothing() {
    let (options, counters) = Counters::enable(Options::default());
    let broker = Broker::start(options);
    let mut admin = Connection::open(broker.address()).expect("it accepts");
    admin.create_topic("old", 10).expect("created");
    let mut consumer = Consumer::new(broker.address(), true);
    (0..10).for_each(|index| consumer.seek(("old", index), 0));
    consumer.fetch(0, 1);
    let before = counters.now([VISITS]);
    admin.create_topic("new", 1).expect("created");
    consumer.fetch(0, 1);
    assert_eq!(counters.now([VISITS]), before);
}

#[test]
fn a_consumer_of_a_follower_keeps_its_watch_too() {
    let selector = "org.apache.kafka.common.replica.RackAwareReplicaSelector";
    let settings = [&STEADY[..], &[("replica.selector.class", selector)]].concat();
    let (mut cluster, counters) =
        (Cluster::configure(&["127.0.0.1"; 2], 1, &settings), Counters::on_free_port());
    for (name, value) in counters.settings().into_iter().chain([("broker.rack", "west")]) {
        cluster.node(2).set(name, value);
    }
    cluster.node(1).set("broker.rack", "east");
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster.create_topic("near", &[&[1, 2]], &[]);
    let mut consumer = Consumer::new(cluster.node(2).address(), true).in_rack("west");
    consumer.seek(("near", 0), 0);
    let mut is_served = || consumer.fetch(0, 1)[&("near", 0)].error.is_none();
    eventually("the follower serves", || is_served().then_some(()));
    let [before] = counters.now([VISITS]);
    assert!((0..100).all(|_| is_served()));
    // Each change of the metadata costs one.
    let visits = counters.now([VISITS])[0] - before;
    assert!(visits < 20, "{visits} visits for 100 fetches");
}
