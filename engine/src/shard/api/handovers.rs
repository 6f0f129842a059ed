//! What a request handler asks about planned leader changes.
//!
//! Nodes learn of a change at different times, so a client can reach the new leader before that
//! knows of its role. An error would cost the client its backoff, which is far longer than the wait
//! for the metadata.

use std::{rc::Rc, time::Duration};

use crate::{
    io::Env,
    shard::{
        Shard,
        context::handovers::{Announcement, HandoverState},
    },
    types::{PartitionIndex, TopicId, TopicPartition},
};

/// The planned leader changes, as one shard knows them.
pub struct Handovers<'a, E: Env> {
    state: &'a HandoverState,
    env: &'a E,
}

/// A leader change that the controller is about to commit.
pub struct Handover(Rc<Announcement>);

impl Handover {
    /// Completes when this node acts on the change, or after a second without it.
    pub async fn over(self) {
        self.0.over().await;
    }
}

impl<'a, E: Env> Handovers<'a, E> {
    /// Those that `shard` knows of.
    #[must_use]
    pub fn of(shard: &'a Shard<E>) -> Self {
        Self { state: shard.inner.context.handovers(), env: shard.env() }
    }

    /// Whether no change is announced.
    #[must_use]
    pub fn is_calm(&self) -> bool {
        self.state.is_calm()
    }

    /// The change that may make this node the leader of a partition that it does not lead yet.
    #[must_use]
    pub fn incoming(&self, id: TopicPartition) -> Option<Handover> {
        self.state.incoming(id).map(Handover)
    }

    /// The change that ends the leader epoch of a partition.
    #[must_use]
    pub fn of_partition(&self, id: TopicPartition) -> Option<Handover> {
        self.state.within(id, id).map(Handover)
    }

    /// A change that ends the leader epoch of any partition of a topic.
    #[must_use]
    pub fn of_topic(&self, topic: TopicId) -> Option<Handover> {
        let id = |index| TopicPartition { topic, partition: PartitionIndex(index) };
        self.state.within(id(0), id(i32::MAX)).map(Handover)
    }

    /// When this node last took a partition over from another leader, on the monotonic clock.
    #[must_use]
    pub fn gained_ns(&self) -> Option<u64> {
        self.state.gained_ns()
    }

    /// Completes when this node next does so.
    pub async fn next_gain(&self) {
        let before = self.gained_ns();
        self.state.until(|| self.gained_ns() != before).await;
    }

    /// The time since then.
    pub(super) fn since_gain(&self) -> Option<Duration> {
        self.gained_ns().map(|it| Duration::from_nanos(self.env.monotonic_ns() - it))
    }
}
