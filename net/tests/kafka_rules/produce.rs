//! Produce and InitProducerId: which error each refusal is, and what an append is answered with.

use std::{
    borrow::Cow,
    time::{SystemTime, UNIX_EPOCH},
};

use millrace_engine::{
    batch::{BatchBuilder, BatchOptions, Codec, Header, NewRecord, TimestampType},
    io::buf::{Chain, Slice},
    types::{ProducerId, TopicId},
};
use millrace_net::wire::{
    ErrorCode, Grouped, Item, Topic,
    fetch::{FetchPartition, FetchRequest},
    produce::{PartitionProduceData, PartitionProduceResponse, ProduceRequest},
    typed::{
        init_producer_id::InitProducerIdRequest,
        metadata::{MetadataRequest, MetadataRequestTopic},
    },
};

use crate::internal_topics::find;
use crate::rig::{BY_NAME, Connection, Rig, batch};
use crate::speed::TIMEOUT;

/// What a partition of a Produce was answered.
#[derive(Debug)]
struct Answer {
    error: ErrorCode,
    base_offset: i64,
    log_append_time_ms: i64,
    /// The places in the batch that are to blame, and whether each says why.
    record_errors: Vec<(i32, bool)>,
    message: Option<String>,
}

impl Answer {
    fn of(partition: &PartitionProduceResponse<'_>) -> Self {
        let blamed = partition.record_errors.iter();
        Self {
            error: partition.error_code,
            base_offset: partition.base_offset,
            log_append_time_ms: partition.log_append_time_ms,
            record_errors: blamed.map(|it| (it.batch_index, it.message.is_some())).collect(),
            message: partition.error_message.as_ref().map(ToString::to_string),
        }
    }
}

/// A Produce of one batch to one partition.
struct Produce<'a> {
    version: i16,
    acks: i16,
    topic: &'a str,
    partition: i32,
    batch: &'a [u8],
}

impl<'a> Produce<'a> {
    fn to(topic: &'a str, batch: &'a [u8]) -> Self {
        Self { version: BY_NAME, acks: -1, topic, partition: 0, batch }
    }

    fn send(&self, connection: &Connection) {
        let records = Chain::from(Slice::copy_of(self.batch));
        let partitions = [PartitionProduceData { index: self.partition, records }];
        let name = Cow::Borrowed(self.topic);
        let topics = [Topic { name, topic_id: TopicId::NONE, partitions: 1 }];
        let topics = Grouped::Values { topics: &topics, partitions: &partitions };
        let request = ProduceRequest {
            acks: self.acks,
            timeout_ms: 30_000,
            topics,
            ..ProduceRequest::default()
        };
        connection.send(self.version, &request);
    }

    fn call(&self, connection: &Connection) -> Answer {
        self.send(connection);
        connection.receive::<ProduceRequest<'_>, _>(self.version, |response| {
            match response.topics.iter().nth(1) {
                Some(Item::Partition(partition)) => Answer::of(&partition),
                _ => panic!("one topic and one partition: {response:?}"),
            }
        })
    }
}

/// A batch of a record per key, of these options.
pub(crate) fn batch_with(keys: &[Option<&[u8]>], options: &BatchOptions) -> Vec<u8> {
    let mut builder = BatchBuilder::new();
    for key in keys {
        let record =
            NewRecord { timestamp_ms: 1, key: *key, value: Some(b"v"), ..NewRecord::default() };
        builder.push(&record).expect("a small record");
    }
    let mut made = Vec::new();
    builder.finish(options, &mut made).expect("a small batch");
    made
}

/// A batch of one record of an idempotent producer.
pub(crate) fn numbered(id: i64, epoch: i16, sequence: i32) -> Vec<u8> {
    let options = BatchOptions {
        producer_id: ProducerId(id),
        producer_epoch: epoch,
        base_sequence: sequence,
        ..BatchOptions::default()
    };
    batch_with(&[None], &options)
}

/// Asks for a producer id; returns error and id.
pub(crate) fn init_producer_id(
    connection: &Connection,
    transactional_id: Option<&str>,
) -> (i16, i64) {
    let mut request = InitProducerIdRequest::default();
    request.transactional_id = transactional_id.map(|id| id.to_owned().into());
    request.transaction_timeout_ms = 60_000;
    request.producer_id = -1;
    request.producer_epoch = -1;
    connection.call(4, &request, |response| (response.error_code, response.producer_id))
}

#[test]
fn the_records_to_blame_are_named() {
    let rig = Rig::start();
    rig.create("compacted", &[("cleanup.policy", "compact")]);
    let connection = rig.connect();
    let keys = [Some(&b"a"[..]), None, Some(b"b"), None];
    let refused = batch_with(&keys, &BatchOptions::default());
    let answer = Produce::to("compacted", &refused).call(&connection);
    assert_eq!(answer.error, ErrorCode::InvalidRecord);
    assert_eq!((answer.base_offset, answer.log_append_time_ms), (-1, -1));
    assert_eq!(answer.record_errors, [(1, true), (3, true)]);
    assert!(answer.message.is_some(), "{answer:?}");
    // Older versions have no room for it; the error is the same.
    let older = Produce { version: 7, ..Produce::to("compacted", &refused) }.call(&connection);
    assert_eq!((older.error, older.record_errors.len()), (ErrorCode::InvalidRecord, 0));
    let keys = [Some(&b"a"[..]), Some(b"b")];
    let fine = batch_with(&keys, &BatchOptions::default());
    let answer = Produce::to("compacted", &fine).call(&connection);
    assert_eq!((answer.error, answer.base_offset), (ErrorCode::None, 0));
    assert!(answer.record_errors.is_empty() && answer.message.is_none(), "{answer:?}");
}

#[test]
fn a_batch_is_refused_as_what_it_does_not_keep_to() {
    let rig = Rig::start();
    rig.create("segments", &[("segment.bytes", "1048576"), ("max.message.bytes", "4194304")]);
    rig.create("small", &[("max.message.bytes", "2000")]);
    rig.create("safe", &[("min.insync.replicas", "2")]);
    let connection = rig.connect();
    let (one, two_kilobytes, large) = (batch(10), batch(2_000), batch(1 << 20));
    let mut damaged = one.clone();
    *damaged.last_mut().expect("it has bytes") ^= 1;
    let zstd = BatchOptions { codec: Codec::Zstd, ..BatchOptions::default() };
    let zstd = batch_with(&[None], &zstd);
    let transactional = BatchOptions {
        producer_id: ProducerId(1),
        producer_epoch: 0,
        base_sequence: 0,
        transactional: true,
        ..BatchOptions::default()
    };
    let transactional = batch_with(&[None], &transactional);
    let cases = [
        (Produce::to("segments", &large), ErrorCode::RecordListTooLarge),
        (Produce::to("small", &two_kilobytes), ErrorCode::MessageTooLarge),
        (Produce::to("orders", &damaged), ErrorCode::CorruptMessage),
        (Produce { acks: 2, ..Produce::to("orders", &one) }, ErrorCode::InvalidRequiredAcks),
        (Produce { acks: -2, ..Produce::to("orders", &one) }, ErrorCode::InvalidRequiredAcks),
        (
            Produce { version: 6, ..Produce::to("orders", &zstd) },
            ErrorCode::UnsupportedCompressionType,
        ),
        // The request has no transactional ID.
        (Produce::to("orders", &transactional), ErrorCode::TransactionalIdAuthorizationFailed),
        (
            Produce { partition: 4, ..Produce::to("orders", &one) },
            ErrorCode::UnknownTopicOrPartition,
        ),
    ];
    for (produce, expected) in cases {
        let answer = produce.call(&connection);
        assert_eq!((answer.error, answer.base_offset), (expected, -1), "{answer:?}");
    }
    // Nothing of it was appended, and nobody else is refused for it.
    let fine = [
        Produce::to("segments", &two_kilobytes),
        Produce::to("small", &one),
        Produce { version: 7, ..Produce::to("orders", &zstd) },
        // It has one replica.
        Produce::to("safe", &one),
    ];
    for produce in fine {
        let answer = produce.call(&connection);
        assert_eq!((answer.error, answer.base_offset), (ErrorCode::None, 0), "{answer:?}");
    }
}

#[test]
fn an_idempotent_batch_has_its_place_or_is_refused() {
    let rig = Rig::start();
    let connection = rig.connect();
    let (error, id) = init_producer_id(&connection, None);
    assert_eq!(error, 0);
    // Epoch, sequence number, what is answered.
    let steps = [
        (0, 0, ErrorCode::None, 0),
        (0, 1, ErrorCode::None, 1),
        (0, 1, ErrorCode::None, 1),
        (0, 0, ErrorCode::None, 0),
        (0, 3, ErrorCode::OutOfOrderSequenceNumber, -1),
        (1, 1, ErrorCode::OutOfOrderSequenceNumber, -1),
        (0, 2, ErrorCode::None, 2),
        (1, 0, ErrorCode::None, 3),
        (0, 3, ErrorCode::InvalidProducerEpoch, -1),
        (1, 1, ErrorCode::None, 4),
    ];
    for (at, (epoch, sequence, error, offset)) in steps.into_iter().enumerate() {
        let answer = Produce::to("orders", &numbered(id, epoch, sequence)).call(&connection);
        assert_eq!((answer.error, answer.base_offset), (error, offset), "step {at}: {answer:?}");
    }
}

#[test]
fn a_transactional_id_keeps_its_producer_id() {
    let rig = Rig::start();
    let link = rig.connect();
    assert_eq!(find(&link, 6, 1, &["orders-writer"])[0].0, 0);
    let (error, id) = init_producer_id(&link, Some("orders-writer"));
    assert!(error == 0 && id >= 0, "error {error}, ID {id}");
    assert_eq!(init_producer_id(&link, Some("orders-writer")), (0, id));
    assert_ne!(init_producer_id(&link, Some("another")).1, id);
    let invalid = ErrorCode::InvalidRequest.code();
    assert_eq!(init_producer_id(&rig.connect(), Some("")), (invalid, -1));
}

#[test]
fn who_wants_no_answer_is_told_of_an_error_by_the_end_of_the_connection() {
    let rig = Rig::start();
    let one = batch(10);
    let connection = rig.connect();
    Produce { acks: 0, ..Produce::to("orders", &one) }.send(&connection);
    // The next answer is to the next request.
    assert_eq!(connection.produce(0, 10, 30_000), (ErrorCode::None, 1));
    let mut damaged = one.clone();
    *damaged.last_mut().expect("it has bytes") ^= 1;
    let refused = [
        Produce { acks: 0, partition: 4, ..Produce::to("orders", &one) },
        Produce { acks: 0, ..Produce::to("none", &one) },
        Produce { acks: 0, ..Produce::to("orders", &damaged) },
    ];
    for (at, produce) in refused.iter().enumerate() {
        let connection = rig.connect();
        produce.send(&connection);
        assert!(connection.is_ended(TIMEOUT), "case {at}");
    }
    assert_eq!(rig.connect().produce(0, 10, 30_000), (ErrorCode::None, 2));
}

fn now_ms() -> i64 {
    let since = SystemTime::now().duration_since(UNIX_EPOCH).expect("after 1970");
    i64::try_from(since.as_millis()).expect("before the year 292 million")
}

/// The header of the first batch of partition 0 of a topic.
fn first_header(connection: &Connection, topic: &str) -> Header {
    let topics = [Topic { name: topic.into(), topic_id: TopicId::NONE, partitions: 1 }];
    let partitions = [FetchPartition::new(0, 0, 1 << 20)];
    let topics = Grouped::Values { topics: &topics, partitions: &partitions };
    let request = FetchRequest { max_bytes: 1 << 20, topics, ..FetchRequest::default() };
    connection.call(BY_NAME, &request, |response| match response.topics.iter().nth(1) {
        Some(Item::Partition(partition)) => {
            Header::from_chain(&partition.records, 0).expect("a whole batch")
        }
        _ => panic!("one topic and one partition: {response:?}"),
    })
}

#[test]
fn the_time_of_append_is_told_to_who_sends_and_to_who_reads() {
    let rig = Rig::start();
    rig.create("stamped", &[("message.timestamp.type", "LogAppendTime")]);
    let connection = rig.connect();
    let sent = batch_with(&[None, None], &BatchOptions::default());
    let before = now_ms();
    let told = Produce::to("stamped", &sent).call(&connection).log_append_time_ms;
    assert!((before..=now_ms()).contains(&told), "{told} since {before}");
    let header = first_header(&connection, "stamped");
    assert_eq!(header.timestamp_type(), TimestampType::LogAppendTime);
    assert_eq!(header.max_timestamp_ms, told);
    // Where the producer's time counts, there is none to tell.
    assert_eq!(Produce::to("orders", &sent).call(&connection).log_append_time_ms, -1);
    let header = first_header(&connection, "orders");
    assert_eq!(header.timestamp_type(), TimestampType::CreateTime);
    assert_eq!(header.max_timestamp_ms, 1);
}

/// The bound was taken for that of all records of a batch together, and good ones were too large.
#[test]
fn the_bound_for_decompressed_records_is_for_each_of_a_compressed_batch() {
    let rig = Rig::start();
    let bounds = [("max.decompressed.message.bytes", "1048576"), ("max.message.bytes", "4194304")];
    let compacted = [bounds[0], bounds[1], ("cleanup.policy", "compact")];
    rig.create("deleted", &bounds);
    rig.create("compacted", &compacted);
    let connection = rig.connect();
    let zeros = vec![0; 2 << 20];
    for topic in ["deleted", "compacted"] {
        for (codec, value_bytes, expected) in [
            (Codec::Gzip, 700_000, ErrorCode::None),
            (Codec::Gzip, 1_100_000, ErrorCode::InvalidRecord),
            (Codec::None, 1_100_000, ErrorCode::None),
        ] {
            let mut builder = BatchBuilder::new();
            let value = Some(&zeros[..value_bytes]);
            let record = NewRecord { key: Some(b"k"), value, ..NewRecord::default() };
            builder.push(&record).expect("a record");
            builder.push(&record).expect("a record");
            let mut batch = Vec::new();
            let options = BatchOptions { codec, ..BatchOptions::default() };
            builder.finish(&options, &mut batch).expect("a batch");
            let answer = Produce::to(topic, &batch).call(&connection);
            assert_eq!(answer.error, expected, "{topic} {codec:?} {value_bytes}: {answer:?}");
        }
    }
}

#[test]
fn batches_are_stored_with_the_codec_that_their_topic_wants() {
    let rig = Rig::start();
    let connection = rig.connect();
    let wanted = [
        ("uncompressed", Codec::None),
        ("gzip", Codec::Gzip),
        ("snappy", Codec::Snappy),
        ("lz4", Codec::Lz4),
        ("zstd", Codec::Zstd),
    ];
    for (sent, codec) in [("plain", Codec::None), ("packed", Codec::Gzip)] {
        let batch = batch_with(&[None; 50], &BatchOptions { codec, ..BatchOptions::default() });
        for (name, stored) in wanted.into_iter().chain([("producer", codec)]) {
            let topic = format!("{name}-{sent}");
            rig.create(&topic, &[("compression.type", name)]);
            assert_eq!(Produce::to(&topic, &batch).call(&connection).error, ErrorCode::None);
            let header = first_header(&connection, &topic);
            assert_eq!((header.codec(), header.record_count), (Some(stored), 50), "{topic}");
        }
    }
}

/// Else a client that reads and writes through one connection would wait for its own Fetch.
#[test]
fn a_produce_behind_a_waiting_fetch_starts_and_is_answered_after_it() {
    let rig = Rig::start();
    let connection = rig.connect();
    let topics = [Topic { name: "orders".into(), topic_id: TopicId::NONE, partitions: 1 }];
    let partitions = [FetchPartition::new(0, 0, 1 << 20)];
    let topics = Grouped::Values { topics: &topics, partitions: &partitions };
    let fetch = FetchRequest {
        max_wait_ms: 3_600_000,
        min_bytes: 1,
        max_bytes: 1 << 20,
        topics,
        ..FetchRequest::default()
    };
    connection.send(BY_NAME, &fetch);
    let one = batch(10);
    Produce::to("orders", &one).send(&connection);
    let fetched = connection.receive_earlier::<FetchRequest<'_>, _>(1, BY_NAME, |response| {
        match response.topics.iter().nth(1) {
            Some(Item::Partition(partition)) => partition.records.len(),
            _ => panic!("one topic and one partition: {response:?}"),
        }
    });
    assert_eq!(fetched, one.len(), "what came behind it is what it waited for");
    let produced =
        connection.receive::<ProduceRequest<'_>, _>(BY_NAME, |response| {
            match response.topics.iter().nth(1) {
                Some(Item::Partition(partition)) => Answer::of(&partition),
                _ => panic!("one topic and one partition: {response:?}"),
            }
        });
    assert_eq!((produced.error, produced.base_offset), (ErrorCode::None, 0));
}

/// The error of a topic, asked for by one who would have it made.
fn asked_to_create(connection: &Connection, topic: &str) -> i16 {
    let mut named = MetadataRequestTopic::default();
    named.name = Some(topic.to_owned().into());
    let mut request = MetadataRequest::default();
    request.topics = Some(vec![named]);
    request.allow_auto_topic_creation = true;
    connection.call(9, &request, |response| response.topics[0].error_code)
}

#[test]
fn topics_make_themselves_only_where_the_operator_lets_them() {
    let rig = Rig::start_with(&["auto.create.topics.enable=false"]);
    let connection = rig.connect();
    let unknown = ErrorCode::UnknownTopicOrPartition;
    for _ in 0..2 {
        assert_eq!(asked_to_create(&connection, "new"), unknown.code());
        assert_eq!(Produce::to("new", &batch(10)).call(&connection).error, unknown);
    }
    let rig = Rig::start();
    let connection = rig.connect();
    let not_yet = [0, ErrorCode::LeaderNotAvailable.code()];
    assert!(not_yet.contains(&asked_to_create(&connection, "new")));
    assert_eq!(asked_to_create(&connection, "new"), 0);
    assert_eq!(Produce::to("new", &batch(10)).call(&connection).error, ErrorCode::None);
}
