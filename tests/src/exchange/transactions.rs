//! Transactions. Each request has a producer of its own, which no earlier request has disturbed.

use millrace_engine::{
    batch::{BatchBuilder, BatchOptions, NewRecord},
    io::buf::{Chain, Slice},
    types::{ProducerId, TopicId},
};
use millrace_net::wire::{
    ApiKey, ErrorCode, Grouped, Topic,
    produce::{PartitionProduceData, ProduceRequest},
    typed::{
        add_offsets_to_txn::AddOffsetsToTxnRequest,
        add_partitions_to_txn::{AddPartitionsToTxnRequest, request::AddPartitionsToTxnTopic},
        describe_transactions::DescribeTransactionsRequest,
        end_txn::EndTxnRequest,
        find_coordinator::FindCoordinatorRequest,
        init_producer_id::InitProducerIdRequest,
        list_transactions::ListTransactionsRequest,
        txn_offset_commit::{
            TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
        },
        write_txn_markers::{WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest},
    },
};

use super::{Exchange, Stage, filled, read};

/// The topic that gets the markers.
pub(super) const MARKED: &str = "marked";

/// The group whose offsets are committed.
const GROUP: &str = "transactional";

pub(super) const EXCHANGES: &[Exchange] = &[
    Exchange {
        key: ApiKey::AddPartitionsToTxn,
        request: |stage, version| {
            let request = Producer::start(stage).adding_partition();
            stage.frame(version, &request)
        },
        codes: |answer, version| {
            read::<AddPartitionsToTxnRequest>(answer, version, |answer| {
                let topics = answer.results_by_topic_v3_and_below.iter();
                let partitions = topics.flat_map(|topic| &topic.results_by_partition);
                partitions.map(|partition| partition.partition_error_code).collect()
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::AddOffsetsToTxn,
        request: |stage, version| {
            let request = Producer::start(stage).adding_group();
            stage.frame(version, &request)
        },
        codes: |answer, version| {
            read::<AddOffsetsToTxnRequest>(answer, version, |answer| vec![answer.error_code])
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::EndTxn,
        request: end_txn,
        codes: |answer, version| {
            read::<EndTxnRequest>(answer, version, |answer| vec![answer.error_code])
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::WriteTxnMarkers,
        request: write_txn_markers,
        codes: |answer, version| {
            read::<WriteTxnMarkersRequest>(answer, version, |answer| {
                let topics = answer.markers.iter().flat_map(|marker| &marker.topics);
                let partitions = topics.flat_map(|topic| &topic.partitions);
                partitions.map(|partition| partition.error_code).collect()
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::TxnOffsetCommit,
        request: txn_offset_commit,
        codes: |answer, version| {
            read::<TxnOffsetCommitRequest>(answer, version, |answer| {
                let partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
                partitions.map(|partition| partition.error_code).collect()
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::DescribeTransactions,
        request: |stage, version| {
            let names = vec![Producer::start(stage).name.into()];
            stage.frame(version, &filled!(DescribeTransactionsRequest { transactional_ids: names }))
        },
        codes: |answer, version| {
            read::<DescribeTransactionsRequest>(answer, version, |answer| {
                answer.transaction_states.iter().map(|state| state.error_code).collect()
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::ListTransactions,
        request: |stage, version| stage.frame(version, &ListTransactionsRequest::default()),
        codes: |answer, version| {
            read::<ListTransactionsRequest>(answer, version, |answer| vec![answer.error_code])
        },
        expected: ErrorCode::None,
    },
];

struct Producer {
    name: String,
    id: i64,
    epoch: i16,
}

impl Producer {
    /// Initializes a new transactional ID. A failure shows in the response to the next request.
    fn start(stage: &mut Stage) -> Self {
        let name = stage.new_name();
        let request = filled!(FindCoordinatorRequest { key: name.as_str().into(), key_type: 1 });
        stage.ask(3, &request, |_| ());
        let request = filled!(InitProducerIdRequest {
            transactional_id: Some(name.as_str().into()),
            transaction_timeout_ms: 600_000,
        });
        stage.ask(5, &request, |it| Self { name, id: it.producer_id, epoch: it.producer_epoch })
    }

    /// Opens a transaction with one record in a partition of [`MARKED`].
    fn write(&self, stage: &mut Stage, index: i32) {
        let options = BatchOptions {
            producer_id: ProducerId(self.id),
            producer_epoch: self.epoch,
            base_sequence: 0,
            transactional: true,
            ..BatchOptions::default()
        };
        let (mut builder, mut batch) = (BatchBuilder::new(), Vec::new());
        builder.push(&NewRecord::default()).expect("a small record");
        builder.finish(&options, &mut batch).expect("a small batch");
        let records = Chain::from(Slice::copy_of(&batch));
        let partitions = [PartitionProduceData { index, records }];
        let topics = [Topic { name: MARKED.into(), topic_id: TopicId::NONE, partitions: 1 }];
        let request = ProduceRequest {
            transactional_id: Some(self.name.as_str().into()),
            acks: -1,
            timeout_ms: 30_000,
            topics: Grouped::Values { topics: &topics, partitions: &partitions },
        };
        stage.ask(12, &request, |_| ());
    }

    fn adding_partition(&self) -> AddPartitionsToTxnRequest {
        let topic = filled!(AddPartitionsToTxnTopic { name: MARKED.into(), partitions: vec![0] });
        filled!(AddPartitionsToTxnRequest {
            v3_and_below_transactional_id: self.name.as_str().into(),
            v3_and_below_producer_id: self.id,
            v3_and_below_producer_epoch: self.epoch,
            v3_and_below_topics: vec![topic],
        })
    }

    fn adding_group(&self) -> AddOffsetsToTxnRequest {
        filled!(AddOffsetsToTxnRequest {
            transactional_id: self.name.as_str().into(),
            producer_id: self.id,
            producer_epoch: self.epoch,
            group_id: GROUP.into(),
        })
    }
}

fn end_txn(stage: &mut Stage, version: i16) -> Vec<u8> {
    let producer = Producer::start(stage);
    stage.ask(3, &producer.adding_partition(), |_| ());
    let request = filled!(EndTxnRequest {
        transactional_id: producer.name.into(),
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        committed: true,
    });
    stage.frame(version, &request)
}

/// An abort marker, as `kafka-transactions.sh abort` sends it.
fn write_txn_markers(stage: &mut Stage, version: i16) -> Vec<u8> {
    let producer = Producer::start(stage);
    producer.write(stage, 1);
    let topic = filled!(WritableTxnMarkerTopic { name: MARKED.into(), partition_indexes: vec![1] });
    let marker = filled!(WritableTxnMarker {
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        topics: vec![topic],
    });
    stage.frame(version, &filled!(WriteTxnMarkersRequest { markers: vec![marker] }))
}

fn txn_offset_commit(stage: &mut Stage, version: i16) -> Vec<u8> {
    let producer = Producer::start(stage);
    stage.ask(4, &producer.adding_group(), |_| ());
    let partition = filled!(TxnOffsetCommitRequestPartition { committed_offset: 1 });
    let topic =
        filled!(TxnOffsetCommitRequestTopic { name: MARKED.into(), partitions: vec![partition] });
    let request = filled!(TxnOffsetCommitRequest {
        transactional_id: producer.name.into(),
        group_id: GROUP.into(),
        producer_id: producer.id,
        producer_epoch: producer.epoch,
        topics: vec![topic],
    });
    stage.frame(version, &request)
}
