//! Decides when a Produce request may go to its partitions. There is no I/O here.
//!
//! The connections of a shard share a window of what the disks and followers store in a short time,
//! by fair queueing. A connection whose requests are quick also has a window of its own, because it
//! is not what fills the queue: its topic is light, or is on another disk.

use std::{cell::Cell, rc::Rc};

use millrace_engine::{
    io::{delay_window::DelayWindow, race},
    shard::signal::Signal,
};

use crate::{
    handler::Semaphore,
    limits::{ADMISSION_STALL_NS, ADMITTED_BYTES_MIN, OWN_WINDOW_BYTES_MIN, QUICK_REQUEST_NS},
};

/// The window of one shard.
pub(in crate::conn) struct ProduceWindow {
    now_ns: Box<dyn Fn() -> u64>,
    window: Cell<DelayWindow>,
    most_bytes: u64,
    shared_bytes: Cell<u64>,
    /// The bytes in flight in the connections' own windows.
    own_bytes: Cell<u64>,
    /// The requests of earlier epochs were written off.
    epoch: Cell<u64>,
    progress_ns: Cell<u64>,
    /// Its holder is the next request to enter.
    queue: Semaphore,
    changed: Signal,
}

/// The requests in flight of one connection.
#[derive(Default)]
pub(in crate::conn) struct Flow {
    bytes: Cell<u64>,
    own_window: Cell<u64>,
    /// The epoch in which it last had nothing in flight or completed a request.
    epoch: Cell<u64>,
    changed: Signal,
}

/// An admitted request. Dropping it means that the request is stored, or has failed.
pub(in crate::conn) struct Admitted {
    shard: Rc<ProduceWindow>,
    flow: Rc<Flow>,
    bytes: u64,
    /// Its epoch in the shared window, or `None` in its flow's own.
    epoch: Option<u64>,
    /// The bytes that were in flight before it, in the shared window and in its flow.
    ahead_bytes: (u64, u64),
    since_ns: Option<u64>,
}

async fn until(changed: &Signal, holds: impl Fn() -> bool) {
    while !holds() {
        changed.rearm();
        changed.wait().await;
    }
}

impl ProduceWindow {
    pub(in crate::conn) fn new(most_bytes: usize, now_ns: impl Fn() -> u64 + 'static) -> Rc<Self> {
        Rc::new(Self {
            now_ns: Box::new(now_ns),
            window: Cell::new(DelayWindow::new(ADMITTED_BYTES_MIN, most_bytes as u64)),
            most_bytes: most_bytes as u64,
            shared_bytes: Cell::new(0),
            own_bytes: Cell::new(0),
            epoch: Cell::new(0),
            progress_ns: Cell::new(0),
            queue: Semaphore::new(1),
            changed: Signal::default(),
        })
    }

    /// The size does not matter, or small requests would starve large ones.
    fn has_room(&self) -> bool {
        self.shared_bytes.get() < self.window.get().bytes()
    }

    fn has_own_room(&self, flow: &Flow, bytes: u64) -> bool {
        let earned = if self.own_bytes.get() < self.most_bytes { flow.own_window.get() } else { 0 };
        let is_crowded = self.own_bytes.get() >= self.window.get().bytes() / 4;
        flow.bytes.get() + bytes <= earned.max(if is_crowded { 0 } else { OWN_WINDOW_BYTES_MIN })
    }

    /// Whether its requests were written off, and none has completed since.
    fn is_stuck(&self, flow: &Flow) -> bool {
        flow.bytes.get() > 0 && flow.epoch.get() != self.epoch.get()
    }

    /// Admits a request of `bytes` unless it has to wait.
    pub(super) fn try_enter(self: &Rc<Self>, flow: &Rc<Flow>, bytes: usize) -> Option<Admitted> {
        let is_next = self.queue.held() == 0 && !self.queue.has_waiters();
        let is_shared = is_next && self.has_room() && !self.is_stuck(flow);
        (is_shared || self.has_own_room(flow, bytes as u64))
            .then(|| self.admit(flow, bytes as u64, is_shared.then(|| self.epoch.get())))
    }

    /// Waits until either window admits a request of `bytes`.
    pub(super) async fn enter(self: &Rc<Self>, flow: &Rc<Flow>, bytes: usize) -> Admitted {
        let has_own_room = || self.has_own_room(flow, bytes as u64);
        loop {
            until(&flow.changed, || has_own_room() || !self.is_stuck(flow)).await;
            let epoch = self.epoch.get();
            let shared = async {
                let _next = self.queue.acquire_fairly(1, bytes).await;
                until(&self.changed, || self.has_room() || self.epoch.get() != epoch).await;
                epoch
            };
            let epoch = race(shared, until(&flow.changed, has_own_room)).await;
            if has_own_room() || !self.is_stuck(flow) {
                return self.admit(flow, bytes as u64, epoch);
            }
        }
    }

    fn admit(self: &Rc<Self>, flow: &Rc<Flow>, bytes: u64, epoch: Option<u64>) -> Admitted {
        let ahead_bytes = (self.shared_bytes.get(), flow.bytes.replace(flow.bytes.get() + bytes));
        if ahead_bytes.0 == 0 {
            self.progress_ns.set((self.now_ns)());
        }
        if ahead_bytes.1 == 0 {
            flow.epoch.set(epoch.unwrap_or(self.epoch.get()));
        }
        self.sum_of(epoch).inspect(|sum| sum.update(|sum| sum + bytes));
        Admitted {
            shard: self.clone(),
            flow: flow.clone(),
            bytes,
            epoch,
            ahead_bytes,
            since_ns: None,
        }
    }

    /// The sum in which a request of `epoch` counts.
    fn sum_of(&self, epoch: Option<u64>) -> Option<&Cell<u64>> {
        match epoch {
            Some(epoch) => (epoch == self.epoch.get()).then_some(&self.shared_bytes),
            None => Some(&self.own_bytes),
        }
    }

    /// Keeps a hung disk or follower from blocking the other partitions. Each waiting connection
    /// then has one request in flight, as in Kafka, and goes on if that completes.
    pub(in crate::conn) fn write_off_if_stalled(&self) {
        if !self.has_room() && (self.now_ns)() >= self.progress_ns.get() + ADMISSION_STALL_NS {
            self.shared_bytes.set(0);
            self.epoch.update(|epoch| epoch + 1);
            self.changed.fire();
        }
    }
}

impl Flow {
    pub(super) fn bytes(&self) -> usize {
        usize::try_from(self.bytes.get()).unwrap_or(usize::MAX)
    }
}

impl Admitted {
    /// Starts to measure, because the partitions have the request. Validation has its own queue.
    pub(in crate::conn) fn handed_over(mut self) -> Rc<Self> {
        self.since_ns = Some((self.shard.now_ns)());
        Rc::new(self)
    }
}

impl Drop for Admitted {
    fn drop(&mut self) {
        let (shard, flow, bytes) = (&self.shard, &self.flow, self.bytes);
        shard.sum_of(self.epoch).inspect(|sum| sum.update(|sum| sum - bytes));
        flow.bytes.update(|sum| sum - bytes);
        flow.epoch.set(shard.epoch.get());
        shard.changed.fire();
        flow.changed.fire();
        let Some(since_ns) = self.since_ns else { return };
        let (now_ns, mut window) = ((shard.now_ns)(), shard.window.get());
        let (took_ns, depth) = (now_ns - since_ns, self.ahead_bytes.1 + bytes);
        let quick_bytes = depth * QUICK_REQUEST_NS / took_ns.max(QUICK_REQUEST_NS / 2);
        flow.own_window.update(|own| match quick_bytes >= depth {
            true => own.max(quick_bytes),
            false => own.min(quick_bytes),
        });
        if self.epoch.is_some() {
            shard.progress_ns.set(now_ns);
        }
        if self.epoch == Some(shard.epoch.get()) {
            window.complete(bytes, self.ahead_bytes.0, took_ns);
            shard.window.set(window);
        }
    }
}
