//! Metrics of topics, requests and connections.

use millrace_engine::metrics::Distribution;

use super::{
    OTHER,
    writer::{Labels, Page, label},
};
use crate::{
    monitor::{collector::Collector, view::View},
    recorder::{Bottleneck, Refusal, Throttled, Traffic},
    wire::{ApiKey, ErrorCode, SERVED_APIS},
};

/// A topic with its own series, or the sum of all others.
pub(super) struct TopicRow<'a> {
    pub(super) name: &'a str,
    pub(super) traffic: Traffic,
    size_bytes: u64,
}

pub(super) fn topic_rows<'a>(view: &'a View<'_>) -> Vec<TopicRow<'a>> {
    let (sizes, mut rows, mut other_bytes) = (view.sizes(), Vec::new(), None);
    for topic in view.topics() {
        let size_bytes = sizes.get(&topic.id).copied().unwrap_or(0);
        match view.collector.traffic_of(topic.id) {
            Some(traffic) => rows.push(TopicRow { name: &topic.name, traffic, size_bytes }),
            None => *other_bytes.get_or_insert(0) += size_bytes,
        }
    }
    let traffic = view.collector.other_traffic();
    rows.extend(other_bytes.map(|size_bytes| TopicRow { name: OTHER, traffic, size_bytes }));
    rows
}

pub(super) fn topics(page: &mut Page, rows: &[TopicRow<'_>]) {
    let mut add = |name, help, number: fn(&TopicRow<'_>) -> u64| {
        page.each(name, help, rows.iter().map(|row| (label("topic", row.name), number(row))));
    };
    add("millrace_topic_records_in_total", "Records produced.", |it| it.traffic.records_in);
    add("millrace_topic_bytes_in_total", "Bytes of produced batches.", |it| it.traffic.bytes_in);
    add("millrace_topic_bytes_out_total", "Bytes of fetched batches.", |it| it.traffic.bytes_out);
    let help = "Produced batches that got an error.";
    add("millrace_topic_failed_produces_total", help, |it| it.traffic.failed_produces);
    let help = "Fetches of a partition that got an error.";
    add("millrace_topic_failed_fetches_total", help, |it| it.traffic.failed_fetches);
    add("millrace_topic_log_size_bytes", "Size of this node's replicas.", |it| it.size_bytes);
}

/// The request durations of Produce, Fetch and each other API that has been used.
pub(super) fn used_apis(collector: &Collector) -> impl Iterator<Item = (ApiKey, Distribution)> {
    let all = SERVED_APIS.iter().map(|api| (api.key, collector.durations(api.key)));
    all.filter(|(api, it)| matches!(api, ApiKey::Produce | ApiKey::Fetch) || it.count() > 0)
}

/// The count of each error that has occurred, with the API under the label `api_label`.
pub(super) fn errors(collector: &Collector, api_label: &'static str) -> Vec<(Labels, u64)> {
    let mut series = Vec::new();
    for api in SERVED_APIS {
        let mut counts = vec![0; ErrorCode::ALL.len()];
        for shard in collector.shards() {
            let own = shard.feed.counters.errors_of(api.key);
            counts.iter_mut().zip(own).for_each(|(sum, count)| *sum += count.get());
        }
        for (code, count) in ErrorCode::ALL.iter().zip(counts).filter(|(_, count)| *count > 0) {
            let labels = [label(api_label, format!("{:?}", api.key)), label("error", code.name())];
            series.push((labels.concat(), count));
        }
    }
    series
}

pub(super) fn requests(page: &mut Page, collector: &Collector) {
    let series = used_apis(collector).map(|(api, it)| (label("api", format!("{api:?}")), it));
    let help = "Time from reading a request until its response is sent.";
    page.histograms("millrace_request_duration_seconds", help, series);
    let help = "Error codes in responses, one for each partition or other entry.";
    page.each("millrace_request_errors_total", help, errors(collector, "api"));
    let series = Throttled::ALL.map(|(kind, name)| {
        (label("api", name), collector.sum(|shard| shard.feed.counters.throttles(kind).get()))
    });
    page.each("millrace_throttled_requests_total", "Requests that exceeded a quota.", series);
    let series = Throttled::ALL.map(|(kind, name)| {
        let time_ms = collector.sum(|shard| shard.feed.counters.throttle_ms(kind).get());
        (label("api", name), time_ms as f64 / 1e3)
    });
    page.each("millrace_throttle_seconds_total", "Throttle time of these requests.", series);
    let series = Bottleneck::ALL.map(|(bottleneck, name)| {
        let time_us = collector.sum(|shard| shard.feed.counters.waited_us(bottleneck).get());
        (label("reason", name), time_us as f64 / 1e6)
    });
    let help = "Time that requests have waited because the broker is overloaded.";
    page.each("millrace_backpressure_seconds_total", help, series);
}

pub(super) fn connections(page: &mut Page, view: &View<'_>) {
    let collector = view.collector;
    let listeners = || view.config.listeners.iter().map(|it| label("listener", &it.name)).zip(0..);
    let series = listeners()
        .map(|(labels, at)| (labels, collector.sum(|it| it.feed.counters.connections(at))));
    page.each("millrace_connections", "Open client connections.", series);
    let series = listeners()
        .map(|(labels, at)| (labels, collector.sum(|it| it.feed.counters.opened(at).get())));
    page.each("millrace_connections_accepted_total", "Accepted client connections.", series);
    let series = Refusal::ALL.map(|(refusal, name)| {
        (label("reason", name), collector.sum(|it| it.feed.counters.refusals(refusal).get()))
    });
    page.each("millrace_connections_refused_total", "Connections turned away.", series);
}
