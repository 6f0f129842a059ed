//! Decides each request of Confluent's API on the state that has been read. It does no I/O.

mod compatibility;
mod contexts;
mod delete;
mod find;
mod import;
mod keys;
mod modes;
mod read;
mod register;
mod settings;

use millrace_engine::{
    meta::{REGISTRY_LEVEL, REGISTRY_RULES_LEVEL},
    shard::schema_log::{OTHER_REGISTRY_GROUP, Position},
};
use serde_json::{Value, json};

pub(super) use self::compatibility::level_of;
use super::{
    caller::Caller,
    error::{Error, INVALID_SUBJECT, INVALID_VERSION, VERSION_NOT_FOUND},
    jobs::{Evidence, Stop},
    record::Record,
    request::Request,
    schema::TYPES,
    store::{Store, Version},
    subject::{IDS_NAME, name_of},
};
use crate::limits::SUBJECT_BYTES;

/// The response, which is sent once its records are committed.
#[derive(Debug)]
pub(super) struct Answer {
    pub(super) body: String,
    pub(super) records: Vec<Record>,
    /// The highest version that it adds or deletes.
    pub(super) changes: Option<i32>,
    /// The protocol level that the cluster needs for its records.
    pub(super) level: u16,
    /// Whether a version with the same ID in another context, which this node has not read yet,
    /// would change it.
    pub(super) is_tentative: bool,
}

impl Answer {
    fn after(records: Vec<Record>, body: &Value) -> Self {
        Self { records, ..Self::of_text(body.to_string()) }
    }

    fn of_text(body: impl Into<String>) -> Self {
        let level = REGISTRY_LEVEL;
        Self { body: body.into(), records: Vec::new(), changes: None, level, is_tentative: false }
    }

    /// For records that a node of 0.7.0 would read, and then not apply.
    fn gated_if(self, is_new_feature: bool) -> Self {
        Self { level: if is_new_feature { REGISTRY_RULES_LEVEL } else { self.level }, ..self }
    }
}

impl From<Value> for Answer {
    fn from(body: Value) -> Self {
        Self::after(Vec::new(), &body)
    }
}

pub(super) type Decision = Result<Answer, Stop>;

/// All that a decision depends on.
pub(super) struct Call<'a> {
    pub(super) store: &'a Store,
    pub(super) position: Position,
    /// The memory beyond which nothing more is registered.
    pub(super) bytes_max: u64,
    pub(super) caller: &'a Caller,
    pub(super) request: &'a Request,
    pub(super) evidence: &'a Evidence,
    /// The highest version that an attempt with an unknown outcome has added or deleted. Another
    /// attempt must not choose other versions.
    pub(super) changed: Option<i32>,
}

/// Whether the node must read the topic before it decides `request`. A known ID never changes its
/// schema, and an unknown path has none.
pub(super) fn needs_latest(request: &Request) -> bool {
    match Vec::from_iter(request.path.iter().map(String::as_str))[..] {
        ["schemas", "ids" | "guids", _] | ["schemas", "ids", _, "schema"] => false,
        ["schemas", "types"] => false,
        ["subjects" | "schemas" | "compatibility" | "config" | "mode" | "contexts", ..]
        | ["dek-registry", ..] => true,
        _ => false,
    }
}

impl Call<'_> {
    pub(super) fn decide(&self) -> Decision {
        let path = Vec::from_iter(self.request.path.iter().map(String::as_str));
        let method = self.request.method.as_str();
        match &path[..] {
            [] if method == "GET" => Ok(json!({}).into()),
            ["v1", "metadata", what] if method == "GET" => self.about_server(what),
            ["dek-registry", "v1", "keks", rest @ ..] => self.of_keys(method, rest),
            ["subjects", _, "provenance"] => Err(unknown_path()),
            ["subjects" | "schemas" | "compatibility" | "config" | "mode" | "contexts", ..] => {
                self.request.check_parameters()?;
                self.route(method, &path)
            }
            _ => Err(unknown_path()),
        }
    }

    fn route(&self, method: &str, path: &[&str]) -> Decision {
        match (method, path) {
            ("GET", ["contexts"]) => Ok(self.list_contexts().into()),
            ("DELETE", ["contexts", _]) => self.delete_context(),
            ("GET", ["subjects"]) => Ok(self.list_subjects().into()),
            (method, ["subjects", subject, rest @ ..]) => {
                self.of_subject(method, &self.subject(subject)?, rest)
            }
            ("GET", ["schemas"]) => self.list_schemas(),
            ("GET", ["schemas", "types"]) => Ok(json!(TYPES).into()),
            ("GET", ["schemas", "guids", guid]) => self.schema_by_guid(guid),
            ("GET", ["schemas", "guids", guid, "ids"]) => self.ids_of_guid(guid),
            ("GET", ["schemas", "ids", id]) => self.schema_by_id(id),
            ("GET", ["schemas", "ids", id, "schema"]) => self.text_by_id(id),
            ("GET", ["schemas", "ids", id, "subjects"]) => self.subjects_of_id(id),
            ("GET", ["schemas", "ids", id, "versions"]) => self.versions_of_id(id),
            ("POST", ["compatibility", "subjects", subject, "versions", version @ ..])
                if version.len() <= 1 =>
            {
                self.test_compatibility(&self.subject(subject)?, version.first().copied())
            }
            (method, [name @ ("config" | "mode"), scope @ ..]) if scope.len() <= 1 => {
                let scope = self.request.qualified(scope.first().copied().unwrap_or_default());
                let scope = if scope.is_empty() { "" } else { checked(&scope)? };
                match (method, *name) {
                    ("GET", "config") => self.get_config(scope),
                    ("PUT", "config") => self.put_config(scope),
                    ("DELETE", "config") => self.delete_config(scope),
                    ("GET", _) => self.get_mode(scope),
                    ("PUT", _) => self.put_mode(scope),
                    ("DELETE", _) => self.delete_mode(scope),
                    _ => Err(Error::new(405, "HTTP 405 Method Not Allowed").into()),
                }
            }
            _ => Err(unknown_path()),
        }
    }

    /// The subject that a path means. All later checks of permissions are about that one.
    fn subject(&self, text: &str) -> Result<String, Error> {
        let subject = self.request.qualified(text);
        checked(&subject)?;
        let subject = self.unaliased(subject);
        checked(&subject)?;
        Ok(subject)
    }

    /// A user who does not see an alias does not learn of its target.
    fn unaliased(&self, subject: String) -> String {
        self.store.aliased(&subject).filter(|_| self.caller.sees(&subject)).unwrap_or(subject)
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

    fn about_server(&self, what: &str) -> Decision {
        Ok(Answer::from(match what {
            "id" => {
                let clusters = json!({
                    "kafka-cluster": self.caller.cluster_id(),
                    "schema-registry-cluster": OTHER_REGISTRY_GROUP,
                });
                json!({ "scope": { "path": [], "clusters": clusters } })
            }
            "version" => json!({ "version": env!("CARGO_PKG_VERSION"), "commitId": "millrace" }),
            "deployment" => json!({ "attributes": [] }),
            _ => return Err(unknown_path()),
        }))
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

/// `subject`, if it is a valid name.
fn checked(subject: &str) -> Result<&str, Error> {
    let is_reserved =
        subject.is_empty() || [IDS_NAME, "__GLOBAL", "__EMPTY"].contains(&name_of(subject));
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
