//! Decides which request of a device starts next. There is no I/O here.
//!
//! Light commits start without asking. The other classes share a window of bytes in flight
//! by weighted fair queueing. While there are commits to protect, the window is just large enough
//! to keep the device busy.

use std::collections::VecDeque;

use super::{
    bulk_writes::BulkWrites,
    class::IoClass,
    costs::{Costs, Waiting},
    window::{Baseline, Place, Window},
};
use crate::limits::{
    BACKLOG_MEMORY_NS, DEVICE_DELAY_NS, DEVICE_PROBE_TARGETS, DEVICE_SPARE_DELAY_NS,
    DEVICE_WINDOW_BYTES, PROTECTION_NS, READ_CHUNK_BYTES, REQUEST_COST_BYTES,
};

const CHUNK: u64 = READ_CHUNK_BYTES as u64;

/// One read or write.
#[derive(Clone, Copy, Debug)]
pub struct Request {
    class: IoClass,
    is_write: bool,
    is_continued: bool,
    /// The policy may shorten it to this size.
    least_bytes: u64,
    bytes: u64,
}

impl Request {
    pub fn read(class: IoClass, bytes: usize) -> Self {
        Self { is_write: false, ..Self::write(class, bytes as u64) }
    }

    pub fn write(class: IoClass, bytes: u64) -> Self {
        Self::long_write(class, bytes, bytes)
    }

    /// A write that the policy may shorten down to `least_bytes`.
    pub fn long_write(class: IoClass, least_bytes: u64, bytes: u64) -> Self {
        Self { class, is_write: true, is_continued: false, least_bytes, bytes }
    }

    /// What it takes of a window, because devices also limit requests per second.
    fn cost(self) -> u64 {
        self.bytes.max(REQUEST_COST_BYTES)
    }

    /// The rest of a write goes first in its class. No fsync is requested for half a write, so
    /// many of those would pile up in the device's cache, and the next commit would flush them.
    pub fn continued(self, is_continued: bool) -> Self {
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
    transferred_bytes: u64,
}

impl Ticket {
    /// The most bytes that it may transfer.
    pub(super) fn bytes(self) -> u64 {
        self.place.cost
    }

    /// Returns the former cost, if that was so far off that the window must hear of it.
    pub(super) fn set_transferred(&mut self, bytes: u64) -> Option<u64> {
        self.transferred_bytes = bytes;
        let before = self.place.cost;
        let cost = bytes.max(REQUEST_COST_BYTES);
        (cost.abs_diff(before) > before / 4).then(|| {
            self.place.cost = cost;
            self.place.depth = self.place.depth - before + cost;
            before
        })
    }
}

/// The waiting requests of one class.
struct Queue<W> {
    waiting: VecDeque<(Request, W)>,
    /// The cost that the class has had, divided by its weight.
    virtual_time: u64,
    /// When the first and the last request of its current series started.
    series_ns: Option<(u64, u64)>,
}

impl<W> Queue<W> {
    fn note_start(&mut self, now_ns: u64) {
        let series = self.series_ns.filter(|(_, last_ns)| now_ns < last_ns + PROTECTION_NS);
        self.series_ns = Some((series.map_or(now_ns, |(first_ns, _)| first_ns), now_ns));
    }

    /// A bulk load begins with light commits, so a series that short is soon forgotten.
    fn is_active(&self, now_ns: u64) -> bool {
        self.series_ns.is_some_and(|(first_ns, last_ns)| {
            let is_brief = last_ns < first_ns + BACKLOG_MEMORY_NS;
            now_ns < last_ns + if is_brief { BACKLOG_MEMORY_NS } else { PROTECTION_NS }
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
    costs: Costs,
    bulk_writes: BulkWrites<W>,
    /// The last write that can show it has waited in the device.
    is_queueing: bool,
}

impl<W> Policy<W> {
    pub(super) fn new() -> Self {
        Self {
            queues: std::array::from_fn(|_| Queue {
                waiting: VecDeque::new(),
                virtual_time: 0,
                series_ns: None,
            }),
            virtual_time: 0,
            transfers: Window::new(DEVICE_WINDOW_BYTES, DEVICE_WINDOW_BYTES.0),
            protecting_bytes: None,
            baselines: Default::default(),
            probed_ns: [0; 2],
            probes_left: 0,
            costs: Costs::new(),
            bulk_writes: BulkWrites::new(),
            is_queueing: false,
        }
    }

    pub(super) fn window_bytes(&self) -> u64 {
        self.transfers.size()
    }

    pub(super) fn costs(&mut self) -> &mut Costs {
        &mut self.costs
    }

    /// Tells the costs what waits after all requests that may start have started. Returns whether
    /// they have changed.
    pub(super) fn update_costs(&mut self, now_ns: u64) -> bool {
        let is_waiting = |class: IoClass| !self.queues[class.queue()].waiting.is_empty();
        let waiting = match () {
            // The device idles while the window drains.
            () if self.probes_left > 0 => Waiting::Nothing,
            () if self.is_queueing && !self.transfers.is_empty() => Waiting::Producers,
            () if is_waiting(IoClass::BulkCommit) || is_waiting(IoClass::SegmentWrite) => {
                Waiting::Producers
            }
            () if self.queues.iter().all(|queue| queue.waiting.is_empty()) => Waiting::Nothing,
            () => Waiting::Others,
        };
        self.costs.advance(now_ns, waiting)
    }

    /// Notes a commit that needs a short queue.
    pub(super) fn note_commit(&mut self, now_ns: u64) {
        self.queues[IoClass::Commit.queue()].note_start(now_ns);
    }

    /// Light commits are protected from all classes, and bulk commits from readers and copies.
    fn update_protection(&mut self, now_ns: u64) {
        use IoClass::{Background, BulkCommit, CatchUp, Commit, Read};
        let is_active = |class: IoClass| self.queues[class.queue()].is_active(now_ns);
        let is_needed = is_active(Commit)
            || (is_active(BulkCommit) && [Read, CatchUp, Background].into_iter().any(is_active));
        if !is_needed {
            self.protecting_bytes.get_or_insert(self.transfers.size());
        } else if let Some(bytes) = self.protecting_bytes.take() {
            self.transfers.resize(bytes.min(self.transfers.size()));
        }
    }

    /// The latency that the window of transfers aims for, for reads (0) or writes (1).
    fn target_ns(&self, kind: usize) -> u64 {
        match self.protecting_bytes {
            Some(_) => DEVICE_SPARE_DELAY_NS + 2 * self.baselines[kind].latency_ns(),
            None => self.short_target_ns(kind),
        }
    }

    /// The same while there are commits to protect.
    fn short_target_ns(&self, kind: usize) -> u64 {
        let baseline = &self.baselines[kind];
        let own_ns = baseline.latency_ns();
        own_ns + DEVICE_DELAY_NS.max(own_ns * 2 / 5).max(baseline.spread_ns())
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
        assert_ne!(request.class, IoClass::Commit, "a light commit starts without a grant");
        let queue = &mut self.queues[request.class.queue()];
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
        let (ticket, waiter) = self.pop_transfer(now_ns)?;
        let class = ticket.request.class;
        self.queues[class.queue()].note_start(now_ns);
        if class == IoClass::BulkCommit {
            self.bulk_writes.start();
        }
        Some((ticket, waiter))
    }

    pub(super) fn push_sync(&mut self, waiter: W) {
        self.bulk_writes.push_sync(waiter);
    }

    /// The syncs of bulk topics that may start.
    pub(super) fn pop_syncs(&mut self) -> impl Iterator<Item = W> {
        let waiting = &self.queues[IoClass::BulkCommit.queue()].waiting;
        self.bulk_writes.pop_syncs(waiting.len())
    }

    /// Whether the first request of `queue` may start once the window has room.
    fn may_start(&self, queue: &Queue<W>) -> bool {
        let Some((first, _)) = queue.waiting.front() else { return false };
        let busy_requests = self.costs.requests_within(self.baselines[1].least_ns());
        first.class != IoClass::BulkCommit
            || self.bulk_writes.may_start(first.bytes, queue.waiting.len(), busy_requests)
    }

    fn pop_transfer(&mut self, now_ns: u64) -> Option<(Ticket, W)> {
        if self.transfers.write_off_if_stalled(now_ns) {
            self.bulk_writes.write_off();
        }
        let waiting: usize = self.queues.iter().map(|queue| queue.waiting.len()).sum();
        let busy = self.queues.iter().filter(|queue| self.may_start(queue));
        let request = busy.min_by_key(|queue| queue.virtual_time)?.waiting.front()?.0;
        let kind = usize::from(request.is_write);
        if self.probes_left == 0 && self.must_probe(request, now_ns) {
            self.probes_left = request.probes();
            self.probed_ns[kind] = now_ns;
        }
        let must_probe = self.probes_left > 0;
        let is_alone = self.transfers.is_empty();
        // A log has one write in flight, so a log that writes alone needs the whole window.
        let writers = (waiting as u64 + u64::from(!is_alone)).min(8);
        let share = match (writers, request.class) {
            // The device idles between its writes, and a commit waits for half of one on average.
            (1, IoClass::BulkCommit) => 2 * self.transfers.size(),
            _ => (self.transfers.size() / writers).max(CHUNK),
        };
        let cost =
            if must_probe { CHUNK } else { share }.clamp(request.least_bytes, request.cost());
        if !self.transfers.has_room(cost) || (must_probe && !is_alone) {
            return None;
        }
        let is_probe =
            self.probes_left == 1 || (is_alone && cost <= CHUNK && request.probes() == 1);
        self.probes_left = self.probes_left.saturating_sub(1);
        let queue = &mut self.queues[request.class.queue()];
        self.virtual_time = queue.virtual_time;
        queue.virtual_time += cost / request.class.weight();
        let place = self.transfers.enter(cost, now_ns);
        let transferred_bytes = cost.min(request.bytes);
        Some((Ticket { request, place, is_probe, transferred_bytes }, queue.waiting.pop_front()?.1))
    }

    /// Notes that a write in flight has another size than it had asked for.
    pub(super) fn correct(&mut self, ticket: Ticket, former_cost: u64) {
        self.transfers.correct(ticket.place, former_cost);
    }

    /// Ends a request. One that has failed or was dropped has no duration.
    pub(super) fn complete(&mut self, ticket: Ticket, took_ns: Option<u64>, now_ns: u64) {
        let Ticket { request, place, is_probe, transferred_bytes } = ticket;
        let kind = usize::from(request.is_write);
        if request.class == IoClass::BulkCommit {
            self.bulk_writes.complete();
        }
        if request.class.queue() == IoClass::BulkCommit.queue() {
            self.bulk_writes.count_written(transferred_bytes);
        }
        if took_ns.is_some() {
            self.costs.count_completion(transferred_bytes, request.class);
        }
        self.transfers.leave(place, now_ns);
        let Some(took_ns) = took_ns else { return };
        if !request.is_measured() {
            // A slow record may have waited for a busy core, but a fast one has met no queue.
            self.is_queueing &= took_ns > DEVICE_DELAY_NS;
            return;
        }
        if is_probe {
            self.baselines[kind].add(took_ns, now_ns);
        }
        self.is_queueing = request.class.is_for_producers() && took_ns > self.short_target_ns(kind);
        self.transfers.adjust(place, took_ns, self.target_ns(kind));
    }
}
