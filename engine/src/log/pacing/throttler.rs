//! A rate limiter for background I/O: compaction (`log.cleaner.io.max.bytes.per.second`), scrubbing
//! and moves between log directories.

use std::time::Duration;

use crate::io::rates::SharedRate;

/// Counts the bytes of one task against a rate, which it shares with those of other shards.
#[derive(Clone, Debug)]
pub(crate) struct Throttler {
    limit: SharedRate,
    bytes_per_second: f64,
    /// When all that was counted may have been done.
    free_ns: u64,
    /// The bytes that were counted last.
    last_bytes: usize,
}

impl Throttler {
    /// A task's part in `limit`, which allows `bytes_per_second`, at least 1.
    pub(crate) fn new(limit: SharedRate, bytes_per_second: f64) -> Self {
        Self { limit, bytes_per_second, free_ns: 0, last_bytes: 0 }
    }

    /// Counts bytes that were read or written. What was not used before is not made up for.
    pub(crate) fn count(&mut self, bytes: usize, now_ns: u64) {
        self.free_ns = self.limit.reserve(bytes, self.bytes_per_second, now_ns).end;
        self.last_bytes = bytes;
    }

    /// Changes the rate. A wait that is in progress begins again at the new one.
    pub(crate) fn set_rate(&mut self, bytes_per_second: f64, now_ns: u64) {
        let before = std::mem::replace(&mut self.bytes_per_second, bytes_per_second);
        if before.to_bits() != bytes_per_second.to_bits() && self.free_ns > now_ns {
            self.count(self.last_bytes, now_ns);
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
        let mut throttler = Throttler::new(SharedRate::default(), 1_000.0);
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
            let mut throttler = Throttler::new(SharedRate::default(), rate);
            throttler.count(usize::MAX, 0);
            assert_eq!(throttler.wait(0).is_some(), some, "{rate}");
        }
    }
}
