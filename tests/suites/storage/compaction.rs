//! A compacted topic under a real librdkafka: many updates of few keys, deletions among them, the
//! broker killed again and again, and in the end exactly the last value of each key.

use std::{
    collections::{BTreeMap, BTreeSet},
    time::{Duration, Instant},
};

use millrace_tests::{
    broker::{Broker, Options},
    kafka::Installation,
    random::Random,
    server::Server,
    speed::TIMEOUT,
    wire::Connection,
};
use rdkafka::{
    Message, Offset, TopicPartitionList,
    config::ClientConfig,
    consumer::{BaseConsumer, Consumer},
    producer::{BaseProducer, BaseRecord, Producer},
};

const TOPIC: &str = "compacted";
const KEYS: usize = 500;
const VALUE_BYTES: usize = 2_000;
const ROUNDS: usize = 5;
const UPDATES_PER_ROUND: usize = 4_000;

/// What a reader of the topic ends up with, by key: the update that was the last.
type Table = BTreeMap<String, usize>;

fn client(bootstrap: &str) -> ClientConfig {
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", bootstrap).set("reconnect.backoff.max.ms", "200");
    config
}

/// Every setting of the cleaner that makes it work at once.
fn options() -> Options {
    Options::default()
        .with_shards(1)
        .with("log.cleaner.backoff.ms", "50")
        .with("log.cleanup.policy", "compact")
        .with("log.segment.bytes", "1048576")
        .with("log.cleaner.min.cleanable.ratio", "0.01")
        .with("log.segment.delete.delay.ms", "100")
}

fn key(update: usize) -> String {
    format!("key {}", update * 7_919 % KEYS)
}

/// A value that says which update it is; every eleventh update deletes its key.
fn value(update: usize) -> Option<Vec<u8>> {
    let mut value = format!("{update} ").into_bytes();
    value.resize(VALUE_BYTES, b'v');
    (!update.is_multiple_of(11)).then_some(value)
}

fn send(producer: &BaseProducer, updates: std::ops::Range<usize>, table: &mut Table) {
    for update in updates {
        let (key, value) = (key(update), value(update));
        let mut record: BaseRecord<'_, String, Vec<u8>> = BaseRecord::to(TOPIC).key(&key);
        record = record.partition(0);
        if let Some(value) = &value {
            record = record.payload(value);
        }
        while let Err((_full, again)) = producer.send(record) {
            record = again;
            producer.poll(Duration::from_millis(10));
        }
        match value {
            Some(_) => table.insert(key, update),
            None => table.remove(&key),
        };
    }
}

/// Reads the topic from its begin to its end; the table, and the number of records.
fn read(bootstrap: &str) -> (Table, usize) {
    let consumer: BaseConsumer = client(bootstrap)
        .set("group.id", "compaction")
        .set("enable.auto.commit", "false")
        .set("enable.partition.eof", "true")
        .set("check.crcs", "true")
        .create()
        .expect("a consumer");
    let mut list = TopicPartitionList::new();
    list.add_partition_offset(TOPIC, 0, Offset::Beginning).expect("a valid offset");
    consumer.assign(&list).expect("assign without a group");
    let (mut table, mut records, mut last) = (Table::new(), 0, -1);
    let started = Instant::now();
    loop {
        assert!(started.elapsed() < TIMEOUT, "the end does not come");
        match consumer.poll(Duration::from_millis(200)) {
            Some(Ok(message)) => {
                assert!(message.offset() > last, "offsets ascend");
                last = message.offset();
                records += 1;
                let key = String::from_utf8(message.key().expect("a key").to_vec()).expect("text");
                match message.payload() {
                    None => table.remove(&key),
                    Some(payload) => {
                        let text = String::from_utf8_lossy(payload);
                        let update = text.split(' ').next().and_then(|text| text.parse().ok());
                        table.insert(key, update.expect("each value says which it is"))
                    }
                };
            }
            Some(Err(rdkafka::error::KafkaError::PartitionEOF(_))) => return (table, records),
            Some(Err(error)) => panic!("{error}"),
            None => {}
        }
    }
}

/// Bytes of the topic's batches on the broker's disk.
fn log_bytes(broker: &Broker) -> u64 {
    let dir = broker.data_dir().join(format!("{TOPIC}-0"));
    let files = std::fs::read_dir(dir).expect("the partition's directory");
    let logs = files
        .map(|file| file.expect("an entry"))
        .filter(|file| file.file_name().to_string_lossy().ends_with(".log"));
    logs.map(|file| file.metadata().map_or(0, |metadata| metadata.len())).sum()
}

#[test]
fn the_last_value_of_each_key_is_left_whenever_the_broker_dies() {
    let mut broker = Broker::start(options());
    let mut admin = Connection::open(broker.address()).expect("it answers");
    admin.create_topic(TOPIC, 1).expect("made");
    drop(admin);
    let mut expected = Table::new();
    let producer: BaseProducer = client(&broker.bootstrap())
        .set("enable.idempotence", "true")
        .set("message.timeout.ms", "300000")
        .create()
        .expect("a producer");
    for round in 0..ROUNDS {
        let first = round * UPDATES_PER_ROUND;
        send(&producer, first..first + UPDATES_PER_ROUND / 2, &mut expected);
        producer.flush(TIMEOUT).expect("acknowledged");
        broker.kill();
        broker.restart();
        send(&producer, first + UPDATES_PER_ROUND / 2..first + UPDATES_PER_ROUND, &mut expected);
        producer.flush(TIMEOUT).expect("acknowledged");
        assert_eq!(read(&broker.bootstrap()).0, expected, "round {round}");
    }
    let sent = (ROUNDS * UPDATES_PER_ROUND * VALUE_BYTES) as u64;
    let started = Instant::now();
    // What is left: each key once, and the segment that is written to.
    while log_bytes(&broker) > sent / 10 {
        assert!(started.elapsed() < TIMEOUT, "{} of {sent} bytes", log_bytes(&broker));
        std::thread::sleep(Duration::from_millis(50));
    }
    let (table, records) = read(&broker.bootstrap());
    assert_eq!(table, expected);
    let keys: BTreeSet<_> = (0..KEYS).map(key).collect();
    assert!(records < 4 * keys.len() + 600, "{records} records of {} keys", keys.len());
    broker.kill();
    broker.restart();
    assert_eq!(read(&broker.bootstrap()).0, expected, "after the last kill");
    assert!(!broker.log().contains("compaction of"), "{}", broker.log());
}

const MANY_KEYS: usize = 100_000;
const MANY_UPDATES: usize = 10_000_000;

/// Feeds a broker all updates, with four kills on the way; the table that they make.
fn feed_and_kill(broker: &mut Server) -> Table {
    let producer: BaseProducer =
        client(&broker.bootstrap()).set("enable.idempotence", "true").create().expect("a producer");
    let (mut table, mut random) = (Table::new(), Random::new(1));
    for update in 0..MANY_UPDATES {
        // Ever fewer keys, so that last values lie all over the log.
        let keys = MANY_KEYS - update / (MANY_UPDATES / MANY_KEYS);
        let key = if update < MANY_KEYS { update } else { random.below(keys) };
        let (key, value) = (key.to_string(), update.to_string());
        let mut record = BaseRecord::to(TOPIC).key(&key).payload(&value);
        while let Err((_full, again)) = producer.send(record) {
            record = again;
            producer.poll(Duration::from_millis(10));
        }
        table.insert(key, update);
        if update % (MANY_UPDATES / 4) == MANY_UPDATES / 8 {
            broker.kill();
            broker.restart();
        }
    }
    producer.flush(TIMEOUT).expect("acknowledged");
    table
}

/// As [`read`], by the consumer of Apache Kafka.
fn read_by_java(bootstrap: &str) -> (Table, usize) {
    let arguments = format!(
        "--bootstrap-server {bootstrap} --topic {TOPIC} --partition 0 --offset earliest \
         --timeout-ms 15000 --formatter-property print.key=true"
    );
    let arguments: Vec<_> = arguments.split(' ').collect();
    let java = Installation::fetch().expect("Kafka's jars");
    let text =
        java.tool("org.apache.kafka.tools.consumer.ConsoleConsumer", &arguments).expect("read");
    let records = text.lines().filter_map(|line| line.split_once('\t'));
    let mut table = Table::new();
    table
        .extend(records.clone().map(|(key, value)| (key.into(), value.parse().expect("a number"))));
    (table, records.count())
}

#[test]
#[ignore = "long: takes minutes, and needs Java and Maven"]
fn ten_million_updates_leave_the_same_table_here_and_in_apache_kafka() {
    let settings = [
        ("log.cleanup.policy", "compact"),
        ("log.cleaner.backoff.ms", "200"),
        ("log.segment.bytes", "4194304"),
    ];
    for is_kafka in [false, true] {
        let mut broker = Server::start_one(is_kafka, None, None, &settings);
        let made = Connection::open(broker.address()).and_then(|mut it| it.create_topic(TOPIC, 1));
        made.expect("made");
        let expected = feed_and_kill(&mut broker);
        let (table, records) = read_by_java(&broker.bootstrap());
        println!("Apache Kafka: {is_kafka}; {} keys in {records} records", table.len());
        assert!(table == expected && table.len() == MANY_KEYS, "Apache Kafka: {is_kafka}");
        assert!(is_kafka || records < MANY_UPDATES / 2, "it was compacted meanwhile");
    }
}
