//! Waiting for a cluster that is still starting, as Kafka's scripts do.
//!
//! Compose files often use such a script as their only wait. Millrace's own commands fail at once,
//! because a wrong address is the more likely cause there.

use std::{
    thread,
    time::{Duration, Instant},
};

use clap::Args;
use millrace_net::client::{
    config::ClientConfig, error::Result, link::Link, links::bootstrap, security::ClientSecurity,
};

const RETRY_INTERVAL: Duration = Duration::from_millis(200);

/// Whether a command waits.
#[derive(Clone, Copy, Debug, Default, Args)]
pub(crate) struct Startup {
    /// Wait for a broker, and in `consume` for the topic. Kafka's scripts get this flag.
    #[arg(long, hide = true)]
    wait_for_startup: bool,
}

impl Startup {
    /// Whether the flag is given.
    pub(crate) fn waits(self) -> bool {
        self.wait_for_startup
    }

    /// Runs `connect` once, or with the flag for up to `limit_ms`.
    pub(crate) fn connect<T>(self, limit_ms: u64, connect: impl FnMut() -> Result<T>) -> Result<T> {
        let (began, limit) = (Instant::now(), Duration::from_millis(limit_ms));
        wait_for("a broker", &|| !self.waits() || began.elapsed() >= limit, connect)
    }

    /// With the flag, waits until a bootstrap server responds, which may be a controller.
    pub(crate) fn wait_for_server(
        self,
        limit_ms: u64,
        config: &ClientConfig,
        security: &ClientSecurity,
    ) -> Result<()> {
        if !self.waits() {
            return Ok(());
        }
        let addresses = bootstrap(&config.bootstrap_servers)?;
        self.connect(limit_ms, || {
            let mut outcome = Ok(());
            for address in &addresses {
                outcome = Link::open_secured(address, config, security).map(drop);
                if outcome.as_ref().err().is_none_or(|it| it.is_authentication_failure()) {
                    break;
                }
            }
            outcome
        })
    }
}

/// Repeats `attempt` after retriable errors until `is_over`, and says once that it waits.
pub(crate) fn wait_for<T>(
    subject: &str,
    is_over: &dyn Fn() -> bool,
    mut attempt: impl FnMut() -> Result<T>,
) -> Result<T> {
    let mut has_warned = false;
    loop {
        match attempt() {
            Err(error) if error.is_retriable() && !is_over() => {
                if !std::mem::replace(&mut has_warned, true) {
                    millrace_engine::notice!("millrace: waiting for {subject}: {error}");
                }
                thread::sleep(RETRY_INTERVAL);
            }
            outcome => return outcome,
        }
    }
}
