//! A moment in which a partition's log stands still, as it goes on in another log directory.
//!
//! Appends wait with those that find no room; whoever else changes the log's files takes turns with
//! the standstill here. Reads go on. Invariant: appends never wait for such a change, which may be
//! the removal of thousands of segments: a standstill is announced, and begins once none is left.

use std::cell::Cell;

use crate::log::Event;

/// The standstill of one partition, which is over most of the time.
#[derive(Default)]
pub(super) struct Standstill {
    phase: Cell<Phase>,
    /// Who is changing files of the log.
    changes: Cell<usize>,
    changed: Event,
}

/// Who has to wait.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    /// Nobody.
    #[default]
    Over,
    /// Changes that have not begun.
    Announced,
    /// Appends too.
    On,
}

/// Held by who changes files of a partition's log by its own will: retention, DeleteRecords.
pub(super) struct Change<'a>(&'a Standstill);

/// Ends a standstill, announced or begun, when it is dropped.
pub(super) struct Still<'a>(&'a Standstill);

impl Standstill {
    /// Whether appends are to wait.
    pub(super) fn is_on(&self) -> bool {
        self.phase.get() == Phase::On
    }

    /// Completes once the log does not stand still, and keeps it from doing so.
    pub(super) async fn change(&self) -> Change<'_> {
        self.changed.wait_for(|| (self.phase.get() == Phase::Over).then_some(())).await;
        self.changes.set(self.changes.get() + 1);
        Change(self)
    }

    /// Has changes wait from now on; completes once none is under way.
    pub(super) async fn announce(&self) -> Still<'_> {
        assert_eq!(self.phase.replace(Phase::Announced), Phase::Over, "a log moves once at a time");
        let still = Still(self);
        self.changed.wait_for(|| (self.changes.get() == 0).then_some(())).await;
        still
    }

    /// Has appends wait as well.
    pub(super) fn begin(&self) -> Still<'_> {
        assert_eq!(self.phase.replace(Phase::On), Phase::Announced, "changes end first");
        assert_eq!(self.changes.get(), 0, "none has begun since");
        Still(self)
    }
}

impl Drop for Change<'_> {
    fn drop(&mut self) {
        let changes = self.0.changes.get();
        assert!(changes > 0, "each was counted once");
        self.0.changes.set(changes - 1);
        self.0.changed.notify();
    }
}

impl Drop for Still<'_> {
    fn drop(&mut self) {
        self.0.phase.set(Phase::Over);
        self.0.changed.notify();
    }
}
