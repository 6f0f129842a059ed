//! The epoll backend, for hosts that forbid or lack io_uring.
//!
//! It reports the completions that io_uring would: `sockets` makes non-blocking calls when a socket
//! is ready, `timers` keeps deadlines, and `disks` runs file operations on threads.
//!
//! Invariant: the shard blocks only if no completion is pending, and whatever can complete later
//! ends the wait: a socket's event, the timerfd, or the port's eventfd, which disk threads notify.

mod disks;
mod sockets;
mod timers;

use std::{
    collections::VecDeque,
    io,
    os::fd::{AsRawFd, RawFd},
    sync::Arc,
    time::Duration,
};

use mio::{Events, Interest, Poll, Token, unix::SourceFd};

use self::{disks::Disks, sockets::Sockets, timers::Timers};
use super::slot::{Completion, DiskQueue, Key, Request, Slot, Slots};
use crate::{
    io::{buf::Pool, port::Port, sys},
    limits::{EPOLL_EVENTS, EPOLL_INTERVAL},
};

/// One shard's epoll instance and the operations that wait on it.
pub(super) struct Epoll {
    poll: Poll,
    events: Events,
    /// When epoll last returned events, in monotonic time.
    polled_ns: u64,
    /// When the current turn began.
    turn_ns: u64,
    /// Operations that ended when they were submitted or cancelled.
    ended: VecDeque<Completion>,
    sockets: Sockets,
    timers: Timers,
    disks: Disks,
}

impl Epoll {
    /// An instance for the calling thread, which is the shard of `port`.
    pub(super) fn new(pool: Pool, port: Arc<Port>) -> io::Result<Self> {
        let (poll, timers) = (Poll::new()?, Timers::new()?);
        // Neither is ever read: each write and each expiry is a new edge.
        for fd in [port.eventfd.as_raw_fd(), timers.descriptor()] {
            poll.registry().register(&mut SourceFd(&fd), token(fd), Interest::READABLE)?;
        }
        Ok(Self {
            poll,
            events: Events::with_capacity(EPOLL_EVENTS),
            polled_ns: 0,
            turn_ns: 0,
            ended: VecDeque::new(),
            sockets: Sockets::new(pool),
            timers,
            disks: Disks::new(port),
        })
    }

    /// Sets the CPUs of the disk threads.
    pub(super) fn keep_workers_on(&mut self, cpus: &[usize]) {
        self.disks.keep_threads_on(cpus);
    }

    /// The queue of the file system with this device number.
    pub(super) fn disk_queue(&mut self, device: u64) -> io::Result<DiskQueue> {
        self.disks.queue_of(device)
    }

    /// Starts the operation in `slot`. It completes in a later turn, even if it ends at once.
    pub(super) fn submit(&mut self, key: Key, slot: &mut Slot) {
        match slot.request {
            Request::Accept | Request::Receive | Request::Poll(_) | Request::Send => {
                let result = self.sockets.start(self.poll.registry(), key, slot);
                self.ended.extend(result.map(|result| Completion::last(key, result)));
            }
            Request::Timeout(duration) => slot.hold.deadline_ns = self.timers.add(key, duration),
            Request::File(queue, call) => self.disks.start(queue, key, call, &mut slot.hold),
            Request::ReadEventfd(_) => unreachable!("epoll watches the eventfd without a read"),
        }
    }

    /// Ends an operation that is still waiting. One that is running or has ended keeps its result.
    pub(super) fn cancel(&mut self, key: Key, slots: &mut Slots) {
        let slot = slots.get(key);
        let was_waiting = match slot.request {
            Request::Timeout(_) => self.timers.remove(key, slot.hold.deadline_ns),
            Request::File(queue, _) => self.disks.withdraw(queue, key, &mut slot.hold),
            _ => self.sockets.forget(self.poll.registry(), slot.hold.descriptor().as_raw_fd(), key),
        };
        if was_waiting {
            self.ended.push_back(Completion::last(key, -libc::ECANCELED));
        }
    }

    /// Asks for events without blocking, unless that was done a moment ago.
    pub(super) fn poll_if_due(&mut self) -> io::Result<()> {
        if Duration::from_nanos(sys::monotonic_ns() - self.polled_ns) < EPOLL_INTERVAL {
            return Ok(());
        }
        self.poll(Some(Duration::ZERO))
    }

    /// Blocks until there may be a completion, the port is notified, or `timeout` has passed.
    pub(super) fn wait(&mut self, timeout: Option<Duration>) -> io::Result<()> {
        if !self.ended.is_empty() || self.sockets.has_ready() || !self.timers.arm()? {
            return Ok(());
        }
        self.poll(timeout)
    }

    fn poll(&mut self, timeout: Option<Duration>) -> io::Result<()> {
        match self.poll.poll(&mut self.events, timeout) {
            // After SIGSTOP, the next turn must ask again before it sees that timers have expired.
            Err(error) if error.kind() == io::ErrorKind::Interrupted => return Ok(()),
            polled => polled?,
        }
        self.polled_ns = sys::monotonic_ns();
        self.events.iter().for_each(|event| self.sockets.note(event));
        Ok(())
    }

    /// Starts a turn, in which [`Epoll::next_completion`] does a bounded amount of work.
    pub(super) fn begin_turn(&mut self) {
        self.turn_ns = sys::monotonic_ns();
        self.sockets.begin_turn();
    }

    /// The next completion of this turn.
    pub(super) fn next_completion(&mut self, slots: &mut Slots) -> Option<Completion> {
        self.ended
            .pop_front()
            .or_else(|| self.disks.next_completion(slots))
            .or_else(|| self.sockets.next_completion(self.poll.registry(), slots))
            .or_else(|| self.timers.next_completion(self.turn_ns))
    }

    /// Asks the pool again if it has refused a receive buffer. Returns how many receivers that
    /// wait for one should try again.
    pub(super) fn refill(&mut self) -> usize {
        self.sockets.refill()
    }

    /// Whether the pool had no receive buffer when last asked.
    pub(super) fn pool_refused(&self) -> bool {
        self.sockets.pool_refused()
    }
}

fn token(fd: RawFd) -> Token {
    Token(usize::try_from(fd).expect("a descriptor is not negative"))
}

/// The outcome of a system call as the result of a completion.
fn result_of(outcome: io::Result<usize>) -> i32 {
    match outcome {
        Ok(count) => i32::try_from(count).expect("Linux transfers less than 2 GiB in one call"),
        Err(error) => -error.raw_os_error().unwrap_or(libc::EIO),
    }
}
