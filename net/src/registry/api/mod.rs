//! Decides each request of Confluent's API on the state that has been read. It does no I/O.

mod compatibility;
mod delete;
mod find;
mod read;
mod register;
mod settings;

use std::collections::BTreeSet;

use serde_json::{Value, json};

pub(super) use self::compatibility::level_of;
use super::{
    caller::Caller,
    error::{Error, INVALID_SUBJECT, INVALID_VERSION, VERSION_NOT_FOUND},
    jobs::{Evidence, Stop},
    record::{IDS_SUBJECT, Record, Setting, context_of},
    request::Request,
    schema::TYPES,
    store::{Store, Version},
};
use crate::limits::SUBJECT_BYTES;

/// The response, which is sent once its records are committed.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) body: String,
    pub(super) records: Vec<Record>,
    /// The highest version that it deletes.
    pub(super) deletes: Option<i32>,
}

impl Answer {
    fn after(records: Vec<Record>, body: &Value) -> Self {
        Self { body: body.to_string(), records, deletes: None }
    }
}

impl From<Value> for Answer {
    fn from(body: Value) -> Self {
        Self::after(Vec::new(), &body)
    }
}

pub(super) type Decision = Result<Answer, Stop>;

/// The topic may have lost records for which the IDs have not jumped yet.
#[derive(Clone, Debug)]
pub(super) struct Gap {
    pub(super) loss: super::store::Loss,
    /// The IDs to skip.
    pub(super) ids: i32,
}

/// All that a decision depends on.
pub(super) struct Call<'a> {
    pub(super) store: &'a Store,
    pub(super) gap: Option<Gap>,
    /// The memory beyond which nothing more is registered.
    pub(super) bytes_max: u64,
    pub(super) caller: &'a Caller,
    pub(super) request: &'a Request,
    pub(super) evidence: &'a Evidence,
    /// The highest version that an attempt with an unknown outcome has deleted. Another attempt
    /// must not choose other versions.
    pub(super) deleted: Option<i32>,
}

/// Whether the node must read the topic before it decides `request`. A known ID never changes its
/// schema, and an unknown path has none.
pub(super) fn needs_latest(request: &Request) -> bool {
    match Vec::from_iter(request.path.iter().map(String::as_str))[..] {
        ["schemas", "ids" | "guids", _] | ["schemas", "ids", _, "schema"] => false,
        ["schemas", "types"] => false,
        ["subjects" | "schemas" | "compatibility" | "config" | "mode" | "contexts", ..] => true,
        _ => false,
    }
}

impl Call<'_> {
    pub(super) fn decide(&self) -> Decision {
        let path = Vec::from_iter(self.request.path.iter().map(String::as_str));
        match (self.request.method.as_str(), &path[..]) {
            ("GET", []) => Ok(json!({}).into()),
            ("GET", ["contexts"]) => Ok(self.contexts().into()),
            ("GET", ["subjects"]) => Ok(self.list_subjects().into()),
            (method, ["subjects", subject, rest @ ..]) => {
                self.of_subject(method, checked(subject)?, rest)
            }
            ("GET", ["schemas"]) => self.list_schemas(),
            ("GET", ["schemas", "types"]) => Ok(json!(TYPES).into()),
            ("GET", ["schemas", "guids", guid]) => self.schema_by_guid(guid),
            ("GET", ["schemas", "ids", id]) => self.schema_by_id(id),
            ("GET", ["schemas", "ids", id, "schema"]) => self.text_by_id(id),
            ("GET", ["schemas", "ids", id, "subjects"]) => self.subjects_of_id(id),
            ("GET", ["schemas", "ids", id, "versions"]) => self.versions_of_id(id),
            ("POST", ["compatibility", "subjects", subject, "versions", version @ ..])
                if version.len() <= 1 =>
            {
                self.test_compatibility(checked(subject)?, version.first().copied())
            }
            (method, [name @ ("config" | "mode"), subject @ ..]) if subject.len() <= 1 => {
                let setting = if *name == "mode" { Setting::Mode } else { Setting::Config };
                let subject = subject.first().map(|it| checked(it)).transpose()?;
                match method {
                    "GET" => self.get_setting(setting, subject),
                    "PUT" => self.put_setting(setting, subject),
                    "DELETE" => self.delete_setting(setting, subject),
                    _ => Err(Error::new(405, "HTTP 405 Method Not Allowed").into()),
                }
            }
            _ => Err(unknown_path()),
        }
    }

    fn of_subject(&self, method: &str, subject: &str, path: &[&str]) -> Decision {
        match (method, path) {
            ("POST", []) => self.look_up(subject),
            ("DELETE", []) => self.delete_subject(subject),
            ("GET", ["metadata"]) => self.latest_with_metadata(subject),
            ("GET", ["versions"]) => self.list_versions(subject),
            ("POST", ["versions"]) => self.register(subject),
            ("GET", ["versions", version]) => self.get_version(subject, version),
            ("DELETE", ["versions", version]) => self.delete_version(subject, version),
            ("GET", ["versions", version, "schema"]) => self.text_of_version(subject, version),
            ("GET", ["versions", version, "referencedby"]) => self.referenced_by(subject, version),
            _ => Err(unknown_path()),
        }
    }

    fn contexts(&self) -> Value {
        let subjects = self.store.subjects().map(|it| it.0).filter(|it| self.caller.sees(it));
        let named = subjects.map(|it| context_of(it).trim_matches(':')).filter(|it| !it.is_empty());
        self.request.page(BTreeSet::from_iter(named.chain(["."])).into_iter()).collect()
    }

    /// The versions of a subject, oldest first.
    fn versions(
        &self,
        subject: &str,
        with_deleted: bool,
    ) -> impl DoubleEndedIterator<Item = (i32, &Version)> + use<'_> {
        let all = self.store.versions(subject).iter().map(|(number, it)| (*number, it));
        all.filter(move |it| with_deleted || !it.1.is_deleted)
    }

    /// The version that a path names by its number, or as `latest` or -1.
    fn named_version(
        &self,
        subject: &str,
        text: &str,
        with_deleted: bool,
    ) -> Result<(i32, &Version), Error> {
        let wanted = parse_version(text)?;
        let latest = self.versions(subject, with_deleted).next_back();
        let latest = latest.ok_or_else(|| Error::no_subject(subject))?;
        let Some(wanted) = wanted else { return Ok(latest) };
        let found = self.store.versions(subject).get(&wanted);
        let found = found.filter(|it| with_deleted || !it.is_deleted).map(|it| (wanted, it));
        found.ok_or_else(|| Error::new(VERSION_NOT_FOUND, format!("Version {wanted} not found.")))
    }
}

/// `None` for the latest.
fn parse_version(text: &str) -> Result<Option<i32>, Error> {
    match text.parse() {
        Ok(-1) => Ok(None),
        Ok(number @ 1..) => Ok(Some(number)),
        _ if text.eq_ignore_ascii_case("latest") => Ok(None),
        _ => Err(Error::new(
            INVALID_VERSION,
            format!("'{text}' is not a version. Use a number from 1 to 2147483647, or latest."),
        )),
    }
}

/// The subject without the prefix of the default context.
fn checked(subject: &str) -> Result<&str, Error> {
    let subject = subject.strip_prefix(":.:").unwrap_or(subject);
    let is_reserved = ["", IDS_SUBJECT, "__GLOBAL", "__EMPTY"].contains(&subject);
    if is_reserved || subject.len() > SUBJECT_BYTES || subject.contains(char::is_control) {
        let message = format!(
            "{subject:.100?} is not a valid subject. A name has up to {SUBJECT_BYTES} bytes and no \
             control characters, and is not reserved."
        );
        return Err(Error::new(INVALID_SUBJECT, message));
    }
    Ok(subject)
}

/// Serializers ask for `/associations` first, and go on after exactly this.
fn unknown_path() -> Stop {
    Error::new(404, "HTTP 404 Not Found").into()
}
