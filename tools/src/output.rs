//! Standard output as commands write it: buffered, with a failed write told apart from a reader
//! that went away.

use std::io::{self, BufWriter, IsTerminal, StdoutLock, Write};

use millrace_engine::text::escape_controls;

use crate::failure::{Failure, Outcome};

/// Buffered standard output.
pub(crate) struct Output {
    inner: BufWriter<StdoutLock<'static>>,
    watched: bool,
}

impl Output {
    /// Locks standard output until dropped.
    pub(crate) fn new() -> Self {
        let stdout = io::stdout().lock();
        let watched = stdout.is_terminal();
        Self { inner: BufWriter::with_capacity(64 << 10, stdout), watched }
    }

    /// Whether it is a terminal, where somebody waits for each line.
    pub(crate) fn is_watched(&self) -> bool {
        self.watched
    }

    /// Writes one line.
    pub(crate) fn line(&mut self, text: &str) -> Outcome {
        self.bytes(text.as_bytes())?;
        self.bytes(b"\n")
    }

    /// Writes one line that holds text from a client or a broker, with control characters escaped.
    pub(crate) fn escaped_line(&mut self, text: &str) -> Outcome {
        self.line(&escape_controls(text))
    }

    /// Writes bytes as they are.
    pub(crate) fn bytes(&mut self, bytes: &[u8]) -> Outcome {
        self.inner.write_all(bytes).map_err(|error| Failure::output(&error))
    }

    /// Hands everything to the reader.
    pub(crate) fn flush(&mut self) -> Outcome {
        self.inner.flush().map_err(|error| Failure::output(&error))
    }
}

/// Prints `lines`, with control characters escaped.
pub(crate) fn print_lines(lines: &[String]) -> Outcome {
    let mut output = Output::new();
    lines.iter().try_for_each(|line| output.escaped_line(line))?;
    output.flush()
}

/// Asks `question`, and fails unless the answer is yes.
pub(crate) fn confirm(question: &str) -> Outcome {
    let mut output = Output::new();
    let asked = output.bytes(format!("{question} [y/N] ").as_bytes()).and_then(|()| output.flush());
    asked.map_err(Failure::before_change)?;
    let mut answer = String::new();
    let is_read = io::stdin().read_line(&mut answer).is_ok();
    if is_read && matches!(answer.trim().to_ascii_lowercase().as_str(), "y" | "yes") {
        return Ok(());
    }
    Err(Failure::line("not confirmed, so nothing was changed; answer y, or pass --yes"))
}
