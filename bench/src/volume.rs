//! How much loads write, before compression and replication.

use std::fmt;

use millrace_client::error::Result;

use crate::{
    arrivals::Pattern,
    scenario::{Mode, Scenario},
    units,
};

/// The throughput with which the volume of a load without a rate is illustrated.
const EXAMPLE_BYTES_PER_S: f64 = 100e6;

/// The sum of several loads.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Volume {
    records: f64,
    bytes: f64,
    /// The most that events write to their own topics.
    event_bytes: f64,
    /// The sum of the write limits of saturating loads.
    limited_bytes: f64,
    saturated_s: f64,
    has_search: bool,
}

impl Volume {
    pub(crate) fn add_records(&mut self, records: f64, record_bytes: usize) {
        self.records += records;
        self.bytes += records * record_bytes as f64;
    }

    pub(crate) fn add_saturation(&mut self, seconds: f64) {
        self.saturated_s += seconds;
    }

    /// Adds `count` loads. Fails if a trace cannot be read.
    pub(crate) fn add(&mut self, load: &Scenario, count: u32) -> Result<()> {
        let (seconds, count) = (load.end().as_secs_f64(), f64::from(count));
        let records = match load.arrivals {
            Pattern::Ramp => load.ramp_from.midpoint(load.rate) * seconds,
            // A pipe can be read only once, so its volume is estimated from the rate.
            Pattern::Trace if std::path::Path::new(&load.trace).is_file() => {
                load.timetable()?.merged().of_producer(0).count() as f64
            }
            _ => load.records_in_steps().unwrap_or(load.rate * seconds),
        };
        self.event_bytes += load.faults.iter().map(|it| it.bytes() as f64).sum::<f64>() * count;
        match load.mode {
            Mode::Paced => self.add_records(records * count, load.record_size_bytes),
            Mode::Saturate if load.write_limit_bytes > 0 && seconds > 0.0 => {
                self.limited_bytes += load.write_limit_bytes as f64 * count;
            }
            Mode::Saturate => self.add_saturation(seconds * count),
            Mode::Sustainable => self.has_search = true,
        }
        Ok(())
    }

    /// What is left after the `finished` loads. Those of a search were never part of the sum.
    pub(crate) fn without(self, finished: Self) -> Self {
        if self.has_search {
            return self;
        }
        Self {
            records: (self.records - finished.records).max(0.0),
            bytes: (self.bytes - finished.bytes).max(0.0),
            event_bytes: (self.event_bytes - finished.event_bytes).max(0.0),
            limited_bytes: (self.limited_bytes - finished.limited_bytes).max(0.0),
            saturated_s: (self.saturated_s - finished.saturated_s).max(0.0),
            ..self
        }
    }

    /// The bytes of the loads that have a rate.
    pub(crate) fn paced_bytes(&self) -> f64 {
        self.bytes
    }

    /// Whether only the cluster limits its rate.
    pub(crate) fn is_unbounded(&self) -> bool {
        self.saturated_s > 0.0 || self.limited_bytes > 0.0 || self.has_search
    }
}

impl fmt::Display for Volume {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut parts = Vec::new();
        if self.records > 0.0 || !self.is_unbounded() {
            parts.push(format!(
                "about {} in {} records",
                units::bytes(self.bytes),
                units::whole(self.records)
            ));
        }
        if self.event_bytes > 0.0 {
            parts
                .push(format!("up to {} at full speed for events", units::bytes(self.event_bytes)));
        }
        if self.limited_bytes > 0.0 {
            parts.push(format!("up to {} at full speed", units::bytes(self.limited_bytes)));
        }
        if self.saturated_s > 0.0 {
            parts.push(format!(
                "as much as the brokers accept for {:.0} s ({} for every {})",
                self.saturated_s,
                units::bytes(self.saturated_s * EXAMPLE_BYTES_PER_S),
                units::bytes_per_s(EXAMPLE_BYTES_PER_S)
            ));
        }
        if self.has_search {
            parts.push("an unknown volume, at rates that rise until a backlog builds".into());
        }
        let all = parts.join(", and ").replace('\u{a0}', " ");
        write!(out, "{all}, before compression and replication")
    }
}
