//! The calls of Confluent's API that the commands share.

use std::{collections::BTreeSet, fmt, str::FromStr};

use millrace_engine::text::escape_controls;
use millrace_formats::{Codec, Source};
use millrace_net::client::registry::{RegistryClient, SchemaId, escape};
use serde_json::Value;

use super::{context::beside, rules::Rules};
use crate::failure::{Failure, Outcome};

/// What a response calls the setting that a request calls `compatibility`.
pub(super) const LEVEL: &str = "compatibilityLevel";

/// The most references that are followed for one schema.
const REFERENCES_MAX: usize = 1_000;

/// `SUBJECT` or `SUBJECT:VERSION`, as it is typed.
#[derive(Clone, Debug)]
pub(crate) struct Named {
    pub subject: String,
    /// A number, or `latest`.
    pub version: Option<String>,
}

impl FromStr for Named {
    type Err = &'static str;

    /// A subject may have colons too, so only a number or `latest` counts as a version. A colon
    /// at the end says that there is no version.
    fn from_str(text: &str) -> Result<Self, Self::Err> {
        let is_version = |it: &(&str, &str)| it.1 == "latest" || it.1.parse::<u32>().is_ok();
        let split = text.rsplit_once(':').filter(is_version);
        let (subject, version) = split
            .map_or((text.strip_suffix(':').unwrap_or(text), None), |it| {
                (it.0, Some(it.1.to_owned()))
            });
        let named = Self { subject: subject.to_owned(), version };
        if subject.is_empty() { Err("expected SUBJECT or SUBJECT:VERSION") } else { Ok(named) }
    }
}

impl Named {
    /// The path of the version, which is the latest unless it names another.
    pub(crate) fn path(&self) -> String {
        version_path(&self.subject, self.version.as_deref().unwrap_or("latest"))
    }
}

pub(crate) fn version_path(subject: &str, version: impl fmt::Display) -> String {
    format!("/subjects/{}/versions/{version}", escape(subject))
}

/// The path of the `config` or the `mode` of a subject, a context, or with no `scope` the registry.
pub(super) fn setting_path(setting: &str, scope: &str) -> String {
    format!("/{setting}{}{}", if scope.is_empty() { "" } else { "/" }, escape(scope))
}

/// The path of an ID. A subject or a context, if `scope` is one, says whose ID it is.
pub(super) fn id_path(id: impl fmt::Display, scope: &str) -> String {
    format!("/schemas/ids/{id}{}{}", if scope.is_empty() { "" } else { "?subject=" }, escape(scope))
}

/// A schema with all that it refers to.
pub(super) struct Resolved {
    pub(super) id: Option<i32>,
    pub(super) source: Source,
    pub(super) rules: Rules,
}

/// What decodes the records of one schema.
pub(super) struct Reader {
    pub(super) codec: Codec,
    /// See [`Rules::caveat`].
    pub(super) caveat: Option<String>,
}

/// What a registry has refused.
#[derive(Debug)]
pub(crate) struct Refusal {
    pub status: u16,
    message: String,
    /// Whether it has come from something other than a registry.
    is_foreign: bool,
}

impl Refusal {
    /// For a request that is not sent.
    pub(super) fn own(message: &str) -> Self {
        Self { status: 0, message: message.to_owned(), is_foreign: false }
    }
}

impl From<Refusal> for Failure {
    fn from(refusal: Refusal) -> Self {
        Self::line(refusal.message)
    }
}

impl fmt::Display for Refusal {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&self.message)
    }
}

#[derive(Debug)]
pub(crate) struct Registry(RegistryClient);

/// A field that is text, or else nothing.
pub(crate) fn text_of<'a>(json: &'a Value, name: &str) -> &'a str {
    json[name].as_str().unwrap_or_default()
}

/// The items of an array, or else none.
pub(crate) fn items(json: &Value) -> &[Value] {
    json.as_array().map_or(&[], Vec::as_slice)
}

pub(crate) fn type_of(schema: &Value) -> &str {
    schema["schemaType"].as_str().unwrap_or("AVRO")
}

impl Registry {
    pub(crate) fn new(client: RegistryClient) -> Self {
        Self(client)
    }

    /// Its URL without a login.
    pub(super) fn url(&self) -> String {
        self.0.url()
    }

    /// The outer error is for a registry that cannot be used at the moment.
    pub(crate) fn ask(
        &mut self,
        method: &str,
        target: &str,
        body: &Value,
    ) -> Outcome<Result<Value, Refusal>> {
        match self.exchange(method, target, body)? {
            Err(refusal) if refusal.is_foreign => Err(refusal.into()),
            result => Ok(result),
        }
    }

    /// A `GET` of a path that not every registry has, so that any page may come back.
    pub(super) fn probe(&mut self, target: &str) -> Outcome<Result<Value, Refusal>> {
        self.exchange("GET", target, &Value::Null)
    }

    fn exchange(
        &mut self,
        method: &str,
        target: &str,
        body: &Value,
    ) -> Outcome<Result<Value, Refusal>> {
        let body = if body.is_null() { String::new() } else { body.to_string() };
        let response = self.0.call(method, target, &body)?;
        let (status, json) = (response.status, serde_json::from_slice::<Value>(&response.body));
        let message = match &json {
            Ok(json) if (200..300).contains(&status) => return Ok(Ok(json.clone())),
            Ok(json) if json["message"].is_string() => {
                escape_controls(text_of(json, "message")).into()
            }
            _ => format!(
                "{} responds with the status {status}, and not as a schema registry",
                self.0.url()
            ),
        };
        match status {
            401 => Err(Failure::line(format!(
                "{} needs a login ({message}); set basic.auth.user.info=USER:PASSWORD in the \
                 profile or in --command-config",
                self.0.url()
            ))),
            429 | 500.. => Err(Failure::line(message)),
            _ => Ok(Err(Refusal { status, message, is_foreign: json.is_err() })),
        }
    }

    pub(crate) fn call(&mut self, method: &str, target: &str, body: &Value) -> Outcome<Value> {
        Ok(self.ask(method, target, body)??)
    }

    pub(crate) fn get(&mut self, target: &str) -> Outcome<Value> {
        self.call("GET", target, &Value::Null)
    }

    /// `None` if the registry does not have it.
    pub(crate) fn find(&mut self, target: &str) -> Outcome<Option<Value>> {
        match self.ask("GET", target, &Value::Null)? {
            Err(refusal) if refusal.status == 404 => Ok(None),
            result => Ok(Some(result?)),
        }
    }

    /// The schema at `target`. It is in the context of `scope`, unless it names its subject.
    pub(super) fn resolve(
        &mut self,
        target: &str,
        scope: &str,
    ) -> Outcome<Result<Resolved, Refusal>> {
        let schema = match self.ask("GET", target, &Value::Null)? {
            Ok(schema) => schema,
            Err(refusal) => return Ok(Err(refusal)),
        };
        let source = Source::new(type_of(&schema), text_of(&schema, "schema"));
        let mut imports = Imports { source, seen: BTreeSet::new(), schemas: Vec::new() };
        Ok(self.import(&schema, scope, &mut imports)?.map(|()| Resolved {
            id: schema["id"].as_i64().and_then(|it| it.try_into().ok()),
            rules: Rules::of(&schema, &imports.schemas),
            source: imports.source,
        }))
    }

    /// What reads the records of `scope` that have `id`, or why that schema gives nothing.
    pub(super) fn reader(&mut self, id: SchemaId, scope: &str) -> Outcome<Result<Reader, String>> {
        let target = match id {
            SchemaId::Guid(_) => format!("/schemas/guids/{id}"),
            _ => id_path(id, scope),
        };
        let found = self.resolve(&target, scope)?.map_err(|it| it.to_string());
        Ok(found.and_then(|Resolved { source, rules, .. }| {
            rules.against_reading().map_or(Ok(()), Err)?;
            Ok(Reader { codec: Codec::for_reading(&source)?, caveat: rules.caveat() })
        }))
    }

    fn import(
        &mut self,
        schema: &Value,
        scope: &str,
        into: &mut Imports,
    ) -> Outcome<Result<(), Refusal>> {
        let parent = schema["subject"].as_str().unwrap_or(scope);
        for reference in items(&schema["references"]) {
            let name = text_of(reference, "name");
            let subject = beside(parent, text_of(reference, "subject"));
            let path = version_path(&subject, reference["version"].as_i64().unwrap_or(-1));
            if into.seen.len() >= REFERENCES_MAX || !into.seen.insert(format!("{path} {name}")) {
                continue;
            }
            let found = match self.ask("GET", &format!("{path}?deleted=true"), &Value::Null)? {
                Ok(found) => found,
                Err(refusal) => return Ok(Err(refusal)),
            };
            if let Err(refusal) = self.import(&found, &subject, into)? {
                return Ok(Err(refusal));
            }
            into.source.import(name, text_of(&found, "schema"));
            into.schemas.push(found);
        }
        Ok(Ok(()))
    }
}

/// The references that have been followed.
struct Imports {
    source: Source,
    seen: BTreeSet<String>,
    schemas: Vec<Value>,
}
