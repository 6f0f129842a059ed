//! Finds out, before Millrace becomes read-only, whether Kafka will take its records and offsets.

use std::collections::BTreeMap;

use millrace_engine::batch::{Codec, Header};
use millrace_net::{
    client::{
        admin::{Admin, ConfigEntry, ConfigSource, Operation, Resource},
        config::IsolationLevel,
        consumer::RecordView,
        error::{ClientError, Result},
    },
    wire::ApiKey,
};

use crate::{
    failure::{Failure, Outcome},
    groups::now_ms,
    mirror::{
        cut_over::{
            executor::{Executor, Pair},
            fence::original_limit,
            topics::Topics,
        },
        dialog::none_of,
        machine::{
            Clusters,
            back::{deleted_records, reconcile_return},
            reads,
            requests::{
                Facts,
                Query::{Copies, Ends, Groups, Originals, Stable, Starts},
                Role::{Source, Target},
            },
            shown,
        },
        sides::Side,
        sync::{
            group_settings,
            notes::Notes,
            settings::{MIN_ISR, SIZE_LIMIT, TIMESTAMP_DIFFERENCE, is_fence, with_old_format},
            topic_settings,
        },
    },
};

const BEFORE: &str = "message.timestamp.before.max.ms";
const AFTER: &str = "message.timestamp.after.max.ms";

/// Fails if the return cannot work. Returns a line for each way in which Kafka will differ.
/// Earlier attempts may have sent records of the topics that have `begun`.
pub(crate) fn examine(
    executor: &mut Executor,
    millrace: &Side,
    begun: &Topics,
) -> Outcome<Vec<String>> {
    let queries = [
        Copies,
        Originals,
        Starts(Source),
        Ends(Source),
        Starts(Target),
        Stable(Target),
        Groups(Target),
        Groups(Source),
    ];
    let facts = executor.perform_all(&reads(&queries)).map_err(Failure::Line)?;
    let (pair, notes, topics) = executor.parts();
    let names = topics.names();
    check_permissions(&mut pair.source, &names, &facts)?;
    let ends = &facts.source.ends;
    let short = ends.iter().filter(|(key, end)| **end < facts.cut(key)).map(|it| shown(it.0));
    none_of("Kafka has lost records from before the cut-over", short).map_err(Failure::Line)?;
    let what = "a message.format.version below 0.11 cannot take each record exactly once; raise it \
                on Kafka for";
    none_of(what, with_old_format(&mut pair.source, &names)?).map_err(Failure::Line)?;
    check_replicas(&mut pair.source, &names)?;
    check_records(pair, notes, &names, &facts)?;

    let mut lines = deleted_records(&facts);
    let late =
        ends.iter().filter(|(key, end)| begun.get(&key.0).is_none() && **end > facts.cut(key));
    lines.extend(late.map(|it| {
        format!("{}: Kafka has records after the cut-over, and keeps them", shown(it.0))
    }));
    let groups = (&facts.target.groups, &facts.source.groups);
    let differences = reconcile_return(groups, &facts.target.stable).differences;
    // The return waits for the members of the other groups.
    let is_idle = |id: &String| facts.source.groups.get(id).is_none_or(|it| !it.has_members);
    lines.extend(differences.into_iter().filter(|it| is_idle(&it.0)).map(|it| it.1));
    lines.extend(differing_settings(pair, &names)?);
    let admins = (&mut pair.target, &mut pair.source);
    lines.extend(group_settings::warnings(&mut millrace.links(), admins, groups, &names)?);
    Ok(lines)
}

fn check_permissions(kafka: &mut Admin, names: &[&str], facts: &Facts) -> Outcome {
    use Operation::{Alter, AlterConfigs, Read, Write};
    let mut missing = Vec::new();
    for (name, permissions) in kafka.permissions(names)?.1 {
        let theirs = facts.originals.get(&name).map(|it| it.partitions);
        let has_grown = theirs < facts.copies.get(&name).map(|it| it.partitions);
        let needed = [Read, Write, AlterConfigs].into_iter().chain(has_grown.then_some(Alter));
        let denied = needed.filter(|it| permissions.lacks(*it));
        missing.extend(denied.map(|it| format!("{} on topic {name}", it.name())));
    }
    for (id, group) in &facts.target.groups {
        if !group.offsets.is_empty() && kafka.group_permissions(id)?.lacks(Read) {
            missing.push(format!("Read on group {id}"));
        }
    }
    none_of("permissions are missing on the source", missing).map_err(Failure::Line)
}

fn check_replicas(kafka: &mut Admin, names: &[&str]) -> Outcome {
    // Newer releases need no more replicas than a partition has.
    let is_capped = kafka.supports(ApiKey::DescribeTopicPartitions)?;
    let (minimums, mut short) = (kafka.topic_configs(names, Some(&[MIN_ISR]), None)?, Vec::new());
    for (name, topic) in kafka.fresh_metadata(Some(names))?.topics {
        let entries = minimums.get(&name).and_then(|it| it.as_deref().ok()).unwrap_or_default();
        let minimum = value(entries, MIN_ISR).and_then(|it| it.parse().ok()).unwrap_or(1);
        let lacking = topic.partitions.iter().filter(|it| {
            it.isr.len() < minimum && !(is_capped && it.isr.len() == it.replicas.len())
        });
        short.extend(lacking.map(|it| format!("{name}-{}", it.partition)));
    }
    none_of("Kafka has fewer in-sync replicas than min.insync.replicas", short)
        .map_err(Failure::Line)
}

fn value<'a>(entries: &'a [ConfigEntry], name: &str) -> Option<&'a str> {
    entries.iter().find(|it| it.name == name)?.value.as_deref()
}

/// What a topic demands of a record.
#[derive(Clone, Copy)]
struct Limits {
    batch_bytes: usize,
    /// The limits on timestamps, each with the name that this broker has for it.
    before_ms: (i64, &'static str),
    after_ms: (i64, &'static str),
    needs_key: bool,
}

impl Limits {
    fn of(entries: &[ConfigEntry]) -> Self {
        let is_checked = value(entries, "message.timestamp.type") != Some("LogAppendTime");
        let limit = |name: &'static str| {
            let ms = value(entries, name).and_then(|it| it.parse().ok());
            Some((ms.filter(|it| is_checked && (0..i64::MAX).contains(it))?, name))
        };
        let timestamps =
            |name| limit(name).or(limit(TIMESTAMP_DIFFERENCE)).unwrap_or((i64::MAX, name));
        let bytes = value(entries, SIZE_LIMIT).and_then(|it| it.parse().ok());
        Self {
            batch_bytes: bytes.unwrap_or(usize::MAX),
            before_ms: timestamps(BEFORE),
            after_ms: timestamps(AFTER),
            needs_key: value(entries, "cleanup.policy").is_some_and(|it| it.contains("compact")),
        }
    }

    /// Whether these limits admit, at any later time, each record that `other` admits.
    fn admit_all_of(&self, other: &Self) -> bool {
        self.batch_bytes >= other.batch_bytes
            && self.before_ms.0 == i64::MAX
            && self.after_ms.0 >= other.after_ms.0
            && (other.needs_key || !self.needs_key)
    }

    /// The setting that rejects this record.
    fn objection(&self, batch: &Header, record: &RecordView<'_>, now_ms: i64) -> Option<String> {
        let bytes = match batch.codec() {
            _ if batch.record_count == 1 => batch.size_bytes(),
            Some(Codec::None) => {
                [record.key, record.value].iter().flatten().map(|it| it.len()).sum()
            }
            _ => 0,
        };
        let age_ms = if record.timestamp_ms < 0 { 0 } else { now_ms - record.timestamp_ms };
        Some(match () {
            () if bytes > self.batch_bytes => format!("{SIZE_LIMIT}={}", self.batch_bytes),
            () if age_ms > self.before_ms.0 => format!("{}={}", self.before_ms.1, self.before_ms.0),
            () if -age_ms > self.after_ms.0 => format!("{}={}", self.after_ms.1, self.after_ms.0),
            () if self.needs_key && record.key.is_none() => "cleanup.policy=compact".to_owned(),
            () => return None,
        })
    }
}

/// Reads the records to send of the topics that have tighter limits on Kafka.
fn check_records(pair: &mut Pair, notes: &Notes, names: &[&str], facts: &Facts) -> Outcome {
    let (ours, mut tighter) = (pair.target.topic_configs(names, None, None)?, BTreeMap::new());
    for (name, entries) in pair.source.topic_configs(names, None, None)? {
        let entries = entries?;
        let mut limits = Limits::of(&entries);
        if value(&entries, SIZE_LIMIT).is_some_and(is_fence) {
            limits.batch_bytes = unfenced_limit(&mut pair.source, notes, &name)?;
        }
        let ours = ours.get(&name).and_then(|it| it.as_deref().ok()).unwrap_or_default();
        tighter.extend((!limits.admit_all_of(&Limits::of(ours))).then_some((name, limits)));
    }
    for (key, end) in &facts.target.stable {
        let Some(limits) = tighter.get(&*key.0) else { continue };
        let start = facts.cut(key).max(facts.target.starts.get(key).copied().unwrap_or(0));
        let (level, now_ms) = (IsolationLevel::ReadCommitted, now_ms());
        pair.target.read_records((&key.0, key.1), start..*end, level, |batch, record| {
            let Some(setting) = limits.objection(batch, record, now_ms) else { return Ok(()) };
            let advice = if setting.starts_with(SIZE_LIMIT) {
                "raise it there, which also lifts the fence"
            } else {
                "change it there"
            };
            Err(ClientError::invalid(format!(
                "{}: Kafka's {setting} rejects the record at offset {}; {advice}",
                shown(key),
                record.offset
            )))
        })?;
    }
    Ok(())
}

/// The size limit that a topic of Kafka gets when the fence is lifted.
fn unfenced_limit(kafka: &mut Admin, notes: &Notes, topic: &str) -> Result<usize> {
    if let Some(own) = original_limit(notes, topic) {
        return Ok(own.parse().unwrap_or(usize::MAX));
    }
    let entries = kafka.describe_configs(&Resource::Topic(topic.into()), Some(&[SIZE_LIMIT]))?;
    let mut synonyms = entries.into_iter().flat_map(|it| it.synonyms);
    let inherited = synonyms.find(|it| it.source != ConfigSource::DynamicTopicConfig);
    Ok(inherited.and_then(|it| it.value?.parse().ok()).unwrap_or(usize::MAX))
}

fn differing_settings(pair: &mut Pair, names: &[&str]) -> Result<Vec<String>> {
    let (theirs, mut lines) = (topic_settings(&mut pair.source, names)?, Vec::new());
    let described = pair.source.topic_configs(names, Some(&[BEFORE]), None)?;
    for (topic, ours) in topic_settings(&mut pair.target, names)? {
        let entries = described.get(&topic).and_then(|it| it.as_deref().ok()).unwrap_or_default();
        for setting @ (name, text) in theirs.get(&topic).into_iter().flatten() {
            let effect = match name.as_str() {
                BEFORE if text.parse() != Ok(i64::MAX) => {
                    "rejects records that get older than that before they are sent"
                }
                _ if !ours.contains(setting) => "differs from Millrace's value, and stays",
                "message.timestamp.type" if text == "LogAppendTime" => {
                    "gives the records new timestamps"
                }
                _ => continue,
            };
            let is_old_name =
                [BEFORE, AFTER].contains(&&**name) && value(entries, BEFORE).is_none();
            let name = if is_old_name { TIMESTAMP_DIFFERENCE } else { name };
            lines.push(format!("{topic}: Kafka's {name}={text} {effect}"));
        }
    }
    lines.dedup();
    Ok(lines)
}
