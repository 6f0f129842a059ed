//! Finds the stored schema that a submitted one is equal to, however it is spelled.

use std::sync::Arc;

use millrace_engine::acl::Operation::Describe;
use serde_json::Value;

use super::{Call, Decision};
use crate::registry::{
    contract::{Contract, Metadata, RuleSet},
    error::{Error, INVALID_SCHEMA, SCHEMA_NOT_FOUND},
    jobs::{Document, Job, Stop, Task, missing},
    schema::{AVRO, PROTOBUF, Schema},
    spelling::spaced_like,
    store::{Version, target_of},
};

// What a request has submitted.
impl Call<'_> {
    /// A request's `schema` with its references, which the user must be allowed to read. A
    /// reference to version -1 gets the latest one.
    pub(super) fn resolved(&self, subject: &str, schema: &Arc<Schema>) -> Result<Document, Error> {
        if schema.text().is_empty() {
            return Err(Error::new(INVALID_SCHEMA, "The request has no schema."));
        }
        let mut references = schema.references().to_vec();
        for reference in &mut references {
            let place = target_of(subject, reference);
            self.caller.require_version(self.store, &place)?;
            if reference.version == -1 {
                let latest = self.versions(&place.0, false).next_back();
                reference.version = latest.ok_or_else(|| missing(&place))?.0;
            }
        }
        if references == schema.references() {
            return Document::resolve(self.store, subject, schema);
        }
        let pinned =
            Schema::new(schema.kind(), schema.text(), references, schema.contract().clone());
        Document::resolve(self.store, subject, &Arc::new(pinned))
    }

    /// The same for a search, without empty metadata or an empty rule set unless they replace what
    /// would be inherited. So a client that always sends them finds the schemas that have none.
    pub(super) fn submitted(&self, subject: &str, schema: &Arc<Schema>) -> Result<Document, Error> {
        let document = self.resolved(subject, schema)?;
        if schema.contract().is_none() {
            return Ok(document);
        }
        let latest = self.latest_contract(subject);
        let mut contract = schema.contract().clone();
        contract.metadata.take_if(|it| *it == Metadata::default() && latest.metadata.is_none());
        contract.rule_set.take_if(|it| *it == RuleSet::default() && latest.rule_set.is_none());
        Ok(document.with(&Arc::new(document.schema.with_contract(contract))))
    }

    pub(super) fn normalizes(&self, subject: &str) -> bool {
        let is_asked =
            self.request.flag("normalize") || self.switch(subject, "normalize") == Some(true);
        is_asked && !self.is_importing(subject)
    }

    /// `given` in its normal form, if the request or the configuration asks for that.
    pub(super) fn normalized(&self, subject: &str, given: &Document) -> Result<Document, Stop> {
        if !self.normalizes(subject) {
            return Ok(given.clone());
        }
        let text = &self.evidence.of(Task::Normalize, given)?.text;
        let mut references = given.schema.references().to_vec();
        references.sort();
        references.dedup();
        let contract = given.schema.contract().clone();
        Ok(given.with(&Arc::new(Schema::new(given.schema.kind(), text, references, contract))))
    }

    /// A user who sees a schema can look up its references, and nothing else of their subjects.
    pub(super) fn require_some_version(&self, subject: &str) -> Result<(), Error> {
        let sees = |number| self.caller.sees_version(self.store, &(subject.to_owned(), number));
        match self.caller.sees(subject) || self.versions(subject, true).any(|it| sees(it.0)) {
            true => Ok(()),
            false => self.caller.require(Describe, subject).map_err(Error::unless_stale),
        }
    }
}

impl Call<'_> {
    /// The first of `candidates` that is equal to `wanted`. Other spacing needs no parsing.
    pub(super) fn find<'a, T: Copy>(
        &self,
        wanted: &Document,
        candidates: impl Iterator<Item = (T, &'a Arc<Schema>)>,
    ) -> Result<Option<T>, Stop> {
        let mut candidates =
            Vec::from_iter(candidates.filter(|it| it.1.is_comparable_to(&wanted.schema)));
        let text = wanted.schema.text();
        let same_text = candidates.iter().find(|it| it.1.text() == text);
        let same_text = same_text.or_else(|| {
            let is_alike = spaced_like(text);
            candidates.iter().find(|it| is_alike(it.1.text()))
        });
        if same_text.is_some() || candidates.is_empty() {
            return Ok(same_text.map(|it| it.0));
        }
        let identified = self.evidence.of(Task::Identify, wanted)?;
        // A schema such as "string" has no names, and is not equal to any record.
        let has_fields = |it: &Schema| it.text().contains("\"fields\"");
        let is_bare = identified.words.is_empty() && !has_fields(&wanted.schema);
        candidates.retain(|(_, it)| match it.identity() {
            Some(identity) => *identity == identified.identity,
            None if is_bare && has_fields(it) => false,
            None => may_contain(it.text(), &identified.words),
        });
        let unknown = candidates.iter().filter(|it| it.1.identity().is_none());
        let jobs =
            Vec::from_iter(unknown.map(|it| Job::new(Task::Recognize, &[&wanted.with(it.1)])));
        if jobs.is_empty() { Ok(candidates.first().map(|it| it.0)) } else { Err(Stop::Needs(jobs)) }
    }

    /// The newest of these `versions` of `subject` that has the schema `wanted` with `contract`.
    /// One that is not deleted goes first, and then one with exactly that contract.
    pub(super) fn find_version<'a>(
        &'a self,
        subject: &str,
        wanted: &Document,
        contract: &Contract,
        versions: impl DoubleEndedIterator<Item = (i32, &'a Version)>,
    ) -> Result<Option<(i32, &'a Version)>, Stop> {
        let sees_subject = self.caller.sees(subject);
        let is_seen = |it: &(i32, &Version)| {
            sees_subject || self.caller.sees_version(self.store, &(subject.to_owned(), it.0))
        };
        let has_contract = |it: &(i32, &Version)| contract.finds(it.1.schema.contract(), it.0);
        let mut seen = Vec::from_iter(versions.rev().filter(has_contract).filter(is_seen));
        seen.sort_by_key(|it| (it.1.is_deleted, it.1.schema.contract() != contract));
        let candidates = seen.iter().map(|it| (*it, self.store.meaning(subject, it.1)));
        match self.find(wanted, candidates.clone())? {
            None => self.find_written_out(subject, wanted, candidates),
            found => Ok(found),
        }
    }

    /// The first of the `candidates` of `subject` that is equal to `wanted` once its references are
    /// written out, as the classes that Java generates from Avro have them.
    fn find_written_out<'a, T>(
        &self,
        subject: &str,
        wanted: &Document,
        candidates: impl Iterator<Item = (T, &'a Arc<Schema>)>,
    ) -> Result<Option<T>, Stop> {
        if wanted.schema.kind() != AVRO || !wanted.schema.references().is_empty() {
            return Ok(None);
        }
        let referring =
            candidates.filter(|it| it.1.kind() == AVRO && !it.1.references().is_empty());
        let referring = Vec::from_iter(referring);
        if referring.is_empty() {
            return Ok(None);
        }
        let identity = &self.evidence.of(Task::Identify, wanted)?.identity;
        let unknown = referring.iter().filter(|it| it.1.identity().is_none());
        let unknown = unknown.filter_map(|it| Document::resolve(self.store, subject, it.1).ok());
        let jobs = Vec::from_iter(unknown.map(|it| Job::new(Task::Recognize, &[&it])));
        if !jobs.is_empty() {
            return Err(Stop::Needs(jobs));
        }
        Ok(referring.into_iter().find(|it| it.1.identity() == Some(identity)).map(|it| it.0))
    }

    /// A subject without a context is also looked for in the other contexts.
    pub(super) fn look_up(&self, subject: &str) -> Decision {
        self.request.submission()?;
        let own = self.look_up_in(subject);
        if matches!(own, Ok(None) | Err(Stop::Refused(_)))
            && let Some(shown) = self.look_up_elsewhere(subject)?
        {
            return Ok(shown.into());
        }
        match own? {
            Some(found) => Ok(self.shown_version(subject, found)?.into()),
            None => Err(self.no_such_schema(subject).into()),
        }
    }

    /// Whether a writer of `subject` may get a `version` from another context. It would lack the
    /// rules that the configuration gives to `subject`, such as the encryption of a field.
    pub(super) fn may_stand_for(&self, subject: &str, version: &Version) -> bool {
        !self.adds_to_contracts(subject) && self.store.leads_to(subject, version)
    }

    /// The stored schemas of all contexts are recognized together, because each stop starts the
    /// search again. Other jobs are not gathered, because each can hold a copy of the request.
    fn look_up_elsewhere(&self, subject: &str) -> Result<Option<Value>, Stop> {
        let mut jobs = Vec::new();
        for namesake in self.store.namesakes(subject) {
            match self.look_up_in(namesake) {
                Ok(Some(found)) => {
                    if jobs.is_empty() && self.may_stand_for(subject, found.1) {
                        return self.shown_version(namesake, found).map(Some);
                    }
                    break;
                }
                Err(Stop::Needs(more)) => {
                    let is_light = more.iter().all(|it| it.task == Task::Recognize);
                    jobs.extend(more);
                    if !is_light {
                        break;
                    }
                }
                Ok(None) | Err(Stop::Refused(_)) => {}
            }
        }
        if jobs.is_empty() { Ok(None) } else { Err(Stop::Needs(jobs)) }
    }

    pub(super) fn no_such_schema(&self, subject: &str) -> Error {
        if let Err(denial) = self.caller.require(Describe, subject) {
            return denial.unless_stale();
        }
        match self.versions(subject, self.request.flag("deleted")).next() {
            Some(_) => Error::new(SCHEMA_NOT_FOUND, "Schema not found"),
            None => Error::no_subject(subject),
        }
    }

    fn look_up_in(&self, subject: &str) -> Result<Option<(i32, &Version)>, Stop> {
        self.require_some_version(subject)?;
        if self.versions(subject, self.request.flag("deleted")).next().is_none() {
            return Ok(None);
        }
        let given = self.submitted(subject, &self.request.submission()?.schema)?;
        let found = self.look_up_as(subject, &self.normalized(subject, &given)?)?;
        if found.is_some() || !self.normalizes(subject) {
            return Ok(found);
        }
        // It may have been stored as it is. Normalizing moves the entries of maps, though, and the
        // client numbers its messages by the normal form.
        Ok(self.look_up_as(subject, &given)?.filter(|it| !may_have_maps(&it.1.schema)))
    }

    /// With the request's metadata and rules, or else with those that a registration would give.
    fn look_up_as(
        &self,
        subject: &str,
        wanted: &Document,
    ) -> Result<Option<(i32, &Version)>, Stop> {
        let versions = || self.versions(subject, self.request.flag("deleted"));
        let given = wanted.schema.contract();
        if let Some(found) = self.find_version(subject, wanted, given, versions())? {
            return Ok(Some(found));
        }
        let mut merged = self.merged(subject, given)?;
        if merged.is_numbered() && !given.is_numbered() {
            merged = merged.numbered(None);
        }
        self.find_version(subject, wanted, &merged, versions())
    }
}

fn may_have_maps(schema: &Schema) -> bool {
    let mut after = schema.text().split("map").skip(1);
    schema.kind() == PROTOBUF
        && after.any(|it| it.trim_start().starts_with('<') || it.starts_with("_entry"))
}

/// Whether `text` may have names that are all of `words`. This spares the worker nearly all stored
/// schemas. An escape or Base64, which has neither braces nor quotes, can hide a name.
fn may_contain(text: &str, words: &[String]) -> bool {
    words.iter().all(|word| text.contains(word.as_str()))
        || text.contains("\\u00")
        || !text.contains(['{', '"'])
}
