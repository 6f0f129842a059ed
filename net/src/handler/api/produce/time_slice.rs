//! Limits how long a shard works on one Produce request before it yields to other tasks.
//!
//! The limit is a time, because neither the size nor the number of batches predicts the work: a
//! batch whose records are validated can take a thousand times as long as an empty one.

use millrace_engine::io::{Clock, Spawn, runtime::RealEnv};

use crate::limits::PRODUCE_TIME_SLICE_NS;

/// The time slice of the task that works on a request.
pub(super) struct TimeSlice<'a> {
    env: &'a RealEnv,
    /// On the monotonic clock. `None` until the first check, so a short request reads no clock.
    end_ns: Option<u64>,
}

impl<'a> TimeSlice<'a> {
    pub(super) fn new(env: &'a RealEnv) -> Self {
        Self { env, end_ns: None }
    }

    /// Whether the task should yield. The first call starts the time slice.
    pub(super) fn is_over(&mut self) -> bool {
        let now_ns = self.env.monotonic_ns();
        now_ns >= *self.end_ns.get_or_insert(now_ns + PRODUCE_TIME_SLICE_NS)
    }

    /// Yields to other tasks and starts a new time slice.
    pub(super) async fn end(&mut self) {
        self.env.yield_now().await;
        self.end_ns = None;
    }
}
