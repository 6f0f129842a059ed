//! The brokers of the whole cluster as clients see them, and who leads a partition.
//!
//! A single node answers from its own listeners, and a member from the registrations in the image.

use std::time::Duration;

use millrace_engine::{
    cluster::SharedStatus,
    io::{Clock, race},
    limits::{FENCED_BROKER_LISTED, METADATA_HOLD},
    meta::{self, Image, PartitionState, Registration},
    shard::owner_in_cluster,
    types::{NodeId, TopicPartition},
};

use super::{Broker, Peer, leader_hints::NO_LEADER, nodes::id_at};
use crate::{
    limits::{NEW_BROKERS_WAIT, NODE_ID_STEP},
    wire::PartitionEntry,
};

/// How often a held response checks whether the election has happened.
pub(super) const HOLD_POLL: Duration = Duration::from_millis(2);

/// A broker that clients of one listener can connect to.
pub(in crate::handler) struct ClientNode {
    pub(in crate::handler) id: i32,
    pub(in crate::handler) host: String,
    pub(in crate::handler) port: i32,
    pub(in crate::handler) rack: Option<String>,
    pub(in crate::handler) is_fenced: bool,
}

/// The unfenced nodes, or all if there is none, as for a moment when a whole cluster starts.
/// librdkafka forgets every broker that a response lacks, including its bootstrap servers, so an
/// empty list would cut it off for five minutes.
fn advertised(mut nodes: Vec<ClientNode>, stays: impl Fn(i32) -> bool) -> Vec<ClientNode> {
    if nodes.iter().any(|node| !node.is_fenced) {
        nodes.retain(|node| !node.is_fenced || stays(node.id));
    }
    nodes
}

fn node_count(broker: &Registration) -> u16 {
    u16::try_from(broker.endpoints.len()).unwrap_or(1)
}

impl Broker {
    /// All registered brokers that have the client's listener, the fenced ones too.
    pub(in crate::handler) fn registered_nodes(&self, peer: &Peer) -> Vec<ClientNode> {
        let image = self.image();
        if !image.is_replicated() {
            let nodes = self.nodes.all(peer.listener).map(|node| ClientNode {
                id: node.id,
                host: node.at.host.clone(),
                port: node.at.port.into(),
                rack: self.config.broker_rack.clone(),
                is_fenced: false,
            });
            return nodes.collect();
        }
        let (name, mut nodes) = (&self.nodes.first(peer.listener).at.listener, Vec::new());
        for broker in image.brokers() {
            let is_sick = broker.node == image.node_id() && self.shard.is_sick();
            for (index, endpoints) in (0..).zip(&broker.endpoints) {
                nodes.extend(endpoints.iter().filter(|it| it.listener == *name).map(|it| {
                    ClientNode {
                        id: id_at(broker.node, index),
                        host: it.host.clone(),
                        port: it.port.into(),
                        rack: broker.rack.clone(),
                        is_fenced: broker.is_fenced || is_sick,
                    }
                }));
            }
        }
        nodes
    }

    /// The brokers that a client can be sent to.
    pub(in crate::handler) fn online_nodes(&self, peer: &Peer) -> Vec<ClientNode> {
        advertised(self.registered_nodes(peer), |_| false)
    }

    /// The same, and the brokers that were fenced a moment ago. If one response both drops a broker
    /// and moves its partitions, librdkafka forgets their new leaders for up to a second.
    pub(in crate::handler) fn recently_online_nodes(&self, peer: &Peer) -> Vec<ClientNode> {
        advertised(self.registered_nodes(peer), |id| {
            let since = self.shard.time_since_fenced(self.host_of(id));
            since.is_some_and(|since| since < FENCED_BROKER_LISTED)
        })
    }

    /// Whether this broker has just started, and another member has never been online yet.
    pub(in crate::handler) fn expects_brokers(&self) -> bool {
        let uptime = Duration::from_nanos(self.shard.env().monotonic_ns() - self.started_ns);
        let is_new = |node| self.image().broker(node).is_none_or(|it| it.is_fenced && it.run == 0);
        let status = self.quorum.as_ref().filter(|_| uptime < NEW_BROKERS_WAIT);
        status.is_some_and(|it| it.quorum().members.iter().any(|member| is_new(member.node)))
    }

    /// Whether a topic with the default replication factor must wait for brokers that are starting.
    pub(in crate::handler) fn awaits_default_replicas(&self) -> bool {
        self.expects_brokers() && self.image().may_lack_new_brokers()
    }

    /// Whether this node is much slower than the others.
    pub(in crate::handler) fn is_sick(&self) -> bool {
        self.shard.is_sick() || self.quorum.as_ref().is_some_and(SharedStatus::is_sick)
    }

    /// Whether this node has just lost contact with the others, which are about to replace it.
    pub(in crate::handler) fn is_cut_off(&self) -> bool {
        self.quorum.as_ref().is_some_and(SharedStatus::is_cut_off)
    }

    /// Whether this node gets no new metadata, so that clients must ask another one.
    pub(in crate::handler) fn has_stale_metadata(&self) -> bool {
        self.quorum.as_ref().is_some_and(SharedStatus::is_stale)
    }

    /// Whether `host` is a registered broker without the listener that the client came through.
    pub(in crate::handler) fn lacks_listener(
        &self,
        image: &Image,
        peer: &Peer,
        host: NodeId,
    ) -> bool {
        let has_it = |broker: &Registration| {
            let name = &self.nodes.first(peer.listener).at.listener;
            broker.endpoints.iter().flatten().any(|endpoint| endpoint.listener == *name)
        };
        image.broker(host).is_some_and(|broker| !has_it(broker))
    }

    /// Whether `host` is neither fenced nor without the client's listener.
    pub(in crate::handler) fn is_available(
        &self,
        image: &Image,
        peer: &Peer,
        host: NodeId,
    ) -> bool {
        !image.broker(host).is_some_and(|broker| broker.is_fenced)
            && !self.lacks_listener(image, peer, host)
    }

    /// The broker that clients send admin requests to. Every broker takes them.
    pub(in crate::handler) fn controller_id(&self, peer: &Peer) -> i32 {
        let image = self.image();
        let mut online = image.unfenced_brokers();
        online.retain(|node| !self.lacks_listener(&image, peer, *node));
        online.retain(|node| *node != image.node_id() || !self.is_sick());
        online.iter().find(|it| **it == image.node_id()).or(online.first()).map_or(-1, |it| it.0)
    }

    /// The ID by which clients know the replica of `partition` on `host`.
    pub(in crate::handler) fn replica_id(
        &self,
        image: &Image,
        host: NodeId,
        partition: TopicPartition,
    ) -> i32 {
        match image.broker(host) {
            Some(broker) if node_count(broker) > 1 => {
                id_at(host, owner_in_cluster(partition, broker.shards).0 % node_count(broker))
            }
            None if !image.is_replicated() => self.nodes.id_on(host, self.shard.owner(partition)),
            _ => host.0,
        }
    }

    /// The ID of the partition's leader, or -1. A replica that did not open leads nothing, and
    /// neither does a sick node. A leader without the client's listener is of no use to it.
    pub(in crate::handler) fn leader_id(
        &self,
        image: &Image,
        peer: &Peer,
        partition: TopicPartition,
        state: &PartitionState,
    ) -> i32 {
        let is_offline = state.leader == image.node_id()
            && (self.shard.is_offline(partition) || self.shard.is_sick());
        let is_missing =
            state.leader == meta::NO_LEADER || self.lacks_listener(image, peer, state.leader);
        if is_offline || is_missing || self.has_stale_metadata() {
            return NO_LEADER;
        }
        self.replica_id(image, state.leader, partition)
    }

    /// Fills the fields of `entry` that Metadata and DescribeTopicPartitions share, but for the
    /// error. A replica is offline if the client cannot use its broker, or if it did not open here.
    pub(in crate::handler) fn describe_partition(
        &self,
        (image, peer): (&Image, &Peer),
        partition: TopicPartition,
        state: &PartitionState,
        entry: &mut PartitionEntry,
    ) {
        let id = |host: &NodeId| self.replica_id(image, *host, partition);
        let is_offline = |host: &&NodeId| {
            !self.is_available(image, peer, **host)
                || (**host == image.node_id() && self.shard.is_offline(partition))
        };
        entry.index = partition.partition.0;
        entry.leader = self.leader_id(image, peer, partition, state);
        entry.leader_epoch = state.leader_epoch.0;
        entry.replicas.clear();
        entry.replicas.extend(state.replicas.iter().map(id));
        entry.isr.clear();
        entry.isr.extend(state.isr.iter().map(id));
        entry.offline.clear();
        entry.offline.extend(state.replicas.iter().filter(is_offline).map(id));
    }

    /// The host that a client means by the ID of a node, which may be a per-core one.
    pub(in crate::handler) fn host_of(&self, id: i32) -> NodeId {
        let (image, host) = (self.image(), NodeId(id % NODE_ID_STEP));
        match image.broker(host).filter(|_| !image.has_broker(NodeId(id))) {
            Some(broker) if id / NODE_ID_STEP < i32::from(node_count(broker)) => host,
            _ => self.nodes.host_of(id),
        }
    }

    /// Waits briefly if a broker has just died and its partitions have no new leaders yet. A stale
    /// response would make the client back off for longer than the election takes.
    pub(in crate::handler) async fn wait_for_election(&self) {
        let Some(status) = self.quorum.as_ref().filter(|it| it.is_election_imminent()) else {
            return;
        };
        let env = self.shard.env();
        let elected = async {
            while status.is_election_imminent() || self.lags_behind_node() {
                env.sleep(HOLD_POLL).await;
            }
        };
        race(elected, env.sleep(METADATA_HOLD)).await;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn clients_are_never_given_an_empty_list_of_brokers() {
        let ids = |fenced: [bool; 2], stays: i32| {
            let node = |(id, is_fenced)| ClientNode {
                id,
                host: String::new(),
                port: 1,
                rack: None,
                is_fenced,
            };
            let nodes = advertised((1..).zip(fenced).map(node).collect(), |id| id == stays);
            nodes.iter().map(|node| node.id).collect::<Vec<_>>()
        };
        assert_eq!(ids([true, false], 0), [2]);
        assert_eq!(ids([true, false], 1), [1, 2]);
        assert_eq!(ids([true, true], 0), [1, 2]);
        assert_eq!(ids([true, true], 1), [1, 2]);
    }
}
