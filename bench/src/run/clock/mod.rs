//! The clock of a load, which all its threads and processes share.

pub(super) mod anchor;
pub(super) mod timer;

use std::{
    fs, thread,
    time::{Duration, Instant},
};

/// The clock of a load; 0 is its start.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Clock {
    start: Instant,
}

impl Clock {
    /// Starts with the instant `start`, which may be ahead.
    pub(crate) fn new(start: Instant) -> Self {
        Self { start }
    }

    /// The instant 0.
    pub(crate) fn start(&self) -> Instant {
        self.start
    }

    /// The time now; 0 before the start.
    pub(crate) fn now(&self) -> Duration {
        self.start.elapsed()
    }

    /// When that was.
    pub(crate) fn at(&self, instant: Instant) -> Duration {
        instant.saturating_duration_since(self.start)
    }

    /// Returns once it is `then`.
    pub(crate) fn sleep_until(&self, then: Duration) {
        thread::sleep(self.until(then));
    }

    /// The time left until `then`.
    pub(crate) fn until(&self, then: Duration) -> Duration {
        (self.start + then).saturating_duration_since(Instant::now())
    }
}

/// Has the kernel wake this thread when it asked to be, not up to 50 microseconds later to save
/// wake-ups. Where it does not allow that, records are handed over a little later, which the
/// figures include.
pub(crate) fn wake_on_time() {
    let Ok(thread) = fs::read_link("/proc/thread-self") else { return };
    let Some(id) = thread.file_name().and_then(|id| id.to_str()) else { return };
    let _ = fs::write(format!("/proc/{id}/timerslack_ns"), "1");
}
