//! The values that go into a share-partition and come out of it.

use std::ops::Range;

use crate::types::ShardId;

/// Names a share session within this process. An ID is never used again.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct SessionId {
    pub(crate) shard: ShardId,
    pub(crate) token: u64,
    /// Whether a record stays available if this session fails its last attempt.
    pub(crate) spares_last_attempt: bool,
}

/// What a consumer says about a record that it has locked.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Outcome {
    /// The offset has no record.
    Gap,
    /// The record was processed.
    Accept,
    /// The record should be delivered again.
    Release,
    /// The record cannot be processed.
    Reject,
    /// The record is still being processed.
    Renew,
}

/// Offsets and their outcome.
pub type Acknowledgement = (Range<i64>, Outcome);

/// Why acknowledgements were refused. None of them has taken effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Refusal {
    /// The session has no lock on one of the offsets.
    NotLocked,
    /// The ranges are empty, overlap or are out of order.
    Unordered,
    /// `share.renew.acknowledge.enable` is false.
    RenewDisabled,
}

/// How much a share fetch may lock.
#[derive(Clone, Copy, Debug)]
pub struct FetchLimits {
    /// The most records. The last batch may exceed it, unless `is_exact` is set.
    pub max_records: i64,
    /// Whether a part of a batch is locked to obey `max_records` (KIP-1206).
    pub is_exact: bool,
    /// A range of locked offsets ends with the batch in which it reaches this length.
    pub range_records: i64,
    /// The fetch waits until this many bytes are available.
    pub min_bytes: usize,
    /// The most bytes. The first batch may exceed it.
    pub max_bytes: usize,
}

impl FetchLimits {
    /// Whole batches of any size, until they have `max_records`.
    #[must_use]
    pub fn new(max_records: i64) -> Self {
        let (range_records, max_bytes) = (i64::MAX, usize::MAX);
        Self { max_records, is_exact: false, range_records, min_bytes: 1, max_bytes }
    }
}

/// Offsets that a fetch has locked.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Acquired {
    /// The offsets. In a compacted batch, some may have no record.
    pub offsets: Range<i64>,
    /// Their delivery count, which is 1 the first time.
    pub count: i16,
}

/// Why a record goes to the dead-letter topic.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cause {
    Rejected,
    DeliveryLimit,
}

/// A record whose dead letter is not written yet.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DeadLetter {
    pub(crate) offset: i64,
    pub(crate) count: i16,
    pub(crate) cause: Cause,
}

/// The deliveries of one shard since its start.
#[derive(Clone, Copy, Debug, Default)]
pub struct Statistics {
    /// Records that were locked, each time.
    pub delivered: u64,
    /// Records that consumers accepted.
    pub accepted: u64,
    /// Records that consumers released.
    pub released: u64,
    /// Records that consumers rejected.
    pub rejected: u64,
    /// Locks that consumers renewed.
    pub renewed: u64,
    /// Locks that expired.
    pub expired: u64,
    /// Records that reached the delivery limit.
    pub exhausted: u64,
    /// Dead letters that were written.
    pub dead_letters: u64,
    /// Attempts to write dead letters that failed.
    pub failed_dead_letter_writes: u64,
    /// Attempts to open or save a share-partition that failed.
    pub failed_saves: u64,
    /// The share sessions that are open now.
    pub sessions: u64,
    /// The share-partitions that wait for an operator now.
    pub stalled: u64,
}
