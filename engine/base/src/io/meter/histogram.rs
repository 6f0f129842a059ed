//! Counters and duration histograms that one thread writes and any thread reads.
//!
//! With a single writer, an update is a plain load and store, with no locked instruction. A reader
//! may see one number of an update before another.

use std::{
    array,
    sync::atomic::{AtomicU64, Ordering::Relaxed},
};

/// The bucket bounds within a decade, in tenths of its start.
const STEPS: [u64; 8] = [10, 15, 20, 25, 30, 40, 50, 75];

/// The steps that are exported. The others only make quantiles more exact.
const EXPORTED_STEPS: [u64; 3] = [10, 25, 50];

/// Upper bounds in nanoseconds, from 10 µs to 75 s.
const BOUNDS_NS: [u64; 7 * STEPS.len()] = {
    let mut bounds = [0; 7 * STEPS.len()];
    let (mut at, mut unit_ns) = (0, 1_000);
    while at < bounds.len() {
        bounds[at] = STEPS[at % STEPS.len()] * unit_ns;
        at += 1;
        if at % STEPS.len() == 0 {
            unit_ns *= 10;
        }
    }
    bounds
};

/// The last bucket has no bound.
const BUCKETS: usize = BOUNDS_NS.len() + 1;

/// A count that only one thread may add to.
#[derive(Debug, Default)]
pub struct Counter(AtomicU64);

impl Counter {
    /// Adds `amount`.
    pub fn add(&self, amount: u64) {
        self.0.store(self.get().wrapping_add(amount), Relaxed);
    }

    /// The count so far.
    #[must_use]
    pub fn get(&self) -> u64 {
        self.0.load(Relaxed)
    }
}

/// Durations that only one thread may record.
#[derive(Debug)]
pub struct Histogram {
    sum_ns: Counter,
    counts: [Counter; BUCKETS],
}

impl Default for Histogram {
    fn default() -> Self {
        Self { sum_ns: Counter::default(), counts: array::from_fn(|_| Counter::default()) }
    }
}

impl Histogram {
    /// Records one duration.
    pub fn record(&self, duration_ns: u64) {
        self.counts[BOUNDS_NS.partition_point(|bound| *bound < duration_ns)].add(1);
        self.sum_ns.add(duration_ns);
    }
}

/// The sum of some histograms at one moment.
#[derive(Clone, Debug)]
pub struct Distribution {
    sum_seconds: f64,
    counts: [u64; BUCKETS],
}

impl Default for Distribution {
    fn default() -> Self {
        Self { sum_seconds: 0.0, counts: [0; BUCKETS] }
    }
}

impl Distribution {
    /// Reads and adds up `histograms`.
    #[must_use]
    pub fn of<'a>(histograms: impl IntoIterator<Item = &'a Histogram>) -> Self {
        let mut all = Self::default();
        for histogram in histograms {
            all.sum_seconds += seconds(histogram.sum_ns.get());
            all.counts.iter_mut().zip(&histogram.counts).for_each(|(sum, it)| *sum += it.get());
        }
        all
    }

    /// The durations that were recorded after `earlier` was read.
    #[must_use]
    pub fn since(&self, earlier: &Self) -> Self {
        Self {
            sum_seconds: self.sum_seconds - earlier.sum_seconds,
            counts: array::from_fn(|at| self.counts[at].saturating_sub(earlier.counts[at])),
        }
    }

    /// The number of durations.
    #[must_use]
    pub fn count(&self) -> u64 {
        self.counts.iter().sum()
    }

    /// Their sum.
    #[must_use]
    pub fn sum_seconds(&self) -> f64 {
        self.sum_seconds
    }

    /// Upper bounds in seconds from 100 µs to 50 s, each with the count above the previous bound.
    #[must_use]
    pub fn buckets(&self) -> Vec<(f64, u64)> {
        let (mut buckets, mut count) = (Vec::new(), 0);
        for (at, bound_ns) in BOUNDS_NS.into_iter().enumerate() {
            count += self.counts[at];
            if at >= STEPS.len() && EXPORTED_STEPS.contains(&STEPS[at % STEPS.len()]) {
                buckets.push((seconds(bound_ns), std::mem::take(&mut count)));
            }
        }
        buckets
    }

    /// The `quantile` (above 0, up to 1) in seconds, interpolated in its bucket. `None` if empty.
    #[must_use]
    pub fn quantile(&self, quantile: f64) -> Option<f64> {
        let (mut rank, mut low) = (quantile * self.count() as f64, 0.0);
        for (count, bound_ns) in self.counts.into_iter().zip(BOUNDS_NS) {
            let (count, high) = (count as f64, seconds(bound_ns));
            if count > 0.0 && rank <= count {
                return Some(low + (high - low) * rank / count);
            }
            (rank, low) = (rank - count, high);
        }
        (self.count() > 0).then_some(low)
    }
}

fn seconds(nanoseconds: u64) -> f64 {
    nanoseconds as f64 / 1e9
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_bound_belongs_to_its_bucket_and_quantiles_are_interpolated() {
        let histogram = Histogram::default();
        assert_eq!(Distribution::of([&histogram]).quantile(0.5), None);
        [1, 1_000_000, 1_000_001, 2_400_000].into_iter().for_each(|ns| histogram.record(ns));
        let early = Distribution::of([&histogram]);
        let filled: Vec<_> = early.buckets().into_iter().filter(|it| it.1 > 0).collect();
        assert_eq!(filled, [(0.0001, 1), (0.001, 1), (0.0025, 2)]);
        assert_eq!(early.quantile(0.5), Some(0.001));
        assert!(early.quantile(0.875).is_some_and(|it| (it - 0.00225).abs() < 1e-9));
        histogram.record(100_000_000_000);
        let late = Distribution::of([&histogram]).since(&early);
        assert_eq!((late.count(), late.quantile(0.99)), (1, Some(75.0)));
        assert!(late.buckets().iter().all(|it| it.1 == 0), "it is only in +Inf");
    }
}
