//! Socket operations on the epoll backend.
//!
//! mio is edge-triggered. Two rules ensure that no event is lost:
//!
//! - An operation that starts to wait registers its socket again, so epoll reports its state.
//! - After an event, the operation stays in the ready queue until its socket is drained.
//!
//! A socket is registered only while an operation waits on it, and that operation's slot keeps the
//! descriptor open. So an event never names a descriptor that was reused or moved to another shard.

use std::{
    collections::{BTreeMap, VecDeque},
    io,
    os::fd::{AsRawFd, BorrowedFd, RawFd},
};

use mio::{Interest, Registry, event::Event, unix::SourceFd};

use super::{result_of, token};
use crate::{
    io::{
        buf::{Pool, Slice, TailBuf},
        ring::slot::{Completion, Hold, Key, Request, Slot, Slots},
        sys,
    },
    limits::{EPOLL_SOCKET_CALLS_PER_TURN, RECEIVE_BUFFER_BYTES, RECEIVE_BUFFERS_IDLE},
};

/// The socket operations of a shard that have not ended.
pub(super) struct Sockets {
    watches: BTreeMap<RawFd, Watch>,
    /// Operations that may make progress, in the order of service. Some may have been cancelled.
    ready: VecDeque<(RawFd, Key)>,
    /// System calls that this turn may still make.
    calls_left: usize,
    buffer: ReceiveBuffer,
}

/// A registered socket.
#[derive(Default)]
struct Watch {
    waiters: Vec<Waiter>,
    /// A short read does not prove that the socket is drained: the end of the stream or an error
    /// follows, or urgent data has stopped the read.
    must_drain: bool,
}

struct Waiter {
    key: Key,
    request: Request,
    /// Whether it is in the ready queue.
    is_ready: bool,
}

impl Sockets {
    pub(super) fn new(pool: Pool) -> Self {
        let buffer = ReceiveBuffer { pool, block: None, refused: false };
        Self { watches: BTreeMap::new(), ready: VecDeque::new(), calls_left: 0, buffer }
    }

    /// Starts the operation in `slot`; returns its result if it has ended at once.
    pub(super) fn start(&mut self, registry: &Registry, key: Key, slot: &Slot) -> Option<i32> {
        let (request, socket) = (slot.request, slot.hold.descriptor());
        if request == Request::Send {
            let result = result_of(send(&slot.hold));
            if result != -libc::EAGAIN {
                return Some(result);
            }
        }
        let waiter = Waiter { key, request, is_ready: false };
        self.watch(registry, socket, waiter).err().map(|error| result_of(Err(error)))
    }

    fn watch(
        &mut self,
        registry: &Registry,
        socket: BorrowedFd<'_>,
        new: Waiter,
    ) -> io::Result<()> {
        if new.request == Request::Accept {
            sys::set_nonblocking(socket)?;
        }
        let fd = socket.as_raw_fd();
        match self.watches.get(&fd) {
            None => registry.register(&mut SourceFd(&fd), token(fd), new.interest())?,
            Some(watch) => {
                let all = watch.waiters.iter().fold(new.interest(), |all, it| all | it.interest());
                registry.reregister(&mut SourceFd(&fd), token(fd), all)?;
            }
        }
        self.watches.entry(fd).or_default().waiters.push(new);
        Ok(())
    }

    /// Stops an operation from waiting on `fd`; returns whether it was waiting.
    pub(super) fn forget(&mut self, registry: &Registry, fd: RawFd, key: Key) -> bool {
        let Some(Watch { waiters, .. }) = self.watches.get_mut(&fd) else { return false };
        let Some(at) = waiters.iter().position(|waiter| waiter.key == key) else { return false };
        waiters.remove(at);
        if waiters.is_empty() {
            self.watches.remove(&fd);
            registry.deregister(&mut SourceFd(&fd)).expect("the socket is open and registered");
        }
        true
    }

    /// Queues the operations that `event` concerns.
    pub(super) fn note(&mut self, event: &Event) {
        let fd = RawFd::try_from(event.token().0).expect("a token is a descriptor");
        // The eventfd and the timerfd only end the wait.
        let Some(watch) = self.watches.get_mut(&fd) else { return };
        watch.must_drain |= event.is_read_closed() || event.is_error() || event.is_priority();
        for waiter in &mut watch.waiters {
            if !waiter.is_ready && waiter.is_woken_by(event) {
                waiter.is_ready = true;
                self.ready.push_back((fd, waiter.key));
            }
        }
    }

    /// Whether an operation may make progress without another event.
    pub(super) fn has_ready(&self) -> bool {
        !self.ready.is_empty()
    }

    pub(super) fn begin_turn(&mut self) {
        self.calls_left = EPOLL_SOCKET_CALLS_PER_TURN;
    }

    /// Serves ready operations until one has a result, or this turn has made all its calls.
    pub(super) fn next_completion(
        &mut self,
        registry: &Registry,
        slots: &mut Slots,
    ) -> Option<Completion> {
        while self.calls_left > 0 {
            let (fd, key) = self.ready.pop_front()?;
            let Some(watch) = self.watches.get_mut(&fd) else { continue };
            let Some(waiter) = watch.waiters.iter_mut().find(|it| it.key == key) else { continue };
            self.calls_left -= 1;
            let (result, piece) = call(waiter.request, &slots.get(key).hold, &mut self.buffer);
            if result == -libc::EAGAIN {
                waiter.is_ready = false;
                continue;
            }
            let (more, may_have_more) = match waiter.request {
                Request::Accept => (result >= 0, true),
                Request::Receive => (result > 0, watch.must_drain || self.buffer.was_filled()),
                _ => (false, false),
            };
            waiter.is_ready = more && may_have_more;
            match (waiter.is_ready, waiter.request) {
                // As on io_uring, scarce buffers go to a few whole requests and not to parts of
                // all. A stream cancels its receive once too much is unread, so others get a turn.
                (true, Request::Receive) => self.ready.push_front((fd, key)),
                (true, _) => self.ready.push_back((fd, key)),
                (false, _) => {}
            }
            if !more {
                self.forget(registry, fd, key);
            }
            return Some(Completion { key, result, piece, more });
        }
        None
    }

    /// See [`super::Epoll::refill`].
    pub(super) fn refill(&mut self) -> usize {
        if self.buffer.refused && self.buffer.current().is_none() {
            0
        } else {
            RECEIVE_BUFFERS_IDLE
        }
    }

    pub(super) fn pool_refused(&self) -> bool {
        self.buffer.refused
    }
}

impl Waiter {
    fn interest(&self) -> Interest {
        match self.request {
            Request::Send | Request::Poll(libc::POLLOUT) => Interest::WRITABLE,
            Request::Receive => Interest::READABLE | Interest::PRIORITY,
            _ => Interest::READABLE,
        }
    }

    fn is_woken_by(&self, event: &Event) -> bool {
        let is_ready = match self.interest().is_writable() {
            true => event.is_writable() || event.is_write_closed(),
            false => event.is_readable() || event.is_read_closed(),
        };
        is_ready || event.is_error()
    }
}

/// Makes the system call of an operation whose socket is ready.
fn call(request: Request, hold: &Hold, buffer: &mut ReceiveBuffer) -> (i32, Option<Slice>) {
    match request {
        Request::Receive => buffer.receive(hold.descriptor()),
        Request::Accept => (result_of(sys::accept(hold.descriptor())), None),
        Request::Send => (result_of(send(hold)), None),
        Request::Poll(events) => (events.into(), None),
        _ => unreachable!("only socket operations wait for events"),
    }
}

/// Sends as much of the slices in `hold` as the socket takes without waiting.
fn send(hold: &Hold) -> io::Result<usize> {
    let (socket, flags) = (hold.descriptor().as_raw_fd(), libc::MSG_NOSIGNAL | libc::MSG_DONTWAIT);
    // SAFETY: the header of a send points to the iovecs in `hold`, and those to its slices.
    let sent = unsafe { libc::sendmsg(socket, &raw const hold.header, flags) };
    usize::try_from(sent).map_err(|_| io::Error::last_os_error())
}

/// The pooled block that all sockets of a shard receive into, one piece after the other. The next
/// block is taken only when a socket is readable.
struct ReceiveBuffer {
    pool: Pool,
    /// It has free space.
    block: Option<TailBuf>,
    refused: bool,
}

impl ReceiveBuffer {
    fn current(&mut self) -> Option<&mut TailBuf> {
        if self.block.is_none() {
            self.block = self.pool.take(RECEIVE_BUFFER_BYTES);
            self.refused = self.block.is_none();
        }
        self.block.as_mut()
    }

    /// Receives once. The result is `ENOBUFS` if the pool is empty.
    fn receive(&mut self, socket: BorrowedFd<'_>) -> (i32, Option<Slice>) {
        let Some(block) = self.current() else { return (-libc::ENOBUFS, None) };
        let start = block.len();
        let result = result_of(sys::receive(socket, block));
        let piece = (result > 0).then(|| block.slice(start..block.len()));
        if block.spare() == 0 {
            self.block = None;
        }
        (result, piece)
    }

    /// Whether the last receive stopped at the end of its block.
    fn was_filled(&self) -> bool {
        self.block.is_none()
    }
}
