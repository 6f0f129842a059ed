//! Waits and retries with a timeout, so that a hung broker or mount fails the run.

use std::{
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::{Duration, Instant},
};

use crate::{install::Outcome, speed};

const POLL_INTERVAL: Duration = Duration::from_millis(2);

/// Tries until it works; the last error where it does not in time.
pub fn retry<T>(mut attempt: impl FnMut() -> Outcome<T>) -> Outcome<T> {
    let started = Instant::now();
    loop {
        match attempt() {
            Err(_) if started.elapsed() < speed::limit(Duration::from_secs(30)) => {
                thread::sleep(POLL_INTERVAL)
            }
            outcome => return outcome,
        }
    }
}

/// Waits until `what` has come about.
pub fn until(what: &str, done: impl Fn() -> bool) -> Outcome<()> {
    retry(|| if done() { Ok(()) } else { Err(format!("timed out waiting for {what}").into()) })
}

/// Does `work` on a thread, which is left to the end of the process where it takes too long.
pub fn within<T: Send + 'static>(
    limit: Duration,
    work: impl FnOnce() -> T + Send + 'static,
) -> Outcome<T> {
    let (sender, receiver) = mpsc::sync_channel(1);
    thread::spawn(move || sender.send(work()));
    receiver.recv_timeout(limit).map_err(|error| match error {
        RecvTimeoutError::Timeout => format!("the run timed out after {limit:?}").into(),
        RecvTimeoutError::Disconnected => "the run panicked".into(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn work_that_hangs_or_panics_is_an_error() {
        assert!(within(POLL_INTERVAL, || thread::sleep(speed::TIMEOUT)).is_err());
        assert!(within(speed::TIMEOUT, || panic!("planted")).is_err());
        assert_eq!(within(speed::TIMEOUT, || 1).ok(), Some(1));
    }
}
