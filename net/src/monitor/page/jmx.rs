//! Kafka's metrics under the names that the Prometheus JMX exporter's example rules give them, with
//! the additions of Strimzi's rules: `kafka_DOMAIN_TYPE_NAME` in lower case, and `_total` in place
//! of `PerSec`.

use std::collections::HashMap;

use millrace_engine::{
    shard::LogSample,
    types::{PartitionIndex, TopicPartition},
};

use super::{
    OTHER,
    traffic::{self, TopicRow},
    writer::{Labels, Number, Page, label},
};
use crate::{
    monitor::view::{Census, PartitionCounts, View},
    recorder::Traffic,
    wire::ApiKey,
};

pub(super) const HELP: &str = "A metric of Kafka, as the JMX exporter names it.";

/// The exporter's labels for the percentiles of Kafka's histograms.
const QUANTILES: [(&str, f64); 6] = [
    ("0.50", 0.5),
    ("0.75", 0.75),
    ("0.95", 0.95),
    ("0.98", 0.98),
    ("0.99", 0.99),
    ("0.999", 0.999),
];

pub(super) fn add(page: &mut Page, view: &View<'_>, census: &Census, rows: &[TopicRow<'_>]) {
    topics(page, view, rows);
    replicas(page, view, census);
    controller(page, view, census);
    requests(page, view);
    partitions(page, view);
}

/// As in Kafka, the series without a `topic` label is the sum of all topics.
fn topics(page: &mut Page, view: &View<'_>, rows: &[TopicRow<'_>]) {
    let mut add = |name, number: fn(&Traffic) -> u64| {
        let series = rows.iter().map(|row| (label("topic", row.name), number(&row.traffic)));
        let all = (Labels::new(), number(&view.collector.all_traffic()));
        page.each(name, HELP, series.chain([all]));
    };
    add("kafka_server_brokertopicmetrics_messagesin_total", |it| it.records_in);
    add("kafka_server_brokertopicmetrics_bytesin_total", |it| it.bytes_in);
    add("kafka_server_brokertopicmetrics_bytesout_total", |it| it.bytes_out);
    add("kafka_server_brokertopicmetrics_totalproducerequests_total", |it| it.produces);
    add("kafka_server_brokertopicmetrics_failedproducerequests_total", |it| it.failed_produces);
    add("kafka_server_brokertopicmetrics_totalfetchrequests_total", |it| it.fetches);
    add("kafka_server_brokertopicmetrics_failedfetchrequests_total", |it| it.failed_fetches);
}

/// Dashboards count the brokers by these series, so a node without that role has none.
fn replicas(page: &mut Page, view: &View<'_>, census: &Census) {
    let is_broker = !view.collector.shards().is_empty();
    let (led, changes) = (&census.led, &view.changes);
    let mut add = |name, number: u64| page.one(name, HELP, is_broker.then_some(number));
    add("kafka_server_replicamanager_partitioncount", census.replicas);
    add("kafka_server_replicamanager_leadercount", led.all);
    add("kafka_server_replicamanager_underreplicatedpartitions", led.under_replicated);
    add("kafka_server_replicamanager_underminisrpartitioncount", led.under_min_isr);
    add("kafka_server_replicamanager_atminisrpartitioncount", led.at_min_isr);
    add("kafka_server_replicamanager_reassigningpartitions", led.reassigning);
    add("kafka_server_replicamanager_offlinereplicacount", view.failed_replicas() as u64);
    add("kafka_server_replicamanager_isrshrinks_total", changes.isr_shrinks);
    add("kafka_server_replicamanager_isrexpands_total", changes.isr_expands);
    let disks = view.collector.shards().iter().take(1).flat_map(|shard| &shard.feed.disks);
    let failed = disks.filter(|disk| disk.has_failed()).count();
    add("kafka_log_logmanager_offlinelogdirectorycount", failed as u64);
}

/// Dashboards add these up over all nodes, so only the active controller reports the cluster.
fn controller(page: &mut Page, view: &View<'_>, census: &Census) {
    let ((online, fenced), all) = (view.brokers(), &census.cluster);
    let topics = view.image.map_or(0, |image| image.topic_count());
    let is_active = view.is_controller();
    let mut add = |name, number: u64| page.one(name, HELP, if is_active { number } else { 0 });
    add("kafka_controller_kafkacontroller_activecontrollercount", 1);
    add("kafka_controller_kafkacontroller_activebrokercount", online as u64);
    add("kafka_controller_kafkacontroller_fencedbrokercount", fenced as u64);
    add("kafka_controller_kafkacontroller_globaltopiccount", topics as u64);
    add("kafka_controller_kafkacontroller_globalpartitioncount", all.all);
    add("kafka_controller_kafkacontroller_offlinepartitionscount", all.offline);
    add("kafka_controller_kafkacontroller_preferredreplicaimbalancecount", all.not_preferred);
    let name = "kafka_controller_controllerstats_uncleanleaderelections_total";
    page.one(name, HELP, view.changes.unclean_elections);
    let quorum = view.quorum.as_ref();
    let leader = quorum.map(|it| it.leader.map_or(-1, |node| i64::from(node.0)));
    page.one("kafka_server_raftmetrics_current_leader", HELP, leader);
    page.one("kafka_server_raftmetrics_current_epoch", HELP, quorum.map(|it| it.term));
    page.one("kafka_server_raftmetrics_high_watermark", HELP, quorum.map(|it| it.committed));
}

fn requests(page: &mut Page, view: &View<'_>) {
    let (collector, mut counts, mut times) = (view.collector, Vec::new(), Vec::new());
    for (api, all) in traffic::used_apis(collector) {
        let recent = collector.recent_durations(api);
        // Followers do not use Fetch here, so each one is a consumer's.
        let consumer = (api == ApiKey::Fetch).then(|| "FetchConsumer".to_owned());
        for name in [format!("{api:?}")].into_iter().chain(consumer) {
            counts.push((label("request", &name), all.count()));
            times.extend(QUANTILES.map(|(text, quantile)| {
                let labels = [label("request", &name), label("quantile", text)].concat();
                (labels, recent.quantile(quantile).unwrap_or(0.0) * 1e3)
            }));
        }
    }
    page.each("kafka_network_requestmetrics_requests_total", HELP, counts);
    page.each("kafka_network_requestmetrics_totaltimems", HELP, times);
    let errors = traffic::errors(collector, "request");
    page.each("kafka_network_requestmetrics_errors_total", HELP, errors);
    let shards = collector.shards();
    let series = view.config.listeners.iter().enumerate().flat_map(|(at, listener)| {
        shards.iter().map(move |it| {
            let labels =
                [label("listener", &listener.name), label("networkProcessor", it.feed.shard)];
            (labels.concat(), it.feed.counters.connections(at))
        })
    });
    page.each("kafka_server_socket_server_metrics_connection_count", HELP, series);
    // A shard is both a network processor and a request handler.
    let busy: f64 = shards.iter().map(|shard| shard.cpu_share).sum();
    let idle = (!shards.is_empty()).then(|| 1.0 - busy / shards.len() as f64);
    page.one("kafka_network_socketserver_networkprocessoravgidle_percent", HELP, idle);
    page.one("kafka_server_kafkarequesthandlerpool_requesthandleravgidle_percent", HELP, idle);
}

/// A replica on this node, or the sum of those beyond `millrace.metrics.max.partitions`.
#[derive(Default)]
struct PartitionRow<'a> {
    labels: Labels,
    /// Zero unless this node leads.
    led: PartitionCounts,
    size_bytes: u64,
    log: Option<&'a LogSample>,
    /// Whether the bucket can have records before the start of `log`.
    starts_in_bucket: bool,
}

fn partition_rows<'a>(view: &View<'a>) -> Vec<PartitionRow<'a>> {
    let Some(node) = view.node() else { return Vec::new() };
    let logs: HashMap<_, _> = view.collector.logs().map(|log| (log.partition, log)).collect();
    let (mut rows, most) = (Vec::<PartitionRow<'a>>::new(), view.config.metrics.partitions_max);
    for topic in view.topics() {
        // The bucket only backs up a compacted topic, whose whole log stays local.
        let starts_in_bucket = view.is_tiered(topic) && !topic.config.cleanup_policy.compact;
        let states = (0..).map(PartitionIndex).zip(&topic.partitions);
        for (partition, state) in states.filter(|(_, state)| state.replicas.contains(&node)) {
            let log = logs.get(&TopicPartition { topic: topic.id, partition }).copied();
            if rows.len() < most {
                let labels =
                    [label("topic", &topic.name), label("partition", partition.0)].concat();
                rows.push(PartitionRow {
                    labels,
                    log,
                    starts_in_bucket,
                    ..PartitionRow::default()
                });
            } else if rows.len() == most {
                let labels = [label("topic", OTHER), label("partition", OTHER)].concat();
                rows.push(PartitionRow { labels, ..PartitionRow::default() });
            }
            let row = rows.last_mut().expect("the first replica has added a row");
            row.size_bytes += log.map_or(0, |log| log.size_bytes);
            if state.leader == node {
                row.led.add(topic, state);
            }
        }
    }
    rows
}

fn partitions(page: &mut Page, view: &View<'_>) {
    let rows = partition_rows(view);
    let mut add = |name, number: fn(&PartitionRow<'_>) -> Option<f64>| {
        page.each(name, HELP, rows.iter().map(|row| (row.labels.clone(), number(row))));
    };
    add("kafka_log_log_size", |it| it.size_bytes.value());
    // In Kafka this is the earliest readable offset, and a sample has only the first local one.
    add("kafka_log_log_logstartoffset", |it| {
        it.log.filter(|_| !it.starts_in_bucket)?.start.0.value()
    });
    add("kafka_log_log_logendoffset", |it| it.log?.end.0.value());
    add("kafka_cluster_partition_underreplicated", |it| it.led.under_replicated.value());
    add("kafka_cluster_partition_underminisr", |it| it.led.under_min_isr.value());
    add("kafka_cluster_partition_atminisr", |it| it.led.at_min_isr.value());
}
