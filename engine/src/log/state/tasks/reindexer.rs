//! Whether a log's index files are being rebuilt. The task is in `recovery/reindex.rs`.

use crate::types::Offset;

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Idle,
    /// The log waits in the volume's queue, or its segments are being read.
    Queued,
    /// The index files of the segment with this base offset are being replaced.
    Replacing(Offset),
}

/// The index rebuilding state of one log.
#[derive(Default)]
pub(crate) struct Reindexer {
    phase: Phase,
}

impl Reindexer {
    /// Returns whether the caller must add the log to the volume's queue.
    pub(crate) fn try_enqueue(&mut self) -> bool {
        let was_idle = self.phase == Phase::Idle;
        if was_idle {
            self.phase = Phase::Queued;
        }
        was_idle
    }

    /// Notes that no segment of the log is left to reindex.
    pub(crate) fn dequeue(&mut self) {
        assert!(self.phase == Phase::Queued, "no file is being replaced when the task moves on");
        self.phase = Phase::Idle;
    }

    /// Begins replacing the index files of the segment at `base`.
    pub(crate) fn begin_replacing(&mut self, base: Offset) {
        assert!(self.phase == Phase::Queued, "one segment at a time");
        self.phase = Phase::Replacing(base);
    }

    /// Ends the replacement, successful or not.
    pub(crate) fn end_replacing(&mut self) {
        assert!(self.replacing().is_some(), "a replacement ends once");
        self.phase = Phase::Queued;
    }

    /// The base offset of the segment whose files must not be renamed now.
    pub(crate) fn replacing(&self) -> Option<Offset> {
        match self.phase {
            Phase::Replacing(base) => Some(base),
            Phase::Idle | Phase::Queued => None,
        }
    }
}
