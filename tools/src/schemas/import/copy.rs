//! Finds what the target lacks, and writes that.

use std::collections::{BTreeMap, BTreeSet};

use millrace_net::client::registry::escape;
use serde_json::{Value, json};

use super::contents::{Contents, GLOBAL, Item, KEKS, Place};
use crate::{
    failure::Outcome,
    schemas::{
        Registry,
        context::{beside, context_of},
        registry::{LEVEL, Refusal, items, setting_path, text_of, version_path},
    },
};

/// The subject whose short-lived version raises the highest ID. The API has no other way.
const PLACEHOLDER: &str = "__millrace_import";

type Written = Outcome<Result<Value, Refusal>>;

/// Whether `target` has `item` with this `value`, apart from the `ignored` fields.
pub(super) fn has(target: &Contents, (item, value): (&Item, &Value), ignored: &[&str]) -> bool {
    let compared = |value: &Value| {
        let mut value = essence(value);
        if let Some(fields) = value.as_object_mut() {
            fields.retain(|name, _| !ignored.contains(&name.as_str()));
        }
        value
    };
    match (item, target.items.get(item)) {
        (Item::Unsupported(_), _) | (_, None) => false,
        (Item::HighestId(_), Some(own)) => own.as_i64() >= value.as_i64(),
        (_, Some(own)) => compared(own) == compared(value),
    }
}

/// Registries differ in the empty fields that they show, and in the order of tags.
fn essence(value: &Value) -> Value {
    let is_set = |it: &Value| ![Value::Null, json!(false), json!([]), json!({})].contains(it);
    match value {
        Value::Object(fields) => {
            fields.iter().map(|(name, it)| (name, essence(it))).filter(|it| is_set(&it.1)).collect()
        }
        Value::Array(all) => {
            let mut all = Vec::from_iter(all.iter().map(essence));
            all.sort_by(|one, other| one.as_str().cmp(&other.as_str()));
            all.into()
        }
        other => other.clone(),
    }
}

/// Writes into a registry that is in IMPORT mode.
pub(super) struct Copier<'a> {
    pub(super) source: &'a Contents,
    /// What the target has. What later items depend on is kept up to date.
    pub(super) known: Contents,
    pub(super) target: &'a mut Registry,
}

impl Copier<'_> {
    /// Goes on after a refusal, and returns all of them.
    pub(super) fn copy(&mut self) -> Outcome<BTreeMap<Item, String>> {
        let is_placeholder = |it: &String| it[context_of(it).len()..] == *PLACEHOLDER;
        let left_over = self.known.versions().map(|it| it.0.0.clone()).filter(is_placeholder);
        for subject in BTreeSet::from_iter(left_over) {
            self.erase(&subject)??;
        }
        self.suspend_aliases()?;
        let source = self.source;
        let mut all = Vec::from_iter(source.items.keys());
        // A version follows those that it refers to, and is deleted before them.
        let depths = self.depths();
        let version = |place: &Place| (Item::Version(Place::default()), depths[place]);
        all.sort_by_cached_key(|item| match item {
            Item::Version(place) => version(place),
            Item::Deletion(place) => (Item::Deletion(Place::default()), -depths[place]),
            other => ((*other).clone(), 0),
        });
        let mut refusals = BTreeMap::new();
        for item in all {
            // The target may have another schema in the place of a version that it has refused.
            if let Item::Deletion(place) = item
                && refusals.contains_key(&Item::Version(place.clone()))
            {
                continue;
            }
            if self.is_due(item)
                && let Err(refusal) = self.write(item)?
            {
                refusals.insert(item.clone(), refusal.to_string());
            }
        }
        Ok(refusals)
    }

    fn is_due(&self, item: &Item) -> bool {
        // The level that the target shows may be one that it inherits.
        matches!(item, Item::Setting(scope, name) if name == LEVEL && scope != GLOBAL)
            || !has(&self.known, (item, &self.source.items[item]), &["ts"])
    }

    /// A change of a subject that is an alias would go to another subject. The alias is then
    /// missing, and is copied last.
    fn suspend_aliases(&mut self) -> Outcome {
        let source = self.source;
        for item in source.items.keys() {
            let (Item::Version((subject, _)) | Item::Deletion((subject, _))) = item else {
                continue;
            };
            if self.known.is_alias(subject) && source.is_alias(subject) && self.is_due(item) {
                self.target.call("PUT", &setting_path("config", subject), &json!({"alias": ""}))?;
                self.known.items.remove(&Item::Setting(subject.clone(), "alias".to_owned()));
            }
        }
        Ok(())
    }

    /// The length of each version's longest chain of references.
    fn depths(&self) -> BTreeMap<Place, i64> {
        let mut left = BTreeMap::from_iter(self.source.versions());
        let mut depths = BTreeMap::new();
        for depth in 0.. {
            let waits = |(place, version): &(&&Place, &&Value)| {
                items(&version["references"]).iter().any(|it| {
                    let subject = beside(&place.0, text_of(it, "subject"));
                    left.contains_key(&(subject, it["version"].as_i64().unwrap_or_default()))
                })
            };
            let ready = Vec::from_iter(left.iter().filter(|it| !waits(it)).map(|it| *it.0));
            if ready.is_empty() {
                // Only cycles remain.
                depths.extend(left.keys().map(|it| ((*it).clone(), depth)));
                break;
            }
            for place in ready {
                left.remove(place);
                depths.insert(place.clone(), depth);
            }
        }
        depths
    }

    fn write(&mut self, item: &Item) -> Written {
        let source = self.source;
        let value = &source.items[item];
        match item {
            Item::Version((subject, _))
            | Item::Deletion((subject, _))
            | Item::Dek(_, _, (subject, _))
                if self.known.is_alias(subject) =>
            {
                Ok(Err(Refusal::own("the subject is an alias in the target")))
            }
            Item::Kek(name) => match self.target.ask("POST", KEKS, value)? {
                Err(exists) if exists.status == 409 => {
                    let change = json!({ "kmsProps": value["kmsProps"], "doc": value["doc"] });
                    let known = self.known.items.get(item).unwrap_or(&Value::Null);
                    match ["kmsType", "kmsKeyId"].iter().all(|it| known[it] == value[it]) {
                        true => {
                            self.target.ask("PUT", &format!("{KEKS}/{}", escape(name)), &change)
                        }
                        false => Ok(Err(exists)),
                    }
                }
                written => Ok(written),
            },
            Item::Dek(kek, _, (subject, _)) => {
                let path = format!("{KEKS}/{}/deks/{}", escape(kek), escape(subject));
                self.target.ask("POST", &path, value)
            }
            Item::Version(place) => {
                let mut version = value.clone();
                if let Some(guid) = self.source.items.get(&Item::Guid(place.clone())) {
                    version["guid"] = guid.clone();
                }
                self.register(&place.0, &version)
            }
            Item::Guid(_) => Ok(Ok(Value::Null)),
            Item::HighestId(context) => self.reserve(context, value),
            Item::Deletion((subject, number)) => {
                self.target.ask("DELETE", &version_path(subject, number), &Value::Null)
            }
            Item::Setting(scope, name) => {
                let name = if name == LEVEL { "compatibility" } else { name };
                self.target.ask("PUT", &setting_path("config", scope), &json!({ name: value }))
            }
            Item::Unsupported(_) => Ok(Err(Refusal::own(value.as_str().unwrap_or_default()))),
        }
    }

    fn register(&mut self, subject: &str, version: &Value) -> Written {
        let path = format!("/subjects/{}/versions", escape(subject));
        let written = self.target.ask("POST", &path, version)?;
        if written.is_ok() {
            let highest = Item::HighestId(context_of(subject).to_owned());
            let highest = self.known.items.entry(highest).or_default();
            *highest = highest.as_i64().max(version["id"].as_i64()).into();
            let place = (subject.to_owned(), version["version"].as_i64().unwrap_or_default());
            // It may have undone a deletion.
            self.known.items.remove(&Item::Deletion(place));
        }
        Ok(written)
    }

    /// Keeps the IDs up to `id` from being given out, because old records may name them.
    fn reserve(&mut self, context: &str, id: &Value) -> Written {
        let subject = format!("{context}{PLACEHOLDER}");
        // No record can be read with it.
        let schema = json!({ "type": "enum", "name": "Deleted", "symbols": [] }).to_string();
        match self.register(&subject, &json!({ "id": id, "version": 1, "schema": schema }))? {
            Ok(_) => self.erase(&subject),
            refused => Ok(refused),
        }
    }

    fn erase(&mut self, subject: &str) -> Written {
        let path = format!("/subjects/{}", escape(subject));
        let _it_may_be_deleted_already = self.target.ask("DELETE", &path, &Value::Null)?;
        self.target.ask("DELETE", &format!("{path}?permanent=true"), &Value::Null)
    }
}
