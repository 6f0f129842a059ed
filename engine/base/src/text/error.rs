//! Why a text file cannot be used.

use std::{fmt, io, path::Path};

use super::escape_controls;

/// A file that cannot be read as text. It is displayed as `FILE:LINE: cause`, without the parts
/// that are unknown.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TextError {
    file: Option<String>,
    line: Option<usize>,
    cause: String,
    io_kind: Option<io::ErrorKind>,
}

impl TextError {
    pub(super) fn new(line: Option<usize>, cause: impl Into<String>) -> Self {
        Self { file: None, line, cause: cause.into(), io_kind: None }
    }

    pub(super) fn unreadable(error: &io::Error) -> Self {
        Self { io_kind: Some(error.kind()), ..Self::new(None, error.to_string()) }
    }

    pub(super) fn in_file(self, path: &Path) -> Self {
        Self { file: Some(escape_controls(&path.to_string_lossy()).into_owned()), ..self }
    }

    /// The line at fault, from 1, unless the error is about the whole file.
    #[must_use]
    pub fn line(&self) -> Option<usize> {
        self.line
    }

    /// What is wrong, without the file and the line.
    #[must_use]
    pub fn cause(&self) -> &str {
        &self.cause
    }

    /// The system's error if the file could not be read, and `None` if its content is at fault.
    #[must_use]
    pub fn io_kind(&self) -> Option<io::ErrorKind> {
        self.io_kind
    }
}

impl fmt::Display for TextError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match (&self.file, self.line) {
            (Some(file), Some(line)) => write!(out, "{file}:{line}: ")?,
            (Some(file), None) => write!(out, "{file}: ")?,
            (None, Some(line)) => write!(out, "line {line}: ")?,
            (None, None) => {}
        }
        out.write_str(&self.cause)
    }
}

impl std::error::Error for TextError {}
