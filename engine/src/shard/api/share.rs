//! The operations of share consumers. `delivery` and `share_state` do the work.

use std::sync::Arc;

use crate::{
    io::Env,
    shard::{Shard, delivery::session::ShareSession, routing::Router, share_state::ShareStates},
    share::Statistics,
    types::{Offset, TopicPartition},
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
        *self.inner.deliveries.statistics()
    }

    /// The log start and the high watermark of a partition on any node, for a share group's lag.
    /// `None` if its leader does not respond.
    pub async fn log_bounds(&self, partition: TopicPartition) -> Option<(Offset, Offset)> {
        let states = ShareStates::new(self.inner.context.clone(), Router::new(self.clone()));
        states.log_bounds(partition).await
    }
}
