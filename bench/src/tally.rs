//! Counts of records by the time at which they were due.
//!
//! The times of faults are known only after a load, and only to the coordinating process. So
//! clients count in ticks, and the ticks are assigned to faults afterwards.

use std::{collections::BTreeMap, ops::Range, time::Duration};

use serde::{Deserialize, Serialize};

/// The length of a tick in ms.
const TICK_MS: u64 = 100;

/// The number of the tick that holds `time`.
pub(crate) fn tick(time: Duration) -> u64 {
    u64::try_from(time.as_millis()).unwrap_or(u64::MAX) / TICK_MS
}

/// The start of the tick that holds `time`.
pub(crate) fn tick_start(time: Duration) -> Duration {
    Duration::from_millis(tick(time) * TICK_MS)
}

/// A count for each tick that has one.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Tally {
    ticks: BTreeMap<u64, u64>,
}

impl Tally {
    /// Counts a record that was due at `due`.
    pub(crate) fn note(&mut self, due: Duration) {
        *self.ticks.entry(tick(due)).or_default() += 1;
    }

    /// Adds the counts of another.
    pub(crate) fn add(&mut self, other: &Self) {
        for (tick, count) in &other.ticks {
            *self.ticks.entry(*tick).or_default() += count;
        }
    }

    /// The count of the records due in `span`. Both ends are rounded down to a tick.
    pub(crate) fn within(&self, span: &Range<Duration>) -> u64 {
        let (from, to) = (tick(span.start), tick(span.end));
        self.ticks.range(from..to.max(from)).map(|(_, count)| count).sum()
    }
}
