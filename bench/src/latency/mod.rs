//! Latency distributions, kept whole: HdrHistogram from a nanosecond to ten minutes.
//!
//! Owns precision, range and how far a percentile can be trusted. Knows neither what was timed nor
//! how it is shared between threads. Invariant: nothing recorded is ever dropped; what is beyond
//! the range counts as its end.

mod log;

use std::time::Duration;

use hdrhistogram::Histogram;
pub(crate) use log::{Interval, write_log};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

use crate::result::{CurvePoint, Latency};

/// Longest latency that is told apart from longer ones.
pub(crate) const CAP: Duration = Duration::from_secs(600);

/// Records that must lie beyond a percentile for it to be reliable.
pub(crate) const BEYOND_MIN: u64 = 10;

/// Points of a curve for each halving of what lies beyond.
const POINTS_PER_HALVING: i32 = 8;

/// Latencies so far.
#[derive(Clone, Debug)]
pub struct Distribution {
    histogram: Histogram<u64>,
}

/// The figures of a distribution, however few it is of.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Quantiles {
    /// Latencies in it.
    pub count: u64,
    /// Their mean.
    pub mean: Duration,
    /// Half are at most this.
    pub p50: Duration,
    /// Nine of ten.
    pub p90: Duration,
    /// 95 of a hundred.
    pub p95: Duration,
    /// 99 of a hundred.
    pub p99: Duration,
    /// 999 of a thousand.
    pub p999: Duration,
    /// The longest.
    pub max: Duration,
}

impl Distribution {
    /// None yet; three significant digits.
    #[must_use]
    pub fn new() -> Self {
        Self::with_digits(3)
    }

    /// None yet; two significant digits in a tenth of the memory, where there are many of them.
    pub(crate) fn coarse() -> Self {
        Self::with_digits(2)
    }

    fn with_digits(digits: u8) -> Self {
        let histogram = Histogram::new_with_max(nanoseconds(CAP), digits)
            .expect("few digits up to ten minutes are a valid range");
        Self { histogram }
    }

    /// Adds one.
    pub fn record(&mut self, latency: Duration) {
        self.histogram.saturating_record(nanoseconds(latency));
    }

    /// Adds `count` equal ones.
    pub(crate) fn record_many(&mut self, latency: Duration, count: u32) {
        self.histogram.saturating_record_n(nanoseconds(latency), count.into());
    }

    /// Adds all of another.
    pub(crate) fn add(&mut self, other: &Self) {
        self.histogram.add(&other.histogram).expect("all have the same range");
    }

    /// Latencies in it.
    pub(crate) fn count(&self) -> u64 {
        self.histogram.len()
    }

    /// The latency that this share of all, from 0 to 1, does not exceed.
    pub(crate) fn at(&self, quantile: f64) -> Duration {
        Duration::from_nanos(self.histogram.value_at_quantile(quantile))
    }

    /// The figures so far.
    #[must_use]
    pub fn quantiles(&self) -> Quantiles {
        Quantiles {
            count: self.count(),
            mean: Duration::from_secs_f64(self.histogram.mean() / 1e9),
            p50: self.at(0.5),
            p90: self.at(0.9),
            p95: self.at(0.95),
            p99: self.at(0.99),
            p999: self.at(0.999),
            max: Duration::from_nanos(self.histogram.max()),
        }
    }

    /// The percentile beyond which lies one record in `one_in`, in microseconds, if enough do.
    pub(crate) fn beyond_us(&self, one_in: u64) -> Option<f64> {
        let is_supported = self.count() >= BEYOND_MIN * one_in;
        is_supported.then(|| microseconds(self.at(1.0 - 1.0 / one_in as f64)))
    }

    /// The longest in microseconds, if there is one.
    pub(crate) fn max_us(&self) -> Option<f64> {
        (self.count() > 0).then(|| microseconds(Duration::from_nanos(self.histogram.max())))
    }

    /// The figures as they are published.
    pub(crate) fn published(&self) -> Latency {
        Latency {
            count: self.count(),
            mean: (self.count() > 0).then(|| self.histogram.mean() / 1e3),
            p50: self.beyond_us(2),
            p90: self.beyond_us(10),
            p99: self.beyond_us(100),
            p99_9: self.beyond_us(1_000),
            p99_99: self.beyond_us(10_000),
            max: self.max_us(),
            curve: self.curve(),
        }
    }

    /// Ever closer to 1, for as long as the count supports it.
    fn curve(&self) -> Vec<CurvePoint> {
        let beyond = |step: i32| 0.5_f64.powf(f64::from(step) / f64::from(POINTS_PER_HALVING));
        (0..)
            .map(beyond)
            .take_while(|beyond| self.count() as f64 * beyond >= BEYOND_MIN as f64)
            .map(|beyond| CurvePoint {
                quantile: 1.0 - beyond,
                us: microseconds(self.at(1.0 - beyond)),
            })
            .collect()
    }

    /// How many there are from each bound up to the next; the last row has no end. What is below
    /// the first bound counts in the first row.
    pub(crate) fn rows(&self, bounds_us: &[f64]) -> Vec<u64> {
        let mut rows = vec![0; bounds_us.len()];
        for step in self.histogram.iter_recorded() {
            let us = microseconds(Duration::from_nanos(step.value_iterated_to()));
            let row = bounds_us.partition_point(|bound| *bound <= us).saturating_sub(1);
            if let Some(count) = rows.get_mut(row) {
                *count += step.count_at_value();
            }
        }
        rows
    }
}

/// Its digits, and each value in it with how often: without loss, from a worker to its runner.
impl Serialize for Distribution {
    fn serialize<S: Serializer>(&self, out: S) -> Result<S::Ok, S::Error> {
        let steps = self.histogram.iter_recorded();
        let counts: Vec<_> =
            steps.map(|it| (it.value_iterated_to(), it.count_at_value())).collect();
        (self.histogram.sigfig(), counts).serialize(out)
    }
}

impl<'d> Deserialize<'d> for Distribution {
    fn deserialize<D: Deserializer<'d>>(from: D) -> Result<Self, D::Error> {
        let (digits, counts): (u8, Vec<(u64, u64)>) = Deserialize::deserialize(from)?;
        let mut all = Self::with_digits(digits.min(3));
        counts.into_iter().for_each(|(ns, count)| all.histogram.saturating_record_n(ns, count));
        Ok(all)
    }
}

impl Default for Distribution {
    fn default() -> Self {
        Self::new()
    }
}

/// A time in microseconds, as results have it.
pub(crate) fn microseconds(time: Duration) -> f64 {
    time.as_secs_f64() * 1e6
}

/// A time in nanoseconds, 584 years at most.
pub(crate) fn nanoseconds(latency: Duration) -> u64 {
    u64::try_from(latency.as_nanos()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests;
