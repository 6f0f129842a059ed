//! Log lines for the operator, filtered by a level that can change at run time.
//!
//! Lines go to the logger that the process has installed for the `log` crate, under [`TARGET`].
//! `millrace serve` installs one that adds a timestamp and a level and never blocks. In a process
//! without a logger, such as a command-line tool, lines go unchanged to standard error.
//!
//! A failed write loses the line and nothing else, whereas `eprintln!` would panic. Standard error
//! does fail in practice: a log collector restarts, or the disk behind it is full.
//!
//! Like the level of Kafka's root logger, the level is per process and is not persisted.

mod rate_limit;

use std::{
    fmt,
    io::{self, Write},
    sync::atomic::{AtomicU8, AtomicU64, Ordering},
};

pub use self::rate_limit::RateLimit;

/// The target of Millrace's records in the `log` crate.
pub const TARGET: &str = "millrace";

/// The severity of a line, under the log4j names that Kafka's tools use.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Level {
    /// No line has this level. Setting it shows all lines.
    Trace,
    /// The same as [`Level::Trace`].
    Debug,
    /// Normal operation: startup, shutdown, the end of a problem.
    Info,
    /// A problem that an operator may have to look at.
    Warn,
    /// Data is unavailable or lost.
    Error,
    /// No line has this level. Setting it silences the broker.
    Fatal,
}

impl Level {
    /// All of them, ascending.
    pub const ALL: [Self; 6] =
        [Self::Trace, Self::Debug, Self::Info, Self::Warn, Self::Error, Self::Fatal];

    /// Its name in capitals.
    #[must_use]
    pub const fn name(self) -> &'static str {
        match self {
            Self::Trace => "TRACE",
            Self::Debug => "DEBUG",
            Self::Info => "INFO",
            Self::Warn => "WARN",
            Self::Error => "ERROR",
            Self::Fatal => "FATAL",
        }
    }

    /// The closest level of the `log` crate, which has no `FATAL`.
    const fn in_facade(self) -> log_facade::Level {
        match self {
            Self::Trace => log_facade::Level::Trace,
            Self::Debug => log_facade::Level::Debug,
            Self::Info => log_facade::Level::Info,
            Self::Warn => log_facade::Level::Warn,
            Self::Error | Self::Fatal => log_facade::Level::Error,
        }
    }
}

static LEAST: AtomicU8 = AtomicU8::new(Level::Info as u8);
static DROPPED: AtomicU64 = AtomicU64::new(0);

/// The lowest level whose lines are written.
#[must_use]
pub fn level() -> Level {
    let least = usize::from(LEAST.load(Ordering::Relaxed));
    Level::ALL.get(least).copied().unwrap_or(Level::Info)
}

/// Stops lines below `least` from being written.
pub fn set_level(least: Level) {
    LEAST.store(least as u8, Ordering::Relaxed);
}

/// Waits until the logger has written the lines that it has queued. Call it before the process
/// exits. The logger of `millrace serve` gives up after a few seconds.
pub fn flush() {
    log_facade::logger().flush();
}

/// Records that the logger has dropped one line, for [`dropped_lines`].
pub fn count_dropped_line() {
    DROPPED.fetch_add(1, Ordering::Relaxed);
}

/// The number of lines that the logger has dropped since the process started.
#[must_use]
pub fn dropped_lines() -> u64 {
    DROPPED.load(Ordering::Relaxed)
}

/// Logs one line, formatted as by [`format!`]. It is a warning unless `info:` or `error:` comes
/// first.
#[macro_export]
macro_rules! notice {
    (info: $($argument:tt)*) => {
        $crate::notice::write($crate::notice::Level::Info, format_args!($($argument)*))
    };
    (error: $($argument:tt)*) => {
        $crate::notice::write($crate::notice::Level::Error, format_args!($($argument)*))
    };
    ($($argument:tt)*) => {
        $crate::notice::write($crate::notice::Level::Warn, format_args!($($argument)*))
    };
}

/// See [`crate::notice!`].
pub fn write(level: Level, line: fmt::Arguments<'_>) {
    #[cfg(any(test, feature = "fake-io"))]
    TOLD.with_borrow_mut(|told| told.extend((told.len() < 1_000).then(|| line.to_string())));
    #[cfg(any(test, feature = "fake-io"))]
    if HUSHED.get() {
        return;
    }
    if !has_logger() {
        write_to(&mut io::stderr().lock(), level, line);
    } else if level >= self::level() {
        log_facade::log!(target: TARGET, level.in_facade(), "{line}");
    }
}

/// The facade stays switched off until a logger is installed.
fn has_logger() -> bool {
    log_facade::max_level() != log_facade::LevelFilter::Off
}

#[cfg(any(test, feature = "fake-io"))]
thread_local! {
    /// The first lines of this thread, whatever the level.
    pub static TOLD: std::cell::RefCell<Vec<String>> = std::cell::RefCell::default();
    /// Whether they go nowhere else: a test that has thousands of faults would bury all others.
    pub static HUSHED: std::cell::Cell<bool> = const { std::cell::Cell::new(false) };
}

fn write_to(out: &mut impl Write, of: Level, line: fmt::Arguments<'_>) {
    if of >= level() {
        let _lost = writeln!(out, "{line}");
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_below_the_level_are_not_written() {
        let written = |least| {
            set_level(least);
            assert_eq!(level(), least);
            let mut out = Vec::new();
            for level in [Level::Info, Level::Warn, Level::Error] {
                write_to(&mut out, level, format_args!("{}", level.name()));
            }
            set_level(Level::Info);
            String::from_utf8(out).expect("text")
        };
        assert_eq!(written(Level::Trace), "INFO\nWARN\nERROR\n");
        assert_eq!(written(Level::Info), "INFO\nWARN\nERROR\n");
        assert_eq!(written(Level::Warn), "WARN\nERROR\n");
        assert_eq!(written(Level::Error), "ERROR\n");
        assert_eq!(written(Level::Fatal), "");
    }
}
