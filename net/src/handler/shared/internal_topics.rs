//! Kafka's internal topics: how they are created, and what clients may not do with them.

use millrace_engine::{
    config::BrokerConfig,
    group::OFFSETS_TOPIC,
    meta::{
        AUDIT_PARTITIONS, AUDIT_TOPIC, AUDIT_TOPIC_SETTINGS, Command, NewTopic, SCHEMAS_TOPIC,
        SCHEMAS_TOPIC_SETTINGS,
    },
    txn::TRANSACTION_STATE_TOPIC,
    types::lean::LeanCollect,
};

use super::{
    Broker,
    metadata_commands::{Deadline, submit_within},
};
use crate::limits;

/// The client id with which Kafka's own tools may write to such topics.
const ADMIN_CLIENT: &str = "__admin_client";

/// Why a topic of coordinators cannot get more partitions, if it is one.
pub(in crate::handler) fn why_fixed(topic: &str) -> Option<&'static str> {
    match topic {
        OFFSETS_TOPIC => Some(
            "Cannot add partitions to __consumer_offsets: groups would map to other partitions and \
             lose their committed offsets.",
        ),
        TRANSACTION_STATE_TOPIC => Some(
            "Cannot add partitions to __transaction_state: transactional IDs would map to other \
             partitions, and their producers would not be fenced.",
        ),
        _ => None,
    }
}

/// Whether a topic of that name is one, whether there is it or not: those of groups, transactions
/// and share groups.
pub(crate) fn is_internal(topic: &str) -> bool {
    matches!(topic, OFFSETS_TOPIC | TRANSACTION_STATE_TOPIC | "__share_group_state")
}

/// Whether a client of that id may write to such topics.
pub(in crate::handler) fn may_write(client_id: Option<&str>) -> bool {
    client_id == Some(ADMIN_CLIENT)
}

/// A topic that is made because somebody asks for it, in a cluster of so many `brokers`.
pub(in crate::handler) fn new_topic(config: &BrokerConfig, brokers: usize, name: &str) -> NewTopic {
    let mut topic = NewTopic::with_defaults(name);
    let (groups, transactions) = (&config.groups, &config.transactions);
    let (partitions, replicas, segment_bytes) = match name {
        OFFSETS_TOPIC => (
            groups.offsets_topic_num_partitions,
            config.cluster.offsets_replication_factor,
            groups.offsets_topic_segment_bytes,
        ),
        TRANSACTION_STATE_TOPIC => (
            transactions.topic_partitions,
            transactions.topic_replication_factor,
            transactions.topic_segment_bytes,
        ),
        SCHEMAS_TOPIC => (1, config.cluster.offsets_replication_factor, Default::default()),
        AUDIT_TOPIC => {
            (AUDIT_PARTITIONS.into(), config.cluster.offsets_replication_factor, Default::default())
        }
        _ => return topic,
    };
    topic.partitions = partitions;
    // The controller adds replicas when more brokers come online.
    topic.replication_factor = i16::try_from(replicas.min(brokers).max(1)).unwrap_or(1);
    let (segment_bytes, min_isr) =
        (segment_bytes.to_string(), transactions.topic_min_isr.to_string());
    let mut configs = vec![
        ("cleanup.policy", "compact"),
        ("compression.type", "producer"),
        // Also where topics are relaxed by default.
        ("flush.messages", "1"),
        ("segment.bytes", segment_bytes.as_str()),
    ];
    if name == TRANSACTION_STATE_TOPIC {
        configs.extend([
            ("min.insync.replicas", &*min_isr),
            ("unclean.leader.election.enable", "false"),
        ]);
    }
    if name == SCHEMAS_TOPIC {
        configs = SCHEMAS_TOPIC_SETTINGS.into();
    } else if name == AUDIT_TOPIC {
        configs = AUDIT_TOPIC_SETTINGS.into();
    }
    let owned = |(name, value): (&str, &str)| (name.to_owned(), Some(value.to_owned()));
    topic.configs = configs.into_iter().map(owned).collect_map();
    topic
}

impl Broker {
    /// Creates an internal topic if it does not exist, whatever `auto.create.topics.enable` says.
    /// The topic may still be missing afterwards, if that fails or takes long.
    pub(in crate::handler) async fn create_internal_topic(&self, name: &str) {
        if self.image().topic(name).is_none() {
            let topic = new_topic(&self.config, self.image().established_broker_count(), name);
            let deadline = Deadline::after(self, limits::OFFSETS_TOPIC_WAIT_MS);
            // Another client may have created it meanwhile, which is as good.
            let _ = submit_within(self, Command::CreateTopic(topic), deadline).await;
        }
    }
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
