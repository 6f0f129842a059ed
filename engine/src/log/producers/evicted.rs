//! What a log remembers of the producers that it has evicted before they expired.
//!
//! A retry has the producer ID and the timestamps of its first attempt. The largest of each
//! therefore cover every retry that the log can no longer recognise, and the log refuses those.

use super::Producer;
use crate::{batch::Header, types::ProducerId};

/// See the module.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Evicted {
    pub(crate) largest_id: ProducerId,
    pub(crate) largest_timestamp_ms: i64,
    /// The wall time of the last eviction. None of them has written since.
    pub(crate) at_ms: i64,
}

impl Evicted {
    pub(super) fn of(id: ProducerId, producer: &Producer, at_ms: i64) -> Self {
        Self { largest_id: id, largest_timestamp_ms: producer.largest_timestamp_ms(), at_ms }
    }

    /// Covers the producers of `other` too.
    pub(super) fn and(self, other: Option<Self>) -> Self {
        let other = other.unwrap_or(self);
        Self {
            largest_id: ProducerId(self.largest_id.0.max(other.largest_id.0)),
            largest_timestamp_ms: self.largest_timestamp_ms.max(other.largest_timestamp_ms),
            at_ms: self.at_ms.max(other.at_ms),
        }
    }

    /// Whether all of them would have expired by now.
    pub(super) fn has_expired(&self, now_ms: i64, expiration_ms: i64) -> bool {
        now_ms.saturating_sub(self.at_ms) >= expiration_ms
    }

    /// Whether one of them may have sent this batch before. None had an open transaction, so none
    /// retries a transactional batch.
    pub(super) fn may_have_sent(&self, header: &Header) -> bool {
        !header.is_transactional()
            && header.producer_id.0 <= self.largest_id.0
            && header.max_timestamp_ms <= self.largest_timestamp_ms
    }
}
