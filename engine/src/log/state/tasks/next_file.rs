//! The file that a log keeps ready for its next segment. The task is in `write/next_file.rs`.

use crate::types::Offset;

/// An empty file whose name and space are durable.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PreparedFile {
    /// The offset in its name. It belongs to the first segment at or after this offset.
    pub(crate) from: Offset,
    pub(crate) bytes: u64,
    /// Whether its space is reserved but not zero-filled.
    pub(crate) is_reserved: bool,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Idle,
    /// The task waits for its turn, or has done its I/O.
    Waiting,
    Creating,
    Shrinking,
}

/// The state of one log's next file.
#[derive(Default)]
pub(crate) struct NextFile {
    phase: Phase,
    prepared: Option<PreparedFile>,
    /// The base of the last segment during which there was no space for the file, and whether its
    /// roll was due then.
    failed_during: Option<(Offset, bool)>,
    has_new_deferral: bool,
    /// The base of the last segment that was to be rolled before it reached a limit.
    ends_early: Option<Offset>,
}

impl NextFile {
    pub(crate) fn end_early(&mut self, active: Offset) {
        self.ends_early = Some(active);
    }

    pub(crate) fn ends_early(&self, active: Offset) -> bool {
        self.ends_early == Some(active)
    }

    /// Notes that a batch goes into a segment that should have been rolled before it.
    pub(crate) fn note_deferral(&mut self) {
        self.has_new_deferral = true;
    }

    /// Whether that was noted since the last call.
    pub(crate) fn take_deferral(&mut self) -> bool {
        std::mem::take(&mut self.has_new_deferral)
    }

    /// Returns whether the caller must spawn the task.
    pub(crate) fn try_start(&mut self) -> bool {
        let is_idle = self.phase == Phase::Idle;
        if is_idle {
            self.phase = Phase::Waiting;
        }
        is_idle
    }

    pub(crate) fn stop(&mut self) {
        assert_eq!(self.phase, Phase::Waiting, "the task ends once, after its I/O");
        self.phase = Phase::Idle;
    }

    pub(crate) fn begin_creating(&mut self) {
        assert!(self.phase == Phase::Waiting && self.prepared.is_none(), "there is one file");
        self.phase = Phase::Creating;
    }

    /// Notes the result of an attempt while the segment at `active` took the appends.
    pub(crate) fn end_creating(
        &mut self,
        active: Offset,
        is_due: bool,
        prepared: Option<PreparedFile>,
    ) {
        assert_eq!(self.phase, Phase::Creating, "the attempt has begun");
        (self.phase, self.prepared) = (Phase::Waiting, prepared);
        self.failed_during = prepared.is_none().then_some((active, is_due));
    }

    pub(crate) fn begin_shrinking(&mut self) {
        assert_eq!(self.phase, Phase::Waiting, "the task does one thing at a time");
        self.phase = Phase::Shrinking;
    }

    /// Gives up the space after the first `bytes` of the file, before it is truncated.
    pub(crate) fn limit_to(&mut self, bytes: u64) {
        if let Some(file) = &mut self.prepared {
            file.bytes = file.bytes.min(bytes);
        }
    }

    pub(crate) fn end_shrinking(&mut self) {
        assert_eq!(self.phase, Phase::Shrinking, "the attempt has begun");
        self.phase = Phase::Waiting;
    }

    /// Whether the file is being created or shrunk. Its adoption, a close and a deletion wait then.
    pub(crate) fn is_creating(&self) -> bool {
        matches!(self.phase, Phase::Creating | Phase::Shrinking)
    }

    /// Whether an attempt has failed while the segment at `active` took the appends.
    pub(crate) fn has_failed_during(&self, active: Offset) -> bool {
        self.failed_during.is_some_and(|(base, _)| base == active)
    }

    /// Whether the segment after the one at `active` must create its file itself.
    pub(crate) fn has_failed_when_due(&self, active: Offset) -> bool {
        self.failed_during == Some((active, true))
    }

    pub(crate) fn prepared(&self) -> Option<PreparedFile> {
        self.prepared
    }

    /// Notes that the file has become a segment, or is not needed.
    pub(crate) fn forget(&mut self) {
        self.prepared = None;
    }
}
