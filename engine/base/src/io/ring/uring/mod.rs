//! The io_uring backend: submission, completion and cancellation.
//!
//! Owns the kernel's queues and the receive buffers. Results are the kernel's own.

mod buffers;
mod idle;

use std::{
    cell::RefCell,
    collections::VecDeque,
    io,
    os::fd::{AsRawFd, BorrowedFd},
    time::Duration,
};

use io_uring::{
    EnterFlags, IoUring, Probe, cqueue, opcode,
    squeue::Entry,
    types::{Fd, FsyncFlags, SubmitArgs, Timespec},
};

use self::{
    buffers::{GROUP, ReceiveBuffers},
    idle::{IdleWait, Notifier},
};
use super::slot::{Completion, FileCall, Hold, Key, Request, Slots};
use crate::{
    io::{
        buf::{Pool, Slice},
        sys,
    },
    limits::{RING_COMPLETIONS, RING_ENTRIES, RING_WORKERS_MIN},
};

/// Set in the user data of a cancellation, beside the key of what is to be cancelled.
const CANCELLATION: u64 = 1 << 63;

/// A completion as read from the ring: user data, result, flags.
type RawCompletion = (u64, i32, u32);

/// One io_uring. Field order matters: the ring closes before the buffers it knows are freed.
pub(super) struct Uring {
    uring: RefCell<IoUring>,
    buffers: RefCell<ReceiveBuffers>,
    /// Submissions that found the queue full.
    backlog: RefCell<VecDeque<Entry>>,
    batch: RefCell<Vec<RawCompletion>>,
    idle_wait: IdleWait,
}

impl Uring {
    /// An io_uring for the calling thread, which alone may use it.
    pub(super) fn new(pool: Pool) -> io::Result<Self> {
        let mut uring = build(RING_ENTRIES, RING_COMPLETIONS)?;
        check_features(&uring)?;
        allow_workers(&uring);
        let idle_wait = IdleWait::new(&mut uring)?;
        let buffers = ReceiveBuffers::register(&uring.submitter(), pool, sys::page_bytes())?;
        Ok(Self {
            uring: RefCell::new(uring),
            buffers: RefCell::new(buffers),
            backlog: RefCell::default(),
            batch: RefCell::default(),
            idle_wait,
        })
    }

    /// Keeps the kernel's threads that serve this ring on `cpus`. They do not inherit the affinity
    /// of the ring's thread, and would otherwise use its whole cpuset, even isolated CPUs.
    pub(super) fn keep_workers_on(&self, cpus: &[usize]) {
        let _unknown = self.uring.borrow().submitter().register_iowq_aff(&sys::set_of(cpus));
    }

    /// Queues an operation for the driver's next turn. `hold` belongs to the slot of `key`.
    #[inline]
    pub(super) fn submit(&self, key: Key, request: Request, hold: &mut Hold) {
        self.push(entry(request, hold).user_data(key.user_data()));
    }

    fn push(&self, entry: Entry) {
        let mut backlog = self.backlog.borrow_mut();
        // SAFETY: what the entry points to lies in a slot, which outlives the operation.
        let full = !backlog.is_empty()
            || unsafe { self.uring.borrow_mut().submission().push(&entry) }.is_err();
        if full {
            backlog.push_back(entry);
        }
    }

    /// Asks the kernel to end an operation soon; its completion still comes.
    pub(super) fn cancel(&self, key: Key) {
        let user_data = key.user_data();
        let entry = opcode::AsyncCancel::new(user_data).build();
        self.push(entry.user_data(user_data | CANCELLATION));
    }

    /// Hands queued submissions to the kernel and lets it run its deferred work here.
    pub(super) fn enter(&self) -> io::Result<()> {
        self.enter_for(0, EnterFlags::empty())
    }

    /// As [`Uring::enter`], and waits until there is a completion. The kernel does not wait if it
    /// cannot take all submissions first. It counts the wait as iowait.
    pub(super) fn enter_and_wait(&self) -> io::Result<()> {
        self.enter_for(1, EnterFlags::empty())
    }

    /// As [`Uring::enter_and_wait`], while no disk request is in flight. `port` is the eventfd that
    /// the ring reads.
    pub(super) fn enter_and_idle(&self, port: BorrowedFd<'_>) -> io::Result<()> {
        self.idle(Some(port), Duration::MAX, |flags| self.enter_for(1, flags))
    }

    /// Sleeps without being counted as iowait, if that is cheap. `in_ring` sleeps in the ring.
    fn idle(
        &self,
        port: Option<BorrowedFd<'_>>,
        timeout: Duration,
        in_ring: impl FnOnce(EnterFlags) -> io::Result<()>,
    ) -> io::Result<()> {
        let flags = self.idle_wait.flags();
        let IdleWait::Eventfd(notifier) = &self.idle_wait else { return in_ring(flags) };
        let since_ns = sys::monotonic_ns();
        let slept = match notifier.is_idle() {
            true => self.sleep_outside(notifier, port, timeout),
            false => in_ring(flags),
        };
        notifier.slept(sys::monotonic_ns() - since_ns);
        slept
    }

    fn sleep_outside(
        &self,
        notifier: &Notifier,
        port: Option<BorrowedFd<'_>>,
        timeout: Duration,
    ) -> io::Result<()> {
        // The kernel signals only the first of a list of deferred work, so the list is emptied
        // after the signal is turned on.
        self.uring.borrow_mut().completion().enable_eventfd();
        let slept = self.enter().and_then(|()| match self.has_results() {
            true => Ok(false),
            false => notifier.sleep(&self.uring.borrow(), port, timeout).map(|()| true),
        });
        self.uring.borrow_mut().completion().disable_eventfd();
        if slept? { self.enter() } else { Ok(()) }
    }

    fn enter_for(&self, completions: u32, flags: EnterFlags) -> io::Result<()> {
        let flags = (flags | EnterFlags::GETEVENTS).bits();
        loop {
            self.drain_backlog();
            let mut uring = self.uring.borrow_mut();
            let to_submit = u32::try_from(uring.submission().len()).unwrap_or(u32::MAX);
            // What found no room is submitted before anybody waits.
            let wait = if self.backlog.borrow().is_empty() { completions } else { 0 };
            let submitter = uring.submitter();
            // SAFETY: no argument structure is passed.
            match unsafe { submitter.enter::<libc::sigset_t>(to_submit, wait, flags, None) } {
                Ok(_) => {}
                // The kernel wants completions taken, or memory back, first: the next turn tries.
                Err(error) if is_transient(&error) => return Ok(()),
                Err(error) => return Err(error),
            }
            if self.backlog.borrow().is_empty() {
                return Ok(());
            }
            if uring.submission().is_full() {
                return Ok(());
            }
        }
    }

    fn drain_backlog(&self) {
        let mut backlog = self.backlog.borrow_mut();
        if backlog.is_empty() {
            return;
        }
        let mut uring = self.uring.borrow_mut();
        let mut queue = uring.submission();
        while let Some(entry) = backlog.front() {
            // SAFETY: what the entry points to lies in a slot, which outlives the operation.
            if unsafe { queue.push(entry) }.is_err() {
                break;
            }
            backlog.pop_front();
        }
    }

    /// Whether there seems to be something that only a call of the kernel gets done now;
    /// submissions alone are no reason if the next call `may_wait` for the one that blocks.
    pub(super) fn must_enter(&self, may_wait: bool) -> bool {
        let mut uring = self.uring.borrow_mut();
        let queue = uring.submission();
        (!may_wait && !queue.is_empty()) || queue.cq_overflow() || queue.taskrun()
    }

    /// Whether there seems to be something to submit, run or take, by a look at shared memory.
    pub(super) fn has_work(&self) -> bool {
        let taskrun = self.uring.borrow_mut().submission().taskrun();
        taskrun || self.has_results()
    }

    /// Whether there is something to submit or to take.
    fn has_results(&self) -> bool {
        let mut uring = self.uring.borrow_mut();
        let queue = uring.submission();
        let submit = !queue.is_empty() || queue.cq_overflow();
        drop(queue);
        submit || !uring.completion().is_empty()
    }

    /// Submits, and waits at most `timeout` for a completion. Without a timeout and with nothing to
    /// do the kernel is not called. It is for rings without disk requests.
    pub(super) fn enter_within(&self, timeout: Duration) -> io::Result<()> {
        if timeout.is_zero() || !self.backlog.borrow().is_empty() {
            return if self.must_enter(false) { self.enter() } else { Ok(()) };
        }
        let timespec = Timespec::from(timeout);
        let arguments = SubmitArgs::new().timespec(&timespec);
        let in_ring = |flags| {
            let uring = self.uring.borrow();
            uring.submitter().submit_with_args_and_flags(1, &arguments, flags).map(drop)
        };
        match self.idle(None, timeout, in_ring) {
            Err(error) if error.raw_os_error() != Some(libc::ETIME) && !is_transient(&error) => {
                Err(error)
            }
            _ => Ok(()),
        }
    }

    /// Passes all completions to `complete`; returns how many.
    pub(super) fn reap(&self, slots: &RefCell<Slots>, complete: impl Fn(Completion)) -> usize {
        let mut batch = self.batch.take();
        {
            let mut uring = self.uring.borrow_mut();
            let completions = uring.completion();
            batch.extend(completions.map(|c| (c.user_data(), c.result(), c.flags())));
        }
        let count = batch.len();
        for (user_data, result, flags) in batch.drain(..) {
            let key = Key::from_user_data(user_data & !CANCELLATION);
            if user_data & CANCELLATION == 0 {
                let piece = self.received(result, flags);
                complete(Completion { key, result, piece, more: cqueue::more(flags) });
            } else if result < 0 && slots.borrow().is_many(key) {
                // A multishot operation that is just running cannot be cancelled: try again.
                self.cancel(key);
            }
        }
        self.batch.replace(batch);
        count
    }

    fn received(&self, result: i32, flags: u32) -> Option<Slice> {
        let mut buffers = self.buffers.borrow_mut();
        if result == -libc::ENOBUFS {
            buffers.ran_out();
        }
        let id = cqueue::buffer_select(flags)?;
        let count = usize::try_from(result).unwrap_or(0);
        let keeps_filling = buffers.is_incremental() && cqueue::buffer_more(flags);
        buffers.received(id, count, keeps_filling)
    }

    /// Lends receive buffers as needed; returns how many are lent.
    pub(super) fn refill(&self) -> usize {
        let mut buffers = self.buffers.borrow_mut();
        buffers.refill();
        buffers.lent()
    }

    /// Whether the pool had no receive buffer when last asked.
    pub(super) fn pool_refused(&self) -> bool {
        self.buffers.borrow().pool_refused()
    }
}

/// The submission for `request`. It points into `hold`.
#[inline]
fn entry(request: Request, hold: &mut Hold) -> Entry {
    let fd = Fd(hold.fd.as_ref().map_or(-1, |fd| fd.as_raw_fd()));
    match request {
        Request::Accept => opcode::AcceptMulti::new(fd).flags(libc::SOCK_CLOEXEC).build(),
        Request::Receive => opcode::RecvMulti::new(fd, GROUP).build(),
        Request::Poll(events) => opcode::PollAdd::new(fd, events.cast_unsigned().into()).build(),
        Request::Send => {
            let flags = (libc::MSG_NOSIGNAL | libc::MSG_WAITALL).cast_unsigned();
            opcode::SendMsg::new(fd, &raw const hold.header).flags(flags).build()
        }
        Request::Timeout(duration) => {
            hold.timespec = Timespec::from(duration);
            opcode::Timeout::new(&raw const hold.timespec).build()
        }
        Request::ReadEventfd(eventfd) => {
            opcode::Read::new(Fd(eventfd), (&raw mut hold.count).cast(), 8).build()
        }
        Request::File(_, FileCall::Write { offset, flags }) => {
            hold.iovecs.extend(hold.ranges.iter().map(|range| libc::iovec {
                iov_base: range.as_ptr().cast_mut().cast(),
                iov_len: range.len(),
            }));
            let count = u32::try_from(hold.iovecs.len()).expect("at most IOVECS_MAX");
            opcode::Writev::new(fd, hold.iovecs.as_ptr(), count)
                .offset(offset)
                .rw_flags(flags)
                .build()
        }
        Request::File(_, FileCall::Read { length, offset }) => {
            let target = hold.buffer.as_ref().expect("a read has a buffer").spare_pointer();
            let length = u32::try_from(length).expect("a buffer is far below 4 GiB");
            opcode::Read::new(fd, target, length).offset(offset).build()
        }
        Request::File(_, FileCall::SyncData) => {
            opcode::Fsync::new(fd).flags(FsyncFlags::DATASYNC).build()
        }
    }
}

fn is_transient(error: &io::Error) -> bool {
    matches!(error.raw_os_error(), Some(libc::EINTR | libc::EBUSY | libc::EAGAIN | libc::ENOMEM))
}

/// A ring with deferred task work where the kernel has it (6.1), else a plain one.
fn build(entries: u32, completions: u32) -> io::Result<IoUring> {
    let deferred = IoUring::builder()
        .setup_single_issuer()
        .setup_defer_taskrun()
        .setup_taskrun_flag()
        .setup_cqsize(completions)
        .build(entries);
    match deferred {
        Err(error) if error.raw_os_error() == Some(libc::EINVAL) => {
            IoUring::builder().setup_cqsize(completions).build(entries)
        }
        other => other,
    }
}

/// Raises the kernel's limit on the threads that run a ring's fsyncs, which is four for each CPU.
/// Writes that need such a thread would wait for the fsyncs, and leave the device idle.
fn allow_workers(uring: &IoUring) {
    // Zeros only ask for the limits. The first is for files, and the second for sockets.
    let mut limits = [0; 2];
    let register = |limits: &mut [u32; 2]| uring.submitter().register_iowq_max_workers(limits);
    if register(&mut limits).is_ok() && limits[0] < RING_WORKERS_MIN {
        let _the_default_works_too = register(&mut [RING_WORKERS_MIN, 0]);
    }
}

/// Checks that `uring` can do all that a shard needs. The error is `Unsupported`, without an error
/// number, if the kernel is too old.
fn check_features(uring: &IoUring) -> io::Result<()> {
    // A seccomp filter may allow the setup and deny the other two calls.
    uring.submit()?;
    let mut probe = Probe::new();
    let known = match uring.submitter().register_probe(&mut probe) {
        Err(error) if error.raw_os_error() != Some(libc::EINVAL) => return Err(error),
        probed => probed.is_ok(),
    };
    // Multishot receives cannot be asked for; they came with the same release as this operation.
    let recent = known && probe.is_supported(opcode::SendZc::CODE);
    if recent && uring.params().is_feature_nodrop() && uring.params().is_feature_submit_stable() {
        return Ok(());
    }
    Err(io::ErrorKind::Unsupported.into())
}
