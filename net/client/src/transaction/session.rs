//! The requests of a transactional producer to its transaction and group coordinators.
//!
//! A broker takes the protocol version from the version of each request, so the caps here select
//! it. Every request is idempotent and is retried until its deadline.

use std::{sync::Arc, time::Instant};

use super::TransactionConfig;
use crate::{
    codes::checked,
    config::ClientConfig,
    error::{ClientError, Kind, Result},
    group::{Coordinator, GroupMetadata, Offsets, Partitions},
    links::Links,
    protocol::api_versions_request,
    security::ClientSecurity,
    wire::{
        ErrorCode,
        api_versions::ApiVersionsRequest,
        typed::{
            StrBytes,
            add_offsets_to_txn::AddOffsetsToTxnRequest,
            add_partitions_to_txn::{AddPartitionsToTxnRequest, AddPartitionsToTxnTopic},
            end_txn::EndTxnRequest,
            init_producer_id::InitProducerIdRequest,
            txn_offset_commit::{
                TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition,
                TxnOffsetCommitRequestTopic,
            },
        },
    },
};

/// The longest first backoff. `CONCURRENT_TRANSACTIONS` lasts only while markers are written.
const FIRST_BACKOFF_MAX_MS: u64 = 20;

/// Later versions of AddPartitionsToTxn are for brokers.
const ADD_PARTITIONS_VERSION_CAP: i16 = 3;

/// The version of the transaction protocol (KIP-890).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Protocol {
    /// The producer adds partitions itself and keeps its epoch.
    V1,
    /// Brokers add partitions, and every transaction has a new epoch.
    V2,
}

impl Protocol {
    /// The highest version of EndTxn and TxnOffsetCommit.
    fn version_cap(self) -> i16 {
        if self == Self::V2 { 5 } else { 4 }
    }
}

/// One initialization of a transactional ID.
#[derive(Debug)]
pub(crate) struct Session {
    links: Links,
    coordinator: Coordinator,
    /// The coordinator of the group whose offsets were sent last.
    group: Option<Coordinator>,
    timeout_ms: i32,
    protocol: Protocol,
    /// The producer ID and epoch.
    producer: (i64, i16),
    /// The partitions of the open transaction, with version 1.
    added: Partitions,
    /// With version 1: an abort is done, but its new epoch has not arrived.
    awaits_epoch: bool,
}

impl Session {
    /// Initializes `id` and chooses the protocol version.
    pub(crate) fn open(
        client: &ClientConfig,
        security: &ClientSecurity,
        id: &str,
        config: &TransactionConfig,
        deadline: Instant,
    ) -> Result<Self> {
        let timeout_ms = config.transaction_timeout_ms;
        let retry_backoff_ms = client.retry_backoff_ms.min(FIRST_BACKOFF_MAX_MS);
        let mut links =
            Links::secured(ClientConfig { retry_backoff_ms, ..client.clone() }, security);
        links.refresh(Some(&[]), false, deadline)?;
        let mut coordinator = Coordinator::of_transactions(id);
        let producer = init_producer_id(&mut links, &mut coordinator, timeout_ms, None, deadline)?;
        let protocol = coordinator
            .retry(&mut links, deadline, |links, node_id| protocol_of(links, node_id, deadline))?;
        let protocol = if config.max_protocol_version < 2 { Protocol::V1 } else { protocol };
        let (group, added, awaits_epoch) = (None, Partitions::new(), false);
        Ok(Self { links, coordinator, group, timeout_ms, protocol, producer, added, awaits_epoch })
    }

    /// The protocol version in use.
    pub(crate) fn protocol(&self) -> Protocol {
        self.protocol
    }

    /// The current producer ID and epoch.
    pub(crate) fn producer(&self) -> (i64, i16) {
        self.producer
    }

    /// The highest version of Produce.
    pub(crate) fn produce_version_cap(&self) -> i16 {
        if self.protocol == Protocol::V2 { 12 } else { 11 }
    }

    fn id(&self) -> StrBytes {
        self.coordinator.key().into()
    }

    /// Adds a partition to the open transaction, unless it is already in it.
    pub(crate) fn add_partition(
        &mut self,
        topic: Arc<str>,
        index: i32,
        deadline: Instant,
    ) -> Result<()> {
        let partition = (topic, index);
        if self.added.contains(&partition) {
            return Ok(());
        }
        let mut entry = AddPartitionsToTxnTopic::default();
        entry.name = StrBytes::from(&*partition.0);
        entry.partitions = vec![index];
        let mut request = AddPartitionsToTxnRequest::default();
        request.v3_and_below_transactional_id = self.id();
        (request.v3_and_below_producer_id, request.v3_and_below_producer_epoch) = self.producer;
        request.v3_and_below_topics = vec![entry];
        self.coordinator.retry(&mut self.links, deadline, |links, node_id| {
            let cap = ADD_PARTITIONS_VERSION_CAP;
            let response = links.call_node_as(node_id, cap, |_| request.clone(), deadline)?;
            let topics = response.results_by_topic_v3_and_below.iter();
            let results = topics.flat_map(|topic| &topic.results_by_partition);
            all_succeeded(results.map(|it| it.partition_error_code), 1)
        })?;
        self.added.insert(partition);
        Ok(())
    }

    /// Adds a group's offsets to the open transaction.
    pub(crate) fn send_offsets(
        &mut self,
        offsets: &Offsets,
        group: &GroupMetadata,
        deadline: Instant,
    ) -> Result<()> {
        if self.protocol == Protocol::V1 {
            self.add_group(group.group_id(), deadline)?;
        }
        let mut request = TxnOffsetCommitRequest::default();
        request.transactional_id = self.id();
        (request.producer_id, request.producer_epoch) = self.producer;
        request.group_id = group.group_id().into();
        let member = group.identity();
        request.generation_id_or_member_epoch = member.generation;
        request.member_id = member.member_id.as_str().into();
        request.group_instance_id = member.instance_id.as_deref().map(StrBytes::from);
        request.topics = committed_topics(offsets);
        let cap = self.protocol.version_cap();
        self.group.take_if(|known| known.key() != group.group_id());
        let coordinator = self.group.get_or_insert_with(|| Coordinator::of(group.group_id()));
        coordinator.retry(&mut self.links, deadline, |links, node_id| {
            let response = links.call_node_as(node_id, cap, |_| request.clone(), deadline)?;
            let results = response.topics.iter().flat_map(|topic| &topic.partitions);
            all_succeeded(results.map(|it| it.error_code), offsets.len())
        })
    }

    fn add_group(&mut self, group_id: &str, deadline: Instant) -> Result<()> {
        let mut request = AddOffsetsToTxnRequest::default();
        request.transactional_id = self.id();
        (request.producer_id, request.producer_epoch) = self.producer;
        request.group_id = group_id.into();
        self.coordinator.retry(&mut self.links, deadline, |links, node_id| {
            checked(links.call_node(node_id, &request, deadline)?.error_code, None)
        })
    }

    /// Commits or aborts the open transaction. With version 2, this brings a new epoch.
    pub(crate) fn end(&mut self, commits: bool, deadline: Instant) -> Result<()> {
        let mut request = EndTxnRequest::default();
        request.transactional_id = self.id();
        (request.producer_id, request.producer_epoch) = self.producer;
        request.committed = commits;
        self.added.clear();
        let cap = self.protocol.version_cap();
        let next = self.coordinator.retry(&mut self.links, deadline, |links, node_id| {
            let response = links.call_node_as(node_id, cap, |_| request.clone(), deadline)?;
            checked(response.error_code, None)
                .map(|()| (response.producer_id, response.producer_epoch))
        })?;
        if self.protocol == Protocol::V2 {
            self.producer = valid(next)?;
        }
        Ok(())
    }

    /// Aborts the open transaction and gets a new epoch, so that no late request of the aborted
    /// transaction can become part of the next one.
    pub(crate) fn abort(&mut self, deadline: Instant) -> Result<()> {
        if self.protocol == Protocol::V2 {
            return self.end(false, deadline);
        }
        if !self.awaits_epoch {
            match self.end(false, deadline) {
                // Nothing of the transaction had reached the coordinator.
                Err(error) if error.code() == ErrorCode::InvalidTxnState => {}
                result => result?,
            }
            self.awaits_epoch = true;
        }
        let (links, coordinator) = (&mut self.links, &mut self.coordinator);
        self.producer =
            init_producer_id(links, coordinator, self.timeout_ms, Some(self.producer), deadline)?;
        self.awaits_epoch = false;
        Ok(())
    }
}

/// Gets the next producer ID and epoch of a transactional ID. With `current`, this fails if another
/// producer has taken over the ID (KIP-360).
///
/// # Errors
/// The coordinator's error.
pub(crate) fn init_producer_id(
    links: &mut Links,
    coordinator: &mut Coordinator,
    timeout_ms: i32,
    current: Option<(i64, i16)>,
    deadline: Instant,
) -> Result<(i64, i16)> {
    let mut request = InitProducerIdRequest::default();
    request.transactional_id = Some(coordinator.key().into());
    request.transaction_timeout_ms = timeout_ms;
    (request.producer_id, request.producer_epoch) = current.unwrap_or((-1, -1));
    coordinator.retry(links, deadline, |links, node_id| {
        let response = links.call_node(node_id, &request, deadline)?;
        checked(response.error_code, None)?;
        valid((response.producer_id, response.producer_epoch))
    })
}

fn protocol_of(links: &mut Links, node_id: i32, deadline: Instant) -> Result<Protocol> {
    links.with_link(node_id, |link| {
        let (frame, version) = link.exchange(&api_versions_request(), i16::MAX, deadline)?;
        let response = link.read::<ApiVersionsRequest<'_>>(&frame, version)?;
        let mut features = response.finalized_features.iter();
        let is_v2 =
            features.any(|it| it.name == "transaction.version" && it.max_version_level >= 2);
        Ok(if is_v2 { Protocol::V2 } else { Protocol::V1 })
    })
}

fn committed_topics(offsets: &Offsets) -> Vec<TxnOffsetCommitRequestTopic> {
    let mut topics: Vec<TxnOffsetCommitRequestTopic> = Vec::new();
    for ((name, index), committed) in offsets {
        let mut partition = TxnOffsetCommitRequestPartition::default();
        partition.partition_index = *index;
        partition.committed_offset = committed.offset;
        partition.committed_leader_epoch = committed.leader_epoch;
        partition.committed_metadata = Some(committed.metadata.as_str().into());
        match topics.last_mut() {
            Some(last) if last.name.as_str() == &**name => last.partitions.push(partition),
            _ => {
                let mut topic = TxnOffsetCommitRequestTopic::default();
                topic.name = StrBytes::from(&**name);
                topic.partitions = vec![partition];
                topics.push(topic);
            }
        }
    }
    topics
}

/// Checks that a response has `expected` partitions and that none of them failed.
fn all_succeeded(mut codes: impl Iterator<Item = i16>, expected: usize) -> Result<()> {
    let count = codes.try_fold(0, |count, code| checked(code, None).map(|()| count + 1))?;
    if count == expected {
        return Ok(());
    }
    Err(ClientError::new(Kind::Protocol, "the coordinator's response is missing a partition"))
}

fn valid(producer: (i64, i16)) -> Result<(i64, i16)> {
    if producer.0 >= 0 && producer.1 >= 0 {
        return Ok(producer);
    }
    Err(ClientError::new(Kind::Protocol, "the coordinator's response has no producer ID or epoch"))
}
