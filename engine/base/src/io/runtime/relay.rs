//! The wakers of tasks on glommio's executor, which relay to glommio's own.
//!
//! They count the queued tasks, which glommio does not tell, so that the driver knows when it may
//! block. A wake-up from another thread goes through the shard's port, because glommio would
//! deliver it through its own rings.
//!
//! Invariant: a task that `Local::queued_tasks` counts is in one of glommio's queues.

use std::{
    future::{Future, poll_fn},
    rc::Rc,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering},
    },
    task::{Context, Poll, Wake, Waker},
};

use super::tasks::BoxedTask;
use crate::io::{local::Local, port::Port};

/// The waker of one task.
struct Relay {
    port: Arc<Port>,
    /// The keys of glommio's waker and of this one among the shard's waits.
    task_key: usize,
    own_key: usize,
    /// The task is counted as queued, or has ended. Only the shard's thread uses this.
    is_queued: AtomicBool,
    /// Another thread has posted a wake-up to the port, so that more of them need no entry there.
    is_posted: AtomicBool,
}

impl Relay {
    fn queue(&self, local: &Local) {
        // Acquires what the threads that found it set have published.
        self.is_posted.swap(false, Ordering::AcqRel);
        if !self.is_queued.swap(true, Ordering::Relaxed) {
            local.queued_tasks.update(|queued| queued + 1);
            local.waits.borrow().wake(self.task_key);
        }
    }

    /// Takes the task out of the count. One that `has_ended` is never counted again.
    fn dequeue(&self, local: &Local, has_ended: bool) {
        if self.is_queued.swap(has_ended, Ordering::Relaxed) {
            local.queued_tasks.update(|queued| queued - 1);
        }
    }
}

impl Wake for Relay {
    fn wake(self: Arc<Self>) {
        self.wake_by_ref();
    }

    fn wake_by_ref(self: &Arc<Self>) {
        let is_foreign = Local::with_own(&self.port, |local| self.queue(local)).is_none();
        if is_foreign && !self.is_posted.swap(true, Ordering::AcqRel) {
            self.port.fulfilled.push(self.own_key);
            self.port.notify();
        }
    }
}

/// Wraps a task that glommio is about to queue, so that it sees only a relay as its waker.
pub(super) fn relayed(local: Rc<Local>, mut task: BoxedTask) -> impl Future<Output = ()> + 'static {
    local.queued_tasks.update(|queued| queued + 1);
    async move {
        let task_waker = poll_fn(|cx| Poll::Ready(cx.waker().clone())).await;
        let task_key = local.waits.borrow_mut().insert(task_waker);
        let own_key = local.waits.borrow_mut().insert(Waker::noop().clone());
        let relay = Arc::new(Relay {
            port: local.port.clone(),
            task_key,
            own_key,
            is_queued: AtomicBool::new(true),
            is_posted: AtomicBool::new(false),
        });
        let waker = Waker::from(relay.clone());
        local.waits.borrow_mut().update(own_key, &waker);
        poll_fn(|_| {
            relay.dequeue(&local, false);
            // The driver takes turns with the tasks, and may be waiting for this one.
            local.ring.wake_driver();
            task.as_mut().poll(&mut Context::from_waker(&waker))
        })
        .await;
        relay.dequeue(&local, true);
        for key in [own_key, task_key] {
            local.waits.borrow_mut().remove(key);
        }
    }
}
