//! Runs the user's `ssh` and `kubectl`.

use std::{
    io::{self, Write},
    os::unix::process::CommandExt,
    process::{Command, Output, Stdio},
    thread::{self, JoinHandle},
    time::{Duration, Instant},
};

use millrace_base::text::escape_controls;
use nix::{
    sys::signal::{Signal, killpg},
    unistd::Pid,
};

use super::{GoOn, pipe::POLL_INTERVAL};

const TIMEOUT: Duration = Duration::from_secs(60);

/// The command `line`, ready for more arguments. It has a process group of its own, so that the
/// results can still be collected after Ctrl-C.
pub(super) fn command(line: &str) -> Command {
    let mut command = Command::new("sh");
    command.args(["-c", &format!("exec {line} \"$@\""), "sh"]).process_group(0);
    command
}

/// A short [`command`] that is running. Dropping it kills its process group.
pub(super) struct Call {
    group: Pid,
    began: Instant,
    output: Option<JoinHandle<io::Result<Output>>>,
}

impl Call {
    pub(crate) fn start(mut command: Command, input: String) -> Result<Self, String> {
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut child = command.spawn().map_err(|error| format!("cannot run sh: {error}"))?;
        let group = Pid::from_raw(child.id().cast_signed());
        let output = Some(thread::spawn(move || {
            let _its_error_says_more =
                child.stdin.take().map(|mut it| it.write_all(input.as_bytes()));
            child.wait_with_output()
        }));
        Ok(Self { group, began: Instant::now(), output })
    }

    /// Returns its output, or why it has failed.
    pub(crate) fn finish(mut self, go_on: GoOn<'_>) -> Result<String, String> {
        let output = loop {
            match self.output.take_if(|it| it.is_finished()) {
                Some(thread) => break thread.join().expect("it only waits"),
                None if !go_on() => return Err("interrupted".to_owned()),
                None if self.began.elapsed() < TIMEOUT => thread::sleep(POLL_INTERVAL),
                None => return Err("timed out; the login must work without a prompt".to_owned()),
            }
        };
        let output = output.map_err(|error| error.to_string())?;
        if output.status.success() {
            return Ok(String::from_utf8_lossy(&output.stdout).into_owned());
        }
        let errors = String::from_utf8_lossy(&output.stderr);
        let last = errors.lines().map(str::trim).rfind(|it| !it.is_empty());
        Err(last.map_or_else(|| output.status.to_string(), |it| escape_controls(it).into_owned()))
    }
}

impl Drop for Call {
    fn drop(&mut self) {
        if self.output.as_ref().is_some_and(|it| !it.is_finished()) {
            let _gone_already = killpg(self.group, Signal::SIGKILL);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_call_returns_its_output_or_its_error_and_can_be_interrupted() {
        let call = |line, go_on| Call::start(command(line), "a\nb".into())?.finish(&|| go_on);
        assert_eq!(call("cat", true), Ok("a\nb".to_owned()));
        assert_eq!(call("sh -c 'cat >&2; exit 1'", true), Err("b".to_owned()));
        assert_eq!(call("sleep 600", false), Err("interrupted".to_owned()));
    }
}
