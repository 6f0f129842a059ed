//! The settings of consumer groups, and of the topic that holds their records.

use super::{ConfigError, reader::Reader, topic_table::SEGMENT_BYTES_MIN};
use crate::limits::{GROUP_ASSIGN_STEPS_MAX, GROUP_RECORD_BYTES_MAX, GROUP_RECORD_FRAME_BYTES};

/// All of them. Field names are Kafka's, the unit last.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct GroupConfig {
    /// What the coordinators go by.
    pub coordinator: CoordinatorConfig,
    /// Whether `group.coordinator.rebalance.protocols` names the consumer protocol.
    pub serves_consumer_protocol: bool,
    /// `offsets.topic.num.partitions`.
    pub offsets_topic_num_partitions: i32,
    /// `offsets.topic.segment.bytes`, or the least that a topic may have if that is more.
    pub offsets_topic_segment_bytes: i64,
}

/// What a coordinator allows, and how long it keeps what; Kafka's defaults unless told.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct CoordinatorConfig {
    /// `group.min.session.timeout.ms`.
    pub min_session_timeout_ms: i32,
    /// `group.max.session.timeout.ms`.
    pub max_session_timeout_ms: i32,
    /// `group.max.size`: members of a group.
    pub max_size: usize,
    /// `group.initial.rebalance.delay.ms`: how long the first members wait for others; none for a
    /// negative one.
    pub initial_rebalance_delay_ms: u64,
    /// `offset.metadata.max.bytes`; none for a negative one.
    pub offset_metadata_max_bytes: usize,
    /// `offsets.retention.minutes`, in milliseconds.
    pub offsets_retention_ms: i64,
    /// `offsets.retention.check.interval.ms`.
    pub offsets_retention_check_interval_ms: u64,
    /// The most bytes in the key and the value of a group's record. If it has its default, a shard
    /// raises it to `max.message.bytes` of `__consumer_offsets`.
    pub record_bytes_max: usize,
    /// Longest assignment that the coordinator makes itself, in steps of some 200 ns; others are
    /// work for the crew: no setting, and less in tests.
    pub assign_steps_max: usize,
    /// `group.consumer.*`.
    pub consumer: ConsumerGroupConfig,
}

/// What holds for groups of the consumer protocol (KIP-848).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ConsumerGroupConfig {
    /// `group.consumer.session.timeout.ms`: how long a silent member is kept.
    pub session_timeout_ms: i32,
    /// `group.consumer.heartbeat.interval.ms`: how often members are asked to speak.
    pub heartbeat_interval_ms: i32,
    /// `group.consumer.max.size`: members of a group.
    pub max_size: usize,
    /// `group.consumer.assignors`: the first is used where members ask for none, and the others on
    /// demand.
    pub assignors: [Option<Assignor>; Assignor::ALL.len()],
    /// `group.consumer.migration.policy`.
    pub migration: Migration,
}

/// A way to share out partitions in groups of the consumer protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Assignor {
    /// Members get equal numbers of partitions, with as few moves as possible.
    Uniform,
    /// Each subscriber gets a contiguous range of each topic, so topics with equal partition
    /// counts are co-partitioned.
    Range,
}

/// In which direction a group with members may change its protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Migration {
    /// From classic to consumer, when the first member of the latter comes.
    pub can_upgrade: bool,
    /// From consumer to classic, when the last member of the former goes.
    pub can_downgrade: bool,
}

impl Assignor {
    /// All of them; the first is Kafka's default.
    pub(crate) const ALL: [Self; 2] = [Self::Uniform, Self::Range];

    /// Kafka's name, by which members and `group.consumer.assignors` ask for it.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Uniform => "uniform",
            Self::Range => "range",
        }
    }

    /// The one of that name.
    #[must_use]
    pub fn of_name(name: &str) -> Option<Self> {
        Self::ALL.into_iter().find(|assignor| assignor.name() == name)
    }
}

impl ConsumerGroupConfig {
    /// The assignor for members that ask for none.
    #[must_use]
    pub fn default_assignor(&self) -> Assignor {
        self.assignors.into_iter().flatten().next().unwrap_or(Assignor::Uniform)
    }
}

/// `i32::MAX` members, as many as the settings can say.
const ANY_SIZE: usize = 0x7FFF_FFFF;

impl Default for ConsumerGroupConfig {
    fn default() -> Self {
        Self {
            session_timeout_ms: 45_000,
            heartbeat_interval_ms: 5_000,
            max_size: ANY_SIZE,
            assignors: Assignor::ALL.map(Some),
            migration: Migration { can_upgrade: true, can_downgrade: true },
        }
    }
}

impl Default for CoordinatorConfig {
    fn default() -> Self {
        Self {
            min_session_timeout_ms: 6_000,
            max_session_timeout_ms: 1_800_000,
            max_size: ANY_SIZE,
            initial_rebalance_delay_ms: 3_000,
            offset_metadata_max_bytes: 4096,
            offsets_retention_ms: 7 * 24 * 60 * 60 * 1000,
            offsets_retention_check_interval_ms: 600_000,
            record_bytes_max: GROUP_RECORD_BYTES_MAX - GROUP_RECORD_FRAME_BYTES,
            assign_steps_max: GROUP_ASSIGN_STEPS_MAX,
            consumer: ConsumerGroupConfig::default(),
        }
    }
}

/// Pairs of settings of which the first may not be larger.
const ORDERED: [(&str, &str); 6] = [
    ("group.consumer.min.heartbeat.interval.ms", "group.consumer.max.heartbeat.interval.ms"),
    ("group.consumer.min.heartbeat.interval.ms", "group.consumer.heartbeat.interval.ms"),
    ("group.consumer.heartbeat.interval.ms", "group.consumer.max.heartbeat.interval.ms"),
    ("group.consumer.min.session.timeout.ms", "group.consumer.max.session.timeout.ms"),
    ("group.consumer.min.session.timeout.ms", "group.consumer.session.timeout.ms"),
    ("group.consumer.session.timeout.ms", "group.consumer.max.session.timeout.ms"),
];

/// Those of the consumer protocol. The error is one line: settings that contradict each other.
fn read_consumer(reader: &Reader<'_>) -> Result<ConsumerGroupConfig, ConfigError> {
    let wrong = |name: &str, text: String| Err(reader.placed(ConfigError::new(name, text)));
    for (less, more) in ORDERED {
        if reader.integer(less) > reader.integer(more) {
            let name = if reader.is_given(more) { more } else { less };
            return wrong(name, format!("{more} must be greater than or equal to {less}"));
        }
    }
    let (heartbeat, session) =
        ("group.consumer.heartbeat.interval.ms", "group.consumer.session.timeout.ms");
    if reader.integer(heartbeat) >= reader.integer(session) {
        return wrong(heartbeat, format!("{heartbeat} must be less than {session}"));
    }
    let assignors = reader.list("group.consumer.assignors");
    if assignors.is_empty() {
        let name = "group.consumer.assignors";
        return wrong(name, format!("{name}: the list must not be empty"));
    }
    let mut assignors = assignors.iter().map(|name| Assignor::of_name(name));
    let policy = reader.text("group.consumer.migration.policy").unwrap_or_default();
    Ok(ConsumerGroupConfig {
        session_timeout_ms: reader.number(session),
        heartbeat_interval_ms: reader.number(heartbeat),
        max_size: reader.number("group.consumer.max.size"),
        assignors: std::array::from_fn(|_| assignors.next().flatten()),
        migration: Migration {
            can_upgrade: matches!(policy.as_str(), "bidirectional" | "upgrade"),
            can_downgrade: matches!(policy.as_str(), "bidirectional" | "downgrade"),
        },
    })
}

/// Those that the coordinators go by.
fn read_coordinator(reader: &Reader<'_>) -> Result<CoordinatorConfig, ConfigError> {
    let positive = |name| reader.integer(name).max(0).unsigned_abs();
    Ok(CoordinatorConfig {
        min_session_timeout_ms: reader.number("group.min.session.timeout.ms"),
        max_session_timeout_ms: reader.number("group.max.session.timeout.ms"),
        max_size: reader.number("group.max.size"),
        initial_rebalance_delay_ms: positive("group.initial.rebalance.delay.ms"),
        offset_metadata_max_bytes: usize::try_from(positive("offset.metadata.max.bytes"))
            .unwrap_or(usize::MAX),
        // 32 bits of minutes are fewer than 64 of milliseconds.
        offsets_retention_ms: reader.integer("offsets.retention.minutes") * 60_000,
        offsets_retention_check_interval_ms: reader.number("offsets.retention.check.interval.ms"),
        consumer: read_consumer(reader)?,
        ..CoordinatorConfig::default()
    })
}

/// Takes them from all settings.
pub(super) fn read(reader: &Reader<'_>) -> Result<GroupConfig, ConfigError> {
    let protocols = reader.list("group.coordinator.rebalance.protocols");
    Ok(GroupConfig {
        coordinator: read_coordinator(reader)?,
        serves_consumer_protocol: protocols.iter().any(|protocol| protocol == "consumer"),
        offsets_topic_num_partitions: reader.number("offsets.topic.num.partitions"),
        // Kafka starts with less, which no topic may have (KIP-1030).
        offsets_topic_segment_bytes: reader
            .integer("offsets.topic.segment.bytes")
            .max(SEGMENT_BYTES_MIN),
    })
}
