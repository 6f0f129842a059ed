//! Kafka's internal topics: how they are created, and what clients may not do with them.

use std::collections::BTreeMap;

use millrace_engine::{config::BrokerConfig, group::OFFSETS_TOPIC, meta::NewTopic};

/// The client id with which Kafka's own tools may write to such topics.
const ADMIN_CLIENT: &str = "__admin_client";

/// What is told of an attempt to give groups other coordinators.
pub(in crate::handler) const OFFSETS_TOPIC_IS_FIXED: &str = "Cannot add partitions to \
    __consumer_offsets: groups would map to other partitions and lose their committed offsets.";

/// Whether a topic of that name is one, whether there is it or not: those of groups, transactions
/// and share groups.
pub(in crate::handler) fn is_internal(topic: &str) -> bool {
    matches!(topic, OFFSETS_TOPIC | "__transaction_state" | "__share_group_state")
}

/// Whether a client of that id may write to such topics.
pub(in crate::handler) fn may_write(client_id: Option<&str>) -> bool {
    client_id == Some(ADMIN_CLIENT)
}

/// A topic that is made because somebody asks for it, while so many `brokers` are online.
pub(in crate::handler) fn new_topic(config: &BrokerConfig, brokers: usize, name: &str) -> NewTopic {
    let mut topic = NewTopic::with_defaults(name);
    if name == OFFSETS_TOPIC {
        topic.partitions = config.groups.offsets_topic_num_partitions;
        // The controller adds replicas when more brokers come online.
        let factor = config.cluster.offsets_replication_factor.min(brokers).max(1);
        topic.replication_factor = i16::try_from(factor).unwrap_or(1);
        let segment_bytes = config.groups.offsets_topic_segment_bytes.to_string();
        let configs = [
            ("cleanup.policy", "compact"),
            ("compression.type", "producer"),
            // Also where topics are relaxed by default.
            ("flush.messages", "1"),
            ("segment.bytes", segment_bytes.as_str()),
        ];
        let owned = |(name, value): (&str, &str)| (name.to_owned(), Some(value.to_owned()));
        topic.configs = BTreeMap::from(configs.map(owned));
    }
    topic
}

#[cfg(test)]
mod tests {
    use millrace_engine::config::Sources;

    use super::*;

    #[test]
    fn the_offsets_topic_has_settings_of_its_own() {
        let set =
            ["num.partitions=3", "offsets.topic.num.partitions=7", "log.cleanup.policy=delete"];
        let set = set.map(str::to_owned).into();
        let config = BrokerConfig::load(&Sources { set, ..Sources::default() }).expect("valid");
        let topic = new_topic(&config, 1, OFFSETS_TOPIC);
        assert_eq!((topic.partitions, topic.replication_factor), (7, 1));
        assert_eq!(topic.configs["cleanup.policy"].as_deref(), Some("compact"));
        assert_eq!(topic.configs["flush.messages"].as_deref(), Some("1"));
        assert_eq!(topic.configs["segment.bytes"].as_deref(), Some("104857600"));
        assert_eq!(new_topic(&config, 1, "orders"), NewTopic::with_defaults("orders"));
    }

    /// Kafka starts with such a setting, and so did whoever comes from there.
    #[test]
    fn segments_of_the_offsets_topic_are_not_shorter_than_a_topic_may_have_them() {
        let set = vec!["offsets.topic.segment.bytes=100".to_owned()];
        let config = BrokerConfig::load(&Sources { set, ..Sources::default() }).expect("valid");
        let topic = new_topic(&config, 1, OFFSETS_TOPIC);
        assert_eq!(topic.configs["segment.bytes"].as_deref(), Some("1048576"));
    }
}
