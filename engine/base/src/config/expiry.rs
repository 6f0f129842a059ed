//! The broker settings that decide when data expires, in a form that nodes can compare.

use super::{BrokerConfig, Overrides};

/// One such setting. The order is part of the peer protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Expiry {
    /// `retention.ms`
    RetentionMs,
    /// `retention.bytes`
    RetentionBytes,
    /// 0 if the cleanup policy has `delete`.
    Deletion,
    /// 0 if the cleanup policy has `compact`.
    Compaction,
    /// `delete.retention.ms`
    Tombstones,
    /// `min.compaction.lag.ms`
    CompactionLag,
    /// `producer.id.expiration.ms`
    ProducerIds,
    /// `offsets.retention.minutes`
    Offsets,
    /// `transactional.id.expiration.ms`
    TransactionalIds,
}

/// The value of a setting under which nothing expires.
pub const NEVER: i64 = i64::MAX;

/// A value for each of [`Expiry::ALL`]. None is negative, and a larger one keeps more.
pub type ExpiryDefaults = [i64; Expiry::ALL.len()];

impl Expiry {
    /// All of them, in that order.
    pub const ALL: [Self; 9] = [
        Self::RetentionMs,
        Self::RetentionBytes,
        Self::Deletion,
        Self::Compaction,
        Self::Tombstones,
        Self::CompactionLag,
        Self::ProducerIds,
        Self::Offsets,
        Self::TransactionalIds,
    ];

    /// The name of the broker's setting.
    pub fn name(self) -> &'static str {
        match self {
            Self::RetentionMs => "log.retention.ms",
            Self::RetentionBytes => "log.retention.bytes",
            Self::Deletion | Self::Compaction => "log.cleanup.policy",
            Self::Tombstones => "log.cleaner.delete.retention.ms",
            Self::CompactionLag => "log.cleaner.min.compaction.lag.ms",
            Self::ProducerIds => "producer.id.expiration.ms",
            Self::Offsets => "offsets.retention.minutes",
            Self::TransactionalIds => "transactional.id.expiration.ms",
        }
    }

    /// The name of the topic's setting that overrides it.
    fn topic_name(self) -> Option<&'static str> {
        self.name().strip_prefix("log.").map(|name| name.trim_start_matches("cleaner."))
    }

    /// Its value on a broker, in milliseconds or bytes.
    pub fn value_in(self, config: &BrokerConfig) -> i64 {
        let topic = &config.topic_defaults;
        let value = match self {
            Self::RetentionMs => topic.retention_ms,
            Self::RetentionBytes => topic.retention_bytes,
            Self::Deletion => topic.cleanup_policy.delete.then_some(0),
            Self::Compaction => topic.cleanup_policy.compact.then_some(0),
            Self::Tombstones => Some(topic.delete_retention_ms),
            Self::CompactionLag => Some(topic.min_compaction_lag_ms),
            Self::ProducerIds => Some(config.producer_id_expiration_ms),
            Self::Offsets => config.groups.coordinator.offsets_retention_ms.try_into().ok(),
            Self::TransactionalIds => config.transactions.id_expiration_ms.try_into().ok(),
        };
        value.and_then(|it| it.try_into().ok()).unwrap_or(NEVER)
    }

    /// Whether the broker has that value from a dynamic setting of all brokers.
    pub fn is_cluster_wide(self, config: &BrokerConfig) -> bool {
        let dynamic = config.dynamic();
        dynamic.all.contains_key(self.name()) && !dynamic.own.contains_key(self.name())
    }
}

/// What a node must keep for the sake of the other nodes, whatever its own settings say. The
/// default demands nothing, as on a single node.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ExpiryFloor {
    /// The smallest values that most brokers agree with.
    pub defaults: ExpiryDefaults,
    /// The time that is added to each period, because the clock may be that far ahead.
    pub margin_ms: i64,
    /// For each setting, whether some broker would keep more than this node does.
    pub disputed: [bool; Expiry::ALL.len()],
    /// Whether some node's clock may be behind the one that this node uses.
    pub is_clock_disputed: bool,
}

impl ExpiryFloor {
    /// The floor of a member that has not compared itself with another node yet.
    pub const UNKNOWN: Self = Self {
        defaults: [NEVER; Expiry::ALL.len()],
        margin_ms: NEVER,
        disputed: [true; Expiry::ALL.len()],
        is_clock_disputed: true,
    };

    /// The floor for a topic. Its own settings are the same on all nodes, so they need none.
    pub fn for_topic(mut self, overrides: &Overrides) -> Self {
        for (setting, value) in Expiry::ALL.into_iter().zip(&mut self.defaults) {
            if setting.topic_name().is_some_and(|name| overrides.contains_key(name)) {
                *value = 0;
                self.disputed[setting as usize] = false;
            }
        }
        self
    }

    /// Whether anything at all may expire under this setting.
    pub fn allows(&self, setting: Expiry) -> bool {
        self.raise(setting, 0) != NEVER
    }

    /// Whether every broker would delete what this node deletes under this setting of retention.
    pub fn is_unanimous(&self, setting: Expiry) -> bool {
        !self.disputed[Expiry::Deletion as usize] && !self.disputed[setting as usize]
    }

    /// Raises this node's own value of a setting to what most brokers agree with.
    pub fn raise(&self, setting: Expiry, own: i64) -> i64 {
        own.max(self.defaults[setting as usize])
    }

    /// The same for a period of time, which also gets the margin.
    pub fn period_ms(&self, setting: Expiry, own_ms: i64) -> i64 {
        self.raise(setting, own_ms).saturating_add(self.margin_ms)
    }
}
