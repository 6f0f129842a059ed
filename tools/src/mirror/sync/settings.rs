//! Which topic settings are copied, and with which values.

use std::collections::BTreeMap;

use millrace_engine::import::{PORTABLE_SETTINGS, portable_value};
use millrace_net::client::{
    admin::{Admin, AlterOp, ConfigEntry, ConfigSource},
    error::Result,
};

/// The setting with which a cut-over fences a topic of Kafka.
pub const SIZE_LIMIT: &str = "max.message.bytes";

/// The size of a transaction marker's batch. A limit up to this is a fence, and is never copied.
pub const MARKER_BYTES: i64 = 78;

/// Before Kafka 3.6, this one setting limits timestamps in both directions.
const TIMESTAMP_DIFFERENCE: &str = "message.timestamp.difference.max.ms";

/// Settings by topic, as names and values.
pub type TopicSettings = BTreeMap<String, Vec<(String, String)>>;

/// The settings to create each topic with. A topic that does not exist has no entry.
pub fn topic_settings(source: &mut Admin, topics: &[&str]) -> Result<TopicSettings> {
    let names = [PORTABLE_SETTINGS, &[TIMESTAMP_DIFFERENCE]].concat();
    let mut settings = TopicSettings::new();
    for (topic, entries) in source.topic_configs(topics, Some(&names), None)? {
        match entries {
            Ok(entries) => drop(settings.insert(topic, copied(&entries))),
            Err(error) if error.is_unknown_topic() => {}
            Err(error) => return Err(error.during(&format!("settings of topic {topic}"))),
        }
    }
    Ok(settings)
}

/// Gives the target's topics the source's effective settings.
pub fn copy(source: &mut Admin, target: &mut Admin, topics: &[&str]) -> Result<()> {
    let current = topic_settings(target, topics)?;
    let mut changes = Vec::new();
    for (topic, mut wanted) in topic_settings(source, topics)? {
        let Some(current) = current.get(&topic) else { continue };
        wanted.retain(|setting| !current.contains(setting));
        if !wanted.is_empty() {
            changes.push((topic, wanted.into_iter().map(|it| AlterOp::Set(it.0, it.1)).collect()));
        }
    }
    target.alter_topic_configs(&changes)
}

/// Whether this value of [`SIZE_LIMIT`] is a fence.
pub fn is_fence(value: &str) -> bool {
    value.parse().is_ok_and(|bytes: i64| bytes <= MARKER_BYTES)
}

/// A line for each setting of a topic that the copy will not have, or will have with another value.
pub fn left_out(entries: &[ConfigEntry]) -> Vec<String> {
    let describe = |entry: &ConfigEntry| {
        let (name, value) = (entry.name.as_str(), entry.value.as_deref()?);
        if !PORTABLE_SETTINGS.contains(&name) {
            let is_own = entry.source == ConfigSource::DynamicTopicConfig;
            return (is_own && name != TIMESTAMP_DIFFERENCE)
                .then(|| format!("{name} is not copied"));
        }
        match accepted(name, value) {
            None if name == SIZE_LIMIT && is_fence(value) => Some(format!(
                "a cut-over has fenced the source with {name}={value}, so its producers fail"
            )),
            None => Some(format!("{name}={value} is not copied")),
            Some(ours) => (ours != value).then(|| format!("{name}={value} becomes {ours}")),
        }
    };
    entries.iter().filter_map(describe).collect()
}

fn copied(entries: &[ConfigEntry]) -> Vec<(String, String)> {
    let value_of = |name: &str| entries.iter().find(|it| it.name == name)?.value.as_deref();
    let setting = |name: &str| {
        let mut value = value_of(name);
        let is_timestamp_limit = name.starts_with("message.timestamp.") && name.ends_with(".ms");
        if is_timestamp_limit && value.is_none_or(|it| it.parse() == Ok(i64::MAX)) {
            value = value_of(TIMESTAMP_DIFFERENCE).or(value);
        }
        Some((name.to_owned(), accepted(name, value?)?))
    };
    PORTABLE_SETTINGS.iter().copied().filter_map(setting).collect()
}

/// The value for the copy, which never gets a fence.
fn accepted(name: &str, value: &str) -> Option<String> {
    portable_value(name, value).filter(|_| name != SIZE_LIMIT || !is_fence(value))
}
