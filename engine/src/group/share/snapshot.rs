//! The durable state of a share-partition, which is one group's view of one partition.

use super::EpochCheck;
use crate::{
    coordination::record::{Reader, RecordError, Writer},
    limits::SHARE_SNAPSHOT_RUNS_MAX,
    types::Offset,
};

/// All that must survive a fail-over. Locks do not: a locked record is stored as available.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct Snapshot {
    /// Every record before this offset is finished.
    pub(crate) start: Offset,
    /// Consecutive from `start`. Later records are available and have never been delivered.
    pub(crate) runs: Vec<Run>,
}

/// Consecutive offsets with the same state and delivery count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Run {
    /// At least 1.
    pub(crate) length: u64,
    pub(crate) state: RecordState,
    pub(crate) deliveries: i16,
}

/// The numbers are stored.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum RecordState {
    Available = 0,
    Finished = 1,
    /// A consumer has rejected it, and its dead letter may not be written yet.
    Rejected = 2,
    /// It has reached the delivery limit, and its dead letter may not be written yet.
    Exhausted = 3,
}

/// The right to save a share-partition. The next Open, a reset or a deletion voids it. It is
/// random, because a counter would start again if the group were deleted and created.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Token(pub(crate) u64);

/// The response to Open.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Opening {
    Done(Opened),
    /// Nothing has changed. The leader repeats its request with the result of this check.
    Check(EpochCheck),
}

/// A share-partition that a leader has taken over.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Opened {
    pub(crate) token: Token,
    /// `None` until the first start offset has been saved.
    pub(crate) snapshot: Option<Snapshot>,
}

/// Why a share-partition was not opened or saved.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum StateError {
    /// The coordinator did not respond. The request may still take effect.
    Unavailable,
    /// The token is void, or the partition has had a newer leader.
    Fenced,
    /// The coordinator has no share group with this ID.
    NoGroup,
    /// The coordinator has no room for the state.
    Full,
}

impl Snapshot {
    /// Every record from `start` on is available.
    pub(super) fn at(start: Offset) -> Self {
        Self { start, runs: Vec::new() }
    }

    /// The number of unfinished offsets in a log that has these bounds.
    pub(crate) fn lag(&self, log_start: Offset, end: Offset) -> i64 {
        let in_log =
            |from: i64, to: i64| to.min(end.0).saturating_sub(from.max(log_start.0)).max(0);
        let (mut from, mut lag) = (self.start.0, in_log(self.start.0, end.0));
        for run in &self.runs {
            let to = from.saturating_add_unsigned(run.length);
            if run.state == RecordState::Finished {
                lag -= in_log(from, to);
            }
            from = to;
        }
        lag
    }

    /// No record from this offset on has been delivered or finished.
    pub(super) fn end(&self) -> Offset {
        Offset(
            self.runs.iter().fold(self.start.0, |end, it| end.saturating_add_unsigned(it.length)),
        )
    }

    /// Forgets all offsets from `end` on. Returns whether there were any.
    pub(super) fn cut_at(&mut self, end: Offset) -> bool {
        let before = self.clone();
        self.start = self.start.min(end);
        let mut left = end.0.abs_diff(self.start.0);
        self.runs.retain_mut(|run| {
            run.length = run.length.min(left);
            left -= run.length;
            run.length > 0
        });
        *self != before
    }

    /// Writes a snapshot, or the start offset -1 for none.
    pub(crate) fn write(snapshot: Option<&Self>, out: &mut Writer) {
        let Some(Self { start, runs }) = snapshot else { return out.i64(-1) };
        out.i64(start.0);
        out.count(runs.len());
        for run in runs {
            out.i64(run.length.cast_signed());
            out.i8(run.state as i8);
            out.i16(run.deliveries);
        }
    }

    /// Reads what [`Snapshot::write`] writes. No offset of the result overflows.
    pub(crate) fn read(from: &mut Reader<'_>) -> Result<Option<Self>, RecordError> {
        let start = match from.i64()? {
            -1 => return Ok(None),
            start => Offset(start),
        };
        let runs = (0..from.count()?).map(|_| read_run(from)).collect::<Result<_, _>>()?;
        let snapshot = Self { start, runs };
        if snapshot.is_valid() { Ok(Some(snapshot)) } else { Err(RecordError) }
    }

    pub(super) fn is_valid(&self) -> bool {
        let add = |end: i64, run: &Run| end.checked_add_unsigned(run.length);
        self.start.0 >= 0
            && self.runs.len() <= SHARE_SNAPSHOT_RUNS_MAX
            && self.runs.iter().all(|run| run.length > 0 && run.deliveries >= 0)
            && self.runs.iter().try_fold(self.start.0, add).is_some()
    }
}

fn read_run(from: &mut Reader<'_>) -> Result<Run, RecordError> {
    let length = from.i64()?.cast_unsigned();
    let state = match from.i8()? {
        0 => RecordState::Available,
        1 => RecordState::Finished,
        2 => RecordState::Rejected,
        3 => RecordState::Exhausted,
        _ => return Err(RecordError),
    };
    Ok(Run { length, state, deliveries: from.i16()? })
}
