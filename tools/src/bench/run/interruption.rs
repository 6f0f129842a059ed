//! When a signal ends a benchmark at once, and when it only asks it to finish.

use std::sync::{
    Arc,
    atomic::{AtomicBool, Ordering},
};

use crate::{
    failure::{Failure, Outcome},
    signal,
};

/// The signals of a run. They end the process, except while they are deferred.
pub(super) struct Interruption {
    is_stopped: Arc<AtomicBool>,
    is_fatal: Arc<AtomicBool>,
}

impl Interruption {
    pub(crate) fn new() -> Outcome<Self> {
        let is_fatal = Arc::new(AtomicBool::new(true));
        let is_stopped = signal::end_while(&is_fatal).and_then(|()| signal::flag_with_hangup());
        Ok(Self { is_stopped: is_stopped.map_err(|it| Failure::line(it.to_string()))?, is_fatal })
    }

    /// Whether no deferred signal has come.
    pub(crate) fn go_on(&self) -> bool {
        !self.is_stopped.load(Ordering::Relaxed)
    }

    /// Defers the first signal during `work`, which must ask [`Interruption::go_on`].
    pub(crate) fn defer<T, E: Into<Failure>>(
        &self,
        work: impl FnOnce() -> Result<T, E>,
    ) -> Outcome<T> {
        self.is_fatal.store(false, Ordering::Relaxed);
        let outcome = work().map_err(Into::into)?;
        self.is_fatal.store(true, Ordering::Relaxed);
        if self.go_on() { Ok(outcome) } else { Err(Failure::line("interrupted")) }
    }

    /// Defers the first signal from now on, and returns what tells whether to go on.
    pub(crate) fn defer_for_good(self) -> impl Fn() -> bool {
        self.is_fatal.store(false, Ordering::Relaxed);
        move || self.go_on()
    }
}
