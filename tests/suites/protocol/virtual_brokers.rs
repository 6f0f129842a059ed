//! A real librdkafka and a host whose cores are brokers of their own to it: it goes straight to the
//! core that owns a partition, and goes on when a restart gives it other brokers.

use std::{
    collections::BTreeMap,
    time::{Duration, Instant},
};

use millrace_tests::{
    broker::{Broker, Options, SHARE_CPUS},
    cluster::eventually,
    kernel::Signal,
    port::free_ports,
    speed::TIMEOUT,
    wire::Connection,
};
use rdkafka::{
    Message,
    config::ClientConfig,
    consumer::{BaseConsumer, Consumer},
    producer::{BaseProducer, BaseRecord, Producer},
};

const TOPIC: &str = "spread";
const PARTITIONS: i32 = 12;

/// The setting that this is about.
const MODE: &str = "millrace.listeners.mode";

/// More messages than a start, a few changes of the metadata and a stop take between two shards.
const FEW: u64 = 100;

/// Starts a broker with this mode, so many shards and room for a port of each.
fn start(mode: &str, shards: &str) -> Broker {
    let options = Options { port: Some(free_ports(4)), ..Options::default() };
    let options = options.with(MODE, mode).with("millrace.shards", shards);
    let options = options.with(SHARE_CPUS.0, SHARE_CPUS.1);
    let broker = Broker::start(options.with("group.initial.rebalance.delay.ms", "0"));
    let mut admin = Connection::open(broker.address()).expect("the broker answers");
    admin.create_topic(TOPIC, PARTITIONS).expect("the topic is made");
    broker
}

fn stop(broker: &mut Broker) {
    let (status, _) = broker.stop(Signal::Terminate);
    assert!(status.success(), "{status}");
}

/// A producer, and a consumer that is all of a group.
struct Clients {
    producer: BaseProducer,
    consumer: BaseConsumer,
    /// Records that each partition has.
    sent: i64,
    /// The offset behind the last record read, by partition.
    read: BTreeMap<i32, i64>,
}

impl Clients {
    fn of(broker: &Broker) -> Self {
        let mut config = ClientConfig::new();
        config.set("bootstrap.servers", broker.bootstrap()).set("reconnect.backoff.max.ms", "200");
        let mut for_producer = config.clone();
        for_producer.set("linger.ms", "5").set("enable.idempotence", "true");
        config.set("group.id", "readers").set("auto.offset.reset", "earliest");
        config.set("session.timeout.ms", "6000").set("heartbeat.interval.ms", "300");
        config.set("auto.commit.interval.ms", "100");
        let consumer: BaseConsumer = config.create().expect("a consumer");
        consumer.subscribe(&[TOPIC]).expect("a topic's name");
        let producer = for_producer.create().expect("a producer");
        Self { producer, consumer, sent: 0, read: BTreeMap::new() }
    }

    /// Appends a record to each partition so many times, and reads all of them.
    fn work(&mut self, rounds: i64) {
        for _ in 0..rounds {
            for partition in 0..PARTITIONS {
                let record: BaseRecord<'_, str, str> =
                    BaseRecord::to(TOPIC).payload("value").partition(partition);
                self.producer.send(record).map_err(|(error, _)| error).expect("queued");
            }
            // With a longer timeout, each flush would poll for 100 ms.
            eventually("all is acknowledged", || {
                self.producer.flush(Duration::from_millis(15)).ok()
            });
        }
        self.sent += rounds;
        let started = Instant::now();
        while !(0..PARTITIONS).all(|partition| self.read.get(&partition) == Some(&self.sent)) {
            assert!(started.elapsed() < TIMEOUT, "{} of each, read {:?}", self.sent, self.read);
            match self.consumer.poll(Duration::from_millis(100)) {
                Some(Ok(message)) => {
                    let read = self.read.entry(message.partition()).or_default();
                    // Who joins anew begins at the last commit.
                    assert!(message.offset() <= *read, "{read} was left out");
                    *read = message.offset() + 1;
                }
                // It goes on by itself, or time runs out.
                Some(Err(error)) => println!("{error}"),
                None => {}
            }
        }
    }

    /// Node ids of the brokers that there are, and how many partitions each leads.
    fn brokers(&self) -> Vec<(i32, usize)> {
        let metadata = self.consumer.fetch_metadata(Some(TOPIC), TIMEOUT).expect("metadata");
        let partitions = metadata.topics()[0].partitions();
        let led = |id| partitions.iter().filter(|partition| partition.leader() == id).count();
        let brokers = metadata.brokers().iter().map(|broker| (broker.id(), led(broker.id())));
        let mut brokers: Vec<_> = brokers.collect();
        brokers.sort_unstable();
        brokers
    }
}

/// The brokers that clients see, and what the two shards send each other while they work.
fn work_in(mode: &str) -> (Vec<(i32, usize)>, u64) {
    let mut broker = start(mode, "2");
    let mut clients = Clients::of(&broker);
    // However the client batches, a round through the wrong shard costs a message each way.
    clients.work(500);
    let brokers = clients.brokers();
    drop(clients);
    stop(&mut broker);
    (brokers, broker.hops())
}

#[test]
fn clients_go_straight_to_the_core_that_owns_a_partition() {
    let (brokers, hops) = work_in("per-core");
    assert_eq!(brokers, [(1, 6), (1_000_001, 6)]);
    assert!(hops < FEW, "{hops}");
    let (brokers, hops) = work_in("single");
    assert_eq!(brokers, [(1, 12)]);
    assert!(hops > 10 * FEW, "{hops}: half of the records come to the other core");
}

/// Brokers that a client knows are gone, and their partitions are led by others, in the same epoch.
#[test]
fn clients_go_on_when_a_restart_gives_them_other_brokers() {
    let mut broker = start("single", "2");
    let mut clients = Clients::of(&broker);
    clients.work(5);
    for (mode, shards, count) in [
        ("per-core", "2", 2),
        ("per-core", "4", 4),
        ("single", "4", 1),
        ("per-core", "3", 3),
        ("per-core", "1", 1),
    ] {
        stop(&mut broker);
        broker.restart_with(&[(MODE, mode), ("millrace.shards", shards)]);
        clients.work(5);
        let brokers = clients.brokers();
        assert_eq!(brokers.len(), count, "{mode} with {shards} shards: {brokers:?}");
        assert_eq!(brokers.iter().map(|(_, led)| led).sum::<usize>(), 12, "{brokers:?}");
    }
}
