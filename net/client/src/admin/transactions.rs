//! Transactions as coordinators and partitions see them, and ways to end them (KIP-664).

use std::{collections::BTreeMap, sync::Arc, time::Instant};

use millrace_base::types::lean::LeanSort;

use super::{
    Admin, Listing, checked,
    listing::Part,
    missing,
    records::{known_leader, leader_of},
};
use crate::{
    error::{ClientError, Result},
    group::{Coordinator, Partitions, by_topic},
    links::Links,
    transaction::init_producer_id,
    wire::{
        coverage,
        typed::{
            StrBytes,
            describe_producers::{self, DescribeProducersRequest, TopicRequest},
            describe_transactions::DescribeTransactionsRequest,
            list_transactions::ListTransactionsRequest,
            write_txn_markers::{
                WritableTxnMarker, WritableTxnMarkerTopic, WriteTxnMarkersRequest,
            },
        },
    },
};

/// The leaders of this topic coordinate the transactions.
const TRANSACTION_STATE_TOPIC: &str = "__transaction_state";

/// The most partitions that one DescribeProducers request names, as in Kafka's tool.
const PARTITIONS_PER_REQUEST: usize = 500;

/// Selects transactional IDs. The default selects all.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionFilter {
    /// Only these states, under Kafka's names, such as `Ongoing`.
    pub states: Vec<String>,
    /// Only these producer IDs.
    pub producer_ids: Vec<i64>,
    /// Only transactions that started more than this many ms ago.
    pub min_duration_ms: Option<i64>,
    /// Only IDs that match this regular expression as a whole.
    pub id_pattern: Option<String>,
}

/// One entry of a ListTransactions response.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionListing {
    /// The `transactional.id`.
    pub transactional_id: String,
    /// The node ID of its coordinator.
    pub coordinator: i32,
    /// Its current producer ID.
    pub producer_id: i64,
    /// Its state, under Kafka's names.
    pub state: String,
}

/// A transactional ID as its coordinator sees it.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct TransactionDescription {
    /// The `transactional.id`.
    pub transactional_id: String,
    /// The node ID of its coordinator.
    pub coordinator: i32,
    /// Its current producer ID.
    pub producer_id: i64,
    /// Its current producer epoch.
    pub producer_epoch: i16,
    /// Its state, under Kafka's names.
    pub state: String,
    /// Its `transaction.timeout.ms`.
    pub timeout_ms: i32,
    /// When its latest transaction started, in ms since the epoch.
    pub start_time_ms: Option<i64>,
    /// The partitions of that transaction that have no marker yet.
    pub partitions: Partitions,
}

/// An idempotent or transactional producer as one partition sees it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct ProducerState {
    /// The producer ID.
    pub producer_id: i64,
    /// The producer epoch.
    pub producer_epoch: i32,
    /// The sequence number of its last record, or -1.
    pub last_sequence: i32,
    /// The timestamp of its last write in ms since the epoch, or -1.
    pub last_timestamp_ms: i64,
    /// The coordinator epoch of its last marker, or -1.
    pub coordinator_epoch: i32,
    /// The first offset of its open transaction.
    pub transaction_start_offset: Option<i64>,
}

/// The producers of each partition, sorted by producer ID.
pub type PartitionProducers = BTreeMap<(Arc<str>, i32), Vec<ProducerState>>;

impl Admin {
    /// Lists the transactional IDs that `filter` selects, sorted by ID.
    ///
    /// # Errors
    /// If any coordinator is unavailable, because the list would be incomplete. `Invalid` for an
    /// unknown state.
    pub fn list_transactions(
        &mut self,
        filter: &TransactionFilter,
    ) -> Result<Vec<TransactionListing>> {
        self.list_available_transactions(filter)?.complete()
    }

    /// As [`Admin::list_transactions`], but at the timeout it returns the IDs of the available
    /// coordinators.
    ///
    /// # Errors
    /// If no broker responds or the request is rejected.
    pub fn list_available_transactions(
        &mut self,
        filter: &TransactionFilter,
    ) -> Result<Listing<TransactionListing>> {
        let mut listing = self
            .list_everywhere(TRANSACTION_STATE_TOPIC, |links, id, deadline| {
                transactions_at(links, id, filter, deadline)
            })?;
        listing
            .entries
            .lean_sort_by(|one, other| one.transactional_id.cmp(&other.transactional_id));
        listing.entries.dedup_by(|one, other| one.transactional_id == other.transactional_id);
        Ok(listing)
    }

    /// Like [`Admin::list_transactions`], for one broker.
    pub fn list_transactions_at(
        &mut self,
        coordinator: i32,
        filter: &TransactionFilter,
    ) -> Result<Vec<TransactionListing>> {
        Ok(self.call(|links, deadline| transactions_at(links, coordinator, filter, deadline))?.0)
    }

    /// Describes a transactional ID.
    ///
    /// # Errors
    /// The coordinator's error, which is `TRANSACTIONAL_ID_NOT_FOUND` for an unknown ID.
    pub fn describe_transaction(&mut self, id: &str) -> Result<TransactionDescription> {
        let mut request = DescribeTransactionsRequest::default();
        request.transactional_ids = vec![id.into()];
        let deadline = self.links.deadline();
        Coordinator::of_transactions(id).retry(&mut self.links, deadline, |links, coordinator| {
            let states = links.call_node(coordinator, &request, deadline)?.transaction_states;
            let found = states.into_iter().next().ok_or_else(|| missing("the transactional ID"))?;
            checked(found.error_code, None)?;
            let mut partitions = Partitions::new();
            for topic in &found.topics {
                let name: Arc<str> = topic.topic.as_str().into();
                partitions.extend(topic.partitions.iter().map(|index| (name.clone(), *index)));
            }
            Ok(TransactionDescription {
                transactional_id: id.to_owned(),
                coordinator,
                producer_id: found.producer_id,
                producer_epoch: found.producer_epoch,
                state: found.transaction_state.into_string(),
                timeout_ms: found.transaction_timeout_ms,
                start_time_ms: Some(found.transaction_start_time_ms).filter(|ms| *ms >= 0),
                partitions,
            })
        })
    }

    /// Describes the producers of `partitions` on their leaders, or on the replicas of `broker`.
    ///
    /// # Errors
    /// If a partition is unknown or has no leader, or `broker` has no replica of it.
    pub fn describe_producers(
        &mut self,
        partitions: &Partitions,
        broker: Option<i32>,
    ) -> Result<PartitionProducers> {
        let mut found = PartitionProducers::new();
        for chunk in Vec::from_iter(partitions).chunks(PARTITIONS_PER_REQUEST) {
            let chunk: Partitions = chunk.iter().copied().cloned().collect();
            self.call(|links, deadline| {
                for (node_id, own) in by_broker(links, &chunk, broker, deadline)? {
                    found.extend(producers_at(links, node_id, &own, deadline)?);
                }
                Ok(())
            })?;
        }
        Ok(found)
    }

    /// Writes an abort marker for a producer ID and epoch to one partition, without the producer's
    /// coordinator. Use it only for a hanging transaction: if the coordinator later commits the
    /// transaction, its records in this partition are lost.
    ///
    /// # Errors
    /// If the partition is unknown, or its leader rejects one of the epochs.
    pub fn abort_transaction(
        &mut self,
        (topic, partition): (&str, i32),
        producer: (i64, i16),
        coordinator_epoch: i32,
    ) -> Result<()> {
        let mut entry = WritableTxnMarkerTopic::default();
        entry.name = topic.into();
        entry.partition_indexes = vec![partition];
        let mut marker = WritableTxnMarker::default();
        (marker.producer_id, marker.producer_epoch) = producer;
        marker.transaction_result = false;
        marker.coordinator_epoch = coordinator_epoch;
        marker.topics = vec![entry];
        let mut request = WriteTxnMarkersRequest::default();
        request.markers = vec![marker];
        let written = self.call(|links, deadline| {
            let leader = leader_of(links, topic, partition, deadline)?.leader;
            let response = links.call_node(leader, &request, deadline)?;
            let topics = response.markers.iter().flat_map(|marker| &marker.topics);
            let result = topics.flat_map(|topic| &topic.partitions).next();
            checked(result.ok_or_else(|| missing("the partition"))?.error_code, None)
        });
        written.map_err(|error| error.during(&format!("{topic}-{partition}")))
    }

    /// Fences the producer of a transactional ID, and has the coordinator abort its open
    /// transaction in all partitions. Returns the state from before.
    ///
    /// # Errors
    /// As [`Admin::describe_transaction`].
    pub fn force_terminate_transaction(&mut self, id: &str) -> Result<TransactionDescription> {
        // InitProducerId alone would create a mistyped ID and report success.
        let before = self.describe_transaction(id)?;
        let (mut coordinator, deadline) = (Coordinator::of_transactions(id), self.links.deadline());
        init_producer_id(&mut self.links, &mut coordinator, before.timeout_ms, None, deadline)?;
        Ok(before)
    }
}

/// Asks one broker for the transactions that it coordinates.
fn transactions_at(
    links: &mut Links,
    coordinator: i32,
    filter: &TransactionFilter,
    deadline: Instant,
) -> Result<Part<TransactionListing>> {
    let mut request = ListTransactionsRequest::default();
    request.unknown_tagged_fields = coverage::TAG.empty();
    request.state_filters = filter.states.iter().map(|it| it.as_str().into()).collect();
    request.producer_id_filters.clone_from(&filter.producer_ids);
    request.duration_filter = filter.min_duration_ms.unwrap_or(-1).max(-1);
    request.transactional_id_pattern = filter.id_pattern.as_deref().map(StrBytes::from);
    let response = links.call_node(coordinator, &request, deadline)?;
    checked(response.error_code, None)?;
    if let Some(state) = response.unknown_state_filters.first() {
        return Err(unknown_state(state.as_str()));
    }
    let covered = coverage::decode(&response.unknown_tagged_fields);
    let listed = response.transaction_states.into_iter().map(|entry| TransactionListing {
        transactional_id: entry.transactional_id.into_string(),
        coordinator,
        producer_id: entry.producer_id,
        state: entry.transaction_state.into_string(),
    });
    Ok((listed.collect(), covered))
}

fn unknown_state(state: &str) -> ClientError {
    ClientError::invalid(format!(
        "{state} is not a transaction state; expected Empty, Ongoing, PrepareCommit, \
         PrepareAbort, CompleteCommit, CompleteAbort or PrepareEpochFence"
    ))
}

/// Groups `partitions` by the broker to ask: `broker`, or else each partition's leader.
fn by_broker(
    links: &mut Links,
    partitions: &Partitions,
    broker: Option<i32>,
    deadline: Instant,
) -> Result<BTreeMap<i32, Partitions>> {
    let mut topics: Vec<&str> = partitions.iter().map(|(topic, _)| &**topic).collect();
    topics.dedup();
    links.refresh(Some(&topics), false, deadline)?;
    let mut grouped = BTreeMap::<i32, Partitions>::new();
    for (topic, index) in partitions {
        let known = links.cluster().topics.get(&**topic);
        if known.and_then(|it| it.failure()).is_some_and(|error| error.is_unknown_topic()) {
            return Err(ClientError::invalid(format!("topic {topic} does not exist")));
        }
        let node_id = match (broker, known.and_then(|it| it.partition(*index))) {
            (Some(broker), Some(info)) if info.replicas.contains(&broker) => broker,
            (Some(broker), Some(_)) => {
                let message = format!("broker {broker} has no replica of {topic}-{index}");
                return Err(ClientError::invalid(message));
            }
            _ => known_leader(links, topic, *index)?.leader,
        };
        grouped.entry(node_id).or_default().insert((topic.clone(), *index));
    }
    Ok(grouped)
}

fn producers_at(
    links: &mut Links,
    node_id: i32,
    partitions: &Partitions,
    deadline: Instant,
) -> Result<PartitionProducers> {
    let mut request = DescribeProducersRequest::default();
    for (name, indexes) in by_topic(partitions) {
        let mut topic = TopicRequest::default();
        (topic.name, topic.partition_indexes) = (name, indexes);
        request.topics.push(topic);
    }
    let mut found = PartitionProducers::new();
    for topic in links.call_node(node_id, &request, deadline)?.topics {
        let name: Arc<str> = topic.name.as_str().into();
        for partition in topic.partitions {
            let index = partition.partition_index;
            checked(partition.error_code, partition.error_message.as_deref())
                .map_err(|error| error.during(&format!("{name}-{index}")))?;
            let mut producers = Vec::from_iter(partition.active_producers.iter().map(producer));
            producers.lean_sort_by_key(|it| it.producer_id);
            found.insert((name.clone(), index), producers);
        }
    }
    if found.len() < partitions.len() { Err(missing("a partition")) } else { Ok(found) }
}

fn producer(state: &describe_producers::ProducerState) -> ProducerState {
    ProducerState {
        producer_id: state.producer_id,
        producer_epoch: state.producer_epoch,
        last_sequence: state.last_sequence,
        last_timestamp_ms: state.last_timestamp,
        coordinator_epoch: state.coordinator_epoch,
        transaction_start_offset: Some(state.current_txn_start_offset).filter(|at| *at >= 0),
    }
}
