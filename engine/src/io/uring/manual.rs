//! Drives the ring by explicit calls, for a thread that has no executor.

use std::{io, time::Duration};

use io_uring::types::{SubmitArgs, Timespec};

use super::{Ring, is_transient};

impl Ring {
    /// Submits, waits at most `timeout` for a completion, and takes all that there are. Without a
    /// timeout and with nothing to do the kernel is not called.
    pub(in crate::io) fn poll(&self, timeout: Duration) -> io::Result<()> {
        self.feed();
        if !timeout.is_zero() && self.backlog.borrow().is_empty() {
            let timespec = Timespec::from(timeout);
            let arguments = SubmitArgs::new().timespec(&timespec);
            if let Err(error) = self.uring.borrow().submitter().submit_with_args(1, &arguments)
                && error.raw_os_error() != Some(libc::ETIME)
                && !is_transient(&error)
            {
                return Err(error);
            }
        } else if self.must_enter(false) {
            self.enter()?;
        }
        self.reap();
        Ok(())
    }

    /// Ends all operations, whose owners are gone, and waits until the kernel holds nothing.
    pub(in crate::io) fn cancel_and_drain(&self) {
        self.starved.borrow_mut().clear();
        self.cancel_all();
        while self.in_flight() > 0 {
            self.enter_and_wait().expect("a ring in use can be entered");
            self.reap();
        }
    }
}
