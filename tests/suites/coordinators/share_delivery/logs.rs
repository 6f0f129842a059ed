//! The first offset, transactions, compaction and deleted records.

use millrace_tests::{
    cluster_records::librdkafka,
    speed::TIMEOUT,
    transactions::{end_offsets, init_producer},
};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};

use super::{consumer::batches, *};

#[test]
fn the_first_offset_is_durable_before_any_acknowledgement() {
    let (mut broker, at) = start(&[("share.auto.offset.reset", "latest")]);
    append(at, &[3]);
    assert_eq!(Consumer::new(at).poll(), []);
    broker.kill();
    broker.restart();
    append(at, &[2]);
    assert_eq!(Consumer::new(at).poll(), [(3..5, 1)]);
}

#[test]
fn a_group_starts_by_duration_and_follows_the_log_start() {
    let (_broker, at) = start(&[("share.auto.offset.reset", "by_duration:PT1H")]);
    connect(at).produce(TOPIC, 0, b"from 1970").expect("it is stored");
    append(at, &[5_000]);
    let mut consumer = Consumer::limited(at, 4);
    assert_eq!(consumer.poll(), [(1..5, 1)]);
    admin(at).delete_records(TOPIC, 0, 4_000).expect("they are deleted");
    assert_eq!(consumer.poll(), [], "deleted records keep their locks, and may yet be rejected");
    consumer.acknowledge(1..5, &[RELEASE]);
    assert_eq!(consumer.poll(), [(4_000..4_004, 1)]);
}

#[test]
fn read_committed_skips_aborted_records_and_waits_for_open_transactions() {
    let options = Options::default().with("transaction.state.log.num.partitions", "1");
    let (broker, at) = start_with(options, 1, &[("share.isolation.level", "read_committed")]);
    init_producer(at, "writer").expect("a producer ID");
    let mut config = librdkafka(&broker.bootstrap());
    let producer: BaseProducer = config.set("transactional.id", "writer").create().expect("valid");
    producer.client().fetch_metadata(Some(TOPIC), TIMEOUT).expect("metadata");
    producer.init_transactions(TIMEOUT).expect("an epoch");
    let write = |records| {
        producer.begin_transaction().expect("a transaction");
        for _ in 0..records {
            producer.send(BaseRecord::<(), _>::to(TOPIC).payload("job")).expect("it is queued");
        }
        producer.flush(TIMEOUT).expect("they are stored");
    };
    write(3_000);
    append(at, &[1]);
    let mut consumer = Consumer::new(at);
    assert_eq!(consumer.poll(), []);
    consumer.begin_fetch(FOR_EVER_MS);
    producer.abort_transaction(TIMEOUT).expect("it is aborted");
    assert_eq!(locks(&consumer.fetched()), [(3_000..3_001, 1)]);
    write(2);
    producer.commit_transaction(TIMEOUT).expect("it is committed");
    assert_eq!(consumer.take(), [(3_002..3_004, 1)]);

    write(2);
    producer.abort_transaction(TIMEOUT).expect("it is aborted");
    eventually("the marker is written", || end_offsets(at, (TOPIC, 0)).filter(|it| it.0 == 3_008));
    configure_group(at, &[("share.isolation.level", "read_uncommitted")]);
    assert_eq!(consumer.poll(), [(3_005..3_007, 1)]);
}

#[test]
fn delivery_gets_past_a_compacted_gap_that_is_longer_than_the_lock_limit() {
    let (_broker, at) = start_with(Options::default().with("log.cleaner.backoff.ms", "50"), 1, &[]);
    configure(at, (TOPIC_RESOURCE, TOPIC), &[("segment.bytes", "1048576")]);
    append_records(at, &[("first", "stays")]);
    append(at, &[3, 30_000]);
    let mut consumer = Consumer::limited(at, 4);
    assert_eq!(consumer.poll(), [(0..4, 1)]);
    for key in ["key", "last"] {
        append_records(at, &[(key, &"v".repeat(900_000))]);
    }
    configure(at, (TOPIC_RESOURCE, TOPIC), &[("cleanup.policy", "compact")]);
    eventually("the log is compacted", || {
        let bytes = connect(at).fetch(TOPIC, 0, 1).expect("records");
        batches(&bytes)
            .find(|it| it.0.record_count > 0)
            .filter(|it| it.0.base_offset.0 == 30_004)?;
        Some(())
    });
    consumer.acknowledge(0..4, &[RELEASE]);
    assert_eq!(consumer.poll(), [(0..1, 2)]);
    consumer.acknowledge(0..1, &[ACCEPT]);
    assert_eq!(consumer.poll(), [(30_004..30_006, 1)]);
}
