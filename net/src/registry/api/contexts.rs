//! `/contexts`. A context begins with its first version, and is listed until it is deleted.

use serde_json::{Value, json};

use super::{Answer, Call, Decision};
use crate::registry::{
    error::{CONTEXT_NOT_EMPTY, Error},
    record::{Key, Record},
    subject::context_label,
};

impl Call<'_> {
    /// A user learns only of the contexts in which they see a subject.
    pub(super) fn list_contexts(&self) -> Value {
        let sees_all = self.caller.require_cluster().is_ok();
        let seen = self.store.contexts().filter(|(name, context)| {
            context.is_recorded && sees_all
                || self.store.subjects_within(name).any(|it| self.caller.sees(it.0))
        });
        let mut labels = Vec::from_iter(seen.map(|it| context_label(it.0)).chain(["."]));
        labels.retain(|it| it.starts_with(self.request.parameter("contextPrefix")));
        labels.sort_unstable();
        labels.dedup();
        self.request.page(labels.into_iter()).collect()
    }

    /// Its highest ID and its settings stay.
    pub(super) fn delete_context(&self) -> Decision {
        self.caller.require_cluster()?;
        let context = self.request.context.as_deref().unwrap_or_default();
        if self.store.subjects_within(context).next().is_some() {
            let message = format!(
                "The context '{}' is not empty. Delete its subjects permanently first.",
                context_label(context)
            );
            return Err(Error::new(CONTEXT_NOT_EMPTY, message).into());
        }
        let mut answer = Answer::of_text("");
        if self.store.context(context).is_recorded {
            answer.records = self.store.tombstones(&Key::Context(context.to_owned()));
        }
        Ok(answer)
    }

    /// The record by which Confluent's registry knows `context`, if that is still missing.
    pub(super) fn record_of_context(&self, context: &str) -> Option<Record> {
        let is_missing = !context.is_empty() && !self.store.context(context).is_recorded;
        let value = json!({ "tenant": "default", "context": context_label(context) });
        is_missing.then(|| Key::Context(context.to_owned()).with(&value))
    }
}
