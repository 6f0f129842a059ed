//! The metrics of tiered storage. A node that does not use it has none of them.

use std::collections::BTreeMap;

use millrace_engine::shard::TierActivity;

use super::{
    OTHER,
    jmx::HELP,
    writer::{Labels, Page, label},
};
use crate::monitor::view::{TierSizes, View};

pub(super) fn add(page: &mut Page, view: &View<'_>) {
    if !view.has_tiering() {
        return;
    }
    let topics = topic_rows(view);
    let series = topics.iter().map(|(labels, it)| (labels.clone(), it.all_remote_bytes()));
    page.each("millrace_tier_size_bytes", "Bytes of led partitions in the bucket.", series);
    let series = topics.into_iter().map(|(labels, it)| (labels, it.backlog_bytes));
    let help = "Bytes of rolled segments that wait for their upload.";
    page.each("millrace_tier_backlog_bytes", help, series);
    let seconds = view.collector.tiers().map(|it| it.backlog_ms).max().unwrap_or(0) as f64 / 1e3;
    let help = "Longest time that a rolled segment has waited for its upload.";
    page.one("millrace_tier_backlog_age_seconds", help, seconds);
    let failing = view.collector.tiers().filter(|it| it.is_failing).count();
    let help = "Led partitions whose last attempt to use the bucket has failed.";
    page.one("millrace_tier_failing_partitions", help, failing);
    let mut add = |name, help, number| page.one(name, help, sum(view, number));
    let help = "Bytes of batches that were uploaded.";
    add("millrace_tier_uploaded_bytes_total", help, |it| it.uploaded_bytes);
    let help = "Bytes that were downloaded for readers.";
    add("millrace_tier_downloaded_bytes_total", help, |it| it.downloaded_bytes);
    let help = "Uploads, downloads and deletions that have failed.";
    add("millrace_tier_failures_total", help, |it| it.failures);
    let help = "Failures that a corrupt or missing object has caused.";
    add("millrace_tier_corrupt_objects_total", help, |it| it.corrupt_objects);
    add("millrace_tier_download_memory_bytes", "Memory of downloads.", |it| it.cached_bytes);
    let help = "1 if the store does not respond, refuses requests or has failed its test.";
    add("millrace_tier_store_failing", help, |it| it.is_store_failing.into());
    let help = "1 if the bucket belongs to another cluster or to a later copy of this one.";
    add("millrace_tier_locked_out", help, |it| it.is_locked_out.into());
    let help = "1 if the metadata backup, a restore or the deletion of a topic stands still.";
    add("millrace_tier_backup_stalled", help, |it| it.is_backup_stalled.into());
}

/// As in Kafka, the series without a `topic` label is the sum of all topics.
pub(super) fn add_jmx_names(page: &mut Page, view: &View<'_>) {
    if !view.has_tiering() {
        return;
    }
    let (mut rows, mut all) = (topic_rows(view), TierSizes::default());
    view.collector.tiers().for_each(|sample| all.add(sample));
    rows.push((Labels::new(), all));
    let series = rows.iter().map(|(labels, it)| (labels.clone(), it.all_remote_bytes()));
    page.each("kafka_server_brokertopicmetrics_remotelogsizebytes", HELP, series);
    let series = rows.into_iter().map(|(labels, it)| (labels, it.backlog_bytes));
    page.each("kafka_server_brokertopicmetrics_remotecopylagbytes", HELP, series);
    let mut add = |name, number| page.one(name, HELP, sum(view, number));
    add("kafka_server_brokertopicmetrics_remotecopybytes_total", |it| it.uploaded_bytes);
    add("kafka_server_brokertopicmetrics_remotefetchbytes_total", |it| it.downloaded_bytes);
}

fn sum(view: &View<'_>, number: fn(&TierActivity) -> u64) -> u64 {
    view.collector.sum(|shard| number(&shard.load.tiering))
}

/// The topics of which this node leads a tiered partition, within `millrace.metrics.max.topics`.
fn topic_rows(view: &View<'_>) -> Vec<(Labels, TierSizes)> {
    let mut rows = BTreeMap::<&str, TierSizes>::new();
    for sample in view.collector.tiers() {
        let id = sample.partition.topic;
        let Some(topic) = view.image.and_then(|image| image.topic_by_id(id)) else { continue };
        let name = if view.collector.traffic_of(id).is_some() { &*topic.name } else { OTHER };
        rows.entry(name).or_default().add(sample);
    }
    rows.into_iter().map(|(name, sizes)| (label("topic", name), sizes)).collect()
}
