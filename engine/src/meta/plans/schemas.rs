//! Keeps a broker with the schema registry from destroying the registry's topic.

use super::{command::Refusal, plan::invalid};
use crate::{
    config::{Overrides, TopicConfig},
    meta::image::{Topic, state::State},
    types::MirrorState,
};

impl State {
    /// Refuses to do `what` to the registry's topic. A mirror's copy and a fenced topic are not
    /// the only copy of the schemas.
    pub(super) fn protect_schemas(&self, topic: &Topic, what: &str) -> Result<(), Refusal> {
        let image = self.image();
        if !image.serves_schemas_from(topic) || image.mirror_state(topic.id) != MirrorState::Open {
            return Ok(());
        }
        Err(Refusal::InvalidRequest(format!(
            "Cannot {what} {}, because the schema registry keeps its schemas there. To do it \
             anyway, first restart the brokers without millrace.registry.listener.",
            topic.name
        )))
    }

    /// Refuses settings with which retention would begin to delete schemas.
    pub(super) fn keep_schemas_compacted(
        &self,
        topic: &Topic,
        overrides: &Overrides,
    ) -> Result<(), Refusal> {
        if !self.image().serves_schemas_from(topic) {
            return Ok(());
        }
        let before = topic.config.cleanup_policy;
        let after = TopicConfig::resolve(self.broker(), overrides).map_err(invalid)?.cleanup_policy;
        match (before.compact && !after.compact) || (after.delete && !before.delete) {
            true => self.protect_schemas(topic, "change the cleanup.policy of"),
            false => Ok(()),
        }
    }
}
