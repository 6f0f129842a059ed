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

/// The dirty part of a log in which a pass could clean nothing, because of an open transaction.
#[derive(Clone, Copy, Debug)]
struct Blocked {
    first_dirty: Offset,
    dirty_bytes: u64,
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

    /// Allows no more passes in this process.
    pub(crate) fn give_up(&mut self) {
        assert!(!self.is_running(), "the pass that failed has ended");
        self.phase = Phase::GivenUp;
    }

    /// Whether a pass over `dirty_bytes` from `first_dirty` on is worth starting at `now_ns`.
    pub(crate) fn is_ready(&self, first_dirty: Offset, dirty_bytes: u64, now_ns: u64) -> bool {
        // The transaction marker may never come, and each search for it reads all dirty segments.
        let is_blocked = self.blocked.is_some_and(|then| {
            then.first_dirty == first_dirty && dirty_bytes < 2 * then.dirty_bytes
        });
        self.phase == Phase::Idle && now_ns >= self.postponed_until_ns && !is_blocked
    }

    /// Notes that a pass could clean none of `dirty_bytes`. The next one waits for twice as many.
    pub(crate) fn block(&mut self, first_dirty: Offset, dirty_bytes: u64) {
        self.blocked = Some(Blocked { first_dirty, dirty_bytes });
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
