//! What a mirror sends to a partition, and what the partition reports.

use crate::{
    batch::Accepted,
    shard::failure::Failure,
    types::{LeaderEpoch, MirrorState, Offset, TopicPartition},
};

/// Batches of another cluster for one partition.
#[derive(Clone, Debug, Default)]
pub struct MirrorAppend {
    /// Where they are appended.
    pub partition: TopicPartition,
    /// The topic's first leader epoch. It keeps out the mirror of an earlier source.
    pub first_epoch: LeaderEpoch,
    /// Checked batches. Without any, the request only waits until the log end is committed.
    pub batches: Vec<Accepted>,
    /// The source's log start, which this log's start follows.
    pub source_start: Option<Offset>,
    /// The source's end, for the metrics.
    pub source_end: Option<Offset>,
    /// Whether the mirror has stopped copying the partition, for the metrics.
    pub is_stopped: bool,
}

/// Why a [`MirrorAppend`] failed. Some of its batches may have been appended.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct MirrorRefusal {
    /// `OffsetOutOfRange` if a batch did not start at the log end, `FencedLeaderEpoch` if the topic
    /// is not being copied by this mirror, and otherwise as for a producer.
    pub failure: Failure,
    /// The log end, if this replica leads.
    pub log_end: Option<Offset>,
}

impl From<Failure> for MirrorRefusal {
    fn from(failure: Failure) -> Self {
        Self { failure, log_end: None }
    }
}

/// The metrics of a led partition that has a mirror. The numbers are 0 unless it is being copied.
#[derive(Clone, Copy, Debug)]
pub struct MirrorSample {
    /// Who may write.
    pub state: MirrorState,
    /// The offsets from the high watermark to the source's last reported end.
    pub lag_records: i64,
    /// The time since the partition last had all of the source's records.
    pub lag_ns: u64,
    /// The time since the mirror's last request.
    pub silence_ns: u64,
    /// Whether the mirror has stopped copying it.
    pub is_stopped: bool,
}
