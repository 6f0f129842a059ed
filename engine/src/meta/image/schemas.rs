//! What the metadata says about the topic of the schema registry.

use super::{Image, Topic};
use crate::{config::TopicConfig, meta::records::levels::REGISTRY_LEVEL, types::LeaderEpoch};

/// The topic of the schema registry. Other registries use the same name.
pub const SCHEMAS_TOPIC: &str = "_schemas";

/// The settings with which the registry creates its topic.
pub const SCHEMAS_TOPIC_SETTINGS: [(&str, &str); 6] = [
    ("cleanup.policy", "compact"),
    ("compression.type", "producer"),
    ("flush.messages", "1"),
    ("max.message.bytes", "2097152"),
    ("segment.bytes", "16777216"),
    ("unclean.leader.election.enable", "false"),
];

impl Image {
    /// Whether every node understands the calls of the schema registry.
    #[must_use]
    pub fn supports_registry(&self) -> bool {
        !self.is_replicated() || self.protocol_level >= REGISTRY_LEVEL
    }

    /// Whether this node's own registry keeps its schemas in `topic`.
    #[must_use]
    pub fn serves_schemas_from(&self, topic: &Topic) -> bool {
        &*topic.name == SCHEMAS_TOPIC && self.config.registry_listener().is_some()
    }

    /// Whether `topic` belongs to the built-in registry. A node without the registry, such as a
    /// controller, can tell that only from the settings that the topic was created with.
    pub(crate) fn is_registry_topic(&self, topic: &Topic) -> bool {
        let has = |(name, _): &(&str, &str)| topic.overrides.contains_key(*name);
        self.serves_schemas_from(topic)
            || &*topic.name == SCHEMAS_TOPIC && SCHEMAS_TOPIC_SETTINGS.iter().all(has)
    }

    /// The latest leader epoch before which `topic` may have lost records: that of a restore, a
    /// mirror or an unclean election. It is 0 if there has been none.
    pub(crate) fn epoch_of_loss(&self, topic: &Topic) -> LeaderEpoch {
        let restored = self.tier_of(topic.id).map(|it| it.first_epoch);
        let mirrored = self.mirror(topic.id).map(|it| it.first_epoch);
        let unclean = topic.partitions.first().and_then(|it| it.unclean_epoch);
        // The backup may be older than the topic itself.
        let is_restored = self.tiers().any(|it| it.first_epoch > LeaderEpoch(0));
        restored.max(mirrored).max(unclean).unwrap_or_default().max(LeaderEpoch(is_restored.into()))
    }

    /// Whether a restore from the bucket is in progress, so that topics may still appear.
    #[must_use]
    pub fn is_restoring(&self) -> bool {
        self.restore_request().is_some()
    }
}

/// The setting that a topic with `config` needs so that it loses no schema, if it lacks one.
#[must_use]
pub fn missing_schema_setting(config: &TopicConfig) -> Option<&'static str> {
    if !config.cleanup_policy.compact || config.cleanup_policy.delete {
        return Some("cleanup.policy=compact");
    }
    if config.unclean_leader_election_enable {
        return Some("unclean.leader.election.enable=false");
    }
    (config.flush_messages > 1).then_some("flush.messages=1")
}
