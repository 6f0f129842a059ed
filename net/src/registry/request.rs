//! A request, taken apart: its method, the segments of its path, its parameters and its body.

use std::{collections::BTreeMap, sync::Arc};

use percent_encoding::percent_decode_str;
use serde::{Deserialize, de::IgnoredAny};

use super::{
    error::{Error, INVALID_SCHEMA, Result},
    jobs::too_many_references,
    schema::{AVRO, Digest, Reference, Schema, TYPES, digest},
};
use crate::limits::{REGISTRY_URL_PARTS, SCHEMA_REFERENCES};

/// Metadata or a rule set, of which only the presence matters.
type Unsupported = Option<BTreeMap<String, Option<IgnoredAny>>>;

/// The fields of all kinds of body. Unknown ones are skipped without being built.
#[derive(Debug, Default, Deserialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct Body {
    schema: Option<String>,
    schema_type: Option<String>,
    references: Option<Vec<Reference>>,
    pub(super) id: Option<i32>,
    pub(super) version: Option<i32>,
    pub(super) compatibility: Option<String>,
    pub(super) compatibility_level: Option<String>,
    pub(super) normalize: Option<bool>,
    pub(super) mode: Option<String>,
    alias: Option<String>,
    compatibility_group: Option<String>,
    metadata: Unsupported,
    default_metadata: Unsupported,
    override_metadata: Unsupported,
    rule_set: Unsupported,
    default_rule_set: Unsupported,
    override_rule_set: Unsupported,
}

impl Body {
    /// A field that asks for a feature which the registry lacks.
    pub(super) fn unsupported(&self) -> Option<&'static str> {
        let has = |it: &Unsupported| it.iter().flat_map(BTreeMap::values).any(Option::is_some);
        let has_text = |it: &Option<String>| it.as_ref().is_some_and(|it| !it.is_empty());
        let fields = [
            ("metadata", has(&self.metadata)),
            ("defaultMetadata", has(&self.default_metadata)),
            ("overrideMetadata", has(&self.override_metadata)),
            ("ruleSet", has(&self.rule_set)),
            ("defaultRuleSet", has(&self.default_rule_set)),
            ("overrideRuleSet", has(&self.override_rule_set)),
            ("alias", has_text(&self.alias)),
            ("compatibilityGroup", has_text(&self.compatibility_group)),
        ];
        fields.into_iter().find(|it| it.1).map(|it| it.0)
    }

    fn take_schema(&mut self) -> Result<Arc<Schema>> {
        let invalid = |message: String| Err(Error::new(INVALID_SCHEMA, message));
        let kind = self.schema_type.as_deref().filter(|it| !it.is_empty()).unwrap_or(AVRO);
        let Some(kind) = TYPES.into_iter().find(|it| it.eq_ignore_ascii_case(kind)) else {
            return invalid(format!("Invalid schema type {kind}. Use AVRO, JSON or PROTOBUF."));
        };
        let Some(text) = self.schema.take().filter(|it| !it.trim().is_empty()) else {
            return invalid("The request has no schema.".to_owned());
        };
        let references = self.references.take().unwrap_or_default();
        if references.len() > SCHEMA_REFERENCES {
            return Err(too_many_references());
        }
        Ok(Arc::new(Schema::new(kind, &text, references)))
    }
}

#[derive(Debug)]
pub(super) struct Request {
    /// `HEAD` is given as `GET`.
    pub(super) method: String,
    pub(super) path: Vec<String>,
    parameters: Vec<(String, String)>,
    pub(super) body: Body,
    schema: Result<Arc<Schema>>,
    /// Whether the client has said that it accepts fields which it does not know.
    pub(super) is_tolerant: bool,
    /// Equal requests have equal keys.
    pub(super) key: Digest,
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
        let path = segments.map(decode).collect::<Result<_>>()?;
        let pair = |text: &str| {
            let text = text.replace('+', " ");
            let (name, value) = text.split_once('=').unwrap_or((&text, ""));
            Ok((decode(name)?, decode(value)?))
        };
        let parameters = query.split('&').map(pair).collect::<Result<_>>()?;
        let json = bytes.strip_prefix("\u{feff}".as_bytes()).unwrap_or(bytes).trim_ascii();
        let mut body: Body = match json {
            [] => Body::default(),
            [b'{', ..] => serde_json::from_slice(json)
                .map_err(|error| Error::new(400, format!("The body is not valid: {error}.")))?,
            _ => return Err(Error::new(400, "The body must be a JSON object.")),
        };
        Ok(Self {
            method: if method == "HEAD" { "GET" } else { method }.to_owned(),
            path,
            parameters,
            schema: body.take_schema(),
            body,
            is_tolerant: false,
            key: digest([method.as_bytes(), target.as_bytes(), bytes]),
        })
    }

    /// The schema in the body.
    pub(super) fn schema(&self) -> Result<&Arc<Schema>> {
        self.schema.as_ref().map_err(Error::clone)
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

    /// The rows that `offset` and `limit` select. A negative limit is none.
    pub(super) fn page<T>(&self, rows: impl Iterator<Item = T>) -> impl Iterator<Item = T> {
        let number = |name| self.parameter(name).parse::<usize>().ok();
        rows.skip(number("offset").unwrap_or(0)).take(number("limit").unwrap_or(usize::MAX))
    }
}

fn decode(text: &str) -> Result<String> {
    let decoded = percent_decode_str(text).decode_utf8();
    decoded.map(Into::into).map_err(|_| Error::new(400, "The URL is not UTF-8."))
}
