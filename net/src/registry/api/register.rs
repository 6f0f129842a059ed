//! Registers a schema, or imports one with its ID.

use std::sync::Arc;

use millrace_engine::acl::Operation::Write;
use serde_json::{Value, json};

use super::{Answer, Call, Decision, settings::IMPORT};
use crate::{
    limits::{REGISTRY_VERSIONS, SCHEMA_BYTES},
    registry::{
        error::{Error, INCOMPATIBLE, INVALID_SCHEMA, NOT_PERMITTED, SCHEMA_TOO_LARGE},
        jobs::{Document, Stop, Task, missing},
        record::{Record, context_of},
        schema::Schema,
        store::{Version, ids_record, target_of},
    },
};

fn not_permitted(message: impl Into<String>) -> Stop {
    Error::new(NOT_PERMITTED, message).into()
}

impl Call<'_> {
    pub(super) fn register(&self, subject: &str) -> Decision {
        if let Some(field) = self.request.body.unsupported() {
            let message = format!("This registry has no metadata or rules. Leave out {field}.");
            return Err(not_permitted(message));
        }
        let is_import = self.mode(subject) == IMPORT;
        let id = self.request.body.id.filter(|id| *id > 0 || *id == 0 && is_import);
        if let Some(id) = id.filter(|_| is_import) {
            return self.import(subject, id);
        }
        let known = self.find_version(subject, false)?;
        if let Some(known) = known.filter(|it| id.is_none_or(|id| id == it.1.id)) {
            return Ok(self.registered_as(known, Vec::new()));
        }
        self.caller.require(Write, subject)?;
        self.check_new(subject)?;
        match (is_import, id) {
            (false, None) => self.add_version(subject),
            (true, _) => Err(not_permitted(format!(
                "Subject '{subject}' is in IMPORT mode, in which a new schema needs an id."
            ))),
            (false, Some(_)) => Err(not_permitted(format!(
                "Subject '{subject}' is not in IMPORT mode, so a new schema cannot have an id."
            ))),
        }
    }

    fn check_new(&self, subject: &str) -> Result<(), Stop> {
        self.check_writable(Some(subject))?;
        if !context_of(subject).is_empty() {
            return Err(not_permitted("This registry has no contexts. Use a plain subject."));
        }
        let (count, bytes) = (self.store.version_count(), self.store.bytes());
        if count >= REGISTRY_VERSIONS || bytes >= self.bytes_max {
            return Err(not_permitted(format!(
                "The registry is full: it has {count} of {REGISTRY_VERSIONS} versions, in {} of {} \
                 MiB. Delete versions permanently.",
                bytes >> 20,
                self.bytes_max >> 20
            )));
        }
        Ok(())
    }

    fn add_version(&self, subject: &str) -> Decision {
        let new = self.submitted(subject)?;
        for place in new.schema.references().iter().map(|it| target_of(subject, it)) {
            self.store
                .version(&place)
                .filter(|it| !it.is_deleted)
                .ok_or_else(|| missing(&place))?;
        }
        let number = self.next_version(subject)?;
        if self.request.body.version.is_some_and(|it| it > 0 && it != number) {
            let message = format!("The next version of subject '{subject}' is {number}.");
            return Err(Error::new(INVALID_SCHEMA, message).into());
        }
        let latest = self.versions(subject, false).next_back();
        if latest.is_some_and(|it| it.1.schema.attached("ruleSet").is_some()) {
            return Err(not_permitted(format!(
                "The latest version of subject '{subject}' has rules, which a new version would \
                 lose, because this registry has none. Delete the subject, or use another one."
            )));
        }
        let stored = self.to_store(&new)?;
        self.evidence.of(Task::Validate, &new)?;
        let problems = self.problems(subject, &new, &self.predecessors(subject))?;
        if !problems.is_empty() {
            let message = format!(
                "Schema being registered is incompatible with an earlier schema for subject \
                 '{subject}', whose compatibility level is {}. {}",
                self.level(subject),
                problems.join(" ")
            );
            return Err(Error::new(INCOMPATIBLE, message).into());
        }
        let mut records = Vec::new();
        let version = match self.find_id(&new)? {
            Some((id, schema)) => Version::new(id, schema.clone()),
            None => Version::new(self.next_id(&mut records)?, stored),
        };
        records.push(version.record(subject, number, false));
        Ok(self.registered_as((number, &version), records))
    }

    /// The ID that an equal schema has under any subject, even if that is soft-deleted.
    fn find_id(&self, new: &Document) -> Result<Option<(i32, &Arc<Schema>)>, Stop> {
        let is_plain = |it: &Schema| it.attached("metadata").or(it.attached("ruleSet")).is_none();
        let all = self.store.ids().filter(|it| it.0.is_empty() && is_plain(&it.2.schema));
        self.find(new, all.map(|(_, id, it)| ((id, &it.schema), &it.schema)))
    }

    /// After a loss of records, `records` gets the one that notes the jump.
    fn next_id(&self, records: &mut Vec<Record>) -> Result<i32, Stop> {
        let skipped = self.gap.as_ref().map_or(0, |gap| gap.ids);
        let id = self.store.highest_id().checked_add(skipped + 1);
        let id = id.ok_or_else(|| not_permitted("The registry has used up its IDs."))?;
        records.extend(self.gap.as_ref().map(|gap| ids_record(id, Some(&gap.loss))));
        Ok(id)
    }

    fn next_version(&self, subject: &str) -> Result<i32, Stop> {
        let last = self.versions(subject, true).next_back().map_or(0, |it| it.0.max(0));
        last.checked_add(1).ok_or_else(|| not_permitted("The subject has used up its versions."))
    }

    /// The schema with the text that the worker has chosen for it.
    fn to_store(&self, new: &Document) -> Result<Arc<Schema>, Stop> {
        let text = &self.evidence.of(Task::Identify, new)?.text;
        let references = new.schema.references();
        let bytes =
            Value::from(text.as_str()).to_string().len() + json!(references).to_string().len();
        if bytes > SCHEMA_BYTES {
            let message = format!(
                "The schema takes {bytes} bytes as it is stored, and the limit is {SCHEMA_BYTES}. \
                 Move parts of it into references."
            );
            return Err(Error::new(SCHEMA_TOO_LARGE, message).into());
        }
        Ok(Arc::new(Schema::new(new.schema.kind(), text, references.to_vec())))
    }

    /// Another registry has accepted the schema, so it is neither validated nor compared.
    fn import(&self, subject: &str, id: i32) -> Decision {
        self.caller.require_cluster()?;
        let new = self.submitted(subject)?;
        let schema = match self.store.registered(context_of(subject), id) {
            Some(taken) if self.find(&new, [((), &taken.schema)].into_iter())?.is_some() => {
                taken.schema.clone()
            }
            Some(_) => return Err(not_permitted(format!("ID {id} belongs to another schema."))),
            None => self.to_store(&new)?,
        };
        let number = match self.request.body.version.filter(|it| *it > 0) {
            Some(number) => number,
            None => match self.versions(subject, false).rfind(|it| it.1.id == id) {
                Some((number, _)) => number,
                None => self.next_version(subject)?,
            },
        };
        match self.store.versions(subject).get(&number) {
            Some(known) if known.id == id => Ok(self.registered_as((number, known), Vec::new())),
            Some(other) => Err(not_permitted(format!(
                "Version {number} of subject '{subject}' exists, and has the ID {}.",
                other.id
            ))),
            None => {
                self.check_new(subject)?;
                let version = Version::new(id, schema);
                let records = vec![version.record(subject, number, false)];
                Ok(self.registered_as((number, &version), records))
            }
        }
    }

    fn registered_as(&self, (number, version): (i32, &Version), records: Vec<Record>) -> Answer {
        let mut body = self.with_guid(json!({ "id": version.id }), &version.schema);
        if self.request.is_tolerant {
            body["version"] = number.into();
        }
        Answer::after(records, &body)
    }
}
