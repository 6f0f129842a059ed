//! What a cut-over tells and asks the operator, and how it waits.

use std::{
    thread,
    time::{Duration, Instant},
};

use super::planted::is_planted;
use crate::{
    failure::{Failure, Outcome},
    output::Output,
};

/// The most names in one line.
const NAMES_SHOWN: usize = 10;

/// Prints a line. A reader that has gone must not end the command while writes are paused.
pub(crate) fn say(line: impl AsRef<str>) {
    let mut output = Output::new();
    let _unread = output.escaped_line(line.as_ref()).and_then(|()| output.flush());
}

/// Prints indented lines.
pub(crate) fn list(lines: impl IntoIterator<Item = String>) {
    lines.into_iter().for_each(|line| say(format!("  {line}")));
}

/// The first few of `names`, and the number of the others.
pub(crate) fn some_of(names: impl IntoIterator<Item = impl ToString>) -> String {
    let mut names = names.into_iter();
    let shown = joined(&mut names.by_ref().take(NAMES_SHOWN).map(|it| it.to_string()));
    with_rest(shown, names.count())
}

fn joined(names: &mut dyn Iterator<Item = String>) -> String {
    Vec::from_iter(names).join(", ")
}

fn with_rest(shown: String, rest: usize) -> String {
    match rest {
        0 => shown,
        more => format!("{shown} and {more} more"),
    }
}

/// The steps of a command.
#[derive(Debug)]
pub(crate) struct Steps(pub &'static [&'static str]);

impl Steps {
    /// Prints them all, and asks whether to go on unless `is_confirmed`.
    pub(crate) fn confirm(&self, is_confirmed: bool) -> Outcome {
        say("Plan:");
        list((1..).zip(self.0).map(|(number, step)| format!("{number}. {step}")));
        if is_confirmed {
            return Ok(());
        }
        crate::output::confirm("Continue?")
    }

    /// Says that a step starts. The first has the number 1.
    pub(crate) fn start(&self, number: usize) {
        say(format!("step {number} of {}: {}", self.0.len(), self.0[number - 1]));
        hold(&format!("step-{number}"));
    }
}

/// Decides the pauses of one wait, when to report it, and when to give up. It reads no clock.
#[derive(Debug)]
pub(crate) struct Waiting {
    start: Duration,
    timeout: Duration,
    next_report: Duration,
}

impl Waiting {
    pub(crate) fn new(start: Duration, timeout: Duration) -> Self {
        Self { start, timeout, next_report: Duration::from_secs(1) }
    }

    /// Returns a line to say, if one is due, and the pause before the next attempt.
    pub(crate) fn pause(
        &mut self,
        awaited: &str,
        now: Duration,
    ) -> Result<(Option<String>, Duration), String> {
        let waited = now - self.start;
        if waited >= self.timeout {
            return Err(format!("timed out waiting for {awaited}"));
        }
        let line = (waited >= self.next_report).then(|| {
            self.next_report = waited + Duration::from_secs(5);
            format!("  waiting for {awaited}")
        });
        Ok((line, (waited / 10).clamp(Duration::from_millis(20), Duration::from_millis(250))))
    }
}

/// Calls `attempt` until it has a value. Until then it returns what it is waiting for.
pub(crate) fn wait<T>(
    timeout: Duration,
    mut attempt: impl FnMut() -> Outcome<Result<T, String>>,
) -> Outcome<T> {
    let (start, mut waiting) = (Instant::now(), Waiting::new(Duration::ZERO, timeout));
    loop {
        let awaited = match attempt()? {
            Ok(value) => return Ok(value),
            Err(awaited) => awaited,
        };
        let (line, pause) = waiting.pause(&awaited, start.elapsed()).map_err(Failure::Line)?;
        line.into_iter().for_each(say);
        thread::sleep(pause);
    }
}

/// For [`wait`]: done if there are no `names`, and otherwise waiting for `what` and them.
pub(crate) fn none_of(
    what: &str,
    names: impl IntoIterator<Item = impl ToString>,
) -> Result<(), String> {
    let mut names = names.into_iter().peekable();
    if names.peek().is_none() { Ok(()) } else { Err(format!("{what}: {}", some_of(names))) }
}

/// Adds `advice` to a failure's line.
pub(crate) fn advised(failure: Failure, advice: &str) -> Failure {
    match failure {
        Failure::Line(line) => Failure::Line(format!("{line}; {advice}")),
        other => other,
    }
}

/// Lets a test hold a debug build at `place`, to kill it exactly there.
pub(crate) fn hold(place: &str) {
    if is_planted(&format!("hold-at-{place}")) {
        say("held");
        thread::sleep(Duration::from_secs(600));
    }
}
