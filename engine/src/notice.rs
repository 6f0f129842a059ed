//! Lines for the operator, on standard error, down to a level that can be set at run time.
//!
//! Nobody may read it any more: a log collector restarts, a pipe closes, the disk behind it is
//! full. What cannot be written is lost, and the broker goes on; the standard macro would end it.
//!
//! The level is the process's, and no file keeps it, as that of Kafka's root logger.

use std::{
    fmt,
    io::{self, Write},
    sync::atomic::{AtomicU8, Ordering},
};

/// How much a line matters, under log4j's names, which Kafka's tools know.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
#[repr(u8)]
pub enum Level {
    /// Nothing is of this level; setting it shows all there is.
    Trace,
    /// As [`Level::Trace`].
    Debug,
    /// What goes as it should: a start, a stop, what is well again.
    Info,
    /// What somebody may have to look at.
    Warn,
    /// What is not served, or lost.
    Error,
    /// Nothing is of this level; setting it keeps the broker silent.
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
}

static LEAST: AtomicU8 = AtomicU8::new(Level::Info as u8);

/// The least level whose lines are written.
#[must_use]
pub fn level() -> Level {
    let least = usize::from(LEAST.load(Ordering::Relaxed));
    Level::ALL.get(least).copied().unwrap_or(Level::Info)
}

/// From here on lines below `least` are not written.
pub fn set_level(least: Level) {
    LEAST.store(least as u8, Ordering::Relaxed);
}

/// Writes one line to standard error, formatted as by [`format!`]; lost where that fails. It is a
/// warning unless `info:` or `error:` comes first.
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
    #[cfg(test)]
    TOLD.with_borrow_mut(|told| told.push(line.to_string()));
    #[cfg(test)]
    if HUSHED.get() {
        return;
    }
    write_to(&mut io::stderr().lock(), level, line);
}

#[cfg(test)]
thread_local! {
    /// The lines of this thread, whatever the level.
    pub(crate) static TOLD: std::cell::RefCell<Vec<String>> = std::cell::RefCell::default();
    /// Whether they go nowhere else: a test that has thousands of faults would bury all others.
    pub(crate) static HUSHED: std::cell::Cell<bool> = const { std::cell::Cell::new(false) };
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
