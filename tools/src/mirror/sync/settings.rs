//! Which topic settings are copied, and with which values.

use std::collections::{BTreeMap, BTreeSet};

use millrace_engine::import::{PORTABLE_SETTINGS, portable_value};
use millrace_net::{
    client::{
        admin::{Admin, AlterOp, ConfigEntry, ConfigSource, Resource},
        error::Result,
    },
    wire::ApiKey,
};

use crate::mirror::replicas;

/// The setting with which a cut-over fences a topic of Kafka.
pub(crate) const SIZE_LIMIT: &str = "max.message.bytes";

/// A fence may change this setting too, so that of a fenced topic is never copied.
pub(crate) const COMPRESSION: &str = "compression.type";

/// It is copied if that raises it, and the copy has all replicas of the source.
pub(crate) const MIN_ISR: &str = "min.insync.replicas";

/// Whether share groups may write dead letters to the topic.
pub(crate) const DEAD_LETTERS: &str = "errors.deadletterqueue.group.enable";

/// The size of a transaction marker's batch. A limit up to this is a fence, and is never copied.
pub(crate) const MARKER_BYTES: i64 = 78;

/// Before Kafka 3.6, this one setting limits timestamps in both directions.
pub(crate) const TIMESTAMP_DIFFERENCE: &str = "message.timestamp.difference.max.ms";

/// Settings by topic, as names and values.
pub(crate) type TopicSettings = BTreeMap<String, Vec<(String, String)>>;

/// The settings to create each topic with. A topic that does not exist has no entry.
pub(crate) fn topic_settings(source: &mut Admin, topics: &[&str]) -> Result<TopicSettings> {
    let names = [PORTABLE_SETTINGS, &[TIMESTAMP_DIFFERENCE, DEAD_LETTERS]].concat();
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
pub(crate) fn copy(source: &mut Admin, target: &mut Admin, topics: &[&str]) -> Result<()> {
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

/// Raises `min.insync.replicas` to the source's. Returns lines about the copies that lack replicas.
pub(crate) fn copy_replication(
    source: &mut Admin,
    target: &mut Admin,
    topics: &[&str],
) -> Result<Vec<String>> {
    let clusters = [source.fresh_metadata(Some(topics))?, target.fresh_metadata(Some(topics))?];
    let (current, mut changes) = (minimums(target, topics)?, Vec::new());
    for (topic, wanted) in minimums(source, topics)? {
        let [theirs, ours] =
            clusters.each_ref().map(|it| it.topics.get(&topic).map(replicas::count));
        if ours >= theirs && current.get(&topic).is_some_and(|it| *it < wanted) {
            changes.push((topic, vec![AlterOp::Set(MIN_ISR.to_owned(), wanted.to_string())]));
        }
    }
    target.alter_topic_configs(&changes)?;
    Ok(replicas::shortfalls((&clusters[0], &clusters[1]), topics, None))
}

fn minimums(admin: &mut Admin, topics: &[&str]) -> Result<BTreeMap<String, i32>> {
    let mut minimums = BTreeMap::new();
    for (topic, entries) in admin.topic_configs(topics, Some(&[MIN_ISR]), None)? {
        let entry = entries.into_iter().flatten().find(|it| it.name == MIN_ISR);
        minimums.extend(entry.and_then(|it| Some((topic, it.value?.parse().ok()?))));
    }
    Ok(minimums)
}

/// Those of Kafka's `topics` that store new records in the message format v0 or v1.
pub(crate) fn with_old_format(kafka: &mut Admin, topics: &[&str]) -> Result<BTreeSet<String>> {
    const FORMAT: &str = "message.format.version";
    let is_below = |entry: &ConfigEntry, name: &str, limit: [u32; 2]| {
        let mut numbers = entry.value.iter().flat_map(|it| it.split(['.', '-'])).map(str::parse);
        let version =
            numbers.next().and_then(|it| it.ok()).zip(numbers.next().and_then(|it| it.ok()));
        entry.name == name && version.is_some_and(|(major, minor)| [major, minor] < limit)
    };
    let mut old = kafka.topic_configs(topics, Some(&[FORMAT]), None)?;
    old.retain(|_, it| it.iter().flatten().any(|entry| is_below(entry, FORMAT, [0, 11])));
    // Kafka 3 ignores the setting, unless its brokers speak an older protocol.
    if !old.is_empty() && kafka.supports(ApiKey::ListTransactions)? {
        const PROTOCOL: &str = "inter.broker.protocol.version";
        let broker = kafka.metadata(Some(&[]))?.brokers.into_keys().next().unwrap_or_default();
        let entries = kafka.describe_configs(&Resource::Broker(broker), Some(&[PROTOCOL]));
        old.retain(|_, _| entries.iter().flatten().any(|it| is_below(it, PROTOCOL, [3, 0])));
    }
    Ok(old.into_keys().collect())
}

/// Whether this value of [`SIZE_LIMIT`] is a fence.
pub(crate) fn is_fence(value: &str) -> bool {
    value.parse().is_ok_and(|bytes: i64| bytes <= MARKER_BYTES)
}

/// A line for each setting of a topic that the copy will not have, or will have with another value.
pub(crate) fn left_out(entries: &[ConfigEntry]) -> Vec<String> {
    let describe = |entry: &ConfigEntry| {
        let (name, value) = (entry.name.as_str(), entry.value.as_deref()?);
        if !PORTABLE_SETTINGS.contains(&name) {
            let is_own = entry.source == ConfigSource::DynamicTopicConfig;
            return (is_own && ![TIMESTAMP_DIFFERENCE, MIN_ISR, DEAD_LETTERS].contains(&name))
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
    let is_fenced = value_of(SIZE_LIMIT).is_some_and(is_fence);
    let names = PORTABLE_SETTINGS.iter().copied().filter(|it| !is_fenced || *it != COMPRESSION);
    let dead_letters = value_of(DEAD_LETTERS).filter(|it| *it == "true");
    let dead_letters = dead_letters.map(|it| (DEAD_LETTERS.to_owned(), it.to_owned()));
    names.filter_map(setting).chain(dead_letters).collect()
}

/// The value for the copy, which never gets a fence.
fn accepted(name: &str, value: &str) -> Option<String> {
    portable_value(name, value).filter(|_| name != SIZE_LIMIT || !is_fence(value))
}
