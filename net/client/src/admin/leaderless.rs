//! Why partitions have no leader: their eligible replicas (KIP-966), and Millrace's verdict.

use std::{collections::BTreeMap, sync::Arc};

use millrace_base::types::ElectionWait;

use super::Admin;
use crate::{
    cluster::Cluster,
    error::Result,
    wire::{
        election_wait,
        typed::describe_topic_partitions::{
            DescribeTopicPartitionsRequest, TopicRequest, request::Cursor,
        },
    },
};

/// The topics that one request names.
const TOPICS_PER_REQUEST: usize = 2_000;

/// A partition without a leader.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Leaderless {
    /// The replicas outside the ISR that have every committed record.
    pub eligible: Vec<i32>,
    /// Kafka's last known eligible replicas, which name the last leader.
    pub last_known_eligible: Vec<i32>,
    /// What the election waits for. Kafka, and Millrace before 0.5.0, do not say.
    pub wait: Option<ElectionWait>,
}

/// Partitions without a leader, by topic and index.
pub type LeaderlessPartitions = BTreeMap<(Arc<str>, i32), Leaderless>;

impl Admin {
    /// Describes the partitions of `metadata` that have no leader. The result is empty if the
    /// broker lacks DescribeTopicPartitions.
    ///
    /// # Errors
    /// If no broker responds.
    pub fn leaderless(&mut self, metadata: &Cluster) -> Result<LeaderlessPartitions> {
        let topics = metadata.topics.values();
        let topics = topics.filter(|topic| topic.partitions.iter().any(|it| it.leader < 0));
        let names: Vec<_> = topics.map(|topic| topic.name.as_str()).collect();
        let mut found = LeaderlessPartitions::new();
        for some in names.chunks(TOPICS_PER_REQUEST) {
            match self.read_leaderless(some, &mut found) {
                Err(error) if error.is_unsupported_api() => break,
                result => result?,
            }
        }
        Ok(found)
    }

    fn read_leaderless(&mut self, names: &[&str], found: &mut LeaderlessPartitions) -> Result<()> {
        let mut request = DescribeTopicPartitionsRequest::default();
        request.unknown_tagged_fields = election_wait::TAG.empty();
        for name in names {
            let mut topic = TopicRequest::default();
            topic.name = (*name).into();
            request.topics.push(topic);
        }
        loop {
            let response = self.call(|links, deadline| links.call_any(&request, deadline))?;
            for topic in response.topics {
                let name: Arc<str> = topic.name.as_deref().unwrap_or_default().into();
                for it in topic.partitions.into_iter().filter(|it| it.leader_id < 0) {
                    let described = Leaderless {
                        eligible: it.eligible_leader_replicas.unwrap_or_default(),
                        last_known_eligible: it.last_known_elr.unwrap_or_default(),
                        wait: election_wait::decode(&it.unknown_tagged_fields),
                    };
                    found.insert((name.clone(), it.partition_index), described);
                }
            }
            let last =
                request.cursor.as_ref().map(|it| (it.topic_name.as_str(), it.partition_index));
            let next = response
                .next_cursor
                .filter(|it| Some((it.topic_name.as_str(), it.partition_index)) > last);
            let Some(next) = next else { return Ok(()) };
            let mut cursor = Cursor::default();
            (cursor.topic_name, cursor.partition_index) = (next.topic_name, next.partition_index);
            request.cursor = Some(cursor);
        }
    }
}
