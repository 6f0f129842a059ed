//! One schema as it is stored: its type, its text, its references, its metadata and its rules.

use std::sync::OnceLock;

use base64::{Engine, prelude::BASE64_STANDARD};
use md5::{Digest as _, Md5};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value, json};

use super::contract::Contract;

pub(super) const AVRO: &str = "AVRO";
pub(super) const PROTOBUF: &str = "PROTOBUF";
pub(super) const TYPES: [&str; 3] = [AVRO, "JSON", PROTOBUF];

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
    contract: Option<Box<Contract>>,
    /// The GUID that another registry has stored, and which is not computed therefore.
    given_guid: Option<u128>,
    text_digest: OnceLock<Digest>,
    /// The digest of its canonical text, once the worker has given that.
    identity: OnceLock<Digest>,
    guid: OnceLock<u128>,
}

impl Schema {
    pub(super) fn new(
        kind: &str,
        text: &str,
        references: Vec<Reference>,
        contract: Contract,
    ) -> Self {
        Self {
            kind: kind.into(),
            text: text.into(),
            references: references.into(),
            contract: (!contract.is_none()).then(|| Box::new(contract)),
            given_guid: None,
            text_digest: OnceLock::new(),
            identity: OnceLock::new(),
            guid: OnceLock::new(),
        }
    }

    /// The same with another text.
    pub(super) fn with_text(&self, text: &str) -> Self {
        Self::new(&self.kind, text, self.references.to_vec(), self.contract().clone())
    }

    /// The same with other metadata and rules.
    pub(super) fn with_contract(&self, contract: Contract) -> Self {
        Self::new(&self.kind, &self.text, self.references.to_vec(), contract)
    }

    /// The same with the GUID that it has in another registry.
    pub(super) fn with_guid(self, guid: Option<u128>) -> Self {
        let given_guid = guid.filter(|it| *it != self.computed_guid(self.contract()));
        Self { given_guid, guid: OnceLock::new(), ..self }
    }

    /// Takes its fields out of a stored value. `None` if one of them is malformed.
    pub(super) fn take_from(value: &mut Map<String, Value>) -> Option<Self> {
        let contract = Contract::read(value).ok()?;
        // Confluent stores a hash if it has encrypted sensitive properties. That field stays.
        let md5 = value.get("md5").and_then(Value::as_str);
        let md5 = md5.and_then(|it| BASE64_STANDARD.decode(it).ok()?.try_into().ok());
        let mut take = |name| value.remove(name).filter(|it| !it.is_null());
        let _parsed = (take("metadata"), take("ruleSet"));
        let guid = take("guid").and_then(|it| parse_guid(it.as_str()?));
        let kind = take("schemaType").unwrap_or_else(|| AVRO.into());
        let references = take("references").map_or(Ok(Vec::new()), serde_json::from_value).ok()?;
        let schema = Self::new(kind.as_str()?, take("schema")?.as_str()?, references, contract);
        Some(schema.with_guid(md5.map(u128::from_be_bytes).or(guid)))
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

    pub(super) fn contract(&self) -> &Contract {
        static NONE: Contract = Contract::NONE;
        self.contract.as_deref().unwrap_or(&NONE)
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
        let computed = || self.computed_guid(self.contract());
        *self.guid.get_or_init(|| self.given_guid.unwrap_or_else(computed))
    }

    /// The GUIDs by which it is found. Records can have the one that 0.7.0 has given to a mirrored
    /// schema, which leaves out the metadata and the rules.
    pub(super) fn guids(&self) -> impl Iterator<Item = u128> {
        let earlier = self.contract.as_ref().map(|_| self.computed_guid(&Contract::NONE));
        [self.guid()].into_iter().chain(earlier)
    }

    fn computed_guid(&self, contract: &Contract) -> u128 {
        let mut md5 = Md5::new_with_prefix(&*self.text);
        for Reference { name, subject, version } in &self.references {
            md5.update(name);
            md5.update(subject);
            md5.update(version.to_be_bytes());
        }
        contract.hash(&mut md5);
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
        self.contract().write(&mut shown);
        shown
    }

    /// Its fields in a stored value.
    pub(super) fn stored(&self) -> Value {
        let mut stored = self.shown(&self.text);
        if let Some(guid) = self.given_guid {
            stored["guid"] = uuid::Uuid::from_u128(guid).to_string().into();
        }
        stored
    }
}

pub(super) fn parse_guid(text: &str) -> Option<u128> {
    uuid::Uuid::try_parse(text).ok().map(|it| it.as_u128())
}
