//! The part of a shard that other threads can reach: its wake-up signal, its completed waits, and
//! the set of senders that have messages for it.
//!
//! A sender publishes its message and then calls [`Port::notify`]. A running shard sees the
//! notification the next time it polls. A sleeping shard is woken through its eventfd, by one
//! sender only.
//!
//! No wake-up is lost: the shard sees everything published before a notification after it takes
//! that notification, or after the notification has kept it from falling asleep.

use std::{
    fs::File,
    io::{self, Write},
    sync::atomic::{AtomicBool, AtomicU64, Ordering, fence},
};

use crossbeam::queue::SegQueue;

use super::{
    runtime::queues::{Class, Task},
    sys,
};
use crate::limits::SHARDS_MAX;

/// The senders that one word of [`Port::senders`] holds.
const WORD_BITS: usize = u64::BITS as usize;

/// A shard as other threads see it.
pub(super) struct Port {
    /// Number of the shard.
    pub(super) shard: usize,
    /// Watched by the shard's ring while the shard sleeps.
    pub(super) eventfd: File,
    sleeping: AtomicBool,
    notified: AtomicBool,
    closed: AtomicBool,
    /// A bit for each sender whose queue may hold messages. The threads that are not shards count
    /// as one more sender.
    senders: [AtomicU64; (SHARDS_MAX + 1).div_ceil(WORD_BITS)],
    /// Keys of the shard's waits that another thread fulfilled; as long as waits are outstanding.
    pub(super) fulfilled: SegQueue<usize>,
    /// The shard's tasks that another thread woke; each at most once.
    pub(super) woken: SegQueue<(Class, Task)>,
    /// The waiting tasks of a simulated shard, which has no ring to watch the eventfd.
    #[cfg(any(test, feature = "fake-io"))]
    simulated_waiters: SegQueue<std::task::Waker>,
}

impl Port {
    /// A port whose shard is awake.
    pub(super) fn new(shard: usize) -> io::Result<Self> {
        Ok(Self {
            shard,
            eventfd: sys::eventfd()?,
            sleeping: AtomicBool::new(false),
            notified: AtomicBool::new(false),
            closed: AtomicBool::new(false),
            senders: Default::default(),
            fulfilled: SegQueue::new(),
            woken: SegQueue::new(),
            #[cfg(any(test, feature = "fake-io"))]
            simulated_waiters: SegQueue::new(),
        })
    }

    /// Notes that the queue of `sender` holds messages. This does not notify the shard.
    pub(super) fn mark_sender(&self, sender: usize) {
        self.senders[sender / WORD_BITS].fetch_or(1 << (sender % WORD_BITS), Ordering::Release);
    }

    /// Shard only: clears the marks, and calls `found` for each marked sender in ascending order.
    /// The messages that a sender queued before its mark are visible by then.
    pub(super) fn take_senders(&self, mut found: impl FnMut(usize)) {
        for (index, word) in self.senders.iter().enumerate() {
            if word.load(Ordering::Relaxed) == 0 {
                continue;
            }
            let mut bits = word.swap(0, Ordering::Acquire);
            while bits != 0 {
                found(index * WORD_BITS + bits.trailing_zeros() as usize);
                bits &= bits - 1;
            }
        }
    }

    /// Tells the shard that something was published for it.
    pub(super) fn notify(&self) {
        // Pairs with the fence in `take_notification`: either the load below sees the flag cleared,
        // or the shard, which clears it later, then sees what was published.
        fence(Ordering::SeqCst);
        if self.notified.load(Ordering::Relaxed) {
            return;
        }
        self.notified.store(true, Ordering::Release);
        // Pairs with the fence in `fall_asleep`: either this thread sees the shard asleep, or the
        // shard sees the notification.
        fence(Ordering::SeqCst);
        if self.sleeping.load(Ordering::Relaxed) && self.sleeping.swap(false, Ordering::AcqRel) {
            self.wake();
        }
    }

    /// Signals the eventfd. The count cannot overflow, so the write neither blocks nor fails.
    pub(super) fn wake(&self) {
        #[cfg(any(test, feature = "fake-io"))]
        if !self.simulated_waiters.is_empty() {
            return std::iter::from_fn(|| self.simulated_waiters.pop()).for_each(|it| it.wake());
        }
        let written = (&self.eventfd).write(&1u64.to_ne_bytes());
        assert!(matches!(written, Ok(8)), "an eventfd takes a count of one");
    }

    /// Wakes `waker` at the next notification. All senders must run on the calling thread.
    #[cfg(any(test, feature = "fake-io"))]
    pub(super) fn wait_in_simulation(&self, waker: &std::task::Waker) {
        self.simulated_waiters.push(waker.clone());
        self.take_notification();
        self.fall_asleep();
    }

    /// Shard only: whether a notification is pending; it stays pending.
    pub(super) fn is_notified(&self) -> bool {
        self.notified.load(Ordering::Relaxed)
    }

    /// Shard only: clears the notification. If there was one, everything published is visible.
    pub(super) fn take_notification(&self) -> bool {
        if !self.is_notified() {
            return false;
        }
        self.notified.store(false, Ordering::Relaxed);
        fence(Ordering::SeqCst);
        true
    }

    /// Shard only: announces sleep. False if it was notified, and then the shard stays awake.
    pub(super) fn fall_asleep(&self) -> bool {
        self.sleeping.store(true, Ordering::Relaxed);
        fence(Ordering::SeqCst);
        if self.is_notified() {
            self.stay_awake();
            return false;
        }
        true
    }

    /// Shard only: no wake-up is needed from now on.
    pub(super) fn stay_awake(&self) {
        self.sleeping.store(false, Ordering::Relaxed);
    }

    /// Shard only: nobody will look at what is published any more.
    pub(super) fn close(&self) {
        self.closed.store(true, Ordering::Release);
    }

    /// Whether the shard has ended.
    pub(super) fn is_closed(&self) -> bool {
        self.closed.load(Ordering::Acquire)
    }
}
