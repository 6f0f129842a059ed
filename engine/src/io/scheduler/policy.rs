//! Decides which request of a device starts next. There is no I/O here.
//!
//! Commits never wait for another class. The other classes share a window of bytes in flight, which
//! is just large enough to keep the device busy, by weighted fair queueing.

use std::collections::VecDeque;

use super::window::{Baseline, Place, Window};
use crate::limits::{
    DEVICE_COMMITS, DEVICE_DELAY_NS, DEVICE_PROBE_TARGETS, DEVICE_WINDOW_BYTES, READ_CHUNK_BYTES,
    REQUEST_COST_MIN_BYTES,
};

const CHUNK: u64 = READ_CHUNK_BYTES as u64;

/// What a request is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IoClass {
    /// A write that an acknowledgement waits for.
    Commit,
    /// A segment write behind a journal, or the zeros of a segment or a journal.
    SegmentWrite,
    /// A read for an in-sync follower, or for a coordinator that is loading.
    UrgentRead,
    /// A read for a consumer.
    Read,
    /// A read or write for a follower that is behind.
    CatchUp,
    /// Compaction, scrubbing, moves, uploads and rebuilding indexes.
    Background,
}

impl IoClass {
    /// The label of each class in the metrics, in the order of their numbers.
    pub(crate) const NAMES: [&str; 6] =
        ["commit", "segment_write", "urgent_read", "read", "catch_up", "background"];

    /// The classes that can hold up producers get the most.
    fn weight(self) -> u64 {
        match self {
            Self::Commit | Self::SegmentWrite | Self::UrgentRead => 8,
            Self::Read | Self::CatchUp => 3,
            Self::Background => 1,
        }
    }
}

/// One read or write.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Request {
    class: IoClass,
    is_write: bool,
    /// The smallest and the largest size that it can have.
    bytes: (u64, u64),
}

impl Request {
    pub(crate) fn read(class: IoClass, bytes: usize) -> Self {
        Self { is_write: false, ..Self::write(class, bytes as u64) }
    }

    pub(crate) fn write(class: IoClass, bytes: u64) -> Self {
        Self::long_write(class, bytes, bytes)
    }

    /// A write that the policy may shorten down to `least_bytes`.
    pub(crate) fn long_write(class: IoClass, least_bytes: u64, bytes: u64) -> Self {
        let bytes = bytes.max(REQUEST_COST_MIN_BYTES);
        Self { class, is_write: true, bytes: (least_bytes.min(bytes), bytes) }
    }

    pub(super) fn class(self) -> IoClass {
        self.class
    }
}

/// A request that has started.
#[derive(Clone, Copy, Debug)]
pub(super) struct Ticket {
    request: Request,
    place: Place,
    /// Its latency is the device's own.
    is_probe: bool,
}

impl Ticket {
    /// The most bytes that it may transfer.
    pub(super) fn bytes(self) -> u64 {
        self.place.cost
    }
}

/// The waiting requests of one class.
struct Queue<W> {
    waiting: VecDeque<(Request, W)>,
    /// The cost that the class has had, divided by its weight.
    virtual_time: u64,
}

/// The queues of one device. `W` is the handle that wakes a waiting task.
pub(super) struct Policy<W> {
    queues: [Queue<W>; IoClass::NAMES.len()],
    virtual_time: u64,
    transfers: Window,
    /// Those of reads and of writes, which a write cache can make far faster.
    baselines: [Baseline; 2],
    /// When the window was last drained to measure each of them.
    probed_ns: [u64; 2],
    commits: Window,
    commit_baseline: Baseline,
}

impl<W> Policy<W> {
    pub(super) fn new() -> Self {
        let [least, most] = <[u64; 2]>::from(DEVICE_COMMITS).map(|it| it * REQUEST_COST_MIN_BYTES);
        Self {
            queues: std::array::from_fn(|_| Queue { waiting: VecDeque::new(), virtual_time: 0 }),
            virtual_time: 0,
            transfers: Window::new(DEVICE_WINDOW_BYTES, DEVICE_WINDOW_BYTES.0),
            baselines: Default::default(),
            probed_ns: [0; 2],
            commits: Window::new((least, most), most),
            commit_baseline: Baseline::default(),
        }
    }

    pub(super) fn window_bytes(&self) -> u64 {
        self.transfers.size()
    }

    pub(super) fn push(&mut self, request: Request, waiter: W) {
        let queue = &mut self.queues[request.class as usize];
        // A class saves nothing up while it is idle.
        queue.virtual_time = queue.virtual_time.max(self.virtual_time);
        queue.waiting.push_back((request, waiter));
    }

    /// Starts the next request that may start. It drops those that are no longer wanted.
    pub(super) fn pop(&mut self, now_ns: u64, is_wanted: fn(&W) -> bool) -> Option<(Ticket, W)> {
        for Queue { waiting, .. } in &mut self.queues {
            while waiting.pop_front_if(|(_, waiter)| !is_wanted(waiter)).is_some() {}
        }
        self.pop_commit(now_ns).or_else(|| self.pop_transfer(now_ns))
    }

    fn pop_commit(&mut self, now_ns: u64) -> Option<(Ticket, W)> {
        self.commits.write_off_if_stalled(now_ns);
        let waiting = &mut self.queues[IoClass::Commit as usize].waiting;
        let (request, waiter) = waiting.pop_front_if(|it| self.commits.has_room(it.0.bytes.1))?;
        let place = self.commits.enter(request.bytes.1, now_ns);
        // A window that has shrunk in vain ends at this depth, and so corrects its baseline.
        let is_probe = place.depth <= DEVICE_COMMITS.0 * REQUEST_COST_MIN_BYTES;
        Some((Ticket { request, place, is_probe }, waiter))
    }

    fn pop_transfer(&mut self, now_ns: u64) -> Option<(Ticket, W)> {
        self.transfers.write_off_if_stalled(now_ns);
        let waiting: usize = self.queues[1..].iter().map(|queue| queue.waiting.len()).sum();
        let busy = self.queues[1..].iter_mut().filter(|queue| !queue.waiting.is_empty());
        let queue = busy.min_by_key(|queue| queue.virtual_time)?;
        let request = queue.waiting.front()?.0;
        assert_ne!(request.class, IoClass::Commit, "commits have the first queue");
        let kind = usize::from(request.is_write);
        let interval_ns = DEVICE_PROBE_TARGETS * target_ns(self.baselines[kind]);
        let must_probe = self.baselines[kind].is_older_than(interval_ns, now_ns)
            && now_ns.saturating_sub(self.probed_ns[kind]) > interval_ns;
        let is_alone = self.transfers.is_empty();
        // A log has one write in flight, so a log that writes alone needs the whole window.
        let writers = (waiting as u64 + u64::from(!is_alone)).min(4);
        let share = (self.transfers.size() / writers).max(CHUNK);
        let cost = if must_probe { CHUNK } else { share }.clamp(request.bytes.0, request.bytes.1);
        if !self.transfers.has_room(cost) || (must_probe && !is_alone) {
            return None;
        }
        if must_probe {
            self.probed_ns[kind] = now_ns;
        }
        self.virtual_time = queue.virtual_time;
        queue.virtual_time += cost / request.class.weight();
        let place = self.transfers.enter(cost, now_ns);
        let is_probe = must_probe || (is_alone && cost <= CHUNK);
        Some((Ticket { request, place, is_probe }, queue.waiting.pop_front()?.1))
    }

    /// Ends a request. One that has failed or was dropped has no duration.
    pub(super) fn complete(&mut self, ticket: Ticket, took_ns: Option<u64>, now_ns: u64) {
        let Ticket { request, place, is_probe } = ticket;
        let is_commit = request.class == IoClass::Commit;
        // Commits must not give way to the delay that the other classes cause.
        let excused_ns = match self.transfers.is_empty() {
            true => 0,
            false => self.baselines.map(target_ns).into_iter().fold(0, u64::max),
        };
        let (window, baseline) = match is_commit {
            true => (&mut self.commits, &mut self.commit_baseline),
            false => (&mut self.transfers, &mut self.baselines[usize::from(request.is_write)]),
        };
        window.leave(place, now_ns);
        let Some(took_ns) = took_ns else { return };
        if is_probe {
            baseline.add(took_ns, now_ns);
        }
        let target_ns = match is_commit {
            // A commit may wait for one cache flush before its own, however few commits there are.
            true => baseline.latency_ns() * 9 / 4 + excused_ns,
            false => target_ns(*baseline),
        };
        window.adjust(place, took_ns, target_ns);
    }
}

/// The latency that the window of transfers aims for.
fn target_ns(baseline: Baseline) -> u64 {
    baseline.latency_ns() + DEVICE_DELAY_NS.max(baseline.latency_ns() * 2 / 5)
}
