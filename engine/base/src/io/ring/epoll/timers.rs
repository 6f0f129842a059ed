//! Timeouts on the epoll backend.
//!
//! The timeout of epoll counts whole milliseconds, which is too coarse for the commit delay. A
//! timerfd ends the wait instead. It is set only before the shard blocks.

use std::{
    collections::BTreeSet,
    io,
    os::fd::{AsFd, AsRawFd, OwnedFd, RawFd},
    time::Duration,
};

use crate::io::{
    ring::slot::{Completion, Key},
    sys,
};

/// The pending timeouts of a shard. All times are monotonic.
pub(super) struct Timers {
    deadlines: BTreeSet<(u64, Key)>,
    timerfd: OwnedFd,
    /// When the timerfd expires or has expired.
    armed_ns: u64,
}

impl Timers {
    pub(super) fn new() -> io::Result<Self> {
        Ok(Self { deadlines: BTreeSet::new(), timerfd: sys::timerfd()?, armed_ns: 0 })
    }

    /// The descriptor that becomes readable at the deadline that [`Timers::arm`] has set.
    pub(super) fn descriptor(&self) -> RawFd {
        self.timerfd.as_raw_fd()
    }

    /// Adds a timeout; returns its deadline.
    pub(super) fn add(&mut self, key: Key, duration: Duration) -> u64 {
        let duration_ns = u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX);
        let deadline_ns = sys::monotonic_ns().saturating_add(duration_ns);
        self.deadlines.insert((deadline_ns, key));
        deadline_ns
    }

    /// Removes a timeout; returns whether it was pending.
    pub(super) fn remove(&mut self, key: Key, deadline_ns: u64) -> bool {
        self.deadlines.remove(&(deadline_ns, key))
    }

    /// Makes the timerfd expire no later than the first deadline. False if that has passed.
    pub(super) fn arm(&mut self) -> io::Result<bool> {
        let Some(&(first_ns, _)) = self.deadlines.first() else { return Ok(true) };
        let now_ns = sys::monotonic_ns();
        if first_ns <= now_ns {
            return Ok(false);
        }
        // An expiry that is too early costs one wake-up. Moving it would cost a call each time.
        if self.armed_ns <= now_ns || first_ns < self.armed_ns {
            sys::set_timer(self.timerfd.as_fd(), first_ns)?;
            self.armed_ns = first_ns;
        }
        Ok(true)
    }

    /// Ends the first timeout if it has expired by `now_ns`.
    pub(super) fn next_completion(&mut self, now_ns: u64) -> Option<Completion> {
        self.deadlines.first().filter(|(deadline_ns, _)| *deadline_ns <= now_ns)?;
        self.deadlines.pop_first().map(|(_, key)| Completion::last(key, -libc::ETIME))
    }
}
