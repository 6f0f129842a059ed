//! The classes of requests, and their shares of a device.

/// What a request is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum IoClass {
    /// A write of a light topic that an acknowledgement waits for.
    Commit,
    /// A segment write behind a journal, or the zeros of a segment or a journal.
    SegmentWrite,
    /// A read for an in-sync follower, or for a coordinator that is loading.
    UrgentRead,
    /// A read for a consumer.
    Read,
    /// A read or write for a follower that is behind.
    CatchUp,
    /// Compaction, scrubbing, moves, uploads and rebuilding indexes.
    Background,
    /// A write of a bulk topic that an acknowledgement waits for.
    BulkCommit,
    /// A large journal record of bulk topics.
    BulkJournal,
}

impl IoClass {
    /// The label of each class in the metrics, in the order of their numbers.
    pub const NAMES: [&str; 8] = [
        "commit",
        "segment_write",
        "urgent_read",
        "read",
        "catch_up",
        "background",
        "bulk_commit",
        "bulk_journal",
    ];

    /// A journal takes turns with the logs that write to their segments.
    pub(super) fn queue(self) -> usize {
        (if self == Self::BulkJournal { Self::BulkCommit } else { self }) as usize
    }

    pub(super) fn is_for_producers(self) -> bool {
        matches!(self, Self::SegmentWrite | Self::BulkCommit | Self::BulkJournal)
    }

    /// The classes that can hold up producers get the most.
    pub(super) fn weight(self) -> u64 {
        match self {
            Self::Commit
            | Self::BulkCommit
            | Self::BulkJournal
            | Self::SegmentWrite
            | Self::UrgentRead => 8,
            Self::Read | Self::CatchUp => 3,
            Self::Background => 1,
        }
    }
}
