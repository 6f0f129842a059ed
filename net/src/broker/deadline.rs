//! The one deadline of a shutdown, `millrace.shutdown.timeout.ms`.
//!
//! Waits for other nodes, clients and the bucket end after half of it at the latest, so that the
//! logs have the other half. A call to a hung disk cannot be cancelled, so at the end the caller
//! has to end the process.

use std::{
    sync::OnceLock,
    thread,
    time::{Duration, Instant},
};

use millrace_engine::{
    config::BrokerConfig,
    error::{Error, Kind},
};

/// See the module.
pub(super) struct Deadline {
    timeout: Duration,
    began: OnceLock<Instant>,
}

impl Deadline {
    pub(super) fn new(config: &BrokerConfig) -> Self {
        let timeout = Duration::from_millis(config.shutdown_timeout_ms());
        Self { timeout, began: OnceLock::new() }
    }

    /// Starts the time, unless it runs already. Returns how much of it has passed.
    pub(super) fn begin(&self) -> Duration {
        self.began.get_or_init(Instant::now).elapsed()
    }

    /// The time that is left to wait for others. The shutdown begins if it has not.
    pub(super) fn left_for_others(&self) -> Duration {
        (self.timeout / 2).saturating_sub(self.begin())
    }

    /// The time that is left to close the logs. The shutdown begins if it has not.
    pub(super) fn left(&self) -> Duration {
        self.timeout.saturating_sub(self.begin())
    }

    /// Blocks until a shutdown has begun and its time is over. Calls `stop_waiting` at half time.
    pub(super) fn watch(&self, stop_waiting: impl FnOnce()) -> Error {
        self.began.wait();
        thread::sleep(self.left_for_others());
        stop_waiting();
        thread::sleep(self.left());
        self.missed()
    }

    /// The outcome of a shutdown whose time is over.
    pub(super) fn missed(&self) -> Error {
        let text = format!(
            "unclean shutdown: it took longer than millrace.shutdown.timeout.ms ({}); no \
             acknowledged record is lost, and the next startup will run recovery; check whether a \
             disk is slow or hangs",
            self.timeout.as_millis()
        );
        Error::new(Kind::Fatal, text)
    }
}
