//! Keeps a wait for sockets and timers from being counted as iowait.
//!
//! Linux counts a thread that sleeps in `io_uring_enter` as waiting for a disk whenever any of its
//! operations is in flight, and a shard always has some. Linux 6.15 has a flag against that. On
//! older kernels, an idle thread sleeps in `ppoll` on an eventfd that the ring signals. That costs
//! three more system calls, so a busy thread still sleeps in the ring.

use std::{
    cell::Cell,
    fs::File,
    io::{self, Read},
    os::fd::{AsFd, AsRawFd, BorrowedFd},
    time::Duration,
};

use io_uring::{EnterFlags, IoUring};

use crate::io::sys;

/// A thread is idle while its recent sleeps have lasted this long on average.
const IDLE_SLEEP_NS: u64 = 1_000_000;

/// The latest sleep has a weight of one in this many.
const SLEEPS_AVERAGED: u64 = 8;

/// How a ring's thread sleeps while no disk request is in flight.
pub(super) enum IdleWait {
    /// In the ring, with `IORING_ENTER_NO_IOWAIT`.
    Flag,
    /// Outside the ring, unless the thread is busy.
    Eventfd(Notifier),
}

impl IdleWait {
    pub(super) fn new(uring: &mut IoUring) -> io::Result<Self> {
        if uring.params().is_feature_no_iowait() {
            return Ok(Self::Flag);
        }
        Notifier::register(uring).map(Self::Eventfd)
    }

    /// The flags for a sleep in the ring.
    pub(super) fn flags(&self) -> EnterFlags {
        match self {
            Self::Flag => EnterFlags::NO_IOWAIT,
            Self::Eventfd(_) => EnterFlags::empty(),
        }
    }
}

/// The eventfd of a ring, which the kernel signals only while the thread sleeps outside the ring.
pub(super) struct Notifier {
    eventfd: File,
    average_sleep_ns: Cell<u64>,
}

impl Notifier {
    pub(super) fn register(uring: &mut IoUring) -> io::Result<Self> {
        let eventfd = sys::eventfd()?;
        uring.completion().disable_eventfd();
        uring.submitter().register_eventfd(eventfd.as_raw_fd())?;
        Ok(Self { eventfd, average_sleep_ns: Cell::new(SLEEPS_AVERAGED * IDLE_SLEEP_NS) })
    }

    pub(super) fn is_idle(&self) -> bool {
        self.average_sleep_ns.get() >= IDLE_SLEEP_NS
    }

    /// Counts a sleep. A long one counts as a short pause, so that a load is soon seen as one.
    pub(super) fn slept(&self, time_ns: u64) {
        let share_ns = time_ns.min(100 * IDLE_SLEEP_NS) / SLEEPS_AVERAGED;
        self.average_sleep_ns.update(|average| average - average / SLEEPS_AVERAGED + share_ns);
    }

    /// Sleeps until `uring` has work, or for `timeout`.
    ///
    /// The ring's own descriptor shows the work that is there already, but deferred task work does
    /// not wake those who poll it. If the ring reads an eventfd, pass that as `port`: the kernel
    /// delays a signal that another eventfd's signal has caused by an RCU grace period.
    pub(super) fn sleep(
        &self,
        uring: &IoUring,
        port: Option<BorrowedFd<'_>>,
        timeout: Duration,
    ) -> io::Result<()> {
        let watched = [self.eventfd.as_fd(), uring.as_fd()].into_iter().chain(port);
        let ready = sys::wait_ready(watched.map(|fd| (fd, libc::POLLIN)), timeout)?;
        if ready.first() == Some(&true) {
            (&self.eventfd).read_exact(&mut [0; 8])?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use io_uring::opcode;

    use super::*;
    use crate::io::{buf::Pool, ring::uring::Uring};

    /// Newer kernels have the flag, so the test chooses the other way itself.
    #[test]
    fn a_sleep_outside_the_ring_ends_with_a_completion_and_a_busy_thread_avoids_it() {
        let Ok(mut ring) = Uring::new(Pool::new(0)) else { return };
        if matches!(ring.idle_wait, IdleWait::Flag) {
            ring.idle_wait =
                IdleWait::Eventfd(Notifier::register(ring.uring.get_mut()).expect("new"));
        }
        let (port, socket) = (sys::eventfd().expect("one"), sys::eventfd().expect("another"));
        for round in 0..3 {
            let fd = io_uring::types::Fd(socket.as_raw_fd());
            ring.push(opcode::PollAdd::new(fd, libc::POLLIN.cast_unsigned().into()).build());
            ring.enter_within(Duration::from_millis(20)).expect("a sleep");
            assert!(!ring.has_results(), "round {round}");
            (&socket).write_all(&1_u64.to_ne_bytes()).expect("a signal");
            while !ring.has_results() {
                ring.enter_and_idle(port.as_fd()).expect("a sleep");
            }
            assert_eq!(ring.uring.get_mut().completion().count(), 1);
            (&socket).read_exact(&mut [0; 8]).expect("the signal");
        }
        let IdleWait::Eventfd(notifier) = &ring.idle_wait else { unreachable!() };
        assert!(notifier.is_idle());
        (0..50).for_each(|_| notifier.slept(100_000));
        assert!(!notifier.is_idle());
        notifier.slept(100_000_000);
        assert!(notifier.is_idle());
    }
}
