//! When a log was last appended to, and whether it is due for periodic checks. The task is in
//! `write/periodic_check.rs`.

use crate::limits::TAIL_IDLE_MS;

/// The periodic-check state of one log.
#[derive(Default)]
pub(crate) struct PeriodicCheck {
    is_queued: bool,
    last_append_ms: i64,
}

impl PeriodicCheck {
    /// Notes an append at wall time `now_ms`.
    pub(crate) fn note_append(&mut self, now_ms: i64) {
        self.last_append_ms = now_ms;
    }

    /// The wall time of the last append, or 0.
    pub(crate) fn last_append_ms(&self) -> i64 {
        self.last_append_ms
    }

    /// Whether the log has had no append for [`TAIL_IDLE_MS`]. Asked during a check.
    pub(crate) fn is_idle(&self, now_ms: i64) -> bool {
        assert!(self.is_queued, "only queued logs are checked");
        now_ms.saturating_sub(self.last_append_ms) >= TAIL_IDLE_MS
    }

    /// Whether the log gets periodic checks, and is not idle.
    pub(crate) fn is_busy(&self, now_ms: i64) -> bool {
        self.is_queued && !self.is_idle(now_ms)
    }

    /// Returns whether the caller must add the log to the volume's queue.
    pub(crate) fn try_enqueue(&mut self) -> bool {
        !std::mem::replace(&mut self.is_queued, true)
    }

    /// Notes that the log has left the queue until its next append.
    pub(crate) fn dequeue(&mut self) {
        assert!(self.is_queued, "a log is in the queue once");
        self.is_queued = false;
    }
}
