//! The look-ups and statistics of tiered storage.

use crate::types::TopicPartition;

/// An offset that only a tiered partition can have.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TierOffset {
    /// The first offset on the leader's disk (KIP-405).
    EarliestLocal,
    /// The last offset in the bucket (KIP-1005).
    LatestTiered,
    /// The first offset that is not in the bucket (KIP-1023).
    EarliestPendingUpload,
}

/// What one shard has done with the bucket since its start.
#[derive(Clone, Copy, Debug, Default)]
pub struct TierActivity {
    /// The bytes of batches that it has uploaded.
    pub uploaded_bytes: u64,
    /// The bytes that it has downloaded for readers.
    pub downloaded_bytes: u64,
    /// The uploads, downloads and deletions that have failed.
    pub failures: u64,
    /// The failures that were caused by a corrupt or missing object.
    pub corrupt_objects: u64,
    /// The memory of its downloads now.
    pub cached_bytes: u64,
    /// Whether the store does not respond, refuses requests or has failed its test. Only the first
    /// shard knows this and the following.
    pub is_store_failing: bool,
    /// Whether the bucket belongs to another cluster, or to a later copy of this one.
    pub is_locked_out: bool,
    /// Whether the metadata backup, a restore or a deletion stands still, for any reason.
    pub is_backup_stalled: bool,
}

/// One tiered partition on its leader.
#[derive(Clone, Copy, Debug)]
pub struct TierSample {
    /// The partition.
    pub partition: TopicPartition,
    /// The bytes of its batches in the bucket. `None` while the manifest is unknown.
    pub remote_bytes: Option<u64>,
    /// The bytes of the rolled segments that wait for their upload.
    pub backlog_bytes: u64,
    /// How long the oldest of them has waited, in ms.
    pub backlog_ms: u64,
    /// Whether its last attempt to use the bucket has failed.
    pub is_failing: bool,
}
