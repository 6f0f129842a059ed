//! The timestamps of records that bring none.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Reads the system clock once in each millisecond, because a read costs as much as the copy of a
/// record.
#[derive(Debug)]
pub(crate) struct WallClock {
    ms: i64,
    /// When that millisecond ends, or a little earlier.
    until: Instant,
}

/// The ms since the epoch.
pub(crate) fn wall_ms() -> i64 {
    WallClock::new().ms
}

impl WallClock {
    pub(crate) fn new() -> Self {
        let now = Instant::now();
        let since = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let left = Duration::from_nanos(u64::from(1_000_000 - since.subsec_nanos() % 1_000_000));
        Self { ms: i64::try_from(since.as_millis()).unwrap_or(i64::MAX), until: now + left }
    }

    /// As [`wall_ms`]. `now` must be recent.
    pub(crate) fn ms(&mut self, now: Instant) -> i64 {
        if now >= self.until {
            *self = Self::new();
        }
        self.ms
    }
}
