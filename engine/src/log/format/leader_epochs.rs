//! The start offset of each leader epoch (KIP-101), in Kafka's `leader-epoch-checkpoint` format.
//!
//! Invariant: epochs and start offsets both ascend strictly. Recovery adds the epochs that it finds
//! in unsealed segments.

use std::ops::Range;

use crate::{
    crc::{crc32c, crc32c_append},
    limits::OFFSETS,
    types::{LeaderEpoch, Offset},
};

/// Kafka's file name.
pub(crate) const FILE_NAME: &str = "leader-epoch-checkpoint";

/// Epochs and where each began.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Epochs {
    entries: Vec<(LeaderEpoch, Offset)>,
}

impl Epochs {
    /// Takes note of a batch of `epoch` at `offset`; whether that began an epoch.
    pub(crate) fn note(&mut self, epoch: LeaderEpoch, offset: Offset) -> bool {
        let newer = epoch.0 >= 0 && self.latest().is_none_or(|latest| epoch > latest);
        if newer {
            // A new epoch that starts where an older one did replaces it: that one had no record.
            self.truncate_from(offset);
            self.entries.push((epoch, offset));
        }
        newer
    }

    /// The newest epoch with a record.
    pub(crate) fn latest(&self) -> Option<LeaderEpoch> {
        self.entries.last().map(|entry| entry.0)
    }

    /// Each epoch with its first offset.
    pub(crate) fn starts(&self) -> &[(LeaderEpoch, Offset)] {
        &self.entries
    }

    /// The offset at which the oldest known epoch starts.
    pub(crate) fn first_offset(&self) -> Option<Offset> {
        self.entries.first().map(|entry| entry.1)
    }

    /// The largest epoch at or below `epoch` and the offset behind its last record; for the newest
    /// epoch that is `log_end`. `None` when no epoch so old is known.
    pub(crate) fn end_of(
        &self,
        epoch: LeaderEpoch,
        log_end: Offset,
    ) -> Option<(LeaderEpoch, Offset)> {
        let next = self.entries.partition_point(|entry| entry.0 <= epoch);
        let found = self.entries.get(next.checked_sub(1)?)?;
        Some((found.0, self.entries.get(next).map_or(log_end, |entry| entry.1)))
    }

    /// Epoch of the record at `offset`.
    pub(crate) fn at(&self, offset: Offset) -> Option<LeaderEpoch> {
        let next = self.entries.partition_point(|entry| entry.1 <= offset);
        self.entries.get(next.checked_sub(1)?).map(|entry| entry.0)
    }

    /// Forgets what began at or behind `end`.
    pub(crate) fn truncate_from(&mut self, end: Offset) {
        self.entries.retain(|entry| entry.1 < end);
    }

    /// Forgets epochs that ended before `log_start`; the one in force there starts there.
    pub(crate) fn start_at(&mut self, log_start: Offset) {
        let in_force = self.entries.partition_point(|entry| entry.1 <= log_start);
        if in_force > 0 {
            self.entries.drain(..in_force - 1);
            self.entries[0].1 = self.entries[0].1.max(log_start);
        }
    }

    /// A checksum of the epochs of the records in `offsets`. Changes outside them do not alter it.
    pub(crate) fn checksum(&self, offsets: Range<Offset>) -> u32 {
        let first = self.at(offsets.start).filter(|_| !offsets.is_empty()).map_or(-1, |it| it.0);
        let later = self.entries.iter().filter(|it| offsets.start < it.1 && it.1 < offsets.end);
        later.fold(crc32c(&first.to_be_bytes()), |crc, (epoch, offset)| {
            crc32c_append(crc32c_append(crc, &epoch.0.to_be_bytes()), &offset.0.to_be_bytes())
        })
    }

    /// The file's text: version 0, count, one line "epoch offset" each.
    pub(crate) fn encode(&self) -> String {
        let mut text = format!("0\n{}\n", self.entries.len());
        for (epoch, offset) in &self.entries {
            text.push_str(&format!("{} {}\n", epoch.0, offset.0));
        }
        text
    }

    /// The entries of a file's text; `None` when it is not of this format.
    pub(crate) fn decode(text: &str) -> Option<Self> {
        let mut lines = text.lines();
        let version = lines.next()?;
        let count: usize = lines.next()?.parse().ok()?;
        let entries: Vec<_> = lines.map(parse_line).collect::<Option<_>>()?;
        let ascends =
            entries.is_sorted_by(|earlier, later| earlier.0 < later.0 && earlier.1 < later.1);
        (version == "0" && entries.len() == count && ascends).then_some(Self { entries })
    }
}

fn parse_line(line: &str) -> Option<(LeaderEpoch, Offset)> {
    let (epoch, offset) = line.split_once(' ')?;
    let epoch = epoch.parse::<i32>().ok().filter(|epoch| *epoch >= 0)?;
    let offset = offset.parse::<i64>().ok().filter(|offset| OFFSETS.contains(offset))?;
    Some((LeaderEpoch(epoch), Offset(offset)))
}
