//! The wall time that retention and compaction use. It ignores large forward jumps of the system
//! clock.
//!
//! A clock set to next year would make retention delete everything. If the clock gets ahead of
//! monotonic time by more than [`CLOCK_JUMP_GUARD_MS`], time continues from before the jump until
//! the clock is corrected or the broker restarts. A backward jump deletes nothing early, so it is
//! followed.
//!
//! The jump may also have corrected a clock that was behind. Whichever it was, data that the broker
//! has stamped a whole retention period ago by the new time expires once the jump is that old.

use std::cell::Cell;

use crate::{io::Env, limits::CLOCK_JUMP_GUARD_MS};

/// A forward jump of the wall clock that is being ignored. The default is none.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClockJump {
    ahead_ms: i64,
    age_ms: i64,
}

impl ClockJump {
    /// What may be added to the guarded time to tell whether `period_ms` has passed since a reading
    /// of this broker's wall clock. It does not hold for the timestamps of producers.
    pub(crate) fn accepted_ms(self, period_ms: i64) -> i64 {
        if self.age_ms > period_ms { self.ahead_ms } else { 0 }
    }
}

/// Of one volume; shard thread only.
pub(crate) struct ClockGuard {
    /// The wall time at which the monotonic clock was 0, as far as it is believed.
    origin_ms: Cell<i64>,
    /// The size of the jump that is being ignored, and the monotonic time when it was noticed.
    jump: Cell<Option<(i64, i64)>>,
}

impl ClockGuard {
    /// Believes the clock as it is now.
    pub(crate) fn new(env: &impl Env) -> Self {
        Self { origin_ms: Cell::new(env.wall_ms() - monotonic_ms(env)), jump: Cell::new(None) }
    }

    /// Milliseconds since the Unix epoch. The operator hears of each jump once.
    pub(crate) fn now_ms(&self, env: &impl Env) -> i64 {
        let wall_ms = env.wall_ms();
        let ahead_ms = wall_ms - monotonic_ms(env) - self.origin_ms.get();
        if ahead_ms <= CLOCK_JUMP_GUARD_MS {
            // Never back: the return of a clock that was behind is no jump.
            self.origin_ms.update(|origin_ms| origin_ms + ahead_ms.max(0));
            self.jump.set(None);
            return wall_ms;
        }
        if self
            .jump
            .get()
            .is_none_or(|(known_ms, _)| (ahead_ms - known_ms).abs() > CLOCK_JUMP_GUARD_MS)
        {
            self.jump.set(Some((ahead_ms, monotonic_ms(env))));
            crate::notice!(
                "millrace: system clock jumped forward {} s; nothing expires early because \
                 of it; correct the clock, or restart the broker to accept the new time",
                ahead_ms / 1_000
            );
        }
        wall_ms - ahead_ms
    }

    /// The jump that the last [`ClockGuard::now_ms`] has left out.
    pub(crate) fn jump(&self, env: &impl Env) -> ClockJump {
        let aged = |(ahead_ms, at_ms): (i64, i64)| ClockJump {
            ahead_ms,
            age_ms: monotonic_ms(env) - at_ms,
        };
        self.jump.get().map(aged).unwrap_or_default()
    }
}

/// The monotonic clock in milliseconds.
pub(crate) fn monotonic_ms<E: Env>(env: &E) -> i64 {
    i64::try_from(env.monotonic_ns() / 1_000_000).unwrap_or(i64::MAX)
}
