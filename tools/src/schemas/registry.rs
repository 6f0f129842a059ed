//! The calls of Confluent's API that the commands share.

use std::{collections::BTreeSet, fmt, str::FromStr};

use millrace_engine::text::escape_controls;
use millrace_formats::{Codec, Source};
use millrace_net::client::registry::{RegistryClient, SchemaId, escape};
use serde_json::Value;

use crate::failure::{Failure, Outcome};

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

/// What a registry has refused.
#[derive(Debug)]
pub(crate) struct Refusal {
    pub status: u16,
    message: String,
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

    /// The outer error is for a registry that cannot be used at the moment.
    pub(crate) fn ask(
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
            _ if json.is_err() || status == 429 || status >= 500 => Err(Failure::line(message)),
            _ => Ok(Err(Refusal { status, message })),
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

    /// The schema at `target`, and the same with all that it refers to.
    pub(crate) fn source(&mut self, target: &str) -> Outcome<Result<(Value, Source), Refusal>> {
        let schema = match self.ask("GET", target, &Value::Null)? {
            Ok(schema) => schema,
            Err(refusal) => return Ok(Err(refusal)),
        };
        let mut source = Source::new(type_of(&schema), text_of(&schema, "schema"));
        let imported = self.import(&schema, &mut source, &mut BTreeSet::new())?;
        Ok(imported.map(|()| (schema, source)))
    }

    /// The codec that reads the records of `id`, or why that schema gives none.
    pub(crate) fn codec(&mut self, id: SchemaId) -> Outcome<Result<Codec, String>> {
        let kind = if matches!(id, SchemaId::Guid(_)) { "guids" } else { "ids" };
        let found = self.source(&format!("/schemas/{kind}/{id}"))?;
        Ok(found.map_err(|it| it.to_string()).and_then(|it| Codec::for_reading(&it.1)))
    }

    fn import(
        &mut self,
        schema: &Value,
        into: &mut Source,
        seen: &mut BTreeSet<String>,
    ) -> Outcome<Result<(), Refusal>> {
        for reference in items(&schema["references"]) {
            if seen.len() >= REFERENCES_MAX || !seen.insert(reference.to_string()) {
                continue;
            }
            let path = version_path(
                text_of(reference, "subject"),
                reference["version"].as_i64().unwrap_or(-1),
            );
            let found = match self.ask("GET", &format!("{path}?deleted=true"), &Value::Null)? {
                Ok(found) => found,
                Err(refusal) => return Ok(Err(refusal)),
            };
            if let Err(refusal) = self.import(&found, into, seen)? {
                return Ok(Err(refusal));
            }
            into.import(text_of(reference, "name"), text_of(&found, "schema"));
        }
        Ok(Ok(()))
    }
}
