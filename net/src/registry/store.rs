//! The registry's state. It changes only by replaying the topic.
//!
//! Replay parses no schema and checks no precondition, because compaction removes earlier steps.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use serde_json::{Value, json};

use super::{
    error::{Error, NOT_PERMITTED},
    keys::Keys,
    record::{Fields, Key, Record, Setting, number},
    schema::{Reference, Schema},
    spelling::{Sketch, sketch},
    subject::{GLOBAL, IDS_NAME, context_of, is_within, name_of, qualified, scopes_of},
};

/// What a record takes in memory beside its key and value.
const RECORD_OVERHEAD_BYTES: usize = 400;

/// How much more memory than their JSON settings, metadata and rules take.
const PARSED_FACTOR: usize = 8;

/// A version of a subject.
pub(super) type Place = (String, i32);

pub(super) type Versions = BTreeMap<i32, Version>;

#[derive(Debug)]
pub(super) struct Version {
    pub(super) id: i32,
    pub(super) schema: Arc<Schema>,
    pub(super) is_deleted: bool,
    /// When it was registered, if its value says so.
    pub(super) timestamp_ms: Option<i64>,
    /// The fields of its value that only another registry knows.
    unknown: Fields,
    bytes: usize,
}

impl Version {
    pub(super) fn new(id: i32, schema: Arc<Schema>, now_ms: i64) -> Self {
        let timestamp_ms = Some(now_ms);
        Self { id, schema, is_deleted: false, timestamp_ms, unknown: Fields::new(), bytes: 0 }
    }

    /// The record that stores it as this version of `subject`.
    pub(super) fn record(&self, subject: &str, version: i32, is_deleted: bool) -> Record {
        let mut value = self.schema.stored();
        self.unknown.iter().for_each(|(name, it)| value[name] = it.clone());
        value["subject"] = subject.into();
        value["version"] = version.into();
        value["id"] = self.id.into();
        value["deleted"] = is_deleted.into();
        self.timestamp_ms.into_iter().for_each(|it| value["ts"] = it.into());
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

/// What is known about a context beside its subjects.
#[derive(Debug, Default)]
pub(super) struct Context {
    pub(super) highest_id: i32,
    pub(super) loss: Option<Loss>,
    /// Whether it has a `CONTEXT` record.
    pub(super) is_recorded: bool,
}

#[derive(Debug, Default)]
pub(super) struct Store {
    subjects: BTreeMap<String, Versions>,
    /// The subjects outside the default context, by their name without the context.
    namesakes: BTreeMap<String, BTreeSet<String>>,
    contexts: BTreeMap<String, Context>,
    /// By ID and context. The ID is first, so that a search compares few strings.
    ids: BTreeMap<(i32, String), Registered>,
    /// The contexts and IDs that have each GUID.
    guids: BTreeSet<(u128, String, i32)>,
    /// The same for each sketch.
    sketches: BTreeSet<(Sketch, String, i32)>,
    /// The versions that refer to each version.
    referrers: BTreeMap<Place, BTreeSet<Place>>,
    settings: BTreeMap<(Setting, String), (Fields, usize)>,
    keys: Keys,
    /// The spellings of a key in the topic that differ from ours.
    spellings: BTreeMap<Key, BTreeSet<Vec<u8>>>,
    /// The versions that a `CLEAR_SUBJECT` has dropped, and whose records are still in the topic.
    cleared: BTreeSet<Place>,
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
            Key::Setting(Setting::Config, subject) if name_of(subject) == IDS_NAME => {
                let context = self.context_mut(context_of(subject));
                context.highest_id = context.highest_id.max(number(&fields, "maxId")?);
                let topic = fields.get("lossTopic").and_then(Value::as_str).map(str::to_owned);
                context.loss = topic.zip(number(&fields, "lossEpoch"));
            }
            Key::Setting(setting, subject) => {
                let bytes = (bytes - RECORD_OVERHEAD_BYTES) * PARSED_FACTOR + RECORD_OVERHEAD_BYTES;
                let before = self.settings.insert((*setting, subject.clone()), (fields, bytes));
                self.bytes = self.bytes + bytes - before.map_or(0, |it| it.1);
            }
            Key::DeleteSubject(subject) => {
                let last = number(&fields, "version")?;
                let versions = self.subjects.get_mut(subject).into_iter();
                versions.flat_map(|it| it.range_mut(..=last)).for_each(|it| it.1.is_deleted = true);
            }
            Key::Context(context) => self.context_mut(context).is_recorded = true,
            Key::ClearSubject(scope) => {
                let deleted = self.subjects_within(scope).flat_map(|(subject, versions)| {
                    let deleted = versions.iter().filter(|it| it.1.is_deleted);
                    deleted.map(move |it| (subject.to_owned(), *it.0))
                });
                for place in Vec::from_iter(deleted) {
                    self.remove_version(&place);
                    self.cleared.insert(place);
                }
            }
            Key::Encryption(id) => {
                let bytes = (bytes - RECORD_OVERHEAD_BYTES) * PARSED_FACTOR + RECORD_OVERHEAD_BYTES;
                self.bytes = self.bytes + bytes - self.keys.put(id, fields, bytes);
            }
            Key::Other => {}
        }
        Some(())
    }

    fn context_mut(&mut self, context: &str) -> &mut Context {
        self.contexts.entry(context.to_owned()).or_insert_with(|| {
            self.bytes += context.len() + RECORD_OVERHEAD_BYTES;
            Context::default()
        })
    }

    fn put_version(&mut self, place: Place, mut fields: Fields, bytes: usize) -> Option<()> {
        let (id, context) = (number(&fields, "id")?, context_of(&place.0).to_owned());
        let highest_id = &mut self.context_mut(&context).highest_id;
        *highest_id = id.max(*highest_id);
        let schema = Arc::new(Schema::take_from(&mut fields)?);
        let bytes = bytes + schema.contract().bytes() * PARSED_FACTOR;
        let timestamp_ms = fields.remove("ts").and_then(|it| it.as_i64());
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
        if !context.is_empty() {
            let namesakes = self.namesakes.entry(name_of(&place.0).to_owned()).or_default();
            namesakes.insert(place.0.clone());
        }
        match self.ids.get_mut(&(id, context.clone())) {
            Some(known) => known.places.push(place.clone()),
            None => self.put_id((id, context), schema.clone(), vec![place.clone()]),
        }
        let version = Version { id, schema, is_deleted, timestamp_ms, unknown, bytes };
        self.subjects.entry(place.0).or_default().insert(place.1, version);
        self.versions += 1;
        self.bytes += bytes;
        Some(())
    }

    fn put_id(&mut self, id: (i32, String), schema: Arc<Schema>, places: Vec<Place>) {
        self.guids.extend(schema.guids().map(|guid| (guid, id.1.clone(), id.0)));
        self.sketches.insert((sketch(schema.kind(), schema.text()), id.1.clone(), id.0));
        self.ids.insert(id, Registered { schema, places });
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
            Key::Context(context) => {
                self.contexts.get_mut(context).into_iter().for_each(|it| it.is_recorded = false);
            }
            Key::Encryption(id) => self.bytes -= self.keys.remove(id),
            Key::DeleteSubject(_) | Key::ClearSubject(_) | Key::Other => {}
        }
    }

    fn remove_version(&mut self, place: &Place) {
        self.cleared.remove(place);
        let Some(versions) = self.subjects.get_mut(&place.0) else { return };
        let Some(version) = versions.remove(&place.1) else { return };
        if versions.is_empty() {
            self.subjects.remove(&place.0);
            let name = name_of(&place.0);
            if self.namesakes.get_mut(name).is_some_and(|it| it.remove(&place.0) && it.is_empty()) {
                self.namesakes.remove(name);
            }
        }
        self.versions -= 1;
        self.bytes -= version.bytes;
        for target in version.schema.references().iter().map(|it| target_of(&place.0, it)) {
            if self.referrers.get_mut(&target).is_some_and(|it| it.remove(place) && it.is_empty()) {
                self.referrers.remove(&target);
            }
        }
        let id = (version.id, context_of(&place.0).to_owned());
        let Registered { schema, mut places } =
            self.ids.remove(&id).expect("each version is listed at its ID");
        places.retain(|it| it != place);
        let first = places.first().and_then(|it| self.version(it)).map(|it| it.schema.clone());
        if first.as_ref().is_some_and(|it| Arc::ptr_eq(it, &schema)) {
            self.ids.insert(id, Registered { schema, places });
            return;
        }
        self.sketches.remove(&(sketch(schema.kind(), schema.text()), id.1.clone(), id.0));
        for guid in schema.guids() {
            self.guids.remove(&(guid, id.1.clone(), id.0));
        }
        if let Some(first) = first {
            self.put_id(id, first, places);
        }
    }
}

// Queries.
impl Store {
    /// All subjects that have a version, even if it is soft-deleted.
    pub(super) fn subjects(&self) -> impl Iterator<Item = (&str, &Versions)> {
        self.subjects.iter().map(|(name, versions)| (name.as_str(), versions))
    }

    /// Those of them that start with `prefix`.
    pub(super) fn subjects_from<'a>(
        &'a self,
        prefix: &str,
    ) -> impl Iterator<Item = (&'a str, &'a Versions)> + use<'a> {
        let prefix = prefix.to_owned();
        let from = self.subjects.range(prefix.clone()..).map(|it| (it.0.as_str(), it.1));
        from.take_while(move |it| it.0.starts_with(&prefix))
    }

    /// Those of them that are under `scope`, which is a subject or a context.
    pub(super) fn subjects_within<'a>(
        &'a self,
        scope: &'a str,
    ) -> impl Iterator<Item = (&'a str, &'a Versions)> {
        let count = if name_of(scope).is_empty() { usize::MAX } else { 1 };
        let candidates = self.subjects_from(if scope == GLOBAL { "" } else { scope }).take(count);
        candidates.filter(move |it| is_within(it.0, scope))
    }

    /// The subjects with this name in named contexts, if `subject` is in the default context.
    pub(super) fn namesakes(&self, subject: &str) -> impl Iterator<Item = &str> + use<'_> {
        let found = self.namesakes.get(subject).filter(|_| context_of(subject).is_empty());
        found.into_iter().flatten().map(String::as_str)
    }

    pub(super) fn has_namesakes(&self) -> bool {
        !self.namesakes.is_empty()
    }

    /// Every context that has ever had a record.
    pub(super) fn contexts(&self) -> impl Iterator<Item = (&str, &Context)> {
        self.contexts.iter().map(|(name, it)| (name.as_str(), it))
    }

    pub(super) fn context(&self, context: &str) -> &Context {
        static NEW: Context = Context { highest_id: 0, loss: None, is_recorded: false };
        self.contexts.get(context).unwrap_or(&NEW)
    }

    pub(super) fn versions(&self, subject: &str) -> &Versions {
        static NONE: Versions = Versions::new();
        self.subjects.get(subject).unwrap_or(&NONE)
    }

    pub(super) fn version(&self, (subject, version): &Place) -> Option<&Version> {
        self.subjects.get(subject)?.get(version)
    }

    pub(super) fn registered(&self, context: &str, id: i32) -> Option<&Registered> {
        self.ids.get(&(id, context.to_owned()))
    }

    /// The newest version of `subject` that has the ID.
    pub(super) fn version_with_id(&self, subject: &str, id: i32) -> Option<i32> {
        let places = &self.registered(context_of(subject), id)?.places;
        let versions = self.versions(subject);
        // Either list can be long: all keys may share one schema.
        match places.len() < versions.len() {
            true => places.iter().filter(|it| it.0 == subject).map(|it| it.1).max(),
            false => versions.iter().rfind(|it| it.1.id == id).map(|it| *it.0),
        }
    }

    /// The subject that has the ID which a record of `subject` names: `subject` itself, or else the
    /// one with its name in another context. The version follows it. It fails if other contexts
    /// disagree, because a guess could read the record as something else.
    pub(super) fn holder_of<'a>(
        &'a self,
        subject: &'a str,
        id: i32,
    ) -> Result<Option<(&'a str, i32)>, Error> {
        let holding = |it| Some((it, self.version_with_id(it, id)?));
        if let Some(own) = holding(subject) {
            return Ok(Some(own));
        }
        let others = Vec::from_iter(self.namesakes(subject).filter_map(holding));
        let mut meanings = others.iter().filter_map(|it| self.registered(context_of(it.0), id));
        let first = meanings.next().map(|it| it.schema.guid());
        // Each context resolves the same references to schemas of its own.
        if meanings.all(|it| Some(it.schema.guid()) == first && it.schema.references().is_empty()) {
            return Ok(others.first().copied());
        }
        let message = format!(
            "ID {id} means different schemas for subject '{subject}' in several contexts. Add the \
             writer's context to the registry's URL, as in /contexts/.NAME."
        );
        Err(Error::new(NOT_PERMITTED, message).unless_stale())
    }

    /// Whether a record of `subject` with the ID of a namesake's `version` is read with its schema.
    pub(super) fn leads_to(&self, subject: &str, version: &Version) -> bool {
        matches!(self.holder_of(subject, version.id), Ok(Some(it)) if it.0 != subject)
    }

    /// The IDs that have `guid`, with their contexts. Those whose own GUID it is hide the others.
    pub(super) fn ids_of_guid(&self, guid: u128) -> Vec<(&str, i32, &Registered)> {
        let all = self.guids.range((guid, String::new(), i32::MIN)..).take_while(|it| it.0 == guid);
        let registered = all.filter_map(|(_, context, id)| {
            Some((context.as_str(), *id, self.registered(context, *id)?))
        });
        let (own, others): (Vec<_>, _) = registered.partition(|it| it.2.schema.guid() == guid);
        if own.is_empty() { others } else { own }
    }

    /// The IDs of `context` whose schemas have this sketch.
    pub(super) fn ids_with(&self, context: &str, sketch: Sketch) -> impl Iterator<Item = i32> {
        let bound = |id| (sketch, context.to_owned(), id);
        self.sketches.range(bound(i32::MIN)..=bound(i32::MAX)).map(|it| it.2)
    }

    /// The schema that the ID of a version of `subject` means.
    pub(super) fn meaning<'a>(&'a self, subject: &str, version: &'a Version) -> &'a Arc<Schema> {
        self.registered(context_of(subject), version.id).map_or(&version.schema, |it| &it.schema)
    }

    pub(super) fn referrers(&self, place: &Place) -> impl Iterator<Item = &Place> + use<'_> {
        self.referrers.get(place).into_iter().flatten()
    }

    /// The setting of exactly this subject or context.
    pub(super) fn setting(&self, setting: Setting, scope: &str) -> Option<&Fields> {
        self.settings.get(&(setting, scope.to_owned())).map(|it| &it.0)
    }

    /// The scopes that start with `prefix` and have such a setting.
    pub(super) fn settings_from<'a>(
        &'a self,
        setting: Setting,
        prefix: &'a str,
    ) -> impl Iterator<Item = &'a str> {
        let from = self.settings.range((setting, prefix.to_owned())..).map(|it| it.0);
        from.take_while(move |it| it.0 == setting && it.1.starts_with(prefix)).map(|it| &*it.1)
    }

    /// A field from the nearest setting that has it.
    pub(super) fn effective(&self, setting: Setting, scope: &str, name: &str) -> Option<&Value> {
        let field = |scope| self.setting(setting, scope)?.get(name).filter(|it| !it.is_null());
        scopes_of(scope).find_map(field)
    }

    /// The subject for which `subject` is another name. An alias is not followed further.
    pub(super) fn aliased(&self, subject: &str) -> Option<String> {
        let alias = self.setting(Setting::Config, subject)?.get("alias")?.as_str()?;
        let is_alias = !alias.is_empty() && !name_of(subject).is_empty();
        is_alias.then(|| qualified(context_of(subject), alias))
    }

    pub(super) fn keys(&self) -> &Keys {
        &self.keys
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

    /// They are none if `scope` has no such setting.
    pub(super) fn tombstones_of_setting(&self, setting: Setting, scope: &str) -> Vec<Record> {
        let key = self.setting(setting, scope).map(|_| Key::Setting(setting, scope.to_owned()));
        key.map(|it| self.tombstones(&it)).unwrap_or_default()
    }

    /// Tombstones for the versions of `subject` that only its last `DELETE_SUBJECT` keeps dropped.
    pub(super) fn tombstones_of_cleared(&self, subject: &str) -> Vec<Record> {
        let from = self.cleared.range((subject.to_owned(), i32::MIN)..);
        let cleared = from.take_while(|it| it.0 == subject);
        cleared.flat_map(|it| self.tombstones(&Key::Schema(it.0.clone(), it.1))).collect()
    }
}

/// The record that keeps a context's IDs up to `highest_id` from being given out again. Other
/// registries take it for a subject's configuration.
pub(super) fn ids_record(context: &str, highest_id: i32, loss: Option<&Loss>) -> Record {
    let mut value = json!({ "compatibilityLevel": "BACKWARD", "maxId": highest_id });
    if let Some((topic, epoch)) = loss {
        value["lossTopic"] = topic.as_str().into();
        value["lossEpoch"] = (*epoch).into();
    }
    Key::Setting(Setting::Config, format!("{context}{IDS_NAME}")).with(&value)
}

/// The version that a schema of `subject` refers to. It is in the same context, unless it says so.
pub(super) fn target_of(subject: &str, reference: &Reference) -> Place {
    (qualified(context_of(subject), &reference.subject), reference.version)
}
