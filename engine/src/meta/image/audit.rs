//! What the metadata says about the audit log and its topic.

use super::{Image, Topic};
use crate::{config::Overrides, meta::records::levels::AUDIT_LEVEL, types::MirrorState};

/// The topic of the audit log.
pub const AUDIT_TOPIC: &str = "__millrace_audit";

/// Partition 0 has the administrators' changes, partition 1 the logins, the denials and the
/// console's reads, and partition 2 the changes that any producer or consumer can cause.
pub const AUDIT_PARTITIONS: u8 = 3;

/// The settings with which the topic is created. The first five cannot change while auditing is on.
pub const AUDIT_TOPIC_SETTINGS: [(&str, &str); 8] = [
    ("cleanup.policy", "delete"),
    ("compression.type", "producer"),
    ("flush.messages", "1"),
    ("max.message.bytes", "2097152"),
    ("unclean.leader.election.enable", "false"),
    ("retention.bytes", "1073741824"),
    ("retention.ms", "7776000000"),
    ("segment.bytes", "67108864"),
];

/// Whether such a topic can hold the audit log. That tells it from a user's topic of the same name.
pub(in crate::meta) fn suits_audit_log(partitions: usize, overrides: &Overrides) -> bool {
    let has = |(name, value): &(&str, &str)| overrides.get(*name).is_some_and(|it| it == value);
    partitions == usize::from(AUDIT_PARTITIONS) && AUDIT_TOPIC_SETTINGS[..5].iter().all(has)
}

impl Image {
    /// Whether `millrace.audit.enable` is true, and every node knows what that means.
    #[must_use]
    pub fn is_auditing(&self) -> bool {
        self.config.audits() && self.supports_audit_log()
    }

    /// Whether every node understands the calls of the audit log.
    #[must_use]
    pub fn supports_audit_log(&self) -> bool {
        !self.is_replicated() || self.protocol_level >= AUDIT_LEVEL
    }

    /// Whether `topic` is the audit log, and not a user's topic or a mirror's copy with its name.
    #[must_use]
    pub fn is_audit_log(&self, topic: &Topic) -> bool {
        &*topic.name == AUDIT_TOPIC
            && suits_audit_log(topic.partitions.len(), &topic.overrides)
            && self.mirror_state(topic.id) == MirrorState::Open
    }

    /// Whether brokers refuse to let clients write to `topic`, or remove its records.
    #[must_use]
    pub fn protects_audit_log_in(&self, topic: &Topic) -> bool {
        self.is_audit_log(topic) && self.is_auditing()
    }
}
