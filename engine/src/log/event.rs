//! Waiting for a state of the same shard to change.
//!
//! Invariant: a waiter polls its condition after registering, so no change is missed; wake-ups may
//! be spurious, the condition decides.

use std::{
    cell::{Cell, RefCell},
    future::poll_fn,
    task::{Poll, Waker},
};

use smallvec::SmallVec;

use crate::limits::ABANDONED_WAKERS;

/// Wakes everybody who waits for a change.
#[derive(Default)]
pub(crate) struct Event {
    /// A waker outlives its wait, because a hand-written future may start a new wait at each poll.
    /// More than [`ABANDONED_WAKERS`] such futures on one event would wake each other in turn.
    wakers: RefCell<SmallVec<[Waker; 2]>>,
    /// The number of waits that have not been dropped yet.
    waits: Cell<usize>,
}

/// Counts one wait until it is dropped.
struct Wait<'a>(&'a Event);

impl Drop for Wait<'_> {
    fn drop(&mut self) {
        self.0.waits.update(|count| count - 1);
    }
}

impl Event {
    /// Wakes all waiters, each to look at its condition again.
    pub(crate) fn notify(&self) {
        if self.wakers.borrow().is_empty() {
            return;
        }
        let mut wakers = self.wakers.take();
        wakers.drain(..).for_each(Waker::wake);
        // Its memory serves the next ones.
        wakers.extend(self.wakers.take());
        self.wakers.replace(wakers);
    }

    /// Completes when `condition` gives a value, asked now and after each notification.
    pub(crate) fn wait_for<T>(
        &self,
        mut condition: impl FnMut() -> Option<T>,
    ) -> impl Future<Output = T> {
        self.waits.update(|count| count + 1);
        let wait = Wait(self);
        poll_fn(move |context| match condition() {
            Some(value) => Poll::Ready(value),
            None => {
                wait.register(context.waker());
                Poll::Pending
            }
        })
    }
}

impl Wait<'_> {
    fn register(&self, waker: &Waker) {
        let Self(event) = self;
        if event.wakers.borrow().iter().any(|known| known.will_wake(waker)) {
            return;
        }
        // A waker keeps its task's memory, also after the task has ended. Waking all of them frees
        // that memory, and the tasks that still wait register again.
        if event.wakers.borrow().len() >= 2 * event.waits.get() + ABANDONED_WAKERS {
            event.notify();
        }
        event.wakers.borrow_mut().push(waker.clone());
    }
}

#[cfg(test)]
mod tests {
    use std::{
        pin::{Pin, pin},
        sync::{
            Arc,
            atomic::{AtomicBool, Ordering::Relaxed},
        },
        task::{Context, Wake},
    };

    use super::*;

    #[derive(Default)]
    struct Task(AtomicBool);

    impl Wake for Task {
        fn wake(self: Arc<Self>) {
            self.0.store(true, Relaxed);
        }
    }

    fn poll(task: &Arc<Task>, wait: Pin<&mut impl Future<Output = ()>>) {
        assert!(wait.poll(&mut Context::from_waker(&task.clone().into())).is_pending());
    }

    #[test]
    fn ended_tasks_are_freed_and_waiting_ones_are_still_woken() {
        let event = Event::default();
        let start = |_| (Arc::<Task>::default(), Box::pin(event.wait_for(|| None)));
        let mut waiting: Vec<_> = (0..100).map(start).collect();
        waiting.iter_mut().for_each(|(task, wait)| poll(task, wait.as_mut()));
        assert!(waiting.iter().all(|(task, _)| !task.0.load(Relaxed)));
        let mut ended = Vec::new();
        for _ in 0..2000 {
            let task = Arc::<Task>::default();
            poll(&task, pin!(event.wait_for(|| None)));
            ended.push(Arc::downgrade(&task));
            let woken = waiting.iter_mut().filter(|(task, _)| task.0.swap(false, Relaxed));
            woken.for_each(|(task, wait)| poll(task, wait.as_mut()));
        }
        assert!(ended.iter().filter(|task| task.strong_count() > 0).count() < 200);
        event.notify();
        assert!(waiting.iter().all(|(task, _)| task.0.load(Relaxed)));
    }
}
