//! A weighted semaphore for the tasks of one shard, used for memory budgets and concurrency limits.
//!
//! Waiters are served first in, first out, or by fair queueing. A request larger than
//! the capacity is granted when no other permit is held.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
    rc::Rc,
};

use super::signal::Signal;

/// Limits the sum of what tasks hold at a time, in bytes or any other unit.
pub struct Semaphore {
    inner: Rc<Inner>,
}

struct Inner {
    bound: usize,
    held: Cell<usize>,
    /// One signal for each waiter, in the order of service.
    waiting: RefCell<BTreeMap<Rank, Rc<Signal>>>,
    /// The virtual time: the cost that each waiter would have got if all were served at once.
    clock: Cell<u64>,
    arrivals: Cell<u64>,
}

/// A waiter's virtual finish time and its number of arrival.
type Rank = (u64, u64);

/// An acquired amount, released on drop.
pub struct Permit {
    semaphore: Rc<Inner>,
    amount: usize,
}

impl Semaphore {
    /// A semaphore with the capacity `bound`.
    #[must_use]
    pub fn new(bound: usize) -> Self {
        let (held, waiting, clock, arrivals) = Default::default();
        Self { inner: Rc::new(Inner { bound, held, waiting, clock, arrivals }) }
    }

    /// Acquires `amount` without waiting. `None` if it does not fit or other tasks are waiting.
    #[must_use]
    pub fn try_acquire(&self, amount: usize) -> Option<Permit> {
        let is_free = self.inner.waiting.borrow().is_empty() && self.inner.has_capacity(amount);
        is_free.then(|| self.inner.take(amount))
    }

    /// Waits until `amount` fits and all earlier waiters are served.
    pub async fn acquire(&self, amount: usize) -> Permit {
        self.acquire_fairly(amount, 0).await
    }

    /// The sum of the permits.
    #[must_use]
    pub fn held(&self) -> usize {
        self.inner.held.get()
    }

    /// Whether a task waits for a permit.
    #[must_use]
    pub fn has_waiters(&self) -> bool {
        !self.inner.waiting.borrow().is_empty()
    }

    /// As [`Semaphore::acquire`], but tasks that keep asking get equal sums of `cost`, and not
    /// equal numbers of turns. A cheap request waits less, and an expensive one still gets a turn.
    pub async fn acquire_fairly(&self, amount: usize, cost: usize) -> Permit {
        if let Some(permit) = self.try_acquire(amount) {
            return permit;
        }
        let waiter = Waiter::new(&self.inner, cost);
        while !(waiter.is_first() && self.inner.has_capacity(amount)) {
            waiter.signal.rearm();
            waiter.signal.wait().await;
        }
        let share = cost.div_ceil(self.inner.waiting.borrow().len());
        self.inner.clock.update(|clock| clock.saturating_add(share as u64));
        // Acquire before leaving the queue, so that the next waiter sees what is left.
        self.inner.take(amount)
    }
}

impl Inner {
    fn has_capacity(&self, amount: usize) -> bool {
        let held = self.held.get();
        held == 0 || held.saturating_add(amount) <= self.bound
    }

    fn take(self: &Rc<Self>, amount: usize) -> Permit {
        self.held.set(self.held.get() + amount);
        Permit { semaphore: self.clone(), amount }
    }

    fn wake_first(&self) {
        if let Some((_, first)) = self.waiting.borrow().first_key_value() {
            first.fire();
        }
    }
}

impl Permit {
    /// Releases all but `amount`.
    pub fn shrink_to(&mut self, amount: usize) {
        let excess = self.amount.saturating_sub(amount);
        self.amount -= excess;
        self.semaphore.held.set(self.semaphore.held.get() - excess);
        self.semaphore.wake_first();
    }
}

impl Drop for Permit {
    fn drop(&mut self) {
        self.shrink_to(0);
    }
}

/// An entry in the wait queue, removed on drop.
struct Waiter<'a> {
    semaphore: &'a Inner,
    signal: Rc<Signal>,
    rank: Rank,
}

impl<'a> Waiter<'a> {
    fn new(semaphore: &'a Inner, cost: usize) -> Self {
        semaphore.arrivals.update(|count| count + 1);
        let rank = (semaphore.clock.get().saturating_add(cost as u64), semaphore.arrivals.get());
        let signal = Rc::<Signal>::default();
        semaphore.waiting.borrow_mut().insert(rank, signal.clone());
        Self { semaphore, signal, rank }
    }

    fn is_first(&self) -> bool {
        let waiting = self.semaphore.waiting.borrow();
        waiting.keys().next() == Some(&self.rank)
    }
}

impl Drop for Waiter<'_> {
    fn drop(&mut self) {
        self.semaphore.waiting.borrow_mut().remove(&self.rank);
        self.semaphore.wake_first();
    }
}

#[cfg(test)]
mod tests {
    use std::{
        pin::{Pin, pin},
        sync::{
            Arc,
            atomic::{AtomicUsize, Ordering},
        },
        task::{Context, Poll, Wake, Waker},
    };

    use super::*;

    const HALF: usize = 500;

    fn semaphore() -> Semaphore {
        Semaphore::new(2 * HALF)
    }

    #[test]
    fn cheap_requests_overtake_an_expensive_one_but_do_not_starve_it() {
        let (semaphore, mut context) = (Semaphore::new(1), Context::from_waker(Waker::noop()));
        let mut held = semaphore.try_acquire(1);
        let mut expensive = pin!(semaphore.acquire_fairly(1, 1_000));
        assert!(expensive.as_mut().poll(&mut context).is_pending());
        let overtaken = (0..100).take_while(|_| {
            let mut cheap = pin!(semaphore.acquire_fairly(1, 100));
            assert!(cheap.as_mut().poll(&mut context).is_pending());
            held = None;
            if let Poll::Ready(permit) = cheap.poll(&mut context) {
                held = Some(permit);
            }
            held.is_some()
        });
        assert_eq!(overtaken.count(), 18);
        assert!(expensive.poll(&mut context).is_ready());
    }

    #[test]
    fn a_cheap_request_does_not_wait_for_a_round_of_expensive_ones() {
        let (semaphore, mut context) = (Semaphore::new(1), Context::from_waker(Waker::noop()));
        let held = semaphore.try_acquire(1);
        let mut round = [(); 50].map(|()| Box::pin(semaphore.acquire_fairly(1, 1_000)));
        assert!(round.iter_mut().all(|it| it.as_mut().poll(&mut context).is_pending()));
        drop(held);
        assert!(round[0].as_mut().poll(&mut context).is_ready());
        assert!(pin!(semaphore.acquire_fairly(1, 100)).poll(&mut context).is_ready());
    }

    /// Counts how often it is woken.
    #[derive(Default)]
    struct Woken(AtomicUsize);

    impl Wake for Woken {
        fn wake(self: Arc<Self>) {
            self.0.fetch_add(1, Ordering::Relaxed);
        }
    }

    fn poll(future: Pin<&mut impl Future<Output = Permit>>) -> Option<Permit> {
        poll_with(future, Waker::noop())
    }

    fn poll_with(future: Pin<&mut impl Future<Output = Permit>>, waker: &Waker) -> Option<Permit> {
        match future.poll(&mut Context::from_waker(waker)) {
            Poll::Ready(permit) => Some(permit),
            Poll::Pending => None,
        }
    }

    #[test]
    fn one_request_always_fits_and_many_only_within_the_bound() {
        let semaphore = semaphore();
        drop(semaphore.try_acquire(20 * HALF).expect("it is alone"));
        let first = semaphore.try_acquire(HALF).expect("within the bound");
        let second = semaphore.try_acquire(HALF).expect("just within the bound");
        assert!(semaphore.try_acquire(1).is_none());
        assert!(poll(pin!(semaphore.acquire(1))).is_none());
        drop(first);
        assert!(semaphore.try_acquire(HALF + 1).is_none());
        drop(semaphore.try_acquire(HALF).expect("there is room again"));
        drop(second);
        assert_eq!(semaphore.inner.held.get(), 0);
        assert!(semaphore.inner.waiting.borrow().is_empty(), "who gave up waits no more");
    }

    #[test]
    fn those_who_wait_come_in_turn_and_are_woken() {
        let semaphore = semaphore();
        let holder = semaphore.try_acquire(2 * HALF).expect("it is alone");
        let (mut large, mut small) =
            (pin!(semaphore.acquire(2 * HALF)), pin!(semaphore.acquire(1)));
        let woken = [Arc::<Woken>::default(), Arc::<Woken>::default()];
        let wakers = woken.clone().map(Waker::from);
        assert!(poll_with(large.as_mut(), &wakers[0]).is_none());
        assert!(poll_with(small.as_mut(), &wakers[1]).is_none());
        drop(holder);
        let counts = || woken.each_ref().map(|one| one.0.load(Ordering::Relaxed));
        assert_eq!(counts(), [1, 0], "the first in turn is told");
        assert!(poll_with(small.as_mut(), &wakers[1]).is_none(), "there is room, not its turn");
        assert!(semaphore.try_acquire(1).is_none(), "nor that of one who does not wait");
        let large = poll(large.as_mut()).expect("its turn");
        assert_eq!(counts(), [1, 1], "then the next");
        assert!(poll_with(small.as_mut(), &wakers[1]).is_none());
        drop(large);
        assert_eq!(counts(), [1, 2]);
        drop(poll(small.as_mut()).expect("its turn"));
        assert_eq!(semaphore.inner.held.get(), 0);
    }

    #[test]
    fn who_leaves_the_line_holds_up_nobody() {
        let semaphore = semaphore();
        let _holder = semaphore.try_acquire(HALF).expect("it is alone");
        let woken = Arc::<Woken>::default();
        let waker = Waker::from(woken.clone());
        let mut small = pin!(semaphore.acquire(1));
        {
            let mut large = pin!(semaphore.acquire(2 * HALF));
            assert!(poll(large.as_mut()).is_none());
            assert!(poll_with(small.as_mut(), &waker).is_none());
        }
        assert_eq!(woken.0.load(Ordering::Relaxed), 1);
        drop(poll(small.as_mut()).expect("its turn"));
    }

    #[test]
    fn what_a_request_does_not_take_is_for_others() {
        let semaphore = semaphore();
        let mut first = semaphore.try_acquire(2 * HALF).expect("it is alone");
        let mut second = pin!(semaphore.acquire(HALF));
        assert!(poll(second.as_mut()).is_none());
        first.shrink_to(HALF);
        let second = poll(second.as_mut()).expect("there is room");
        first.shrink_to(2 * HALF);
        assert_eq!(semaphore.inner.held.get(), 2 * HALF, "nothing is taken by giving back");
        drop((first, second));
        assert_eq!(semaphore.inner.held.get(), 0);
    }
}
