//! The metrics listener of real brokers: metrics, health checks, the console and log lines.

mod browser;
mod client_metrics;
mod cluster;
mod console;
mod console_activity;
mod console_changes;
mod console_details;
mod console_groups;
mod console_health;
mod console_jobs;
mod console_jobs_browser;
mod console_records;
mod console_search;
mod console_sending;
mod console_users;
mod console_views;
mod faults;
mod lag;
mod mirror;
mod port_mapping;
mod prometheus;
mod queues;
mod record_cache;
mod registry;
mod secured;
mod shards;
mod single_node;
mod tiers;
mod wide_responses;

use std::{collections::BTreeMap, path::PathBuf};

use millrace_net::client::{
    admin::Admin,
    config::ProducerConfig,
    group::Committed,
    producer::{Producer, ProducerRecord},
};
use millrace_tests::{
    broker::{Broker, Options},
    cluster::{Cluster, eventually},
    cluster_admin::STEADY,
    port::free_port,
};
use serde_json::Value;
use tempfile::TempDir;

const LISTENER: &str = "millrace.metrics.listener";
const TIER_URL: &str = "millrace.tier.url";
const RECORDS: (&str, &str) = ("millrace.console.records.enable", "true");
const QUICK_LAG: (&str, &str) = ("millrace.metrics.lag.interval.ms", "100");

/// A group ID that would break out of a label, a log line and an HTML element.
const HOSTILE: &str = "\"} 1\n</td><img src=x onerror=alert(1)>\\";

/// The same as the console shows a name.
const HOSTILE_SHOWN: &str = "\"} 1\\n</td><img src=x onerror=alert(1)>\\";

fn in_repository(path: &str) -> PathBuf {
    PathBuf::from(env!("CARGO_MANIFEST_DIR")).join("..").join(path)
}

/// The value of [`TIER_URL`] for the directory `bucket` in `folder`.
fn bucket_url(folder: &TempDir) -> String {
    format!("file://{}/bucket", folder.path().display())
}

/// The address of a metrics listener.
struct Listener(String);

impl Listener {
    fn free() -> Self {
        Self(format!("127.0.0.1:{}", free_port()))
    }

    /// The status and the body; `None` if nothing listens.
    fn try_get(&self, path: &str) -> Option<(u16, String)> {
        let response = minreq::get(format!("http://{}{path}", self.0)).send().ok()?;
        Some((response.status_code, response.as_str().expect("text").to_owned()))
    }

    fn get(&self, path: &str) -> String {
        let (status, body) = self.try_get(path).expect("it listens");
        assert_eq!(status, 200, "{path}: {body}");
        body
    }

    /// The status and the body of a request as the console's scripts send it.
    fn ask_with(&self, headers: &[(&str, &str)], path: &str) -> (u16, String) {
        let request = minreq::get(format!("http://{}/console/{path}", self.0));
        let request = request.with_header("X-Requested-With", "console");
        let request = headers.iter().fold(request, |all, it| all.with_header(it.0, it.1));
        let response = request.send().expect("it listens");
        (response.status_code, response.as_str().expect("text").to_owned())
    }

    /// The JSON of such a request; `None` while the node cannot answer it.
    fn try_ask(&self, path: &str) -> Option<Value> {
        let (status, body) = self.ask_with(&[], path);
        assert!([200, 503].contains(&status), "{path}: {status} {body}");
        (status == 200).then(|| serde_json::from_str(&body).expect("JSON"))
    }

    fn ask(&self, path: &str) -> Value {
        eventually(path, || self.try_ask(path))
    }

    /// Asks until the answer is as wanted.
    fn ask_until(&self, path: &str, is_wanted: impl Fn(&Value) -> bool) -> Value {
        eventually(path, || self.try_ask(path).filter(&is_wanted))
    }

    /// Each series with its labels, as the page writes them.
    fn scrape(&self) -> BTreeMap<String, f64> {
        let mut series = BTreeMap::new();
        for line in self.get("/metrics").lines().filter(|line| !line.starts_with('#')) {
            let (name, value) = line.rsplit_once(' ').expect(line);
            assert!(series.insert(name.to_owned(), value.parse().expect(line)).is_none(), "{line}");
        }
        series
    }

    fn value(&self, series: &str) -> Option<f64> {
        self.scrape().get(series).copied()
    }

    fn wait_for(&self, series: &str, value: Option<f64>) {
        let what = format!("{series} is {value:?}");
        eventually(&what, || (self.value(series) == value).then_some(()));
    }
}

/// A single node of two shards with a metrics listener.
fn start_broker(settings: &[(&str, &str)]) -> (Broker, Listener) {
    let listener = Listener::free();
    let base = [(LISTENER, &*listener.0), QUICK_LAG, ("offsets.topic.num.partitions", "1")];
    let options = Options::default().with_shards(2);
    let options = base.iter().chain(settings).fold(options, |all, it| all.with(it.0, it.1));
    (Broker::start(options), listener)
}

/// Three stopped nodes, each with a metrics listener.
fn configure_cluster(settings: &[(&str, &str)]) -> (Cluster, [Listener; 3]) {
    let settings = [&STEADY[..], &[QUICK_LAG], settings].concat();
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &settings);
    let listeners = [(); 3].map(|()| Listener::free());
    cluster.nodes().iter_mut().zip(&listeners).for_each(|(node, it)| node.set(LISTENER, &it.0));
    (cluster, listeners)
}

/// Three running nodes with the topic `orders`, of which node N leads partition N - 1.
fn start_cluster(settings: &[(&str, &str)]) -> (Cluster, [Listener; 3]) {
    let (mut cluster, listeners) = configure_cluster(settings);
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster.create_topic("orders", &[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]], &[]);
    (cluster, listeners)
}

/// Commits `offsets` for the first partitions of `topic`.
fn commit(admin: &mut Admin, group: &str, topic: &str, offsets: &[i64]) {
    let offsets = (0..).zip(offsets).map(|(index, at)| ((topic.into(), index), Committed::at(*at)));
    let refused = admin.alter_group_offsets(group, &offsets.collect()).expect("it commits");
    assert!(refused.is_empty(), "{refused:?}");
}

fn producer(bootstrap: &str, settings: &[(&str, &str)]) -> Producer {
    let mut config = ProducerConfig::new(bootstrap);
    settings.iter().for_each(|(name, value)| config.set(name, value).expect(name));
    Producer::connect(config).expect("it listens")
}

/// A record without a key and headers.
fn record<'a>(topic: &'a str, partition: i32, value: &'a [u8]) -> ProducerRecord<'a> {
    let (partition, value) = (Some(partition), Some(value));
    ProducerRecord { topic, partition, timestamp_ms: None, key: None, value, headers: &[] }
}
