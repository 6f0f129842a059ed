//! How a command fails: one line for the operator and an exit code.

use std::{fmt, io, process::ExitCode};

use millrace_net::client::error::ClientError;

/// The end of a command that did not do what it was asked.
#[derive(Debug)]
pub(crate) enum Failure {
    /// What went wrong and what to do, in one line; exit code 1.
    Line(String),
    /// As [`Failure::Line`], with an exit code of its own.
    Coded(String, u8),
    /// As [`Failure::Line`], for a result with gaps. Kafka's scripts exit with 0.
    Incomplete(String),
    /// Whoever read our output has gone; nobody wants a word about it.
    ReaderGone,
}

/// What a command ends with.
pub(crate) type Outcome<T = ()> = Result<T, Failure>;

impl Failure {
    /// A failure with one line.
    pub(crate) fn line(message: impl Into<String>) -> Self {
        Self::Line(message.into())
    }

    /// The failure of output that precedes a change. A reader that has gone is then no success.
    pub(crate) fn before_change(self) -> Self {
        match self {
            Self::ReaderGone => Self::line("standard output was closed; nothing was changed"),
            other => other,
        }
    }

    /// A failed write of output.
    pub(crate) fn output(error: &io::Error) -> Self {
        if error.kind() == io::ErrorKind::BrokenPipe {
            return Self::ReaderGone;
        }
        Self::Line(format!("cannot write to standard output: {error}"))
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Line(message) | Self::Coded(message, _) | Self::Incomplete(message) => {
                out.write_str(message)
            }
            Self::ReaderGone => out.write_str("standard output is closed"),
        }
    }
}

impl From<ClientError> for Failure {
    fn from(error: ClientError) -> Self {
        Self::Line(error.to_string())
    }
}

impl From<millrace_engine::error::Error> for Failure {
    fn from(error: millrace_engine::error::Error) -> Self {
        Self::Line(error.to_string())
    }
}

/// Says what went wrong, if anything, and makes the process's exit code.
pub(crate) fn exit_code(outcome: Outcome) -> ExitCode {
    match outcome {
        Ok(()) | Err(Failure::ReaderGone) => ExitCode::SUCCESS,
        Err(Failure::Line(message) | Failure::Incomplete(message)) => {
            millrace_engine::notice!(error: "millrace: {message}");
            ExitCode::FAILURE
        }
        Err(Failure::Coded(message, code)) => {
            millrace_engine::notice!(error: "millrace: {message}");
            ExitCode::from(code)
        }
    }
}
