//! The new leader that a broker names with an error (KIP-951). A client that follows it needs
//! neither a Metadata request nor a backoff.

use std::{cell::OnceCell, collections::BTreeMap};

use super::cluster::{Broker, Cluster};
use crate::wire::{LeaderIdAndEpoch, List, NodeEndpoint};

/// The leader of one partition.
#[derive(Clone, Debug)]
pub(super) struct LeaderHint {
    leader: Broker,
    epoch: i32,
}

/// Reads the hints of one response.
pub(super) struct Hints<'r, 'a> {
    sender: i32,
    endpoints: &'r List<'a, NodeEndpoint<'a>>,
    by_id: OnceCell<BTreeMap<i32, NodeEndpoint<'a>>>,
}

impl<'r, 'a> Hints<'r, 'a> {
    /// `sender` is the node ID of the broker that has responded.
    pub(super) fn new(sender: i32, endpoints: &'r List<'a, NodeEndpoint<'a>>) -> Self {
        Self { sender, endpoints, by_id: OnceCell::new() }
    }

    /// The hint for a partition, if it names another broker and its address.
    pub(super) fn of(&self, named: Option<LeaderIdAndEpoch>) -> Option<LeaderHint> {
        let named = named.filter(|it| it.leader_id >= 0 && it.leader_id != self.sender)?;
        let all =
            self.by_id.get_or_init(|| self.endpoints.iter().map(|it| (it.node_id, it)).collect());
        let NodeEndpoint { node_id, host, port, rack } = all.get(&named.leader_id)?.clone();
        let leader = Broker { node_id, host: host.into(), port, rack: rack.map(Into::into) };
        Some(LeaderHint { leader, epoch: named.leader_epoch })
    }
}

impl LeaderHint {
    /// Changes the leader in `cluster` if the hint is newer. Returns the leader's node ID, unless
    /// `cluster` then disagrees with the hint.
    pub(super) fn apply(self, cluster: &mut Cluster, topic: &str, partition: i32) -> Option<i32> {
        let partitions = &mut cluster.topics.get_mut(topic)?.partitions;
        let at = partitions.binary_search_by_key(&partition, |it| it.partition).ok()?;
        let (known, node_id) = (&mut partitions[at], self.leader.node_id);
        if self.epoch > known.leader_epoch {
            (known.leader, known.leader_epoch) = (node_id, self.epoch);
            cluster.brokers.insert(node_id, self.leader);
        }
        (known.leader == node_id).then_some(node_id)
    }
}
