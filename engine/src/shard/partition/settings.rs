//! Converts a topic's configuration into the settings of its logs.

use crate::{
    config::{Expiry, ExpiryFloor, NEVER, TopicConfig},
    io::Env,
    limits::BRIEF_RETENTION_MS,
    log::{Binding, Log, Settings},
    meta::Topic,
    shard::context::Context,
    types::{MirrorState, TopicId},
};

/// The settings that the logs of a topic obey on this node.
pub(in crate::shard) fn in_force<E: Env>(context: &Context<E>, topic: &Topic) -> Settings {
    let image = context.image();
    let own = of_topic(&topic.config, Expiry::ProducerIds.value_in(image.config()));
    let raised = raise(own, &context.expiry_floor().for_topic(&topic.overrides));
    in_state(raised, image.mirror_state(topic.id))
}

/// Updates the log of a cluster member before retention or compaction. The expiry floor changes
/// without new metadata.
pub(in crate::shard) fn refresh<E: Env>(context: &Context<E>, topic: TopicId, log: &Log<E>) {
    let image = context.image().clone();
    if let Some(topic) = image.topic_by_id(topic).filter(|_| image.is_replicated()) {
        let _reported_when_the_topic_changed = log.set_settings(in_force(context, topic));
    }
}

/// The removals by retention that no broker disputes, and that a leader's followers adopt.
pub(super) fn binding<E: Env>(context: &Context<E>, topic: TopicId, leads: bool) -> Binding {
    let image = context.image().clone();
    let Some(topic) = image.topic_by_id(topic) else { return Binding::default() };
    let floor = context.expiry_floor().for_topic(&topic.overrides);
    let is_brief = in_force(context, topic).retention_ms <= BRIEF_RETENTION_MS;
    Binding {
        by_age: floor.is_unanimous(Expiry::RetentionMs) && (is_brief || !floor.is_clock_disputed),
        by_size: floor.is_unanimous(Expiry::RetentionBytes),
        leads,
    }
}

/// Makes the settings keep at least what the other nodes keep.
fn raise(mut own: Settings, floor: &ExpiryFloor) -> Settings {
    if !floor.allows(Expiry::Deletion) {
        (own.retention_ms, own.retention_bytes) = (-1, -1);
    }
    if own.retention_ms >= 0 {
        own.retention_ms = floor.period_ms(Expiry::RetentionMs, own.retention_ms);
    }
    if own.retention_bytes >= 0 {
        own.retention_bytes = floor.raise(Expiry::RetentionBytes, own.retention_bytes);
    }
    if floor.raise(Expiry::CompactionLag, own.min_compaction_lag_ms) > 0 {
        own.min_compaction_lag_ms =
            floor.period_ms(Expiry::CompactionLag, own.min_compaction_lag_ms);
    }
    // Compaction stores when a tombstone expires, so it waits until that is known.
    let knows_expiry = floor.allows(Expiry::Tombstones) || own.delete_retention_ms == NEVER;
    own.compact &= floor.allows(Expiry::Compaction) && knows_expiry && floor.margin_ms != NEVER;
    if knows_expiry {
        own.delete_retention_ms = floor.raise(Expiry::Tombstones, own.delete_retention_ms);
    }
    own.producer_id_expiration_ms =
        floor.period_ms(Expiry::ProducerIds, own.producer_id_expiration_ms);
    own
}

/// The log settings of a topic; `None` of the configuration is Kafka's -1 or "never".
pub(in crate::shard) fn of_topic(config: &TopicConfig, producer_id_expiration_ms: i64) -> Settings {
    let or = |value: Option<u64>, none: i64| {
        value.map_or(none, |value| i64::try_from(value).unwrap_or(i64::MAX))
    };
    let compact = config.cleanup_policy.compact;
    // As Kafka's `LogConfig.maxSegmentMs`: what is to be compacted in time must be complete then.
    let lag_ms = if compact { config.max_compaction_lag_ms } else { u64::MAX };
    Settings {
        segment_bytes: config.segment_bytes,
        segment_ms: or(Some(config.segment_ms.min(lag_ms)), i64::MAX),
        segment_jitter_ms: config.segment_jitter_ms,
        segment_index_bytes: config.segment_index_bytes,
        index_interval_bytes: config.index_interval_bytes,
        retention_ms: if config.cleanup_policy.delete { or(config.retention_ms, -1) } else { -1 },
        retention_bytes: if config.cleanup_policy.delete {
            or(config.retention_bytes, -1)
        } else {
            -1
        },
        flush_messages: or(Some(config.flush_messages), i64::MAX),
        flush_ms: or(config.flush_ms, i64::MAX),
        producer_id_expiration_ms,
        file_delete_delay_ms: or(Some(config.file_delete_delay_ms), i64::MAX),
        compact,
        delete_retention_ms: or(Some(config.delete_retention_ms), i64::MAX),
        min_compaction_lag_ms: or(Some(config.min_compaction_lag_ms), i64::MAX),
        max_compaction_lag_ms: or(Some(config.max_compaction_lag_ms), i64::MAX),
        min_cleanable_dirty_ratio: config.min_cleanable_dirty_ratio,
        ..Settings::default()
    }
}

/// Turns off retention unless the topic is open, and compaction while it is sealed or fenced.
fn in_state(settings: Settings, state: MirrorState) -> Settings {
    if state == MirrorState::Open {
        return settings;
    }
    let compact = settings.compact && !state.is_frozen();
    Settings { retention_ms: -1, retention_bytes: -1, compact, ..settings }
}
