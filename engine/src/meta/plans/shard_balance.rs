//! Spreads new partitions over the shards of their brokers.
//!
//! A replica's shard follows from the topic ID, the partition index and the broker's shard count.
//! The controller cannot choose it, but it has two other choices. It chooses which partition gets
//! which list of replicas, which evens out a topic. It also chooses the topic ID, which rotates the
//! topic over each broker's shards and so evens out many small topics.

use std::collections::BTreeMap;

use crate::{
    limits::{PLACEMENT_EXCHANGES_TRIED_MAX, PLACEMENT_FOLLOWER_PARTNERS},
    meta::records::partition::PartitionState,
    types::{NodeId, PartitionIndex, ShardId, TopicId, TopicPartition},
};

/// Which replicas of a partition are meant.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Role {
    PreferredLeader,
    Replica,
}

impl Role {
    fn nodes(self, state: &PartitionState) -> impl Iterator<Item = NodeId> {
        let count = if self == Self::PreferredLeader { 1 } else { state.replicas.len() };
        state.replicas.iter().copied().take(count)
    }
}

/// The partitions on one shard, or on several.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(super) struct Load {
    leaders: i64,
    replicas: i64,
}

impl Load {
    fn of(&mut self, role: Role) -> &mut i64 {
        match role {
            Role::PreferredLeader => &mut self.leaders,
            Role::Replica => &mut self.replicas,
        }
    }
}

/// The load of each shard of each broker. Replicas on other nodes are ignored.
#[derive(Clone)]
pub(super) struct ShardLoads {
    owner: fn(TopicPartition, u16) -> ShardId,
    brokers: BTreeMap<NodeId, Vec<Load>>,
}

impl ShardLoads {
    /// No load yet, on brokers with these shard counts that map partitions to shards with `owner`.
    pub(super) fn new(
        brokers: impl Iterator<Item = (NodeId, u16)>,
        owner: fn(TopicPartition, u16) -> ShardId,
    ) -> Self {
        let mut loads = Self { owner, brokers: BTreeMap::new() };
        for (node, shards) in brokers {
            assert!(shards > 0, "a broker has a shard");
            loads.brokers.insert(node, vec![Load::default(); shards.into()]);
        }
        loads
    }

    /// The highest shard count of a broker.
    pub(super) fn most_shards(&self) -> usize {
        self.brokers.values().map(Vec::len).max().unwrap_or(1)
    }

    /// Counts `partitions`, whose indexes start at `first`.
    pub(super) fn add(&mut self, topic: TopicId, first: usize, partitions: &[PartitionState]) {
        for (index, state) in (first..).zip(partitions) {
            for role in [Role::PreferredLeader, Role::Replica] {
                self.change(partition(topic, index), state, role, 1);
            }
        }
    }

    /// The sum of the loads of the shards on which `partitions` are.
    pub(super) fn under(&mut self, topic: TopicId, partitions: &[PartitionState]) -> Load {
        let mut sum = Load::default();
        for (index, state) in partitions.iter().enumerate() {
            for role in [Role::PreferredLeader, Role::Replica] {
                for node in role.nodes(state) {
                    let count = self.count(node, partition(topic, index), role);
                    *sum.of(role) += count.map_or(0, |count| *count);
                }
            }
        }
        sum
    }

    /// The sums of the squares of the shards' leaders, and of the brokers' leaders. Even loads
    /// give the lowest sums.
    pub(super) fn leader_imbalance(&self) -> (i64, i64) {
        let shards = self.brokers.values().flatten().map(|it| it.leaders.pow(2));
        let of_broker = |shards: &Vec<Load>| shards.iter().map(|it| it.leaders).sum::<i64>().pow(2);
        (shards.sum(), self.brokers.values().map(of_broker).sum())
    }

    /// Counts `partitions`, and exchanges their lists of replicas until no shard has more than an
    /// even share of its broker's load, or no exchange helps. The load of each broker stays the
    /// same, and so does the spread over racks.
    pub(super) fn add_evenly(
        &mut self,
        topic: TopicId,
        first: usize,
        partitions: &mut [PartitionState],
    ) {
        self.add(topic, first, partitions);
        let before = self.leader_imbalance().1;
        let mut search = Search { shares: self.shares(), loads: self, topic, first, partitions };
        // The last round corrects what an exchange for the sake of replicas has done to leaders.
        for role in [Role::PreferredLeader, Role::Replica, Role::PreferredLeader] {
            search.even_out(role);
        }
        assert_eq!(self.leader_imbalance().1, before, "exchanges keep each broker's leaders");
    }

    /// Whether no shard has more than an even share of its broker's leaders, rounded up.
    pub(super) fn has_even_leaders(&self) -> bool {
        let shares = self.shares();
        self.brokers
            .iter()
            .all(|(node, all)| all.iter().all(|it| it.leaders <= shares[node].leaders))
    }

    /// Each broker's load per shard, rounded up.
    fn shares(&self) -> BTreeMap<NodeId, Load> {
        let mut shares = BTreeMap::new();
        for (node, shards) in &self.brokers {
            let count = i64::try_from(shards.len()).expect("shards are bounded");
            let share =
                |of: fn(&Load) -> i64| (shards.iter().map(of).sum::<i64>() + count - 1) / count;
            let (leaders, replicas) = (share(|it| it.leaders), share(|it| it.replicas));
            shares.insert(*node, Load { leaders, replicas });
        }
        shares
    }

    fn count(&mut self, node: NodeId, id: TopicPartition, role: Role) -> Option<&mut i64> {
        let shards = self.brokers.get_mut(&node)?;
        let shard = (self.owner)(id, u16::try_from(shards.len()).expect("shards are bounded"));
        Some(shards[usize::from(shard.0)].of(role))
    }

    /// Counts a partition (`by` 1) or takes it off (-1). Returns the change of the sum of the
    /// squares of the counts.
    fn change(&mut self, id: TopicPartition, state: &PartitionState, role: Role, by: i64) -> i64 {
        let mut squares = 0;
        for node in role.nodes(state) {
            if let Some(count) = self.count(node, id, role) {
                squares += (*count + by).pow(2) - count.pow(2);
                *count += by;
            }
        }
        squares
    }
}

/// The search for exchanges among the new partitions of a topic.
struct Search<'a> {
    loads: &'a mut ShardLoads,
    shares: BTreeMap<NodeId, Load>,
    topic: TopicId,
    first: usize,
    partitions: &'a mut [PartitionState],
}

impl Search<'_> {
    /// Looks for a partner for each partition on an overloaded shard. Each exchange lowers a sum
    /// of squares, so the search ends.
    ///
    /// With equal shard counts, a leader of a new topic always finds a partner: if its broker has
    /// two more leaders on one shard than on another, some broker has fewer there.
    fn even_out(&mut self, role: Role) {
        let (count, mut tries) = (self.partitions.len(), 0..PLACEMENT_EXCHANGES_TRIED_MAX);
        // Followers often have no partner, and a full search for each would take too long.
        let partners = if role == Role::Replica { PLACEMENT_FOLLOWER_PARTNERS } else { count };
        let mut has_improved = true;
        while std::mem::take(&mut has_improved) && !tries.is_empty() {
            for at in 0..count {
                if self.is_overloaded(at, role) {
                    let mut others = (at + 1..count).chain(0..at).take(partners).zip(&mut tries);
                    has_improved |= others.any(|(other, _)| self.try_exchange(at, other, role));
                }
            }
        }
    }

    fn is_overloaded(&mut self, at: usize, role: Role) -> bool {
        let id = partition(self.topic, self.first + at);
        role.nodes(&self.partitions[at]).any(|node| {
            self.loads.count(node, id, role) > self.shares.get_mut(&node).map(|it| it.of(role))
        })
    }

    /// Exchanges the replicas of two partitions if that makes `role` more even, and the leaders no
    /// less even.
    fn try_exchange(&mut self, one: usize, other: usize, role: Role) -> bool {
        let leaders = self.recount([one, other], Role::PreferredLeader, 1);
        if leaders < 0 || (leaders == 0 && role == Role::Replica) {
            if self.recount([one, other], Role::Replica, 1) < 0 || leaders < 0 {
                self.partitions.swap(one, other);
                return true;
            }
            self.recount([one, other], Role::Replica, -1);
        }
        self.recount([one, other], Role::PreferredLeader, -1);
        false
    }

    /// Counts two partitions as if they were exchanged (`by` 1), or undoes that (-1). Returns the
    /// change of the sum of squares.
    fn recount(&mut self, [one, other]: [usize; 2], role: Role, by: i64) -> i64 {
        let change = |(at, state, by): (usize, usize, i64)| {
            let id = partition(self.topic, self.first + at);
            self.loads.change(id, &self.partitions[state], role, by)
        };
        [(one, one, -by), (other, other, -by), (one, other, by), (other, one, by)]
            .into_iter()
            .map(change)
            .sum()
    }
}

fn partition(topic: TopicId, index: usize) -> TopicPartition {
    let index = i32::try_from(index).expect("the partitions of a topic are bounded");
    TopicPartition { topic, partition: PartitionIndex(index) }
}

#[cfg(test)]
mod tests;
