//! Keeps every broker from destroying the topic of a schema registry.

use super::command::Refusal;
use crate::{
    config::Overrides,
    meta::image::{Image, Topic, schemas::SCHEMAS_TOPIC, state::State},
};

const POLICY: &str = "cleanup.policy";

impl State {
    /// Refuses to do `what` to the registry's topic.
    pub(super) fn protect_schemas(&self, topic: &Topic, what: &str) -> Result<(), Refusal> {
        if !self.image().protects_schemas_in(topic) {
            return Ok(());
        }
        Err(Refusal::InvalidRequest(format!(
            "Cannot {what} {}, because a schema registry keeps its schemas there. To do it anyway, \
             first run: millrace configs alter --broker-defaults --add-config \
             millrace.schemas.topic.protected=false",
            topic.name
        )))
    }

    /// Refuses topic settings with which retention could delete more schemas. It ignores the
    /// defaults of this broker, because those of another one may differ.
    pub(super) fn keep_schemas_compacted(
        &self,
        topic: &Topic,
        overrides: &Overrides,
    ) -> Result<(), Refusal> {
        let value = |name: &str| overrides.get(name).map(|it| it.trim());
        if value(POLICY) == Some("compact") {
            return Ok(());
        }
        let is_risky = |name: &&str| {
            overrides.get(*name) != topic.overrides.get(*name) && value(name) != Some("-1")
        };
        match [POLICY, "retention.bytes", "retention.ms"].into_iter().find(is_risky) {
            Some(name) => self.protect_schemas(topic, &format!("change the {name} of")),
            None => Ok(()),
        }
    }

    /// Refuses broker settings that end the compaction of a topic without a policy of its own.
    pub(super) fn keep_schemas_compacted_by_default(&self, after: &Image) -> Result<(), Refusal> {
        let is_compacted = |topic: &Topic| {
            topic.config.cleanup_policy.compact && !topic.config.cleanup_policy.delete
        };
        match self.image().topic(SCHEMAS_TOPIC).zip(after.topic(SCHEMAS_TOPIC)) {
            Some((old, new)) if is_compacted(old) && !is_compacted(new) => {
                self.protect_schemas(old, "change the default cleanup.policy of")
            }
            _ => Ok(()),
        }
    }
}
