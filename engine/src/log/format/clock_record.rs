//! The file `millrace.clock`: the time by which a node last expired data, and the gaps in its clock
//! that it has not accepted yet.
//!
//! A startup cannot tell a long pause from a clock that is ahead. It therefore continues from this
//! time, and accepts the gap only after the node has run for a grace period. Each gap has its own,
//! so that frequent restarts neither shorten one nor keep retention waiting for ever.

use super::frame::Format;
use crate::{
    fields::Fields,
    limits::{CLOCK_GAPS_MAX, CLOCK_JUMP_GUARD_MS},
};

const FORMAT: Format = Format { magic: *b"MRCK", version: 1 };

/// Times and durations in the file are below this, so that their sums cannot overflow.
const TIME_END_MS: i64 = 1 << 54;

/// Time by which the clock has advanced between two runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Gap {
    pub(crate) size_ms: i64,
    /// How much longer the node must run before it accepts the gap.
    pub(crate) grace_ms: i64,
}

/// What a node knows about its clock from one run to the next.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClockRecord {
    /// The wall time without the gaps.
    pub(crate) trusted_ms: i64,
    /// The oldest is first.
    pub(crate) gaps: Vec<Gap>,
}

impl ClockRecord {
    /// The name of the file in the first log directory.
    pub const FILE_NAME: &str = "millrace.clock";

    /// The record of a node that has last run at this wall time.
    #[must_use]
    pub fn at(trusted_ms: i64) -> Self {
        Self { trusted_ms: trusted_ms.clamp(0, TIME_END_MS - 1), gaps: Vec::new() }
    }

    /// The bytes of the file.
    pub(crate) fn encode(&self) -> Vec<u8> {
        let gaps = self.gaps.iter().flat_map(|gap| [gap.size_ms, gap.grace_ms]);
        let numbers = [self.trusted_ms].into_iter().chain(gaps);
        FORMAT.encode(&Vec::from_iter(numbers.flat_map(i64::to_be_bytes)))
    }

    /// `None` if the bytes are corrupt.
    #[must_use]
    pub fn decode(bytes: &[u8]) -> Option<Self> {
        let mut fields = Fields::new(FORMAT.decode(bytes)?);
        let mut time = || fields.i64().filter(|it| (0..TIME_END_MS).contains(it));
        let trusted_ms = time()?;
        let gaps = std::iter::from_fn(|| Some(Gap { size_ms: time()?, grace_ms: time()? }));
        Some(Self { trusted_ms, gaps: gaps.take(CLOCK_GAPS_MAX).collect() })
    }

    /// The gaps of a startup at `now_ms`. A clock that has been corrected closes the newest first.
    pub(crate) fn gaps_at(&self, now_ms: i64, grace_ms: i64) -> Vec<Gap> {
        let mut rest_ms = now_ms.saturating_sub(self.trusted_ms);
        let mut gaps = Vec::new();
        for gap in &self.gaps {
            let size_ms = gap.size_ms.min(rest_ms);
            rest_ms -= size_ms;
            gaps.push(Gap { size_ms, grace_ms: gap.grace_ms.min(grace_ms) });
        }
        if gaps.len() == CLOCK_GAPS_MAX && rest_ms > CLOCK_JUMP_GUARD_MS {
            rest_ms += gaps.pop().map_or(0, |newest| newest.size_ms);
        }
        gaps.push(Gap { size_ms: rest_ms, grace_ms });
        gaps.retain(|gap| gap.size_ms > CLOCK_JUMP_GUARD_MS && gap.grace_ms > 0);
        gaps
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const DAY: i64 = 86_400_000;

    #[test]
    fn each_gap_keeps_its_own_grace_period() {
        let old = Gap { size_ms: 30 * DAY, grace_ms: 5 };
        let record = ClockRecord { trusted_ms: DAY, gaps: vec![old] };
        assert_eq!(ClockRecord::decode(&record.encode()).as_ref(), Some(&record));
        assert_eq!(record.gaps_at(31 * DAY + 1_000, DAY), [old]);
        let new = Gap { size_ms: 2 * DAY, grace_ms: DAY };
        assert_eq!(record.gaps_at(33 * DAY, DAY), [old, new]);
        assert_eq!(record.gaps_at(2 * DAY, DAY), [Gap { size_ms: DAY, ..old }]);
        for (now_ms, grace_ms) in [(DAY + 1_000, DAY), (0, DAY), (33 * DAY, 0)] {
            assert_eq!(record.gaps_at(now_ms, grace_ms), []);
        }
        let full = ClockRecord { trusted_ms: 0, gaps: vec![new; CLOCK_GAPS_MAX] };
        let gaps = full.gaps_at(1_000 * DAY, DAY);
        assert_eq!(gaps.len(), CLOCK_GAPS_MAX);
        assert_eq!(gaps.iter().map(|it| it.size_ms).sum::<i64>(), 1_000 * DAY);
    }
}
