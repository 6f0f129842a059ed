//! Consumers always get on: with records, or with an answer when their time is up, through the gaps
//! that compaction leaves, and while they catch up beside writers.

use std::{
    thread,
    time::{Duration, Instant},
};

use millrace_engine::{
    batch::{BatchBuilder, BatchOptions, Header, NewRecord, is_intact},
    types::{ProducerId, TopicId},
};
use millrace_net::wire::{
    ErrorCode, Grouped, Item, Topic,
    fetch::{FetchPartition, FetchRequest},
};

use crate::rig::{BY_NAME, Connection, Rig, batch_of};
use crate::speed::{self, TIMEOUT};

/// What a partition is answered: its error, the end of what can be read, and the batches.
type Told = (ErrorCode, i64, Vec<Vec<u8>>);

/// Reads partitions of a topic, each from an offset on, and waits for records for so long.
fn fetch(connection: &Connection, topic: &str, from: &[(i32, i64)], wait_ms: i32) -> Vec<Told> {
    let topics = [Topic { name: topic.into(), topic_id: TopicId::NONE, partitions: from.len() }];
    let partitions: Vec<_> =
        from.iter().map(|(index, offset)| FetchPartition::new(*index, *offset, 1 << 20)).collect();
    let topics = Grouped::Values { topics: &topics, partitions: &partitions };
    let request =
        FetchRequest { max_wait_ms: wait_ms, min_bytes: 1, topics, ..FetchRequest::default() };
    connection.call(BY_NAME, &request, |response| {
        let partitions = response.topics.iter().filter_map(|item| match item {
            Item::Partition(it) => {
                Some((it.error_code, it.high_watermark, cut(&it.records.to_vec())))
            }
            Item::Topic(_) => None,
        });
        partitions.collect()
    })
}

/// The batches that lie one behind the other in `records`.
fn cut(mut records: &[u8]) -> Vec<Vec<u8>> {
    let mut batches = Vec::new();
    while let Some(header) = Header::from_prefix(records) {
        let (batch, rest) = records.split_at(header.size_bytes());
        batches.push(batch.to_vec());
        records = rest;
    }
    assert!(records.is_empty(), "whole batches");
    batches
}

fn header(batch: &[u8]) -> Header {
    Header::from_prefix(batch).expect("a whole batch")
}

/// A broker that answered at once had its consumers ask without a pause, and one that did not at
/// all had them wait for ever.
#[test]
fn who_waits_in_vain_is_answered_when_the_time_is_up() {
    const WAIT_MS: i32 = 300;
    let rig = Rig::start();
    let connection = rig.connect();
    let begun = Instant::now();
    // Each shard has two of them.
    let all = [0, 1, 2, 3].map(|index| (index, 0));
    let answer = fetch(&connection, "orders", &all, WAIT_MS);
    let took = begun.elapsed();
    assert_eq!(answer, vec![(ErrorCode::None, 0, vec![]); 4]);
    let expected = Duration::from_millis(290)..speed::limit(Duration::from_secs(20));
    assert!(expected.contains(&took), "{took:?}");
}

/// What partition `index` has at an offset: about 100 KB, so that few of them fill the buffers.
fn value(index: i32, offset: i64) -> Vec<u8> {
    format!("{index} {offset} ").into_bytes().repeat(20_000)
}

/// Reads partition `index` of "orders" from its start up to `end`.
fn catch_up(connection: &Connection, index: i32, end: i64) {
    let (mut next, begun) = (0, Instant::now());
    while next < end {
        assert!(begun.elapsed() < TIMEOUT, "{index} stands still at {next}");
        let (error, _, batches) = fetch(connection, "orders", &[(index, next)], 500).remove(0);
        assert_eq!(error, ErrorCode::None, "{index} at {next}");
        for batch in batches {
            assert!(is_intact(&batch), "{index} at {next}");
            assert_eq!(header(&batch).base_offset.0, next);
            // Behind the value comes the number of headers alone.
            assert!(batch[..batch.len() - 1].ends_with(&value(index, next)), "{index} at {next}");
            next += 1;
        }
    }
}

/// Readers of old records got pieces of newer ones where both went through the same memory.
#[test]
fn who_catches_up_beside_writers_reads_what_was_written() {
    const BEFORE: i64 = 200;
    const ALL: i64 = 300;
    let rig = Rig::start_with(&["millrace.buffer.bytes=16777216"]);
    let write = |connection: &Connection, index: i32, offsets: std::ops::Range<i64>| {
        for offset in offsets {
            let appended = connection.append("orders", index, &batch_of(&value(index, offset)));
            assert_eq!(appended, (ErrorCode::None, offset), "partition {index}");
        }
    };
    let connection = rig.connect();
    (0..2).for_each(|index| write(&connection, index, 0..BEFORE));
    thread::scope(|scope| {
        for index in 0..2 {
            let (writer, readers) = (rig.connect(), [rig.connect(), rig.connect()]);
            scope.spawn(move || write(&writer, index, BEFORE..ALL));
            for reader in readers {
                scope.spawn(move || catch_up(&reader, index, ALL));
            }
        }
    });
}

/// The batch of one record with this place among those of an idempotent producer.
fn keyed(place: i32) -> Vec<u8> {
    let mut builder = BatchBuilder::new();
    let (key, value) = ([b"abc"[place.unsigned_abs() as usize % 3]], vec![7; 60_000]);
    let record = NewRecord { timestamp_ms: 1, key: Some(&key), value: Some(&value), headers: &[] };
    builder.push(&record).expect("a small record");
    let options = BatchOptions {
        producer_id: ProducerId(9),
        producer_epoch: 0,
        base_sequence: place,
        ..BatchOptions::default()
    };
    let mut made = Vec::new();
    builder.finish(&options, &mut made).expect("a small batch");
    made
}

/// Compaction leaves gaps between batches and batches without records; a reader that is sent
/// neither records nor a way past them asks for the same offset for ever.
#[test]
fn every_offset_of_a_compacted_log_leads_on() {
    const BATCHES: i32 = 60;
    let rig = Rig::start_with(&["log.cleaner.backoff.ms=50"]);
    let settings = [
        ("cleanup.policy", "compact"),
        ("segment.bytes", "1048576"),
        ("min.cleanable.dirty.ratio", "0.01"),
    ];
    rig.create("compacted", &settings);
    let connection = rig.connect();
    for place in 0..BATCHES {
        let appended = connection.append("compacted", 0, &keyed(place));
        assert_eq!(appended, (ErrorCode::None, i64::from(place)));
    }
    let read = |from| fetch(&connection, "compacted", &[(0, from)], 0).remove(0);
    let begun = Instant::now();
    // Its key comes again, and its producer has forgotten it.
    while read(0).2.first().is_some_and(|first| header(first).last_offset().0 == 0) {
        assert!(begun.elapsed() < TIMEOUT, "nothing is compacted");
        thread::sleep(Duration::from_millis(20));
    }
    for from in 0..i64::from(BATCHES) {
        let (error, end, batches) = read(from);
        assert_eq!((error, end), (ErrorCode::None, i64::from(BATCHES)), "from {from}");
        let first = batches.first().unwrap_or_else(|| panic!("nothing from {from} on"));
        assert!(header(first).last_offset().0 >= from, "from {from}: {:?}", header(first));
    }
}
