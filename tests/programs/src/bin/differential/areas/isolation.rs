//! Transactions in a partition: transactional Produce, `read_committed` Fetch and ListOffsets,
//! DescribeProducers and WriteTxnMarkers.

use kafka_wire::{
    DescribeProducersRequest, ListOffsetsRequest, WriteTxnMarkersRequest,
    describe_producers_request::TopicRequest,
    list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic},
    write_txn_markers_request::{WritableTxnMarker, WritableTxnMarkerTopic},
};

use super::{
    Topic,
    fetch::fetching,
    produce::producing,
    transactional_producer::{FIRST, Producer, SECOND, await_coordinator},
};
use crate::{
    batches::{self, TIME_MS},
    filled::filled,
    session::Session,
};

const READ_COMMITTED: i8 = 1;

/// The records are from 1970 and the markers are from today. By default Kafka would begin a new
/// segment between them, and end each Fetch there.
const ONE_SEGMENT: &[(&str, &str)] = &[("segment.ms", "9000000000000")];

pub(super) fn run(session: &mut Session) {
    await_coordinator(session);
    let topic = Topic::make(session, "verified", 2, &[]);
    produce_in_first_protocol(session, &topic);
    produce_in_second_protocol(session, &topic);
    read(session);
    write_markers(session);
}

fn produce_in_first_protocol(session: &mut Session, topic: &Topic) {
    let producer = Producer::start(session, "verified", FIRST);
    let record = |sequence| producer.producing(topic, 0, sequence);
    for version in [3, 10, 11] {
        session.call("produce before any partition is added", version, &record(0));
    }
    session.ask(3, &producer.adding(topic.name, &[0]));
    for version in [10, 11] {
        let request = producer.producing(topic, 1, 0);
        session.call("produce to a partition that was not added", version, &request);
    }
    for (case, sender) in [
        ("a future epoch", producer.with_epoch(1)),
        ("a wrong producer ID", producer.with_wrong_id()),
        ("an unknown transactional ID", producer.with_unknown_name()),
    ] {
        session.call(&format!("produce with {case}"), 11, &sender.producing(topic, 0, 0));
    }
    let anonymous = producing(topic, 0, producer.batch(0, true));
    session.call("produce without a transactional ID", 11, &anonymous);
    session.call("produce", 11, &record(0));
    session.call("produce again", 11, &record(0));
    session.call("produce after a gap", 11, &record(2));
    let plain = producing(topic, 0, producer.batch(1, false));
    session.call("produce outside the open transaction", 11, &plain);
    describe_producers(session, "during a transaction", topic);
    producer.end(session, "commit", true);
    describe_producers(session, "after a commit", topic);
    session.call("produce after the commit", 11, &record(1));
    session.ask(3, &producer.adding(topic.name, &[0]));
    session.call("produce in the next transaction", 11, &record(1));
    producer.end(session, "abort", false);
    session.call("repeat a batch after the abort", 11, &record(1));
}

fn produce_in_second_protocol(session: &mut Session, topic: &Topic) {
    let first = Producer::start(session, "verified", SECOND);
    for (case, sender) in [
        ("a future epoch", first.with_epoch(1)),
        ("a wrong producer ID", first.with_wrong_id()),
        ("an unknown transactional ID", first.with_unknown_name()),
    ] {
        session.call(&format!("produce with {case}"), 12, &sender.producing(topic, 1, 0));
    }
    session.call("produce to an unknown partition", 12, &first.producing(topic, 9, 0));
    session.call("begin with sequence 5", 12, &first.producing(topic, 1, 5));
    session.call("produce", 12, &first.producing(topic, 1, 0));
    session.call("produce by topic ID", 13, &first.producing(topic, 1, 1));
    let second = first.end(session, "commit", true);
    describe_producers(session, "after a commit with a new epoch", topic);
    session.call("produce after the commit", 12, &first.producing(topic, 1, 2));
    session.call("repeat a batch after the commit", 12, &first.producing(topic, 1, 1));
    session.call("produce elsewhere after the commit", 12, &first.producing(topic, 0, 0));
    first.describe(session, "after late batches");
    session.call("continue the old sequence", 12, &second.producing(topic, 1, 2));
    session.call("produce in the next transaction", 12, &second.producing(topic, 1, 0));
    session.call("produce with the previous epoch", 12, &first.producing(topic, 1, 2));
    second.end(session, "abort", false);
}

/// Two producers interleave their transactions with plain records.
fn read(session: &mut Session) {
    let topic = Topic::make(session, "isolated", 1, ONE_SEGMENT);
    let [one, two] = [FIRST, SECOND].map(|protocol| Producer::start(session, "read", protocol));
    session.ask(12, &producing(&topic, 0, batches::one("before")));
    one.write(session, &topic, 0, 0);
    two.write(session, &topic, 0, 0);
    session.ask(12, &producing(&topic, 0, batches::one("between")));
    read_all(session, "with two open", &topic);
    fetch(session, "from the last stable offset", &topic, 1, 12);
    fetch(session, "from above the last stable offset", &topic, 3, 12);
    let two = two.end(session, "abort the later one", false);
    read_all(session, "with the earlier one open", &topic);
    one.end(session, "commit the earlier one", true);
    read_all(session, "with none open", &topic);
    one.write(session, &topic, 0, 1);
    two.write(session, &topic, 0, 0);
    one.end(session, "abort the third", false);
    read_all(session, "with the fourth open", &topic);
    two.end(session, "commit the fourth", true);
    for offset in [0, 3, 4, 5, 8, 9, 10, 11] {
        fetch(session, &format!("from offset {offset}"), &topic, offset, 12);
    }
    for version in [4, 11, 18] {
        fetch(session, "everything", &topic, 0, version);
    }
}

fn read_all(session: &mut Session, case: &str, topic: &Topic) {
    fetch(session, case, topic, 0, 12);
    session.call(&format!("fetch uncommitted {case}"), 12, &fetching(topic, &[(0, 0)]));
    for (what, timestamp, level) in [
        ("the end", -1, 0),
        ("the committed end", -1, READ_COMMITTED),
        ("the first committed time", TIME_MS, READ_COMMITTED),
        ("a later committed time", TIME_MS + 1, READ_COMMITTED),
    ] {
        let partition = filled!(ListOffsetsPartition { timestamp: timestamp });
        let topic =
            filled!(ListOffsetsTopic { name: topic.name.into(), partitions: vec![partition] });
        let request = filled!(ListOffsetsRequest {
            replica_id: -1,
            isolation_level: level,
            topics: vec![topic],
        });
        session.call(&format!("list {what} {case}"), 9, &request);
    }
}

fn fetch(session: &mut Session, case: &str, topic: &Topic, offset: i64, version: i16) {
    let mut request = fetching(topic, &[(0, offset)]);
    request.isolation_level = READ_COMMITTED;
    session.call(&format!("fetch committed {case}"), version, &request);
}

fn describe_producers(session: &mut Session, case: &str, topic: &Topic) {
    let topic = filled!(TopicRequest { name: topic.name.into(), partition_indexes: vec![0, 1] });
    let request = filled!(DescribeProducersRequest { topics: vec![topic] });
    session.call(&format!("describe producers {case}"), 0, &request);
}

/// What `kafka-transactions.sh abort` sends.
fn write_markers(session: &mut Session) {
    let topic = Topic::make(session, "marked", 2, ONE_SEGMENT);
    Producer::start(session, "marked", FIRST);
    let producer = Producer::start(session, "marked", FIRST);
    producer.write(session, &topic, 0, 0);
    producer.write(session, &topic, 1, 0);
    let abort = |partition| marking(&producer, topic.name, partition);
    session.call("write no marker", 1, &WriteTxnMarkersRequest::default());
    session.call("abort in an unknown partition", 1, &abort(9));
    session.call("abort in an unknown topic", 1, &marking(&producer, "nobodys", 0));
    session.call("abort with an old epoch", 1, &marking(&producer.with_epoch(-1), topic.name, 0));
    session.call("abort by a marker", 1, &abort(0));
    fetch(session, "after a marker", &topic, 0, 12);
    describe_producers(session, "after a marker", &topic);
    session.call("repeat the marker", 2, &abort(0));
    let mut request = abort(0);
    request.markers[0].coordinator_epoch = -1;
    session.call("abort as an old coordinator", 2, &request);
    request = abort(1);
    request.markers[0].transaction_result = true;
    session.call("commit by a marker", 2, &request);
    producer.end(session, "abort after markers", false);
}

fn marking(producer: &Producer, topic: &str, partition: i32) -> WriteTxnMarkersRequest {
    let topic =
        filled!(WritableTxnMarkerTopic { name: topic.into(), partition_indexes: vec![partition] });
    let marker = filled!(WritableTxnMarker {
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        topics: vec![topic],
    });
    filled!(WriteTxnMarkersRequest { markers: vec![marker] })
}
