//! The keys and values of the topic, as Confluent's registry, Karapace and Redpanda write them.

use serde_json::{Map, Value};

/// The subject whose `CONFIG` record saves the highest ID. No client sees it.
pub(super) const IDS_SUBJECT: &str = "__millrace_ids";

/// The fields of a value.
pub(super) type Fields = Map<String, Value>;

/// The two kinds of settings. Each is global or of one subject.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Setting {
    Config,
    Mode,
}

/// What a record is about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Key {
    Schema(String, i32),
    Setting(Setting, Option<String>),
    /// Soft-deletes the versions of a subject up to the one in the value.
    DeleteSubject(String),
    /// Drops the soft-deleted versions of a subject.
    ClearSubject(String),
    /// A `NOOP`, or the key of a feature that is not served.
    Other,
}

impl Key {
    /// Also returns the offset at which Redpanda expected the record. `None` if it is malformed.
    pub(super) fn parse(bytes: &[u8]) -> Option<(Self, Option<i64>)> {
        let key: Fields = serde_json::from_slice(bytes).ok()?;
        let subject = key.get("subject").and_then(Value::as_str).map(str::to_owned);
        let parsed = match key.get("keytype")?.as_str()? {
            "SCHEMA" => Self::Schema(subject?, number(&key, "version")?),
            "CONFIG" => Self::Setting(Setting::Config, subject),
            "MODE" => Self::Setting(Setting::Mode, subject),
            "DELETE_SUBJECT" => Self::DeleteSubject(subject?),
            "CLEAR_SUBJECT" => Self::ClearSubject(subject?),
            _ => Self::Other,
        };
        Some((parsed, key.get("seq").and_then(Value::as_i64)))
    }

    /// Our spelling, which is Confluent's. Compaction compares bytes, so the order is fixed.
    pub(super) fn encode(&self) -> Vec<u8> {
        let of_subject = |kind: &str, subject: Option<&str>| {
            format!(r#"{{"keytype":"{kind}","subject":{},"magic":0}}"#, Value::from(subject))
        };
        Vec::from(match self {
            Self::Schema(subject, version) => format!(
                r#"{{"keytype":"SCHEMA","subject":{},"version":{version},"magic":1}}"#,
                Value::from(&**subject)
            ),
            Self::Setting(Setting::Config, subject) => of_subject("CONFIG", subject.as_deref()),
            Self::Setting(Setting::Mode, subject) => of_subject("MODE", subject.as_deref()),
            Self::DeleteSubject(subject) => of_subject("DELETE_SUBJECT", Some(subject)),
            Self::ClearSubject(subject) => of_subject("CLEAR_SUBJECT", Some(subject)),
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

/// The context of a subject such as `:.staging:orders-value`, with its colons. It is empty for
/// other subjects. Each context has IDs of its own.
pub(super) fn context_of(subject: &str) -> &str {
    let Some(rest) = subject.strip_prefix(":.") else { return "" };
    match rest.find(':') {
        Some(0) => "",
        Some(end) => &subject[..end + 3],
        None => subject,
    }
}
