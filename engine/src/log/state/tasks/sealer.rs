//! The mutual exclusion of sealing and recovery points, and the backoff of a seal that ran out of
//! space. The tasks are in `write/seal.rs` and `write/recovery_point.rs`.
//!
//! Both write the leader epoch file, and a seal removes its segment's recovery point, so at most
//! one of them runs at a time.

use std::time::Duration;

use crate::{
    limits::{SEAL_PAUSE_MAX_MS, SHORTAGE_PAUSE_MS},
    types::Offset,
};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Activity {
    Idle,
    Sealing,
    WritingRecoveryPoint,
}

/// The sealing state of one log.
pub(crate) struct Sealer {
    activity: Activity,
    /// A seal ran out of space or descriptors, and its retry timer has not fired yet.
    is_backing_off: bool,
    backoff_ms: u64,
    sealed_below: Offset,
}

impl Sealer {
    /// An idle sealer.
    pub(super) fn new() -> Self {
        Self {
            activity: Activity::Idle,
            is_backing_off: false,
            backoff_ms: SHORTAGE_PAUSE_MS,
            sealed_below: Offset(0),
        }
    }

    /// All segments with a lower base offset are sealed. Each flush looks for a segment to seal,
    /// and need not visit those.
    pub(crate) fn sealed_below(&self) -> Offset {
        self.sealed_below
    }

    /// Raises [`Sealer::sealed_below`].
    pub(crate) fn set_sealed_below(&mut self, base: Offset) {
        self.sealed_below = base;
    }

    /// Whether a seal or a recovery point is being written.
    pub(crate) fn is_busy(&self) -> bool {
        self.activity != Activity::Idle
    }

    /// Begins sealing the rolled segments.
    pub(crate) fn begin_sealing(&mut self) {
        assert!(!self.is_backing_off, "a seal that ran out of space waits for its timer");
        self.change(Activity::Idle, Activity::Sealing);
    }

    /// Ends sealing, successful or not.
    pub(crate) fn end_sealing(&mut self) {
        self.change(Activity::Sealing, Activity::Idle);
    }

    /// Begins a recovery point.
    pub(crate) fn begin_recovery_point(&mut self) {
        self.change(Activity::Idle, Activity::WritingRecoveryPoint);
    }

    /// Ends the recovery point, successful or not.
    pub(crate) fn end_recovery_point(&mut self) {
        self.change(Activity::WritingRecoveryPoint, Activity::Idle);
    }

    fn change(&mut self, from: Activity, to: Activity) {
        assert!(self.activity == from, "seals and recovery points run one at a time");
        self.activity = to;
    }

    /// Suspends sealing until [`Sealer::resume`]. Returns the delay, which doubles each time.
    pub(crate) fn back_off(&mut self) -> Duration {
        assert!(!self.is_backing_off, "a log has one retry timer for its seals");
        self.is_backing_off = true;
        let longer_ms = (self.backoff_ms * 2).min(SEAL_PAUSE_MAX_MS);
        Duration::from_millis(std::mem::replace(&mut self.backoff_ms, longer_ms))
    }

    /// Allows sealing again after a backoff.
    pub(crate) fn resume(&mut self) {
        self.is_backing_off = false;
    }

    /// Whether sealing is suspended.
    pub(crate) fn is_backing_off(&self) -> bool {
        self.is_backing_off
    }

    /// Returns to the shortest delay after a segment was sealed.
    pub(crate) fn reset_backoff(&mut self) {
        self.backoff_ms = SHORTAGE_PAUSE_MS;
    }

    /// The next delay.
    #[cfg(test)]
    pub(crate) fn backoff_ms(&self) -> u64 {
        self.backoff_ms
    }
}
