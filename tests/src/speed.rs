//! Bounds on speed, which are checked only if the environment has `MILLRACE_TEST_TIMING=1`.
//!
//! A slow or busy host misses such bounds with a correct broker, so the default run leaves them
//! out. `.ci/long` sets the variable. The tests of other crates include this file by its path.

#![allow(unreachable_pub, reason = "it is public only in the crate of the suites")]

use std::time::Duration;

/// The limit on a wait for something that is sure to happen. Only a hang reaches it.
pub const TIMEOUT: Duration = Duration::from_secs(120);

/// Whether tests check their upper bounds on time and CPU use, and their lower bounds on rates.
#[must_use]
pub fn is_checked() -> bool {
    std::env::var_os("MILLRACE_TEST_TIMING").is_some_and(|value| value == "1")
}

/// The time that a step may take: `bound` if speed is checked, otherwise [`TIMEOUT`].
#[must_use]
pub fn limit(bound: Duration) -> Duration {
    if is_checked() { bound } else { TIMEOUT }
}
