//! What the metrics show of a log.

use crate::types::{Offset, TopicPartition};

/// One open log at one moment.
#[derive(Clone, Copy, Debug)]
pub struct LogSample {
    /// The partition.
    pub partition: TopicPartition,
    /// Bytes of its batches.
    pub size_bytes: u64,
    /// Its log start offset.
    pub start: Offset,
    /// Its log end offset.
    pub end: Offset,
    /// Its transactions that have no marker yet.
    pub open_transactions: usize,
    /// The committed records that open transactions hold back from `read_committed` consumers.
    pub stable_lag: i64,
    /// The first of those records.
    pub last_stable_offset: Offset,
    /// Whether it refuses appends, because it is corrupt, has failed or is out of space.
    pub has_failed: bool,
    /// Whether it is known to have corrupt or missing records.
    pub is_damaged: bool,
    /// Whether its compaction is off until a restart.
    pub has_stopped_compaction: bool,
}
