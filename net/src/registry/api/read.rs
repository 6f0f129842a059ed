//! The requests that read subjects, versions and IDs.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use millrace_engine::acl::Operation::Describe;
use serde_json::{Value, json};

use super::{Answer, Call, Decision, parse_version};
use crate::{
    client::registry::SchemaId,
    limits::{REGISTRY_RESPONSE_BYTES, REGISTRY_SCHEMA_ROWS},
    registry::{
        error::{Error, SCHEMA_NOT_FOUND},
        jobs::{Document, Job, Stop, Task},
        record::Setting,
        schema::{AVRO, PROTOBUF, Reference, Schema, parse_guid},
        store::{Place, Registered, Version, target_of},
        subject::{ANY_CONTEXT, context_label, context_of, name_of},
    },
};

/// Whether `subject` starts with `prefix`, in the context that this names or in any.
fn has_prefix(subject: &str, prefix: &str) -> bool {
    match prefix.strip_prefix(ANY_CONTEXT) {
        Some(prefix) => name_of(subject).starts_with(prefix),
        None => subject.starts_with(prefix) && context_of(subject) == context_of(prefix),
    }
}

// Subjects and their versions.
impl Call<'_> {
    /// The subjects that the user sees, and that have `prefix`.
    fn selected_subjects<'a>(&'a self, prefix: &'a str) -> impl Iterator<Item = &'a str> {
        let from = if prefix.starts_with(ANY_CONTEXT) { "" } else { prefix };
        let subjects = self.store.subjects_from(from).map(|it| it.0);
        subjects.filter(move |it| has_prefix(it, prefix) && self.caller.sees(it))
    }

    /// Whether the parameters `deleted` and `deletedOnly` select something in this state.
    fn shows(&self, is_deleted: bool) -> bool {
        match self.request.flag("deletedOnly") {
            true => is_deleted,
            false => !is_deleted || self.request.flag("deleted"),
        }
    }

    /// Without a prefix and a context, it lists the subjects of all contexts.
    pub(super) fn list_subjects(&self) -> Value {
        let default = if self.request.context.is_some() { "" } else { ANY_CONTEXT };
        let prefix = self.request.values("subjectPrefix").next().unwrap_or(default);
        let prefix = self.request.qualified(prefix);
        let is_shown = |it: &&str| self.shows(self.versions(it, false).next_back().is_none());
        self.request.page(self.selected_subjects(&prefix).filter(is_shown)).collect()
    }

    /// With `aliases`, the aliases that have `prefix` by their targets, if the user sees both.
    fn selected_aliases(&self, prefix: &str) -> BTreeMap<String, Vec<&str>> {
        let mut aliases = BTreeMap::<_, Vec<_>>::new();
        if self.request.flag("aliases") {
            let scopes = self.store.settings_from(Setting::Config, "");
            for alias in scopes.filter(|it| has_prefix(it, prefix) && self.caller.sees(it)) {
                if let Some(target) = self.store.aliased(alias).filter(|it| self.caller.sees(it)) {
                    aliases.entry(target).or_default().push(alias);
                }
            }
        }
        aliases
    }

    pub(super) fn list_schemas(&self) -> Decision {
        let prefix = self.request.qualified(self.request.parameter("subjectPrefix"));
        let aliases = self.selected_aliases(&prefix);
        let subjects = self.selected_subjects(&prefix).chain(aliases.keys().map(String::as_str));
        let count = if self.request.flag("latestOnly") { 1 } else { usize::MAX };
        let all = BTreeSet::from_iter(subjects).into_iter().flat_map(|subject| {
            let shown = self.versions(subject, true).rev().filter(|it| self.shows(it.1.is_deleted));
            Vec::from_iter(shown.take(count)).into_iter().rev().map(move |it| (subject, it))
        });
        let rule = self.request.parameter("ruleType");
        let all =
            all.filter(|(_, it)| rule.is_empty() || it.1.schema.contract().has_rule_of_type(rule));
        let rows = Vec::from_iter(self.request.page(all).take(REGISTRY_SCHEMA_ROWS));
        self.check_size(rows.iter().map(|(subject, it)| (*subject, &it.1.schema)))?;
        // With one job for each decision, each row would be built again for all later rows.
        let (mut list, mut jobs) = (Vec::new(), Vec::new());
        for (subject, it) in rows {
            match self.shown_version(subject, it) {
                Ok(mut shown) => {
                    aliases.get(subject).into_iter().for_each(|it| shown["aliases"] = json!(it));
                    list.push(shown);
                }
                Err(Stop::Needs(more)) => jobs.extend(more),
                Err(refusal) => return Err(refusal),
            }
        }
        if jobs.is_empty() { Ok(Value::from(list).into()) } else { Err(Stop::Needs(jobs)) }
    }

    /// Refuses a list of these schemas of these subjects before it is built, if it is too large.
    fn check_size<'a>(
        &self,
        schemas: impl Iterator<Item = (&'a str, &'a Arc<Schema>)>,
    ) -> Result<(), Error> {
        let is_resolved = self.request.parameter("format").eq_ignore_ascii_case("resolved");
        let mut bytes = 0;
        for (subject, schema) in schemas {
            bytes += schema.text().len() + schema.contract().bytes();
            if is_resolved && schema.kind() == AVRO {
                bytes += Document::resolve(self.store, subject, schema)?.imported_bytes();
            }
            if bytes > REGISTRY_RESPONSE_BYTES / 2 {
                let message = "These schemas are too large for one response. Pass a lower limit.";
                return Err(Error::new(400, message));
            }
        }
        Ok(())
    }

    pub(super) fn list_versions(&self, subject: &str) -> Decision {
        self.caller.require(Describe, subject)?;
        let is_signed = self.request.flag("deletedAsNegative");
        let with_deleted = is_signed || self.shows(true);
        if self.versions(subject, with_deleted).next().is_none() {
            return Err(Error::no_subject(subject).into());
        }
        let shown =
            self.versions(subject, true).filter(|it| is_signed || self.shows(it.1.is_deleted));
        let signed = |(number, it): (i32, &Version)| match is_signed && it.is_deleted {
            true => number.saturating_neg(),
            false => number,
        };
        Ok(Value::from_iter(self.request.page(shown.map(signed))).into())
    }

    /// The version with its subject. One without a context is also looked for in other contexts.
    fn readable_version<'a>(
        &'a self,
        subject: &'a str,
        text: &str,
        with_deleted: bool,
    ) -> Result<(&'a str, (i32, &'a Version)), Error> {
        let number = parse_version(text)?;
        let read = |subject: &'a str| {
            match number {
                Some(it) => self.caller.require_version(self.store, &(subject.into(), it))?,
                None => self.caller.require(Describe, subject)?,
            }
            Ok((subject, self.named_version(subject, text, with_deleted)?))
        };
        let elsewhere = || {
            let found = self.store.namesakes(subject).find_map(|it| read(it).ok());
            found.filter(|(_, it)| self.may_stand_for(subject, it.1))
        };
        read(subject).or_else(|error: Error| elsewhere().ok_or(error))
    }

    pub(super) fn get_version(&self, subject: &str, text: &str) -> Decision {
        let (subject, found) =
            self.readable_version(subject, text, self.request.flag("deleted"))?;
        Ok(self.shown_version(subject, found)?.into())
    }

    pub(super) fn text_of_version(&self, subject: &str, text: &str) -> Decision {
        let (subject, found) =
            self.readable_version(subject, text, self.request.flag("deleted"))?;
        Ok(Answer::of_text(self.text(subject, &found.1.schema)?))
    }

    pub(super) fn referenced_by(&self, subject: &str, text: &str) -> Decision {
        self.caller.require(Describe, subject)?;
        let with_deleted = self.request.flag("deleted") || parse_version(text)?.is_some();
        let (subject, found) = self.readable_version(subject, text, with_deleted)?;
        let place = (subject.to_owned(), found.0);
        let seen = self.store.referrers(&place).filter(|it| self.caller.sees(&it.0));
        let live =
            seen.filter_map(|it| self.store.version(it)).filter(|it| self.shows(it.is_deleted));
        let ids = BTreeSet::from_iter(live.map(|it| it.id));
        Ok(Value::from_iter(self.request.page(ids.into_iter())).into())
    }

    /// The latest version whose metadata has these properties.
    pub(super) fn latest_with_metadata(&self, subject: &str) -> Decision {
        self.caller.require(Describe, subject)?;
        let has_all = |(_, version): &(i32, &Version)| {
            let mut wanted = self.request.values("key").zip(self.request.values("value"));
            let contract = version.schema.contract();
            contract.metadata.is_some()
                && wanted.all(|(key, value)| contract.property(key) == Some(value))
        };
        let found = self.versions(subject, self.request.flag("deleted")).rfind(has_all);
        let found = found.ok_or_else(|| self.no_such_schema(subject))?;
        Ok(self.shown_version(subject, found)?.into())
    }

    pub(super) fn shown_version(
        &self,
        subject: &str,
        (number, version): (i32, &Version),
    ) -> Result<Value, Stop> {
        let mut shown = self.shown(subject, &version.schema)?;
        shown["subject"] = subject.into();
        shown["version"] = number.into();
        shown["id"] = version.id.into();
        self.add_state(&mut shown, version);
        Ok(shown)
    }

    fn add_state(&self, shown: &mut Value, version: &Version) {
        if self.request.is_tolerant {
            shown["deleted"] = version.is_deleted.into();
            version.timestamp_ms.into_iter().for_each(|it| shown["ts"] = it.into());
        }
    }

    /// Clients that can put a GUID into a record's header also accept unknown fields.
    fn shown(&self, subject: &str, schema: &Arc<Schema>) -> Result<Value, Stop> {
        let mut shown = schema.shown(self.text(subject, schema)?);
        if self.request.is_tolerant {
            shown["guid"] = SchemaId::Guid(schema.guid()).to_string().into();
            shown["schemaType"] = schema.kind().into();
        }
        if !schema.references().is_empty() && !self.request.parameter("referenceFormat").is_empty()
        {
            let qualified =
                |it: &Reference| Reference { subject: target_of(subject, it).0, ..it.clone() };
            shown["references"] = json!(Vec::from_iter(schema.references().iter().map(qualified)));
        }
        Ok(shown)
    }

    /// The stored text, or the form that `format` names. Clients ask before they know the type.
    fn text<'a>(&'a self, subject: &str, schema: &'a Arc<Schema>) -> Result<&'a str, Stop> {
        let format = self.request.parameter("format").to_ascii_lowercase();
        match (schema.kind(), format.as_str()) {
            (AVRO, "resolved") | (PROTOBUF, "serialized" | "ignore_extensions") => {
                let document = Document::resolve(self.store, subject, schema)?;
                let job = Job::new(Task::Format, &[&document]).with_data(&format);
                Ok(&self.evidence.of_job(job)?.text)
            }
            (PROTOBUF, _) if may_mislead_java(schema.text()) => {
                match Document::resolve(self.store, subject, schema) {
                    Ok(document) => Ok(&self.evidence.of(Task::Format, &document)?.text),
                    Err(_) => Ok(schema.text()),
                }
            }
            _ => Ok(schema.text()),
        }
    }
}

/// Whether release 0.7.0 may have printed `text` with a map or a group before a nested message.
/// The worker decides that, and corrects it.
fn may_mislead_java(text: &str) -> bool {
    let is_nested_after = |it| text.split_once(it).is_some_and(|it| it.1.contains("  message "));
    ["  map<", " group "].into_iter().any(is_nested_after) && !text.contains("\n\n ")
}

/// What a request for an ID has found.
struct Found<'a> {
    registered: &'a Registered,
    /// The version of the request's subject that has the ID.
    holder: Option<Place>,
    /// See [`Answer::is_tentative`].
    is_tentative: bool,
}

// IDs and GUIDs.
impl Call<'_> {
    /// The parameter `subject` says in which context the ID is. If it names none, that is the
    /// context in which such a subject has the ID, or else the default one.
    fn registered(&self, text: &str) -> Result<Found<'_>, Error> {
        let unknown = || Error::new(SCHEMA_NOT_FOUND, format!("Schema {text} not found"));
        let id = text.parse().map_err(|_| Error::new(404, "HTTP 404 Not Found"))?;
        let subject = self.request.qualified(self.request.parameter("subject"));
        let subject = self.unaliased(subject.trim_start_matches(ANY_CONTEXT).to_owned());
        let holder = self.store.holder_of(&subject, id)?.filter(|_| !subject.is_empty());
        let context = context_of(holder.map_or(&subject, |it| it.0));
        let registered = self.store.registered(context, id).ok_or_else(unknown)?;
        self.caller.require_id(self.store, id, registered)?;
        let is_plain = !subject.is_empty() && context_of(&subject).is_empty();
        Ok(Found {
            registered,
            is_tentative: is_plain && holder.is_none_or(|it| it.0 != subject),
            holder: holder.map(|it| (it.0.to_owned(), it.1)),
        })
    }

    pub(super) fn schema_by_id(&self, id: &str) -> Decision {
        let Found { registered, holder, is_tentative } = self.registered(id)?;
        let first = &registered.places[0];
        let mut shown = self.shown(&first.0, &registered.schema)?;
        let holder = holder.filter(|it| self.request.is_tolerant && self.caller.sees(&it.0));
        if let Some((subject, version)) = &holder {
            shown["subject"] = subject.as_str().into();
            shown["version"] = (*version).into();
        }
        if let Some(version) = self.store.version(holder.as_ref().unwrap_or(first)) {
            self.add_state(&mut shown, version);
        }
        if self.request.flag("fetchMaxId") {
            shown["maxId"] = self.store.context(context_of(&first.0)).highest_id.into();
        }
        Ok(Answer { is_tentative, ..shown.into() })
    }

    pub(super) fn text_by_id(&self, id: &str) -> Decision {
        let Found { registered, is_tentative, .. } = self.registered(id)?;
        let text = self.text(&registered.places[0].0, &registered.schema)?;
        Ok(Answer { is_tentative, ..Answer::of_text(text) })
    }

    /// The IDs with this GUID that the user sees. It fails if there are only others.
    fn with_guid(&self, text: &str) -> Result<Vec<(&str, i32, &Registered)>, Error> {
        let guid = parse_guid(text).ok_or_else(|| Error::new(404, "HTTP 404 Not Found"))?;
        let mut ids = self.store.ids_of_guid(guid);
        let mut denial = None;
        ids.retain(|it| {
            self.caller.require_id(self.store, it.1, it.2).map_err(|it| denial = Some(it)).is_ok()
        });
        denial.filter(|_| ids.is_empty()).map_or(Ok(ids), Err)
    }

    pub(super) fn schema_by_guid(&self, text: &str) -> Decision {
        let unknown = || Error::new(SCHEMA_NOT_FOUND, format!("Schema {text} not found"));
        let (_, _, found) = *self.with_guid(text)?.first().ok_or_else(unknown)?;
        Ok(self.shown(&found.places[0].0, &found.schema)?.into())
    }

    pub(super) fn ids_of_guid(&self, text: &str) -> Decision {
        let ids = self.with_guid(text)?.into_iter();
        Ok(Value::from_iter(ids.map(|it| json!({ "context": context_label(it.0), "id": it.1 })))
            .into())
    }

    fn places_of_id(&self, id: &str) -> Result<BTreeSet<&Place>, Error> {
        let is_shown = |place: &&Place| {
            self.store.version(place).is_some_and(|it| self.shows(it.is_deleted))
                && self.caller.sees_version(self.store, place)
        };
        Ok(self.registered(id)?.registered.places.iter().filter(is_shown).collect())
    }

    pub(super) fn subjects_of_id(&self, id: &str) -> Decision {
        let subjects = BTreeSet::from_iter(self.places_of_id(id)?.iter().map(|it| it.0.as_str()));
        Ok(Value::from_iter(self.request.page(subjects.into_iter())).into())
    }

    pub(super) fn versions_of_id(&self, id: &str) -> Decision {
        let places = self.request.page(self.places_of_id(id)?.into_iter());
        Ok(Value::from_iter(places.map(|it| json!({ "subject": it.0, "version": it.1 }))).into())
    }
}
