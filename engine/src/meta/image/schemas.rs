//! What the metadata says about the topic of the schema registry.

use super::{Image, Topic};
use crate::{
    config::TopicConfig,
    meta::records::levels::REGISTRY_LEVEL,
    types::{LeaderEpoch, MirrorState},
};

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

    /// Whether brokers refuse whatever would remove schemas from `topic`. A node cannot know
    /// whether another one serves a registry, so the name decides. A mirror's copy and a fenced
    /// topic are not the only copy of the schemas.
    #[must_use]
    pub fn protects_schemas_in(&self, topic: &Topic) -> bool {
        &*topic.name == SCHEMAS_TOPIC
            && self.mirror_state(topic.id) == MirrorState::Open
            && self.config.protects_schemas()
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
