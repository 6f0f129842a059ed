//! The logger of `millrace serve`: a backend for the `log` crate that never blocks its callers.
//!
//! The calling thread formats a line (`format`) and puts it into a bounded queue (`queue`). One
//! thread writes the queue to standard error. If standard error is stuck, lines are dropped and
//! counted, and the broker keeps serving.
//!
//! Before the broker's logger starts, and in all other commands, a line goes straight to standard
//! error. Control characters are always escaped.
//!
//! The queue must be flushed before the process ends: `main` and the signal handler call
//! [`notice::flush`], and a panic flushes before it aborts.

mod format;
mod queue;
#[cfg(test)]
mod tests;

use std::{
    backtrace::{Backtrace, BacktraceStatus},
    io::{self, Write},
    panic::{self, PanicHookInfo},
    sync::{
        OnceLock,
        atomic::{AtomicBool, Ordering},
    },
    thread,
    time::{Duration, SystemTime},
};

use log_facade::{Level, LevelFilter, Log, Metadata, Record};
use millrace_engine::{notice, text::escape_controls};

pub(crate) use format::Format;
use queue::Queue;

/// The most memory that queued lines may take: several thousand lines.
const QUEUE_BYTES: usize = 1 << 20;

/// How long an exit or a panic waits for a stuck standard error.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

static LOGGER: OnceLock<Logger> = OnceLock::new();

/// Sends this process's lines to standard error, or to the broker's logger once it has started.
pub(crate) fn install() {
    if log_facade::set_logger(&Router).is_ok() {
        // `notice` filters by the run-time level. It writes directly until this call.
        log_facade::set_max_level(LevelFilter::Trace);
    }
}

struct Router;

impl Log for Router {
    fn enabled(&self, metadata: &Metadata<'_>) -> bool {
        metadata.target() == notice::TARGET
    }

    fn log(&self, record: &Record<'_>) {
        if !self.enabled(record.metadata()) {
            return;
        }
        let message = record.args().to_string();
        match LOGGER.get() {
            Some(logger) => logger.log(record.level(), &message),
            None => {
                let _lost = io::stderr().write_all(plain_line(&message).as_bytes());
            }
        }
    }

    fn flush(&self) {
        if let Some(logger) = LOGGER.get() {
            logger.flush();
        }
    }
}

/// A line without a timestamp and a level.
fn plain_line(message: &str) -> String {
    format!("{}\n", escape_controls(message))
}

struct Logger {
    format: Format,
    queue: Queue,
    has_startup_failed: AtomicBool,
    is_exiting: AtomicBool,
}

/// The logger of this process.
#[derive(Clone, Copy)]
pub(crate) struct Logging(&'static Logger);

impl Logging {
    /// Starts the writer thread, and sends all log lines and panic messages through it.
    ///
    /// # Errors
    /// The thread cannot be started, or the process already has a logger.
    pub(crate) fn start(format: Format) -> io::Result<Self> {
        let logger = Logger {
            format,
            queue: Queue::new(QUEUE_BYTES),
            has_startup_failed: AtomicBool::new(false),
            is_exiting: AtomicBool::new(false),
        };
        if LOGGER.get().is_some() {
            return Err(io::Error::other("the process already has a logger"));
        }
        // The thread comes first, so that no line is queued that nobody writes.
        thread::Builder::new().name("log-writer".into()).spawn(|| LOGGER.wait().write_forever())?;
        let logger = LOGGER.get_or_init(|| logger);
        install();
        panic::set_hook(Box::new(|panic| logger.log_panic(panic)));
        Ok(Self(logger))
    }

    /// Writes a line that scripts may wait for. It is never filtered or dropped. In the text format
    /// it has no timestamp and no level.
    pub(crate) fn announce(self, line: &str) {
        self.0.queue.push_always(match self.0.format {
            Format::Text => format!("{line}\n"),
            Format::Json => self.0.line(Level::Info, line),
        });
    }

    /// Queues all further lines even if the queue is full, so that the reason for the exit is kept.
    pub(crate) fn exiting(self) {
        self.0.is_exiting.store(true, Ordering::Relaxed);
    }

    /// Writes all further lines without a timestamp, so that the reason for a failed startup looks
    /// like the error of any other command.
    pub(crate) fn startup_failed(self) {
        self.0.has_startup_failed.store(true, Ordering::Relaxed);
    }
}

impl Logger {
    fn line(&self, level: Level, message: &str) -> String {
        self.format.line(SystemTime::now(), level, message)
    }

    fn write_forever(&self) -> ! {
        let report = |count| {
            let text = format!("dropped {count} log line(s) that standard error did not accept");
            self.line(Level::Warn, &text)
        };
        loop {
            self.queue.write_next(&mut io::stderr(), report);
        }
    }

    /// Replaces the standard hook, which would overtake queued lines and would block forever on a
    /// stuck standard error. A release build aborts as soon as this returns.
    fn log_panic(&self, panic: &PanicHookInfo<'_>) {
        let thread = thread::current();
        let name = thread.name().unwrap_or("unnamed");
        let place = panic.location().map(|at| format!(" at {at}")).unwrap_or_default();
        let reason = panic.payload_as_str().unwrap_or("no message");
        let mut lines =
            self.line(Level::Error, &format!("thread '{name}' panicked{place}: {reason}"));
        let backtrace = Backtrace::capture();
        if backtrace.status() == BacktraceStatus::Captured {
            lines.extend(backtrace.to_string().lines().map(|it| self.line(Level::Error, it)));
        }
        self.queue.push_always(lines);
        self.flush();
    }

    fn log(&self, level: Level, message: &str) {
        if self.has_startup_failed.load(Ordering::Relaxed) {
            self.queue.push_always(plain_line(message));
        } else {
            // The prefix names the program in a tool's output. A log line does not need it.
            let message = message.strip_prefix("millrace: ").unwrap_or(message);
            let line = self.line(level, message);
            if self.is_exiting.load(Ordering::Relaxed) {
                self.queue.push_always(line);
            } else {
                self.queue.push(line);
            }
        }
        // A destructor that logs during unwinding may abort next.
        if thread::panicking() {
            self.flush();
        }
    }

    fn flush(&self) {
        self.queue.flush(FLUSH_TIMEOUT);
    }
}
