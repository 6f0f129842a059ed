//! The executor of a shard: tasks in rounds, the ring between them, and sleep in the ring itself.
//!
//! It is the default; `bridged` has the alternative.
//! Invariant: the shard blocks only while no task is runnable, and whoever makes one runnable from
//! another thread notifies the port afterwards.

use std::{cell::Cell, rc::Rc};

use super::{
    RealEnv, Remote, ShardContext,
    queues::{Class, Task},
    shard,
};
use crate::io::{local::Local, ring::driver::Driver, sys};

/// Starts a task on the calling thread, which is that of `local`.
pub(super) fn spawn(local: &Rc<Local>, class: Class, task: impl Future<Output = ()> + 'static) {
    let port = local.port.clone();
    let schedule = move |task: Task| {
        let mut task = Some(task);
        let queue = |own: &Local| own.queues.push(class, task.take().expect("queued once"));
        if Local::with_own(&port, queue).is_none() {
            // Without a shard there is no task left to be woken, so this is for a running one.
            port.woken.push((class, task.take().expect("queued once")));
            port.notify();
        }
    };
    let (runnable, handle) = async_task::spawn_local(task, schedule);
    handle.detach();
    runnable.schedule();
}

/// The shard from the start of its main task to the end of its last operation.
pub(super) fn live<M, F, T>(local: &Rc<Local>, spin_us: u32, remote: &Remote<M>, main: &F)
where
    M: Send + 'static,
    F: Fn(ShardContext<M>) -> T,
    T: Future<Output = ()> + 'static,
{
    let env = RealEnv::new(local.clone(), None);
    let ended = start_main(&env, main(shard::context(local, remote, &env)));
    let mut driver = Driver::new(local.clone(), u64::from(spin_us) * 1000);
    while !ended.get() {
        local.queues.run_round(sys::monotonic_ns);
        if !driver.work(local.queues.is_empty()) && local.queues.is_empty() && !ended.get() {
            driver.sleep();
        }
    }
    remote.close(local.port.shard);
    stop_all(local, &mut driver);
    driver.drain();
}

/// Starts a shard's main task on either executor. The result is set when that task has ended.
pub(super) fn start_main(
    env: &RealEnv,
    main: impl Future<Output = ()> + 'static,
) -> Rc<Cell<bool>> {
    let ended = Rc::new(Cell::new(false));
    let end = ended.clone();
    let main = async move {
        main.await;
        end.set(true);
    };
    env.start(Box::pin(main), Class::Hot);
    ended
}

/// Drops every task where it stands; returns when all are gone.
fn stop_all(local: &Local, driver: &mut Driver) {
    local.stopping.set(true);
    while local.live_tasks.get() > 0 {
        local.tasks.borrow().wake_all();
        local.queues.run_round(sys::monotonic_ns);
        driver.work(false);
    }
    // A task is counted off before its executor forgets it, and may have been woken in between.
    while !local.queues.is_empty() {
        local.queues.run_round(sys::monotonic_ns);
    }
}
