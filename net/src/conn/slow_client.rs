//! Detects a client that sends a request too slowly while memory is scarce.

use std::{cell::Cell, time::Duration};

use crate::limits;

/// How well a client keeps the minimum rate while it sends a request.
#[derive(Default)]
pub(super) struct RequestRate {
    /// The time until which the bytes so far are enough. A fast client saves nothing up.
    covered_until_ns: Cell<u64>,
}

impl RequestRate {
    /// A request begins, or the broker reads it again after a wait.
    pub(super) fn restart(&self, now_ns: u64) {
        self.covered_until_ns.set(now_ns);
    }

    pub(super) fn received(&self, bytes: usize, now_ns: u64) {
        let earned_ns = bytes as u64 * 1_000_000_000 / limits::FRAME_RATE_MIN_BYTES_PER_S;
        self.covered_until_ns.update(|until_ns| now_ns.min(until_ns + earned_ns));
    }

    /// How far the client is behind the minimum rate.
    pub(super) fn lag(&self, now_ns: u64) -> Duration {
        Duration::from_nanos(now_ns.saturating_sub(self.covered_until_ns.get()))
    }
}
