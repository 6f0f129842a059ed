//! What the replicas of a partition without a leader report about their logs.

use crate::{
    limits::LOG_REPORT_EPOCHS,
    meta::records::partition::Replicas,
    types::{LeaderEpoch, NodeId, Offset},
};

/// What a replica of a partition without a leader reports about its log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReplicaLog {
    /// The log is corrupt, or its disk has failed.
    Unusable,
    /// The partition's directory is not on the disk.
    Missing,
    Present {
        last_epoch: Option<LeaderEpoch>,
        start: Offset,
        /// The start that the log would have without its own retention.
        requested_start: Offset,
        end: Offset,
        /// A lower bound of the high watermark.
        committed: Offset,
        /// The leader epochs with records before the last one, each with its end offset.
        earlier_epochs: [Option<(LeaderEpoch, Offset)>; LOG_REPORT_EPOCHS],
        /// Whether the records from `committed` on have been read, and their checksums hold.
        /// `None` while they are being read.
        has_intact_tail: Option<bool>,
        /// Whether the records before `start` are known to have been deleted on purpose.
        has_recorded_start: bool,
    },
}

impl ReplicaLog {
    pub(super) fn is_longer_than(self, other: Self) -> bool {
        let Self::Present { end, .. } = self else { return false };
        matches!(other, Self::Present { end: it, .. } if end > it)
    }

    /// Whether followers can copy this log.
    pub(super) fn is_readable(self) -> bool {
        matches!(self, Self::Present { has_intact_tail: Some(true), .. })
    }

    pub(super) fn is_being_read(self) -> bool {
        matches!(self, Self::Present { has_intact_tail: None, .. })
    }

    /// Whether this log has the first records of `other`, or has deleted them on purpose.
    pub(super) fn covers_start_of(self, other: Self) -> bool {
        let Self::Present { start, has_recorded_start, .. } = self else { return false };
        has_recorded_start || matches!(other, Self::Present { start: it, .. } if start <= it)
    }

    /// Whether this log is `other` with more records. It may still have records that `other`
    /// has let expire, but none that were deleted on request.
    pub(super) fn extends(self, other: Self) -> bool {
        let (
            Self::Present { last_epoch, start, end, committed, earlier_epochs, .. },
            Self::Present { last_epoch: other_epoch, requested_start, end: other_end, .. },
        ) = (self, other)
        else {
            return false;
        };
        let shares_its_end = last_epoch == other_epoch
            || committed >= other_end
            || earlier_epochs
                .iter()
                .flatten()
                .any(|it| Some(it.0) == other_epoch && it.1 >= other_end);
        shares_its_end && last_epoch >= other_epoch && end > other_end && start >= requested_start
    }
}

/// What the controller knows about the logs of one partition in its current leader epoch.
#[derive(Debug, Default)]
pub(crate) struct KnownLogs {
    pub(crate) reported: Vec<(NodeId, ReplicaLog)>,
    /// The running brokers that are still given time to report and to be unfenced.
    pub(crate) awaited: Replicas,
    /// The same with a longer wait and with sick brokers, for unclean elections and slow tails.
    pub(crate) responding: Replicas,
    /// The brokers that are known to have had later disks than their current ones.
    pub(crate) old_copies: Replicas,
}
