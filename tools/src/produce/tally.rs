//! Counts acknowledged and failed records, and shows progress on a terminal.

use std::{
    io::{self, IsTerminal, Write},
    sync::{
        Arc, Mutex, PoisonError,
        atomic::{AtomicBool, AtomicU64, Ordering},
    },
    thread,
    time::{Duration, Instant},
};

use millrace_net::client::{error::ClientError, producer::Producer};

use crate::failure::{Failure, Outcome};

/// How often progress is shown.
const SHOW_EVERY: Duration = Duration::from_millis(200);

/// Counters that the producer's threads add to.
pub(crate) struct Tally {
    delivered: AtomicU64,
    failed: AtomicU64,
    first_error: Mutex<Option<ClientError>>,
    shows: bool,
    over: AtomicBool,
    start: Instant,
}

impl Tally {
    /// Counts the records of `producer` that have no callback. Shows progress if standard error is
    /// a terminal and the input is none.
    pub(crate) fn start(producer: &Producer) -> Arc<Self> {
        let tally = Arc::new(Self {
            delivered: AtomicU64::new(0),
            failed: AtomicU64::new(0),
            first_error: Mutex::new(None),
            shows: io::stderr().is_terminal() && !io::stdin().is_terminal(),
            over: AtomicBool::new(false),
            start: Instant::now(),
        });
        let theirs = tally.clone();
        producer.observe(Box::new(move |records, error| theirs.add(records, error)));
        if tally.shows {
            let shown = tally.clone();
            thread::spawn(move || {
                while !shown.over.load(Ordering::Relaxed) {
                    let _lost = write!(io::stderr(), "\r{}", shown.line());
                    thread::sleep(SHOW_EVERY);
                }
            });
        }
        tally
    }

    /// Counts `records` as acknowledged, or as failed with `error`.
    pub(crate) fn add(&self, records: usize, error: Option<&ClientError>) {
        let counter = if error.is_some() { &self.failed } else { &self.delivered };
        counter.fetch_add(records as u64, Ordering::Relaxed);
        if let Some(error) = error {
            let mut first = self.first_error.lock().unwrap_or_else(PoisonError::into_inner);
            first.get_or_insert_with(|| error.clone());
        }
    }

    /// Whether any record has failed.
    pub(crate) fn has_failures(&self) -> bool {
        self.failed.load(Ordering::Relaxed) > 0
    }

    /// Whether the first failure was a refused login or permission, which later records share.
    pub(crate) fn is_denied(&self) -> bool {
        if !self.has_failures() {
            return false;
        }
        let first = self.first_error.lock().unwrap_or_else(PoisonError::into_inner);
        first.iter().any(|it| it.is_authentication_failure() || it.is_authorization_failure())
    }

    fn line(&self) -> String {
        let delivered = self.delivered.load(Ordering::Relaxed);
        let failed = self.failed.load(Ordering::Relaxed);
        #[expect(clippy::cast_precision_loss, reason = "a count of records stays far below 2^53")]
        let rate = delivered as f64 / self.start.elapsed().as_secs_f64().max(0.001);
        format!("{delivered} records acknowledged, {failed} failed, {rate:.0}/s ")
    }

    /// Ends the progress line; an error when a record failed. `explain` adds the cause to it.
    pub(crate) fn finish(&self, explain: impl Fn(ClientError) -> ClientError) -> Outcome {
        self.over.store(true, Ordering::Relaxed);
        if self.shows {
            let _lost = writeln!(io::stderr(), "\r{}", self.line());
        }
        let failed = self.failed.load(Ordering::Relaxed);
        if failed == 0 {
            return Ok(());
        }
        let sent = failed + self.delivered.load(Ordering::Relaxed);
        let first = self.first_error.lock().unwrap_or_else(PoisonError::into_inner);
        let reason = first.clone().map(|error| explain(error).to_string()).unwrap_or_default();
        Err(Failure::line(format!("{failed} of {sent} records failed: {reason}")))
    }
}
