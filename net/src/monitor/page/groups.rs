//! Metrics of the groups that this node coordinates, so that each group has one source.

use std::{cmp::Reverse, collections::BTreeMap};

use millrace_engine::types::lean::{LeanCollect, LeanSort};

use super::{
    OTHER,
    writer::{Labels, Page, label},
};
use crate::{
    limits::GROUP_LABEL_BYTES_MAX,
    monitor::{
        lag::{GroupLag, LagWatch, TopicLag, coordinator},
        view::View,
        wall_ms,
    },
};

pub(super) fn add(page: &mut Page, view: &View<'_>) {
    let measurement = view.lag.map(LagWatch::latest);
    let mut pairs: Vec<(&GroupLag, &TopicLag)> = Vec::new();
    if let Some((measurement, image)) = measurement.as_ref().zip(view.image) {
        let is_own = |group: &&GroupLag| coordinator(image, &group.id) == Some(image.node_id());
        for group in measurement.groups.iter().map(|it| &**it).filter(is_own) {
            pairs.extend(group.topics.iter().map(|topic| (group, topic)));
        }
    }
    // An empty label is the same as none.
    let is_label = |group: &GroupLag| (1..=GROUP_LABEL_BYTES_MAX).contains(&group.id.len());
    pairs.lean_sort_by_key(|(group, topic)| {
        (!is_label(group), Reverse(group.used_at), Reverse(topic.records))
    });
    let count = pairs.partition_point(|(group, _)| is_label(group));
    let (named, rest) = pairs.split_at(count.min(view.config.metrics.groups_max));

    let row = |(group, it): &(&GroupLag, &TopicLag)| {
        (labels(&group.id, &it.topic), it.records, it.seconds, it.unmeasured)
    };
    let mut rows: Vec<_> = named.iter().map(row).collect();
    if !rest.is_empty() {
        let records = rest.iter().filter_map(|(_, it)| it.records).sum();
        let seconds = rest.iter().filter_map(|(_, it)| it.seconds).reduce(f64::max);
        let unmeasured = rest.iter().map(|(_, it)| it.unmeasured).sum();
        rows.push((labels(OTHER, OTHER), Some(records), seconds, unmeasured));
    }
    let series = rows.iter().map(|(labels, records, ..)| (labels.clone(), *records));
    let help = "Records after the committed offsets, or that a share group has not finished.";
    page.each("millrace_group_lag_records", help, series);
    let series = rows.iter().map(|(labels, _, seconds, _)| (labels.clone(), *seconds));
    page.each("millrace_group_lag_seconds", "Age of the oldest unread record.", series);
    let series = rows.into_iter().map(|(labels, .., unmeasured)| (labels, unmeasured));
    let help = "Partitions whose end or oldest unread record could not be read.";
    page.each("millrace_group_unmeasured_partitions", help, series);
    let members: BTreeMap<_, _> = named.iter().map(|(it, _)| (&it.id, it.members)).collect_map();
    let series = members.into_iter().map(|(id, members)| (label("group", id), members));
    page.each("millrace_group_members", "Members of the group.", series);
    let age = measurement.as_ref().map(|it| it.time.elapsed().as_secs_f64());
    // A broker that cannot even connect as a client has never measured.
    let is_due = view.config.metrics.lag_interval_ms > 0 && !view.collector.shards().is_empty();
    let age = age.or(is_due.then(|| (wall_ms() - view.started_ms).max(0) as f64 / 1e3));
    page.one("millrace_group_measurement_age_seconds", "Time since lag was measured.", age);
    let rebalances = view.collector.sum(|shard| shard.load.activity.rebalances);
    let help = "New generations or assignments of the groups on this node.";
    page.one("millrace_group_rebalances_total", help, rebalances);
}

fn labels(group: &str, topic: &str) -> Labels {
    [label("group", group), label("topic", topic)].concat()
}
