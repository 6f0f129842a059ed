//! What the worker process is asked about schemas, and what one request has learned from it.
//!
//! A decision does no I/O. If it lacks a result, it stops and names the jobs, and is then made
//! again. So a decision that is repeated after a conflict waits for no job a second time.

use std::{
    collections::{BTreeSet, HashMap},
    sync::Arc,
};

use serde::Deserialize;
use serde_json::{Value, json};

use super::{
    error::{Error, INVALID_SCHEMA},
    schema::{Digest, Schema, digest},
    store::{Place, Store, target_of},
};
use crate::limits::{SCHEMA_REFERENCE_BYTES, SCHEMA_REFERENCES};

/// A schema with all that it refers to.
#[derive(Clone, Debug)]
pub(super) struct Document {
    pub(super) schema: Arc<Schema>,
    /// Each comes after those that it refers to.
    imports: Arc<[Import]>,
}

/// A resolved reference. It borrows its name, because a request can hold it for many versions.
#[derive(Debug)]
struct Import {
    referrer: Arc<Schema>,
    index: usize,
    schema: Arc<Schema>,
}

impl Import {
    fn name(&self) -> &str {
        &self.referrer.references()[self.index].name
    }
}

impl Document {
    /// Resolves the references of a schema of `subject`.
    pub(super) fn resolve(
        store: &Store,
        subject: &str,
        schema: &Arc<Schema>,
    ) -> Result<Self, Error> {
        let mut walk = Walk { store, seen: BTreeSet::new(), imports: Vec::new(), bytes: 0 };
        walk.visit(subject, schema)?;
        Ok(Self { schema: schema.clone(), imports: walk.imports.into() })
    }

    /// Another schema with the same references.
    pub(super) fn with(&self, schema: &Arc<Schema>) -> Self {
        Self { schema: schema.clone(), imports: self.imports.clone() }
    }

    pub(super) fn imported_bytes(&self) -> usize {
        self.imports.iter().map(|it| it.schema.text().len()).sum()
    }

    fn encode(&self) -> Value {
        let import = |it: &Import| json!({ "name": it.name(), "text": it.schema.text() });
        let imports = Vec::from_iter(self.imports.iter().map(import));
        json!({ "type": self.schema.kind(), "text": self.schema.text(), "imports": imports })
    }

    fn digest(&self) -> Digest {
        let imports =
            self.imports.iter().flat_map(|it| [it.name().as_bytes(), it.schema.text_digest()]);
        digest(imports.chain([&self.schema.text_digest()[..]]))
    }
}

struct Walk<'a> {
    store: &'a Store,
    seen: BTreeSet<(String, Place)>,
    imports: Vec<Import>,
    bytes: usize,
}

impl Walk<'_> {
    fn visit(&mut self, subject: &str, schema: &Arc<Schema>) -> Result<(), Error> {
        for (index, reference) in schema.references().iter().enumerate() {
            let place = target_of(subject, reference);
            if !self.seen.insert((reference.name.clone(), place.clone())) {
                continue;
            }
            let found = &self.store.version(&place).ok_or_else(|| missing(&place))?.schema;
            self.bytes += found.text().len() + reference.name.len();
            if self.seen.len() > SCHEMA_REFERENCES || self.bytes > SCHEMA_REFERENCE_BYTES {
                return Err(too_many_references());
            }
            self.visit(&place.0, found)?;
            self.imports.push(Import { referrer: schema.clone(), index, schema: found.clone() });
        }
        Ok(())
    }
}

pub(super) fn missing((subject, version): &Place) -> Error {
    let message = format!(
        "The schema refers to version {version} of subject '{subject}', which is not registered. \
         Register that first."
    );
    Error::new(INVALID_SCHEMA, message).unless_stale()
}

pub(super) fn too_many_references() -> Error {
    let message = format!(
        "A schema can have {SCHEMA_REFERENCES} references with {} MiB in all, including those of \
         its references.",
        SCHEMA_REFERENCE_BYTES >> 20
    );
    Error::new(INVALID_SCHEMA, message)
}

/// The names are those of the worker's protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Task {
    /// Gives the canonical text, the text to store, and words that every spelling contains.
    Identify,
    /// The same for a stored schema, which itself keeps the result.
    Recognize,
    /// Gives the text that Confluent's registry stores if it is asked to normalize.
    Normalize,
    /// Checks a new schema strictly.
    Validate,
    /// Lists why the first schema cannot read what the second has written.
    Compare,
    /// Gives the text in another form, such as a Protobuf descriptor in Base64.
    Format,
    /// Gives the names of the top-level fields, as its words.
    Fields,
    /// Gives a record as JSON.
    Decode,
}

impl Task {
    fn name(self) -> &'static str {
        match self {
            Self::Identify | Self::Recognize => "identify",
            Self::Validate => "validate",
            Self::Compare => "compare",
            Self::Normalize => "normalize",
            Self::Format => "format",
            Self::Fields => "fields",
            Self::Decode => "decode",
        }
    }
}

#[derive(Clone, Debug)]
pub(super) struct Job {
    pub(super) task: Task,
    pub(super) documents: Vec<Document>,
    /// The record to decode in Base64, the name of a form, or switches.
    pub(super) data: String,
}

impl Job {
    pub(super) fn new(task: Task, documents: &[&Document]) -> Self {
        let documents = documents.iter().map(|it| (*it).clone()).collect();
        Self { task, documents, data: String::new() }
    }

    pub(super) fn with_data(self, data: &str) -> Self {
        Self { data: data.to_owned(), ..self }
    }

    /// Equal keys mean equal results.
    pub(super) fn key(&self) -> Digest {
        let documents = Vec::from_iter(self.documents.iter().map(Document::digest));
        let own = [self.task.name().as_bytes(), self.data.as_bytes()];
        digest(documents.iter().map(|it| &it[..]).chain(own))
    }

    /// One line of JSON.
    pub(super) fn encode(&self) -> String {
        let schemas = Vec::from_iter(self.documents.iter().map(Document::encode));
        format!("{}\n", json!({ "task": self.task.name(), "schemas": schemas, "data": self.data }))
    }
}

/// The result of a job. Each task fills in only some fields.
#[derive(Debug, Default, Deserialize)]
#[serde(default)]
pub(super) struct Outcome {
    /// Why the schema or the record is invalid.
    pub(super) error: Option<String>,
    pub(super) text: String,
    canonical: String,
    #[serde(skip)]
    pub(super) identity: Digest,
    pub(super) words: Vec<String>,
    pub(super) problems: Vec<String>,
}

impl Outcome {
    pub(super) fn parse(line: &[u8]) -> Option<Self> {
        let mut outcome: Self = serde_json::from_slice(line).ok()?;
        outcome.identity = digest([std::mem::take(&mut outcome.canonical).as_bytes()]);
        Some(outcome)
    }

    pub(super) fn failed(error: String) -> Self {
        Self { error: Some(error), ..Self::default() }
    }

    /// About the memory that it takes.
    pub(super) fn bytes(&self) -> usize {
        let texts = self.words.iter().chain(&self.problems).chain(&self.error).chain([&self.text]);
        size_of::<Self>() + texts.map(|it| size_of::<String>() + it.len()).sum::<usize>()
    }
}

/// Why a decision has no answer.
#[derive(Debug)]
pub(super) enum Stop {
    Refused(Error),
    Needs(Vec<Job>),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Self {
        Self::Refused(error)
    }
}

/// The results that one request has got.
#[derive(Default)]
pub(super) struct Evidence(HashMap<Digest, Arc<Outcome>>);

impl Evidence {
    pub(super) fn add(&mut self, job: &Job, outcome: Arc<Outcome>) {
        let schema = &job.documents[0].schema;
        match job.task {
            // A text that cannot be parsed is equal only to itself.
            Task::Recognize if outcome.error.is_some() => {
                schema.set_identity(*schema.text_digest())
            }
            Task::Recognize => schema.set_identity(outcome.identity),
            _ => drop(self.0.insert(job.key(), outcome)),
        }
    }

    /// The results of all `jobs`, in their order.
    pub(super) fn all(&self, jobs: Vec<Job>) -> Result<Vec<&Outcome>, Stop> {
        let found = Vec::from_iter(jobs.iter().map(|job| self.0.get(&job.key()).map(|it| &**it)));
        if found.iter().all(Option::is_some) {
            return Ok(found.into_iter().flatten().collect());
        }
        let missing = jobs.into_iter().zip(found).filter(|it| it.1.is_none());
        Err(Stop::Needs(missing.map(|it| it.0).collect()))
    }

    /// The result of a job about one schema, unless that schema is invalid.
    pub(super) fn of(&self, task: Task, document: &Document) -> Result<&Outcome, Stop> {
        self.of_job(Job::new(task, &[document]))
    }

    /// The same for a job with data.
    pub(super) fn of_job(&self, job: Job) -> Result<&Outcome, Stop> {
        let outcome = self.all(vec![job])?[0];
        match &outcome.error {
            Some(why) => Err(Error::new(INVALID_SCHEMA, format!("Invalid schema: {why}")).into()),
            None => Ok(outcome),
        }
    }
}
