//! What a Fetch brings and when, over partitions of several shards.

use std::time::{Duration, Instant};

use millrace_engine::{batch::Header, io::buf::Chain, types::TopicId};
use millrace_net::wire::{
    ErrorCode, Grouped, Item, Topic,
    fetch::{FetchPartition, FetchRequest, PartitionData},
};

use crate::rig::{BY_NAME, Connection, Rig, batch};
use crate::speed;

/// A Fetch of "orders".
struct Fetch<'a> {
    /// Partition, first offset, most bytes of it.
    partitions: &'a [(i32, i64, i32)],
    /// Most bytes of all.
    max_bytes: i32,
    /// Bytes to wait for.
    min_bytes: i32,
}

impl Fetch<'_> {
    /// Sends it.
    fn send(&self, connection: &Connection) {
        let partitions: Vec<_> = self
            .partitions
            .iter()
            .map(|(index, offset, bytes)| FetchPartition::new(*index, *offset, *bytes))
            .collect();
        let count = partitions.len();
        let topics = Grouped::Values { topics: &[topic("orders", count)], partitions: &partitions };
        send(connection, topics, self.max_bytes, self.min_bytes);
    }

    /// Bytes of whole batches, and their number, of each partition of the answer.
    fn receive(connection: &Connection) -> Vec<(usize, usize)> {
        receive(connection, |partition| {
            assert_eq!(partition.error_code, ErrorCode::None);
            assert!(partition.high_watermark >= 0);
            (partition.records.len(), whole_batches(&partition.records))
        })
    }

    /// Sends it and waits for the answer.
    fn call(&self, connection: &Connection) -> Vec<(usize, usize)> {
        self.send(connection);
        Self::receive(connection)
    }
}

fn topic(name: &str, partitions: usize) -> Topic<'_> {
    Topic { name: name.into(), topic_id: TopicId::NONE, partitions }
}

/// Sends a Fetch that waits longer than anybody waits for an answer here.
fn send(
    connection: &Connection,
    topics: Grouped<'_, FetchPartition>,
    max_bytes: i32,
    min_bytes: i32,
) {
    let request =
        FetchRequest { max_wait_ms: 3_600_000, min_bytes, max_bytes, topics, ..Default::default() };
    connection.send(BY_NAME, &request);
}

/// What `take` makes of each partition of the answer.
fn receive<T>(connection: &Connection, take: impl Fn(PartitionData<'_>) -> T) -> Vec<T> {
    connection.receive::<FetchRequest<'_>, _>(BY_NAME, |response| {
        let partitions = response.topics.iter().filter_map(|item| match item {
            Item::Partition(partition) => Some(partition),
            Item::Topic(_) => None,
        });
        partitions.map(take).collect()
    })
}

fn whole_batches(records: &Chain) -> usize {
    let (mut at, mut count) = (0, 0);
    while at < records.len() {
        at += Header::from_chain(records, at).expect("whole batches").size_bytes();
        count += 1;
    }
    assert_eq!(at, records.len(), "whole batches");
    count
}

#[test]
fn an_answer_keeps_to_its_bytes_whoever_owns_the_partitions() {
    let rig = Rig::start();
    let connection = rig.connect();
    let size = batch(10_000).len();
    let limit = |batches: usize, more: usize| i32::try_from(batches * size + more).expect("small");
    for partition in 0..4 {
        for _ in 0..5 {
            assert_eq!(connection.produce(partition, 10_000, 30_000).0, ErrorCode::None);
        }
    }
    // Per partition, in all, and the batches that are to come of each partition, in order.
    let cases = [
        (limit(9, 0), limit(2, 500), [2, 0, 0, 0]),
        (limit(2, 500), limit(3, 500), [2, 1, 0, 0]),
        (limit(1, 0), limit(3, 0), [1, 1, 1, 0]),
        (limit(9, 0), limit(7, 0), [5, 2, 0, 0]),
        (limit(9, 0), limit(99, 0), [5, 5, 5, 5]),
        (limit(9, 0), 1, [1, 0, 0, 0]),
        (1, limit(99, 0), [1, 0, 0, 0]),
        (0, limit(99, 0), [1, 0, 0, 0]),
        (limit(9, 0), 0, [1, 0, 0, 0]),
    ];
    for first in 0..4 {
        for (each, all, expected) in cases {
            let order: Vec<_> = (0..4).map(|n| ((first + n) % 4, 0, each)).collect();
            let fetch = Fetch { partitions: &order, max_bytes: all, min_bytes: 1 };
            let answer = fetch.call(&connection);
            let batches: Vec<usize> = answer.iter().map(|(_, batches)| *batches).collect();
            assert_eq!(batches, expected, "from {first}, {each} each, {all} in all");
            // A partition that has nothing new leaves its share to the others.
            let mut order = order;
            order[0].1 = 5;
            let fetch = Fetch { partitions: &order, max_bytes: all, min_bytes: 1 };
            let answer = fetch.call(&connection);
            let total: usize = answer.iter().map(|(bytes, _)| bytes).sum();
            assert!(total <= size || i32::try_from(total).expect("small") <= all);
            assert!(answer[0] == (0, 0) && answer[1].1 > 0, "{answer:?}");
        }
    }
}

/// Partitions that had one batch each, all longer than the limit, came together: a client that
/// asked for little got megabytes.
#[test]
fn only_the_first_batch_may_exceed_the_bytes_of_its_partition() {
    let rig = Rig::start();
    let connection = rig.connect();
    let (long, short) = (batch(10_000).len(), batch(100).len());
    for (partition, bytes) in [(1, 10_000), (1, 100), (2, 10_000), (3, 100), (3, 10_000)] {
        assert_eq!(connection.produce(partition, bytes, 30_000).0, ErrorCode::None);
    }
    let each = i32::try_from(2 * short).expect("small");
    let fetch = |order: [i32; 4]| {
        let partitions = order.map(|index| (index, 0, each));
        Fetch { partitions: &partitions, max_bytes: 1 << 20, min_bytes: 1 }.call(&connection)
    };
    let (none, one_long, one_short) = ((0, 0), (long, 1), (short, 1));
    // The first with records, not the first asked for.
    assert_eq!(fetch([0, 1, 2, 3]), [none, one_long, none, one_short]);
    assert_eq!(fetch([0, 2, 1, 3]), [none, one_long, none, one_short]);
    // What fits into its own bytes uses the exception up as well.
    assert_eq!(fetch([3, 2, 1, 0]), [one_short, none, none, none]);
    assert_eq!(fetch([3, 0, 1, 2]), [one_short, none, none, none]);
}

#[test]
fn who_names_the_epoch_of_a_leader_is_told_where_it_is_another() {
    let rig = Rig::start();
    let connection = rig.connect();
    assert_eq!(connection.produce(0, 10, 30_000).0, ErrorCode::None);
    let fetch = |current_leader_epoch| {
        let partition = FetchPartition::new(0, 0, 1 << 20);
        let partitions = [FetchPartition { current_leader_epoch, ..partition }];
        let topics = Grouped::Values { topics: &[topic("orders", 1)], partitions: &partitions };
        send(&connection, topics, 1 << 20, 1);
        receive_of(&connection)
    };
    let read = (ErrorCode::None, batch(10).len());
    // No number below 0 names one.
    for (epoch, expected) in
        [(0, read), (1, (ErrorCode::UnknownLeaderEpoch, 0)), (-1, read), (-2, read)]
    {
        assert_eq!(fetch(epoch), [expected], "epoch {epoch}");
    }
}

/// A client's limit is its own; the broker's holds for every client.
#[test]
fn no_client_gets_more_than_the_broker_allows() {
    const BATCHES: usize = 3;
    let size = batch(10_000).len();
    let setting = format!("fetch.max.bytes={}", BATCHES * size + size / 2);
    let rig = Rig::start_with(&[&setting]);
    let connection = rig.connect();
    for partition in [0, 0, 1, 1, 2, 2] {
        assert_eq!(connection.produce(partition, 10_000, 30_000).0, ErrorCode::None);
    }
    let all = [0, 1, 2].map(|index| (index, 0, i32::MAX));
    for min_bytes in [1, i32::MAX] {
        let fetch = Fetch { partitions: &all, max_bytes: i32::MAX, min_bytes };
        assert_eq!(fetch.call(&connection), [(2 * size, 2), (size, 1), (0, 0)]);
    }
    connection.produce(3, 50_000, 30_000);
    let longer = [(3, 0, i32::MAX), (0, 0, i32::MAX)];
    let fetch = Fetch { partitions: &longer, max_bytes: i32::MAX, min_bytes: 1 };
    assert_eq!(fetch.call(&connection), [(batch(50_000).len(), 1), (0, 0)]);
}

#[test]
fn a_fetch_waits_until_its_bytes_are_there_on_all_shards() {
    let rig = Rig::start();
    let (reader, writer) = (rig.connect(), rig.connect());
    let size = batch(1_000).len();
    let all = [(0, 0, 1 << 20), (1, 0, 1 << 20), (2, 0, 1 << 20), (3, 0, 1 << 20)];
    let min_bytes = i32::try_from(10 * size).expect("small");
    Fetch { partitions: &all, max_bytes: 1 << 20, min_bytes }.send(&reader);
    for n in 0..10 {
        assert_eq!(writer.produce(n % 4, 1_000, 30_000).0, ErrorCode::None);
    }
    let answer = Fetch::receive(&reader);
    let total: usize = answer.iter().map(|(bytes, _)| bytes).sum();
    assert_eq!(total, 10 * size, "it came with the last batch, not before: {answer:?}");
    // What was there already counts as well.
    let again = Fetch { partitions: &all, max_bytes: 1 << 20, min_bytes };
    assert_eq!(again.call(&reader), answer);
    // As in Kafka, what is due is not judged again by the whole batches that it comes to.
    let half = i32::try_from(size + size / 2).expect("small");
    let capped = [(0, 0, half)];
    let capped = Fetch { partitions: &capped, max_bytes: 1 << 20, min_bytes: half };
    assert_eq!(capped.call(&reader), [(size, 1)]);
}

/// Sends a Fetch from offset 0 of these partitions, each of the topic of that name.
fn send_to(connection: &Connection, named: &[(&str, i32)], min_bytes: i32) {
    let topics: Vec<_> = named.iter().map(|(name, _)| topic(name, 1)).collect();
    let partitions: Vec<_> =
        named.iter().map(|(_, index)| FetchPartition::new(*index, 0, 1 << 20)).collect();
    let topics = Grouped::Values { topics: &topics, partitions: &partitions };
    send(connection, topics, 1 << 20, min_bytes);
}

/// Error and bytes of each partition of the answer.
fn receive_of(connection: &Connection) -> Vec<(ErrorCode, usize)> {
    receive(connection, |partition| (partition.error_code, partition.records.len()))
}

/// A consumer of a topic that was deleted asked for it as fast as it was answered.
#[test]
fn a_partition_that_nobody_knows_ends_no_wait_for_the_others() {
    let rig = Rig::start();
    let (reader, writer) = (rig.connect(), rig.connect());
    let size = batch(1_000).len();
    let unknown = (ErrorCode::UnknownTopicOrPartition, 0);
    for (at, min_bytes) in [(2, 1), (3, 2)] {
        send_to(&reader, &[("none", 0), ("orders", at), ("orders", 4)], min_bytes);
        assert_eq!(writer.produce(at, 1_000, 30_000).0, ErrorCode::None);
        assert_eq!(receive_of(&reader), [unknown, (ErrorCode::None, size), unknown]);
    }
    send_to(&reader, &[("none", 0), ("orders", 4)], 1);
    assert_eq!(receive_of(&reader), [unknown; 2], "there is nothing to wait for");
}

#[test]
fn a_partition_that_fails_or_goes_away_ends_the_wait_for_all() {
    let mut rig = Rig::start();
    rig.create("brief", &[]);
    rig.restart(|data| {
        std::fs::write(data.join("orders-0/partition.metadata"), "none").expect("it is there");
    });
    let reader = rig.connect();
    for min_bytes in [1, 2] {
        send_to(&reader, &[("orders", 3), ("orders", 0), ("orders", 2)], min_bytes);
        let damaged = (ErrorCode::CorruptMessage, 0);
        assert_eq!(receive_of(&reader), [(ErrorCode::None, 0), damaged, (ErrorCode::None, 0)]);
    }
    send_to(&reader, &[("orders", 3), ("brief", 0)], 1);
    rig.delete("brief");
    let gone = (ErrorCode::NotLeaderOrFollower, 0);
    assert_eq!(receive_of(&reader), [(ErrorCode::None, 0), gone]);
}

/// Partitions of another shard may be asked for one at a time, and each time answers were prepared
/// for all that were left: a request of 3 MB kept a shard busy for minutes.
#[test]
fn a_fetch_of_many_partitions_takes_time_for_each_once() {
    // Each hop waits for a CPU, so the full request takes minutes on a busy host.
    let many = if speed::is_checked() { 30_000 } else { 300 };
    let rig = Rig::start();
    let connection = rig.connect();
    // One of the two is on the other shard. There is nothing in them, and each may fill the answer.
    let partitions = [(0, 0, i32::MAX), (1, 0, i32::MAX)].repeat(many);
    let begun = Instant::now();
    let fetch = Fetch { partitions: &partitions, max_bytes: 1 << 20, min_bytes: 0 };
    assert_eq!(fetch.call(&connection), vec![(0, 0); 2 * many]);
    assert!(
        begun.elapsed() < speed::limit(Duration::from_secs(10)),
        "it took {:?}",
        begun.elapsed()
    );
}
