//! A transactional producer that sends each request by hand, in either protocol version (KIP-890).

use std::{
    thread,
    time::{Duration, Instant},
};

use millrace_engine::{
    batch::BatchOptions,
    io::buf::{Chain, Slice},
    types::{ProducerId, TopicId},
};
use millrace_net::wire::{
    ErrorCode, Grouped, Item, Topic,
    produce::{PartitionProduceData, ProduceRequest},
    typed::{
        add_offsets_to_txn::AddOffsetsToTxnRequest,
        add_partitions_to_txn::{AddPartitionsToTxnRequest, request::AddPartitionsToTxnTopic},
        describe_transactions::DescribeTransactionsRequest,
        end_txn::EndTxnRequest,
        init_producer_id::InitProducerIdRequest,
        txn_offset_commit::{
            TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
        },
    },
};

use crate::{produce::batch_with, rig::Connection, speed::TIMEOUT};

/// The transactional ID of every producer here.
const NAME: &str = "writer";

/// The group whose offsets they commit.
pub(crate) const GROUP: &str = "readers";

/// A version of the transaction protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// The client adds partitions itself, and keeps its epoch.
    First,
    /// The broker adds partitions, and every transaction has a new epoch.
    Second,
}

/// What a client knows of itself. An old copy sends late requests.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Producer {
    pub id: i64,
    pub epoch: i16,
    protocol: Protocol,
}

/// Repeats `attempt` until it has a result.
pub(crate) fn eventually<T>(what: &str, mut attempt: impl FnMut() -> Option<T>) -> T {
    let started = Instant::now();
    loop {
        if let Some(result) = attempt() {
            return result;
        }
        assert!(started.elapsed() < TIMEOUT, "timed out waiting for {what}");
        thread::sleep(Duration::from_millis(2));
    }
}

/// The state of the transactional ID, once no marker is being written.
pub(crate) fn settled_state(link: &Connection) -> String {
    let mut request = DescribeTransactionsRequest::default();
    request.transactional_ids = vec![NAME.into()];
    eventually("the markers", || {
        link.call(0, &request, |response| {
            let found = &response.transaction_states[0];
            let state = found.transaction_state.to_string();
            (found.error_code == 0 && !state.starts_with("Prepare")).then_some(state)
        })
    })
}

impl Producer {
    /// A new instance of the producer, whose transactions do not time out during a test.
    pub(crate) fn start(link: &Connection, protocol: Protocol) -> Self {
        Self::start_with_timeout(link, protocol, 900_000)
    }

    /// A new instance with this transaction timeout.
    pub(crate) fn start_with_timeout(
        link: &Connection,
        protocol: Protocol,
        timeout_ms: i32,
    ) -> Self {
        let mut request = InitProducerIdRequest::default();
        request.transactional_id = Some(NAME.into());
        request.transaction_timeout_ms = timeout_ms;
        eventually("a producer ID", || {
            link.call(5, &request, |response| match ErrorCode::from_i16(response.error_code) {
                ErrorCode::None => Some(Self {
                    id: response.producer_id,
                    epoch: response.producer_epoch,
                    protocol,
                }),
                ErrorCode::CoordinatorLoadInProgress | ErrorCode::ConcurrentTransactions => None,
                error => panic!("InitProducerId: {error}"),
            })
        })
    }

    /// The request version that selects the protocol, given the first that selects the second.
    fn version(&self, second: i16) -> i16 {
        second - i16::from(self.protocol == Protocol::First)
    }

    /// AddPartitionsToTxn for a partition of "orders".
    pub(crate) fn add(&self, link: &Connection, partition: i32) -> ErrorCode {
        let mut topic = AddPartitionsToTxnTopic::default();
        (topic.name, topic.partitions) = ("orders".into(), vec![partition]);
        let mut request = AddPartitionsToTxnRequest::default();
        request.v3_and_below_transactional_id = NAME.into();
        request.v3_and_below_producer_id = self.id;
        request.v3_and_below_producer_epoch = self.epoch;
        request.v3_and_below_topics = vec![topic];
        link.call(3, &request, |response| {
            let partition = &response.results_by_topic_v3_and_below[0].results_by_partition[0];
            ErrorCode::from_i16(partition.partition_error_code)
        })
    }

    /// Produce of one transactional record to a partition of "orders".
    pub(crate) fn produce(&self, link: &Connection, partition: i32, sequence: i32) -> ErrorCode {
        let options = BatchOptions {
            producer_id: ProducerId(self.id),
            producer_epoch: self.epoch,
            base_sequence: sequence,
            transactional: true,
            ..BatchOptions::default()
        };
        let records = Chain::from(Slice::copy_of(&batch_with(&[None], &options)));
        let partitions = [PartitionProduceData { index: partition, records }];
        let topics = [Topic { name: "orders".into(), topic_id: TopicId::NONE, partitions: 1 }];
        let request = ProduceRequest {
            transactional_id: Some(NAME.into()),
            acks: -1,
            timeout_ms: 30_000,
            topics: Grouped::Values { topics: &topics, partitions: &partitions },
        };
        link.call(self.version(12), &request, |response| match response.topics.iter().nth(1) {
            Some(Item::Partition(partition)) => partition.error_code,
            _ => panic!("one topic and one partition: {response:?}"),
        })
    }

    /// Writes a record as a client does, which must succeed.
    pub(crate) fn write(&self, link: &Connection, partition: i32, sequence: i32) {
        if self.protocol == Protocol::First {
            assert_eq!(self.add(link, partition), ErrorCode::None);
        }
        assert_eq!(self.produce(link, partition, sequence), ErrorCode::None, "{self:?}");
    }

    /// TxnOffsetCommit for partition 0 of "orders".
    pub(crate) fn commit_offset(&self, link: &Connection, offset: i64) -> ErrorCode {
        let mut partition = TxnOffsetCommitRequestPartition::default();
        partition.committed_offset = offset;
        let mut topic = TxnOffsetCommitRequestTopic::default();
        (topic.name, topic.partitions) = ("orders".into(), vec![partition]);
        let mut request = TxnOffsetCommitRequest::default();
        (request.transactional_id, request.group_id) = (NAME.into(), GROUP.into());
        (request.producer_id, request.producer_epoch) = (self.id, self.epoch);
        request.topics = vec![topic];
        link.call(self.version(5), &request, |response| {
            ErrorCode::from_i16(response.topics[0].partitions[0].error_code)
        })
    }

    /// Commits an offset as a client does, which must succeed.
    pub(crate) fn send_offset(&self, link: &Connection, offset: i64) {
        if self.protocol == Protocol::First {
            let mut request = AddOffsetsToTxnRequest::default();
            (request.transactional_id, request.group_id) = (NAME.into(), GROUP.into());
            (request.producer_id, request.producer_epoch) = (self.id, self.epoch);
            assert_eq!(link.call(4, &request, |response| response.error_code), 0);
        }
        assert_eq!(self.commit_offset(link, offset), ErrorCode::None, "{self:?}");
    }

    /// EndTxn. Returns the producer of the next transaction without waiting for the markers.
    pub(crate) fn end(&self, link: &Connection, commit: bool) -> Result<Self, ErrorCode> {
        let mut request = EndTxnRequest::default();
        (request.transactional_id, request.committed) = (NAME.into(), commit);
        (request.producer_id, request.producer_epoch) = (self.id, self.epoch);
        link.call(self.version(5), &request, |response| {
            match (ErrorCode::from_i16(response.error_code), self.protocol) {
                (ErrorCode::None, Protocol::First) => Ok(*self),
                (ErrorCode::None, Protocol::Second) => {
                    Ok(Self { id: response.producer_id, epoch: response.producer_epoch, ..*self })
                }
                (error, _) => Err(error),
            }
        })
    }

    /// Ends the transaction, which must succeed, and waits for the markers.
    pub(crate) fn finish(&self, link: &Connection, commit: bool) -> Self {
        let next = self.end(link, commit).expect("the transaction ends");
        assert_eq!(settled_state(link), if commit { "CompleteCommit" } else { "CompleteAbort" });
        next
    }
}
