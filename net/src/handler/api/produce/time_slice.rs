//! Limits how long a shard works on one Produce request before it yields to other tasks.
//!
//! The limit is a time, because neither the size nor the number of batches predicts the work: a
//! batch whose records are validated can take a thousand times as long as an empty one. The size of
//! uncompressed batches does bound their work, so a few of them share one reading of each clock.

use millrace_engine::io::{Clock, Spawn, runtime::RealEnv};

use crate::limits::{PRODUCE_TIME_SLICE_NS, PRODUCE_UNTIMED_BYTES, UNTIMED_BATCH_BYTES_MIN};

/// The time slice of the task that works on a request.
pub(super) struct TimeSlice<'a> {
    env: &'a RealEnv,
    /// On the monotonic clock. `None` until the first check, so a short request reads no clock.
    end_ns: Option<u64>,
    /// The work since the last check, in bytes of uncompressed batches.
    untimed_bytes: usize,
    /// The wall clock, if it was read since the last check.
    wall_ms: Option<i64>,
}

impl<'a> TimeSlice<'a> {
    pub(super) fn new(env: &'a RealEnv) -> Self {
        Self { env, end_ns: None, untimed_bytes: 0, wall_ms: None }
    }

    /// Whether the task should yield. The first call starts the time slice.
    pub(super) fn is_over(&mut self) -> bool {
        let now_ns = self.env.monotonic_ns();
        (self.untimed_bytes, self.wall_ms) = (0, None);
        now_ns >= *self.end_ns.get_or_insert(now_ns + PRODUCE_TIME_SLICE_NS)
    }

    /// Whether so much work was counted that [`TimeSlice::is_over`] must be asked.
    pub(super) fn is_due(&self) -> bool {
        self.untimed_bytes >= PRODUCE_UNTIMED_BYTES
    }

    /// Counts an uncompressed batch.
    pub(super) fn count_batch(&mut self, bytes: usize) {
        self.untimed_bytes = self.untimed_bytes.saturating_add(bytes.max(UNTIMED_BATCH_BYTES_MIN));
    }

    /// Counts work or a wait of unknown length.
    pub(super) fn count_unknown(&mut self) {
        (self.untimed_bytes, self.wall_ms) = (usize::MAX, None);
    }

    /// The wall clock in milliseconds, as of the work that was counted since the last check.
    pub(super) fn wall_ms(&mut self) -> i64 {
        *self.wall_ms.get_or_insert_with(|| self.env.wall_ms())
    }

    /// Yields to other tasks and starts a new time slice.
    pub(super) async fn end(&mut self) {
        self.env.yield_now().await;
        (self.end_ns, self.wall_ms) = (None, None);
    }
}
