//! Finds the stored schema that a submitted one is equal to, however it is spelled.

use std::sync::Arc;

use millrace_engine::acl::Operation::Describe;

use super::{Call, Decision};
use crate::registry::{
    error::{Error, SCHEMA_NOT_FOUND},
    jobs::{Document, Job, Stop, Task},
    schema::Schema,
    store::{Version, target_of},
};

impl Call<'_> {
    /// The request's schema with its references, which the user must be allowed to read.
    pub(super) fn submitted(&self, subject: &str) -> Result<Document, Error> {
        let schema = self.request.schema()?;
        for reference in schema.references() {
            self.caller.require_version(self.store, &target_of(subject, reference))?;
        }
        Document::resolve(self.store, subject, schema)
    }

    /// The first of `candidates` that is equal to `wanted`. The same text needs no parsing.
    pub(super) fn find<'a, T: Copy>(
        &self,
        wanted: &Document,
        candidates: impl Iterator<Item = (T, &'a Arc<Schema>)>,
    ) -> Result<Option<T>, Stop> {
        let mut candidates =
            Vec::from_iter(candidates.filter(|it| it.1.is_comparable_to(&wanted.schema)));
        let same_text = candidates.iter().find(|it| it.1.text() == wanted.schema.text());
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

    /// The newest version of `subject` that has the request's schema. A version that is not deleted
    /// goes first.
    pub(super) fn find_version(
        &self,
        subject: &str,
        with_deleted: bool,
    ) -> Result<Option<(i32, &Version)>, Stop> {
        // A user who sees a schema can look up its references, and nothing else of their subjects.
        let sees_subject = self.caller.sees(subject);
        let is_seen = |it: &(i32, &Version)| {
            sees_subject || self.caller.sees_version(self.store, &(subject.to_owned(), it.0))
        };
        let mut seen = Vec::from_iter(self.versions(subject, with_deleted).rev().filter(is_seen));
        seen.sort_by_key(|it| it.1.is_deleted);
        let candidates = seen.iter().map(|it| (*it, self.store.meaning(subject, it.1)));
        let found = match seen.is_empty() {
            true => None,
            false => self.find(&self.submitted(subject)?, candidates)?,
        };
        if found.is_none() {
            self.caller.require(Describe, subject).map_err(Error::unless_stale)?;
        }
        Ok(found)
    }

    pub(super) fn look_up(&self, subject: &str) -> Decision {
        let with_deleted = self.request.flag("deleted");
        match self.find_version(subject, with_deleted)? {
            Some(found) => Ok(self.shown_version(subject, found)?.into()),
            None if self.versions(subject, with_deleted).next().is_none() => {
                Err(Error::no_subject(subject).into())
            }
            None => Err(Error::new(SCHEMA_NOT_FOUND, "Schema not found").into()),
        }
    }
}

/// Whether `text` may have names that are all of `words`. This spares the worker nearly all stored
/// schemas. An escape or Base64, which has neither braces nor quotes, can hide a name.
fn may_contain(text: &str, words: &[String]) -> bool {
    words.iter().all(|word| text.contains(word.as_str()))
        || text.contains("\\u00")
        || !text.contains(['{', '"'])
}
