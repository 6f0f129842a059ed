//! Offsets of partitions, and deletion of records below one.

use std::{collections::BTreeMap, sync::Arc, time::Instant};

use super::{Admin, checked, missing};
use crate::{
    cluster::PartitionInfo,
    config::IsolationLevel,
    error::{ClientError, Result, no_leader},
    group::Partitions,
    links::Links,
    wire::typed::{
        StrBytes,
        delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic},
        list_offsets::{
            ListOffsetsPartition, ListOffsetsPartitionResponse, ListOffsetsRequest,
            ListOffsetsResponse, ListOffsetsTopic,
        },
    },
};

/// How often partitions are asked for whose leaders are about to change.
const ATTEMPTS: usize = 4;

/// The replica IDs with which a client asks for offsets.
const CONSUMER: i32 = -1;
const DEBUGGER: i32 = -2;

/// Which offset of a partition is asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetSpec {
    /// The offset after the last record that a consumer can read.
    Latest,
    /// The log start offset.
    Earliest,
    /// The record with the largest timestamp (KIP-734).
    MaxTimestamp,
    /// The first record with this timestamp, in ms, or a later one.
    Timestamp(i64),
}

impl OffsetSpec {
    pub(crate) fn code(self) -> i64 {
        match self {
            Self::Latest => -1,
            Self::Earliest => -2,
            Self::MaxTimestamp => -3,
            Self::Timestamp(timestamp_ms) => timestamp_ms,
        }
    }
}

/// The result of an offset lookup.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ListedOffset {
    /// The offset; -1 when no record has such a timestamp.
    pub offset: i64,
    /// The record's timestamp in ms, or -1 if the lookup was not by timestamp.
    pub timestamp_ms: i64,
    /// Leader epoch of that record, or -1.
    pub leader_epoch: i32,
}

/// The lookup result of each partition.
pub type ListedOffsets = BTreeMap<(Arc<str>, i32), Result<ListedOffset>>;

/// An offset of each partition.
pub type PartitionOffsets = BTreeMap<(Arc<str>, i32), i64>;

/// One of the offsets that bound a partition's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum End {
    /// The log start offset.
    Start,
    /// The last stable offset.
    Stable,
    /// The high watermark.
    HighWatermark,
    /// Apache Kafka's log end, which includes records that only the leader has. Other brokers may
    /// respond with the high watermark.
    Log,
}

impl Admin {
    /// Looks up `end` of all `partitions`, with one request per leader.
    ///
    /// # Errors
    /// If any partition still has an error at the timeout.
    pub fn partition_ends(
        &mut self,
        partitions: &Partitions,
        end: End,
    ) -> Result<PartitionOffsets> {
        let spec = if end == End::Start { OffsetSpec::Earliest } else { OffsetSpec::Latest };
        let reader = match end {
            End::Stable => (CONSUMER, IsolationLevel::ReadCommitted),
            End::Start | End::HighWatermark => (CONSUMER, IsolationLevel::ReadUncommitted),
            End::Log => (DEBUGGER, IsolationLevel::ReadUncommitted),
        };
        self.call(|links, deadline| {
            let (found, _) = offsets_as(links, partitions, spec, reader, || deadline)?;
            let offsets = found.into_iter().map(|(key, result)| match result {
                Ok(listed) => Ok((key, listed.offset)),
                Err(error) => Err(error.during(&format!("{}-{}", key.0, key.1))),
            });
            offsets.collect()
        })
    }

    /// The offset `spec` of one partition.
    ///
    /// # Errors
    /// When the partition is unknown or has no leader.
    pub fn list_offset(
        &mut self,
        topic: &str,
        partition: i32,
        spec: OffsetSpec,
    ) -> Result<ListedOffset> {
        let level = IsolationLevel::ReadUncommitted;
        let deadline = self.links.deadline();
        list_offset(&mut self.links, topic, partition, spec, level, deadline)
    }

    /// The offset `spec` of every partition of a topic, by index.
    ///
    /// # Errors
    /// When the topic is unknown or a partition has no leader.
    pub fn list_offsets(
        &mut self,
        topic: &str,
        spec: OffsetSpec,
    ) -> Result<BTreeMap<i32, ListedOffset>> {
        let cluster = self.metadata(Some(&[topic]))?;
        let info = cluster.topics.get(topic).ok_or_else(|| missing("the topic"))?;
        info.failure().map_or(Ok(()), Err)?;
        let mut offsets = BTreeMap::new();
        for entry in &info.partitions {
            let found = self.list_offset(topic, entry.partition, spec)?;
            offsets.insert(entry.partition, found);
        }
        Ok(offsets)
    }

    /// Looks up the offset `spec` of each of `partitions`, with one request per leader. It is meant
    /// for callers that poll: retriable partition errors are retried only a few times, and an
    /// unreachable leader until the timeout.
    ///
    /// # Errors
    /// If no broker responds. A partition that is unknown, or has no reachable leader, has an
    /// error in its own entry.
    pub fn list_offsets_of(
        &mut self,
        partitions: &Partitions,
        spec: OffsetSpec,
    ) -> Result<ListedOffsets> {
        self.look_up_offsets(partitions, spec, ATTEMPTS)
    }

    /// As [`Admin::list_offsets_of`], but every retriable error is retried until the timeout.
    ///
    /// # Errors
    /// As [`Admin::list_offsets_of`].
    pub fn wait_for_offsets_of(
        &mut self,
        partitions: &Partitions,
        spec: OffsetSpec,
    ) -> Result<ListedOffsets> {
        self.look_up_offsets(partitions, spec, usize::MAX)
    }

    /// `attempts` limits the retries for errors of partitions.
    fn look_up_offsets(
        &mut self,
        partitions: &Partitions,
        spec: OffsetSpec,
        mut attempts: usize,
    ) -> Result<ListedOffsets> {
        let mut found = ListedOffsets::new();
        if partitions.is_empty() {
            return Ok(found);
        }
        let mut left = partitions.clone();
        let mut is_unreachable = true;
        let least = self.links.extended(Instant::now()).duration_since(Instant::now());
        let called = self.call(|links, deadline| {
            let level = IsolationLevel::ReadUncommitted;
            let each = || deadline.max(Instant::now() + least);
            let (answers, unreachable) = offsets_at_leaders(links, &left, spec, level, each)?;
            found.extend(answers);
            is_unreachable = unreachable.is_some();
            let mut retry = None;
            left.retain(|key| {
                let Some(Err(error)) = found.get(key) else { return false };
                // A new leader may not have heard of its topic yet.
                let has_leader = links.cluster().leader(&key.0, key.1).is_some();
                let may_pass = error.is_retriable() && (has_leader || !error.is_unknown_topic());
                if may_pass && retry.is_none() {
                    retry = Some(error.clone());
                }
                may_pass
            });
            attempts = attempts.saturating_sub(1);
            unreachable.or(retry.filter(|_| attempts > 0)).map_or(Ok(()), Err)
        });
        let has_response = !is_unreachable || found.values().any(Result::is_ok);
        match called {
            Err(error) if !error.is_retriable() || !has_response => Err(error),
            _ => Ok(found),
        }
    }

    /// Deletes the records of a partition below `offset` (-1: all); returns the new log start.
    ///
    /// # Errors
    /// When `offset` is beyond the high watermark, or the partition is unknown.
    pub fn delete_records(&mut self, topic: &str, partition: i32, offset: i64) -> Result<i64> {
        let mut entry = DeleteRecordsPartition::default();
        entry.partition_index = partition;
        entry.offset = offset;
        let mut of_topic = DeleteRecordsTopic::default();
        of_topic.name = StrBytes::from(topic);
        of_topic.partitions = vec![entry];
        let mut request = DeleteRecordsRequest::default();
        request.timeout_ms = self.broker_timeout_ms();
        request.topics = vec![of_topic];
        self.call(|links, deadline| {
            let leader = leader_of(links, topic, partition, deadline)?.leader;
            let response = links.call_node(leader, &request, deadline)?;
            let result = response.topics.first().and_then(|topic| topic.partitions.first());
            let result = result.ok_or_else(|| missing("the partition"))?;
            checked(result.error_code, None)?;
            Ok(result.low_watermark)
        })
    }
}

/// One attempt to ask the leaders of `partitions` for an offset of each. `deadline` gives the
/// deadline of each request. Returns an entry for each partition, and the error of a leader that
/// did not respond.
///
/// # Errors
/// If there is no metadata, or a request fails with a non-retriable error.
pub(crate) fn offsets_at_leaders(
    links: &mut Links,
    partitions: &Partitions,
    spec: OffsetSpec,
    isolation_level: IsolationLevel,
    deadline: impl Fn() -> Instant,
) -> Result<(ListedOffsets, Option<ClientError>)> {
    offsets_as(links, partitions, spec, (CONSUMER, isolation_level), deadline)
}

fn offsets_as(
    links: &mut Links,
    partitions: &Partitions,
    spec: OffsetSpec,
    (replica_id, isolation_level): (i32, IsolationLevel),
    deadline: impl Fn() -> Instant,
) -> Result<(ListedOffsets, Option<ClientError>)> {
    let mut topics: Vec<&str> = partitions.iter().map(|(topic, _)| &**topic).collect();
    topics.dedup();
    links.refresh(Some(&topics), false, deadline())?;
    let mut found = ListedOffsets::new();
    let mut by_leader: BTreeMap<i32, Vec<ListOffsetsTopic>> = BTreeMap::new();
    for (topic, partition) in partitions {
        match known_leader(links, topic, *partition) {
            Err(error) => drop(found.insert((topic.clone(), *partition), Err(error))),
            Ok(info) => {
                let of_leader = by_leader.entry(info.leader).or_default();
                let entry = listed_partition(&info, spec);
                match of_leader.last_mut() {
                    Some(last) if last.name.as_str() == &**topic => last.partitions.push(entry),
                    _ => {
                        let mut of_topic = ListOffsetsTopic::default();
                        of_topic.name = StrBytes::from(&**topic);
                        of_topic.partitions = vec![entry];
                        of_leader.push(of_topic);
                    }
                }
            }
        }
    }
    let mut unreachable = None;
    for (leader, topics) in by_leader {
        let mut request = ListOffsetsRequest::default();
        (request.replica_id, request.isolation_level) = (replica_id, isolation_level.code());
        request.topics = topics;
        let response = links.call_node(leader, &request, deadline());
        match &response {
            Err(error) if !error.is_retriable() => return Err(error.clone()),
            Err(error) => unreachable = Some(error.clone()),
            Ok(_) => {}
        }
        found.extend(results_of(&request, response));
    }
    Ok((found, unreachable))
}

/// The result of each partition of `request`.
fn results_of(
    request: &ListOffsetsRequest,
    response: Result<ListOffsetsResponse>,
) -> ListedOffsets {
    let error = response.as_ref().err().cloned().unwrap_or_else(|| missing("the partition"));
    let mut results = ListedOffsets::new();
    for topic in &request.topics {
        let name: Arc<str> = topic.name.as_str().into();
        let keys = topic.partitions.iter().map(|it| (name.clone(), it.partition_index));
        results.extend(keys.map(|key| (key, Err(error.clone()))));
    }
    for topic in response.iter().flat_map(|it| &it.topics) {
        let name: Arc<str> = topic.name.as_str().into();
        for result in &topic.partitions {
            let key = (name.clone(), result.partition_index);
            results.entry(key).and_modify(|entry| *entry = listed(result));
        }
    }
    results
}

fn listed_partition(info: &PartitionInfo, spec: OffsetSpec) -> ListOffsetsPartition {
    let mut entry = ListOffsetsPartition::default();
    entry.partition_index = info.partition;
    entry.current_leader_epoch = info.leader_epoch;
    entry.timestamp = spec.code();
    entry
}

fn listed(result: &ListOffsetsPartitionResponse) -> Result<ListedOffset> {
    checked(result.error_code, None)?;
    Ok(ListedOffset {
        offset: result.offset,
        timestamp_ms: result.timestamp,
        leader_epoch: result.leader_epoch,
    })
}

/// Asks the leader of a partition for one of its offsets.
///
/// # Errors
/// The last refusal when `deadline` passes, or a final one.
pub(crate) fn list_offset(
    links: &mut Links,
    topic: &str,
    partition: i32,
    spec: OffsetSpec,
    isolation_level: IsolationLevel,
    deadline: Instant,
) -> Result<ListedOffset> {
    links.retry(deadline, |links| {
        let info = leader_of(links, topic, partition, deadline)?;
        let mut of_topic = ListOffsetsTopic::default();
        of_topic.name = StrBytes::from(topic);
        of_topic.partitions = vec![listed_partition(&info, spec)];
        let mut request = ListOffsetsRequest::default();
        request.replica_id = -1;
        request.isolation_level = isolation_level.code();
        request.topics = vec![of_topic];
        let response = links.call_node(info.leader, &request, deadline)?;
        let result = response.topics.first().and_then(|topic| topic.partitions.first());
        let found = listed(result.ok_or_else(|| missing("the partition"))?);
        found.map_err(|error| error.during(&format!("{topic}-{partition}")))
    })
}

/// The partition with its leader, from fresh metadata.
pub(super) fn leader_of(
    links: &mut Links,
    topic: &str,
    partition: i32,
    deadline: Instant,
) -> Result<PartitionInfo> {
    links.refresh(Some(&[topic]), false, deadline)?;
    known_leader(links, topic, partition)
}

/// The partition with its leader, as last heard.
pub(super) fn known_leader(links: &Links, topic: &str, partition: i32) -> Result<PartitionInfo> {
    let info = links.cluster().topics.get(topic).ok_or_else(|| missing("the topic"))?;
    info.failure().map_or(Ok(()), Err)?;
    let Some(found) = info.partition(partition) else {
        let message = format!(
            "partition {partition} does not exist in topic {topic} (partition count: {})",
            info.partitions.len()
        );
        return Err(ClientError::invalid(message));
    };
    if found.leader < 0 {
        return Err(no_leader(topic, partition));
    }
    Ok(found.clone())
}
