//! A request, taken apart: its method, the segments of its path, its parameters and its body.

use std::{
    sync::Arc,
    time::{SystemTime, UNIX_EPOCH},
};

use percent_encoding::percent_decode_str;
use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    contract::Contract,
    error::{Error, INVALID_SCHEMA, NOT_PERMITTED, Result},
    jobs::too_many_references,
    record::Fields,
    schema::{AVRO, Digest, Reference, Schema, TYPES, digest},
    subject::{context_named, qualified},
};
use crate::limits::{REGISTRY_BODY_VALUES, REGISTRY_URL_PARTS, SCHEMA_REFERENCES};

// Some clients add the same parameters to each request of an operation, so these hold for any path.
const FLAGS: [&str; 12] = [
    "aliases",
    "defaultToGlobal",
    "deleted",
    "deletedAsNegative",
    "deletedOnly",
    "fetchMaxId",
    "force",
    "latestOnly",
    "normalize",
    "permanent",
    "recursive",
    "verbose",
];
const NUMBERS: [&str; 2] = ["offset", "limit"];
const TEXTS: [&str; 6] = ["contextPrefix", "key", "ruleType", "subject", "subjectPrefix", "value"];
const FORMATS: [&str; 4] = ["default", "resolved", "serialized", "ignore_extensions"];

/// The fields of a body with a schema.
const SCHEMA_FIELDS: [&str; 8] =
    ["schema", "schemaType", "references", "metadata", "ruleSet", "id", "version", "guid"];

/// These only describe a version. Clients send them when they post a response back.
const ECHOED_FIELDS: [&str; 5] = ["subject", "ts", "createTs", "deleted", "aliases"];

/// What a body says about a schema.
#[derive(Debug)]
pub(super) struct Submission {
    /// Its text is empty if the body has none.
    pub(super) schema: Arc<Schema>,
    pub(super) id: Option<i32>,
    /// -1 asks for the latest version, or else the next one.
    pub(super) version: Option<i32>,
    pub(super) guid: Option<String>,
}

impl Submission {
    fn read(body: &Fields) -> Result<Self> {
        refuse_other_fields(body, |it| SCHEMA_FIELDS.contains(&it) || ECHOED_FIELDS.contains(&it))?;
        let kind = field::<&str>(body, "schemaType")?.filter(|it| !it.is_empty()).unwrap_or(AVRO);
        let Some(kind) = TYPES.into_iter().find(|it| it.eq_ignore_ascii_case(kind)) else {
            let message = format!("Invalid schema type {kind}. Use AVRO, JSON or PROTOBUF.");
            return Err(Error::new(INVALID_SCHEMA, message));
        };
        let text = field::<&str>(body, "schema")?.filter(|it| !it.trim().is_empty());
        let references: Vec<Reference> = field(body, "references")?.unwrap_or_default();
        if references.len() > SCHEMA_REFERENCES {
            return Err(too_many_references());
        }
        let contract = Contract::read(body)?;
        contract.validate()?;
        Ok(Self {
            schema: Arc::new(Schema::new(kind, text.unwrap_or_default(), references, contract)),
            id: field(body, "id")?.filter(|it| *it >= 0),
            version: field(body, "version")?.filter(|it| *it != 0),
            guid: field(body, "guid")?,
        })
    }
}

/// `None` if the field is absent or null.
pub(super) fn field<'a, T: Deserialize<'a>>(body: &'a Fields, name: &str) -> Result<Option<T>> {
    let value = body.get(name).filter(|it| !it.is_null());
    let invalid = |error| Error::new(400, format!("The field {name} is not valid: {error}."));
    value.map(T::deserialize).transpose().map_err(invalid)
}

/// Refuses a field that is not known, unless its value asks for nothing.
pub(super) fn refuse_other_fields(body: &Fields, is_known: impl Fn(&str) -> bool) -> Result<()> {
    let is_unset = |value: &Value| match value {
        Value::Null | Value::Bool(false) => true,
        Value::String(text) => text.is_empty(),
        Value::Array(items) => items.is_empty(),
        _ => false,
    };
    match body.iter().find(|(name, it)| !is_known(name) && !is_unset(it)) {
        Some((name, _)) => Err(unsupported(&format!("the field {name:.100?} here"))),
        None => Ok(()),
    }
}

pub(super) fn unsupported(what: &str) -> Error {
    Error::new(NOT_PERMITTED, format!("This registry does not support {what}. Leave it out."))
}

#[derive(Debug)]
pub(super) struct Request {
    /// `HEAD` is given as `GET`.
    pub(super) method: String,
    /// It lacks the `/contexts/NAME` in front of another path.
    pub(super) path: Vec<String>,
    /// The context that the path has named.
    pub(super) context: Option<String>,
    parameters: Vec<(String, String)>,
    pub(super) body: Fields,
    submission: Result<Submission>,
    /// Whether the client has said that it accepts fields which it does not know.
    pub(super) is_tolerant: bool,
    pub(super) arrival_ms: i64,
}

impl Request {
    /// `target` is the path with its query.
    pub(super) fn parse(method: &str, target: &str, bytes: &[u8]) -> Result<Self> {
        let (path, query) = target.split_once('?').unwrap_or((target, ""));
        // The path is split first, because a subject may contain a slash.
        let segments = path.split('/').filter(|it| !it.is_empty());
        if segments.clone().chain(query.split('&')).nth(REGISTRY_URL_PARTS).is_some() {
            let message = format!("A URL can have {REGISTRY_URL_PARTS} segments and parameters.");
            return Err(Error::new(400, message));
        }
        let mut path = segments.map(decode).collect::<Result<Vec<_>>>()?;
        let context = take_context(method, &mut path)?;
        let pair = |text: &str| {
            let text = text.replace('+', " ");
            let (name, value) = text.split_once('=').unwrap_or((&text, ""));
            // Python's client has its own spelling of these two.
            let name = match name {
                "deleted_only" => "deletedOnly",
                "reference_format" => "referenceFormat",
                name => name,
            };
            Ok((decode(name)?, decode(value)?))
        };
        let parameters = query.split('&').map(pair).collect::<Result<_>>()?;
        let body = parse_body(bytes)?;
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        Ok(Self {
            method: if method == "HEAD" { "GET" } else { method }.to_owned(),
            path,
            context,
            parameters,
            submission: Submission::read(&body),
            body,
            is_tolerant: false,
            arrival_ms: i64::try_from(now.as_millis()).unwrap_or(0),
        })
    }

    /// Equal requests have equal keys.
    pub(super) fn key(&self) -> Digest {
        let Self { method, path, context, parameters, body, .. } = self;
        digest([json!([method, path, context, parameters, body]).to_string().as_bytes()])
    }

    /// `subject` as it is stored, in the path's context unless it names its own.
    pub(super) fn qualified(&self, subject: &str) -> String {
        qualified(self.context.as_deref().unwrap_or_default(), subject)
    }

    pub(super) fn submission(&self) -> Result<&Submission> {
        self.submission.as_ref().map_err(Error::clone)
    }

    /// Refuses a parameter that asks for something which the registry does not do.
    pub(super) fn check_parameters(&self) -> Result<()> {
        for (name, value) in self.parameters.iter().filter(|it| !it.1.is_empty()) {
            let is = |wanted: &str| value.eq_ignore_ascii_case(wanted);
            let is_served = match name.as_str() {
                "format" => FORMATS.into_iter().any(is),
                // As in Confluent's registry, all contexts have the same KEKs.
                "algorithm" | "context" | "rewrap" => self.path[0] == "dek-registry",
                "referenceFormat" => is("qualified"),
                name if FLAGS.contains(&name) => is("true") || is("false"),
                name if NUMBERS.contains(&name) => value.parse::<i64>().is_ok(),
                name => TEXTS.contains(&name) || is("false"),
            };
            if !is_served {
                return Err(unsupported(&format!("the parameter {name:.100}={value:.100}")));
            }
        }
        Ok(())
    }

    pub(super) fn values<'a>(&'a self, name: &'a str) -> impl Iterator<Item = &'a str> {
        self.parameters.iter().filter(move |it| it.0 == name).map(|it| it.1.as_str())
    }

    /// It is empty if there is no such parameter.
    pub(super) fn parameter<'a>(&'a self, name: &'a str) -> &'a str {
        self.values(name).next().unwrap_or_default()
    }

    /// Python's client writes `True` and `False`.
    pub(super) fn flag(&self, name: &str) -> bool {
        self.parameter(name).eq_ignore_ascii_case("true")
    }

    /// The rows that `offset` and `limit` select. A limit below 1 is none.
    pub(super) fn page<T>(&self, rows: impl Iterator<Item = T>) -> impl Iterator<Item = T> {
        let number = |name| self.parameter(name).parse::<usize>().ok().filter(|it| *it > 0);
        rows.skip(number("offset").unwrap_or(0)).take(number("limit").unwrap_or(usize::MAX))
    }
}

/// Removes `/contexts/NAME` from the front of `path`, unless the request deletes that context.
fn take_context(method: &str, path: &mut Vec<String>) -> Result<Option<String>> {
    let [first, name, rest @ ..] = &path[..] else { return Ok(None) };
    if first != "contexts" {
        return Ok(None);
    }
    let context = context_named(name);
    let context = context.ok_or_else(|| Error::new(400, "The name of a context has no colon."))?;
    if method != "DELETE" || !rest.is_empty() {
        path.drain(..2);
    }
    Ok(Some(context))
}

fn parse_body(bytes: &[u8]) -> Result<Fields> {
    match bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes).trim_ascii() {
        [] => Ok(Fields::new()),
        json if json.len() > REGISTRY_BODY_VALUES && count_values(json) > REGISTRY_BODY_VALUES => {
            Err(Error::new(413, format!("A body can have {REGISTRY_BODY_VALUES} JSON values.")))
        }
        json @ [b'{', ..] => serde_json::from_slice(json)
            .map_err(|error| Error::new(400, format!("The body is not valid: {error}."))),
        _ => Err(Error::new(400, "The body must be a JSON object.")),
    }
}

/// A parsed value takes far more memory than its text, so they are counted first.
fn count_values(json: &[u8]) -> usize {
    let mut count = 0;
    let mut is_in_text = false;
    let mut bytes = json.iter();
    while let Some(byte) = bytes.next() {
        match byte {
            b'\\' => _ = bytes.next(),
            b'"' => is_in_text = !is_in_text,
            b',' | b'[' | b'{' if !is_in_text => count += 1,
            _ => {}
        }
    }
    count
}

fn decode(text: &str) -> Result<String> {
    let decoded = percent_decode_str(text).decode_utf8();
    decoded.map(Into::into).map_err(|_| Error::new(400, "The URL is not UTF-8."))
}
