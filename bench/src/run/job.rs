//! What all threads of one load share, in whichever process: the load, the topic and the clock.

use std::{
    fs, thread,
    time::{Duration, Instant},
};

use millrace_net::client::error::Result;
use serde::{Deserialize, Serialize};

use crate::{arrivals::Arrivals, payload::new_run, scenario::Scenario};

/// One load on one target.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct Job {
    /// The load.
    pub scenario: Scenario,
    /// When its records are due.
    pub arrivals: Arrivals,
    /// Addresses to ask first.
    pub servers: String,
    /// Where the records go.
    pub topic: String,
    /// The partitions to read, each with its end before the load; none of a null sink.
    pub starts: Vec<(i32, i64)>,
    /// Number that its records bear.
    pub run: u32,
}

/// The position of one client set among all. Producers, then consumers, are assigned round-robin.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub struct SetPosition {
    /// From 0.
    pub number: usize,
    /// The number of client sets.
    pub count: usize,
}

impl SetPosition {
    fn has(self, client: usize) -> bool {
        client.checked_rem(self.count) == Some(self.number)
    }
}

impl Job {
    /// With a number of its own; fails when the scenario's trace cannot be read.
    pub fn new(
        scenario: &Scenario,
        servers: &str,
        topic: &str,
        starts: Vec<(i32, i64)>,
    ) -> Result<Self> {
        Ok(Self {
            scenario: scenario.clone(),
            arrivals: scenario.schedule()?,
            servers: servers.to_owned(),
            topic: topic.to_owned(),
            starts,
            run: new_run(),
        })
    }

    /// How often every record is read: once, afterwards, where nobody asked for consumers.
    pub fn subscriptions(&self) -> usize {
        match self.scenario.consumers {
            _ if self.starts.is_empty() => 0,
            0 => 1,
            _ => self.scenario.subscriptions as usize,
        }
    }

    /// The numbers of a client set's producers.
    pub fn producers(&self, place: SetPosition) -> impl Iterator<Item = u32> {
        (0..self.scenario.producers).filter(move |number| place.has(*number as usize))
    }

    /// Subscription and starts of each of a client set's consumers; there is none without a
    /// partition.
    pub fn consumers(&self, place: SetPosition) -> impl Iterator<Item = (usize, Vec<(i32, i64)>)> {
        let each = (self.scenario.consumers.max(1) as usize).min(self.starts.len());
        let starts = move |first| self.starts.iter().copied().skip(first).step_by(each).collect();
        (0..self.subscriptions() * each)
            .filter(move |number| place.has(self.scenario.producers as usize + number))
            .map(move |number| (number / each, starts(number % each)))
    }
}

/// The clock of a load; 0 is its start.
#[derive(Clone, Copy, Debug)]
pub struct Clock {
    start: Instant,
}

impl Clock {
    /// Starts with the instant `start`, which may be ahead.
    pub fn new(start: Instant) -> Self {
        Self { start }
    }

    /// The instant 0.
    pub fn start(&self) -> Instant {
        self.start
    }

    /// The time now; 0 before the start.
    pub fn now(&self) -> Duration {
        self.start.elapsed()
    }

    /// When that was.
    pub fn at(&self, instant: Instant) -> Duration {
        instant.saturating_duration_since(self.start)
    }

    /// Returns once it is `then`.
    pub fn sleep_until(&self, then: Duration) {
        thread::sleep((self.start + then).saturating_duration_since(Instant::now()));
    }
}

/// Has the kernel wake this thread when it asked to be, not up to 50 microseconds later to save
/// wake-ups. Where it does not allow that, records are handed over a little later, which the
/// figures include.
pub fn wake_on_time() {
    let Ok(thread) = fs::read_link("/proc/thread-self") else { return };
    let Some(id) = thread.file_name().and_then(|id| id.to_str()) else { return };
    let _ = fs::write(format!("/proc/{id}/timerslack_ns"), "1");
}
