//! The operations of the ring, each a function that fills a slot and queues its submission.
//!
//! A single-shot operation is a future, [`Op`]; dropping it asks the kernel to cancel and leaves
//! the slot to the ring, so that no buffer or descriptor goes away under the kernel.

use std::{
    io,
    os::fd::{AsRawFd, OwnedFd},
    pin::Pin,
    rc::Rc,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use super::{
    DiskQueue, Key, Ring, Sink,
    slot::{FileCall, Hold, Request, State},
};
use crate::{
    io::buf::{IoRange, Slice, TailBuf},
    limits::SEND_PIECE_BYTES,
};

/// Iovecs of one operation at most: `UIO_MAXIOV` of the kernel.
pub(in crate::io) const IOVECS_MAX: usize = 1024;

/// What a completed operation hands back: the kernel's count, and the buffer of a read.
pub(in crate::io) type Outcome = (io::Result<usize>, Option<TailBuf>);

/// A single-shot operation in flight.
pub(in crate::io) struct Op {
    ring: Rc<Ring>,
    key: Option<Key>,
}

impl Future for Op {
    type Output = Outcome;

    fn poll(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<Outcome> {
        let key = self.key.expect("a future is not polled after it is ready");
        let mut slots = self.ring.slots.borrow_mut();
        let slot = slots.get(key);
        match &mut slot.state {
            State::Waiting(waker) => {
                if !waker.as_ref().is_some_and(|waker| waker.will_wake(cx.waker())) {
                    *waker = Some(cx.waker().clone());
                }
                return Poll::Pending;
            }
            State::Done(_) => {}
            _ => unreachable!("the slot is this future's"),
        }
        let buffer = slot.hold.buffer.take();
        let State::Done(result) = slots.release(key) else { unreachable!("checked above") };
        drop(slots);
        self.key = None;
        Poll::Ready((outcome(result), buffer))
    }
}

fn outcome(result: i32) -> io::Result<usize> {
    usize::try_from(result).map_err(|_| io::Error::from_raw_os_error(result.wrapping_neg()))
}

impl Drop for Op {
    fn drop(&mut self) {
        let Some(key) = self.key else { return };
        let mut slots = self.ring.slots.borrow_mut();
        let slot = slots.get(key);
        if matches!(slot.state, State::Done(_)) {
            slots.release(key);
            return;
        }
        slot.state = State::Abandoned;
        drop(slots);
        self.ring.cancel(key);
    }
}

impl Ring {
    fn start(self: &Rc<Self>, request: Request, fill: impl FnOnce(&mut Hold)) -> Op {
        let mut slots = self.slots.borrow_mut();
        let (key, slot) = slots.take(State::Waiting(None), request);
        fill(&mut slot.hold);
        self.submit(key, slot);
        Op { ring: self.clone(), key: Some(key) }
    }

    fn start_many(&self, request: Request, fd: &Arc<OwnedFd>, sink: Rc<dyn Sink>) -> Key {
        let mut slots = self.slots.borrow_mut();
        let (key, slot) = slots.take(State::Many(sink), request);
        slot.hold.fd = Some(fd.clone());
        self.submit(key, slot);
        key
    }

    /// Accepts connections until cancelled; each completion's result is a new descriptor.
    pub(in crate::io) fn accept_many(&self, fd: &Arc<OwnedFd>, sink: Rc<dyn Sink>) -> Key {
        self.start_many(Request::Accept, fd, sink)
    }

    /// Receives into lent buffers until cancelled, ended or out of buffers.
    pub(in crate::io) fn receive_many(&self, fd: &Arc<OwnedFd>, sink: Rc<dyn Sink>) -> Key {
        self.start_many(Request::Receive, fd, sink)
    }

    /// Completes after `duration`, with `ETIME`.
    pub(in crate::io) fn timeout(self: &Rc<Self>, duration: Duration) -> Op {
        self.start(Request::Timeout(duration), |_| {})
    }

    /// Completes when a socket has failed or is ready for `events`: `POLLIN` or `POLLOUT`.
    pub(in crate::io) fn poll_socket(self: &Rc<Self>, fd: &Arc<OwnedFd>, events: i16) -> Op {
        self.start(Request::Poll(events), |hold| hold.fd = Some(fd.clone()))
    }

    /// Takes the count of an eventfd, which outlives the ring's operations, once it is not 0. Only
    /// for io_uring.
    pub(super) fn read_count(self: &Rc<Self>, eventfd: &impl AsRawFd) -> Op {
        self.start(Request::ReadEventfd(eventfd.as_raw_fd()), |_| {})
    }

    /// Sends what lies in `slices` behind the first `skip` bytes, as far as [`IOVECS_MAX`] and
    /// [`SEND_PIECE_BYTES`] reach.
    pub(in crate::io) fn send(
        self: &Rc<Self>,
        fd: &Arc<OwnedFd>,
        slices: &[Slice],
        mut skip: usize,
    ) -> Op {
        self.start(Request::Send, |hold| {
            let mut room = SEND_PIECE_BYTES;
            for slice in slices {
                if skip >= slice.len() {
                    skip -= slice.len();
                    continue;
                }
                if hold.slices.len() == IOVECS_MAX || room == 0 {
                    break;
                }
                let part = &slice[skip..slice.len().min(skip + room)];
                room -= part.len();
                let base = part.as_ptr().cast_mut().cast();
                hold.iovecs.push(libc::iovec { iov_base: base, iov_len: part.len() });
                hold.slices.push(slice.clone());
                skip = 0;
            }
            hold.fd = Some(fd.clone());
            hold.header.msg_iov = hold.iovecs.as_mut_ptr();
            hold.header.msg_iovlen = hold.iovecs.len();
        })
    }

    /// Writes `ranges` (at most [`IOVECS_MAX`]) one after the other at `offset` of a file, with
    /// the `flags` of `pwritev2`.
    pub(in crate::io) fn write(
        self: &Rc<Self>,
        queue: DiskQueue,
        fd: &Arc<OwnedFd>,
        ranges: &[IoRange],
        offset: u64,
        flags: i32,
    ) -> Op {
        assert!(ranges.len() <= IOVECS_MAX, "the caller splits longer writes");
        self.start(Request::File(queue, FileCall::Write { offset, flags }), |hold| {
            hold.fd = Some(fd.clone());
            hold.ranges.extend_from_slice(ranges);
        })
    }

    /// Reads at most `length` bytes at `offset` of a file behind what `buffer` holds; the buffer
    /// comes back with the outcome, its length not yet advanced.
    pub(in crate::io) fn read(
        self: &Rc<Self>,
        queue: DiskQueue,
        fd: &Arc<OwnedFd>,
        buffer: TailBuf,
        length: usize,
        offset: u64,
    ) -> Op {
        assert!(length <= buffer.spare(), "a read stays in its buffer");
        self.start(Request::File(queue, FileCall::Read { length, offset }), |hold| {
            hold.fd = Some(fd.clone());
            hold.buffer = Some(buffer);
        })
    }

    /// Makes a file's data, and what is needed to find it, durable (fdatasync).
    pub(in crate::io) fn sync_data(self: &Rc<Self>, queue: DiskQueue, fd: &Arc<OwnedFd>) -> Op {
        self.start(Request::File(queue, FileCall::SyncData), |hold| hold.fd = Some(fd.clone()))
    }
}
