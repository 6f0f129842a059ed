//! Waits on the clock of a load, which end early if the load is cancelled.

use std::{
    sync::atomic::{AtomicBool, Ordering::Relaxed},
    thread,
    time::Duration,
};

use super::Clock;

/// The longest time until a sleep notices the cancellation.
const SLEEP_MAX: Duration = Duration::from_millis(100);

/// A clock, and the flag that cancels its waits.
#[derive(Clone, Copy)]
pub(crate) struct Timer<'t> {
    clock: Clock,
    is_cancelled: &'t AtomicBool,
}

impl<'t> Timer<'t> {
    pub(crate) fn new(clock: Clock, is_cancelled: &'t AtomicBool) -> Self {
        Self { clock, is_cancelled }
    }

    pub(crate) fn now(&self) -> Duration {
        self.clock.now()
    }

    /// Fails if the load is cancelled.
    pub(crate) fn go_on(&self) -> Result<(), String> {
        if self.is_cancelled.load(Relaxed) {
            Err("the load was cancelled".to_owned())
        } else {
            Ok(())
        }
    }

    pub(crate) fn sleep_until(&self, then: Duration) -> Result<(), String> {
        loop {
            self.go_on()?;
            match self.clock.until(then) {
                Duration::ZERO => return Ok(()),
                left => thread::sleep(left.min(SLEEP_MAX)),
            }
        }
    }

    /// Repeats `check` after each `interval` until it has a value, for at most `timeout`.
    pub(crate) fn wait_for<T, E: From<String>>(
        &self,
        what: &str,
        (timeout, interval): (Duration, Duration),
        mut check: impl FnMut() -> Result<Option<T>, E>,
    ) -> Result<T, E> {
        let deadline = self.now().saturating_add(timeout);
        while self.now() < deadline {
            if let Some(found) = check()? {
                return Ok(found);
            }
            self.sleep_until(self.now() + interval)?;
        }
        Err(format!("timed out after {} s waiting for {what}", timeout.as_secs_f64()).into())
    }
}
