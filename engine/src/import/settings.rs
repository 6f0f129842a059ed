//! The settings that a topic takes along from Kafka.

use std::collections::BTreeMap;

use crate::{
    config::{Overrides, Rule, topic_definition},
    types::lean::LeanCollect,
};

/// The topic settings that move to another cluster with the records. The others, such as flushing,
/// replication and tiering, depend on the cluster.
pub const PORTABLE_SETTINGS: &[&str] = &[
    "cleanup.policy",
    "compression.gzip.level",
    "compression.type",
    "compression.zstd.level",
    "delete.retention.ms",
    "max.compaction.lag.ms",
    "max.decompressed.message.bytes",
    "max.message.bytes",
    "message.timestamp.after.max.ms",
    "message.timestamp.before.max.ms",
    "message.timestamp.type",
    "min.cleanable.dirty.ratio",
    "min.compaction.lag.ms",
    "retention.bytes",
    "retention.ms",
    "segment.bytes",
    "segment.ms",
];

/// These apply unless Kafka's values are known, because the node's defaults might delete records.
pub(super) const KEEP_ALL: [(&str, &str); 3] =
    [("cleanup.policy", "delete"), ("retention.bytes", "-1"), ("retention.ms", "-1")];

/// Redpanda turns these limits off with -1.
const UNLIMITED_IF_NEGATIVE: [&str; 6] = [
    "delete.retention.ms",
    "max.compaction.lag.ms",
    "message.timestamp.after.max.ms",
    "message.timestamp.before.max.ms",
    "segment.bytes",
    "segment.ms",
];

/// The nearest value of a portable setting that Millrace accepts. Older brokers allow smaller
/// segments, for example. `None` if the setting is not portable or has no such value.
#[must_use]
pub fn portable_value(name: &str, value: &str) -> Option<String> {
    let definition = topic_definition(name).ok().filter(|_| PORTABLE_SETTINGS.contains(&name))?;
    match (definition.rule, value.parse::<i64>()) {
        (Rule::Integer(_, _, max), Ok(..0)) if UNLIMITED_IF_NEGATIVE.contains(&name) => {
            Some(max.to_string())
        }
        (Rule::Integer(_, min, max), Ok(number)) => Some(number.clamp(min, max).to_string()),
        (rule, _) => rule.check(value).is_ok().then(|| value.to_owned()),
    }
}

/// The topic settings that follow from the dynamic settings of `brokers`, in which the empty name
/// stands for the whole cluster. A default that some broker overrides is left out.
pub(super) fn cluster_defaults(brokers: &BTreeMap<String, Overrides>) -> Overrides {
    let default = |name: &&str| {
        // The synonyms in hours and minutes come later, and are never dynamic.
        let synonym = topic_definition(name).ok()?.synonyms.first()?.name;
        let value = brokers.get("")?.get(synonym)?;
        let is_shared = brokers.values().filter_map(|it| it.get(synonym)).all(|it| it == value);
        is_shared.then(|| ((*name).to_owned(), value.clone()))
    };
    PORTABLE_SETTINGS.iter().filter_map(default).collect_map()
}

/// What becomes of the settings that a topic had in Kafka.
#[derive(Default)]
pub(super) struct Carried {
    pub(super) kept: Overrides,
    warnings: Vec<String>,
}

impl Carried {
    /// Sorts `kafkas` settings, except those that the user has `given`. With a `doubt`, the
    /// settings that delete records are left out for that reason.
    pub(super) fn new(kafkas: &Overrides, given: &Overrides, doubt: Option<&str>) -> Self {
        let mut carried = Self::default();
        for (name, value) in kafkas.iter().filter(|(name, _)| !given.contains_key(*name)) {
            let deletes = KEEP_ALL.iter().any(|it| it.0 == name && it.1 != value);
            let warning = match (portable_value(name, value), doubt.filter(|_| deletes)) {
                // A vendor's setting may hold a secret.
                (None, _) => Some(format!("{name} is not imported")),
                (_, Some(why)) => Some(format!("{name}={value} is not imported, because {why}")),
                (Some(ours), None) => {
                    carried.kept.insert(name.clone(), ours.clone());
                    (ours != *value).then(|| format!("{name}={value} becomes {ours}"))
                }
            };
            carried.warnings.extend(warning);
        }
        carried
    }

    /// Logs what was kept, changed and left out.
    pub(super) fn report(&self, topic: &str) {
        for warning in &self.warnings {
            crate::notice!("millrace: topic {topic}: {warning}");
        }
        if !self.kept.is_empty() {
            let kept: Vec<_> = self.kept.iter().map(|(name, it)| format!("{name}={it}")).collect();
            crate::notice!(info: "Topic {topic} keeps {}", kept.join(" "));
        }
    }
}
