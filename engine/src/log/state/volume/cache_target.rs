//! How far one part of a record cache may grow. Beyond that size it reuses its oldest buffers.
//!
//! The kernel clears each new page, which costs more than the rest of an append. So a cache grows
//! at a pace that no producer notices, and faster only for readers that are behind.

use crate::limits::{CACHE_GROWTH_PER_CHECK_BYTES, CACHE_INITIAL_BYTES};

/// The size that the written batches of a cache, or those from disk, may have now.
pub(super) struct CacheTarget {
    bytes: usize,
    used_bytes: usize,
}

impl Default for CacheTarget {
    fn default() -> Self {
        Self { bytes: CACHE_INITIAL_BYTES, used_bytes: 0 }
    }
}

impl CacheTarget {
    /// Whether so many more `bytes` fit.
    pub(super) fn has_room(&self, bytes: usize) -> bool {
        self.used_bytes == 0 || self.used_bytes + bytes <= self.bytes
    }

    pub(super) fn add(&mut self, bytes: usize) {
        self.used_bytes += bytes;
    }

    pub(super) fn remove(&mut self, bytes: usize) {
        assert!(bytes <= self.used_bytes, "a run is removed once");
        self.used_bytes -= bytes;
    }

    /// Grows by the step of one periodic check.
    pub(super) fn count_check(&mut self) {
        self.grow(CACHE_GROWTH_PER_CHECK_BYTES);
    }

    /// Notes that memory went back to the kernel, so that taking it again counts as growth.
    pub(super) fn count_trim(&mut self) {
        self.bytes = self.bytes.min(self.used_bytes + CACHE_INITIAL_BYTES);
    }

    /// Grows by `bytes`, but saves up no more room than a new cache has.
    pub(super) fn grow(&mut self, bytes: usize) {
        let grown = (self.bytes + bytes).min(self.used_bytes + CACHE_INITIAL_BYTES);
        self.bytes = self.bytes.max(grown);
    }
}
