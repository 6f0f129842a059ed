//! A shard's I/O operations: submission, completion and cancellation, on io_uring or epoll.
//!
//! Owns the table of operations in flight and the backend that runs them. Knows descriptors and
//! buffers, not files or connections, and not the executor: `driver` turns the ring between tasks.
//! Invariant: whatever the kernel may touch lives until the operation's last completion, whoever
//! drops what before. Results are the kernel's own; nothing is retried here.

pub(in crate::io) mod driver;
mod epoll;
mod manual;
mod op;
mod slot;
mod uring;

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    io,
    os::fd::{AsFd, FromRawFd, OwnedFd},
    rc::Rc,
    sync::Arc,
    task::Waker,
};

use self::{
    epoll::Epoll,
    slot::{Completion, Request, Slot, Slots, State},
    uring::Uring,
};
pub(in crate::io) use self::{
    op::{IOVECS_MAX, Op},
    slot::{DiskQueue, Key, Sink},
};
use crate::io::{buf::Pool, port::Port};

/// What runs the operations. Both report the same completions.
enum Backend {
    Uring(Box<Uring>),
    Epoll(Box<RefCell<Epoll>>),
}

/// One shard's ring. Field order matters: the backend closes before the slots are freed.
pub(in crate::io) struct Ring {
    backend: Backend,
    slots: RefCell<Slots>,
    /// The driver while it waits to be woken.
    driver: Cell<Option<Waker>>,
    /// Receivers that wait for buffers.
    starved: RefCell<VecDeque<Rc<dyn Sink>>>,
    /// The operations on files that the kernel has not finished.
    disk_requests: Cell<usize>,
    /// See [`Ring::close`].
    is_closed: Cell<bool>,
}

impl Ring {
    /// A ring on io_uring for the calling thread, which alone may use it.
    pub(in crate::io) fn on_io_uring(pool: Pool) -> io::Result<Rc<Self>> {
        Ok(Self::on(Backend::Uring(Box::new(Uring::new(pool)?))))
    }

    /// A ring on epoll for the calling thread, which is the shard of `port`.
    pub(in crate::io) fn on_epoll(pool: Pool, port: Arc<Port>) -> io::Result<Rc<Self>> {
        Ok(Self::on(Backend::Epoll(Box::new(RefCell::new(Epoll::new(pool, port)?)))))
    }

    fn on(backend: Backend) -> Rc<Self> {
        let (slots, starved, disk_requests, is_closed) = Default::default();
        Rc::new(Self { backend, slots, driver: Cell::new(None), starved, disk_requests, is_closed })
    }

    pub(in crate::io) fn is_io_uring(&self) -> bool {
        matches!(self.backend, Backend::Uring(_))
    }

    /// Keeps the threads that run this ring's file operations on `cpus`. Call it before the first.
    pub(in crate::io) fn keep_workers_on(&self, cpus: &[usize]) {
        match &self.backend {
            Backend::Uring(uring) => uring.keep_workers_on(cpus),
            Backend::Epoll(epoll) => epoll.borrow_mut().keep_workers_on(cpus),
        }
    }

    /// The queue for file operations on the file system with this device number.
    pub(in crate::io) fn disk_queue(&self, device: u64) -> io::Result<DiskQueue> {
        match &self.backend {
            Backend::Uring(_) => Ok(DiskQueue::default()),
            Backend::Epoll(epoll) => epoll.borrow_mut().disk_queue(device),
        }
    }

    /// Starts the operation in `slot`.
    #[inline]
    fn submit(&self, key: Key, slot: &mut Slot) {
        if matches!(slot.request, Request::File(..)) {
            self.disk_requests.update(|count| count + 1);
        }
        match &self.backend {
            Backend::Uring(uring) => uring.submit(key, slot.request, &mut slot.hold),
            Backend::Epoll(epoll) => epoll.borrow_mut().submit(key, slot),
        }
    }

    /// Sets the waker of a driver that is a task, for the next [`Ring::wake_driver`].
    pub(in crate::io) fn wake_driver_with(&self, waker: &Waker) {
        self.driver.set(Some(waker.clone()));
    }

    /// Gives a driver that is a task a turn soon.
    pub(in crate::io) fn wake_driver(&self) {
        if let Some(driver) = self.driver.take() {
            driver.wake();
        }
    }

    /// Asks for an operation to end soon; its completion still comes.
    pub(in crate::io) fn cancel(&self, key: Key) {
        match &self.backend {
            Backend::Uring(uring) => uring.cancel(key),
            Backend::Epoll(epoll) => epoll.borrow_mut().cancel(key, &mut self.slots.borrow_mut()),
        }
    }

    /// Cancels every operation, after the last task has ended. Sockets can outlive their tasks in a
    /// reference cycle, as a replication link and its shard do. They do not receive again.
    fn close(&self) {
        self.is_closed.set(true);
        self.starved.borrow_mut().clear();
        // One at a time, because only such a cancellation is repeated if the kernel refuses it.
        let keys: Vec<_> = self.slots.borrow().unfinished().collect();
        keys.into_iter().for_each(|key| self.cancel(key));
    }

    /// Whether no operation may start any more, because nothing would cancel it.
    pub(in crate::io) fn is_closed(&self) -> bool {
        self.is_closed.get()
    }

    /// Whether the kernel has finished every operation.
    fn is_drained(&self) -> bool {
        self.slots.borrow().unfinished().next().is_none()
    }

    /// Calls the kernel without blocking, if that is due. `may_wait` says that
    /// [`Ring::enter_and_wait`] probably follows, which makes the call unnecessary.
    fn enter_if_due(&self, may_wait: bool) -> io::Result<()> {
        match &self.backend {
            Backend::Uring(uring) if uring.must_enter(may_wait) => uring.enter(),
            Backend::Uring(_) => Ok(()),
            Backend::Epoll(epoll) => epoll.borrow_mut().poll_if_due(),
        }
    }

    /// Submits what is queued, and waits until there may be a completion.
    fn enter_and_wait(&self) -> io::Result<()> {
        match &self.backend {
            Backend::Uring(uring) => uring.enter_and_wait(),
            Backend::Epoll(epoll) => epoll.borrow_mut().wait(None),
        }
    }

    /// As [`Ring::enter_and_wait`], for the shard of `port`. Only a wait for a disk is iowait.
    fn sleep(&self, port: &Port) -> io::Result<()> {
        match &self.backend {
            Backend::Uring(uring) if self.disk_requests.get() == 0 => {
                uring.enter_and_idle(port.eventfd.as_fd())
            }
            _ => self.enter_and_wait(),
        }
    }

    /// Whether shared memory shows something to submit, run or take. epoll shares none.
    fn has_work(&self) -> bool {
        matches!(&self.backend, Backend::Uring(uring) if uring.has_work())
    }

    /// Takes the completions that there are; returns how many.
    fn reap(&self) -> usize {
        match &self.backend {
            Backend::Uring(uring) => uring.reap(&self.slots, |done| self.complete(done)),
            Backend::Epoll(epoll) => {
                epoll.borrow_mut().begin_turn();
                // Nothing stays borrowed during a completion: a sink starts and cancels operations.
                let next = || epoll.borrow_mut().next_completion(&mut self.slots.borrow_mut());
                let mut count = 0;
                while let Some(done) = next() {
                    self.complete(done);
                    count += 1;
                }
                count
            }
        }
    }

    fn complete(&self, Completion { key, result, piece, more }: Completion) {
        let mut slots = self.slots.borrow_mut();
        let slot = slots.get(key);
        if matches!(slot.request, Request::File(..)) {
            self.disk_requests.update(|count| count - 1);
        }
        match &mut slot.state {
            State::Waiting(waker) => {
                let waker = waker.take();
                slot.state = State::Done(result);
                drop(slots);
                if let Some(waker) = waker {
                    waker.wake();
                }
            }
            State::Abandoned => drop(slots.release(key)),
            State::Many(sink) => {
                let sink = sink.clone();
                let over = (!more).then(|| slots.release(key));
                drop(slots);
                sink.complete(result, piece, more);
                drop(over);
            }
            State::Free | State::Done(_) => unreachable!("the kernel completes an operation once"),
        }
    }

    /// Parks a receiver until buffers are there again.
    pub(in crate::io) fn starve(&self, receiver: Rc<dyn Sink>) {
        self.starved.borrow_mut().push_back(receiver);
    }

    /// Lends receive buffers as needed and resumes as many starved receivers as have a chance.
    /// Returns whether any are still starved.
    fn feed(&self) -> bool {
        let lent = match &self.backend {
            Backend::Uring(uring) => uring.refill(),
            Backend::Epoll(epoll) => epoll.borrow_mut().refill(),
        };
        for _ in 0..lent {
            let Some(receiver) = self.starved.borrow_mut().pop_front() else { break };
            receiver.resume();
        }
        !self.starved.borrow().is_empty()
    }

    /// Whether receive buffers are short: whoever holds part of a frame should copy it away.
    pub(in crate::io) fn is_short_of_buffers(&self) -> bool {
        let pool_refused = match &self.backend {
            Backend::Uring(uring) => uring.pool_refused(),
            Backend::Epoll(epoll) => epoll.borrow().pool_refused(),
        };
        pool_refused || !self.starved.borrow().is_empty()
    }
}

/// The descriptor that a completion of an accept carries. Call once per completion.
pub(in crate::io) fn accepted_descriptor(result: i32) -> OwnedFd {
    assert!(result >= 0, "only a successful accept carries a descriptor");
    // SAFETY: the kernel made the descriptor for this completion and tells nobody else.
    unsafe { OwnedFd::from_raw_fd(result) }
}
