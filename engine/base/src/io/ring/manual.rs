//! Drives the ring by explicit calls, for a thread that has no executor.

use std::{io, time::Duration};

use super::{Backend, Ring};

impl Ring {
    /// Submits, waits at most `timeout` for a completion, and takes all that there are.
    pub(in crate::io) fn poll(&self, timeout: Duration) -> io::Result<()> {
        self.feed();
        match &self.backend {
            Backend::Uring(uring) => uring.enter_within(timeout)?,
            Backend::Epoll(epoll) => epoll.borrow_mut().wait(Some(timeout))?,
        }
        self.reap();
        Ok(())
    }

    /// Ends all operations, whose owners are gone, and waits until the kernel holds nothing.
    pub(in crate::io) fn cancel_and_drain(&self) {
        self.close();
        while !self.is_drained() {
            self.enter_and_wait().expect("a ring in use can be entered");
            self.reap();
        }
    }
}
