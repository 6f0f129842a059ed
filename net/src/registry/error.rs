//! Why a request is refused, with the codes of Confluent's registry.

use millrace_engine::acl::Operation;
use serde_json::json;

use crate::handler::TopicFailure;

pub(super) const SUBJECT_NOT_FOUND: u32 = 40401;
pub(super) const VERSION_NOT_FOUND: u32 = 40402;
pub(super) const SCHEMA_NOT_FOUND: u32 = 40403;
pub(super) const SUBJECT_IS_DELETED: u32 = 40404;
pub(super) const SUBJECT_IS_NOT_DELETED: u32 = 40405;
pub(super) const VERSION_IS_DELETED: u32 = 40406;
pub(super) const VERSION_IS_NOT_DELETED: u32 = 40407;
pub(super) const NO_SUBJECT_CONFIG: u32 = 40408;
pub(super) const NO_SUBJECT_MODE: u32 = 40409;
pub(super) const INCOMPATIBLE: u32 = 409;
pub(super) const INVALID_SCHEMA: u32 = 42201;
pub(super) const INVALID_VERSION: u32 = 42202;
pub(super) const INVALID_LEVEL: u32 = 42203;
pub(super) const INVALID_MODE: u32 = 42204;
pub(super) const NOT_PERMITTED: u32 = 42205;
pub(super) const IS_REFERENCED: u32 = 42206;
pub(super) const INVALID_SUBJECT: u32 = 42208;
pub(super) const SCHEMA_TOO_LARGE: u32 = 42209;
pub(super) const INVALID_RULES: u32 = 42210;
pub(super) const CONTEXT_NOT_EMPTY: u32 = 42211;
pub(super) const KEY_NOT_FOUND: u32 = 40470;
pub(super) const KEY_IS_NOT_DELETED: u32 = 40471;
pub(super) const KEK_IS_DELETED: u32 = 40472;
pub(super) const KEY_EXISTS: u32 = 40971;
pub(super) const TOO_MANY_KEYS: u32 = 40972;
pub(super) const INVALID_KEY: u32 = 42271;
pub(super) const KEY_IS_REFERENCED: u32 = 42272;
const DENIED: u32 = 40301;
const UNAVAILABLE: u32 = 50301;

/// The longest message, in characters. It may quote a schema.
const MESSAGE_CHARS: usize = 4_000;

pub(super) type Result<T> = std::result::Result<T, Error>;

#[derive(Clone, Debug)]
pub(crate) struct Error {
    /// Its first three digits are the HTTP status.
    code: u32,
    message: String,
    /// Whether a record that this node has not read could change the answer (rule 4).
    may_be_stale: bool,
    /// The operation and the resource, for the audit log.
    denial: Option<(Operation, String)>,
}

impl Error {
    pub(super) fn new(code: u32, message: impl Into<String>) -> Self {
        let mut message = message.into();
        if let Some((end, _)) = message.char_indices().nth(MESSAGE_CHARS) {
            message.replace_range(end.., "…");
        }
        let may_be_stale = (SUBJECT_NOT_FOUND..=SCHEMA_NOT_FOUND).contains(&code);
        Self { code, message, may_be_stale, denial: None }
    }

    /// Clients retry it.
    pub(super) fn unavailable(message: impl Into<String>) -> Self {
        Self::new(UNAVAILABLE, message)
    }

    pub(super) fn denied(user: &str, operation: Operation, resource: String) -> Self {
        let message = format!(
            "User:{user} lacks the {} permission on {resource}. An administrator can change the \
             ACLs with `millrace acls`.",
            operation.name()
        );
        Self { denial: Some((operation, resource)), ..Self::new(DENIED, message) }
    }

    pub(super) fn no_subject(subject: &str) -> Self {
        Self::new(SUBJECT_NOT_FOUND, format!("Subject '{subject}' not found."))
    }

    /// The same refusal, which is only given after a look at the whole topic.
    pub(super) fn unless_stale(self) -> Self {
        Self { may_be_stale: true, ..self }
    }

    /// A missing reference does not count, because another look at the topic may find it.
    pub(super) fn is_invalid_schema(&self) -> bool {
        self.code == INVALID_SCHEMA && !self.may_be_stale
    }

    pub(super) fn may_be_stale(&self) -> bool {
        self.may_be_stale
    }

    pub(super) fn denial(&self) -> Option<&(Operation, String)> {
        self.denial.as_ref()
    }

    pub(super) fn code(&self) -> u32 {
        self.code
    }

    pub(crate) fn status(&self) -> u16 {
        let status = if self.code < 1_000 { self.code } else { self.code / 100 };
        u16::try_from(status).unwrap_or(500)
    }

    pub(crate) fn message(&self) -> &str {
        &self.message
    }

    pub(super) fn body(&self) -> String {
        json!({ "error_code": self.code, "message": self.message }).to_string()
    }
}

impl From<TopicFailure> for Error {
    fn from(failure: TopicFailure) -> Self {
        match failure {
            TopicFailure::Conflict => Self::unavailable("Other changes keep coming first."),
            TopicFailure::Transient(why) | TopicFailure::Blocked(why) => Self::unavailable(why),
            TopicFailure::Refused(why) => Self::new(NOT_PERMITTED, why),
        }
    }
}
