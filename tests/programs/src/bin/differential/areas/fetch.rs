//! Fetch without a session: from which offset, how much, and who is asked.

use kafka_wire::{
    DeleteRecordsRequest, FetchRequest,
    delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic},
    fetch_request::{FetchPartition, FetchTopic},
};

use super::{Topic, UNKNOWN, produce::producing};
use crate::{batches, filled::filled, session::Session};

const NEWEST: i16 = 18;

/// The newest version that names topics by name.
const BY_NAME: i16 = 12;

/// The newest version that has the field of the replica's id in its first place.
const NAMES_REPLICA: i16 = 14;

/// Enough for everything.
const ALL_BYTES: i32 = 1 << 20;

pub(super) fn run(session: &mut Session) {
    let topic = Topic::make(session, "read", 3, &[]);
    for value in ["a", "b", "c", "d"] {
        session.ask(BY_NAME, &producing(&topic, 0, batches::one(value)));
    }
    session.ask(BY_NAME, &producing(&topic, 1, batches::one("e")));
    for version in 4..=NEWEST {
        session.call("from the start", version, &fetching(&topic, &[(0, 0)]));
    }
    begin_at(session, &topic);
    name(session, &topic);
    limit(session, &topic);
    know_epochs(session, &topic);
    delete(session, &topic);
}

/// A request that does not wait, for partitions from these offsets on.
pub(super) fn fetching(topic: &Topic, partitions: &[(i32, i64)]) -> FetchRequest {
    let partition = |&(partition, offset): &(i32, i64)| {
        filled!(FetchPartition {
            partition: partition,
            fetch_offset: offset,
            partition_max_bytes: ALL_BYTES,
        })
    };
    let topic = filled!(FetchTopic {
        topic: topic.name.into(),
        topic_id: topic.id,
        partitions: partitions.iter().map(partition).collect(),
    });
    filled!(FetchRequest { max_bytes: ALL_BYTES, topics: vec![topic] })
}

fn begin_at(session: &mut Session, topic: &Topic) {
    for (case, offset) in
        [("the end", 4), ("behind the end", 5), ("before the start", -1), ("amid", 2)]
    {
        session.call(&format!("from {case}"), BY_NAME, &fetching(topic, &[(0, offset)]));
    }
    let mut request = fetching(topic, &[(2, 0)]);
    (request.min_bytes, request.max_wait_ms) = (1, 100);
    session.call("wait for what does not come", BY_NAME, &request);
    request = fetching(topic, &[(2, 0), (0, 9)]);
    (request.min_bytes, request.max_wait_ms) = (1, 9_000);
    session.call("wait beside an error", BY_NAME, &request);
    request.topics = fetching(topic, &[(2, 0)]).topics;
    let waiting = session.begin(BY_NAME, &request);
    session.ask(BY_NAME, &producing(topic, 2, batches::one("f")));
    session.finish("wait for what comes", waiting);
}

fn name(session: &mut Session, topic: &Topic) {
    let nobodys = Topic { name: "nobodys", id: UNKNOWN };
    let mixed = Topic { name: "read", id: UNKNOWN };
    for version in [BY_NAME, NEWEST] {
        session.call("of no partition of a topic", version, &fetching(topic, &[(9, 0), (-1, 0)]));
        session.call("of a topic that is not there", version, &fetching(&nobodys, &[(0, 0)]));
        session.call("of a topic with the id of another", version, &fetching(&mixed, &[(0, 0)]));
        session.call("of several", version, &fetching(topic, &[(1, 0), (0, 3), (2, 0), (9, 0)]));
    }
    session.call("of one partition twice", BY_NAME, &fetching(topic, &[(0, 0), (0, 3)]));
    session.call("of a topic without partitions", BY_NAME, &fetching(topic, &[]));
    session.call("of nothing", BY_NAME, &FetchRequest::default());
}

fn limit(session: &mut Session, topic: &Topic) {
    let size = i32::try_from(batches::one("a").len()).expect("a small batch");
    for (case, of_partition, of_all) in [
        ("no bytes", 0, 0),
        ("one byte of a partition", 1, ALL_BYTES),
        ("one byte of all", ALL_BYTES, 1),
        ("two batches of a partition", 2 * size, ALL_BYTES),
        ("two batches and a half of a partition", 2 * size + size / 2, ALL_BYTES),
        ("two batches of all", ALL_BYTES, 2 * size),
        ("fewer bytes than none", -1, -1),
    ] {
        let mut request = fetching(topic, &[(0, 0), (1, 0)]);
        request.max_bytes = of_all;
        for partition in &mut request.topics[0].partitions {
            partition.partition_max_bytes = of_partition;
        }
        session.call(&format!("at most {case}"), BY_NAME, &request);
    }
    let mut request = fetching(topic, &[(0, 0)]);
    request.isolation_level = 1;
    session.call("what is committed", BY_NAME, &request);
    request.isolation_level = 7;
    session.call("what is isolated as nobody knows", BY_NAME, &request);
}

/// Leaders and logs of other epochs than there were.
fn know_epochs(session: &mut Session, topic: &Topic) {
    for (case, leader_epoch, fetched_epoch) in [
        ("of the epoch that there is", 0, 0),
        ("of a leader to come", 5, -1),
        ("of a leader before the first", -2, -1),
        ("behind an epoch to come", -1, 5),
    ] {
        let mut request = fetching(topic, &[(0, 1)]);
        let partition = &mut request.topics[0].partitions[0];
        partition.current_leader_epoch = leader_epoch;
        partition.last_fetched_epoch = fetched_epoch;
        session.call(case, NEWEST, &request);
    }
    let mut request = fetching(topic, &[(0, 9)]);
    request.topics[0].partitions[0].last_fetched_epoch = 0;
    session.call("behind the end of an epoch", BY_NAME, &request);
    request = fetching(topic, &[(0, 0)]);
    request.replica_id = 7;
    session.call("as a replica that is none", NAMES_REPLICA, &request);
}

fn delete(session: &mut Session, topic: &Topic) {
    let partition = filled!(DeleteRecordsPartition { partition_index: 0, offset: 2 });
    let deleted =
        filled!(DeleteRecordsTopic { name: topic.name.into(), partitions: vec![partition] });
    session.ask(2, &filled!(DeleteRecordsRequest { topics: vec![deleted], timeout_ms: 30_000 }));
    session.call("from what is deleted", BY_NAME, &fetching(topic, &[(0, 1)]));
    session.call("from behind what is deleted", BY_NAME, &fetching(topic, &[(0, 2)]));
}
