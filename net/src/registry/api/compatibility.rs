//! The compatibility levels, and which versions a new schema is compared with.

use std::sync::Arc;

use millrace_engine::acl::Operation::Describe;
use serde_json::{Value, json};

use super::{Call, Decision, parse_version, settings::LEVEL};
use crate::registry::{
    error::{Error, INVALID_SCHEMA, NOT_PERMITTED},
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

/// The first is the default. The second changes only how JSON Schemas are compared.
pub(super) const POLICIES: [&str; 2] = ["STRICT", "LENIENT"];

/// The most problems that a response lists.
const PROBLEMS_MAX: usize = 20;

/// The level that holds for `subject`.
pub(in crate::registry) fn level_of(store: &Store, subject: &str) -> &'static str {
    let stored = store.effective(Setting::Config, subject, LEVEL).and_then(Value::as_str);
    let is_stored = |level: &&str| stored.is_some_and(|it| it.eq_ignore_ascii_case(level));
    LEVELS.into_iter().find(is_stored).unwrap_or(LEVELS[0])
}

impl Call<'_> {
    pub(super) fn level(&self, subject: &str) -> &'static str {
        level_of(self.store, subject)
    }

    /// The strict check of a new schema, as far as the configuration asks for it.
    pub(super) fn validate(&self, subject: &str, new: &Document) -> Result<(), Stop> {
        let skips = self.switch(subject, "validateNewSchemas") == Some(false);
        let job = Job::new(Task::Validate, &[new]);
        self.evidence.of_job(job.with_data(if skips { "skip-defaults" } else { "" }))?;
        if self.switch(subject, "validateFields") == Some(true)
            && let fields = &self.evidence.of(Task::Fields, new)?.words
            && let Some(name) = fields.iter().find(|it| it.starts_with("$$"))
        {
            let message = format!("Invalid schema: the field {name:.100?} starts with $$.");
            return Err(Error::new(INVALID_SCHEMA, message).into());
        }
        Ok(())
    }

    /// The switch of the comparison.
    fn policy(&self, subject: &str) -> Result<&'static str, Error> {
        match self.config(subject, "compatibilityPolicy").and_then(Value::as_str) {
            None | Some("STRICT") => Ok(""),
            Some("LENIENT") => Ok("lenient"),
            Some(other) => Err(Error::new(
                NOT_PERMITTED,
                format!(
                    "Subject '{subject}' has the compatibilityPolicy {other}, which this registry \
                     cannot check. Set it to STRICT or LENIENT."
                ),
            )),
        }
    }

    /// Those of `versions` that constrain `new`, newest first. With a `compatibilityGroup`, they
    /// have the same value of that property.
    fn predecessors<'a>(
        &self,
        subject: &str,
        new: &Document,
        versions: impl DoubleEndedIterator<Item = (i32, &'a Version)>,
    ) -> Vec<(i32, &'a Version)> {
        let count = match self.level(subject) {
            "NONE" => 0,
            level if level.ends_with("_TRANSITIVE") => usize::MAX,
            _ => 1,
        };
        let group = self.config(subject, "compatibilityGroup").and_then(Value::as_str);
        let is_in_group = |(_, it): &(i32, &Version)| {
            let contracts = [it.schema.contract(), new.schema.contract()];
            group.is_none_or(|name| contracts[0].property(name) == contracts[1].property(name))
        };
        versions.rev().filter(is_in_group).take(count).collect()
    }

    /// With `validateFields`, a reserved name stays reserved, and no top-level field has it.
    fn problems_of_names(&self, subject: &str, new: &Document) -> Result<Vec<String>, Stop> {
        if self.switch(subject, "validateFields") != Some(true) {
            return Ok(Vec::new());
        }
        let reserved = new.schema.contract().reserved_names();
        let earlier = self.latest_contract(subject).reserved_names();
        let freed = earlier.difference(&reserved).map(|it| format!("'{it}' must stay reserved."));
        let fields = self.evidence.of(Task::Fields, new)?.words.iter();
        let used = fields.filter(|it| reserved.contains(it.as_str()));
        Ok(freed.chain(used.map(|it| format!("The field '{it}' has a reserved name."))).collect())
    }

    /// Why `new` cannot follow these versions of `subject`.
    pub(super) fn problems<'a>(
        &self,
        subject: &str,
        new: &Document,
        versions: impl DoubleEndedIterator<Item = (i32, &'a Version)>,
    ) -> Result<Vec<String>, Stop> {
        let level = self.level(subject);
        let policy = self.policy(subject)?;
        let (mut jobs, mut headings) = (Vec::new(), Vec::new());
        for (number, version) in self.predecessors(subject, new, versions) {
            let old = Document::resolve(self.store, subject, &version.schema)?;
            if !level.starts_with("FORWARD") {
                jobs.push(Job::new(Task::Compare, &[new, &old]).with_data(policy));
                headings.push(format!("The new schema cannot read the data of version {number}"));
            }
            if !level.starts_with("BACKWARD") {
                jobs.push(Job::new(Task::Compare, &[&old, new]).with_data(policy));
                headings.push(format!("Version {number} cannot read the data of the new schema"));
            }
        }
        let mut problems = self.problems_of_names(subject, new)?;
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
            None => Vec::from_iter(self.versions(subject, false)),
            Some(text) if parse_version(text)?.is_none() => {
                Vec::from_iter(self.versions(subject, false).next_back())
            }
            Some(text) => vec![self.named_version(subject, text, false)?],
        };
        let problems = match self.test_against(subject, versions, version.is_none()) {
            Err(Stop::Refused(error))
                if error.is_invalid_schema() && self.request.flag("verbose") =>
            {
                vec![error.message().to_owned()]
            }
            problems => problems?,
        };
        let mut body = json!({ "is_compatible": problems.is_empty() });
        if self.request.flag("verbose") {
            body["messages"] = problems.into();
        }
        Ok(body.into())
    }

    fn test_against(
        &self,
        subject: &str,
        versions: Vec<(i32, &Version)>,
        is_registration: bool,
    ) -> Result<Vec<String>, Stop> {
        let given = self.submitted(subject, &self.request.submission()?.schema)?;
        let new = self.normalized(subject, &given)?;
        let contract = self.merged(subject, new.schema.contract())?;
        match self.find_version(subject, &new, &contract, self.versions(subject, false))? {
            Some(_) if is_registration => return Ok(Vec::new()),
            Some(_) => {}
            None => self.validate(subject, &given)?,
        }
        let new = new.with(&Arc::new(new.schema.with_contract(contract)));
        self.problems(subject, &new, versions.into_iter())
    }
}
