//! Tasks, time and randomness of one node's control plane, behind a type without parameters.
//!
//! Its clock counts *listening time*: at most [`CLOCK_STEP_MAX`] passes between two readings. A
//! node that was stalled therefore does not conclude that its peers were silent.

use std::{
    cell::{Cell, RefCell},
    future::{Future, poll_fn},
    pin::pin,
    rc::Rc,
    time::Duration,
};

use crate::{
    io::{Env, link::LocalFuture, race},
    limits::CLOCK_STEP_MAX,
    log::Event,
    meta,
};

trait Host {
    fn monotonic_ns(&self) -> u64;
    fn system_ms(&self) -> i64;
    fn replace_wall_clock(&self, origin_ms: Option<i64>);
    fn random(&self) -> u64;
    fn sleep(&self, duration: Duration) -> LocalFuture<'_, ()>;
    fn spawn(&self, task: LocalFuture<'static, ()>);
}

struct EnvHost<E>(E);

impl<E: Env> Host for EnvHost<E> {
    fn monotonic_ns(&self) -> u64 {
        self.0.monotonic_ns()
    }

    fn system_ms(&self) -> i64 {
        self.0.system_ms()
    }

    fn replace_wall_clock(&self, origin_ms: Option<i64>) {
        self.0.replace_wall_clock(origin_ms);
    }

    fn random(&self) -> u64 {
        self.0.next_u64()
    }

    fn sleep(&self, duration: Duration) -> LocalFuture<'_, ()> {
        Box::pin(self.0.sleep(duration))
    }

    fn spawn(&self, task: LocalFuture<'static, ()>) {
        self.0.spawn(task);
    }
}

thread_local! {
    /// The runtime whose task is being polled. A simulator runs several on one thread.
    static CURRENT: RefCell<Option<Rc<Runtime>>> = const { RefCell::new(None) };
}

/// See the module.
pub(super) struct Runtime {
    host: Box<dyn Host>,
    last_reading_ns: Cell<u64>,
    listened: Cell<Duration>,
    /// How far the quorum's clock has been moved ahead to end leases.
    skipped: Cell<Duration>,
    changes: Cell<u64>,
    changed: Event,
}

impl Runtime {
    pub(super) fn new<E: Env>(env: E) -> Rc<Self> {
        Rc::new(Self {
            last_reading_ns: Cell::new(env.monotonic_ns()),
            host: Box::new(EnvHost(env)),
            // Far from zero, so that subtracting a timeout never underflows.
            listened: Cell::new(Duration::from_secs(3_600)),
            skipped: Cell::default(),
            changes: Cell::new(0),
            changed: Event::default(),
        })
    }

    /// The runtime of the calling task.
    pub(super) fn current() -> Rc<Self> {
        CURRENT.with_borrow(Clone::clone).expect("the quorum runs only in tasks of its runtime")
    }

    /// The host's monotonic clock, on which clients' deadlines are.
    pub(super) fn monotonic_ns(&self) -> u64 {
        self.host.monotonic_ns()
    }

    pub(super) fn system_ms(&self) -> i64 {
        self.host.system_ms()
    }

    pub(super) fn replace_wall_clock(&self, origin_ms: Option<i64>) {
        self.host.replace_wall_clock(origin_ms);
    }

    /// The listening time.
    pub(super) fn now(&self) -> Duration {
        let now_ns = self.host.monotonic_ns();
        let step = Duration::from_nanos(now_ns - self.last_reading_ns.replace(now_ns));
        self.listened.set(self.listened.get() + step.min(CLOCK_STEP_MAX));
        self.listened.get()
    }

    /// The time on which the quorum's leases and timeouts are.
    pub(super) fn quorum_now(&self) -> Duration {
        self.now() + self.skipped.get()
    }

    /// Moves the quorum's time ahead. Raft's safety does not depend on it.
    pub(super) fn skip(&self, duration: Duration) {
        self.skipped.set(self.skipped.get() + duration);
    }

    pub(super) fn random(&self) -> u64 {
        self.host.random()
    }

    pub(super) fn random_uuid(&self) -> [u8; 16] {
        let random = || u128::from(self.random());
        loop {
            if let Some(id) = meta::uuid((random() << 64 | random()).to_be_bytes()) {
                return id;
            }
        }
    }

    pub(super) async fn sleep(&self, duration: Duration) {
        self.host.sleep(duration).await;
    }

    /// The result of `work`, unless it takes longer than `duration`.
    pub(super) async fn within<T>(
        &self,
        duration: Duration,
        work: impl Future<Output = T>,
    ) -> Option<T> {
        race(work, self.sleep(duration)).await
    }

    /// Runs `work` with this as the current runtime.
    pub(super) async fn enter<T>(self: Rc<Self>, work: impl Future<Output = T>) -> T {
        let mut work = pin!(work);
        poll_fn(|context| {
            let outer = CURRENT.replace(Some(self.clone()));
            let polled = work.as_mut().poll(context);
            CURRENT.set(outer);
            polled
        })
        .await
    }

    pub(super) fn spawn(self: &Rc<Self>, task: impl Future<Output = ()> + 'static) {
        let task: LocalFuture<'static, ()> = Box::pin(task);
        self.host.spawn(Box::pin(self.clone().enter(task)));
    }

    /// Tells the node's tasks that the metadata, the quorum, a peer or a queue has changed.
    pub(super) fn notify(&self) {
        self.changes.set(self.changes.get() + 1);
        self.changed.notify();
    }

    /// Waits until `condition` gives a value. It is asked now and after each change.
    pub(super) async fn wait_for<T>(&self, condition: impl FnMut() -> Option<T>) -> T {
        self.changed.wait_for(condition).await
    }

    /// Waits for at most `duration` for a change that is newer than `seen`, and updates that.
    pub(super) async fn next_change(&self, seen: &mut u64, duration: Duration) {
        self.within(duration, self.wait_for(|| (self.changes.get() != *seen).then_some(()))).await;
        *seen = self.changes.get();
    }
}
