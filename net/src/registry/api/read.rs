//! The requests that read subjects, versions and IDs.

use std::{collections::BTreeSet, sync::Arc};

use millrace_engine::acl::Operation::Describe;
use serde_json::{Value, json};

use super::{Answer, Call, Decision, parse_version};
use crate::{
    client::registry::SchemaId,
    limits::{REGISTRY_RESPONSE_BYTES, REGISTRY_SCHEMA_ROWS},
    registry::{
        error::{Error, SCHEMA_NOT_FOUND},
        jobs::{Document, Stop, Task},
        record::context_of,
        schema::{PROTOBUF, Schema, parse_guid},
        store::{Place, Registered, Version},
    },
};

// Subjects and their versions.
impl Call<'_> {
    /// The subjects that the user sees, and that have the prefix which the request names.
    fn selected_subjects(&self) -> impl Iterator<Item = &str> {
        let prefix = self.request.parameter("subjectPrefix");
        let in_any_context = prefix.strip_prefix(":*:");
        let prefix = prefix.strip_prefix(":.:").unwrap_or(prefix);
        let is_selected = move |subject: &&str| match in_any_context {
            Some(prefix) => subject[context_of(subject).len()..].starts_with(prefix),
            None => subject.starts_with(prefix),
        };
        self.store.subjects().map(|it| it.0).filter(is_selected).filter(|it| self.caller.sees(it))
    }

    /// Whether the parameters `deleted` and `deletedOnly` select something in this state.
    fn shows(&self, is_deleted: bool) -> bool {
        match self.request.flag("deletedOnly") {
            true => is_deleted,
            false => !is_deleted || self.request.flag("deleted"),
        }
    }

    pub(super) fn list_subjects(&self) -> Value {
        let is_shown = |it: &&str| self.shows(self.versions(it, false).next_back().is_none());
        self.request.page(self.selected_subjects().filter(is_shown)).collect()
    }

    pub(super) fn list_schemas(&self) -> Decision {
        let count = if self.request.flag("latestOnly") { 1 } else { usize::MAX };
        let all = self.selected_subjects().flat_map(|subject| {
            let shown = self.versions(subject, true).rev().filter(|it| self.shows(it.1.is_deleted));
            Vec::from_iter(shown.take(count)).into_iter().rev().map(move |it| (subject, it))
        });
        let rows = Vec::from_iter(self.request.page(all).take(REGISTRY_SCHEMA_ROWS));
        let bytes: usize = rows.iter().map(|(_, it)| it.1.schema.text().len()).sum();
        if bytes > REGISTRY_RESPONSE_BYTES / 2 {
            let message = "These schemas are too large for one response. Pass a lower limit.";
            return Err(Error::new(400, message).into());
        }
        let shown = rows.into_iter().map(|(subject, it)| self.shown_version(subject, it));
        Ok(shown.collect::<Result<Value, Stop>>()?.into())
    }

    pub(super) fn list_versions(&self, subject: &str) -> Decision {
        self.caller.require(Describe, subject)?;
        let shown = self.versions(subject, true).filter(|it| self.shows(it.1.is_deleted));
        let numbers = Vec::from_iter(shown.map(|it| it.0));
        if numbers.is_empty() {
            return Err(Error::no_subject(subject).into());
        }
        Ok(Value::from_iter(self.request.page(numbers.into_iter())).into())
    }

    fn readable_version(&self, subject: &str, text: &str) -> Result<(i32, &Version), Error> {
        let with_deleted = self.request.flag("deleted");
        match parse_version(text)? {
            Some(number) => self.caller.require_version(self.store, &(subject.into(), number))?,
            None => self.caller.require(Describe, subject)?,
        }
        self.named_version(subject, text, with_deleted)
    }

    pub(super) fn get_version(&self, subject: &str, text: &str) -> Decision {
        Ok(self.shown_version(subject, self.readable_version(subject, text)?)?.into())
    }

    pub(super) fn text_of_version(&self, subject: &str, text: &str) -> Decision {
        let (_, version) = self.readable_version(subject, text)?;
        Ok(bare(self.text(subject, &version.schema)?))
    }

    pub(super) fn referenced_by(&self, subject: &str, text: &str) -> Decision {
        self.caller.require(Describe, subject)?;
        let place = (subject.to_owned(), self.named_version(subject, text, true)?.0);
        let seen = self.store.referrers(&place).filter(|it| self.caller.sees(&it.0));
        let live = seen.filter_map(|it| self.store.version(it)).filter(|it| !it.is_deleted);
        let ids = BTreeSet::from_iter(live.map(|it| it.id));
        Ok(Value::from_iter(self.request.page(ids.into_iter())).into())
    }

    /// The latest version whose metadata, which another registry has stored, has these properties.
    pub(super) fn latest_with_metadata(&self, subject: &str) -> Decision {
        self.caller.require(Describe, subject)?;
        let has_all = |(_, version): &(i32, &Version)| {
            let mut wanted = self.request.values("key").zip(self.request.values("value"));
            let metadata = version.schema.attached("metadata");
            metadata.is_some_and(|it| wanted.all(|(key, value)| it["properties"][key] == value))
        };
        let found = self.versions(subject, self.request.flag("deleted")).rfind(has_all);
        let found = found.ok_or_else(|| Error::new(SCHEMA_NOT_FOUND, "Schema not found"))?;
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
        Ok(shown)
    }

    fn shown(&self, subject: &str, schema: &Arc<Schema>) -> Result<Value, Stop> {
        Ok(self.with_guid(schema.shown(self.text(subject, schema)?), schema))
    }

    /// Clients that can put a GUID into a record's header also accept unknown fields.
    pub(super) fn with_guid(&self, mut shown: Value, schema: &Schema) -> Value {
        if self.request.is_tolerant {
            shown["guid"] = SchemaId::Guid(schema.guid()).to_string().into();
        }
        shown
    }

    /// The stored text, or with `format=serialized` the descriptor of a Protobuf schema.
    fn text<'a>(&'a self, subject: &str, schema: &'a Arc<Schema>) -> Result<&'a str, Stop> {
        let format = self.request.parameter("format");
        if schema.kind() != PROTOBUF || !format.eq_ignore_ascii_case("serialized") {
            return Ok(schema.text());
        }
        let document = Document::resolve(self.store, subject, schema)?;
        Ok(&self.evidence.of(Task::Serialize, &document)?.text)
    }
}

// IDs and GUIDs.
impl Call<'_> {
    /// The parameter `subject` says in which context the ID is.
    fn registered(&self, text: &str) -> Result<&Registered, Error> {
        let unknown = || Error::new(SCHEMA_NOT_FOUND, format!("Schema {text} not found"));
        let id = text.parse().map_err(|_| Error::new(404, "HTTP 404 Not Found"))?;
        let context = context_of(self.request.parameter("subject"));
        let found = self.store.registered(context, id).ok_or_else(unknown)?;
        self.caller.require_id(self.store, id, found).map(|()| found)
    }

    pub(super) fn schema_by_id(&self, id: &str) -> Decision {
        let found = self.registered(id)?;
        let mut shown = self.shown(&found.places[0].0, &found.schema)?;
        if self.request.flag("fetchMaxId") {
            shown["maxId"] = self.store.highest_id().into();
        }
        Ok(shown.into())
    }

    pub(super) fn text_by_id(&self, id: &str) -> Decision {
        let found = self.registered(id)?;
        Ok(bare(self.text(&found.places[0].0, &found.schema)?))
    }

    pub(super) fn schema_by_guid(&self, text: &str) -> Decision {
        let mut refusal = Error::new(SCHEMA_NOT_FOUND, format!("Schema {text} not found"));
        let guid = parse_guid(text).ok_or_else(|| Error::new(404, "HTTP 404 Not Found"))?;
        for (_, id, found) in self.store.ids().filter(|it| it.2.schema.guid() == guid) {
            match self.caller.require_id(self.store, id, found) {
                Ok(()) => return Ok(self.shown(&found.places[0].0, &found.schema)?.into()),
                Err(denial) => refusal = denial,
            }
        }
        Err(refusal.into())
    }

    fn places_of_id(&self, id: &str) -> Result<BTreeSet<&Place>, Error> {
        let is_shown = |place: &&Place| {
            self.store.version(place).is_some_and(|it| self.shows(it.is_deleted))
                && self.caller.sees_version(self.store, place)
        };
        Ok(self.registered(id)?.places.iter().filter(is_shown).collect())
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

/// A response that is only the text of a schema.
fn bare(text: &str) -> Answer {
    Answer { body: text.to_owned(), records: Vec::new(), deletes: None }
}
