//! Asks one broker for metadata, log starts, the ends of leader epochs and open transactions.

use std::{collections::HashMap, time::Instant};

use millrace_base::types::{ProducerId, ProducerIdAndEpoch};

use super::{Connection, Leader, checked, missing_partition};
use crate::{
    admin::OffsetSpec,
    cluster::Cluster,
    error::Result,
    links::metadata_request,
    wire::{
        ApiKey, ErrorCode,
        typed::{
            describe_producers::{DescribeProducersRequest, TopicRequest},
            list_offsets::{ListOffsetsPartition, ListOffsetsRequest, ListOffsetsTopic},
            offset_for_leader_epoch::{
                OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
            },
        },
    },
};

/// Older versions of OffsetForLeaderEpoch are only for brokers.
const EPOCHS_FOR_CONSUMERS_SINCE: i16 = 3;

/// A leader epoch and its end offset, if the broker knows them.
type EpochEnd = Option<(i32, i64)>;

impl Connection {
    /// This broker's metadata for `topics`.
    ///
    /// # Errors
    /// If the connection fails.
    pub fn metadata(&mut self, topics: &[&str]) -> Result<Cluster> {
        let response = self.link.call(&metadata_request(Some(topics), false), self.deadline())?;
        Ok(Cluster::of(response, Instant::now()))
    }

    /// The log start offsets of partitions, which must be sorted by topic.
    ///
    /// # Errors
    /// If the connection fails.
    pub fn log_starts(&mut self, leaders: &[&Leader]) -> Result<Vec<Result<i64>>> {
        if leaders.is_empty() {
            return Ok(Vec::new());
        }
        let mut request = ListOffsetsRequest::default();
        request.replica_id = -1;
        for run in leaders.chunk_by(|a, b| a.topic == b.topic) {
            let mut topic = ListOffsetsTopic::default();
            topic.name = (&*run[0].topic).into();
            for leader in run {
                let mut entry = ListOffsetsPartition::default();
                entry.partition_index = leader.partition;
                entry.current_leader_epoch = self.epoch_of(leader);
                entry.timestamp = OffsetSpec::Earliest.code();
                topic.partitions.push(entry);
            }
            request.topics.push(topic);
        }
        let response = self.link.call(&request, self.deadline())?;
        let found = response.topics.iter().flat_map(|topic| {
            let entries = topic.partitions.iter();
            entries
                .map(|it| ((topic.name.as_str(), it.partition_index), (it.error_code, it.offset)))
        });
        Ok(in_order(leaders.iter().copied(), &found.collect()))
    }

    /// The producers with an open transaction in each partition. The partitions must be sorted.
    ///
    /// # Errors
    /// If the connection fails.
    pub fn open_transactions(
        &mut self,
        leaders: &[&Leader],
    ) -> Result<Vec<Result<Vec<ProducerIdAndEpoch>>>> {
        let mut request = DescribeProducersRequest::default();
        for run in leaders.chunk_by(|a, b| a.topic == b.topic) {
            let mut topic = TopicRequest::default();
            topic.name = (&*run[0].topic).into();
            topic.partition_indexes = run.iter().map(|it| it.partition).collect();
            request.topics.push(topic);
        }
        let response = self.link.call(&request, self.deadline())?;
        let mut found = HashMap::new();
        for topic in &response.topics {
            for entry in &topic.partitions {
                let open =
                    entry.active_producers.iter().filter(|it| it.current_txn_start_offset >= 0);
                let open = Vec::from_iter(open.map(|it| ProducerIdAndEpoch {
                    id: ProducerId(it.producer_id),
                    epoch: i16::try_from(it.producer_epoch).unwrap_or(i16::MAX),
                }));
                found
                    .insert((topic.name.as_str(), entry.partition_index), (entry.error_code, open));
            }
        }
        Ok(in_order(leaders.iter().copied(), &found))
    }

    /// For each partition and epoch, the log's highest epoch up to that one, and its end offset.
    /// The partitions must be sorted by topic.
    ///
    /// # Errors
    /// If the connection fails.
    pub fn epoch_ends(&mut self, wanted: &[(&Leader, i32)]) -> Result<Vec<Result<EpochEnd>>> {
        let version = self.link.versions().pick(ApiKey::OffsetForLeaderEpoch, i16::MAX);
        if wanted.is_empty() || version.unwrap_or(0) < EPOCHS_FOR_CONSUMERS_SINCE {
            return Ok(vec![Ok(None); wanted.len()]);
        }
        let mut request = OffsetForLeaderEpochRequest::default();
        request.replica_id = -1;
        for run in wanted.chunk_by(|a, b| a.0.topic == b.0.topic) {
            let mut topic = OffsetForLeaderTopic::default();
            topic.topic = (&*run[0].0.topic).into();
            for (leader, epoch) in run {
                let mut entry = OffsetForLeaderPartition::default();
                (entry.partition, entry.leader_epoch) = (leader.partition, *epoch);
                entry.current_leader_epoch = self.epoch_of(leader);
                topic.partitions.push(entry);
            }
            request.topics.push(topic);
        }
        let response = self.link.call(&request, self.deadline())?;
        let found = response.topics.iter().flat_map(|topic| {
            topic.partitions.iter().map(|it| {
                let is_known = it.leader_epoch >= 0 && it.end_offset >= 0;
                let end = is_known.then_some((it.leader_epoch, it.end_offset));
                ((topic.topic.as_str(), it.partition), (it.error_code, end))
            })
        });
        Ok(in_order(wanted.iter().map(|it| it.0), &found.collect()))
    }
}

/// `found` has an error code and a value for each partition of a response.
fn in_order<'a, T: Clone>(
    leaders: impl Iterator<Item = &'a Leader>,
    found: &HashMap<(&str, i32), (i16, T)>,
) -> Vec<Result<T>> {
    let result = |leader: &Leader| {
        let entry = found.get(&(&*leader.topic, leader.partition)).cloned();
        let (code, value) = entry.ok_or_else(missing_partition)?;
        checked(ErrorCode::from_i16(code)).map(|()| value)
    };
    leaders.map(result).collect()
}
