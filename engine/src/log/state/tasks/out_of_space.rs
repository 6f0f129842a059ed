//! Whether a log lacks disk space or file descriptors for its next write. The retry task is in
//! `write/out_of_space.rs`.

use std::{cell::Cell, rc::Rc};

use crate::error::Error;

/// The error of a log that is out of space. The volume counts the log for as long as this exists.
struct OutOfSpaceError {
    error: Error,
    count: Rc<Cell<usize>>,
}

impl Drop for OutOfSpaceError {
    fn drop(&mut self) {
        let count = self.count.get();
        assert!(count > 0, "each was counted once");
        self.count.set(count - 1);
    }
}

/// The out-of-space state of one log. The retry task outlives a shortage until its next wake-up.
#[derive(Default)]
pub(crate) struct OutOfSpace {
    shortage: Option<OutOfSpaceError>,
    is_retrying: bool,
}

impl OutOfSpace {
    /// Refuses appends with `error`, and counts the log in its volume's `count`. Returns whether
    /// the caller must spawn the retry task.
    pub(crate) fn begin(&mut self, error: Error, count: &Rc<Cell<usize>>) -> bool {
        count.set(count.get() + 1);
        self.shortage = Some(OutOfSpaceError { error, count: count.clone() });
        !std::mem::replace(&mut self.is_retrying, true)
    }

    /// Stops refusing appends. Returns whether the log was out of space.
    pub(crate) fn end(&mut self) -> bool {
        self.shortage.take().is_some()
    }

    /// Notes that the retry task has ended.
    pub(crate) fn stop_retrying(&mut self) {
        assert!(self.is_retrying, "a log has one retry task");
        self.is_retrying = false;
    }

    /// Whether the log is out of space or descriptors.
    pub(crate) fn is_active(&self) -> bool {
        self.shortage.is_some()
    }

    /// The error with which appends are refused meanwhile.
    pub(crate) fn error(&self) -> Option<&Error> {
        self.shortage.as_ref().map(|shortage| &shortage.error)
    }
}
