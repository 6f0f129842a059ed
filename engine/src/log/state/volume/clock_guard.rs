//! The wall time that retention and compaction use. It ignores large forward jumps of the system
//! clock.
//!
//! A clock set to next year would make retention delete everything. If the clock gets ahead of
//! monotonic time by more than [`CLOCK_JUMP_GUARD_MS`], time continues from before the jump until
//! the clock is corrected or the broker restarts. A backward jump deletes nothing early, so it is
//! followed.

use std::cell::Cell;

use crate::{io::Env, limits::CLOCK_JUMP_GUARD_MS};

/// Of one volume; shard thread only.
pub(crate) struct ClockGuard {
    /// The wall time at which the monotonic clock was 0, as far as it is believed.
    origin_ms: Cell<i64>,
    is_told: Cell<bool>,
}

impl ClockGuard {
    /// Believes the clock as it is now.
    pub(crate) fn new(env: &impl Env) -> Self {
        Self { origin_ms: Cell::new(env.wall_ms() - monotonic_ms(env)), is_told: Cell::new(false) }
    }

    /// Milliseconds since the Unix epoch. The operator hears of each jump once.
    pub(crate) fn now_ms(&self, env: &impl Env) -> i64 {
        let wall_ms = env.wall_ms();
        let ahead_ms = wall_ms - monotonic_ms(env) - self.origin_ms.get();
        if ahead_ms <= CLOCK_JUMP_GUARD_MS {
            // Never back: the return of a clock that was behind is no jump.
            self.origin_ms.update(|origin_ms| origin_ms + ahead_ms.max(0));
            self.is_told.set(false);
            return wall_ms;
        }
        if !self.is_told.replace(true) {
            crate::notice!(
                "millrace: system clock jumped forward {} s; retention and compaction ignore the \
                 jump; correct the clock, or restart the broker to accept the new time",
                ahead_ms / 1_000
            );
        }
        wall_ms - ahead_ms
    }
}

/// The monotonic clock in milliseconds.
pub(crate) fn monotonic_ms<E: Env>(env: &E) -> i64 {
    i64::try_from(env.monotonic_ns() / 1_000_000).unwrap_or(i64::MAX)
}
