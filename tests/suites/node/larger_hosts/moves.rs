//! Connections move between shards, and their clients notice nothing.

use std::{thread, time::Duration};

use millrace_tests::{
    broker::{Broker, Options},
    cluster::eventually,
    cluster_records::librdkafka,
    kernel::without_io_uring,
    port::free_port,
    speed::TIMEOUT,
    wire::{Connection, request},
};
use rdkafka::{
    Message, Offset, TopicPartitionList,
    consumer::{BaseConsumer, Consumer},
    producer::{BaseProducer, BaseRecord, Producer},
};

use super::{IN_TURN, METRICS_LISTENER, NO_LAG, counts::by_shard};

const MOVED: &str = "millrace_shard_connections_moved_total";
const INTERVAL: &str = "millrace.connections.move.interval.ms";

fn start(settings: &[(&str, &str)]) -> (Broker, String) {
    let listener = format!("127.0.0.1:{}", free_port());
    let base = [(METRICS_LISTENER, &*listener), NO_LAG, ("millrace.executor", "native")];
    let options =
        base.iter().chain(settings).fold(Options::default(), |all, it| all.with(it.0, it.1));
    (Broker::start(options.with_shards(4)), listener)
}

/// The producer does not retry unless it is idempotent, so a closed connection leaves a gap.
fn numbered_records_arrive_once_and_in_order() {
    let (broker, listener) =
        start(&[("millrace.connections.move.policy", "always"), (INTERVAL, "100")]);
    let moves = || by_shard(&listener, MOVED).iter().sum::<u64>();
    for (topic, acks, retries) in
        [("idempotent", "all", "100"), ("plain", "1", "0"), ("unanswered", "0", "0")]
    {
        Connection::open(broker.address())
            .and_then(|mut it| it.create_topic(topic, 4))
            .expect("created");
        let mut config = librdkafka(&broker.bootstrap());
        let consumer: BaseConsumer =
            config.clone().set("group.id", "unused").create().expect("a consumer");
        let mut partitions = TopicPartitionList::new();
        (0..4).for_each(|it| {
            partitions.add_partition_offset(topic, it, Offset::Beginning).expect("added")
        });
        consumer.assign(&partitions).expect("assigned");
        config.set("enable.idempotence", (topic == "idempotent").to_string());
        config
            .set("acks", acks)
            .set("retries", retries)
            .set("linger.ms", "0")
            .set("batch.num.messages", "5");
        let producer: BaseProducer = config.create().expect("a producer");
        let (mut sent, mut received, until) = (0, [0; 4], moves() + 24);
        eventually("the connections have moved often, and all records are read", || {
            for _ in 0..if moves() < until && producer.in_flight_count() < 400 { 50 } else { 0 } {
                let value = format!("{sent:0width$}", width = 1 + sent * 7_919 % 9_000);
                for partition in 0..4 {
                    let record =
                        BaseRecord::<(), _>::to(topic).partition(partition).payload(&value);
                    producer.send(record).map_err(|it| it.0).expect("queued");
                }
                sent += 1;
            }
            (0..400).for_each(|_| producer.poll(Duration::ZERO));
            while let Some(message) = consumer.poll(Duration::ZERO) {
                let message = message.expect("no error");
                let next =
                    &mut received[usize::try_from(message.partition()).expect("a partition")];
                let text = message.payload_view::<str>().expect("a value").expect("text");
                assert_eq!(text.parse(), Ok(*next), "{topic}");
                *next += 1;
            }
            (moves() >= until && received == [sent; 4]).then_some(())
        });
        producer.flush(TIMEOUT).expect("nothing is left");
    }
}

#[test]
fn forced_moves_lose_repeat_and_reorder_no_record() {
    numbered_records_arrive_once_and_in_order();
}

#[test]
fn forced_moves_lose_repeat_and_reorder_no_record_on_epoll() {
    without_io_uring(numbered_records_arrive_once_and_in_order);
}

/// Sends the same requests on each connection.
fn work(connections: &mut [Connection]) {
    let requests = request(18, 0, 1, &[]).repeat(50);
    connections.iter_mut().for_each(|it| it.send_raw(&requests).expect("sent"));
    for connection in connections {
        (0..50).for_each(|_| drop(connection.receive().expect("a response")));
    }
}

/// Opens 16 connections, and returns the four of the first shard and the others.
fn connect(broker: &Broker) -> (Vec<Connection>, Vec<Connection>) {
    let all =
        (0..16).map(|it| (it % 4 == 0, Connection::open(broker.address()).expect("it accepts")));
    let (first, others): (Vec<_>, Vec<_>) = all.partition(|it| it.0);
    (first.into_iter().map(|it| it.1).collect(), others.into_iter().map(|it| it.1).collect())
}

fn assert_load_is_followed(settings: &[(&str, &str)], rounds: usize) {
    let (broker, listener) = start(&[settings, &[IN_TURN]].concat());
    let (mut busy, _idle) = connect(&broker);
    for _ in 0..rounds {
        let spread = (0..6_000).any(|_| {
            work(&mut busy);
            let before = by_shard(&listener, "millrace_shard_requests_total");
            (0..4).for_each(|_| work(&mut busy));
            let after = by_shard(&listener, "millrace_shard_requests_total");
            thread::sleep(Duration::from_millis(10));
            before.iter().zip(after).all(|(before, after)| after >= before + 100)
        });
        assert!(spread, "the busy connections share a shard");
    }
    let moves: u64 = by_shard(&listener, MOVED).iter().sum();
    assert!((3..=8).contains(&moves), "{moves} moves");
}

#[test]
fn a_busy_shard_hands_its_connections_to_idle_ones() {
    assert_load_is_followed(
        &[(INTERVAL, "1000"), ("millrace.connections.move.min.percent", "0")],
        1,
    );
}

#[test]
#[ignore = "takes two minutes at the default interval"]
fn at_the_default_interval_an_even_load_moves_nothing_and_a_skewed_one_settles() {
    let floor = ("millrace.connections.move.min.percent", "0");
    let (broker, listener) = start(&[floor, IN_TURN]);
    let (mut all, others) = connect(&broker);
    all.extend(others);
    let began = std::time::Instant::now();
    while began.elapsed() < Duration::from_secs(70) {
        work(&mut all);
        thread::sleep(Duration::from_millis(20));
    }
    assert_eq!(by_shard(&listener, MOVED), [0; 4]);
    assert_load_is_followed(&[floor], 100);
}
