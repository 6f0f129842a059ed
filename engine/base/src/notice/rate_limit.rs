//! A limit for log lines about events that clients or failures can cause at any rate.

use std::{fmt, time::Duration};

use super::{Level, has_logger, write};

/// Lets a number of lines of one kind through per period, and counts the rest.
#[derive(Debug)]
pub struct RateLimit {
    /// What the lines are about, in the plural.
    subject: &'static str,
    lines_max: u32,
    period: Duration,
    period_end: Duration,
    written: u32,
    skipped: u64,
}

impl RateLimit {
    /// At most `lines_max` lines about `subject` in each `period`.
    #[must_use]
    pub const fn new(subject: &'static str, lines_max: u32, period: Duration) -> Self {
        Self { subject, lines_max, period, period_end: Duration::ZERO, written: 0, skipped: 0 }
    }

    /// Logs `line` if the limit allows it at `now` on a monotonic clock. Does nothing in a process
    /// without a logger, where the line would block on standard error.
    pub fn log(&mut self, now: Duration, level: Level, line: fmt::Arguments<'_>) {
        if has_logger() {
            self.pass(now, line, |line| write(level, line));
        }
    }

    fn pass(
        &mut self,
        now: Duration,
        line: fmt::Arguments<'_>,
        mut write: impl FnMut(fmt::Arguments<'_>),
    ) {
        let Self { subject, period, skipped, .. } = *self;
        if now >= self.period_end {
            if skipped > 0 {
                write(format_args!("millrace: {skipped} lines about {subject} were skipped"));
            }
            (self.period_end, self.written, self.skipped) = (now + period, 0, 0);
        }
        if self.written < self.lines_max {
            self.written += 1;
            return write(format_args!("millrace: {line}"));
        }
        if self.skipped == 0 {
            write(format_args!("millrace: skipping lines about {subject} for up to {period:?}"));
        }
        self.skipped += 1;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_over_the_limit_are_announced_and_counted() {
        let (mut limit, mut lines) = (RateLimit::new("x", 2, Duration::from_secs(10)), Vec::new());
        for second in [5, 6, 7, 8, 14, 15] {
            let now = Duration::from_secs(second);
            limit.pass(now, format_args!("{second}"), |line| lines.push(line.to_string()));
        }
        let expected = [
            "5",
            "6",
            "skipping lines about x for up to 10s",
            "3 lines about x were skipped",
            "15",
        ];
        assert_eq!(lines, expected.map(|line| format!("millrace: {line}")));
    }
}
