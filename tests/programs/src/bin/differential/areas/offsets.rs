//! ListOffsets by each kind of time, and DeleteRecords.

use kafka_wire::{
    DeleteRecordsRequest, ListOffsetsRequest,
    delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic},
    list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic},
};
use millrace_engine::batch::BatchOptions;

use super::{Topic, produce::producing};
use crate::{batches, filled::filled, session::Session};

const NEWEST: i16 = 11;

/// Times that are none (KIP-79, KIP-405, KIP-734, KIP-1005), each with its first version.
const SPECIAL: [(i64, i16, &str); 6] = [
    (-1, 1, "the end"),
    (-2, 1, "the start"),
    (-3, 7, "the newest time"),
    (-4, 8, "the start on the broker's own disks"),
    (-5, 9, "the end of what is stored elsewhere"),
    (-6, 11, "the start of what is to be stored elsewhere"),
];

pub(super) fn run(session: &mut Session) {
    let topic = Topic::make(session, "timed", 3, &[]);
    // The newest record is neither the last of its batch nor in the last batch.
    for times in [&[1_000, 2_000][..], &[5_000, 3_000], &[4_000]] {
        let records: Vec<_> = times.iter().map(|ms| (None, *ms)).collect();
        let batch = batches::with(&records, "v", &BatchOptions::default());
        session.ask(12, &producing(&topic, 0, batch));
    }
    for (time, first, name) in SPECIAL {
        for version in (first..=NEWEST).step_by(5) {
            session.call(name, version, &asking(&topic, &[(0, time)]));
        }
        session.call(&format!("{name} where nothing is"), NEWEST, &asking(&topic, &[(1, time)]));
        if first > 1 {
            let request = asking(&topic, &[(0, time)]);
            session.call(&format!("{name} before it was known"), first - 1, &request);
        }
    }
    for time in [0, 1_000, 1_500, 2_500, 3_500, 4_500, 5_000, 5_001] {
        let request = asking(&topic, &[(0, time), (1, time)]);
        session.call(&format!("the first from {time} on"), NEWEST, &request);
    }
    refuse(session, &topic);
    delete(session, &topic);
}

fn asking(topic: &Topic, partitions: &[(i32, i64)]) -> ListOffsetsRequest {
    let partition = |&(partition, time): &(i32, i64)| {
        filled!(ListOffsetsPartition { partition_index: partition, timestamp: time })
    };
    let topic = filled!(ListOffsetsTopic {
        name: topic.name.into(),
        partitions: partitions.iter().map(partition).collect(),
    });
    filled!(ListOffsetsRequest { replica_id: -1, topics: vec![topic] })
}

fn refuse(session: &mut Session, topic: &Topic) {
    let nobodys = Topic { name: "nobodys", id: topic.id };
    for (case, request) in [
        ("a time that nobody knows", asking(topic, &[(0, -7)])),
        ("a partition that is not there", asking(topic, &[(9, -1), (0, -1)])),
        ("a partition twice", asking(topic, &[(0, -1), (0, -2)])),
        ("a topic that is not there", asking(&nobodys, &[(0, -1)])),
        ("no partition", asking(topic, &[])),
    ] {
        for version in [1, NEWEST] {
            session.call(case, version, &request);
        }
    }
    for (case, leader_epoch) in [("the leader there is", 0), ("a leader to come", 5)] {
        let mut request = asking(topic, &[(0, -1)]);
        request.topics[0].partitions[0].current_leader_epoch = leader_epoch;
        session.call(&format!("the end by {case}"), NEWEST, &request);
    }
    let mut request = asking(topic, &[(0, -1)]);
    request.isolation_level = 1;
    session.call("the end of what is committed", 2, &request);
    request.isolation_level = 0;
    request.replica_id = 7;
    session.call("the end for a replica that is none", NEWEST, &request);
}

fn delete(session: &mut Session, topic: &Topic) {
    let compacted = Topic::make(session, "kept", 1, &[("cleanup.policy", "compact")]);
    let nobodys = Topic { name: "nobodys", id: topic.id };
    for version in 0..=2 {
        let request = deleting(topic, &[(0, i64::from(version) + 1)]);
        session.call("delete a record", version, &request);
    }
    for (case, request) in [
        ("what is gone", deleting(topic, &[(0, 1)])),
        ("behind the end", deleting(topic, &[(0, 99)])),
        ("before the start", deleting(topic, &[(0, -2)])),
        ("where nothing is", deleting(topic, &[(1, 0), (2, 1)])),
        ("of no partition of a topic", deleting(topic, &[(9, 0)])),
        ("of a topic that is not there", deleting(&nobodys, &[(0, 0)])),
        ("of a compacted topic", deleting(&compacted, &[(0, 0)])),
        ("one partition twice", deleting(topic, &[(0, 4), (0, 4)])),
        ("everything", deleting(topic, &[(0, -1)])),
    ] {
        session.call(&format!("delete {case}"), 2, &request);
    }
    for (time, _, name) in SPECIAL {
        let request = asking(topic, &[(0, time)]);
        session.call(&format!("{name} behind a deletion"), NEWEST, &request);
    }
}

fn deleting(topic: &Topic, partitions: &[(i32, i64)]) -> DeleteRecordsRequest {
    let partition = |&(partition, offset): &(i32, i64)| {
        filled!(DeleteRecordsPartition { partition_index: partition, offset: offset })
    };
    let topic = filled!(DeleteRecordsTopic {
        name: topic.name.into(),
        partitions: partitions.iter().map(partition).collect(),
    });
    filled!(DeleteRecordsRequest { topics: vec![topic], timeout_ms: 30_000 })
}
