//! Records, and who writes them.

use millrace_engine::io::buf::{Chain, Slice};
use millrace_net::wire::{
    ApiKey, ErrorCode, Grouped, Item,
    fetch::{FetchPartition, FetchRequest},
    produce::{PartitionProduceData, ProduceRequest},
    typed::{
        delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic},
        describe_producers::{DescribeProducersRequest, request::TopicRequest},
        init_producer_id::InitProducerIdRequest,
        list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic},
        offset_for_leader_epoch::{
            OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
        },
    },
};

use super::{Exchange, Stage, filled, read, stage::RECORDS, whole_or_parts};
use crate::wire::one_record_batch;

pub(super) const EXCHANGES: &[Exchange] = &[
    Exchange {
        key: ApiKey::Produce,
        request: produce,
        codes: |answer, version| {
            read::<ProduceRequest<'_>>(answer, version, |answer| {
                let codes = answer.topics.iter().filter_map(|item| match item {
                    Item::Partition(partition) => Some(partition.error_code.code()),
                    Item::Topic(_) => None,
                });
                codes.collect()
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::Fetch,
        request: fetch,
        codes: |answer, version| {
            read::<FetchRequest<'_>>(answer, version, |answer| {
                let codes = answer.topics.iter().filter_map(|item| match item {
                    Item::Partition(partition) => {
                        let code = partition.error_code.code();
                        // There are records, so one that brings none says nothing.
                        (code != 0 || !partition.records.is_empty()).then_some(code)
                    }
                    Item::Topic(_) => None,
                });
                whole_or_parts(answer.error_code.code(), codes)
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::ListOffsets,
        request: list_offsets,
        codes: |answer, version| {
            read::<ListOffsetsRequest>(answer, version, |answer| {
                let partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
                partitions.map(|partition| partition.error_code).collect()
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::DeleteRecords,
        request: delete_records,
        codes: |answer, version| {
            read::<DeleteRecordsRequest>(answer, version, |answer| {
                let partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
                partitions.map(|partition| partition.error_code).collect()
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::InitProducerId,
        request: init_producer_id,
        codes: |answer, version| {
            read::<InitProducerIdRequest>(answer, version, |answer| vec![answer.error_code])
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::OffsetForLeaderEpoch,
        request: offset_for_leader_epoch,
        codes: |answer, version| {
            read::<OffsetForLeaderEpochRequest>(answer, version, |answer| {
                let partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
                partitions.map(|partition| partition.error_code).collect()
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::DescribeProducers,
        request: describe_producers,
        codes: |answer, version| {
            read::<DescribeProducersRequest>(answer, version, |answer| {
                let partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
                partitions.map(|partition| partition.error_code).collect()
            })
        },
        expected: ErrorCode::None,
    },
];

fn produce(stage: &mut Stage, version: i16) -> Vec<u8> {
    let records = Chain::from(Slice::copy_of(&one_record_batch(b"value")));
    let partitions = [PartitionProduceData { index: 0, records }];
    let topics = [stage.records(1)];
    let topics = Grouped::Values { topics: &topics, partitions: &partitions };
    let request =
        ProduceRequest { acks: -1, timeout_ms: 30_000, topics, ..ProduceRequest::default() };
    stage.frame(version, &request)
}

fn fetch(stage: &mut Stage, version: i16) -> Vec<u8> {
    let (topics, partitions) = ([stage.records(1)], [FetchPartition::new(0, 0, 4_096)]);
    let topics = Grouped::Values { topics: &topics, partitions: &partitions };
    let request = FetchRequest { max_wait_ms: 10, min_bytes: 1, topics, ..FetchRequest::default() };
    stage.frame(version, &request)
}

fn list_offsets(stage: &mut Stage, version: i16) -> Vec<u8> {
    // By time, which is looked for within a batch.
    let partition = filled!(ListOffsetsPartition { partition_index: 0, timestamp: 1 });
    let topic = filled!(ListOffsetsTopic { name: RECORDS.into(), partitions: vec![partition] });
    let request = filled!(ListOffsetsRequest { replica_id: -1, topics: vec![topic] });
    stage.frame(version, &request)
}

/// All that partition 1 has, which is one record at least.
fn delete_records(stage: &mut Stage, version: i16) -> Vec<u8> {
    let _ = stage.link.produce(RECORDS, 1, b"value");
    let partition = filled!(DeleteRecordsPartition { partition_index: 1, offset: -1 });
    let topic = filled!(DeleteRecordsTopic { name: RECORDS.into(), partitions: vec![partition] });
    let request = filled!(DeleteRecordsRequest { topics: vec![topic], timeout_ms: 30_000 });
    stage.frame(version, &request)
}

fn init_producer_id(stage: &mut Stage, version: i16) -> Vec<u8> {
    let request =
        filled!(InitProducerIdRequest { transactional_id: None, transaction_timeout_ms: i32::MAX });
    stage.frame(version, &request)
}

fn offset_for_leader_epoch(stage: &mut Stage, version: i16) -> Vec<u8> {
    let partition = filled!(OffsetForLeaderPartition { partition: 0, leader_epoch: 0 });
    let topic =
        filled!(OffsetForLeaderTopic { topic: RECORDS.into(), partitions: vec![partition] });
    let request = filled!(OffsetForLeaderEpochRequest { topics: vec![topic] });
    stage.frame(version, &request)
}

fn describe_producers(stage: &mut Stage, version: i16) -> Vec<u8> {
    let topic = filled!(TopicRequest { name: RECORDS.into(), partition_indexes: vec![0] });
    let request = filled!(DescribeProducersRequest { topics: vec![topic] });
    stage.frame(version, &request)
}
