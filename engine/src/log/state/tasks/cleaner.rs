//! What compaction has done to a log and is doing. The task is in `compaction`.

use crate::{limits::CLEAN_FULL_PAUSE_MS, types::Offset};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    #[default]
    Idle,
    Running,
    /// A segment could not be read. The log is not compacted again until a restart.
    GivenUp,
}

/// What can be compacted now.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct CleanableRange {
    /// From here on keys are learned.
    pub(crate) first_dirty: Offset,
    /// End of the last segment that may be cleaned.
    pub(crate) end: Offset,
    /// Bytes of the segments before `first_dirty`, and of those behind it and before `end`.
    pub(crate) clean_bytes: u64,
    pub(crate) dirty_bytes: u64,
    /// The oldest of the dirty segments has waited for longer than `max.compaction.lag.ms`.
    pub(crate) overdue: bool,
}

impl CleanableRange {
    /// Share of the bytes that is dirty, 0 to 1.
    pub(crate) fn dirty_ratio(&self) -> f64 {
        let dirty = self.dirty_bytes as f64;
        if self.dirty_bytes == 0 { 0.0 } else { dirty / (dirty + self.clean_bytes as f64) }
    }
}

/// The dirty part of a log in which a pass could clean nothing, because the marker of its first
/// transaction is in a later segment.
#[derive(Clone, Copy, Debug)]
struct Blocked {
    range: CleanableRange,
    /// The end of the log then. The transaction had ended, so its marker is before this offset.
    log_end: Offset,
}

impl Blocked {
    /// Whether a pass over `now` must still wait. Each search for the marker reads all dirty
    /// segments, so a long transaction is not searched again for each new segment.
    fn holds(&self, now: &CleanableRange) -> bool {
        let is_worth_a_search =
            now.overdue || now.end >= self.log_end || now.dirty_bytes >= 2 * self.range.dirty_bytes;
        now.first_dirty == self.range.first_dirty
            && !(now.end > self.range.end && is_worth_a_search)
    }
}

/// The compaction state of one log.
#[derive(Debug, Default)]
pub(crate) struct Cleaner {
    phase: Phase,
    /// Not a phase: it stays set after a pass that failed in the middle of a swap.
    is_swapping: bool,
    first_dirty: Offset,
    swaps: u64,
    blocked: Option<Blocked>,
    /// The monotonic time until which the log is not due, because a pass ran out of space.
    postponed_until_ns: u64,
    /// The number of copies of the log in progress. No segment is replaced meanwhile.
    holds: usize,
}

impl Cleaner {
    /// Begins a pass. Returns `false` if one is running or compaction has given up.
    pub(crate) fn try_start(&mut self) -> bool {
        let was_idle = self.phase == Phase::Idle;
        if was_idle {
            self.phase = Phase::Running;
        }
        was_idle
    }

    /// Ends the pass, successful or not.
    pub(crate) fn stop(&mut self) {
        assert!(self.is_running(), "a pass ends once");
        self.phase = Phase::Idle;
    }

    /// Whether a pass is running.
    pub(crate) fn is_running(&self) -> bool {
        self.phase == Phase::Running
    }

    /// See [`Self::give_up`].
    pub(crate) fn has_given_up(&self) -> bool {
        matches!(self.phase, Phase::GivenUp)
    }

    /// Allows no more passes in this process.
    pub(crate) fn give_up(&mut self) {
        assert!(!self.is_running(), "the pass that failed has ended");
        self.phase = Phase::GivenUp;
    }

    /// Whether a pass over `range` is worth starting at `now_ns`.
    pub(crate) fn is_ready(&self, range: &CleanableRange, now_ns: u64) -> bool {
        let is_blocked = self.blocked.is_some_and(|blocked| blocked.holds(range));
        self.phase == Phase::Idle && now_ns >= self.postponed_until_ns && !is_blocked
    }

    /// Notes that a pass could clean nothing of `range`, which it chose when the log ended at
    /// `log_end`.
    pub(crate) fn block(&mut self, range: CleanableRange, log_end: Offset) {
        assert!(self.is_running(), "only a pass finds that a log is blocked");
        assert!(range.end <= log_end, "only records of the log are cleanable");
        self.blocked = Some(Blocked { range, log_end });
    }

    /// Postpones the next pass. A pass that runs out of space has used up what there was, and
    /// producers were refused until it gave that back.
    pub(crate) fn postpone(&mut self, now_ns: u64) {
        self.postponed_until_ns = now_ns.saturating_add(CLEAN_FULL_PAUSE_MS * 1_000_000);
    }

    /// The offset before which the log is compacted.
    pub(crate) fn first_dirty(&self) -> Offset {
        self.first_dirty
    }

    /// Notes that the log is compacted before `end`.
    pub(crate) fn advance_to(&mut self, end: Offset) {
        assert!(end >= self.first_dirty, "what is clean stays clean");
        self.first_dirty = end;
    }

    /// Begins a swap. Retention and reindexing leave all segments alone until it ends.
    pub(crate) fn begin_swap(&mut self) {
        assert!(self.is_running(), "only a pass swaps segments");
        assert!(!self.is_swapping, "one swap at a time");
        self.is_swapping = true;
    }

    /// Counts the swap as done in memory. Returns the generation of the new segment.
    pub(crate) fn next_generation(&mut self) -> u64 {
        assert!(self.is_swapping, "segments are replaced only during a swap");
        self.swaps += 1;
        self.swaps
    }

    /// Ends a swap that was completed or rolled back.
    pub(crate) fn end_swap(&mut self) {
        assert!(self.is_swapping, "a swap ends once");
        self.is_swapping = false;
    }

    /// Whether a swap is under way.
    pub(crate) fn is_swapping(&self) -> bool {
        self.is_swapping
    }

    /// The number of swaps so far.
    pub(crate) fn swaps(&self) -> u64 {
        self.swaps
    }

    /// Suspends compaction until [`Cleaner::release`]. A running pass stops at its next check.
    pub(crate) fn hold(&mut self) {
        self.holds += 1;
    }

    /// Ends one [`Cleaner::hold`].
    pub(crate) fn release(&mut self) {
        assert!(self.holds > 0, "each hold is released once");
        self.holds -= 1;
    }

    /// Whether compaction is suspended.
    pub(crate) fn is_held(&self) -> bool {
        self.holds > 0
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_blocked_log_is_searched_again_only_with_a_new_segment_and_a_reason() {
        let range = |end, dirty_bytes, overdue| CleanableRange {
            first_dirty: Offset(0),
            end: Offset(end),
            clean_bytes: 0,
            dirty_bytes,
            overdue,
        };
        let mut cleaner = Cleaner::default();
        assert!(cleaner.try_start());
        cleaner.block(range(10, 1_000, true), Offset(30));
        cleaner.stop();
        for (now, is_ready) in [
            (range(10, 1_000, true), false),
            (range(20, 1_001, false), false),
            (range(20, 1_001, true), true),
            (range(30, 1_001, false), true),
            (range(20, 2_000, false), true),
            (CleanableRange { first_dirty: Offset(5), ..range(10, 1_000, false) }, true),
        ] {
            assert_eq!(cleaner.is_ready(&now, 0), is_ready, "{now:?}");
        }
    }
}
