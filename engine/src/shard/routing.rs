//! Takes a request to the shard that owns or leads a partition, on this node or another.

use std::time::Duration;

use crate::{
    io::Env,
    shard::{Shard, failure::Failure, requests::Request},
    types::{ShardId, TopicPartition},
};

/// The way to leaders on other nodes. Replication provides it, because it owns the links.
pub(super) trait RemoteLeaders {
    /// Whether the newest metadata has this node lead `id`. A single node leads everything.
    fn leads_here(&self, id: TopicPartition) -> bool;

    /// Sends an encoded request to the shard of another node that leads `id`, and returns the
    /// encoded response.
    async fn call_remote_leader(
        &self,
        id: TopicPartition,
        request: Vec<u8>,
    ) -> Result<Vec<u8>, Failure>;

    /// Completes when a request to the leader of `id` should be given up. If a long frame holds the
    /// response up at the `timeout`, the time starts again after that frame.
    async fn call_timeout(&self, id: TopicPartition, timeout: Duration);
}

/// Sends requests for a part that has no other access to its shard.
///
/// It keeps the shard alive, because the shard serves its own requests. Sessions and tasks may hold
/// one, but a field of the shard must not.
#[derive(Clone)]
pub(super) struct Router<E: Env> {
    shard: Shard<E>,
}

impl<E: Env> Router<E> {
    pub(super) fn new(shard: Shard<E>) -> Self {
        Self { shard }
    }

    /// The shard of this node that owns `partition`.
    pub(super) fn owner(&self, partition: TopicPartition) -> ShardId {
        self.shard.owner(partition)
    }

    /// See [`Shard::ask`].
    pub(super) fn ask<R: Request<E>>(
        &self,
        to: ShardId,
        request: R,
    ) -> impl Future<Output = Option<R::Response>> {
        self.shard.ask(to, request)
    }

    /// See [`Shard::begin_request`].
    pub(super) async fn begin<R: Request<E>>(
        &self,
        to: ShardId,
        request: R,
    ) -> impl Future<Output = Option<R::Response>> + use<E, R> {
        self.shard.begin_request(to, request).await
    }

    /// Completes when the request has its place in the order of the shard `to`. Its response is
    /// discarded.
    pub(super) async fn tell(&self, to: ShardId, request: impl Request<E>) {
        drop(self.shard.begin_request(to, request).await);
    }

    pub(super) fn remote_leaders(&self) -> &impl RemoteLeaders {
        &self.shard
    }
}
