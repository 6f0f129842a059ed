//! The memory of fetch responses, from their first read until their sockets have taken them.
//!
//! A fetch reserves memory before it reads, so fetches that begin together cannot exceed the
//! budget. Reservations shrink as the budget fills. Its last quarter is handed out one batch at a
//! time, and further fetches wait in the order of their arrival.

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    rc::Rc,
};

use super::signal::Signal;
use crate::{
    io::{Clock, race},
    limits::{RESPONSE_MEMORY_WAIT, RESPONSE_RESERVATION_DIVISOR, RESPONSE_RESERVATION_MIN_BYTES},
};

/// Bounds the fetch responses of some connections of one shard.
pub struct ResponseBudget {
    max_bytes: usize,
    reserved_bytes: Cell<usize>,
    unsent_bytes: Cell<usize>,
    waiters: RefCell<VecDeque<Rc<Signal>>>,
}

impl ResponseBudget {
    /// The last response that is admitted may exceed `max_bytes`, so a batch of any size fits.
    #[must_use]
    pub fn new(max_bytes: usize) -> Rc<Self> {
        let (reserved_bytes, unsent_bytes, waiters) = Default::default();
        Rc::new(Self { max_bytes, reserved_bytes, unsent_bytes, waiters })
    }

    /// The size of the budget.
    #[must_use]
    pub fn max_bytes(&self) -> usize {
        self.max_bytes
    }

    /// The memory of the responses that are being sent.
    #[must_use]
    pub fn unsent_bytes(&self) -> usize {
        self.unsent_bytes.get()
    }

    /// The memory in use from which fetches get only the least reservation.
    #[must_use]
    pub fn plentiful_bytes(&self) -> usize {
        self.max_bytes / 4 * 3
    }

    /// Whether the budget is not spent.
    #[must_use]
    pub fn has_room(&self) -> bool {
        self.used_bytes() < self.max_bytes
    }

    /// Counts `new_bytes` instead of `old_bytes` for a response that is being sent. A reservation
    /// ends with its fetch, so the caller must count a new response before it yields.
    ///
    /// # Panics
    /// If `old_bytes` were not counted.
    pub fn replace_unsent(&self, old_bytes: usize, new_bytes: usize) {
        let others = self.unsent_bytes().checked_sub(old_bytes).expect("they were counted");
        self.unsent_bytes.set(others + new_bytes);
        self.wake_first();
    }

    /// Reserves up to `wanted_bytes`, and at least `batch_bytes`. `None` if the fetch must wait.
    pub(in crate::shard) fn try_reserve(
        self: &Rc<Self>,
        wanted_bytes: usize,
        batch_bytes: usize,
    ) -> Option<Reservation> {
        let is_free = self.has_room() && self.waiters.borrow().is_empty();
        is_free.then(|| self.take(wanted_bytes, batch_bytes))
    }

    /// Waits for the least reservation that holds `batch_bytes`. `None` if that takes too long.
    pub(in crate::shard) async fn reserve(
        self: &Rc<Self>,
        batch_bytes: usize,
        clock: &impl Clock,
    ) -> Option<Reservation> {
        let waiter = Waiter { budget: self, signal: Rc::default() };
        self.waiters.borrow_mut().push_back(waiter.signal.clone());
        self.wake_first();
        let turn = async {
            while !(waiter.signal.is_fired() && self.has_room()) {
                waiter.signal.rearm();
                waiter.signal.wait().await;
            }
            self.take(0, batch_bytes)
        };
        race(turn, clock.sleep(RESPONSE_MEMORY_WAIT)).await
    }

    fn used_bytes(&self) -> usize {
        self.reserved_bytes.get() + self.unsent_bytes()
    }

    fn take(self: &Rc<Self>, wanted_bytes: usize, batch_bytes: usize) -> Reservation {
        assert!(self.has_room(), "a spent budget admits no fetch");
        let free_bytes = self.plentiful_bytes().saturating_sub(self.used_bytes());
        let least_bytes = batch_bytes.max(RESPONSE_RESERVATION_MIN_BYTES);
        let bytes = wanted_bytes.min(free_bytes / RESPONSE_RESERVATION_DIVISOR).max(least_bytes);
        self.reserved_bytes.update(|reserved| reserved + bytes);
        Reservation { budget: self.clone(), bytes: Cell::new(bytes) }
    }

    fn wake_first(&self) {
        if let Some(first) = self.waiters.borrow().front().filter(|_| self.has_room()) {
            first.fire();
        }
    }
}

/// The memory of one fetch while it reads.
pub(in crate::shard) struct Reservation {
    budget: Rc<ResponseBudget>,
    bytes: Cell<usize>,
}

impl Reservation {
    pub(in crate::shard) fn bytes(&self) -> usize {
        self.bytes.get()
    }

    pub(in crate::shard) fn release(&self) {
        self.budget.reserved_bytes.update(|reserved| reserved - self.bytes.take());
        self.budget.wake_first();
    }

    /// Whether the response may have a first batch of this size, which only the read has shown.
    pub(in crate::shard) fn admits(&self, batch_bytes: usize) -> bool {
        batch_bytes <= self.bytes()
            || self.budget.used_bytes() - self.bytes() < self.budget.max_bytes
    }
}

impl Drop for Reservation {
    fn drop(&mut self) {
        self.release();
    }
}

/// A place in the queue. Only the signal of the first one is fired.
struct Waiter<'a> {
    budget: &'a ResponseBudget,
    signal: Rc<Signal>,
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        let waiters = &self.budget.waiters;
        let place = waiters.borrow().iter().position(|it| Rc::ptr_eq(it, &self.signal));
        waiters.borrow_mut().remove(place.expect("a waiter is in the queue"));
        self.budget.wake_first();
    }
}
