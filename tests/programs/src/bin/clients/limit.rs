//! The bound on a whole run: it ends within its time, or has failed and nothing of it is left.
//!
//! The run is a process of its own, so that nothing it waits for can hold up its end.

use std::process::Command;
use std::time::Duration;

use millrace_tests::kernel;

use crate::Outcome;

/// Runs `command` for `limit` at most; whether it ended with exit code 0.
///
/// # Errors
/// It cannot be started, or takes longer: then it is killed with all that it has started.
pub(crate) fn run_within(limit: Duration, command: &mut Command) -> Outcome<bool> {
    kernel::end_with_parent(command);
    let ended = kernel::wait_within(limit, &mut command.spawn()?)?;
    let limit_s = limit.as_secs();
    let late = || format!("not done within {limit_s} s, so all is killed; see --limit-s");
    Ok(ended.ok_or_else(late)?.success())
}

#[cfg(test)]
mod tests {
    use std::time::Instant;

    use super::*;

    #[test]
    fn a_run_that_takes_too_long_is_killed_and_has_failed() {
        let mut sleeper = Command::new("sleep");
        let started = Instant::now();
        let late = run_within(Duration::from_millis(50), sleeper.arg("600"));
        let error = late.expect_err("killed").to_string();
        assert!(error.contains("not done within"), "{error}");
        assert!(started.elapsed() < Duration::from_secs(60), "it was not waited for");
    }

    #[test]
    fn a_run_in_time_ends_as_it_did() {
        for (program, expected) in [("true", true), ("false", false)] {
            let ended = run_within(Duration::from_secs(60), &mut Command::new(program));
            assert_eq!(ended.expect("in time"), expected, "{program}");
        }
    }
}
