//! The metadata and the rules of a schema, which Confluent calls its data contract.
//!
//! The registry stores, merges and serves them. Clients run the rules.

use std::collections::{BTreeMap, BTreeSet};

use md5::{Digest as _, Md5};
use serde::{Deserialize, Serialize, de::DeserializeOwned};
use serde_json::{Value, json};

use super::{
    error::{Error, INVALID_RULES, INVALID_SCHEMA, Result},
    record::Fields,
};

/// The property with the number of a schema's version. It gives each version an ID of its own.
const VERSION: &str = "confluent:version";

/// The property that lists the names which no field may have.
const RESERVED: &str = "confluent:reserved";

const RULE_NAME_CHARS: usize = 256;
const RULE_KINDS: [&str; 2] = ["TRANSFORM", "CONDITION"];
const MIGRATION_MODES: [&str; 3] = ["UPDOWN", "UPGRADE", "DOWNGRADE"];
const RECORD_MODES: [&str; 3] = ["WRITEREAD", "WRITE", "READ"];
const PLACES_TO_RUN: [&str; 5] = ["ALL", "CLIENT", "GATEWAY", "SERVER", "NONE"];

/// Metadata or a rule set.
pub(super) trait Part: Clone + Default + PartialEq + DeserializeOwned + Serialize {
    /// Adds what `newer` has, which replaces what has the same name.
    fn absorb(&mut self, newer: Self);

    /// The check of one that a client has sent.
    fn validate(&self) -> Result<()>;

    /// `None` if `value` is absent or null.
    fn read(value: Option<&Value>) -> Result<Option<Self>> {
        let value = value.filter(|it| !it.is_null()).map(|it| as_java_reads(it, false));
        value.map(serde_json::from_value).transpose().map_err(|error| {
            Error::new(INVALID_SCHEMA, format!("The metadata or the rules are malformed: {error}."))
        })
    }

    /// Each of `layers` on top of those before it.
    fn merged(layers: [Option<Self>; 3]) -> Option<Self> {
        layers.into_iter().flatten().reduce(|mut older, newer| {
            older.absorb(newer);
            older
        })
    }
}

/// `value` without nulls, and with texts for the numbers and booleans among its properties.
fn as_java_reads(value: &Value, is_text: bool) -> Value {
    match value {
        Value::Object(fields) => {
            let given = fields.iter().filter(|it| !it.1.is_null());
            let is_text = |name: &str| is_text || name == "properties" || name == "params";
            given.map(|(name, it)| (name.clone(), as_java_reads(it, is_text(name)))).collect()
        }
        Value::Array(items) => items.iter().map(|it| as_java_reads(it, is_text)).collect(),
        Value::Number(_) | Value::Bool(_) if is_text => value.to_string().into(),
        other => other.clone(),
    }
}

/// The fields that this release does not know are served if another registry has stored them.
fn refuse_unknown(unknown: &Fields, code: u32, owner: &str) -> Result<()> {
    match unknown.keys().next() {
        Some(name) => Err(Error::new(code, format!("{owner} has the unknown field {name:.100?}."))),
        None => Ok(()),
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default)]
pub(super) struct Metadata {
    /// By the path of a field.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    tags: BTreeMap<String, BTreeSet<String>>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    properties: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    sensitive: BTreeSet<String>,
    #[serde(flatten)]
    unknown: Fields,
}

impl Part for Metadata {
    fn absorb(&mut self, newer: Self) {
        self.tags.extend(newer.tags);
        self.properties.extend(newer.properties);
        self.sensitive.extend(newer.sensitive);
        self.unknown.extend(newer.unknown);
    }

    fn validate(&self) -> Result<()> {
        refuse_unknown(&self.unknown, INVALID_SCHEMA, "The metadata")
    }
}

impl Metadata {
    fn texts(&self) -> impl Iterator<Item = &String> {
        let tags = self.tags.iter().flat_map(|(path, tags)| [path].into_iter().chain(tags));
        tags.chain(self.properties.iter().flat_map(<[_; 2]>::from)).chain(&self.sensitive)
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
struct Rule {
    name: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    doc: String,
    kind: String,
    mode: String,
    #[serde(rename = "type")]
    executor: String,
    #[serde(skip_serializing_if = "BTreeSet::is_empty")]
    tags: BTreeSet<String>,
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    params: BTreeMap<String, String>,
    #[serde(skip_serializing_if = "String::is_empty")]
    expr: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    on_success: String,
    #[serde(skip_serializing_if = "String::is_empty")]
    on_failure: String,
    disabled: bool,
    #[serde(flatten)]
    unknown: Fields,
}

impl Default for Rule {
    fn default() -> Self {
        Self {
            name: String::new(),
            doc: String::new(),
            kind: RULE_KINDS[0].to_owned(),
            mode: RECORD_MODES[0].to_owned(),
            executor: String::new(),
            tags: BTreeSet::new(),
            params: BTreeMap::new(),
            expr: String::new(),
            on_success: String::new(),
            on_failure: String::new(),
            disabled: false,
            unknown: Fields::new(),
        }
    }
}

impl Rule {
    /// The first of its phase's `modes` works in both directions.
    fn validate(&self, modes: [&str; 3]) -> Result<()> {
        let rule = format!("The rule {:.100?}", self.name);
        let is_name = self.name.starts_with(|it: char| it.is_alphabetic() || it == '_')
            && self.name.chars().all(|it| it.is_alphanumeric() || "_-".contains(it))
            && self.name.chars().count() <= RULE_NAME_CHARS;
        let has_two_actions = self.on_success.contains(',') || self.on_failure.contains(',');
        let need = if !is_name {
            format!(
                "a name of up to {RULE_NAME_CHARS} letters, digits, _ and -, a letter or _ first"
            )
        } else if self.executor.is_empty() {
            "a type".to_owned()
        } else if !RULE_KINDS.contains(&&*self.kind) {
            format!("the kind {}", RULE_KINDS.join(" or "))
        } else if !modes.contains(&&*self.mode) {
            format!("one of the modes {}", modes.join(", "))
        } else if has_two_actions && self.mode != modes[0] {
            format!("the mode {} for its two actions", modes[0])
        } else {
            return refuse_unknown(&self.unknown, INVALID_RULES, &rule);
        };
        Err(Error::new(INVALID_RULES, format!("{rule} needs {need}.")))
    }

    fn hash(&self, md5: &mut Md5) {
        let head = [&self.name, &self.doc, &self.kind, &self.mode, &self.executor].into_iter();
        let lists = head.chain(&self.tags).chain(self.params.iter().flat_map(<[_; 2]>::from));
        lists.chain([&self.expr, &self.on_success, &self.on_failure]).for_each(|it| md5.update(it));
        if self.disabled {
            md5.update([1]);
        }
    }
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Deserialize, Serialize)]
#[serde(default, rename_all = "camelCase")]
pub(super) struct RuleSet {
    #[serde(skip_serializing_if = "Vec::is_empty")]
    migration_rules: Vec<Rule>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    domain_rules: Vec<Rule>,
    #[serde(skip_serializing_if = "Vec::is_empty")]
    encoding_rules: Vec<Rule>,
    #[serde(skip_serializing_if = "Option::is_none")]
    enable_at: Option<String>,
    #[serde(flatten)]
    unknown: Fields,
}

impl Part for RuleSet {
    fn absorb(&mut self, newer: Self) {
        for (rules, newer) in [
            (&mut self.migration_rules, newer.migration_rules),
            (&mut self.domain_rules, newer.domain_rules),
            (&mut self.encoding_rules, newer.encoding_rules),
        ] {
            let names = BTreeSet::from_iter(newer.iter().map(|it| it.name.clone()));
            rules.retain(|it| !names.contains(&it.name));
            rules.extend(newer);
        }
        self.enable_at = newer.enable_at.or(self.enable_at.take());
        self.unknown.extend(newer.unknown);
    }

    fn validate(&self) -> Result<()> {
        let invalid = |message: String| Err(Error::new(INVALID_RULES, message));
        let mut names = BTreeSet::new();
        if let Some(twice) = self.rules().find(|it| !names.insert(&it.name)) {
            return invalid(format!("Two rules have the name {:.100?}.", twice.name));
        }
        if self.enable_at.as_deref().is_some_and(|it| !PLACES_TO_RUN.contains(&it)) {
            return invalid(format!("enableAt must be one of {}.", PLACES_TO_RUN.join(", ")));
        }
        self.migration_rules.iter().try_for_each(|it| it.validate(MIGRATION_MODES))?;
        let mut others = self.domain_rules.iter().chain(&self.encoding_rules);
        others.try_for_each(|it| it.validate(RECORD_MODES))?;
        refuse_unknown(&self.unknown, INVALID_RULES, "The rule set")
    }
}

impl RuleSet {
    fn rules(&self) -> impl Iterator<Item = &Rule> {
        self.migration_rules.iter().chain(&self.domain_rules).chain(&self.encoding_rules)
    }
}

/// A part that is empty differs from one that is absent: only an absent one is inherited.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct Contract {
    pub(super) metadata: Option<Metadata>,
    pub(super) rule_set: Option<RuleSet>,
}

impl Contract {
    pub(super) const NONE: Self = Self { metadata: None, rule_set: None };

    /// From the fields of a request or of a stored value.
    pub(super) fn read(fields: &Fields) -> Result<Self> {
        let metadata = Metadata::read(fields.get("metadata"))?;
        Ok(Self { metadata, rule_set: RuleSet::read(fields.get("ruleSet"))? })
    }

    pub(super) fn validate(&self) -> Result<()> {
        self.metadata.iter().try_for_each(Part::validate)?;
        self.rule_set.iter().try_for_each(Part::validate)
    }

    /// Adds its fields to a response or to a stored value.
    pub(super) fn write(&self, value: &mut Value) {
        self.metadata.iter().for_each(|it| value["metadata"] = json!(it));
        self.rule_set.iter().for_each(|it| value["ruleSet"] = json!(it));
    }

    /// The size of its JSON.
    pub(super) fn bytes(&self) -> usize {
        let mut value = Value::Null;
        self.write(&mut value);
        if self.is_none() { 0 } else { value.to_string().len() }
    }

    pub(super) fn is_none(&self) -> bool {
        self.metadata.is_none() && self.rule_set.is_none()
    }

    pub(super) fn property(&self, name: &str) -> Option<&str> {
        self.metadata.as_ref()?.properties.get(name).map(String::as_str)
    }

    pub(super) fn reserved_names(&self) -> BTreeSet<&str> {
        let names = self.property(RESERVED).unwrap_or_default().split(',');
        names.map(str::trim).filter(|it| !it.is_empty()).collect()
    }

    pub(super) fn has_rule_of_type(&self, executor: &str) -> bool {
        self.rule_set.iter().flat_map(RuleSet::rules).any(|it| it.executor == executor)
    }

    pub(super) fn is_numbered(&self) -> bool {
        self.property(VERSION).is_some()
    }

    /// The same with `number` as the property for its version, or else without that property.
    pub(super) fn numbered(mut self, number: Option<i32>) -> Self {
        let properties = &mut self.metadata.get_or_insert_default().properties;
        match number {
            Some(number) => properties.insert(VERSION.to_owned(), number.to_string()),
            None => properties.remove(VERSION),
        };
        self
    }

    /// Whether a request with this contract means version `number`, which has `stored`. Only one of
    /// the two needs the property for the version.
    pub(super) fn finds(&self, stored: &Self, number: i32) -> bool {
        match (self.property(VERSION), stored.property(VERSION)) {
            (None, Some(_)) => self.is_equal_otherwise(stored),
            (Some(wanted), None) => wanted.parse() == Ok(number) && self.is_equal_otherwise(stored),
            _ => self == stored,
        }
    }

    /// Apart from the property for the version. It runs for each version, so it copies nothing.
    fn is_equal_otherwise(&self, other: &Self) -> bool {
        let empty = Metadata::default();
        let both = [self, other].map(|it| it.metadata.as_ref().unwrap_or(&empty));
        let [rest, other_rest] = both.map(|it| (&it.tags, &it.sensitive, &it.unknown));
        let [properties, others] = both.map(|it| it.properties.iter().filter(|it| it.0 != VERSION));
        self.rule_set == other.rule_set && rest == other_rest && properties.eq(others)
    }

    /// Adds it to a GUID, as Confluent's registry does.
    pub(super) fn hash(&self, md5: &mut Md5) {
        if let Some(metadata) = &self.metadata {
            md5.update([1]);
            metadata.texts().for_each(|it| md5.update(it));
        }
        if let Some(rule_set) = &self.rule_set {
            md5.update([1]);
            rule_set.rules().for_each(|it| it.hash(md5));
            rule_set.enable_at.iter().for_each(|it| md5.update(it));
        }
    }
}
