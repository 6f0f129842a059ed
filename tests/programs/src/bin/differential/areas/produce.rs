//! Produce: to where, with which acknowledgement, and what the settings of topics make of it.

use kafka_wire::{
    ListOffsetsRequest, ProduceRequest,
    list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic},
    produce_request::{PartitionProduceData, TopicProduceData},
};
use kafka_wire_core::{Bytes, Uuid};
use millrace_engine::batch::{BatchOptions, Codec};

use super::{Topic, UNKNOWN};
use crate::{
    batches::{self, TIME_MS},
    filled::filled,
    session::Session,
};

const NEWEST: i16 = 13;

/// The newest version that names topics by name.
const BY_NAME: i16 = 12;

pub(super) fn run(session: &mut Session) {
    let topic = Topic::make(session, "written", 2, &[]);
    for version in 3..=NEWEST {
        session.call("a batch", version, &producing(&topic, 0, batches::one("a")));
    }
    acknowledge(session, &topic);
    place(session, &topic);
    several(session, &topic);
    settings(session);
    time(session);
    compress(session);
}

/// A request for one batch, acknowledged by all replicas.
pub(super) fn producing(topic: &Topic, partition: i32, records: Vec<u8>) -> ProduceRequest {
    let data = of_partition(partition, Some(records));
    let topic = filled!(TopicProduceData {
        name: topic.name.into(),
        topic_id: topic.id,
        partition_data: vec![data],
    });
    filled!(ProduceRequest { acks: -1, timeout_ms: 30_000, topic_data: vec![topic] })
}

fn of_partition(partition: i32, records: Option<Vec<u8>>) -> PartitionProduceData {
    filled!(PartitionProduceData { index: partition, records: records.map(Bytes::from) })
}

fn acknowledge(session: &mut Session, topic: &Topic) {
    for (case, acks) in [
        ("acknowledged by the leader", 1),
        ("acknowledged by two", 2),
        ("acknowledged by fewer than all", -2),
    ] {
        let mut request = producing(topic, 0, batches::one("a"));
        request.acks = acks;
        session.call(case, BY_NAME, &request);
    }
    let partition = filled!(ListOffsetsPartition { partition_index: 1, timestamp: -1 });
    let asked = filled!(ListOffsetsTopic { name: topic.name.into(), partitions: vec![partition] });
    let end = filled!(ListOffsetsRequest { replica_id: -1, topics: vec![asked] });
    let mut request = producing(topic, 1, batches::one("a"));
    request.acks = 0;
    session.tell(BY_NAME, &request);
    session.call_until("the end behind what nobody acknowledges", 7, &end, |answer| {
        let mut partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
        partitions.all(|partition| partition.offset > 0)
    });
    // Whose refusal is the end of the connection.
    request = producing(topic, 9, batches::one("a"));
    request.acks = 0;
    session.tell(BY_NAME, &request);
    session.call("the end behind a refusal that nobody hears of", 7, &end);
}

fn place(session: &mut Session, topic: &Topic) {
    let nobodys = Topic { name: "nobodys", id: UNKNOWN };
    let invalid = Topic { name: "a b", id: UNKNOWN };
    for version in [BY_NAME, NEWEST] {
        let one = || batches::one("a");
        session.call("to no partition of a topic", version, &producing(topic, 9, one()));
        session.call("to a partition below the first", version, &producing(topic, -1, one()));
        session.call("to a topic that is not there", version, &producing(&nobodys, 0, one()));
    }
    let request = producing(&invalid, 0, batches::one("a"));
    session.call("to a topic that cannot be there", BY_NAME, &request);
    let nameless = Topic { name: "", id: Uuid::ZERO };
    let request = producing(&nameless, 0, batches::one("a"));
    session.call("to a topic without an id", NEWEST, &request);
}

/// Requests with more than one partition, and with less.
fn several(session: &mut Session, topic: &Topic) {
    let mut request = producing(topic, 0, batches::one("a"));
    request.topic_data[0].partition_data.push(of_partition(1, Some(batches::one("b"))));
    request.topic_data[0].partition_data.push(of_partition(7, Some(batches::one("c"))));
    session.call("to two partitions and one that is not there", BY_NAME, &request);
    let mut request = producing(topic, 0, batches::one("a"));
    request.topic_data[0].partition_data.push(of_partition(0, Some(batches::one("b"))));
    session.call("to one partition twice", BY_NAME, &request);
    request.topic_data[0].partition_data.clear();
    session.call("to a topic without partitions", BY_NAME, &request);
    request.topic_data.clear();
    session.call("nothing", BY_NAME, &request);
    for (case, records) in [("records that are null", None), ("records of no bytes", Some(vec![]))]
    {
        let mut request = producing(topic, 0, vec![]);
        request.topic_data[0].partition_data = vec![of_partition(0, records)];
        session.call(case, BY_NAME, &request);
    }
}

/// A batch of records with these keys.
fn keyed(keys: &[Option<&str>]) -> Vec<u8> {
    let records: Vec<_> = keys.iter().map(|key| (*key, TIME_MS)).collect();
    batches::with(&records, "v", &BatchOptions::default())
}

fn settings(session: &mut Session) {
    let compacted = Topic::make(session, "compacted", 1, &[("cleanup.policy", "compact")]);
    let small = Topic::make(session, "small", 1, &[("max.message.bytes", "500")]);
    let safe = Topic::make(session, "safe", 1, &[("min.insync.replicas", "2")]);
    for version in [7, BY_NAME] {
        let some = keyed(&[Some("a"), None, Some("b"), None]);
        let request = producing(&compacted, 0, some);
        session.call("records without keys to a compacted topic", version, &request);
    }
    let request = producing(&compacted, 0, keyed(&[Some("a"), Some("")]));
    session.call("records with keys to a compacted topic", BY_NAME, &request);
    let long = "x".repeat(600);
    session.call("a batch that is too long", BY_NAME, &producing(&small, 0, batches::one(&long)));
    session.call("a batch that fits", BY_NAME, &producing(&small, 0, batches::one("a")));
    let mut request = producing(&safe, 0, batches::one("a"));
    session.call("for more replicas than are in sync", BY_NAME, &request);
    request.acks = 1;
    session.call("for the leader where more are wanted", BY_NAME, &request);
}

/// Records whose times a topic does not take, or replaces.
fn time(session: &mut Session) {
    /// The year 2200: ahead of every clock.
    const AHEAD_MS: i64 = 7_258_118_400_000;
    let stamped =
        Topic::make(session, "stamped", 1, &[("message.timestamp.type", "LogAppendTime")]);
    let recent =
        Topic::make(session, "recent", 1, &[("message.timestamp.before.max.ms", "3600000")]);
    let open = Topic::make(session, "open", 1, &[]);
    let at = |ms| batches::with(&[(None, ms), (None, TIME_MS)], "v", &BatchOptions::default());
    session.call("a record for the broker to stamp", BY_NAME, &producing(&stamped, 0, at(-1)));
    session.call("a record that is old", BY_NAME, &producing(&recent, 0, at(TIME_MS)));
    session.call("a record without a time", BY_NAME, &producing(&open, 0, at(-1)));
    session.call("a record of a time to come", BY_NAME, &producing(&open, 0, at(AHEAD_MS)));
    session.call("a record of a time to come in 3", 3, &producing(&open, 0, at(AHEAD_MS)));
}

fn compress(session: &mut Session) {
    let topic = Topic::make(session, "compressed", 1, &[]);
    let packed = Topic::make(session, "compressed-by-broker", 1, &[("compression.type", "gzip")]);
    for (name, codec) in [
        ("gzip", Codec::Gzip),
        ("snappy", Codec::Snappy),
        ("lz4", Codec::Lz4),
        ("zstd", Codec::Zstd),
    ] {
        let options = BatchOptions { codec, ..BatchOptions::default() };
        let batch = batches::with(&[(None, TIME_MS); 9], "vvvvvvvv", &options);
        let request = producing(&packed, 0, batch.clone());
        session.call(&format!("a batch of {name} for gzip"), BY_NAME, &request);
        let request = producing(&topic, 0, batch);
        // Zstandard came with version 7.
        for version in [6, BY_NAME] {
            session.call(&format!("a batch of {name}"), version, &request);
        }
    }
}
