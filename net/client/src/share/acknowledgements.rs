//! The acknowledgements of one partition that have not been sent yet.

use std::collections::BTreeMap;

/// What a consumer says about a record that it holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum Acknowledgement {
    /// The record was processed, and is not delivered again.
    Accept = 1,
    /// The record is delivered again, unless it has reached the group's delivery limit.
    Release = 2,
    /// The record cannot be processed. It goes to the group's dead-letter topic, if there is one.
    Reject = 3,
    /// Processing continues, and the record's lock starts again.
    Renew = 4,
}

/// The protocol's acknowledgement type for offsets that hold no record.
pub(super) const GAP: i8 = 0;

/// Consecutive offsets with the same acknowledgement type.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Run {
    pub(super) first: i64,
    pub(super) last: i64,
    pub(super) code: i8,
}

#[derive(Debug, Default)]
pub(super) struct Unsent(BTreeMap<i64, Run>);

impl Unsent {
    /// Replaces an earlier acknowledgement of the same record.
    pub(super) fn add(&mut self, run: Run) {
        self.0.insert(run.first, run);
    }

    pub(super) fn has_renewal(&self) -> bool {
        self.0.values().any(|run| run.code == Acknowledgement::Renew as i8)
    }

    /// The fewest runs that say the same, in ascending order.
    pub(super) fn merged(&self) -> Vec<Run> {
        let mut runs: Vec<Run> = Vec::new();
        for run in self.0.values() {
            match runs.last_mut() {
                Some(it) if it.code == run.code && it.last == run.first - 1 => it.last = run.last,
                _ => runs.push(*run),
            }
        }
        runs
    }
}
