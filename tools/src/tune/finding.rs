//! One result of `check`: a current value, the recommended one, and the reason.

use std::io;

use super::tunable::{Change, Tunable};
use crate::json::Json;

/// What a finding asks of the operator.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Status {
    /// The value is as recommended.
    Ok,
    /// `apply` would change the value.
    Change,
    /// The operator should change the value, because `apply` does not.
    Warning,
    /// The value may be right, but only the operator can tell.
    Note,
    /// The value cannot be read or does not exist on this host.
    Unavailable,
}

impl Status {
    /// Its name in text and JSON.
    pub(crate) fn name(self) -> &'static str {
        match self {
            Self::Ok => "ok",
            Self::Change => "change",
            Self::Warning => "warning",
            Self::Note => "note",
            Self::Unavailable => "unavailable",
        }
    }

    /// This status, or [`Status::Ok`] if `is_fine`.
    pub(crate) fn unless(self, is_fine: bool) -> Self {
        if is_fine { Self::Ok } else { self }
    }
}

/// The result of one check for one subject.
#[derive(Debug)]
pub(crate) struct Finding {
    check: &'static str,
    subject: Option<String>,
    status: Status,
    current: String,
    recommended: String,
    reason: &'static str,
    changes: Vec<Change>,
    measurement: Json,
}

impl Finding {
    /// A finding that still needs its current value.
    pub(crate) fn new(
        check: &'static str,
        recommended: impl Into<String>,
        reason: &'static str,
    ) -> Self {
        Self {
            check,
            subject: None,
            status: Status::Unavailable,
            current: String::new(),
            recommended: recommended.into(),
            reason,
            changes: Vec::new(),
            measurement: Json::NULL,
        }
    }

    /// Names the disk, interface or directory that it is about.
    pub(crate) fn about(self, subject: impl Into<String>) -> Self {
        Self { subject: Some(subject.into()), ..self }
    }

    /// Sets the status and the current value.
    pub(crate) fn found(self, status: Status, current: impl Into<String>) -> Self {
        Self { status, current: current.into(), ..self }
    }

    /// Says why `path` gave no value.
    pub(crate) fn unreadable(self, path: &str, error: &io::Error) -> Self {
        let current = match error.kind() {
            io::ErrorKind::NotFound => format!("{path} does not exist on this host"),
            _ => format!("cannot read {path}: {error}"),
        };
        self.found(Status::Unavailable, current)
    }

    /// Sets the current value and what `apply` would write, which may be nothing.
    pub(crate) fn with_changes(self, current: impl Into<String>, changes: Vec<Change>) -> Self {
        let status = Status::Change.unless(changes.is_empty());
        Self { changes, ..self }.found(status, current)
    }

    /// Plans to write the recommended value to `tunable`, unless its `current` value `is_fine`.
    pub(crate) fn tuning(
        self,
        tunable: Tunable,
        current: io::Result<String>,
        is_fine: impl FnOnce(&str) -> bool,
    ) -> Self {
        match current {
            Err(error) => self.unreadable(&tunable.path(), &error),
            Ok(current) if is_fine(&current) => self.found(Status::Ok, current),
            Ok(current) => {
                let change =
                    Change { tunable, from: current.clone(), to: self.recommended.clone() };
                self.with_changes(current, vec![change])
            }
        }
    }

    /// Adds figures for programs.
    pub(crate) fn measured(self, measurement: Json) -> Self {
        Self { measurement, ..self }
    }

    /// The name of its check.
    pub(crate) fn check(&self) -> &'static str {
        self.check
    }

    /// What it asks of the operator.
    pub(crate) fn status(&self) -> Status {
        self.status
    }

    /// What `apply` would write.
    pub(crate) fn changes(&self) -> &[Change] {
        &self.changes
    }

    /// The reason for the recommendation.
    pub(crate) fn reason(&self) -> &'static str {
        self.reason
    }

    /// The check, the subject and both values, in one line.
    pub(crate) fn headline(&self) -> String {
        let subject = self.subject.as_ref().map(|it| format!(" {it}")).unwrap_or_default();
        format!("{}{subject}: {} (recommended: {})", self.check, self.current, self.recommended)
    }

    /// The finding for programs.
    pub(crate) fn to_json(&self) -> Json {
        Json::Object(vec![
            ("check", self.check.into()),
            ("subject", self.subject.as_deref().into()),
            ("status", self.status.name().into()),
            ("current", self.current.as_str().into()),
            ("recommended", self.recommended.as_str().into()),
            ("reason", self.reason.into()),
            ("measurement", self.measurement.clone()),
        ])
    }
}
