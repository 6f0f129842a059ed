//! The counters of a shard's background work.

/// Work of a shard outside requests, since its start.
#[derive(Clone, Copy, Debug, Default)]
pub struct Activity {
    /// New generations or target assignments of its groups.
    pub rebalances: u64,
    /// Compaction passes that made progress.
    pub compactions: u64,
    /// Compaction passes that failed.
    pub failed_compactions: u64,
    /// The duration of all compaction passes.
    pub compaction_ns: u64,
    /// The logs that are due for compaction now.
    pub compactions_due: u64,
}
