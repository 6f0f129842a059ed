//! One log's part in the flushes of its volume. The task is in `write/flush.rs`.

use crate::types::Offset;

/// The flush state of one log. It can be queued for the next flush while one is in flight.
pub(crate) struct Flusher {
    is_queued: bool,
    target: Offset,
    has_timer: bool,
    needs_file_sync: bool,
}

impl Flusher {
    /// The state of a log that is durable up to `end`.
    pub(super) fn new(end: Offset) -> Self {
        Self { is_queued: false, target: end, has_timer: false, needs_file_sync: false }
    }

    /// Returns whether the caller must add the log to the volume's flush queue.
    pub(crate) fn try_enqueue(&mut self) -> bool {
        !std::mem::replace(&mut self.is_queued, true)
    }

    /// Notes that a flush is about to be submitted that covers the log up to `target`.
    pub(crate) fn begin(&mut self, target: Offset) {
        assert!(self.is_queued, "a log is flushed when it asked for it");
        (self.is_queued, self.target) = (false, target);
    }

    /// The offset up to which the flush in flight makes the log durable.
    pub(crate) fn target(&self) -> Offset {
        self.target
    }

    /// Keeps a flush in flight from moving the durable end past a truncation at `end`.
    pub(crate) fn rewind(&mut self, end: Offset) {
        self.target = end;
    }

    /// Notes a write into space that was reserved but not zero-filled. It changed the file's
    /// extents, which only an fsync of that file makes durable.
    pub(crate) fn require_file_sync(&mut self) {
        self.needs_file_sync = true;
    }

    /// Whether this flush must fsync the log's files. Clears the requirement.
    pub(crate) fn take_file_sync(&mut self) -> bool {
        std::mem::take(&mut self.needs_file_sync)
    }

    /// Returns whether the caller must spawn the `flush.ms` timer, because none was running.
    pub(crate) fn try_start_timer(&mut self) -> bool {
        !std::mem::replace(&mut self.has_timer, true)
    }

    /// Notes that the timer has ended.
    pub(crate) fn stop_timer(&mut self) {
        assert!(self.has_timer, "a log has one flush timer");
        self.has_timer = false;
    }
}
