//! The compatibility levels, and which versions a new schema is compared with.

use millrace_engine::acl::Operation::Describe;
use serde_json::json;

use super::{Call, Decision, parse_version};
use crate::registry::{
    jobs::{Document, Job, Stop, Task},
    record::Setting,
    store::{Store, Version},
};

/// The first is the default.
pub(super) const LEVELS: [&str; 7] = [
    "BACKWARD",
    "BACKWARD_TRANSITIVE",
    "FORWARD",
    "FORWARD_TRANSITIVE",
    "FULL",
    "FULL_TRANSITIVE",
    "NONE",
];

/// The most problems that a response lists.
const PROBLEMS_MAX: usize = 20;

/// The level that holds for `subject`.
pub(in crate::registry) fn level_of(store: &Store, subject: &str) -> &'static str {
    let stored = store.effective(Setting::Config, subject, "compatibilityLevel");
    let is_stored = |level: &&str| stored.is_some_and(|it| it.eq_ignore_ascii_case(level));
    LEVELS.into_iter().find(is_stored).unwrap_or(LEVELS[0])
}

impl Call<'_> {
    pub(super) fn level(&self, subject: &str) -> &'static str {
        level_of(self.store, subject)
    }

    /// The versions that constrain a new one, newest first.
    pub(super) fn predecessors(&self, subject: &str) -> Vec<(i32, &Version)> {
        let count = if self.level(subject).ends_with("_TRANSITIVE") { usize::MAX } else { 1 };
        self.versions(subject, false).rev().take(count).collect()
    }

    /// Why `new` cannot follow these versions of `subject`.
    pub(super) fn problems(
        &self,
        subject: &str,
        new: &Document,
        versions: &[(i32, &Version)],
    ) -> Result<Vec<String>, Stop> {
        let level = self.level(subject);
        let (mut jobs, mut headings) = (Vec::new(), Vec::new());
        for (number, version) in versions.iter().filter(|_| level != "NONE") {
            let old = Document::resolve(self.store, subject, &version.schema)?;
            if !level.starts_with("FORWARD") {
                jobs.push(Job::new(Task::Compare, &[new, &old]));
                headings.push(format!("The new schema cannot read the data of version {number}"));
            }
            if !level.starts_with("BACKWARD") {
                jobs.push(Job::new(Task::Compare, &[&old, new]));
                headings.push(format!("Version {number} cannot read the data of the new schema"));
            }
        }
        let mut problems = Vec::new();
        for (outcome, heading) in self.evidence.all(jobs)?.into_iter().zip(headings) {
            let failure = outcome.error.iter().map(|why| format!("they cannot be compared: {why}"));
            let all = failure.chain(outcome.problems.iter().cloned());
            problems.extend(all.map(|problem| format!("{heading}: {problem}.")));
        }
        problems.truncate(PROBLEMS_MAX);
        Ok(problems)
    }

    /// Without a `version`, this makes the check of a registration.
    pub(super) fn test_compatibility(&self, subject: &str, version: Option<&str>) -> Decision {
        self.caller.require(Describe, subject)?;
        let versions = match version {
            None => self.predecessors(subject),
            Some(text) if parse_version(text)?.is_none() => {
                Vec::from_iter(self.versions(subject, false).next_back())
            }
            Some(text) => vec![self.named_version(subject, text, false)?],
        };
        let new = self.submitted(subject)?;
        let is_known = self.find_version(subject, false)?.is_some();
        if !is_known {
            self.evidence.of(Task::Validate, &new)?;
        }
        let problems = match is_known && version.is_none() {
            true => Vec::new(),
            false => self.problems(subject, &new, &versions)?,
        };
        let mut body = json!({ "is_compatible": problems.is_empty() });
        if self.request.flag("verbose") {
            body["messages"] = problems.into();
        }
        Ok(body.into())
    }
}
