//! A rate limiter for background I/O: compaction (`log.cleaner.io.max.bytes.per.second`), scrubbing
//! and moves between log directories.

use std::time::Duration;

/// Beyond this a rate bounds nothing, and its pauses would round to none.
const ANY_RATE: f64 = 1e12;

/// Counts bytes against a rate.
#[derive(Clone, Debug)]
pub(crate) struct Throttler {
    bytes_per_second: f64,
    /// When all that was counted may have been done.
    free_ns: u64,
}

impl Throttler {
    /// A limit of `bytes_per_second`, at least 1, from monotonic time `now_ns` on.
    pub(crate) fn new(bytes_per_second: f64, now_ns: u64) -> Self {
        Self { bytes_per_second: bytes_per_second.max(1.0), free_ns: now_ns }
    }

    /// Counts bytes that were read or written. What was not used before is not made up for.
    pub(crate) fn count(&mut self, bytes: usize, now_ns: u64) {
        if self.bytes_per_second < ANY_RATE {
            let takes = Duration::try_from_secs_f64(bytes as f64 / self.bytes_per_second);
            let takes_ns = takes.map_or(u128::MAX, |takes| takes.as_nanos());
            let takes_ns = u64::try_from(takes_ns).unwrap_or(u64::MAX);
            self.free_ns = self.free_ns.max(now_ns).saturating_add(takes_ns);
        }
    }

    /// How long to wait at `now_ns`, or `None` if the I/O so far is within the limit.
    pub(crate) fn wait(&self, now_ns: u64) -> Option<Duration> {
        let ahead_ns = self.free_ns.checked_sub(now_ns).filter(|ahead_ns| *ahead_ns > 0)?;
        Some(Duration::from_nanos(ahead_ns))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bytes_are_spread_over_time_and_idleness_is_not_saved_up() {
        let mut throttler = Throttler::new(1_000.0, 5);
        assert_eq!(throttler.wait(5), None);
        throttler.count(500, 5);
        assert_eq!(throttler.wait(5), Some(Duration::from_millis(500)));
        throttler.count(500, 5);
        assert_eq!(throttler.wait(5), Some(Duration::from_secs(1)));
        assert_eq!(throttler.wait(1_000_000_005), None);
        throttler.count(100, 60_000_000_000);
        assert_eq!(throttler.wait(60_000_000_000), Some(Duration::from_millis(100)));
    }

    #[test]
    fn no_rate_stops_the_clock() {
        for (rate, some) in [(f64::MAX, false), (1e15, false), (0.0, true), (-1.0, true)] {
            let mut throttler = Throttler::new(rate, 0);
            throttler.count(usize::MAX, 0);
            assert_eq!(throttler.wait(0).is_some(), some, "{rate}");
        }
    }
}
