//! Whether a log accepts appends, and whether its directory still belongs to it.
//!
//! Every change here is final for this process. A log that is only out of space recovers, so that
//! state is kept in [`super::tasks::out_of_space`].

use std::{collections::BTreeMap, ops::Range};

use crate::{error::Error, types::Offset};

#[derive(Default)]
enum Mode {
    #[default]
    Open,
    /// Shutdown, a move or a truncation has begun.
    Closed(Error),
    /// Recovery found corruption. No file of the log is changed or removed.
    Corrupt(Error),
}

/// The lifecycle of one log.
#[derive(Default)]
pub(crate) struct Status {
    mode: Mode,
    /// The first failure. It can happen in any mode, for example during the last flush.
    failure: Option<Error>,
    deleted: bool,
    is_suspect: bool,
    has_inferred_start: bool,
    missing_start: Option<Range<Offset>>,
    /// The highest offset at which batches could not be read, by the base of their segment.
    unreadable: BTreeMap<Offset, Offset>,
    /// The number of live [`super::PathGuard`]s.
    path_users: usize,
}

impl Status {
    /// The error with which changes to the log are refused, if they are.
    pub(crate) fn refusal(&self) -> Option<&Error> {
        self.failure.as_ref().or(match &self.mode {
            Mode::Open => None,
            Mode::Closed(error) | Mode::Corrupt(error) => Some(error),
        })
    }

    /// Whether no new work on the log's files may begin: it is closed, corrupt, failed or deleted.
    pub(crate) fn has_ended(&self) -> bool {
        self.deleted || !self.is_open() || self.has_failed()
    }

    /// Whether the log is neither closed nor corrupt. It may have failed.
    pub(crate) fn is_open(&self) -> bool {
        matches!(self.mode, Mode::Open)
    }

    /// Refuses appends with `error` from now on. Returns whether the log was open until now.
    pub(crate) fn close(&mut self, error: Error) -> bool {
        let was_open = self.is_open();
        if was_open {
            self.mode = Mode::Closed(error);
        }
        was_open
    }

    /// Makes the log read-only because recovery found corruption.
    pub(crate) fn mark_corrupt(&mut self, error: Error) {
        assert!(self.is_open(), "recovery runs before the log is used");
        self.mode = Mode::Corrupt(error);
    }

    /// Whether recovery found corruption.
    pub(crate) fn is_corrupt(&self) -> bool {
        matches!(self.mode, Mode::Corrupt(_))
    }

    /// Notes that the batch at `offset` is corrupt, or that its file cannot be read. Returns
    /// whether it is the first such batch of the segment at `base`.
    pub(crate) fn note_unreadable(&mut self, base: Offset, offset: Offset) -> bool {
        let known = self.unreadable.get(&base).map(|known| offset.max(*known));
        self.unreadable.insert(base, known.unwrap_or(offset)).is_none()
    }

    /// Forgets those batches of the segment at `base`.
    pub(crate) fn forget_unreadable(&mut self, base: Offset) {
        self.unreadable.remove(&base);
    }

    /// The bases of the segments with such batches.
    pub(crate) fn unreadable_segments(&self) -> Vec<Offset> {
        self.unreadable.keys().copied().collect()
    }

    /// Whether such a batch is known in a log that starts at `log_start`.
    pub(crate) fn has_unreadable_from(&self, log_start: Offset) -> bool {
        self.unreadable.values().any(|offset| *offset >= log_start)
    }

    /// Notes that recovery left a valid log, which may lack acknowledged records at its end.
    pub(crate) fn mark_suspect(&mut self) {
        assert!(self.is_open(), "recovery runs before the log is used");
        self.is_suspect = true;
    }

    /// See [`Status::mark_suspect`].
    pub(crate) fn is_suspect(&self) -> bool {
        self.is_suspect
    }

    /// Notes that the first segment begins after the recorded log start, or that none is recorded.
    pub(crate) fn mark_inferred_start(&mut self) {
        assert!(self.is_open(), "recovery runs before the log is used");
        self.has_inferred_start = true;
    }

    /// See [`Status::mark_inferred_start`].
    pub(crate) fn has_inferred_start(&self) -> bool {
        self.has_inferred_start
    }

    /// Notes the offsets whose segments recovery has missed before the first one.
    pub(crate) fn set_missing_start(&mut self, missing: Range<Offset>) {
        assert!(self.is_open(), "recovery runs before the log is used");
        self.missing_start = Some(missing);
    }

    /// See [`Status::set_missing_start`].
    pub(super) fn missing_start(&self) -> Option<&Range<Offset>> {
        self.missing_start.as_ref()
    }

    /// Records a failure. Returns whether it is the first, which is the only one kept.
    pub(crate) fn fail(&mut self, error: Error) -> bool {
        let is_first = self.failure.is_none();
        self.failure.get_or_insert(error);
        is_first
    }

    /// The first failure.
    pub(crate) fn failure(&self) -> Option<&Error> {
        self.failure.as_ref()
    }

    /// Whether the log's tasks must stop where they are.
    pub(crate) fn has_failed(&self) -> bool {
        self.failure.is_some()
    }

    /// Gives up the directory. Its name may belong to another log from now on.
    pub(crate) fn mark_deleted(&mut self) {
        self.deleted = true;
    }

    /// Whether the log was deleted, moved or truncated, and so has no directory any more.
    pub(crate) fn is_deleted(&self) -> bool {
        self.deleted
    }

    /// Counts a task that uses the log's files by path. Refused after deletion.
    pub(super) fn hold_paths(&mut self) -> bool {
        self.path_users += usize::from(!self.deleted);
        !self.deleted
    }

    /// Ends what [`Status::hold_paths`] began.
    pub(super) fn release_paths(&mut self) {
        assert!(self.path_users > 0, "each task that began ends once");
        self.path_users -= 1;
    }

    /// Whether a task holds a [`super::PathGuard`].
    pub(crate) fn are_paths_in_use(&self) -> bool {
        self.path_users > 0
    }
}
