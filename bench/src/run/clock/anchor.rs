//! Converts between monotonic instants and timestamps that can be sent to another process.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// How often both clocks are sampled. The fastest sample is used.
const SAMPLES: usize = 16;

/// A monotonic instant paired with its wall-clock time. Later clock changes do not affect it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct ClockAnchor {
    /// An instant.
    pub(crate) at: Instant,
    /// The wall-clock time of that instant, in nanoseconds since the Unix epoch.
    pub(crate) ns: i64,
}

impl ClockAnchor {
    /// Anchors the monotonic clock to the current wall-clock time.
    pub(crate) fn wall() -> Self {
        let sample = |_| {
            let at = Instant::now();
            let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            (at.elapsed(), Self { at, ns: signed_ns(wall) })
        };
        (0..SAMPLES)
            .map(sample)
            .min_by_key(|(took, _)| *took)
            .expect("there is at least one sample")
            .1
    }

    /// Converts `instant` to a timestamp.
    pub(crate) fn ns_at(&self, instant: Instant) -> i64 {
        // One of the two is 0.
        self.ns.saturating_add(signed_ns(instant - self.at) - signed_ns(self.at - instant))
    }

    /// Converts the timestamp `ns` to an instant.
    pub(crate) fn instant(&self, ns: i64) -> Instant {
        let apart = Duration::from_nanos(ns.abs_diff(self.ns));
        if ns >= self.ns { self.at + apart } else { self.at - apart }
    }
}

fn signed_ns(time: Duration) -> i64 {
    i64::try_from(time.as_nanos()).unwrap_or(i64::MAX)
}
