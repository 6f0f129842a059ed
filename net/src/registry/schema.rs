//! One schema as it is stored: its type, its text and its references.

use std::sync::OnceLock;

use base64::{Engine, prelude::BASE64_STANDARD};
use md5::{Digest as _, Md5};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

pub(super) const AVRO: &str = "AVRO";
pub(super) const PROTOBUF: &str = "PROTOBUF";
pub(super) const TYPES: [&str; 3] = [AVRO, "JSON", PROTOBUF];

/// The fields of a stored value that belong to its schema, beside the three above.
const ATTACHED: [&str; 4] = ["metadata", "ruleSet", "md5", "guid"];

/// A SHA-256 hash. Clients choose the texts, so a weaker one could give an ID two schemas.
pub(super) type Digest = [u8; 32];

/// The digest of these parts, in which none can pass for a piece of another.
pub(super) fn digest<'a>(parts: impl IntoIterator<Item = &'a [u8]>) -> Digest {
    let mut context = aws_lc_rs::digest::Context::new(&aws_lc_rs::digest::SHA256);
    for part in parts {
        context.update(&part.len().to_be_bytes());
        context.update(part);
    }
    context.finish().as_ref().try_into().expect("SHA-256 has 32 bytes")
}

/// The name under which a schema uses a version of another subject.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Deserialize, Serialize)]
pub(super) struct Reference {
    pub(super) name: String,
    pub(super) subject: String,
    pub(super) version: i32,
}

#[derive(Debug)]
pub(super) struct Schema {
    kind: Box<str>,
    text: Box<str>,
    references: Box<[Reference]>,
    attached: Map<String, Value>,
    text_digest: OnceLock<Digest>,
    /// The digest of its canonical text, once the worker has given that.
    identity: OnceLock<Digest>,
    guid: OnceLock<u128>,
}

impl Schema {
    pub(super) fn new(kind: &str, text: &str, references: Vec<Reference>) -> Self {
        Self {
            kind: kind.into(),
            text: text.into(),
            references: references.into(),
            attached: Map::new(),
            text_digest: OnceLock::new(),
            identity: OnceLock::new(),
            guid: OnceLock::new(),
        }
    }

    /// Takes its fields out of a stored value. `None` if one of them is malformed.
    pub(super) fn take_from(value: &mut Map<String, Value>) -> Option<Self> {
        let mut take = |name| value.remove(name).filter(|it| !it.is_null());
        let kind = take("schemaType").unwrap_or_else(|| AVRO.into());
        let references = take("references").map_or(Ok(Vec::new()), serde_json::from_value).ok()?;
        let mut schema = Self::new(kind.as_str()?, take("schema")?.as_str()?, references);
        schema.attached.extend(ATTACHED.iter().filter_map(|it| Some(((*it).into(), take(it)?))));
        Some(schema)
    }

    pub(super) fn kind(&self) -> &str {
        &self.kind
    }

    pub(super) fn text(&self) -> &str {
        &self.text
    }

    pub(super) fn references(&self) -> &[Reference] {
        &self.references
    }

    /// The `metadata` or the `ruleSet` that another registry has stored with it.
    pub(super) fn attached(&self, name: &str) -> Option<&Value> {
        self.attached.get(name)
    }

    /// Whether `other` has the same type and the same references, in any order.
    pub(super) fn is_comparable_to(&self, other: &Self) -> bool {
        let has_all = |one: &Self, other: &Self| {
            one.references.iter().all(|it| other.references.contains(it))
        };
        self.kind == other.kind
            && (self.references == other.references
                || self.references.len() == other.references.len()
                    && has_all(self, other)
                    && has_all(other, self))
    }

    pub(super) fn has_same_text(&self, other: &Self) -> bool {
        self.text == other.text && self.is_comparable_to(other)
    }

    pub(super) fn text_digest(&self) -> &Digest {
        self.text_digest.get_or_init(|| digest([self.kind.as_bytes(), self.text.as_bytes()]))
    }

    pub(super) fn identity(&self) -> Option<&Digest> {
        self.identity.get()
    }

    pub(super) fn set_identity(&self, identity: Digest) {
        self.identity.get_or_init(|| identity);
    }

    /// The GUID that a record's header may have in place of an ID.
    pub(super) fn guid(&self) -> u128 {
        *self.guid.get_or_init(|| self.stored_guid().unwrap_or_else(|| self.computed_guid()))
    }

    fn stored_guid(&self) -> Option<u128> {
        let text = |name| self.attached.get(name)?.as_str();
        let md5 = text("md5").and_then(|it| BASE64_STANDARD.decode(it).ok()?.try_into().ok());
        md5.map(u128::from_be_bytes).or_else(|| parse_guid(text("guid")?))
    }

    fn computed_guid(&self) -> u128 {
        let mut md5 = Md5::new_with_prefix(&*self.text);
        for Reference { name, subject, version } in &self.references {
            md5.update(name);
            md5.update(subject);
            md5.update(version.to_be_bytes());
        }
        u128::from_be_bytes(md5.finalize().into())
    }

    /// Its fields in a response. Old Java clients refuse those that they do not know, so the type
    /// of an Avro schema and an empty list of references are left out.
    pub(super) fn shown(&self, text: &str) -> Value {
        let mut shown = json!({ "schema": text });
        if &*self.kind != AVRO {
            shown["schemaType"] = self.kind().into();
        }
        if !self.references.is_empty() {
            shown["references"] = json!(self.references);
        }
        for name in ["metadata", "ruleSet"] {
            self.attached(name).into_iter().for_each(|it| shown[name] = it.clone());
        }
        shown
    }

    /// Its fields in a stored value.
    pub(super) fn stored(&self) -> Value {
        let mut stored = self.shown(&self.text);
        self.attached.iter().for_each(|(name, it)| stored[name] = it.clone());
        stored
    }
}

pub(super) fn parse_guid(text: &str) -> Option<u128> {
    uuid::Uuid::try_parse(text).ok().map(|it| it.as_u128())
}
