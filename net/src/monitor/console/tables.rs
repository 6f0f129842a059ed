//! The console's tables, a page at a time. Rows that need attention come first.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use millrace_engine::{
    acl::{Operation, Resource, ResourceType},
    group::OFFSETS_TOPIC,
    meta::{Image, NO_LEADER, PartitionState, Topic},
    metrics::DiskMetrics,
    types::{
        NodeId, PartitionIndex, TopicPartition,
        lean::{LeanCollect, LeanSort},
    },
};
use serde_json::{Value, json};

use super::{Viewer, health::Findings, refusal::Result, traffic::Sample};
use crate::{
    limits::CONSOLE_ROWS,
    monitor::{
        lag::{GroupLag, Stuck, TopicLag, coordinator},
        view::{PartitionCounts, View},
    },
};

/// The topics of a group that its row names.
const TOPICS_PER_GROUP: usize = 3;

/// The page with this index, or the last one: its index and its rows.
pub(super) fn page_of<T>(rows: &[T], page: usize) -> (usize, &[T]) {
    let page = page.min(rows.len().saturating_sub(1) / CONSOLE_ROWS);
    (page, rows.chunks(CONSOLE_ROWS).nth(page).unwrap_or_default())
}

/// One page of a table that has `total` rows.
pub(super) fn table(total: usize, page: usize, rows: Vec<Value>) -> Value {
    json!({ "total": total, "page": page, "pageSize": CONSOLE_ROWS, "rows": Value::Array(rows) })
}

/// The page with this index, or the last one.
pub(super) fn paged<T>(rows: &[T], page: usize, row: impl Fn(&T) -> Value) -> Value {
    let (page, shown) = page_of(rows, page);
    table(rows.len(), page, shown.iter().map(row).collect())
}

/// Whether a name contains `filter`, apart from case and from the filter's outer spaces.
pub(super) fn contains(filter: &str) -> impl Fn(&str) -> bool {
    let wanted = filter.trim().to_uppercase();
    move |name| wanted.is_empty() || name.to_uppercase().contains(&wanted)
}

/// A sentence for a list of `things` that lacks some, because a partition of their coordinators'
/// `topic` has no leader.
pub(super) fn missing(image: &Image, topic: &str, things: &str) -> Option<String> {
    let partitions = &image.topic(topic)?.partitions;
    let (offline, all) =
        (partitions.iter().filter(|it| it.leader == NO_LEADER).count(), partitions.len());
    (offline > 0).then(|| {
        format!("Some {things} may be missing: {topic} lacks {offline} of its {all} leaders.")
    })
}

fn urgency(counts: &PartitionCounts, has_finding: bool) -> Reverse<[bool; 4]> {
    let PartitionCounts { offline, under_min_isr, under_replicated, .. } = *counts;
    Reverse([offline > 0, has_finding, under_min_isr > 0, under_replicated > 0])
}

/// There is no viewer only while there is no metadata, and so nothing to list.
fn sees(viewer: Option<&Viewer>, kind: ResourceType, name: &str) -> bool {
    viewer.is_some_and(|it| it.sees(kind, name))
}

/// The topics whose name contains `filter`, and that the user may see.
pub(super) fn topics(
    view: &View<'_>,
    viewer: Option<&Viewer>,
    (sample, findings): (Option<&Sample>, &Findings),
    filter: &str,
    page: usize,
) -> Value {
    let count = |topic: &Topic| {
        let mut counts = PartitionCounts::default();
        topic.partitions.iter().for_each(|state| counts.add(topic, state));
        counts
    };
    let filter = contains(filter);
    let matching = view.topics().filter(|topic| filter(&topic.name));
    let matching = matching.filter(|topic| sees(viewer, ResourceType::Topic, &topic.name));
    let mut rows: Vec<_> =
        matching.map(|topic| (topic, count(topic), findings.of(&topic.name, None))).collect();
    rows.lean_sort_by_key(|(topic, counts, finding)| {
        (urgency(counts, finding.is_some()), topic.name.starts_with("__"))
    });
    let (sizes, tiers, rates) = (view.sizes(), view.tier_sizes(), view.collector.rates());
    paged(&rows, page, |(topic, counts, finding)| {
        let mut leaders = BTreeMap::<i32, u64>::new();
        topic.partitions.iter().for_each(|it| *leaders.entry(it.leader.0).or_default() += 1);
        let rates = rates.get(&topic.id).copied().unwrap_or_default();
        json!({
            "name": &*topic.name,
            "partitions": counts.all,
            "replicas": topic.partitions.first().map(|it| it.replicas.len()),
            "leaders": Vec::from_iter(leaders),
            "finding": finding,
            "offline": counts.offline,
            "underMinIsr": counts.under_min_isr,
            "underReplicated": counts.under_replicated,
            "reassigning": counts.reassigning,
            "bytesIn": rates.bytes_in,
            "bytesOut": rates.bytes_out,
            "sizeBytes": sizes.get(&topic.id),
            "remote": view.is_tiered(topic).then(|| {
                let tier = tiers.get(&topic.id).copied().unwrap_or_default();
                json!({ "sizeBytes": tier.remote_bytes, "partitions": tier.known })
            }),
            "cluster": sample.map(|sample| sample.of_topic(topic)),
        })
    })
}

/// The partitions of the topic `name`. What this node lacks comes from `sample`.
pub(super) fn partitions(
    view: &View<'_>,
    viewer: Option<&Viewer>,
    (sample, findings): (Option<&Sample>, &Findings),
    name: &str,
    page: usize,
) -> Result<Value> {
    let resource = ResourceType::Topic.named(name);
    if let Some(viewer) = viewer.filter(|it| !it.sees_cluster()) {
        viewer.require(Operation::Describe, resource)?;
    }
    let topic = view.image.and_then(|image| image.topic(name));
    let may_describe = viewer.is_some_and(|it| it.allows(Operation::Describe, resource));
    let sample = sample.filter(|_| may_describe);
    let mut rows: Vec<(i32, &PartitionState, PartitionCounts)> = Vec::new();
    let (mut logs, mut remote_sizes) = (BTreeMap::new(), BTreeMap::new());
    let mut places = BTreeMap::new();
    if let Some(topic) = topic {
        for shard in
            view.collector.shards().iter().filter(|_| viewer.is_some_and(Viewer::sees_cluster))
        {
            for it in shard.partitions.iter().filter(|it| it.partition.topic == topic.id) {
                let directory = shard.feed.disks.get(it.directory).map(DiskMetrics::directory);
                places.insert(it.partition.partition.0, (shard.feed.shard, directory));
            }
        }
        let states = (0..).zip(&topic.partitions);
        rows.extend(states.map(|(index, it)| (index, it, PartitionCounts::of(topic, it))));
        let own = view.collector.logs().filter(|log| log.partition.topic == topic.id);
        logs.extend(own.map(|log| (log.partition.partition.0, log)));
        let led = view.collector.tiers().filter(|tier| tier.partition.topic == topic.id);
        remote_sizes.extend(led.map(|tier| (tier.partition.partition.0, tier.remote_bytes)));
    }
    let finding = |index: &i32| findings.of(name, Some(*index));
    rows.lean_sort_by_key(|(index, _, counts)| urgency(counts, finding(index).is_some()));
    let ids = |nodes: &[NodeId]| nodes.iter().map(|node| node.0).collect::<Vec<_>>();
    Ok(paged(&rows, page, |(index, state, counts)| {
        let sampled = sample.zip(topic).and_then(|(sample, topic)| sample.log(topic.id, *index));
        // A replica that is out of sync does not know the partition's end.
        let own = logs.get(index).filter(|_| view.node().is_some_and(|it| state.isr.contains(&it)));
        let size_bytes = own.map(|log| log.size_bytes);
        let end = own.filter(|_| may_describe).map(|log| log.end.0);
        let id = topic.map(|it| TopicPartition { topic: it.id, partition: PartitionIndex(*index) });
        let wait = id.filter(|_| counts.offline > 0).and_then(|id| view.status?.election_wait(id));
        json!({
            "index": index,
            "finding": finding(index),
            "verdict": wait.map(|it| it.text),
            "leader": state.leader.0,
            "epoch": state.leader_epoch.0,
            "replicas": ids(&state.replicas),
            "isr": ids(&state.isr),
            "offline": counts.offline,
            "underMinIsr": counts.under_min_isr,
            "underReplicated": counts.under_replicated,
            "reassigning": counts.reassigning,
            "shard": places.get(index).map(|it| it.0),
            "directory": places.get(index).and_then(|it| it.1),
            "endOffset": end.or_else(|| sampled?.end()),
            "sizeBytes": size_bytes.or_else(|| sampled?.size_on(state.leader)),
            "remote": topic.is_some_and(|topic| view.is_tiered(topic)).then(|| {
                json!({ "sizeBytes": remote_sizes.get(index) })
            }),
        })
    }))
}

/// A group, in those of its topics that a table is about.
struct GroupRow<'a> {
    group: &'a GroupLag,
    lags: Vec<&'a TopicLag>,
    uncommitted: Vec<&'a (Arc<str>, u64)>,
    stuck: Option<&'a Stuck>,
    /// The partitions whose lag is unknown.
    unknown: usize,
}

impl<'a> GroupRow<'a> {
    fn new(group: &'a GroupLag, is_shown: impl Fn(&str) -> bool) -> Self {
        Self {
            group,
            lags: group.topics.iter().filter(|it| is_shown(&it.topic)).collect(),
            uncommitted: group.uncommitted.iter().filter(|it| is_shown(&it.0)).collect(),
            stuck: group.stuck.iter().find(|it| is_shown(&it.position.0.0)),
            unknown: group.unknown.iter().filter(|it| is_shown(it)).count(),
        }
    }

    fn records(&self) -> Option<u64> {
        self.lags.iter().filter_map(|it| it.records).reduce(u64::saturating_add)
    }

    fn uncommitted_records(&self) -> Option<u64> {
        self.uncommitted.iter().map(|it| it.1).reduce(u64::saturating_add)
    }

    fn topics(&self) -> BTreeSet<&str> {
        let committed = self.lags.iter().map(|it| &*it.topic);
        committed.chain(self.uncommitted.iter().map(|it| &*it.0)).collect_set()
    }

    /// An abandoned group's lag only grows, so the lag of groups in use comes before it.
    fn urgency(&self) -> Reverse<([bool; 3], Option<u64>)> {
        let lag = self.records().into_iter().chain(self.uncommitted_records());
        let lag = lag.reduce(u64::saturating_add);
        let is_behind = self.group.used_at.is_some() && (lag > Some(0) || self.unknown > 0);
        Reverse(([self.group.is_stalled, self.stuck.is_some(), is_behind], lag))
    }
}

/// The groups whose ID contains `filter`, as far as the user may see them and their topics. Unless
/// `topic` is empty, these are its groups, with their lag in it. The result is `null` if this node
/// measures no lag.
pub(super) fn groups(
    view: &View<'_>,
    viewer: Option<&Viewer>,
    filter: &str,
    topic: &str,
    page: usize,
) -> Value {
    let Some(watch) = view.lag else { return Value::Null };
    let measurement = watch.latest();
    let filter = contains(filter);
    let is_listed = |it: &&GroupLag| filter(&it.id) && sees(viewer, ResourceType::Group, &it.id);
    let is_shown =
        |name: &str| (topic.is_empty() || name == topic) && sees(viewer, ResourceType::Topic, name);
    let rows = measurement.groups.iter().map(|it| &**it).filter(is_listed);
    let mut rows: Vec<_> = rows.map(|it| GroupRow::new(it, is_shown)).collect();
    rows.retain(|it| topic.is_empty() || !it.topics().is_empty());
    rows.sort_by_cached_key(GroupRow::urgency);
    let may_describe =
        |resource: Resource<'_>| viewer.is_some_and(|it| it.allows(Operation::Describe, resource));
    let mut table = paged(&rows, page, |row| {
        let (GroupRow { group, lags, .. }, topics) = (row, row.topics());
        let stuck = row.stuck.map(|Stuck { position: ((topic, partition), offset), duration }| {
            // As in Kafka, a committed offset needs both permissions.
            let is_allowed = may_describe(ResourceType::Group.named(&group.id))
                && may_describe(ResourceType::Topic.named(topic));
            json!({
                "topic": &**topic,
                "partition": partition,
                "offset": is_allowed.then_some(offset),
                "seconds": duration.as_secs(),
            })
        });
        json!({
            "id": group.id,
            "type": group.kind.name(),
            "state": group.state,
            "isStalled": group.is_stalled,
            "stuck": stuck,
            "members": group.members,
            "coordinator": view.image.and_then(|it| coordinator(it, &group.id)).map(|it| it.0),
            "topics": Vec::from_iter(topics.iter().take(TOPICS_PER_GROUP)),
            "topicCount": topics.len(),
            "lagRecords": row.records(),
            "unknown": row.unknown,
            "unmeasured": lags.iter().map(|it| it.unmeasured).sum::<usize>(),
            "ageSeconds": group.measured_at.map(|it| it.elapsed().as_secs()),
            "uncommittedRecords": row.uncommitted_records(),
            "lagSeconds": lags.iter().filter_map(|it| it.seconds).reduce(f64::max),
        })
    });
    table["missing"] = view.image.and_then(|it| missing(it, OFFSETS_TOPIC, "groups")).into();
    // A group's topics are known only after its first measurement.
    let has_all = topic.is_empty() || measurement.groups.iter().all(|it| it.measured_at.is_some());
    table["isComplete"] = (measurement.is_of_cluster && has_all).into();
    table["ageSeconds"] = measurement.time.elapsed().as_secs().into();
    table
}
