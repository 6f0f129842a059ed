//! A signal that one task of a shard fires and others wait for: new records, a new connection, or
//! shutdown.

use std::cell::Cell;

use crate::log::Event;

/// Stays fired until it is rearmed; any number of tasks may wait.
#[derive(Default)]
pub struct Signal {
    fired: Cell<bool>,
    event: Event,
}

impl Signal {
    /// Wakes who waits, now or when they start to wait.
    pub fn fire(&self) {
        self.fired.set(true);
        self.event.notify();
    }

    /// Whether the signal is fired and not yet rearmed.
    #[must_use]
    pub fn is_fired(&self) -> bool {
        self.fired.get()
    }

    /// Makes the signal ready to be fired again.
    pub fn rearm(&self) {
        self.fired.set(false);
    }

    /// Completes once the signal is fired.
    pub async fn wait(&self) {
        self.event.wait_for(|| self.fired.get().then_some(())).await;
    }
}
