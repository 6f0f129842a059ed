//! Client errors. Each has a kind and a one-line message.

use std::{fmt, io, sync::Arc};

use millrace_base::text::escape_controls;

use crate::wire::ErrorCode;

/// The category of an error.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// A setting, topic name or record is invalid. A retry cannot succeed.
    Invalid,
    /// No broker could be reached; check the address, or try later.
    Unreachable,
    /// The operation timed out. The broker may or may not have applied it.
    TimedOut,
    /// The broker answered with an error code.
    Refused,
    /// The response is malformed, or there is no common API version.
    Protocol,
    /// This client was closed.
    Closed,
}

/// A failure of a client call. Cheap to clone: every record of a failed batch gets one.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ClientError {
    kind: Kind,
    code: ErrorCode,
    is_unsupported_api: bool,
    message: Arc<str>,
}

/// The client's result.
pub type Result<T> = std::result::Result<T, ClientError>;

impl ClientError {
    /// An error of `kind` with one line of text.
    pub fn new(kind: Kind, message: impl Into<String>) -> Self {
        Self::coded(kind, ErrorCode::None, message.into())
    }

    pub(super) fn coded(kind: Kind, code: ErrorCode, message: String) -> Self {
        Self { kind, code, is_unsupported_api: false, message: message.into() }
    }

    pub(super) fn unsupported_api(message: String) -> Self {
        Self { is_unsupported_api: true, ..Self::new(Kind::Protocol, message) }
    }

    /// A failed TLS handshake or SASL exchange, which is not retried. The peer's text is escaped.
    pub(super) fn unauthenticated(message: &str) -> Self {
        let message = escape_controls(message).into_owned();
        Self::coded(Kind::Refused, ErrorCode::SaslAuthenticationFailed, message)
    }

    /// Appends `advice` if this error of an open connection means that the peer closed it.
    pub(super) fn if_dropped(self, advice: &str) -> Self {
        match self.kind {
            Kind::Unreachable => Self::new(self.kind, format!("{self}; {advice}")),
            _ => self,
        }
    }

    /// A bad argument or setting.
    pub fn invalid(message: impl Into<String>) -> Self {
        Self::new(Kind::Invalid, message)
    }

    /// A failed socket operation on the broker at `address`.
    #[must_use]
    pub fn from_io(address: &str, error: &io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::TimedOut | io::ErrorKind::WouldBlock => {
                Self::new(Kind::TimedOut, format!("timed out waiting for {address}"))
            }
            io::ErrorKind::UnexpectedEof => {
                Self::new(Kind::Unreachable, format!("{address} closed the connection"))
            }
            _ => Self::new(Kind::Unreachable, format!("{address}: {error}")),
        }
    }

    /// Returns the same error with `context` as a prefix of its message.
    #[must_use]
    pub fn during(&self, context: &str) -> Self {
        let message = format!("{context}: {}", self.message).into();
        Self { message, ..*self }
    }

    /// Returns the category of the error.
    #[must_use]
    pub fn kind(&self) -> Kind {
        self.kind
    }

    /// Returns the broker's error code, or `ErrorCode::None` if the error did not come from a
    /// response.
    #[must_use]
    pub fn code(&self) -> ErrorCode {
        self.code
    }

    /// Whether the broker lacks the request's API, or has no version of it that this client has.
    #[must_use]
    pub fn is_unsupported_api(&self) -> bool {
        self.is_unsupported_api
    }
}

/// Nobody leads the partition, so nobody can be asked about it; that may pass.
pub(super) fn no_leader(topic: &str, partition: i32) -> ClientError {
    let message = format!("partition {topic}-{partition} currently has no leader");
    ClientError::new(Kind::Unreachable, message)
}

impl fmt::Display for ClientError {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.message)
    }
}

impl std::error::Error for ClientError {}
