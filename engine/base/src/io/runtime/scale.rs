//! How memory budgets shrink under a memory limit.
//!
//! The default budgets of one shard fit into [`MEMORY_PER_SHARD_BYTES`] together. If the limit
//! leaves a shard less than that, all budgets shrink by the same factor.

use crate::limits::{MEMORY_PER_SHARD_BYTES, SCALED_BUDGET_MIN_BYTES};

/// The factor by which default memory budgets shrink. The default shrinks nothing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MemoryScale {
    /// The memory of one shard, at most [`MEMORY_PER_SHARD_BYTES`].
    shard_bytes: u64,
}

impl Default for MemoryScale {
    fn default() -> Self {
        Self { shard_bytes: MEMORY_PER_SHARD_BYTES }
    }
}

impl MemoryScale {
    /// The scale for `shards` shards that share a memory limit of `limit_bytes`.
    #[must_use]
    pub fn new(limit_bytes: u64, shards: usize) -> Self {
        Self { shard_bytes: (limit_bytes / shards.max(1) as u64).min(MEMORY_PER_SHARD_BYTES) }
    }

    /// Scales a default budget, but not below [`SCALED_BUDGET_MIN_BYTES`].
    #[must_use]
    pub fn apply(self, default_bytes: usize) -> usize {
        let scaled = (default_bytes as u64).saturating_mul(self.shard_bytes);
        let scaled = usize::try_from(scaled / MEMORY_PER_SHARD_BYTES).unwrap_or(default_bytes);
        scaled.max(SCALED_BUDGET_MIN_BYTES).min(default_bytes)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn budgets_shrink_with_the_memory_of_a_shard_down_to_a_minimum() {
        let mib = |limit_mib: u64, shards| {
            MemoryScale::new(limit_mib << 20, shards).apply(256 << 20) >> 20
        };
        assert_eq!([mib(1 << 20, 4), mib(8_192, 4), mib(4_096, 4)], [256, 256, 128]);
        assert_eq!([mib(256, 1), mib(256, 2), mib(256, 64), mib(0, 1)], [32, 16, 16, 16]);
        assert_eq!(MemoryScale::new(0, 1).apply(1 << 20), 1 << 20, "no budget grows");
        assert_eq!(MemoryScale::default().apply(96 << 20), 96 << 20);
    }
}
