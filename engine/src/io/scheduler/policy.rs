//! Decides which request of a device starts next. There is no I/O here.
//!
//! Light commits never wait for another class. The other classes share a window of bytes in flight
//! by weighted fair queueing. While there are commits to protect, the window is just large enough
//! to keep the device busy.

use std::collections::VecDeque;

use super::window::{Baseline, Place, Window};
use crate::limits::{
    BRIEF_PROTECTION_NS, DEVICE_COMMITS, DEVICE_DELAY_NS, DEVICE_PROBE_TARGETS,
    DEVICE_SPARE_DELAY_NS, DEVICE_WINDOW_BYTES, PROTECTION_NS, READ_CHUNK_BYTES,
    REQUEST_COST_MIN_BYTES,
};

const CHUNK: u64 = READ_CHUNK_BYTES as u64;

/// What a request is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum IoClass {
    /// A write of a light topic that an acknowledgement waits for.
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
    /// A write of a bulk topic that an acknowledgement waits for.
    BulkCommit,
    /// A large journal record of bulk topics.
    BulkJournal,
}

impl IoClass {
    /// The label of each class in the metrics, in the order of their numbers.
    pub(crate) const NAMES: [&str; 8] = [
        "commit",
        "segment_write",
        "urgent_read",
        "read",
        "catch_up",
        "background",
        "bulk_commit",
        "bulk_journal",
    ];

    /// The classes that can hold up producers get the most.
    fn weight(self) -> u64 {
        match self {
            Self::Commit
            | Self::BulkCommit
            | Self::BulkJournal
            | Self::SegmentWrite
            | Self::UrgentRead => 8,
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
    is_continued: bool,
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
        Self { class, is_write: true, is_continued: false, bytes: (least_bytes.min(bytes), bytes) }
    }

    /// The rest of a write goes first in its class. No fsync is requested for half a write, so
    /// many of those would pile up in the device's cache, and the next commit would flush them.
    pub(crate) fn continued(self, is_continued: bool) -> Self {
        Self { is_continued, ..self }
    }

    /// The time of a journal record includes a flush, and so says little about the queue.
    fn is_measured(self) -> bool {
        self.class != IoClass::BulkJournal
    }

    /// The requests in a row that a probe needs. The first bulk writes after a drain still wait for
    /// the flush of the earlier ones.
    fn probes(self) -> u64 {
        if self.class == IoClass::BulkCommit { 3 } else { 1 }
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
    /// When its current series of requests began, and when the last one started.
    active_ns: Option<(u64, u64)>,
}

impl<W> Queue<W> {
    fn note_start(&mut self, now_ns: u64) {
        let series = self.active_ns.filter(|(_, last_ns)| now_ns < last_ns + PROTECTION_NS);
        self.active_ns = Some((series.map_or(now_ns, |(first_ns, _)| first_ns), now_ns));
    }

    fn is_active(&self, now_ns: u64) -> bool {
        self.active_ns.is_some_and(|(first_ns, last_ns)| {
            let is_brief = last_ns < first_ns + BRIEF_PROTECTION_NS;
            now_ns < last_ns + if is_brief { BRIEF_PROTECTION_NS } else { PROTECTION_NS }
        })
    }
}

/// The queues of one device. `W` is the handle that wakes a waiting task.
pub(super) struct Policy<W> {
    queues: [Queue<W>; IoClass::NAMES.len()],
    virtual_time: u64,
    transfers: Window,
    /// While no commit needs protection: the size to which that window returns for the next one.
    protecting_bytes: Option<u64>,
    /// Those of reads and of writes, which a write cache can make far faster.
    baselines: [Baseline; 2],
    /// When the window was last drained to measure each of them.
    probed_ns: [u64; 2],
    /// The requests of the current probe that are still to start, each alone.
    probes_left: u64,
    commits: Window,
    commit_baseline: Baseline,
}

impl<W> Policy<W> {
    pub(super) fn new() -> Self {
        let [least, most] = <[u64; 2]>::from(DEVICE_COMMITS).map(|it| it * REQUEST_COST_MIN_BYTES);
        Self {
            queues: std::array::from_fn(|_| Queue {
                waiting: VecDeque::new(),
                virtual_time: 0,
                active_ns: None,
            }),
            virtual_time: 0,
            transfers: Window::new(DEVICE_WINDOW_BYTES, DEVICE_WINDOW_BYTES.0),
            protecting_bytes: None,
            baselines: Default::default(),
            probed_ns: [0; 2],
            probes_left: 0,
            commits: Window::new((least, most), most),
            commit_baseline: Baseline::default(),
        }
    }

    pub(super) fn window_bytes(&self) -> u64 {
        self.transfers.size()
    }

    /// Notes a commit that has not asked for a turn.
    pub(super) fn note_commit(&mut self, class: IoClass, now_ns: u64) {
        self.queues[class as usize].note_start(now_ns);
    }

    /// Light commits are protected from all classes, and bulk commits from readers and copies.
    fn update_protection(&mut self, now_ns: u64) {
        use IoClass::{Background, BulkCommit, BulkJournal, CatchUp, Commit, Read};
        let is_active = |class: IoClass| self.queues[class as usize].is_active(now_ns);
        let is_needed = is_active(Commit)
            || ([BulkCommit, BulkJournal].into_iter().any(is_active)
                && [Read, CatchUp, Background].into_iter().any(is_active));
        if !is_needed {
            self.protecting_bytes.get_or_insert(self.transfers.size());
        } else if let Some(bytes) = self.protecting_bytes.take() {
            self.transfers.resize(bytes.min(self.transfers.size()));
        }
    }

    /// The latency that the window of transfers aims for, for reads (0) or writes (1).
    fn target_ns(&self, kind: usize) -> u64 {
        let baseline = &self.baselines[kind];
        let own_ns = baseline.latency_ns();
        let delay_ns = match self.protecting_bytes {
            Some(_) => DEVICE_SPARE_DELAY_NS + own_ns,
            None => DEVICE_DELAY_NS.max(own_ns * 2 / 5).max(baseline.spread_ns()),
        };
        own_ns + delay_ns
    }

    /// Whether the window must drain, so that a request measures the device's own latency.
    fn must_probe(&self, request: Request, now_ns: u64) -> bool {
        let kind = usize::from(request.is_write);
        let baseline = &self.baselines[kind];
        let targets =
            request.probes() * DEVICE_PROBE_TARGETS / if baseline.is_settled() { 1 } else { 8 };
        request.is_measured()
            && now_ns
                > baseline.measured_ns().max(self.probed_ns[kind]) + targets * self.target_ns(kind)
    }

    pub(super) fn push(&mut self, request: Request, waiter: W) {
        let queue = &mut self.queues[request.class as usize];
        // A class saves nothing up while it is idle.
        queue.virtual_time = queue.virtual_time.max(self.virtual_time);
        let at = if request.is_continued { 0 } else { queue.waiting.len() };
        queue.waiting.insert(at, (request, waiter));
    }

    /// Starts the next request that may start. It drops those that are no longer wanted.
    pub(super) fn pop(&mut self, now_ns: u64, is_wanted: fn(&W) -> bool) -> Option<(Ticket, W)> {
        for Queue { waiting, .. } in &mut self.queues {
            while waiting.pop_front_if(|(_, waiter)| !is_wanted(waiter)).is_some() {}
        }
        self.update_protection(now_ns);
        let (ticket, waiter) = self.pop_commit(now_ns).or_else(|| self.pop_transfer(now_ns))?;
        self.queues[ticket.request.class as usize].note_start(now_ns);
        Some((ticket, waiter))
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
        let busy = self.queues[1..].iter().filter(|queue| !queue.waiting.is_empty());
        let request = busy.min_by_key(|queue| queue.virtual_time)?.waiting.front()?.0;
        assert_ne!(request.class, IoClass::Commit, "commits have the first queue");
        let kind = usize::from(request.is_write);
        if self.probes_left == 0 && self.must_probe(request, now_ns) {
            self.probes_left = request.probes();
            self.probed_ns[kind] = now_ns;
        }
        let (must_probe, is_alone) = (self.probes_left > 0, self.transfers.is_empty());
        // A log has one write in flight, so a log that writes alone needs the whole window.
        let writers = (waiting as u64 + u64::from(!is_alone)).min(8);
        let share = match (writers, request.class) {
            // The device idles between its writes, and a commit waits for half of one on average.
            (1, IoClass::BulkCommit) => 2 * self.transfers.size(),
            _ => (self.transfers.size() / writers).max(CHUNK),
        };
        let cost = if must_probe { CHUNK } else { share }.clamp(request.bytes.0, request.bytes.1);
        if !self.transfers.has_room(cost) || (must_probe && !is_alone) {
            return None;
        }
        let is_probe =
            self.probes_left == 1 || (is_alone && cost <= CHUNK && request.probes() == 1);
        self.probes_left = self.probes_left.saturating_sub(1);
        let queue = &mut self.queues[request.class as usize];
        self.virtual_time = queue.virtual_time;
        queue.virtual_time += cost / request.class.weight();
        let place = self.transfers.enter(cost, now_ns);
        Some((Ticket { request, place, is_probe }, queue.waiting.pop_front()?.1))
    }

    /// Ends a request. One that has failed or was dropped has no duration.
    pub(super) fn complete(&mut self, ticket: Ticket, took_ns: Option<u64>, now_ns: u64) {
        let Ticket { request, place, is_probe } = ticket;
        let (is_commit, kind) = (request.class == IoClass::Commit, usize::from(request.is_write));
        // Commits must not give way to the delay that the other classes cause.
        let excused_ns = match self.transfers.is_empty() {
            true => 0,
            false => self.target_ns(0).max(self.target_ns(1)),
        };
        let (window, baseline) = match is_commit {
            true => (&mut self.commits, &mut self.commit_baseline),
            false => (&mut self.transfers, &mut self.baselines[kind]),
        };
        window.leave(place, now_ns);
        let Some(took_ns) = took_ns.filter(|_| request.is_measured()) else {
            return;
        };
        if is_probe {
            baseline.add(took_ns, now_ns);
        }
        if is_commit {
            // A commit may wait for one cache flush before its own, however few commits there are.
            window.adjust(place, took_ns, baseline.latency_ns() * 9 / 4 + excused_ns);
        } else {
            self.transfers.adjust(place, took_ns, self.target_ns(kind));
        }
    }
}
