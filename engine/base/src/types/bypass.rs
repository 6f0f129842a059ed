//! Why batches skip the journal.

/// The reason for which batches are acknowledged from their segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Bypass {
    /// The commit is so large that a copy costs more than a write of its own.
    Large,
    /// The device could not write all appends twice.
    DeviceFull,
    /// The replica is behind, so no acknowledgement waits for it.
    CatchUp,
    /// The journal is turned off or could not be created, or it or the log is closing.
    NoJournal,
    /// A segment write that has not started yet takes the batches along.
    PendingWrite,
    /// Both files of the journal are full, because a checkpoint is late.
    JournalFull,
    /// The segment has no preallocated space for the batches yet.
    NoSpace,
}

impl Bypass {
    /// The label of each reason in the metrics, in the order of their numbers.
    pub const NAMES: [&str; 7] = [
        "large",
        "device_full",
        "catch_up",
        "no_journal",
        "pending_write",
        "journal_full",
        "not_preallocated",
    ];
}
