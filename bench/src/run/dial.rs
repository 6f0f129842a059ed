//! Instants as numbers that another process can be told.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

/// Looks at both clocks, of which the least disturbed counts.
const LOOKS: usize = 16;

/// The monotonic clock, labelled once with the time of day: it never jumps, whatever that does.
#[derive(Clone, Copy, Debug)]
pub struct Dial {
    /// An instant.
    pub at: Instant,
    /// What it is called: nanoseconds since 1970.
    pub ns: i64,
}

impl Dial {
    /// Labelled with the time of day as it is now.
    pub fn wall() -> Self {
        let look = |_| {
            let at = Instant::now();
            let wall = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
            (at.elapsed(), Self { at, ns: signed_ns(wall) })
        };
        (0..LOOKS).map(look).min_by_key(|(took, _)| *took).expect("there are looks").1
    }

    /// What `instant` is called.
    pub fn ns_at(&self, instant: Instant) -> i64 {
        // One of the two is 0.
        self.ns.saturating_add(signed_ns(instant - self.at) - signed_ns(self.at - instant))
    }

    /// The instant that is called `ns`.
    pub fn instant(&self, ns: i64) -> Instant {
        let apart = Duration::from_nanos(ns.abs_diff(self.ns));
        if ns >= self.ns { self.at + apart } else { self.at - apart }
    }
}

fn signed_ns(time: Duration) -> i64 {
    i64::try_from(time.as_nanos()).unwrap_or(i64::MAX)
}
