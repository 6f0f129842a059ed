//! The latencies of one second, in one or two kilobytes.
//!
//! A run keeps one for each second, and an HdrHistogram would take 35 kB. This stores only the
//! buckets from the shortest latency to the longest. A percentile is at most 1.6 % too high.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::latency::{BEYOND_MIN, microseconds, nanoseconds};

/// Each power of two has 64 buckets.
const STEP_BITS: u32 = 6;

/// Counts of latencies in logarithmic buckets.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Sketch {
    /// The number of the bucket of `counts[0]`.
    first: usize,
    counts: Vec<u32>,
    max_ns: u64,
}

fn bucket(ns: u64) -> usize {
    let shift = (ns | 1).ilog2().saturating_sub(STEP_BITS);
    usize::try_from(u64::from(shift << STEP_BITS) + (ns >> shift)).expect("there are 3,776 buckets")
}

/// The longest latency of a bucket, in nanoseconds.
fn upper_ns(bucket: usize) -> u64 {
    let shift = (bucket >> STEP_BITS).saturating_sub(1);
    let leading = (bucket - (shift << STEP_BITS)) as u64;
    (leading << shift) + ((1 << shift) - 1)
}

impl Sketch {
    pub(crate) fn record(&mut self, latency: Duration) {
        self.record_many(latency, 1);
    }

    pub(crate) fn record_many(&mut self, latency: Duration, count: u32) {
        let ns = nanoseconds(latency);
        self.max_ns = self.max_ns.max(ns);
        self.add_to(bucket(ns), count);
    }

    fn add_to(&mut self, bucket: usize, count: u32) {
        if self.counts.is_empty() {
            self.first = bucket;
        }
        if bucket < self.first {
            self.counts.splice(..0, std::iter::repeat_n(0, self.first - bucket));
            self.first = bucket;
        }
        let at = bucket - self.first;
        if at >= self.counts.len() {
            self.counts.resize(at + 1, 0);
        }
        self.counts[at] = self.counts[at].saturating_add(count);
    }

    pub(crate) fn add(&mut self, other: &Self) {
        self.max_ns = self.max_ns.max(other.max_ns);
        (other.first..).zip(&other.counts).for_each(|(bucket, count)| self.add_to(bucket, *count));
    }

    /// Frees the room for more buckets, once few more records are expected.
    pub(crate) fn shrink(&mut self) {
        self.counts.shrink_to_fit();
    }

    pub(crate) fn count(&self) -> u64 {
        self.counts.iter().copied().map(u64::from).sum()
    }

    /// The latency of each bucket in microseconds with its count, ascending.
    fn buckets(&self) -> impl Iterator<Item = (f64, u64)> {
        let us = |bucket| microseconds(Duration::from_nanos(upper_ns(bucket).min(self.max_ns)));
        (self.first..).zip(&self.counts).map(move |(bucket, count)| (us(bucket), u64::from(*count)))
    }

    /// The percentile beyond which lies one record in `one_in`, in microseconds, if enough do.
    pub(crate) fn beyond_us(&self, one_in: u64) -> Option<f64> {
        self.estimate_us(one_in).filter(|_| self.count() >= BEYOND_MIN * one_in)
    }

    /// The same, however few records there are.
    pub(crate) fn estimate_us(&self, one_in: u64) -> Option<f64> {
        let (count, mut seen) = (self.count(), 0);
        let reaches = |bucket: &(f64, u64)| {
            seen += bucket.1;
            seen >= count - count / one_in
        };
        self.buckets().find(reaches).map(|it| it.0)
    }

    pub(crate) fn min_us(&self) -> Option<f64> {
        self.buckets().next().map(|it| it.0)
    }

    pub(crate) fn max_us(&self) -> Option<f64> {
        self.buckets().last().map(|it| it.0)
    }

    /// As [`Distribution::rows`](crate::latency::Distribution::rows).
    pub(crate) fn rows(&self, bounds_us: &[f64]) -> Vec<u64> {
        let mut rows = vec![0; bounds_us.len()];
        for (us, count) in self.buckets() {
            let row = bounds_us.partition_point(|bound| *bound <= us).saturating_sub(1);
            if let Some(row) = rows.get_mut(row) {
                *row += count;
            }
        }
        rows
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn percentiles_are_close_and_memory_does_not_follow_the_count() {
        for ns in (0..300).chain([4_095, 4_096, 1 << 40, u64::MAX]) {
            assert!((ns..=ns.saturating_add(ns / 64)).contains(&upper_ns(bucket(ns))), "{ns}");
        }
        let (mut odd, mut even) = (Sketch::default(), Sketch::default());
        for us in (100..100_100).rev() {
            [&mut even, &mut odd][usize::from(us % 2 == 1)].record(Duration::from_micros(us));
        }
        even.add(&odd);
        assert!(even.beyond_us(2).is_some_and(|us| (50_099.0..50_900.0).contains(&us)));
        assert_eq!((even.count(), even.max_us().map(f64::round)), (100_000, Some(100_099.0)));
        assert!(even.counts.len() < 650 && even.beyond_us(100_000).is_none());
    }
}
