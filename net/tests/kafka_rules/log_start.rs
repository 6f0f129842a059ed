//! The start of a log that has moved: what is gone is told so at once, what is left is read from
//! there, and a restart changes nothing of it.

use std::time::Duration;

use millrace_engine::{
    batch::{BatchOptions, Header},
    types::TopicId,
};
use millrace_net::wire::{
    ErrorCode, Grouped, Item, Topic,
    fetch::{FetchPartition, FetchRequest},
    typed::delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic},
};

use crate::{
    offsets::list_of,
    produce::batch_with,
    rig::{BY_NAME, Connection, Rig, batch},
};

const LATEST: i64 = -1;
const EARLIEST: i64 = -2;

/// Longer than any test waits for an answer.
const LONG_MS: i32 = 3_600_000;

/// Deletes the records of partition 0 of "orders" before an offset, -1 for all; the error and the
/// new start.
pub(crate) fn trim(connection: &Connection, offset: i64) -> (i16, i64) {
    let mut partition = DeleteRecordsPartition::default();
    partition.partition_index = 0;
    partition.offset = offset;
    let mut topic = DeleteRecordsTopic::default();
    topic.name = "orders".into();
    topic.partitions = vec![partition];
    let mut request = DeleteRecordsRequest::default();
    request.topics = vec![topic];
    request.timeout_ms = 30_000;
    connection.call(2, &request, |response| {
        let partition = &response.topics[0].partitions[0];
        (partition.error_code, partition.low_watermark)
    })
}

/// First and next offset of partition 0 of "orders".
fn ends(connection: &Connection) -> (i64, i64) {
    let end = |timestamp| match list_of(connection, "orders", 7, timestamp, 0) {
        (0, offset, -1) => offset,
        other => panic!("no offset: {other:?}"),
    };
    (end(EARLIEST), end(LATEST))
}

/// Asks for partition 0 of "orders" from an offset on, and waits for records.
fn send_fetch(connection: &Connection, offset: i64) {
    let topics = [Topic { name: "orders".into(), topic_id: TopicId::NONE, partitions: 1 }];
    let partitions = [FetchPartition::new(0, offset, 1 << 20)];
    let topics = Grouped::Values { topics: &topics, partitions: &partitions };
    let request =
        FetchRequest { max_wait_ms: LONG_MS, min_bytes: 1, topics, ..FetchRequest::default() };
    connection.send(BY_NAME, &request);
}

/// The error, where the log starts, and the offsets of the first batch from its base to its last.
type Fetched = (ErrorCode, i64, Option<(i64, i64)>);

fn receive_fetch(connection: &Connection) -> Fetched {
    connection.receive::<FetchRequest<'_>, _>(BY_NAME, |response| {
        match response.topics.iter().nth(1) {
            Some(Item::Partition(partition)) => {
                let first = Header::from_chain(&partition.records, 0);
                let first = first.map(|it| (it.base_offset.0, it.last_offset().0));
                (partition.error_code, partition.log_start_offset, first)
            }
            _ => panic!("one topic and one partition: {response:?}"),
        }
    })
}

fn fetch(connection: &Connection, offset: i64) -> Fetched {
    send_fetch(connection, offset);
    receive_fetch(connection)
}

/// A reader behind the start waited for its time to be up, again and again, or was told that all
/// is well.
#[test]
fn what_is_deleted_is_out_of_range_and_the_rest_begins_with_its_batch() {
    let mut rig = Rig::start();
    let connection = rig.connect();
    let three = batch_with(&[None; 3], &BatchOptions::default());
    assert_eq!(connection.append("orders", 0, &three), (ErrorCode::None, 0));
    assert_eq!(connection.append("orders", 0, &batch(10)), (ErrorCode::None, 3));
    assert_eq!(trim(&connection, 5), (ErrorCode::OffsetOutOfRange.code(), -1));
    assert_eq!(trim(&connection, 1), (0, 1));
    assert_eq!(trim(&connection, 0), (0, 1), "what is deleted does not come back");
    let gone = (ErrorCode::OffsetOutOfRange, -1, None);
    for is_restarted in [false, true] {
        if is_restarted {
            rig.restart(|_| ());
        }
        let connection = rig.connect();
        assert_eq!(ends(&connection), (1, 4));
        // A fetch that waited for these records would time out.
        assert_eq!([fetch(&connection, 0), fetch(&connection, 5)], [gone; 2]);
        // The batch comes whole, and the reader leaves out what lies before its offset.
        assert_eq!(fetch(&connection, 1), (ErrorCode::None, 1, Some((0, 2))));
        assert_eq!(fetch(&connection, 3), (ErrorCode::None, 1, Some((3, 3))));
    }
}

/// A log that had begun again at 0 would hide its next records from all who have read further.
#[test]
fn a_log_without_records_goes_on_at_its_end() {
    let mut rig = Rig::start();
    let connection = rig.connect();
    for offset in 0..3 {
        assert_eq!(connection.append("orders", 0, &batch(10)), (ErrorCode::None, offset));
    }
    assert_eq!(trim(&connection, -1), (0, 3));
    assert_eq!(ends(&connection), (3, 3));
    drop(connection);
    rig.restart(|_| ());
    let (reader, writer) = (rig.connect(), rig.connect());
    assert_eq!(ends(&reader), (3, 3));
    assert_eq!(fetch(&reader, 2), (ErrorCode::OffsetOutOfRange, -1, None));
    send_fetch(&reader, 3);
    assert!(reader.is_silent(Duration::from_millis(200)), "there is nothing yet");
    assert_eq!(writer.append("orders", 0, &batch(10)), (ErrorCode::None, 3));
    assert_eq!(receive_fetch(&reader), (ErrorCode::None, 3, Some((3, 3))));
}
