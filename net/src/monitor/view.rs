//! The node at one moment, as the metrics page and the console both need it.

use std::collections::HashMap;

use millrace_engine::{
    cluster::{QuorumStatus, SharedStatus},
    config::BrokerConfig,
    meta::{Image, NO_LEADER, PartitionState, Topic},
    shard::TierSample,
    types::{NodeId, TopicId},
};

use super::{collector::Collector, lag::LagWatch, metadata::ChangeCounts};
use crate::{registry::Meters, security::NodeSecurity};

pub(super) struct View<'a> {
    pub(super) config: &'a BrokerConfig,
    pub(super) security: &'a NodeSecurity,
    pub(super) started_ms: i64,
    pub(super) why_not_ready: Option<String>,
    /// `None` until the node has caught up with the metadata.
    pub(super) image: Option<&'a Image>,
    pub(super) changes: ChangeCounts,
    /// `None` on a single node.
    pub(super) quorum: Option<QuorumStatus>,
    pub(super) status: Option<&'a SharedStatus>,
    /// Replicas that no shard could open.
    pub(super) unopened: usize,
    pub(super) lag: Option<&'a LagWatch>,
    pub(super) registry: Option<&'a Meters>,
    pub(super) collector: &'a Collector,
}

/// Counts of partitions by their state in the metadata.
#[derive(Clone, Copy, Default)]
pub(super) struct PartitionCounts {
    pub(super) all: u64,
    pub(super) offline: u64,
    pub(super) under_replicated: u64,
    pub(super) under_min_isr: u64,
    pub(super) at_min_isr: u64,
    pub(super) reassigning: u64,
    /// Those whose leader is not their first replica.
    pub(super) not_preferred: u64,
}

impl PartitionCounts {
    pub(super) fn of(topic: &Topic, state: &PartitionState) -> Self {
        let mut counts = Self::default();
        counts.add(topic, state);
        counts
    }

    pub(super) fn add(&mut self, topic: &Topic, state: &PartitionState) {
        self.all += 1;
        if state.leader == NO_LEADER {
            self.offline += 1;
            return;
        }
        let (isr, min_isr) = (state.isr.len(), state.min_isr(topic.config.min_insync_replicas));
        // As in Kafka, a replica that a reassignment is adding is not missed.
        self.under_replicated += u64::from(isr + state.adding.len() < state.replicas.len());
        self.under_min_isr += u64::from(isr < min_isr);
        self.at_min_isr += u64::from(isr == min_isr);
        self.reassigning += u64::from(state.is_reassigning());
        self.not_preferred += u64::from(state.replicas.first() != Some(&state.leader));
    }
}

/// The partitions of the cluster, and this node's part in them.
#[derive(Default)]
pub(super) struct Census {
    pub(super) cluster: PartitionCounts,
    pub(super) led: PartitionCounts,
    pub(super) replicas: u64,
}

/// A sum over tiered partitions that this node leads.
#[derive(Clone, Copy, Default)]
pub(super) struct TierSizes {
    partitions: u64,
    /// Those whose manifest is known. Only they count in `remote_bytes`.
    pub(super) known: u64,
    pub(super) remote_bytes: u64,
    pub(super) backlog_bytes: u64,
}

impl TierSizes {
    pub(super) fn add(&mut self, sample: &TierSample) {
        self.partitions += 1;
        self.known += u64::from(sample.remote_bytes.is_some());
        self.remote_bytes += sample.remote_bytes.unwrap_or(0);
        self.backlog_bytes += sample.backlog_bytes;
    }

    /// `None` while a manifest is unknown, because a part of the sum would look like a deletion.
    pub(super) fn all_remote_bytes(&self) -> Option<u64> {
        (self.known == self.partitions).then_some(self.remote_bytes)
    }
}

impl View<'_> {
    pub(super) fn node(&self) -> Option<NodeId> {
        self.image.map(Image::node_id).or(self.config.node_id)
    }

    /// The active controller. A single node is its own.
    pub(super) fn controller(&self) -> Option<NodeId> {
        self.quorum.as_ref().map_or(self.image.map(Image::node_id), |quorum| quorum.leader)
    }

    /// Whether the metadata may have missed changes, because no controller keeps it current.
    pub(super) fn is_last_known(&self) -> bool {
        self.image.is_some()
            && (self.controller().is_none() || self.status.is_some_and(SharedStatus::is_stale))
    }

    pub(super) fn is_controller(&self) -> bool {
        self.controller().is_some() && self.controller() == self.node()
    }

    pub(super) fn topics(&self) -> impl Iterator<Item = &Topic> {
        self.image.into_iter().flat_map(Image::topics).map(|topic| &**topic)
    }

    pub(super) fn is_tiered(&self, topic: &Topic) -> bool {
        self.image.is_some_and(|image| image.is_tiered(topic))
    }

    /// Whether this node has a bucket, or the cluster has a tiered topic.
    pub(super) fn has_tiering(&self) -> bool {
        self.config.tier().is_some() || self.topics().any(|topic| self.is_tiered(topic))
    }

    pub(super) fn census(&self) -> Census {
        let (mut census, node) = (Census::default(), self.node());
        for topic in self.topics() {
            for state in &topic.partitions {
                census.cluster.add(topic, state);
                if Some(state.leader) == node {
                    census.led.add(topic, state);
                }
                census.replicas += u64::from(node.is_some_and(|it| state.replicas.contains(&it)));
            }
        }
        if self.quorum.is_none() {
            // A single node's metadata always names it as the leader.
            census.cluster.offline += self.unopened as u64;
        }
        census
    }

    /// Local replicas that are not open or refuse appends.
    pub(super) fn failed_replicas(&self) -> usize {
        self.unopened + self.collector.logs().filter(|log| log.has_failed).count()
    }

    /// The numbers of unfenced and of fenced brokers.
    pub(super) fn brokers(&self) -> (usize, usize) {
        self.image.map_or((0, 0), |image| {
            (image.unfenced_brokers().len(), image.brokers().filter(|it| it.is_fenced).count())
        })
    }

    /// The bytes of this node's replicas, by topic.
    pub(super) fn sizes(&self) -> HashMap<TopicId, u64> {
        let mut sizes = HashMap::new();
        for log in self.collector.logs() {
            *sizes.entry(log.partition.topic).or_default() += log.size_bytes;
        }
        sizes
    }

    /// The tiered partitions that this node leads, by topic.
    pub(super) fn tier_sizes(&self) -> HashMap<TopicId, TierSizes> {
        let mut sizes = HashMap::<_, TierSizes>::new();
        for sample in self.collector.tiers() {
            sizes.entry(sample.partition.topic).or_default().add(sample);
        }
        sizes
    }
}
