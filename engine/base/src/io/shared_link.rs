//! What the shards of a node have in flight to one follower.
//!
//! The bytes form one queue, of which two counters give the head and the tail. Shards that race may
//! lose an update of the limit, which does no harm.

use std::sync::atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed};

use super::round_trip::RoundTrip;
use crate::limits::REPLICATION_WINDOW_BYTES;

/// See the module.
#[derive(Debug)]
pub struct SharedLink {
    round_trip: RoundTrip,
    added_bytes: AtomicU64,
    removed_bytes: AtomicU64,
    limit: AtomicUsize,
    progress_ns: AtomicU64,
}

impl Default for SharedLink {
    fn default() -> Self {
        let (round_trip, added_bytes, removed_bytes, progress_ns) = Default::default();
        let limit = AtomicUsize::new(REPLICATION_WINDOW_BYTES);
        Self { round_trip, added_bytes, removed_bytes, limit, progress_ns }
    }
}

impl SharedLink {
    pub fn round_trip(&self) -> &RoundTrip {
        &self.round_trip
    }

    /// The position of the next bytes that are added.
    pub fn tail(&self) -> u64 {
        self.added_bytes.load(Relaxed)
    }

    /// The bytes that must still be removed before `position` is at the head.
    pub fn ahead_of(&self, position: u64) -> usize {
        let bytes = position.saturating_sub(self.removed_bytes.load(Relaxed));
        usize::try_from(bytes).unwrap_or(usize::MAX)
    }

    pub fn add(&self, bytes: usize) {
        self.added_bytes.fetch_add(bytes as u64, Relaxed);
    }

    pub fn remove(&self, bytes: usize) {
        self.removed_bytes.fetch_add(bytes as u64, Relaxed);
    }

    /// A shard sends if less than this is ahead of it.
    pub fn limit(&self) -> usize {
        self.limit.load(Relaxed)
    }

    pub fn set_limit(&self, bytes: usize) {
        self.limit.store(bytes, Relaxed);
    }

    /// When the follower last reported that it receives these bytes.
    pub fn progress_ns(&self) -> u64 {
        self.progress_ns.load(Relaxed)
    }

    pub fn note_progress(&self, now_ns: u64) {
        self.progress_ns.store(now_ns, Relaxed);
    }
}
