//! The keys and values of the topic, as Confluent's registry, Karapace and Redpanda write them.

use serde_json::{Map, Value};

use super::{
    keys::KeyId,
    subject::{GLOBAL, context_label, context_named, normalized},
};

/// The fields of a value.
pub(super) type Fields = Map<String, Value>;

/// The two kinds of settings. Each belongs to a scope: a subject or a context.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Setting {
    Config,
    Mode,
}

/// What a record is about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    Schema(String, i32),
    Setting(Setting, String),
    /// Soft-deletes the versions of a subject up to the one in the value.
    DeleteSubject(String),
    /// Drops the soft-deleted versions in a scope.
    ClearSubject(String),
    /// Lists a context, also while it has no subjects.
    Context(String),
    /// A key of encrypted fields.
    Encryption(KeyId),
    /// A `NOOP`, or the key of a feature that is not served.
    Other,
}

impl Key {
    /// Also returns the offset at which Redpanda expected the record. `None` if it is malformed.
    pub(super) fn parse(bytes: &[u8]) -> Option<(Self, Option<i64>)> {
        let key: Fields = serde_json::from_slice(bytes).ok()?;
        if let Some(id) = KeyId::parse(&key) {
            return Some((Self::Encryption(id), None));
        }
        let text = |name| key.get(name).and_then(Value::as_str);
        // Confluent leaves out a subject that is empty.
        let subject = text("subject").unwrap_or_default();
        let parsed = match text("keytype")? {
            "SCHEMA" => Self::Schema(subject.to_owned(), number(&key, "version")?),
            "CONFIG" => Self::Setting(Setting::Config, normalized(subject)),
            "MODE" => Self::Setting(Setting::Mode, normalized(subject)),
            "DELETE_SUBJECT" => Self::DeleteSubject(subject.to_owned()),
            "CLEAR_SUBJECT" => Self::ClearSubject(normalized(text("subject").unwrap_or(GLOBAL))),
            "CONTEXT" => Self::Context(context_named(text("context")?)?),
            _ => Self::Other,
        };
        Some((parsed, key.get("seq").and_then(Value::as_i64)))
    }

    /// Our spelling, which is Confluent's. Compaction compares bytes, so the order is fixed.
    pub(super) fn encode(&self) -> Vec<u8> {
        let of_subject = |kind: &str, subject: &str| {
            let subject = Some(subject).filter(|it| !it.is_empty());
            format!(r#"{{"keytype":"{kind}","subject":{},"magic":0}}"#, Value::from(subject))
        };
        Vec::from(match self {
            Self::Schema(subject, version) => format!(
                r#"{{"keytype":"SCHEMA","subject":{},"version":{version},"magic":1}}"#,
                Value::from(&**subject)
            ),
            Self::Setting(Setting::Config, subject) => of_subject("CONFIG", subject),
            Self::Setting(Setting::Mode, subject) => of_subject("MODE", subject),
            Self::DeleteSubject(subject) => of_subject("DELETE_SUBJECT", subject),
            Self::ClearSubject(subject) => of_subject("CLEAR_SUBJECT", subject),
            Self::Context(context) => format!(
                r#"{{"keytype":"CONTEXT","tenant":"default","context":{},"magic":0}}"#,
                Value::from(context_label(context))
            ),
            Self::Encryption(id) => id.encode(),
            Self::Other => r#"{"keytype":"NOOP","magic":0}"#.to_owned(),
        })
    }

    pub(super) fn with(&self, value: &Value) -> Record {
        Record { key: self.encode(), value: Some(value.to_string().into()) }
    }
}

/// A record to append.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Record {
    pub(super) key: Vec<u8>,
    /// `None` for a tombstone.
    pub(super) value: Option<Vec<u8>>,
}

/// A field that is a 32-bit integer.
pub(super) fn number(fields: &Fields, name: &str) -> Option<i32> {
    fields.get(name)?.as_i64()?.try_into().ok()
}
