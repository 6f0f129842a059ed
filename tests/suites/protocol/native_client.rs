//! Our own client library against a real broker, also through connections that break.

use std::{
    net::TcpListener,
    sync::{Arc, Mutex},
    thread,
    time::{Duration, Instant},
};

use millrace_net::client::{
    config::{ConsumerConfig, ProducerConfig},
    consumer::{Consumer, Record},
    error::Result,
    producer::{Producer, ProducerRecord, RecordMetadata},
};
use millrace_tests::{
    broker::{Broker, Options},
    proxy::Proxy,
    speed::TIMEOUT,
    wire::Connection,
};

const TOPIC: &str = "orders";
const PARTITIONS: i32 = 3;
/// How often connections break in a run, at least.
const CUTS: usize = 12;
/// Between two records of such a run, so that it has thousands of them and not millions.
const PACE: Duration = Duration::from_micros(300);

fn broker_with_topic(options: Options) -> Broker {
    let broker = Broker::start(options);
    let mut link = Connection::open(broker.address()).expect("it listens");
    link.create_topic(TOPIC, PARTITIONS).expect("made");
    broker
}

fn producer(bootstrap: &str, settings: &[(&str, &str)]) -> Producer {
    let mut config = ProducerConfig::new(bootstrap);
    for (name, value) in settings {
        config.set(name, value).expect("a setting of Kafka's");
    }
    Producer::connect(config).expect("it answers")
}

fn consumer(bootstrap: &str, settings: &[(&str, &str)]) -> Consumer {
    let mut config = ConsumerConfig::new(bootstrap);
    for (name, value) in settings {
        config.set(name, value).expect("a setting of Kafka's");
    }
    Consumer::connect(config).expect("it answers")
}

fn record(partition: i32, value: &[u8]) -> ProducerRecord<'_> {
    let value = Some(value);
    let partition = Some(partition);
    ProducerRecord {
        topic: TOPIC,
        partition,
        timestamp_ms: Some(7),
        key: None,
        value,
        headers: &[],
    }
}

/// Sends one record of each number to a partition and waits for all.
fn fill(bootstrap: &str, partition: i32, numbers: std::ops::Range<u32>) {
    let producer = producer(bootstrap, &[]);
    for number in numbers {
        let sent = producer.send(&record(partition, number.to_string().as_bytes()), None);
        sent.expect("queued");
    }
    producer.close(TIMEOUT).expect("acknowledged");
}

fn number_of(record: &Record) -> u32 {
    let value = record.value.as_deref().expect("each record has a value");
    std::str::from_utf8(value).expect("digits").parse().expect("a number")
}

/// Polls until so many records have come, and returns them.
fn read(consumer: &mut Consumer, count: usize) -> Vec<Record> {
    let started = Instant::now();
    let mut found = Vec::new();
    while found.len() < count {
        assert!(started.elapsed() < TIMEOUT, "{} of {count} records", found.len());
        found.extend(consumer.poll(Duration::from_millis(100)).expect("it reads"));
    }
    found
}

/// All numbers of a partition, in order.
fn all_of(bootstrap: &str, partition: i32) -> Vec<u32> {
    let mut link = Connection::open(bootstrap.parse().expect("an address")).expect("it listens");
    let end = link.end_offset(TOPIC, partition).expect("an offset");
    let mut consumer = consumer(bootstrap, &[("auto.offset.reset", "earliest")]);
    consumer.assign(&[(TOPIC, partition)]);
    let records = read(&mut consumer, usize::try_from(end).expect("an offset"));
    let offsets: Vec<i64> = records.iter().map(|record| record.offset).collect();
    assert_eq!(offsets, (0..end).collect::<Vec<_>>());
    records.iter().map(number_of).collect()
}

#[test]
fn a_consumer_without_a_position_starts_where_its_reset_says() {
    let broker = broker_with_topic(Options::default());
    let bootstrap = broker.bootstrap();
    fill(&bootstrap, 0, 0..10);
    for (reset, start) in [("earliest", 0), ("latest", 10)] {
        let mut reader = consumer(&bootstrap, &[("auto.offset.reset", reset)]);
        reader.assign(&[(TOPIC, 0)]);
        assert_eq!(reader.position(TOPIC, 0).expect("known"), start, "{reset}");
        // So does one whose position is outside of the log.
        reader.seek(TOPIC, 0, 99).expect("assigned");
        let (mut numbers, started) = (Vec::new(), Instant::now());
        while reader.position(TOPIC, 0).expect("known") != 10 {
            assert!(started.elapsed() < TIMEOUT, "{reset}: only {numbers:?} came");
            let records = reader.poll(Duration::from_millis(100)).expect("it reads");
            numbers.extend(records.iter().map(|record| i64::from(number_of(record))));
        }
        assert_eq!(numbers, (start..10).collect::<Vec<_>>(), "{reset}");
    }
    let mut reader = consumer(&bootstrap, &[("auto.offset.reset", "none")]);
    reader.assign(&[(TOPIC, 0)]);
    assert!(reader.poll(TIMEOUT).is_err(), "nothing says where to start");
    reader.seek(TOPIC, 0, 99).expect("assigned");
    assert!(reader.poll(TIMEOUT).is_err(), "nothing says where to go on");
    reader.seek(TOPIC, 0, 4).expect("assigned");
    assert_eq!(number_of(&read(&mut reader, 6)[0]), 4, "it can be used on");
}

#[test]
fn a_consumer_reads_on_where_it_was_or_was_told_to() {
    let broker = broker_with_topic(Options::default());
    let bootstrap = broker.bootstrap();
    fill(&bootstrap, 0, 0..100);
    fill(&bootstrap, 1, 0..5);
    let settings = [("auto.offset.reset", "earliest"), ("max.poll.records", "30")];
    let mut reader = consumer(&bootstrap, &settings);
    assert!(reader.seek(TOPIC, 0, 1).is_err(), "it is not assigned");
    reader.assign(&[(TOPIC, 0)]);
    let first = reader.poll(TIMEOUT).expect("it reads");
    assert!((1..=30).contains(&first.len()), "{} records", first.len());
    let place = i64::try_from(first.len()).expect("few");
    assert_eq!(reader.position(TOPIC, 0).expect("known"), place);
    // Who is assigned again goes on, who is new starts, who is left out is not read.
    reader.assign(&[(TOPIC, 1), (TOPIC, 0)]);
    assert_eq!(reader.position(TOPIC, 0).expect("known"), place);
    assert_eq!(reader.position(TOPIC, 1).expect("known"), 0);
    reader.assign(&[(TOPIC, 0)]);
    let rest = read(&mut reader, 100 - first.len());
    let numbers: Vec<u32> = first.iter().chain(&rest).map(number_of).collect();
    assert_eq!(numbers, (0..100).collect::<Vec<_>>());
    assert_eq!(reader.high_watermark(TOPIC, 0), Some(100));
    reader.seek(TOPIC, 0, 97).expect("assigned");
    assert_eq!(read(&mut reader, 3).iter().map(number_of).collect::<Vec<_>>(), [97, 98, 99]);
    reader.seek_to_beginning(TOPIC, 0).expect("assigned");
    assert_eq!(number_of(&read(&mut reader, 1)[0]), 0);
    reader.seek_to_end(TOPIC, 0).expect("assigned");
    assert_eq!(reader.position(TOPIC, 0).expect("known"), 100);
    assert!(reader.poll(Duration::from_millis(200)).expect("it reads").is_empty());
    fill(&bootstrap, 0, 100..101);
    assert_eq!(number_of(&read(&mut reader, 1)[0]), 100);
}

#[test]
fn each_codec_and_each_acks_brings_all_records_in_order() {
    const RECORDS: u32 = 500;
    let mut expected = Vec::new();
    let broker = broker_with_topic(Options::default());
    let bootstrap = broker.bootstrap();
    let mut end = 0;
    for codec in ["none", "gzip", "snappy", "lz4", "zstd"] {
        for acks in ["0", "1", "all"] {
            let producer = producer(&bootstrap, &[("compression.type", codec), ("acks", acks)]);
            let told = Arc::new(Mutex::new(Vec::new()));
            for number in 0..RECORDS {
                let told = Arc::clone(&told);
                let tell = move |result: Result<RecordMetadata>| {
                    told.lock().expect("nobody panicked").push(result.expect("sent").offset);
                };
                let text = number.to_string();
                producer.send(&record(0, text.as_bytes()), Some(Box::new(tell))).expect("queued");
            }
            producer.close(TIMEOUT).expect("sent");
            let offsets = told.lock().expect("nobody panicked").clone();
            let each = |at: u32| if acks == "0" { -1 } else { end + i64::from(at) };
            assert_eq!(offsets, (0..RECORDS).map(each).collect::<Vec<_>>(), "{codec} {acks}");
            end += i64::from(RECORDS);
            expected.extend(0..RECORDS);
            // Without an acknowledgement nothing else tells that they are there.
            await_end(&broker, end);
        }
    }
    assert_eq!(all_of(&bootstrap, 0), expected);
}

/// Waits until partition 0 ends there.
fn await_end(broker: &Broker, end: i64) {
    let mut link = Connection::open(broker.address()).expect("it listens");
    let started = Instant::now();
    while link.end_offset(TOPIC, 0).expect("an offset") < end {
        assert!(started.elapsed() < TIMEOUT, "the end is not {end}");
        thread::sleep(Duration::from_millis(2));
    }
}

/// Sends numbers to all partitions in turn while connections break, each right behind a request
/// that is appended and whose answer is lost. Returns how many numbers each partition was sent.
fn send_through_breaks(settings: &[(&str, &str)]) -> (Broker, u32) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let port = listener.local_addr().expect("bound above").port();
    let broker = broker_with_topic(Options { advertised_port: Some(port), ..Options::default() });
    let proxy = Arc::new(Proxy::start(listener, broker.address()).expect("the proxy listens"));
    let bootstrap = format!("127.0.0.1:{port}");
    let producer = producer(&bootstrap, &[settings, &[("retry.backoff.ms", "5")]].concat());
    let cutter = thread::spawn({
        let proxy = Arc::clone(&proxy);
        move || {
            // The response can overtake a cut, so go on until at least one response was lost.
            for at in (0..100 * CUTS).take_while(|at| *at < CUTS || proxy.undelivered() == 0) {
                let cut = Arc::clone(&proxy);
                let sprung = proxy.spring_on_produce(Box::new(move || cut.cut()), TIMEOUT);
                assert!(sprung, "no request after {at} breaks");
            }
        }
    });
    let mut sent = 0_u32;
    while !cutter.is_finished() {
        for partition in 0..PARTITIONS {
            let fate = |result: Result<RecordMetadata>| drop(result.expect("delivered"));
            let text = sent.to_string();
            let queued = producer.send(&record(partition, text.as_bytes()), Some(Box::new(fate)));
            queued.expect("queued");
        }
        sent += 1;
        thread::sleep(PACE);
    }
    cutter.join().expect("all breaks were made");
    producer.close(TIMEOUT).expect("all are delivered");
    assert!(proxy.undelivered() > 0, "every append became known to its sender");
    (broker, sent)
}

/// What each partition holds, read through connections that nobody breaks any more.
fn numbers_behind_breaks(broker: &Broker) -> Vec<Vec<u32>> {
    (0..PARTITIONS).map(|partition| all_of(&broker.bootstrap(), partition)).collect()
}

#[test]
fn an_idempotent_producer_loses_doubles_and_reorders_nothing_when_connections_break() {
    let (broker, sent) = send_through_breaks(&[("linger.ms", "0"), ("batch.size", "200")]);
    for numbers in numbers_behind_breaks(&broker) {
        assert_eq!(numbers, (0..sent).collect::<Vec<_>>());
    }
}

#[test]
fn a_plain_producer_loses_and_reorders_nothing_when_connections_break() {
    let settings = [
        ("enable.idempotence", "false"),
        ("max.in.flight.requests.per.connection", "1"),
        ("linger.ms", "0"),
        ("batch.size", "200"),
    ];
    let (broker, sent) = send_through_breaks(&settings);
    for mut numbers in numbers_behind_breaks(&broker) {
        // A batch that comes again starts with what is there already.
        let mut next = 0;
        numbers.retain(|number| {
            let is_new = *number == next;
            assert!(*number <= next, "{number} came before {next}");
            next += u32::from(is_new);
            is_new
        });
        assert_eq!(next, sent);
    }
}
