//! A log that waits for a repair or for an operator.

/// What is wrong with a log.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum LogFault {
    /// Recovery has found corrupt or missing records, so the log refuses writes.
    Corrupt,
    /// A write has failed or a file was removed, so the log refuses writes until a restart.
    Failed,
    /// A leader lacks its oldest segments. If it has followers, it waits for one that has them.
    StartMissing,
    /// A reader or the scrubber has met a corrupt or unreadable batch. The log still takes writes.
    CorruptBatch,
    /// Compaction has met batches that it cannot use, and is off until a restart.
    CompactionStopped,
}
