//! One turn of the ring between tasks, and the sleep when there is none to run.
//!
//! A turn submits what tasks queued, takes completions and wakes whom they concern. Before sleep
//! it spins while that has been paying; then it blocks in the ring, which also reads the shard's
//! eventfd, so that one system call waits for the kernel and for other threads alike. (Measured:
//! waiting by way of another executor's ring cost about 45 us of CPU per idle wake-up, and missed
//! wake-ups when that executor slept on its own account.)
//! Knows nothing of what the completions mean, nor who runs the tasks.
//! Invariant: nobody blocks with a submission that the kernel has not taken, a completion that
//! nobody has, or an eventfd that the ring does not read.
//! A failing ring is beyond repair and ends the process.

use std::{
    hint::spin_loop,
    pin::Pin,
    rc::Rc,
    task::{Context, Waker},
};

use super::Op;
use crate::{
    io::{buf::Prefault, local::Local, meter::turns::TurnTimer, sys},
    limits::RECEIVE_RETRY,
};

/// Credits at which spinning starts; a miss costs as much as four hits earn.
const CREDITS_TO_SPIN: i32 = 8;
const CREDITS_MAX: i32 = 16;
const MISS_COST: i32 = 4;

/// State of the driver between its turns.
pub(in crate::io) struct Driver {
    local: Rc<Local>,
    spin: Spin,
    prefault: Prefault,
    turns: TurnTimer,
    retry: Option<Op>,
    /// The read of the eventfd; in flight whenever the driver blocks in io_uring, unless the ring
    /// is closed.
    eventfd: Option<Op>,
}

impl Driver {
    /// A driver that spins at most `spin_ns` before it sleeps.
    pub(in crate::io) fn new(local: Rc<Local>, spin_ns: u64) -> Self {
        // On epoll a spin would see no socket, and would keep the disk threads off this core.
        let limit_ns = if local.ring.is_io_uring() { spin_ns } else { 0 };
        let spin = Spin { limit_ns, credits: 0 };
        let prefault = Prefault::new(local.pool.clone());
        let turns = TurnTimer::new(local.long_turns.clone(), sys::thread_cpu_ns());
        Self { local, spin, prefault, turns, retry: None, eventfd: None }
    }

    /// One round of submitting and completing; whether anything happened. `idle` says that no task
    /// is runnable: then submissions may wait for the call that blocks.
    pub(in crate::io) fn work(&mut self, idle: bool) -> bool {
        self.turns.end_turn(sys::monotonic_ns(), sys::thread_cpu_ns);
        let ring = &self.local.ring;
        ring.enter_if_due(idle).expect("a ring in use can be entered");
        let reaped = ring.reap();
        let was_notified = self.local.port.take_notification();
        if was_notified {
            self.local.wake_port_waiters();
            self.local.wake_fulfilled();
            self.local.take_foreign();
        }
        let starved = ring.feed();
        if starved && self.retry.is_none() {
            self.retry = Some(ring.timeout(RECEIVE_RETRY));
        }
        reaped > 0 || was_notified
    }

    /// Whether the wait for pooled blocks is over, so that it is time to look again.
    fn poll_retry(&mut self, cx: &mut Context<'_>) -> bool {
        let Some(retry) = &mut self.retry else { return false };
        let over = Pin::new(retry).poll(cx).is_ready();
        if over {
            self.retry = None;
        }
        over
    }

    /// After the last task: returns when the kernel holds nothing any more. Only a disk can delay
    /// that, because every other operation can be cancelled.
    pub(in crate::io) fn drain(&mut self) {
        self.retry = None;
        self.eventfd = None;
        self.local.ring.close();
        loop {
            let busy = self.work(false);
            if self.local.ring.is_drained() {
                return;
            }
            if !busy {
                self.sleep();
            }
        }
    }

    /// With nothing to do: blocks until a completion comes or another thread notifies the port.
    /// If the pool needs new memory, it prepares a little of that instead.
    pub(in crate::io) fn sleep(&mut self) {
        if !self.local.ring.is_closed() && self.prefault.is_due() {
            // The disk and the clients get their work first. That may complete something at once.
            if !self.work(false) {
                self.prefault.step();
            }
            return;
        }
        let began_ns = sys::monotonic_ns();
        self.wait();
        self.local.idle_ns.update(|sum| sum + (sys::monotonic_ns() - began_ns));
    }

    fn wait(&mut self) {
        // The completion that a waker would tell of ends the block anyway.
        if self.poll_retry(&mut Context::from_waker(Waker::noop())) || self.spin.run(&self.local) {
            return;
        }
        self.arm_eventfd();
        if !self.local.port.fall_asleep() {
            return;
        }
        let since = sys::monotonic_ns();
        // What completed meanwhile lets the call return at once: the kernel waits until there is a
        // completion to be taken, not for a new one.
        let Local { ring, port, .. } = &*self.local;
        let slept = if ring.is_closed() { ring.enter_and_wait() } else { ring.sleep(port) };
        slept.expect("a ring in use can be entered");
        self.local.port.stay_awake();
        self.spin.slept(sys::monotonic_ns() - since);
    }

    /// Lets the ring read the eventfd, if it does not do so already. epoll always watches it.
    fn arm_eventfd(&mut self) {
        if self.local.ring.is_closed() || !self.local.ring.is_io_uring() {
            return;
        }
        if let Some(eventfd) = &mut self.eventfd {
            let mut cx = Context::from_waker(Waker::noop());
            if Pin::new(eventfd).poll(&mut cx).is_pending() {
                return;
            }
        }
        self.eventfd = Some(self.local.ring.read_count(&self.local.port.eventfd));
    }
}

/// Spins before sleep, as long as that has been paying.
struct Spin {
    limit_ns: u64,
    credits: i32,
}

impl Spin {
    /// Watches shared memory for a while; whether work turned up.
    fn run(&mut self, local: &Local) -> bool {
        if self.limit_ns == 0 || self.credits < CREDITS_TO_SPIN {
            return false;
        }
        // Seen right after a round of work, the flag of queued work is probably a late one, and
        // then nothing can be seen by it.
        if local.ring.has_work() {
            return false;
        }
        let end = sys::monotonic_ns() + self.limit_ns;
        loop {
            if local.ring.has_work() || local.port.is_notified() {
                self.credits = (self.credits + 1).min(CREDITS_MAX);
                return true;
            }
            if sys::monotonic_ns() >= end {
                self.credits -= MISS_COST;
                return false;
            }
            spin_loop();
        }
    }

    /// Earns a credit only if a spin would have seen what ended this sleep.
    fn slept(&mut self, slept_ns: u64) {
        let would_have_paid = slept_ns < self.limit_ns;
        let step = if would_have_paid { 1 } else { -1 };
        self.credits = (self.credits + step).clamp(0, CREDITS_MAX);
    }
}
