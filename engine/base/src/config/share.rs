//! The settings by which a partition's leader delivers records to a share group.

use super::{BrokerConfig, GroupValues, Overrides};
use crate::text::parse_iso_duration_ms;

/// `share.auto.offset.reset`: where a group begins in a partition that it has not read before.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OffsetReset {
    /// At the log start.
    Earliest,
    /// At the log end.
    Latest,
    /// At the first record that is at most this many milliseconds old.
    ByDuration(i64),
}

/// The delivery settings of one share group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ShareSettings {
    /// `share.record.lock.duration.ms`.
    pub lock_duration_ms: u64,
    /// `share.delivery.count.limit`.
    pub delivery_count_limit: i16,
    /// `share.partition.max.record.locks`.
    pub max_record_locks: usize,
    /// `share.isolation.level`.
    pub is_read_committed: bool,
    /// `share.renew.acknowledge.enable`.
    pub allows_renew: bool,
    /// `share.auto.offset.reset`.
    pub offset_reset: OffsetReset,
    /// `errors.deadletterqueue.topic.name`.
    pub dead_letter_topic: Option<String>,
    /// `errors.deadletterqueue.copy.record.enable`.
    pub dead_letter_copies_record: bool,
    /// The broker's `errors.deadletterqueue.topic.name.prefix`.
    pub dead_letter_prefix: String,
    /// The broker's `errors.deadletterqueue.auto.create.topics.enable`.
    pub creates_dead_letter_topic: bool,
    /// The broker's `group.share.max.share.sessions`.
    pub max_sessions: usize,
}

impl Default for ShareSettings {
    fn default() -> Self {
        Self::of(GroupValues::new(&BrokerConfig::default(), &Overrides::new()))
    }
}

impl ShareSettings {
    /// The settings of the group with these values.
    pub fn of(values: GroupValues<'_>) -> Self {
        let count = |name| usize::try_from(values.number(name)).unwrap_or(0);
        let is_on = |name| values.text(name) == "true";
        let dead_letter_topic = values.text("errors.deadletterqueue.topic.name");
        Self {
            lock_duration_ms: values.number("share.record.lock.duration.ms").unsigned_abs().into(),
            delivery_count_limit: count("share.delivery.count.limit")
                .try_into()
                .unwrap_or(i16::MAX),
            max_record_locks: count("share.partition.max.record.locks"),
            is_read_committed: values.text("share.isolation.level") == "read_committed",
            allows_renew: is_on("share.renew.acknowledge.enable"),
            offset_reset: first_offset(&values.text("share.auto.offset.reset").to_lowercase()),
            dead_letter_topic: Some(dead_letter_topic).filter(|name| !name.is_empty()),
            dead_letter_copies_record: is_on("errors.deadletterqueue.copy.record.enable"),
            dead_letter_prefix: values.text("errors.deadletterqueue.topic.name.prefix"),
            creates_dead_letter_topic: is_on("errors.deadletterqueue.auto.create.topics.enable"),
            max_sessions: count("group.share.max.share.sessions"),
        }
    }
}

fn first_offset(text: &str) -> OffsetReset {
    match text.strip_prefix("by_duration:").and_then(parse_iso_duration_ms) {
        Some(ms) => OffsetReset::ByDuration(ms),
        None if text == "latest" => OffsetReset::Latest,
        // A duration that cannot be read skips no record.
        None => OffsetReset::Earliest,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn durations_are_read_in_every_unit() {
        for (text, ms) in [("2d", 172_800_000), ("t90m", 5_400_000), ("1dt1h1m0.5s", 90_060_500)] {
            assert_eq!(first_offset(&format!("by_duration:p{text}")), OffsetReset::ByDuration(ms));
        }
        for text in ["1m", "t1s1h", "t.s", "99999999999999999999d"] {
            assert_eq!(first_offset(&format!("by_duration:p{text}")), OffsetReset::Earliest);
        }
    }
}
