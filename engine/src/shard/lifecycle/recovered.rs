//! What log recovery did at startup: one line for each truncated partition, and totals for a
//! summary.

use std::ops::AddAssign;

use crate::{log::RecoveryReport, types::Offset};

/// Counts over the partitions that were opened.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Recovered {
    /// Partitions whose log was cut at a torn batch, or at a damaged one that looks like it.
    pub(crate) cut_partitions: usize,
    /// Bytes that were cut, from those batches on.
    pub(crate) cut_bytes: u64,
    /// Partitions with damage; each was reported by a line of its own and takes no appends.
    pub(crate) damaged_partitions: usize,
}

impl Recovered {
    pub(in crate::shard) fn of(report: &RecoveryReport) -> Self {
        Self {
            cut_partitions: usize::from(report.cut_bytes > 0),
            cut_bytes: report.cut_bytes,
            damaged_partitions: usize::from(!report.damage.is_empty()),
        }
    }

    /// One line, unless there is nothing to say.
    #[must_use]
    pub fn summary(&self) -> Option<String> {
        let Self { cut_partitions, cut_bytes, damaged_partitions } = self;
        let cut = format!("recovery truncated {cut_partitions} partition(s) by {cut_bytes} bytes");
        let damaged = format!("{damaged_partitions} partition(s) are corrupt and refuse writes");
        match (*cut_partitions, *damaged_partitions) {
            (0, 0) => None,
            (_, 0) => Some(cut),
            (0, _) => Some(damaged),
            _ => Some(format!("{cut}; {damaged}")),
        }
    }
}

/// The line for a partition whose log recovery has truncated by `bytes` and that now ends at `end`.
pub(super) fn truncation(name: &str, end: Offset, bytes: u64) -> String {
    format!(
        "partition {name}: recovery truncated the log at offset {end} and removed {bytes} bytes, \
         starting at a torn or corrupt batch; any records from that offset on are lost; a write \
         torn by a crash was never acknowledged, unless flush.messages is above 1; if the disk \
         corrupted the batch, acknowledged records may be lost"
    )
}

impl AddAssign for Recovered {
    fn add_assign(&mut self, other: Self) {
        self.cut_partitions += other.cut_partitions;
        self.cut_bytes += other.cut_bytes;
        self.damaged_partitions += other.damaged_partitions;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn report(cut_bytes: u64, damage: &[&str]) -> RecoveryReport {
        let damage = damage.iter().map(|line| (*line).to_owned()).collect();
        RecoveryReport { cut_bytes, damage, ..RecoveryReport::default() }
    }

    #[test]
    fn a_start_that_lost_nothing_says_nothing_and_any_other_one_line() {
        let mut all = Recovered::default();
        all += Recovered::of(&report(0, &[]));
        assert_eq!(all.summary(), None);
        all += Recovered::of(&report(7, &[]));
        let cut = "recovery truncated 1 partition(s) by 7 bytes";
        assert_eq!(all.summary().as_deref(), Some(cut));
        all += Recovered::of(&report(5, &[]));
        let cut = "recovery truncated 2 partition(s) by 12 bytes";
        assert_eq!(all.summary().as_deref(), Some(cut));
        all += Recovered::of(&report(0, &["a line of its own"]));
        let damaged = "1 partition(s) are corrupt and refuse writes";
        assert_eq!(all.summary(), Some(format!("{cut}; {damaged}")));
        all += Recovered::of(&report(0, &["another"]));
        let damaged = "2 partition(s) are corrupt and refuse writes";
        assert_eq!(all.summary(), Some(format!("{cut}; {damaged}")));
    }
}
