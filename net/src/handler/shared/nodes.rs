//! The broker nodes that this host presents to clients: which node serves a shard, and at which
//! address.
//!
//! Clients send a request to the leader of its partition. With `millrace.listeners.mode=per-core`,
//! each core is a node with its own port, so requests arrive at the core that owns the partition.
//! Otherwise one node stands for all shards. Handlers do not depend on the mode.
//!
//! The metadata only knows the host: replicas, settings and quotas belong to it. Any node serves
//! any request, through another shard if needed, so stale metadata never blocks a client.

use millrace_engine::{
    error::{Error, Kind, Result},
    meta::Endpoint,
    types::{NodeId, ShardId, TopicPartition},
};

use super::Broker;
use crate::{
    limits::{NODE_ID_STEP, NODES_PER_HOST_MAX},
    session::share::SessionCount,
};

/// A node, as clients of one listener know it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Node<'a> {
    /// Its node id.
    pub(crate) id: i32,
    /// Where it is reached.
    pub(crate) at: &'a Endpoint,
}

/// All nodes of this host. The first one has the host's own id, and answers for its metadata.
#[derive(Debug)]
pub(crate) struct Nodes {
    host: NodeId,
    count: u16,
    /// By node, then by listener.
    advertised: Vec<Vec<Endpoint>>,
    /// By node, because a consumer has a session with each.
    share_sessions: Vec<SessionCount>,
}

impl Nodes {
    /// How many nodes a host of so many shards is. Beyond the most there may be, shards share one.
    pub(crate) fn count_for(shards: usize, is_per_core: bool) -> u16 {
        let most = if is_per_core { NODES_PER_HOST_MAX } else { 1 };
        u16::try_from(shards).map_or(most, |shards| shards.clamp(1, most))
    }

    /// Checks that a host of that id can be `count` nodes.
    ///
    /// # Errors
    /// `Invalid` where their ids could be those of another host's.
    pub(crate) fn check_id(host: NodeId, count: u16) -> Result<()> {
        if count == 1 || host.0 < NODE_ID_STEP {
            return Ok(());
        }
        let text = format!(
            "node.id is {}, but millrace.listeners.mode=per-core needs an id below \
             {NODE_ID_STEP}; use the mode single, or a lower id with a new data directory",
            host.0
        );
        Err(Error::new(Kind::Invalid, text))
    }

    /// Those of `host`: `advertised` has an entry for each node, with one for each listener.
    ///
    /// # Errors
    /// As [`Nodes::check_id`].
    pub(crate) fn new(host: NodeId, advertised: Vec<Vec<Endpoint>>) -> Result<Self> {
        let count = u16::try_from(advertised.len()).expect("nodes are bounded");
        assert!(count > 0, "a host is a node");
        Self::check_id(host, count)?;
        let share_sessions = (0..count).map(|_| SessionCount::default()).collect();
        Ok(Self { host, count, advertised, share_sessions })
    }

    /// The share sessions of the node that serves `shard`.
    pub(in crate::handler) fn share_sessions(&self, shard: ShardId) -> &SessionCount {
        &self.share_sessions[usize::from(self.index_of(shard))]
    }

    /// The index of the node that serves `shard`. Shards are assigned to nodes round-robin.
    pub(crate) fn index_of(&self, shard: ShardId) -> u16 {
        shard.0 % self.count
    }

    /// The shards that the node at `index` serves, out of `shards` in total.
    pub(crate) fn shards_at(&self, index: u16, shards: u16) -> impl Iterator<Item = ShardId> {
        (0..shards).map(ShardId).filter(move |shard| self.index_of(*shard) == index)
    }

    /// All of them, for a client of that listener, by ascending id.
    pub(crate) fn all(&self, listener: usize) -> impl Iterator<Item = Node<'_>> {
        (0..self.count).map(move |index| self.node(index, listener))
    }

    /// The first of them, for a client of that listener.
    pub(crate) fn first(&self, listener: usize) -> Node<'_> {
        self.node(0, listener)
    }

    /// The one that serves `shard`, for a client of that listener.
    #[cfg(test)]
    pub(crate) fn serving(&self, shard: ShardId, listener: usize) -> Node<'_> {
        self.node(self.index_of(shard), listener)
    }

    fn node(&self, index: u16, listener: usize) -> Node<'_> {
        Node { id: id_at(self.host, index), at: &self.advertised[usize::from(index)][listener] }
    }

    /// The ids of all of them, ascending.
    pub(crate) fn ids(&self) -> impl Iterator<Item = i32> {
        (0..self.count).map(move |index| id_at(self.host, index))
    }

    /// The id by which clients know a replica that `shard` of `host` keeps.
    pub(crate) fn id_on(&self, host: NodeId, shard: ShardId) -> i32 {
        id_at(host, self.index_of(shard))
    }

    /// The host that a client means by the id of a node: this one by that of each of its own.
    pub(crate) fn host_of(&self, id: i32) -> NodeId {
        if self.ids().any(|own| own == id) { self.host } else { NodeId(id) }
    }
}

pub(super) fn id_at(NodeId(host): NodeId, index: u16) -> i32 {
    host.saturating_add(i32::from(index).saturating_mul(NODE_ID_STEP))
}

impl Broker {
    /// Whether the node that this shard serves is the one that clients ask about `partition`.
    /// What tools put together from the answers of all nodes, each tells of its own partitions.
    pub(in crate::handler) fn is_asked_about(&self, partition: TopicPartition) -> bool {
        let index = |shard| self.nodes.index_of(shard);
        index(self.shard.owner(partition)) == index(self.shard.id())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A host whose nodes have two listeners each.
    fn nodes(host: i32, shards: usize, is_per_core: bool) -> Nodes {
        let advertised = |port: u16, listener: &str| {
            let (listener, host) = (listener.to_owned(), "host".to_owned());
            Endpoint { listener, host, port }
        };
        let of_node = |index: u16| {
            vec![advertised(9_092 + index, "INSIDE"), advertised(19_092 + index, "OUTSIDE")]
        };
        let count = Nodes::count_for(shards, is_per_core);
        Nodes::new(NodeId(host), (0..count).map(of_node).collect()).expect("a low id")
    }

    #[test]
    fn each_core_is_a_node_with_a_port_of_its_own() {
        let nodes = nodes(3, 4, true);
        let told = |listener| {
            let all = nodes.all(listener).map(|node| (node.id, node.at.port));
            all.collect::<Vec<_>>()
        };
        let ids = [3, 1_000_003, 2_000_003, 3_000_003];
        assert!(told(0).into_iter().eq(ids.into_iter().zip(9_092_u16..)));
        assert!(told(1).into_iter().eq(ids.into_iter().zip(19_092_u16..)));
        for (shard, id) in (0..).map(ShardId).zip(ids) {
            assert_eq!(nodes.serving(shard, 1).id, id);
            assert_eq!(nodes.id_on(NodeId(3), shard), id);
            assert_eq!(nodes.host_of(id), NodeId(3));
            assert!(nodes.shards_at(nodes.index_of(shard), 4).eq([shard]));
        }
        for other in [0, 4, 1_000_004, 4_000_003, -1, i32::MAX] {
            assert_eq!(nodes.host_of(other), NodeId(other), "another host's, if anybody's");
        }
    }

    #[test]
    fn one_node_stands_for_all_shards() {
        let nodes = nodes(i32::MAX, 4, false);
        assert!(nodes.ids().eq([i32::MAX]));
        assert!((0..4).all(|shard| nodes.serving(ShardId(shard), 0).id == i32::MAX));
        assert!(nodes.shards_at(0, 4).eq((0..4).map(ShardId)));
    }

    #[test]
    fn above_the_most_there_may_be_shards_share_a_node() {
        let nodes = nodes(1, 19, true);
        assert_eq!(nodes.ids().count(), 8);
        assert!(nodes.shards_at(2, 19).eq([2, 10, 18].map(ShardId)));
        assert!(nodes.shards_at(3, 19).eq([3, 11].map(ShardId)));
        let shards = (0..8).map(|index| nodes.shards_at(index, 19).count());
        assert_eq!(shards.sum::<usize>(), 19, "each has a node");
    }

    #[test]
    fn a_host_whose_id_is_too_high_is_one_node() {
        assert!(Nodes::check_id(NodeId(999_999), 8).is_ok());
        assert!(Nodes::check_id(NodeId(1_000_000), 1).is_ok());
        let refused = Nodes::check_id(NodeId(1_000_000), 2).expect_err("it could be another's");
        let line = refused.to_string();
        assert!(line.contains("node.id is 1000000") && !line.contains('\n'), "{line}");
    }
}
