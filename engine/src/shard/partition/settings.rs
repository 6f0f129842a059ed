//! Converts a topic's configuration into the settings of its logs.

use crate::{config::TopicConfig, log::Settings, types::MirrorState};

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
pub(in crate::shard) fn in_state(settings: Settings, state: MirrorState) -> Settings {
    if state == MirrorState::Open {
        return settings;
    }
    let compact = settings.compact && !state.is_frozen();
    Settings { retention_ms: -1, retention_bytes: -1, compact, ..settings }
}
