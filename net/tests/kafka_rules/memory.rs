//! What clients can make the broker hold for requests that it has not answered.

use std::time::{Duration, Instant};

use millrace_engine::{
    batch::{BatchOptions, Codec},
    config::TOPIC_DEFINITIONS,
    io::buf::{Chain, Slice},
    limits::{PARTITIONS_MAX, RECORD_ERRORS_MAX},
    types::TopicId,
};
use millrace_net::{
    limits::{
        BEGUN_BYTES_PER_SHARD, DESCRIBED_BYTES_MAX, QUEUED_BYTES_PER_SHARD,
        RECORDS_NAMED_PER_PRODUCE,
    },
    wire::{
        ErrorCode, Grouped, Item, Topic,
        fetch::{FetchPartition, FetchRequest},
        produce::{PartitionProduceData, ProduceRequest},
        typed::{
            create_topics::CreateTopicsRequest,
            metadata::{MetadataRequest, MetadataRequestTopic},
        },
    },
};

use crate::{
    admin::creatable,
    groups::joining,
    internal_topics::find,
    produce::batch_with,
    rig::{BY_NAME, Connection, Rig, batch_of},
    speed::TIMEOUT,
};

/// Shards of the rig.
const SHARDS: usize = 2;

/// Bytes of a large request: the longest body of a request without records is a little more.
const LARGE_BYTES: usize = 1_000_000;

/// A Fetch that waits for the first record of "orders".
fn wait_for_a_record(connection: &Connection) {
    let partitions = [FetchPartition::new(0, 0, 1 << 20)];
    let topics = [Topic { name: "orders".into(), topic_id: TopicId::NONE, partitions: 1 }];
    let topics = Grouped::Values { topics: &topics, partitions: &partitions };
    let request =
        FetchRequest { max_wait_ms: i32::MAX, min_bytes: 1, topics, ..FetchRequest::default() };
    connection.send(BY_NAME, &request);
}

fn large_request() -> MetadataRequest {
    const NAME_BYTES: usize = 25_000;
    let topic = |_| {
        let mut topic = MetadataRequestTopic::default();
        topic.name = Some("x".repeat(NAME_BYTES).into());
        topic
    };
    let mut request = MetadataRequest::default();
    request.topics = Some((0..LARGE_BYTES / NAME_BYTES).map(topic).collect());
    request
}

/// Behind a request that waits, a whole request was counted by no bound: each connection kept 8 MiB
/// for as long as it liked.
#[test]
fn large_requests_behind_a_waiting_one_are_bounded_and_harm_no_small_one() {
    let rig = Rig::start_with(&["group.initial.rebalance.delay.ms=600000"]);
    assert_eq!(find(&rig.connect(), 6, 0, &["any"])[0].0, 0);
    // A Fetch would stop waiting for the request behind it.
    let mut join = joining("any", "");
    join.rebalance_timeout_ms = 600_000;
    let most = SHARDS * QUEUED_BYTES_PER_SHARD / LARGE_BYTES;
    let small: Vec<Connection> = (0..8).map(|_| rig.connect()).collect();
    small.iter().for_each(wait_for_a_record);
    let request = large_request();
    let mut open = Vec::new();
    for _ in 0..most + 30 {
        let connection = rig.connect();
        connection.send(3, &join);
        connection.send(9, &request);
        open.push(connection);
    }
    let begun = Instant::now();
    while open.len() > most {
        assert!(begun.elapsed() < TIMEOUT, "{} are open", open.len());
        open.retain(|connection: &Connection| !connection.is_ended(Duration::from_millis(1)));
    }
    assert!(open.len() > most / 2, "only {} of {most} are left", open.len());
    rig.connect().produce(0, 100, 30_000);
    for connection in &small {
        connection.receive::<FetchRequest, _>(BY_NAME, |response| {
            let records = response.topics.iter().any(
                |item| matches!(item, Item::Partition(partition) if !partition.records.is_empty()),
            );
            assert!(records, "{response:?}");
        });
    }
}

/// Produces `partitions` of a topic without waiting for the answer; `false` at the end.
fn try_produce(link: &Connection, topic: &str, partitions: &[PartitionProduceData]) -> bool {
    let topics =
        [Topic { name: topic.into(), topic_id: TopicId::NONE, partitions: partitions.len() }];
    let topics = Grouped::Values { topics: &topics, partitions };
    let request = ProduceRequest { acks: -1, timeout_ms: 60_000, topics, ..Default::default() };
    link.try_send(BY_NAME, &request)
}

/// Each of 32 requests kept a hundred bytes and more for each 6 of its own.
#[test]
fn answers_of_many_partitions_that_nobody_takes_are_bounded() {
    const MANY: usize = 500;
    let rig = Rig::start();
    let link = rig.connect();
    let index = |index| PartitionProduceData { index, records: Chain::new() };
    let partitions: Vec<_> = (0..100_000).map(index).collect();
    assert_eq!(partitions.len(), PARTITIONS_MAX);
    // Many more than are open at a time and what the sockets' buffers take besides. Were answers
    // only held back, none would be read any more, and to send one would fail as too late.
    let sent = (0..MANY).take_while(|_| try_produce(&link, "nowhere", &partitions)).count();
    assert!(sent < MANY, "all that was read is held");
}

/// A batch of some dozen bytes can have a thousand records at fault: all were kept, of each batch
/// of a request, and 7 MB of such batches took gigabytes.
#[test]
fn the_records_that_an_answer_names_are_bounded() {
    const BATCHES: usize = 100;
    let rig = Rig::start();
    rig.create("compacted", &[("cleanup.policy", "compact")]);
    let options = BatchOptions { codec: Codec::Gzip, ..BatchOptions::default() };
    let keyless = Slice::copy_of(&batch_with(&[None; RECORD_ERRORS_MAX], &options));
    let partitions = vec![PartitionProduceData { index: 0, records: keyless.into() }; BATCHES];
    let link = rig.connect();
    assert!(try_produce(&link, "compacted", &partitions));
    let named = link.receive::<ProduceRequest, _>(BY_NAME, |response| {
        let answers = response.topics.iter().filter_map(|item| match item {
            Item::Partition(answer) => Some(answer),
            Item::Topic(_) => None,
        });
        let named = answers.map(|answer| {
            assert_eq!(answer.error_code, ErrorCode::InvalidRecord);
            assert!(answer.error_message.is_some(), "{answer:?}");
            answer.record_errors.len()
        });
        named.collect::<Vec<_>>()
    });
    let whole = RECORDS_NAMED_PER_PRODUCE / RECORD_ERRORS_MAX;
    assert_eq!(named.len(), BATCHES);
    assert!(named[..whole].iter().all(|count| *count == RECORD_ERRORS_MAX), "{named:?}");
    assert!(named[whole..].iter().all(|count| *count == 0), "{named:?}");
}

/// The settings of a topic take 6 KB: those of 65,536, named in less than 1 MB, took 400 MB.
#[test]
fn the_settings_that_are_told_of_new_topics_are_bounded() {
    /// Less than the settings of a topic take.
    const SETTINGS_BYTES: usize = 4 << 10;
    const MANY: usize = DESCRIBED_BYTES_MAX / SETTINGS_BYTES;
    let rig = Rig::start();
    let mut request = CreateTopicsRequest::default();
    request.topics = (0..MANY).map(|number| creatable(&format!("t{number}"), 1)).collect();
    request.validate_only = true;
    request.timeout_ms = 600_000;
    let told = rig.connect().call(7, &request, |answer| {
        let told = answer.topics.iter().map(|topic| {
            assert_eq!(topic.error_code, 0);
            (topic.configs.as_ref().map(Vec::len), topic.topic_config_error_code)
        });
        told.collect::<Vec<_>>()
    });
    let all = TOPIC_DEFINITIONS.len();
    let whole = told.iter().take_while(|told| **told == (Some(all), 0)).count();
    assert!((1..MANY).contains(&whole), "{whole} of {MANY}");
    let invalid = ErrorCode::InvalidRequest.code();
    assert!(told[whole..].iter().all(|told| *told == (None, invalid)), "{:?}", told[whole]);
}

/// Bytes that no codec makes shorter.
fn noise(bytes: usize) -> Vec<u8> {
    let mut state = 0x005e_ed0f_a11e_71c5_u64;
    let next = |_| {
        state ^= state << 13;
        state ^= state >> 7;
        state ^= state << 17;
        state.to_le_bytes()[0]
    };
    (0..bytes).map(next).collect()
}

/// The errors of the batches of the request sent last.
fn errors(link: &Connection) -> Vec<ErrorCode> {
    link.receive::<ProduceRequest, _>(BY_NAME, |response| {
        let items = response.topics.iter();
        let codes = items.filter_map(|item| match item {
            Item::Partition(answer) => Some(answer.error_code),
            Item::Topic(_) => None,
        });
        codes.collect()
    })
}

/// Two that are more than the bound together: the unit tests of connections show that it holds, and
/// this one what clients see of it.
#[test]
fn requests_that_exceed_the_memory_together_take_turns() {
    send_two_long_requests("lz4");
}

/// The slow codec makes it likely that the second request arrives during the first.
#[test]
#[ignore = "long: compresses more than 100 MB with gzip"]
fn a_long_request_waits_while_another_is_compressed() {
    send_two_long_requests("gzip");
}

fn send_two_long_requests(codec: &str) {
    const BATCH_BYTES: usize = 1_000_000;
    let rig = Rig::start();
    rig.create("packed", &[("compression.type", codec)]);
    let first = rig.connect();
    let _other_shard = rig.connect();
    let second = rig.connect();
    // Two of these are more than the bound.
    let count = BEGUN_BYTES_PER_SHARD / BATCH_BYTES / 2 + 5;
    let records = Chain::from(Slice::copy_of(&batch_of(&noise(BATCH_BYTES))));
    let partitions = vec![PartitionProduceData { index: 0, records }; count];
    let sent = [&first, &second].map(|link| try_produce(link, "packed", &partitions));
    assert_eq!(sent, [true; 2]);
    for link in [&first, &second] {
        assert_eq!(errors(link), vec![ErrorCode::None; count]);
    }
}

/// A batch longer than all buffers waited for memory that never came, and its partition behind it.
#[test]
fn a_batch_that_would_take_the_buffers_is_too_large_whatever_its_topic_says() {
    const BUFFERS_BYTES: usize = 64 << 20;
    let rig = Rig::start();
    rig.create("wide", &[("max.message.bytes", "104857600")]);
    let link = rig.connect();
    let one = |bytes| {
        let topic = Topic { name: "wide".into(), topic_id: TopicId::NONE, partitions: 1 };
        link.produce_to(BY_NAME, topic, 0, bytes, 30_000).0
    };
    assert_eq!(one(BUFFERS_BYTES + 1), ErrorCode::MessageTooLarge);
    assert_eq!(one(BUFFERS_BYTES / 2), ErrorCode::MessageTooLarge);
    assert_eq!(one(BUFFERS_BYTES / 4), ErrorCode::None);
}
