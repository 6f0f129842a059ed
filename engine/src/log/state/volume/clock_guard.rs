//! The wall time that retention and compaction use. It ignores large forward jumps of the system
//! clock.
//!
//! A clock set to next year would make retention delete everything. If the clock gets ahead of
//! monotonic time by more than [`CLOCK_JUMP_GUARD_MS`], time continues from before the jump until
//! the clock is corrected. A backward jump deletes nothing early, so it is followed. A gap between
//! two runs is a jump that is accepted after a grace period: see [`ClockRecord`].
//!
//! The jump may also have corrected a clock that was behind. Whichever it was, data that the broker
//! has stamped a whole retention period ago by the new time expires once the jump is that old.

use std::cell::{Cell, RefCell};

use crate::{
    io::Env,
    limits::CLOCK_JUMP_GUARD_MS,
    log::format::clock_record::{ClockRecord, Gap},
};

/// A forward jump of the wall clock that is being ignored. The default is none.
#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct ClockJump {
    ahead_ms: i64,
    age_ms: i64,
}

impl ClockJump {
    /// By how much the wall clock is ahead of the guarded time.
    pub(crate) fn ahead_ms(self) -> i64 {
        self.ahead_ms
    }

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
    /// The size of each gap that is not accepted yet, and the monotonic time when it will be.
    gaps: RefCell<Vec<(i64, i64)>>,
}

impl ClockGuard {
    /// Believes the clock as it is now.
    pub(crate) fn new(env: &impl Env) -> Self {
        let origin_ms = Cell::new(env.wall_ms() - monotonic_ms(env));
        Self { origin_ms, jump: Cell::new(None), gaps: RefCell::default() }
    }

    /// Continues from the time of the `last` run, if the system clock has left a gap since.
    pub(crate) fn resume(&self, env: &impl Env, last: &ClockRecord, grace_ms: i64) {
        let at_ms = monotonic_ms(env);
        let gaps = last.gaps_at(env.system_ms(), grace_ms);
        if gaps.is_empty() {
            return;
        }
        let ahead_ms: i64 = gaps.iter().map(|gap| gap.size_ms).sum();
        self.origin_ms.set(env.system_ms() - ahead_ms - at_ms);
        self.jump.set(Some((ahead_ms, at_ms)));
        self.gaps.replace(gaps.iter().map(|gap| (gap.size_ms, at_ms + gap.grace_ms)).collect());
    }

    /// What the next run continues from.
    pub(crate) fn record(&self, env: &impl Env) -> ClockRecord {
        let trusted_ms = self.now_ms(env);
        let at_ms = monotonic_ms(env);
        let gaps = self.gaps.borrow();
        let left = |&(size_ms, until_ms): &(i64, i64)| Gap {
            size_ms,
            grace_ms: (until_ms - at_ms).max(0),
        };
        ClockRecord { trusted_ms, gaps: gaps.iter().map(left).collect() }
    }

    /// Accepts the gaps whose grace period is over, as far as the clock still has them.
    fn accept_gaps(&self, wall_ms: i64, at_ms: i64) {
        for (size_ms, _) in self.gaps.borrow_mut().extract_if(.., |gap| gap.1 <= at_ms) {
            let accepted_ms = (wall_ms - at_ms - self.origin_ms.get()).clamp(0, size_ms);
            self.origin_ms.update(|origin_ms| origin_ms + accepted_ms);
            self.jump.update(|jump| jump.map(|(ahead_ms, since)| (ahead_ms - accepted_ms, since)));
        }
    }

    /// Milliseconds since the Unix epoch. The operator hears of each jump once.
    pub(crate) fn now_ms(&self, env: &impl Env) -> i64 {
        let wall_ms = env.wall_ms();
        let at_ms = monotonic_ms(env);
        self.accept_gaps(wall_ms, at_ms);
        let ahead_ms = wall_ms - at_ms - self.origin_ms.get();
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
            self.jump.set(Some((ahead_ms, at_ms)));
            crate::notice!(
                "millrace: system clock jumped forward {} s; nothing expires early because \
                 of it; correct the clock, or restart the broker, which accepts the new time \
                 after millrace.clock.grace.ms",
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
