//! The registry's state. It changes only by replaying the topic.
//!
//! Replay parses no schema and checks no precondition, because compaction removes earlier steps.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde_json::{Value, json};

use super::{
    record::{Fields, IDS_SUBJECT, Key, Record, Setting, context_of, number},
    schema::{Reference, Schema},
};

/// What a record takes in memory beside its key and value.
const RECORD_OVERHEAD_BYTES: usize = 400;

/// A version of a subject.
pub(super) type Place = (String, i32);

pub(super) type Versions = BTreeMap<i32, Version>;

#[derive(Debug)]
pub(super) struct Version {
    pub(super) id: i32,
    pub(super) schema: Arc<Schema>,
    pub(super) is_deleted: bool,
    /// The fields of its value that only another registry knows.
    unknown: Fields,
    bytes: usize,
}

impl Version {
    pub(super) fn new(id: i32, schema: Arc<Schema>) -> Self {
        Self { id, schema, is_deleted: false, unknown: Fields::new(), bytes: 0 }
    }

    /// The record that stores it as this version of `subject`.
    pub(super) fn record(&self, subject: &str, version: i32, is_deleted: bool) -> Record {
        let mut value = self.schema.stored();
        self.unknown.iter().for_each(|(name, it)| value[name] = it.clone());
        value["subject"] = subject.into();
        value["version"] = version.into();
        value["id"] = self.id.into();
        value["deleted"] = is_deleted.into();
        Key::Schema(subject.to_owned(), version).with(&value)
    }
}

/// The schema of an ID, and the versions that have the ID, oldest record first. If their texts
/// differ, the first one wins.
#[derive(Debug)]
pub(super) struct Registered {
    pub(super) schema: Arc<Schema>,
    pub(super) places: Vec<Place>,
}

/// The topic and the leader epoch of the last loss of records for which the IDs have jumped.
pub(super) type Loss = (String, i32);

#[derive(Debug, Default)]
pub(super) struct Store {
    subjects: BTreeMap<String, Versions>,
    /// By context and ID.
    ids: BTreeMap<(String, i32), Registered>,
    /// The versions that refer to each version.
    referrers: BTreeMap<Place, BTreeSet<Place>>,
    settings: BTreeMap<(Setting, Option<String>), (Fields, usize)>,
    /// The spellings of a key in the topic that differ from ours.
    spellings: BTreeMap<Key, BTreeSet<Vec<u8>>>,
    /// The versions that a `CLEAR_SUBJECT` has dropped, and whose records are still in the topic.
    cleared: BTreeSet<Place>,
    highest_id: i32,
    loss: Option<Loss>,
    versions: usize,
    bytes: usize,
}

// Replay.
impl Store {
    /// Returns `false` for a record that cannot be read.
    pub(super) fn apply(&mut self, offset: i64, raw_key: &[u8], value: Option<&[u8]>) -> bool {
        let Some((key, expected_offset)) = Key::parse(raw_key) else { return false };
        // Karapace writes empty values as tombstones.
        let Some(value) = value.filter(|it| !it.is_empty() && *it != b"null") else {
            self.remove(&key, raw_key);
            return true;
        };
        // That record has lost a race in Redpanda.
        if key == Key::Other || expected_offset.is_some_and(|it| it != offset) {
            return true;
        }
        let bytes = raw_key.len() + value.len() + RECORD_OVERHEAD_BYTES;
        let fields = serde_json::from_slice(value).ok();
        if fields.and_then(|fields| self.put(&key, fields, bytes)).is_none() {
            return false;
        }
        if raw_key != key.encode() && self.spellings.entry(key).or_default().insert(raw_key.into())
        {
            self.bytes += raw_key.len();
        }
        true
    }

    fn put(&mut self, key: &Key, fields: Fields, bytes: usize) -> Option<()> {
        match key {
            Key::Schema(subject, version) => {
                return self.put_version((subject.clone(), *version), fields, bytes);
            }
            Key::Setting(Setting::Config, Some(subject)) if subject == IDS_SUBJECT => {
                self.highest_id = self.highest_id.max(number(&fields, "maxId")?);
                let topic = fields.get("lossTopic").and_then(Value::as_str).map(str::to_owned);
                self.loss = topic.zip(number(&fields, "lossEpoch"));
            }
            Key::Setting(setting, subject) => {
                let before = self.settings.insert((*setting, subject.clone()), (fields, bytes));
                self.bytes = self.bytes + bytes - before.map_or(0, |it| it.1);
            }
            Key::DeleteSubject(subject) => {
                let last = number(&fields, "version")?;
                let versions = self.subjects.get_mut(subject).into_iter();
                versions.flat_map(|it| it.range_mut(..=last)).for_each(|it| it.1.is_deleted = true);
            }
            Key::ClearSubject(subject) => {
                let deleted = self.versions(subject).iter().filter(|it| it.1.is_deleted);
                for place in Vec::from_iter(deleted.map(|it| (subject.clone(), *it.0))) {
                    self.remove_version(&place);
                    self.cleared.insert(place);
                }
            }
            Key::Other => {}
        }
        Some(())
    }

    fn put_version(&mut self, place: Place, mut fields: Fields, bytes: usize) -> Option<()> {
        let (id, context) = (number(&fields, "id")?, context_of(&place.0).to_owned());
        if context.is_empty() {
            self.highest_id = self.highest_id.max(id);
        }
        let schema = Arc::new(Schema::take_from(&mut fields)?);
        let is_deleted = fields.remove("deleted") == Some(true.into());
        let is_known = |name: &str| ["subject", "version", "id"].contains(&name);
        let unknown = fields.into_iter().filter(|it| !is_known(&it.0)).collect();
        // Taken before the old version goes, so that what is known about the text is kept.
        let known = self.registered(&context, id).map(|it| it.schema.clone());
        let is_same =
            |it: &Arc<Schema>| it.has_same_text(&schema) && it.stored() == schema.stored();
        let schema = known.filter(is_same).unwrap_or(schema);
        self.remove_version(&place);
        for reference in schema.references() {
            let referrers = self.referrers.entry(target_of(&place.0, reference)).or_default();
            referrers.insert(place.clone());
        }
        let new = || Registered { schema: schema.clone(), places: Vec::with_capacity(1) };
        self.ids.entry((context, id)).or_insert_with(new).places.push(place.clone());
        let version = Version { id, schema, is_deleted, unknown, bytes };
        self.subjects.entry(place.0).or_default().insert(place.1, version);
        self.versions += 1;
        self.bytes += bytes;
        Some(())
    }

    fn remove(&mut self, key: &Key, raw_key: &[u8]) {
        if let Some(spellings) = self.spellings.get_mut(key) {
            self.bytes -= if spellings.remove(raw_key) { raw_key.len() } else { 0 };
            if spellings.is_empty() {
                self.spellings.remove(key);
            }
        }
        match key {
            Key::Schema(subject, version) => self.remove_version(&(subject.clone(), *version)),
            Key::Setting(setting, subject) => {
                self.bytes -=
                    self.settings.remove(&(*setting, subject.clone())).map_or(0, |it| it.1);
            }
            Key::DeleteSubject(_) | Key::ClearSubject(_) | Key::Other => {}
        }
    }

    fn remove_version(&mut self, place: &Place) {
        self.cleared.remove(place);
        let Some(versions) = self.subjects.get_mut(&place.0) else { return };
        let Some(version) = versions.remove(&place.1) else { return };
        if versions.is_empty() {
            self.subjects.remove(&place.0);
        }
        self.versions -= 1;
        self.bytes -= version.bytes;
        for target in version.schema.references().iter().map(|it| target_of(&place.0, it)) {
            if self.referrers.get_mut(&target).is_some_and(|it| it.remove(place) && it.is_empty()) {
                self.referrers.remove(&target);
            }
        }
        let id = (context_of(&place.0).to_owned(), version.id);
        let mut places = self.ids.remove(&id).expect("each version is listed at its ID").places;
        places.retain(|it| it != place);
        if let Some(first) = places.first().and_then(|it| self.version(it)) {
            self.ids.insert(id, Registered { schema: first.schema.clone(), places });
        }
    }

    /// All subjects that have a version, even if it is soft-deleted.
    pub(super) fn subjects(&self) -> impl Iterator<Item = (&str, &Versions)> {
        self.subjects.iter().map(|(name, versions)| (name.as_str(), versions))
    }

    pub(super) fn versions(&self, subject: &str) -> &Versions {
        static NONE: Versions = Versions::new();
        self.subjects.get(subject).unwrap_or(&NONE)
    }

    pub(super) fn version(&self, (subject, version): &Place) -> Option<&Version> {
        self.subjects.get(subject)?.get(version)
    }

    pub(super) fn registered(&self, context: &str, id: i32) -> Option<&Registered> {
        self.ids.get(&(context.to_owned(), id))
    }

    /// All IDs with their contexts.
    pub(super) fn ids(&self) -> impl Iterator<Item = (&str, i32, &Registered)> {
        self.ids.iter().map(|((context, id), it)| (context.as_str(), *id, it))
    }

    /// The schema that the ID of a version of `subject` means.
    pub(super) fn meaning<'a>(&'a self, subject: &str, version: &'a Version) -> &'a Arc<Schema> {
        self.registered(context_of(subject), version.id).map_or(&version.schema, |it| &it.schema)
    }

    pub(super) fn referrers(&self, place: &Place) -> impl Iterator<Item = &Place> + use<'_> {
        self.referrers.get(place).into_iter().flatten()
    }

    /// The global setting, or that of exactly this subject.
    pub(super) fn setting(&self, setting: Setting, subject: Option<&str>) -> Option<&Fields> {
        self.settings.get(&(setting, subject.map(str::to_owned))).map(|it| &it.0)
    }

    /// A field of the subject's setting, or else of the global one.
    pub(super) fn effective(&self, setting: Setting, subject: &str, name: &str) -> Option<&str> {
        let field = |subject| self.setting(setting, subject)?.get(name)?.as_str();
        field(Some(subject)).or_else(|| field(None))
    }

    pub(super) fn highest_id(&self) -> i32 {
        self.highest_id
    }

    pub(super) fn loss(&self) -> Option<&Loss> {
        self.loss.as_ref()
    }

    pub(super) fn version_count(&self) -> usize {
        self.versions
    }

    pub(super) fn setting_count(&self) -> usize {
        self.settings.len()
    }

    /// About the memory that it takes.
    pub(super) fn bytes(&self) -> u64 {
        self.bytes as u64
    }

    /// A tombstone for each spelling of `key`. With one missing, compaction would bring it back.
    pub(super) fn tombstones(&self, key: &Key) -> Vec<Record> {
        let others = self.spellings.get(key).into_iter().flatten().cloned();
        others.chain([key.encode()]).map(|key| Record { key, value: None }).collect()
    }

    /// Tombstones for the versions of `subject` that only its last `DELETE_SUBJECT` keeps dropped.
    pub(super) fn tombstones_of_cleared(&self, subject: &str) -> Vec<Record> {
        let cleared = self.cleared.iter().filter(|it| it.0 == subject);
        cleared.flat_map(|it| self.tombstones(&Key::Schema(it.0.clone(), it.1))).collect()
    }
}

/// The record that keeps the IDs up to `highest_id` from being given out again. Other registries
/// take it for a subject's configuration.
pub(super) fn ids_record(highest_id: i32, loss: Option<&Loss>) -> Record {
    let mut value = json!({ "compatibilityLevel": "BACKWARD", "maxId": highest_id });
    if let Some((topic, epoch)) = loss {
        value["lossTopic"] = topic.as_str().into();
        value["lossEpoch"] = (*epoch).into();
    }
    Key::Setting(Setting::Config, Some(IDS_SUBJECT.to_owned())).with(&value)
}

/// The version that a schema of `subject` refers to. It is in the same context, unless it says so.
pub(super) fn target_of(subject: &str, reference: &Reference) -> Place {
    let name = &reference.subject;
    let target = match name.strip_prefix(":.:") {
        Some(plain) => plain.to_owned(),
        None if name.starts_with(":.") => name.clone(),
        None => format!("{}{name}", context_of(subject)),
    };
    (target, reference.version)
}
