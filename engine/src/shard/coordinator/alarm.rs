//! One task that sleeps until the earliest of many deadlines.
//!
//! Deadlines mostly move on: each heartbeat puts one off. The task is left to sleep then, and looks
//! again when it wakes; only an earlier time disturbs it. Without a deadline there is no task.

use std::{cell::Cell, time::Duration};

use crate::{
    io::{Env, race},
    shard::sync::signal::Signal,
};

/// See the module.
#[derive(Default)]
pub(super) struct Alarm {
    /// When the task wakes, in monotonic milliseconds; `None` while there is no such task.
    at_ms: Cell<Option<u64>>,
    /// Tells it of an earlier time, or of its end.
    changed: Signal,
}

impl Alarm {
    /// Makes sure that the task wakes at `at_ms` or before. Returns whether there is none yet: the
    /// caller starts one, which goes on while [`Alarm::sleep`] is true.
    pub(super) fn set(&self, at_ms: u64) -> bool {
        let before = self.at_ms.get();
        if before.is_some_and(|before| before <= at_ms) {
            return false;
        }
        self.at_ms.set(Some(at_ms));
        self.changed.fire();
        before.is_none()
    }

    /// Completes at the time that is set, with `true`, or once there is none, with `false`.
    pub(super) async fn sleep<E: Env>(&self, env: &E) -> bool {
        while let Some(at_ms) = self.at_ms.get() {
            self.changed.rearm();
            let at_ns = at_ms.saturating_mul(1_000_000);
            let left = Duration::from_nanos(at_ns.saturating_sub(env.monotonic_ns()));
            // A deadline that has passed and stays would keep the shard busy.
            let left = left.max(Duration::from_millis(1));
            if race(self.changed.wait(), env.sleep(left)).await.is_none() {
                return true;
            }
        }
        false
    }

    /// The task has woken and goes on to sleep until `at_ms`, or ends.
    pub(super) fn set_next(&self, at_ms: Option<u64>) {
        self.at_ms.set(at_ms);
    }

    /// Ends the task, for good.
    pub(super) fn end(&self) {
        self.at_ms.set(None);
        self.changed.fire();
    }
}
