//! The operations of share consumers. `delivery` and `share_state` do the work.

use std::sync::Arc;

use crate::{
    io::Env,
    shard::{
        Shard, delivery::session::ShareSession, requests::Request, routing::Router,
        share_state::ShareStates,
    },
    share::Statistics,
    types::{Offset, ShardId, StalledQueue, TopicPartition},
};

impl<E: Env> Shard<E> {
    /// Begins a session of a consumer of this share group.
    #[must_use]
    pub fn share_session(&self, group: Arc<str>) -> ShareSession<E> {
        ShareSession::begin(self.inner.deliveries.clone(), Router::new(self.clone()), group)
    }

    /// What this shard has delivered to share groups.
    #[must_use]
    pub fn share_statistics(&self) -> Statistics {
        let stalled = self.inner.deliveries.stalled().len() as u64;
        Statistics { stalled, ..*self.inner.deliveries.statistics() }
    }

    /// The share-partitions of this node that wait for an operator. It asks all shards.
    pub async fn stalled_queues(&self) -> Vec<StalledQueue> {
        let mut all = Vec::new();
        for shard in (0..self.count()).map(ShardId) {
            all.extend(self.ask(shard, Stalled).await.unwrap_or_default());
        }
        all
    }

    /// The log start and the high watermark of a partition on any node, for a share group's lag.
    /// The text says why delivery to `group` waits for an operator there. `None` if the leader does
    /// not respond.
    pub async fn log_bounds(
        &self,
        partition: TopicPartition,
        group: Option<&str>,
    ) -> Option<(Offset, Offset, Option<String>)> {
        let states = ShareStates::new(self.inner.context.clone(), Router::new(self.clone()));
        states.log_bounds(partition, group).await
    }
}

struct Stalled;

impl<E: Env> Request<E> for Stalled {
    type Response = Vec<StalledQueue>;

    async fn serve(self, shard: Shard<E>) -> Self::Response {
        shard.inner.deliveries.stalled()
    }
}
