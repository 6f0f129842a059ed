//! A result that another thread renews while a console asks for it. All open consoles share it.

use std::{
    sync::{Arc, Mutex},
    time::{Duration, Instant},
};

use crate::{limits::CONSOLE_WATCH, monitor::lock};

pub(super) struct Periodic<T>(Arc<Mutex<State<T>>>);

struct State<T> {
    /// The last result, and when the next run is due.
    latest: Option<(Arc<T>, Instant)>,
    is_running: bool,
}

/// The one run that is in progress, until this is dropped.
pub(super) struct Run<T>(Arc<Mutex<State<T>>>);

impl<T> Default for Periodic<T> {
    fn default() -> Self {
        Self(Arc::new(Mutex::new(State { latest: None, is_running: false })))
    }
}

impl<T> Periodic<T> {
    /// The last result, unless its renewal is long overdue.
    pub(super) fn latest(&self) -> Option<Arc<T>> {
        let mut state = lock(&self.0);
        state.latest.take_if(|(_, due)| due.elapsed() > CONSOLE_WATCH);
        state.latest.as_ref().map(|(result, _)| result.clone())
    }

    /// Begins a run if one is due or `is_urgent`, and none is in progress.
    pub(super) fn begin(&self, is_urgent: bool) -> Option<Run<T>> {
        let mut state = lock(&self.0);
        let is_due = is_urgent || state.latest.as_ref().is_none_or(|it| it.1 <= Instant::now());
        (is_due && !std::mem::replace(&mut state.is_running, true)).then(|| Run(self.0.clone()))
    }
}

impl<T> Run<T> {
    /// The next run is due after `pause`.
    pub(super) fn finish(self, result: T, pause: Duration) {
        lock(&self.0).latest = Some((Arc::new(result), Instant::now() + pause));
    }
}

impl<T> Drop for Run<T> {
    fn drop(&mut self) {
        lock(&self.0).is_running = false;
    }
}
