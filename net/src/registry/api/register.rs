//! Registers a schema, with the metadata and the rules that it inherits.

use std::{collections::BTreeSet, sync::Arc};

use millrace_engine::acl::Operation::{AlterConfigs, Write};
use serde_json::{Value, json};

use super::{Answer, Call, Decision};
use crate::{
    limits::{REGISTRY_ID_JUMP, REGISTRY_VERSIONS, SCHEMA_BYTES},
    registry::{
        error::{
            Error, INCOMPATIBLE, INVALID_SCHEMA, INVALID_SUBJECT, NOT_PERMITTED, SCHEMA_TOO_LARGE,
        },
        jobs::{Document, Stop, Task, missing},
        record::Record,
        request::Submission,
        schema::Schema,
        spelling::sketch,
        store::{Loss, Version, ids_record, target_of},
        subject::{ANY_CONTEXT, GLOBAL, context_of, name_of},
    },
};

pub(super) fn not_permitted(message: impl Into<String>) -> Stop {
    Error::new(NOT_PERMITTED, message).into()
}

impl Call<'_> {
    pub(super) fn register(&self, subject: &str) -> Decision {
        let is_import = self.is_importing(subject);
        let id = self.request.submission()?.id.filter(|id| *id > 0 || is_import);
        if let Some(id) = id.filter(|_| is_import) {
            return self.import(subject, id);
        }
        self.require_some_version(subject)?;
        let given = self.submitted(subject, &self.completed(subject)?)?;
        let new = self.normalized(subject, &given)?;
        if let Some(known) = self.find_registered(subject, &new, id)? {
            return self.registered_as(subject, known);
        }
        self.caller.require(Write, subject)?;
        self.check_new(subject)?;
        match (is_import, id) {
            (false, None) => self.add_version(subject, &given, &new),
            (true, _) => Err(not_permitted(format!(
                "Subject '{subject}' is in IMPORT mode, in which a new schema needs an id."
            ))),
            (false, Some(_)) => Err(not_permitted(format!(
                "Subject '{subject}' is not in IMPORT mode, so a new schema cannot have an id."
            ))),
        }
    }

    /// The request's schema. One without a text changes the metadata or the rules of the latest.
    fn completed(&self, subject: &str) -> Result<Arc<Schema>, Error> {
        let schema = &self.request.submission()?.schema;
        let latest = self.versions(subject, false).next_back();
        let is_partial = schema.text().is_empty() && !schema.contract().is_none();
        match latest.filter(|_| is_partial && self.caller.sees(subject)) {
            Some((_, it)) => Ok(Arc::new(it.schema.with_contract(schema.contract().clone()))),
            None => Ok(schema.clone()),
        }
    }

    /// The version that makes a new one needless.
    fn find_registered(
        &self,
        subject: &str,
        new: &Document,
        id: Option<i32>,
    ) -> Result<Option<(i32, &Version)>, Stop> {
        let given = new.schema.contract();
        let merged = self.merged(subject, given)?;
        let unnumbered = || merged.clone().numbered(None);
        if let Some(earlier) = self.changed {
            let wanted = if merged.is_numbered() { unnumbered() } else { merged.clone() };
            let versions = self.versions(subject, false).filter(|it| it.0 == earlier);
            if let Some(found) = self.find_version(subject, new, &wanted, versions)? {
                return Ok(Some(found));
            }
        }
        let latest = self.versions(subject, false).next_back().map(|it| it.0);
        let version = self.request.submission()?.version;
        let is_meant = |it: &(i32, &Version)| match (id, version) {
            (Some(id), _) => it.1.id == id,
            (None, Some(-1)) => Some(it.0) == latest,
            // A client that names the next version wants it to be new.
            (None, version) => version.is_none(),
        };
        let meant = || self.versions(subject, false).filter(&is_meant);
        // A version from before the defaults lacks them, and serializers must not go on with it.
        if merged != *given
            && !self.adds_to_contracts(subject)
            && let Some(found) = self.find_version(subject, new, given, meant())?
        {
            return Ok(Some(found));
        }
        let is_number_inherited = merged.is_numbered() && !given.is_numbered();
        let wanted = if is_number_inherited { unnumbered() } else { merged.clone() };
        let found = self.find_version(subject, new, &wanted, meant())?;
        // With -1, a version that fits only through inheritance must have its number already.
        let needs_number = version == Some(-1) && id.is_none() && merged != *given;
        Ok(found.filter(|it| !needs_number || it.1.schema.contract().is_numbered()))
    }

    pub(super) fn check_new(&self, subject: &str) -> Result<(), Stop> {
        let is_reserved = context_of(subject) == GLOBAL || subject.starts_with(ANY_CONTEXT);
        if is_reserved || name_of(subject).is_empty() {
            let message = format!(
                "'{subject}' is not a valid subject. It needs a name, in a context other than \
                 {GLOBAL} and {ANY_CONTEXT}"
            );
            return Err(Error::new(INVALID_SUBJECT, message).into());
        }
        self.check_writable(subject)?;
        Ok(self.check_memory()?)
    }

    pub(super) fn check_memory(&self) -> Result<(), Error> {
        let (count, bytes) = (self.store.version_count(), self.store.bytes());
        if count < REGISTRY_VERSIONS && bytes < self.bytes_max {
            return Ok(());
        }
        let message = format!(
            "The registry is full: it has {count} of {REGISTRY_VERSIONS} versions, in {} of {} \
             MiB. Delete versions permanently.",
            bytes >> 20,
            self.bytes_max >> 20
        );
        Err(Error::new(NOT_PERMITTED, message))
    }

    /// `new` is `given` after any normalization.
    fn add_version(&self, subject: &str, given: &Document, new: &Document) -> Decision {
        for place in new.schema.references().iter().map(|it| target_of(subject, it)) {
            self.store
                .version(&place)
                .filter(|it| !it.is_deleted)
                .ok_or_else(|| missing(&place))?;
        }
        let number = self.next_version(subject)?;
        let Submission { schema: sent, version: asked, .. } = self.request.submission()?;
        if asked.is_some_and(|it| it > 0 && it != number) {
            let message = format!("The next version of subject '{subject}' is {number}.");
            return Err(Error::new(INVALID_SCHEMA, message).into());
        }
        let mut contract = self.merged(subject, sent.contract())?;
        if asked.is_some() || contract.is_numbered() {
            contract = contract.numbered(Some(number));
        }
        let new = &new.with(&Arc::new(new.schema.with_contract(contract)));
        let stored = Self::sized(match self.normalizes(subject) {
            true => new.schema.with_text(new.schema.text()),
            false => new.schema.with_text(&self.evidence.of(Task::Identify, new)?.text),
        })?;
        self.validate(subject, given)?;
        self.check_compatible(subject, new)?;
        let context = context_of(subject);
        let mut records = Vec::new();
        let (id, schema) = match self.find_id(context, new)? {
            Some((id, schema)) => (id, schema.clone()),
            None => (self.next_id(context, &mut records)?, stored),
        };
        let version = Version::new(id, schema, self.request.arrival_ms);
        self.store_version(subject, (number, &version), records)
    }

    /// `force` skips the check, and so needs the permission that could turn it off.
    fn check_compatible(&self, subject: &str, new: &Document) -> Result<(), Stop> {
        if self.request.flag("force") {
            return Ok(self.caller.require(AlterConfigs, subject)?);
        }
        let problems = self.problems(subject, new, self.versions(subject, false))?;
        if problems.is_empty() {
            return Ok(());
        }
        let message = format!(
            "Schema being registered is incompatible with an earlier schema for subject \
             '{subject}', whose compatibility level is {}. {}",
            self.level(subject),
            problems.join(" ")
        );
        Err(Error::new(INCOMPATIBLE, message).into())
    }

    /// The ID that an equal schema has under any subject of `context`, even a soft-deleted one.
    fn find_id(&self, context: &str, new: &Document) -> Result<Option<(i32, &Arc<Schema>)>, Stop> {
        let texts = [new.schema.text(), &self.evidence.of(Task::Identify, new)?.text];
        let sketches = texts.map(|it| sketch(new.schema.kind(), it)).into_iter().chain([None]);
        let ids = BTreeSet::from_iter(sketches.flat_map(|it| self.store.ids_with(context, it)));
        let all = ids
            .into_iter()
            .filter_map(|id| Some((id, &self.store.registered(context, id)?.schema)));
        let alike = all.filter(|it| it.1.contract() == new.schema.contract());
        self.find(new, alike.map(|it| (it, it.1)))
    }

    /// After a loss of records, `records` gets the one that notes the jump.
    fn next_id(&self, context: &str, records: &mut Vec<Record>) -> Result<i32, Stop> {
        let gap = self.gap(context);
        let skipped = gap.as_ref().map_or(0, |it| it.1);
        let id = self.store.context(context).highest_id.checked_add(skipped + 1);
        let id = id.ok_or_else(|| not_permitted("The registry has used up its IDs."))?;
        records.extend(gap.map(|(loss, _)| ids_record(context, id, Some(&loss))));
        Ok(id)
    }

    /// A restored or mirrored topic may lack its last schemas, whose IDs are in records (rule 1).
    /// This gives a loss for which the context's IDs have not jumped yet, and the IDs to skip. It
    /// also holds for a new context, because all records of an old one can be among the lost.
    fn gap(&self, context: &str) -> Option<(Loss, i32)> {
        let loss = (self.position.topic()?.to_string(), self.position.epoch_of_loss()?);
        let known = self.store.context(context).loss.as_ref();
        if known.is_some_and(|known| known.0 == loss.0 && known.1 >= loss.1) {
            return None;
        }
        Some((loss, REGISTRY_ID_JUMP * self.position.losses_since(known.map_or(0, |it| it.1))))
    }

    pub(super) fn next_version(&self, subject: &str) -> Result<i32, Stop> {
        let last = self.versions(subject, true).next_back().map_or(0, |it| it.0.max(0));
        last.checked_add(1).ok_or_else(|| not_permitted("The subject has used up its versions."))
    }

    /// `schema`, unless it is too large to store.
    pub(super) fn sized(schema: Schema) -> Result<Arc<Schema>, Error> {
        let bytes = Value::from(schema.text()).to_string().len()
            + json!(schema.references()).to_string().len()
            + schema.contract().bytes();
        if bytes > SCHEMA_BYTES {
            let message = format!(
                "The schema takes {bytes} bytes as it is stored, and the limit is {SCHEMA_BYTES}. \
                 Move parts of it into references."
            );
            return Err(Error::new(SCHEMA_TOO_LARGE, message));
        }
        Ok(Arc::new(schema))
    }

    /// Appends a version after `records`.
    pub(super) fn store_version(
        &self,
        subject: &str,
        (number, version): (i32, &Version),
        mut records: Vec<Record>,
    ) -> Decision {
        let context = context_of(subject);
        records.extend(self.record_of_context(context));
        records.push(version.record(subject, number, false));
        let answer = self.registered_as(subject, (number, version))?;
        let is_new_feature = !context.is_empty() || !version.schema.contract().is_none();
        Ok(Answer { records, changes: Some(number), ..answer }.gated_if(is_new_feature))
    }

    /// Old clients expect only the ID. A serializer runs the rules that are in this response.
    pub(super) fn registered_as(&self, subject: &str, found: (i32, &Version)) -> Decision {
        let is_whole = self.request.is_tolerant
            || !found.1.schema.contract().is_none()
            || !self.request.parameter("format").is_empty();
        Ok(match is_whole {
            true => self.shown_version(subject, found)?.into(),
            false => json!({ "id": found.1.id }).into(),
        })
    }
}
