//! Finds how much a device can have in flight before its requests only queue.
//!
//! By Little's law, a request that took `t` with `n` bytes in flight would take the target latency
//! with `n * target / t` bytes. The window moves towards that size. The target derives from the
//! device's own latency, which is that of requests with next to nothing ahead of them.

use crate::limits::{DEVICE_PROBES, DEVICE_STALL};

/// A limit on the cost in flight.
pub(super) struct Window {
    bounds: (u64, u64),
    size: u64,
    in_flight: u64,
    /// Requests of earlier epochs were written off.
    epoch: u64,
    progress_ns: u64,
}

/// A request's part of a window.
#[derive(Clone, Copy, Debug)]
pub(super) struct Place {
    pub(super) cost: u64,
    /// The cost in flight at its start, including its own.
    pub(super) depth: u64,
    epoch: u64,
}

impl Window {
    pub(super) fn new(bounds: (u64, u64), size: u64) -> Self {
        assert!((bounds.0..=bounds.1).contains(&size), "a window starts within its bounds");
        Self { bounds, size, in_flight: 0, epoch: 0, progress_ns: 0 }
    }

    pub(super) fn size(&self) -> u64 {
        self.size
    }

    pub(super) fn resize(&mut self, size: u64) {
        assert!((self.bounds.0..=self.bounds.1).contains(&size), "a window stays within bounds");
        self.size = size;
    }

    pub(super) fn is_empty(&self) -> bool {
        self.in_flight == 0
    }

    /// Whether at least half of `cost` fits. An empty window takes any request.
    pub(super) fn has_room(&self, cost: u64) -> bool {
        self.is_empty() || self.in_flight + cost / 2 <= self.size
    }

    /// Keeps a hung request or a stuck shard from blocking all others. Returns whether it did.
    pub(super) fn write_off_if_stalled(&mut self, now_ns: u64) -> bool {
        let is_stalled =
            u128::from(now_ns.saturating_sub(self.progress_ns)) >= DEVICE_STALL.as_nanos();
        if is_stalled {
            self.in_flight = 0;
            self.epoch += 1;
        }
        is_stalled
    }

    pub(super) fn enter(&mut self, cost: u64, now_ns: u64) -> Place {
        assert!(self.has_room(cost), "a request waits for room");
        (self.in_flight, self.progress_ns) = (self.in_flight + cost, now_ns);
        Place { cost, depth: self.in_flight, epoch: self.epoch }
    }

    /// Notes that a request in flight has changed its cost from `before`.
    pub(super) fn correct(&mut self, place: Place, before: u64) {
        if place.epoch == self.epoch {
            self.in_flight = self.in_flight - before + place.cost;
        }
    }

    pub(super) fn leave(&mut self, place: Place, now_ns: u64) {
        self.progress_ns = now_ns;
        if place.epoch == self.epoch {
            assert!(place.cost <= self.in_flight, "a request completes once");
            self.in_flight -= place.cost;
        }
    }

    /// Learns from a completed request. All requests of one round trip together move the size by
    /// about half of the way, so that a single slow one changes little.
    pub(super) fn adjust(&mut self, place: Place, took_ns: u64, target_ns: u64) {
        let fitting = (place.depth.saturating_mul(target_ns) / took_ns.max(1)).min(4 * self.size);
        let step = fitting.abs_diff(self.size) * place.cost / (2 * place.depth);
        let size = match (took_ns <= target_ns, fitting > self.size) {
            (true, true) => self.size + step,
            (false, false) => self.size - step,
            _ => self.size,
        };
        self.size = size.clamp(self.bounds.0, self.bounds.1);
    }
}

/// A device's own latency for one kind of request. It uses quantiles, so that neither a lucky
/// request nor a stall of the host moves it.
#[derive(Clone, Copy, Default)]
pub(super) struct Baseline {
    samples_ns: [u64; DEVICE_PROBES],
    count: usize,
    least_ns: u64,
    quartiles_ns: [u64; 3],
    measured_ns: u64,
    is_settled: bool,
}

impl Baseline {
    /// The median.
    pub(super) fn latency_ns(&self) -> u64 {
        self.quartiles_ns[1]
    }

    /// The lowest, which a busy core hardly changes.
    pub(super) fn least_ns(&self) -> u64 {
        self.least_ns
    }

    /// How much the latency varies without a queue.
    pub(super) fn spread_ns(&self) -> u64 {
        ((self.quartiles_ns[2] - self.quartiles_ns[0]) * 3 / 2).min(self.latency_ns())
    }

    /// When the last sample was added.
    pub(super) fn measured_ns(&self) -> u64 {
        self.measured_ns
    }

    /// Whether it has enough samples, and the last one gave no sign that the device got faster.
    pub(super) fn is_settled(&self) -> bool {
        self.is_settled
    }

    pub(super) fn add(&mut self, took_ns: u64, now_ns: u64) {
        self.samples_ns[self.count % DEVICE_PROBES] = took_ns;
        (self.count, self.measured_ns) = (self.count + 1, now_ns);
        let (mut sorted, known) = (self.samples_ns, self.count.min(DEVICE_PROBES));
        sorted[..known].sort_unstable();
        self.least_ns = sorted[0];
        self.quartiles_ns = [1, 2, 3].map(|quarter| sorted[(known - 1) * quarter / 4]);
        self.is_settled = known > DEVICE_PROBES / 2 && took_ns > self.latency_ns() / 3;
    }
}
