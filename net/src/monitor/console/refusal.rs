//! Why a request of the console has no answer, as an HTTP status and a line that the page shows.

use crate::{
    admin::{Response, Status},
    client::error::ClientError,
};

pub(super) type Result<T> = std::result::Result<T, Refusal>;

#[derive(Debug)]
pub(super) struct Refusal {
    status: Status,
    line: String,
}

impl Refusal {
    pub(super) fn new(status: Status, line: impl Into<String>) -> Self {
        Self { status, line: line.into() }
    }

    pub(super) fn with_status(self, status: Status) -> Self {
        Self { status, ..self }
    }

    pub(super) fn invalid(line: impl Into<String>) -> Self {
        Self { status: Status::BAD_REQUEST, line: line.into() }
    }

    pub(super) fn forbidden(line: impl Into<String>) -> Self {
        Self { status: Status::FORBIDDEN, line: line.into() }
    }

    pub(super) fn not_found(line: impl Into<String>) -> Self {
        Self { status: Status::NOT_FOUND, line: line.into() }
    }

    /// A later request may succeed.
    pub(super) fn unavailable(line: impl Into<String>) -> Self {
        Self { status: Status::SERVICE_UNAVAILABLE, line: line.into() }
    }
}

impl From<ClientError> for Refusal {
    fn from(error: ClientError) -> Self {
        Self::unavailable(explain(&error))
    }
}

impl From<Refusal> for Response {
    fn from(refusal: Refusal) -> Self {
        Self::line(refusal.status, &refusal.line)
    }
}

/// A failed call of this node's own client. Its permissions are not those of the page's user.
pub(super) fn explain(error: &ClientError) -> String {
    match error.is_authorization_failure() {
        true => format!("this node's own user lacks a permission: {error}"),
        false => error.to_string(),
    }
}
