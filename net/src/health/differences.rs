//! Finds the nodes whose clocks or defaults differ from the others. It does no I/O.

use std::collections::{BTreeMap, BTreeSet};

use millrace_engine::config::{Synonym, TOPIC_DEFINITIONS};

use super::survey::Survey;
use crate::{
    client::admin::ConfigEntry,
    layout::{counted, list},
};

/// The settings that shape new topics or expire data, and that no topic setting overrides.
const OTHER_DEFAULTS: [&[Synonym]; 6] = [
    &[Synonym { name: "num.partitions", factor: 1 }],
    &[Synonym { name: "default.replication.factor", factor: 1 }],
    &[Synonym { name: "auto.create.topics.enable", factor: 1 }],
    &[Synonym { name: "offsets.retention.minutes", factor: 1 }],
    &[Synonym { name: "producer.id.expiration.ms", factor: 1 }],
    &[Synonym { name: "transactional.id.expiration.ms", factor: 1 }],
];

/// A message for each node whose clock differs from the time that a broker uses.
pub(super) fn clocks(survey: &Survey) -> BTreeMap<i32, String> {
    let mut messages = BTreeMap::new();
    for (broker, response) in &survey.brokers {
        for &(node, ahead_ms) in response.iter().flat_map(|it| &it.clocks) {
            let time = rounded(ahead_ms.unsigned_abs());
            let side = if ahead_ms > 0 { "ahead of" } else { "behind" };
            let other = match *broker == node {
                true => "the other nodes".to_owned(),
                false => format!("broker {broker}"),
            };
            if *broker == node || !messages.contains_key(&node) {
                messages
                    .insert(node, format!("The clock of node {node} is {time} {side} {other}."));
            }
        }
    }
    messages
}

/// A duration in the largest unit of which it has at least two.
fn rounded(ms: u64) -> String {
    let mut units = [(86_400_000, "day"), (3_600_000, "hour")].into_iter();
    let (unit_ms, name) = units.find(|it| ms >= 2 * it.0).unwrap_or((60_000, "minute"));
    counted(usize::try_from((ms + unit_ms / 2) / unit_ms).unwrap_or(usize::MAX), name)
}

/// A note for each default that differs. It is no problem, because a rolling restart that changes
/// a default must be able to wait for a healthy cluster.
pub(super) fn defaults(survey: &Survey) -> Vec<String> {
    let note = |synonyms: &[Synonym]| {
        let mut brokers = BTreeMap::<String, BTreeSet<i32>>::new();
        for (id, response) in &survey.brokers {
            if let Some(value) = response.iter().find_map(|it| value(synonyms, &it.settings)) {
                brokers.entry(value).or_default().insert(*id);
            }
        }
        let name = synonyms.first().filter(|_| brokers.len() > 1)?.name;
        let values = brokers.iter().map(|(value, ids)| {
            format!("{value} on broker{} {}", if ids.len() > 1 { "s" } else { "" }, list(ids))
        });
        let values = values.collect::<Vec<_>>().join(" and ");
        Some(format!("{name} is {values}. Give all brokers the same value."))
    };
    TOPIC_DEFINITIONS.iter().map(|it| it.synonyms).chain(OTHER_DEFAULTS).filter_map(note).collect()
}

/// The value of the first synonym that is set, in a form that does not depend on its spelling.
fn value(synonyms: &[Synonym], settings: &[ConfigEntry]) -> Option<String> {
    let (text, factor) = synonyms.iter().find_map(|synonym| {
        let entry = settings.iter().find(|it| it.name == synonym.name)?;
        Some((entry.value.as_ref()?, synonym.factor))
    })?;
    Some(match text.parse::<i64>() {
        Ok(number @ 0..) => number.saturating_mul(factor).to_string(),
        _ => Vec::from_iter(text.split(',').collect::<BTreeSet<_>>()).join(","),
    })
}
