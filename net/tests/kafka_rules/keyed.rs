//! Produce requests with many small batches, as a producer with keys sends them.

use millrace_engine::{
    io::buf::{Chain, Slice},
    types::TopicId,
};
use millrace_net::wire::{
    ErrorCode, Grouped, Item, Topic,
    produce::{PartitionProduceData, ProduceRequest},
};

use crate::rig::{BY_NAME, Connection, Rig, batch};

/// Sends the batches to the four partitions in turn.
fn send(connection: &Connection, acks: i16, batches: &[Vec<u8>]) {
    let data = |(index, batch): (i32, &Vec<u8>)| PartitionProduceData {
        index,
        records: Chain::from(Slice::copy_of(batch)),
    };
    let partitions: Vec<_> = (0..4).cycle().zip(batches).map(data).collect();
    let name = "orders".into();
    let topics = [Topic { name, topic_id: TopicId::NONE, partitions: partitions.len() }];
    let topics = Grouped::Values { topics: &topics, partitions: &partitions };
    let request = ProduceRequest { acks, timeout_ms: 100_000, topics, ..ProduceRequest::default() };
    connection.send(BY_NAME, &request);
}

#[test]
fn the_batches_for_one_shard_travel_as_one_message_and_so_do_their_results() {
    const REQUESTS: u64 = 10;
    // Both runs ask one partition of each shard for a response, which shows that all have arrived.
    let hops = |batches: usize| {
        let mut rig = Rig::start();
        let connection = rig.connect();
        for _ in 0..REQUESTS {
            if batches > 0 {
                // Without acknowledgements, no result depends on the speed of the disk.
                send(&connection, 0, &vec![batch(100); batches]);
            }
            for partition in [0, 1] {
                assert_eq!(connection.produce(partition, 100, 100_000).0, ErrorCode::None);
            }
        }
        rig.stop()
    };
    let (with, without) = (hops(16), hops(0));
    assert!((without + REQUESTS..=without + 2 * REQUESTS).contains(&with), "{with} {without}");
}

#[test]
fn each_batch_of_a_wide_request_keeps_its_place_and_gets_its_own_result() {
    let (rig, mut next_offsets) = (Rig::start(), [0; 4]);
    let connection = rig.connect();
    let is_corrupt = |place: usize| place % 37 == 5;
    let make = |place: usize| {
        let mut bytes = batch([10, 10, 3_000, 10, 70_000, 10, 10][place % 7]);
        bytes[40] ^= u8::from(is_corrupt(place));
        bytes
    };
    for count in [2, 17, 130, 600] {
        send(&connection, -1, &Vec::from_iter((0..count).map(make)));
        let results = connection.receive::<ProduceRequest<'_>, _>(BY_NAME, |response| {
            Vec::from_iter(response.topics.iter().filter_map(|item| match item {
                Item::Partition(it) => Some((it.error_code, it.base_offset)),
                Item::Topic(_) => None,
            }))
        });
        assert_eq!(results.len(), count);
        for (place, result) in results.into_iter().enumerate() {
            let next = &mut next_offsets[place % 4];
            if is_corrupt(place) {
                assert_eq!(result.0, ErrorCode::CorruptMessage, "{place} of {count}");
            } else {
                assert_eq!(result, (ErrorCode::None, *next), "{place} of {count}");
                *next += 1;
            }
        }
    }
}
