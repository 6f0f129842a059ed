//! Counts the requests and bytes of a partition or a connection over the last seconds.

use std::{cell::Cell, iter::Sum, ops::Add};

/// A rate covers the last whole window and the current one.
const WINDOW_NS: u64 = 5_000_000_000;

/// About what a request or a batch costs a shard, and the bytes that cost it a nanosecond.
const REQUEST_NS: u64 = 5_000;
const BYTES_PER_NS: u64 = 2;

/// Requests and their bytes, as a count or per second.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Work {
    /// The requests of a connection, or the batches and the reads with records of a partition.
    pub requests: u64,
    /// The bytes that were received or appended.
    pub bytes_in: u64,
    /// The bytes that were sent to clients.
    pub bytes_out: u64,
}

impl Work {
    /// Work of this size.
    #[must_use]
    pub const fn new(requests: u64, bytes_in: u64, bytes_out: u64) -> Self {
        Self { requests, bytes_in, bytes_out }
    }

    /// An estimate of its CPU time in nanoseconds, by which two loads compare.
    #[must_use]
    pub const fn cost_ns(self) -> u64 {
        let bytes = self.bytes_in.saturating_add(self.bytes_out);
        self.requests.saturating_mul(REQUEST_NS).saturating_add(bytes / BYTES_PER_NS)
    }
}

impl Add for Work {
    type Output = Self;

    fn add(self, other: Self) -> Self {
        Self {
            requests: self.requests.saturating_add(other.requests),
            bytes_in: self.bytes_in.saturating_add(other.bytes_in),
            bytes_out: self.bytes_out.saturating_add(other.bytes_out),
        }
    }
}

impl Sum for Work {
    fn sum<I: Iterator<Item = Self>>(all: I) -> Self {
        all.fold(Self::default(), Add::add)
    }
}

/// The work of the last five to ten seconds. It needs no timer.
#[derive(Clone, Debug, Default)]
pub struct RecentWork {
    window: Cell<u64>,
    previous: Cell<Work>,
    current: Cell<Work>,
}

impl RecentWork {
    /// Counts `work` at the monotonic time `now_ns`, which may lag.
    #[inline]
    pub fn add(&self, now_ns: u64, work: Work) {
        self.advance(now_ns);
        self.current.set(self.current.get() + work);
    }

    /// The work per second, rounded.
    #[must_use]
    pub fn rate(&self, now_ns: u64) -> Work {
        self.advance(now_ns);
        let (sum, ms) = (self.previous.get() + self.current.get(), WINDOW_NS / 1_000_000);
        let ms = ms + now_ns % WINDOW_NS / 1_000_000;
        let per_second = |count: u64| count.saturating_mul(1_000).saturating_add(ms / 2) / ms;
        Work::new(per_second(sum.requests), per_second(sum.bytes_in), per_second(sum.bytes_out))
    }

    #[inline]
    fn advance(&self, now_ns: u64) {
        let window = now_ns / WINDOW_NS;
        if window > self.window.get() {
            let (current, is_next) = (self.current.take(), window == self.window.get() + 1);
            self.previous.set(if is_next { current } else { Work::default() });
            self.window.set(window);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_steady_rate_is_exact_at_any_time_and_is_forgotten_after_ten_seconds() {
        let recent = RecentWork::default();
        for ms in 0..30_000 {
            let rate = recent.rate(ms * 1_000_000);
            assert!(ms < 5_000 || rate == Work::new(1_000, 7_000, 0), "{rate:?} at {ms} ms");
            recent.add(ms * 1_000_000, Work::new(1, 7, 0));
        }
        assert_ne!(recent.rate(34_000_000_000), Work::default());
        assert_eq!(recent.rate(40_000_000_000), Work::default());
    }
}
