//! ListOffsets: what each timestamp asks for, since which version, and what isolation changes.

use millrace_engine::{
    batch::{BatchBuilder, BatchOptions, NewRecord},
    types::TopicId,
};
use millrace_net::wire::{
    ErrorCode, Grouped, Item, Topic,
    fetch::{FetchPartition, FetchRequest},
    typed::list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic},
};

use crate::{
    delete_records,
    rig::{BY_NAME, Connection, Rig},
};

/// The first offset of partition 0 of a topic that is still there.
pub(crate) fn earliest(connection: &Connection, topic: &str) -> i64 {
    let (error, offset, _) = list_of(connection, topic, 7, -2, 0);
    assert_eq!(error, 0);
    offset
}

/// Error, offset and timestamp of partition 0 of "orders" for this timestamp.
fn list(connection: &Connection, version: i16, timestamp: i64, level: i8) -> (i16, i64, i64) {
    list_of(connection, "orders", version, timestamp, level)
}

/// Error, offset and timestamp of partition 0 of a topic for this timestamp.
pub(crate) fn list_of(
    connection: &Connection,
    name: &str,
    version: i16,
    timestamp: i64,
    level: i8,
) -> (i16, i64, i64) {
    let mut partition = ListOffsetsPartition::default();
    partition.partition_index = 0;
    partition.current_leader_epoch = -1;
    partition.timestamp = timestamp;
    let mut topic = ListOffsetsTopic::default();
    topic.name = name.to_owned().into();
    topic.partitions = vec![partition];
    let mut request = ListOffsetsRequest::default();
    request.replica_id = -1;
    request.isolation_level = level;
    request.topics = vec![topic];
    connection.call(version, &request, |response| {
        let found = &response.topics[0].partitions[0];
        (found.error_code, found.offset, found.timestamp)
    })
}

/// Appends a record of each timestamp, each in a batch of its own, to partition 0 of "orders".
fn append(connection: &Connection, timestamps_ms: &[i64]) {
    for &timestamp_ms in timestamps_ms {
        let mut builder = BatchBuilder::new();
        let record = NewRecord { timestamp_ms, value: Some(b"v"), ..NewRecord::default() };
        builder.push(&record).expect("a small record");
        let mut made = Vec::new();
        builder.finish(&BatchOptions::default(), &mut made).expect("a plain batch");
        assert_eq!(connection.append("orders", 0, &made).0, ErrorCode::None);
    }
}

#[test]
fn each_timestamp_asks_for_its_offset() {
    let rig = Rig::start();
    let connection = rig.connect();
    append(&connection, &[10, 30, 20]);
    // The version that each came with, the timestamp, and offset and timestamp of the answer.
    let cases = [
        (1, -1, (3, -1)),
        (1, -2, (0, -1)),
        (7, -3, (1, 30)),
        (8, -4, (0, -1)),
        (9, -5, (-1, -1)),
        (11, -6, (-1, -1)),
        (1, 0, (0, 10)),
        (1, 11, (1, 30)),
        (1, 31, (-1, -1)),
    ];
    for (since, timestamp, (offset, found_ms)) in cases {
        for version in since..=11 {
            let found = list(&connection, version, timestamp, 0);
            assert_eq!(found, (0, offset, found_ms), "{timestamp} in version {version}");
        }
        for version in 1..since {
            let error = list(&connection, version, timestamp, 0).0;
            let unsupported = ErrorCode::UnsupportedVersion.code();
            assert_eq!(error, unsupported, "{timestamp} in version {version}");
        }
    }
    // What is deleted is no longer the earliest.
    assert_eq!(delete_records(&connection, "orders"), 0);
    for timestamp in [-2, -4] {
        assert_eq!(list(&connection, 11, timestamp, 0), (0, 1, -1));
    }
}

/// Without transactions all is committed: whoever asks for that alone gets the same.
#[test]
fn who_reads_what_is_committed_misses_nothing() {
    let rig = Rig::start();
    let connection = rig.connect();
    append(&connection, &[10, 20]);
    for level in [0, 1] {
        assert_eq!(list(&connection, 11, -1, level), (0, 2, -1));
        let topics = [Topic { name: "orders".into(), topic_id: TopicId::NONE, partitions: 1 }];
        let partitions = [FetchPartition::new(0, 0, 1 << 20)];
        let topics = Grouped::Values { topics: &topics, partitions: &partitions };
        let request = FetchRequest {
            max_bytes: 1 << 20,
            isolation_level: level,
            topics,
            ..FetchRequest::default()
        };
        connection.call(BY_NAME, &request, |response| match response.topics.iter().nth(1) {
            Some(Item::Partition(partition)) => {
                assert_eq!(partition.error_code, ErrorCode::None);
                assert_eq!((partition.high_watermark, partition.last_stable_offset), (2, 2));
                assert!(!partition.records.is_empty(), "both batches");
                let aborted = partition.aborted_transactions.map(|list| list.iter().count());
                assert_eq!(aborted.unwrap_or(0), 0);
            }
            _ => panic!("one topic and one partition: {response:?}"),
        });
    }
}
