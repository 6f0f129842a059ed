//! All that a registry's API shows, as items that can be compared and copied one by one.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
};

use millrace_net::client::registry::escape;
use serde_json::{Value, json};

use crate::{
    failure::Outcome,
    schemas::{
        Registry,
        context::{beside, context_named, context_of},
        registry::{LEVEL, items, setting_path, text_of, type_of, version_path},
    },
};

/// The context whose settings lie under those of all others.
pub(super) const GLOBAL: &str = ":.__GLOBAL:";

pub(super) const KEKS: &str = "/dek-registry/v1/keks";

/// A subject has separate keys for each of these.
const ALGORITHMS: [&str; 3] = ["AES128_GCM", "AES256_GCM", "AES256_SIV"];

pub(super) const READWRITE: &str = "READWRITE";

/// A version of a subject.
pub(super) type Place = (String, i64);

/// They are copied in this order. A scope is a subject or a context.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Item {
    /// A key that wraps others, by its name.
    Kek(String),
    /// A wrapped key, by its KEK, its algorithm and its version of a subject.
    Dek(String, &'static str, Place),
    Version(Place),
    /// It comes with its version.
    Guid(Place),
    /// That of a context.
    HighestId(String),
    /// That a version is soft-deleted.
    Deletion(Place),
    /// By its scope and its name.
    Setting(String, String),
    /// What no import can copy.
    Unsupported(String),
}

impl fmt::Display for Item {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Kek(name) => write!(out, "the KEK {name}"),
            Self::Dek(kek, algorithm, (subject, number)) => {
                write!(out, "the {algorithm} key {number} of {subject} under the KEK {kek}")
            }
            Self::Version((subject, number)) => write!(out, "version {number} of {subject}"),
            Self::Guid((subject, number)) => write!(out, "the GUID of {subject}:{number}"),
            Self::HighestId(context) => write!(out, "the highest ID of {}", shown(context)),
            Self::Deletion((subject, number)) => write!(out, "the deletion of {subject}:{number}"),
            Self::Setting(scope, name) => write!(out, "the setting {name} of {}", shown(scope)),
            Self::Unsupported(what) => out.write_str(what),
        }
    }
}

/// A scope in a message.
pub(super) fn shown(scope: &str) -> &str {
    if scope.is_empty() { "the registry" } else { scope }
}

#[derive(Default)]
pub(super) struct Contents {
    pub(super) items: BTreeMap<Item, Value>,
    /// The scopes that have a mode of their own.
    pub(super) modes: BTreeMap<String, String>,
    /// All scopes whose settings were asked for.
    pub(super) scopes: BTreeSet<String>,
    /// The contexts whose highest ID may belong to a schema that is deleted for good.
    pub(super) uncertain: Vec<String>,
}

impl Contents {
    /// The API lists no subject without versions, so `scopes` can name some.
    pub(super) fn read(registry: &mut Registry, scopes: &BTreeSet<String>) -> Outcome<Self> {
        let listed = pages(registry, "/subjects?deleted=true", Registry::get)?;
        let subjects = BTreeSet::from_iter(names(&listed).map(str::to_owned));
        let mut contexts = BTreeSet::from([String::new()]);
        contexts.extend(names(items(&optional(registry, "/contexts")?)).map(context_named));
        contexts.extend(subjects.iter().map(|it| context_of(it).to_owned()));
        contexts.remove(GLOBAL);
        let mut this = Self { scopes: scopes.clone(), ..Self::default() };
        this.scopes.extend(subjects.iter().chain(&contexts).cloned().chain([GLOBAL.to_owned()]));
        let latest =
            "/schemas?subjectPrefix=:*:&latestOnly=true&aliases=true&deleted=true&limit=50";
        for version in pages(registry, latest, optional)? {
            let aliases = names(items(&version["aliases"]));
            this.scopes.extend(aliases.map(|it| beside(text_of(&version, "subject"), it)));
        }
        for scope in this.scopes.clone() {
            this.read_settings(registry, scope)?;
        }
        for subject in &subjects {
            match this.is_alias(subject) {
                true => this.read_hidden_versions(registry, subject)?,
                false => this.read_versions(registry, subject)?,
            }
        }
        for context in contexts {
            this.read_highest_id(registry, context)?;
        }
        this.read_keys(registry)?;
        Ok(this)
    }

    /// Adds the features of Confluent's registry that Millrace lacks.
    pub(super) fn read_unsupported(&mut self, registry: &mut Registry) -> Outcome {
        for name in names(items(&optional(registry, "/exporters")?)) {
            self.add_unsupported(format!("the exporter {name}"), "Millrace has no exporters");
        }
        for subject in BTreeSet::from_iter(self.versions().map(|it| it.0.0.clone())) {
            let path = format!("/associations/subjects/{}", escape(&subject));
            if !items(&optional(registry, &path)?).is_empty() {
                let why = "Millrace has none, so serializers name the subject after the topic";
                self.add_unsupported(format!("the associations of {subject}"), why);
            }
        }
        Ok(())
    }

    pub(super) fn versions(&self) -> impl Iterator<Item = (&Place, &Value)> {
        self.items.iter().filter_map(|(item, value)| match item {
            Item::Version(place) => Some((place, value)),
            _ => None,
        })
    }

    pub(super) fn is_alias(&self, subject: &str) -> bool {
        let alias = self.items.get(&Item::Setting(subject.to_owned(), "alias".to_owned()));
        alias.and_then(Value::as_str).is_some_and(|it| !it.is_empty())
    }

    fn add_unsupported(&mut self, what: String, why: &str) {
        self.items.insert(Item::Unsupported(what), why.into());
    }

    fn read_settings(&mut self, registry: &mut Registry, scope: String) -> Outcome {
        // An older registry may refuse the name of a context.
        let mut get = |path: &str| match scope == GLOBAL {
            true => optional(registry, path),
            false => Ok(registry.find(path)?.unwrap_or_default()),
        };
        let path = setting_path("config", &scope);
        if let Value::Object(mut config) = get(&path)? {
            // Confluent shows its default in place of a level that the scope inherits.
            let effective = get(&format!("{path}?defaultToGlobal=true"))?;
            if effective.get(LEVEL).is_some_and(|it| Some(it) != config.get(LEVEL)) {
                config.remove(LEVEL);
            }
            let set = config.into_iter().filter(|it| !it.1.is_null());
            self.items.extend(set.map(|(name, it)| (Item::Setting(scope.clone(), name), it)));
        }
        let mode = get(&setting_path("mode", &scope))?;
        if let Some(mode) = mode["mode"].as_str().filter(|it| scope != GLOBAL || *it != READWRITE) {
            self.modes.insert(scope, mode.to_owned());
        }
        Ok(())
    }

    fn read_versions(&mut self, registry: &mut Registry, subject: &str) -> Outcome {
        let path = format!("/subjects/{}/versions", escape(subject));
        // In the other order, a version that is registered in between would count as deleted.
        let all = registry.find(&format!("{path}?deleted=true"))?.unwrap_or_default();
        let live = registry.find(&path)?.unwrap_or_default();
        for number in items(&all) {
            let path = format!("{}?deleted=true", version_path(subject, number));
            if let Some(version) = registry.find(&path)? {
                self.add_version(subject, &version, !items(&live).contains(number));
            }
        }
        Ok(())
    }

    /// The paths of a subject that has become an alias lead to the versions of another subject.
    fn read_hidden_versions(&mut self, registry: &mut Registry, subject: &str) -> Outcome {
        let path = format!("/schemas?subjectPrefix={}&limit=50", escape(subject));
        let all = pages(registry, &format!("{path}&deleted=true"), Registry::get)?;
        let live = pages(registry, &path, Registry::get)?;
        for version in all.iter().filter(|it| it["subject"] == subject) {
            let is_it =
                |it: &Value| it["subject"] == subject && it["version"] == version["version"];
            self.add_version(subject, version, !live.iter().any(is_it));
        }
        Ok(())
    }

    fn add_version(&mut self, subject: &str, version: &Value, is_deleted: bool) {
        let place = (subject.to_owned(), version["version"].as_i64().unwrap_or_default());
        let fields = ["id", "version", "schema", "references", "metadata", "ruleSet"];
        let mut value = only(version, &fields);
        value["schemaType"] = type_of(version).into();
        if let Some(guid) = version["guid"].as_str() {
            self.items.insert(Item::Guid(place.clone()), guid.into());
        }
        self.items.extend(is_deleted.then(|| (Item::Deletion(place.clone()), json!(true))));
        self.items.insert(Item::Version(place), value);
    }

    /// The API tells it only together with a schema.
    fn read_highest_id(&mut self, registry: &mut Registry, context: String) -> Outcome {
        let within = self.versions().filter(|it| context_of(&it.0.0) == context);
        let Some(seen) = within.filter_map(|it| it.1["id"].as_i64()).max() else {
            self.uncertain.push(context);
            return Ok(());
        };
        let subject = if context.is_empty() { "" } else { "&subject=" };
        let path = format!("/schemas/ids/{seen}?fetchMaxId=true{subject}{}", escape(&context));
        let told = registry.find(&path)?.and_then(|it| it["maxId"].as_i64());
        self.uncertain.extend(told.is_none().then(|| context.clone()));
        self.items.insert(Item::HighestId(context), seen.max(told.unwrap_or(seen)).into());
        Ok(())
    }

    fn read_keys(&mut self, registry: &mut Registry) -> Outcome {
        let keks = match registry.probe(&format!("{KEKS}?deleted=true"))? {
            Ok(keks) => keks,
            Err(refusal) if refusal.status == 404 => return Ok(()),
            Err(refusal) => {
                let why = format!("the registry does not list them: {refusal}");
                self.add_unsupported("any keys of encrypted fields".to_owned(), &why);
                return Ok(());
            }
        };
        for name in names(items(&keks)) {
            let path = format!("{KEKS}/{}", escape(name));
            let kek = registry.get(&format!("{path}?deleted=true"))?;
            if kek["shared"] == true {
                let why = "Millrace calls no KMS, so each client needs its own access to that key";
                self.add_unsupported(format!("the sharing of the KEK {name}"), why);
            }
            let fields = ["name", "kmsType", "kmsKeyId", "kmsProps", "doc", "deleted", "ts"];
            self.items.insert(Item::Kek(name.to_owned()), only(&kek, &fields));
            for subject in names(items(&registry.get(&format!("{path}/deks?deleted=true"))?)) {
                self.read_deks(registry, name, subject)?;
            }
        }
        Ok(())
    }

    /// The source may also send a key in the clear, which is not kept.
    fn read_deks(&mut self, registry: &mut Registry, kek: &str, subject: &str) -> Outcome {
        let path = format!("{KEKS}/{}/deks/{}/versions", escape(kek), escape(subject));
        let mut is_reached = false;
        for algorithm in ALGORITHMS {
            let query = format!("?algorithm={algorithm}&deleted=true");
            let numbers = registry.get(&format!("{path}{query}"))?;
            for number in items(&numbers).iter().filter_map(Value::as_i64) {
                let dek = registry.get(&format!("{path}/{number}{query}"))?;
                if dek["subject"] == subject {
                    let fields = ["algorithm", "version", "encryptedKeyMaterial", "deleted", "ts"];
                    let item = Item::Dek(kek.to_owned(), algorithm, (subject.to_owned(), number));
                    self.items.insert(item, only(&dek, &fields));
                    is_reached = true;
                }
            }
        }
        if !is_reached {
            let what = format!("the keys of {subject} under the KEK {kek}");
            self.add_unsupported(what, "an alias hides them");
        }
        Ok(())
    }
}

fn names(list: &[Value]) -> impl Iterator<Item = &str> {
    list.iter().filter_map(Value::as_str)
}

/// Those of the `fields` that `object` has.
fn only(object: &Value, fields: &[&str]) -> Value {
    let found = fields.iter().filter_map(|name| Some((*name, object.get(name)?.clone())));
    found.filter(|it| !it.1.is_null()).collect()
}

/// Null if the registry lacks the feature.
fn optional(registry: &mut Registry, target: &str) -> Outcome<Value> {
    Ok(registry.probe(target)?.unwrap_or_default())
}

/// All rows of a list, whether the registry limits its responses or ignores the offset.
fn pages(
    registry: &mut Registry,
    target: &str,
    get: fn(&mut Registry, &str) -> Outcome<Value>,
) -> Outcome<Vec<Value>> {
    let mut rows = Vec::new();
    let mut previous = Value::Null;
    loop {
        let page = get(registry, &format!("{target}&offset={}", rows.len()))?;
        if items(&page).is_empty() || page == previous {
            return Ok(rows);
        }
        rows.extend_from_slice(items(&page));
        previous = page;
    }
}
