//! Pauses the appends of a partition while its log switches to another log directory.
//!
//! Paused appends queue with the stalled ones, and reads continue. Other changes to the log's
//! files, such as retention, exclude a pause. Invariant: appends never wait for such a change,
//! which may delete thousands of segments. A pause is first announced, and begins after the running
//! changes have ended.

use std::cell::Cell;

use crate::log::Event;

/// The pause state of one partition.
#[derive(Default)]
pub(in crate::shard) struct AppendPause {
    phase: Cell<Phase>,
    /// The number of running changes to the files of the log.
    changes: Cell<usize>,
    changed: Event,
}

/// Which operations must wait.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    /// None.
    #[default]
    Over,
    /// New file changes.
    Announced,
    /// New file changes and appends.
    On,
}

/// Held by a task that changes the files of the log, such as retention or DeleteRecords.
pub(in crate::shard) struct ChangeGuard<'a>(&'a AppendPause);

/// Ends an announced or active pause when it is dropped.
pub(in crate::shard) struct PauseGuard<'a>(&'a AppendPause);

impl AppendPause {
    /// Whether appends must wait.
    pub(in crate::shard) fn is_on(&self) -> bool {
        self.phase.get() == Phase::On
    }

    /// Waits until there is no pause, and prevents one while the guard lives.
    pub(in crate::shard) async fn change(&self) -> ChangeGuard<'_> {
        self.changed.wait_for(|| (self.phase.get() == Phase::Over).then_some(())).await;
        self.changes.set(self.changes.get() + 1);
        ChangeGuard(self)
    }

    /// Blocks new file changes, and waits for the running ones to end.
    pub(in crate::shard) async fn announce(&self) -> PauseGuard<'_> {
        assert_eq!(self.phase.replace(Phase::Announced), Phase::Over, "a log moves once at a time");
        let guard = PauseGuard(self);
        self.changed.wait_for(|| (self.changes.get() == 0).then_some(())).await;
        guard
    }

    /// Pauses appends too.
    pub(in crate::shard) fn begin(&self) -> PauseGuard<'_> {
        assert_eq!(self.phase.replace(Phase::On), Phase::Announced, "changes end first");
        assert_eq!(self.changes.get(), 0, "none has begun since");
        PauseGuard(self)
    }
}

impl Drop for ChangeGuard<'_> {
    fn drop(&mut self) {
        let changes = self.0.changes.get();
        assert!(changes > 0, "each was counted once");
        self.0.changes.set(changes - 1);
        self.0.changed.notify();
    }
}

impl Drop for PauseGuard<'_> {
    fn drop(&mut self) {
        self.0.phase.set(Phase::Over);
        self.0.changed.notify();
    }
}
