//! Who reads which partitions of a group of the consumer protocol: the assignors that Apache Kafka
//! brings along, `uniform` and `range`.
//!
//! Knows members by what they read and what they had. Invariant: each partition of a topic that
//! anybody reads is given to one of those who do, and to one only.

mod range;
#[cfg(test)]
mod tests;
mod uniform;

use std::collections::{BTreeMap, BTreeSet};

pub use crate::config::Assignor;
use crate::types::TopicId;

/// Partitions by topic; a topic without any is not in it.
pub type Assignment = BTreeMap<TopicId, BTreeSet<i32>>;

/// What each of `readers` is to have, in their order.
pub(super) fn assign(assignor: Assignor, readers: &Readers<'_>) -> Vec<Assignment> {
    match assignor {
        Assignor::Uniform => uniform::assign(readers),
        Assignor::Range => range::assign(readers),
    }
}

/// Members and what they read: all that an assignor goes by.
///
/// Most groups have one subscription, whoever their members are. Nothing here looks at each topic
/// of each member, so that the work grows with partitions, and with members, but not with both.
#[derive(Clone, Debug, Default)]
pub(super) struct Readers<'a> {
    pub(super) all: Vec<Reader<'a>>,
    /// What members read: each set once.
    pub(super) subscriptions: Vec<BTreeSet<TopicId>>,
    /// The number of partitions of every topic that is read.
    pub(super) topics: BTreeMap<TopicId, i32>,
}

/// A member as assignors see it.
#[derive(Clone, Debug)]
pub(super) struct Reader<'a> {
    pub(super) member_id: &'a str,
    pub(super) instance_id: Option<&'a str>,
    /// The index of its subscription.
    pub(super) subscription: usize,
    /// What it was to have before.
    pub(super) before: &'a Assignment,
}

impl Readers<'_> {
    /// For each topic the subscriptions that name it, by their places, ascending.
    fn subscriptions_by_topic(&self) -> BTreeMap<TopicId, Vec<usize>> {
        let mut by_topic: BTreeMap<TopicId, Vec<usize>> =
            self.topics.keys().map(|topic| (*topic, Vec::new())).collect();
        for (index, topics) in self.subscriptions.iter().enumerate() {
            for topic in topics {
                by_topic.entry(*topic).or_default().push(index);
            }
        }
        by_topic
    }

    /// For each subscription the members that have it, by their ranks in `order`, which names them
    /// by their places.
    fn ranks_by_subscription(&self, order: impl IntoIterator<Item = usize>) -> Vec<Vec<usize>> {
        let mut ranks = vec![Vec::new(); self.subscriptions.len()];
        for (rank, index) in order.into_iter().enumerate() {
            ranks[self.all[index].subscription].push(rank);
        }
        ranks
    }

    fn partitions(&self, topic: TopicId) -> i32 {
        self.topics.get(&topic).copied().unwrap_or(0)
    }
}

/// Adds one partition.
fn give(assignment: &mut Assignment, topic: TopicId, partition: i32) {
    assignment.entry(topic).or_default().insert(partition);
}
