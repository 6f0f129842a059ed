//! A shard on glommio's executor. glommio schedules the tasks, and one of them drives our ring.
//!
//! glommio 0.9 loses wake-ups. Its loop polls its own rings and then runs tasks, unless its
//! preemption flag is set, which any completion on its latency ring does: the preemption timer, or
//! the late signal of a wake-up from another thread. If the flag is set before the first task, the
//! loop takes "no task ran" for "no task is runnable" and parks. Nothing wakes it for those tasks.
//!
//! So glommio's loop must never get back to that point, and three rules ensure it:
//!
//! - A task is always runnable. The driver waits only while a task is queued, and that task wakes
//!   it. An idle shard blocks inside the driver, in our own ring.
//! - The preemption timer never fires. The driver ends time slices instead.
//! - No other thread gets one of glommio's wakers; see [`relay`].
//!
//! glommio's own timers and files therefore never complete on a shard.

use std::{
    cell::Cell,
    future::{Future, poll_fn},
    rc::Rc,
    task::Poll,
    thread,
    time::Duration,
};

use glommio::{Latency, LocalExecutor, LocalExecutorBuilder, Placement, Shares, TaskQueueHandle};

use super::{
    RealEnv, Remote, ShardContext, executor, queues::Class, relay, shard, tasks::BoxedTask,
};
use crate::io::{local::Local, ring::driver::Driver, sys};

/// Shares of the task queues: the data path against zeroing, deletion, read-ahead, retention.
const HOT_SHARES: usize = 1000;
const BACKGROUND_SHARES: usize = 50;

/// How long the data path runs before the background queue gets its share.
const TIME_SLICE_NS: u64 = 1_000_000;

/// The preemption timer cannot be switched off, so it is set to a century.
const PREEMPT_AFTER: Duration = Duration::from_secs(100 * 365 * 24 * 3600);

/// glommio's own rings carry no I/O.
const EXECUTOR_RING_DEPTH: usize = 16;
const EXECUTOR_MEMORY_BYTES: usize = 64 << 10;

/// The shard from the start of its main task to the end of its last operation.
pub(super) async fn live<M, F, T>(local: &Rc<Local>, spin_us: u32, remote: &Remote<M>, main: &F)
where
    M: Send + 'static,
    F: Fn(ShardContext<M>) -> T,
    T: Future<Output = ()> + 'static,
{
    // A queue with latency needs would shorten the preemption timer.
    let make_queue = |shares, name| {
        glommio::executor().create_task_queue(Shares::Static(shares), Latency::NotImportant, name)
    };
    let hot = make_queue(HOT_SHARES, "hot");
    let background = make_queue(BACKGROUND_SHARES, "background");
    let env = RealEnv::new(local.clone(), Some(Borrowed { hot, background }));
    let ended = executor::start_main(&env, main(shard::context(local, remote, &env)));
    let (local, remote) = (local.clone(), remote.clone());
    let drive = async move {
        let mut driver = Driver::new(local.clone(), u64::from(spin_us) * 1000);
        serve(&local, &mut driver, &ended).await;
        remote.close(local.port.shard);
        stop_all(&local, &mut driver).await;
        driver.drain();
    };
    glommio::spawn_local_into(drive, hot).expect("the queue was just made").await;
}

/// Services the ring between tasks until the main task has `ended`.
async fn serve(local: &Local, driver: &mut Driver, ended: &Cell<bool>) {
    let is_idle = || local.queued_tasks.get() == 0;
    let mut slice_began_ns = sys::monotonic_ns();
    while !ended.get() {
        let was_busy = driver.work(is_idle());
        if is_idle() && was_busy {
            continue;
        }
        if is_idle() {
            driver.sleep();
        } else if sys::monotonic_ns() - slice_began_ns < TIME_SLICE_NS {
            after_next_task(local).await;
            continue;
        }
        // Also after a sleep, which glommio counts as run time of this queue. A background task
        // that was woken before the slice ends would get that much time in return.
        glommio::executor().yield_task_queue_now().await;
        slice_began_ns = sys::monotonic_ns();
    }
}

/// Completes after a queued task has run. A driver that stayed runnable instead would use up the
/// data path's shares while only background tasks have work.
async fn after_next_task(local: &Local) {
    assert!(local.queued_tasks.get() > 0, "glommio would park with nobody to wake the driver");
    let mut has_waited = false;
    poll_fn(|cx| {
        if std::mem::replace(&mut has_waited, true) {
            return Poll::Ready(());
        }
        local.ring.wake_driver_with(cx.waker());
        Poll::Pending
    })
    .await;
}

/// Drops every task where it stands; ready when all are gone.
async fn stop_all(local: &Local, driver: &mut Driver) {
    local.stopping.set(true);
    while local.live_tasks.get() > 0 {
        local.tasks.borrow().wake_all();
        after_next_task(local).await;
        driver.work(false);
    }
    assert_eq!(local.queued_tasks.get(), 0, "a task that has ended is not queued");
}

/// glommio's queues for our tasks.
#[derive(Clone, Copy)]
pub(super) struct Borrowed {
    hot: TaskQueueHandle,
    background: TaskQueueHandle,
}

impl Borrowed {
    /// Starts a task on the calling thread, which is that of `local`.
    pub(super) fn spawn(&self, local: &Rc<Local>, class: Class, task: BoxedTask) {
        let queue = match class {
            Class::Hot => self.hot,
            Class::Background => self.background,
        };
        let task = glommio::spawn_local_into(relay::relayed(local.clone(), task), queue);
        task.expect("the queues live as long as the executor").detach();
    }

    pub(super) async fn yield_now(&self) {
        let executor = glommio::executor();
        if executor.current_task_queue() == self.background {
            executor.yield_task_queue_now().await;
        } else {
            executor.yield_now().await;
        }
    }
}

/// An executor that leaves the calling thread's CPUs as they are. Its own thread inherits them.
pub(super) fn executor() -> glommio::Result<LocalExecutor, ()> {
    // glommio starts a thread for blocking calls, which would look like a second shard.
    sys::set_thread_name("glommio-idle");
    let made = LocalExecutorBuilder::new(Placement::Unbound)
        .preempt_timer(PREEMPT_AFTER)
        .ring_depth(EXECUTOR_RING_DEPTH)
        .io_memory(EXECUTOR_MEMORY_BYTES)
        .make();
    sys::set_thread_name(thread::current().name().unwrap_or("shard"));
    made
}
