//! The block of producer ids that one shard hands out.

use millrace_engine::{
    meta::{Command, Outcome},
    types::ProducerId,
};

use super::{Broker, metadata_commands::submit};
use crate::wire::ErrorCode;

/// The unused ids of a shard's block. Ids that are left at shutdown are never handed out.
#[derive(Default)]
pub struct ProducerIds {
    left: std::cell::RefCell<std::ops::Range<i64>>,
}

impl ProducerIds {
    pub(in crate::handler) fn take(&self) -> Option<i64> {
        self.left.borrow_mut().next()
    }

    /// Adds a reserved block. Two requests may each have fetched one: the older is dropped, which
    /// wastes ids and repeats none.
    pub(in crate::handler) fn refill(&self, first: i64, count: i32) {
        *self.left.borrow_mut() = first..first.saturating_add(i64::from(count));
    }
}

/// An id from this shard's block, or from a new block once that is used up.
pub(in crate::handler) async fn next_id(broker: &Broker) -> Result<ProducerId, ErrorCode> {
    loop {
        if let Some(id) = broker.producer_ids.take() {
            return Ok(ProducerId(id));
        }
        match submit(broker, Command::ReserveProducerIds).await {
            Ok(Outcome::ProducerIds { first, count }) => broker.producer_ids.refill(first.0, count),
            Ok(_) => return Err(ErrorCode::UnknownServerError),
            // The metadata log is busy, out of space or shutting down. Older Java clients retry
            // this code, and treat REQUEST_TIMED_OUT and KAFKA_STORAGE_ERROR as fatal here.
            Err(_) => return Err(ErrorCode::CoordinatorLoadInProgress),
        }
    }
}
