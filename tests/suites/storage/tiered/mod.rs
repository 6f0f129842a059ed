//! Tiered storage with real brokers and clients. A directory or a small mock stands in for the
//! bucket, except in `seaweedfs`.

mod costs;
mod deletion;
mod drill;
mod faults;
mod ownership;
mod reads;
mod released;
mod repairs;
mod replicas;
mod restore;
mod seaweedfs;
mod stores;

use std::{
    fs,
    net::SocketAddr,
    path::{Path, PathBuf},
    process::Output,
};

use millrace_net::{
    client::{
        admin::{Admin, AlterOp, NewTopic, OffsetSpec, Resource},
        config::ClientConfig,
        error::ClientError,
    },
    wire::ErrorCode,
};
use millrace_tests::{
    broker::{Broker, Options, fresh_folder},
    cluster::{Cluster, eventually},
    cluster_records::{Record, batch, librdkafka, produce, read_partition},
    command,
    kernel::Signal,
    speed::TIMEOUT,
    stores::Settings,
    transactions::Isolation,
};
use serde_json::Value;
use tempfile::TempDir;

const TOPIC: &str = "events";

/// A segment has four of the values that [`value`] makes.
const TIERED: [(&str, &str); 4] = [
    ("remote.storage.enable", "true"),
    ("segment.bytes", "1048576"),
    ("local.retention.bytes", "1048576"),
    ("file.delete.delay.ms", "0"),
];

const EARLIEST: i64 = -2;
const EARLIEST_LOCAL: i64 = -4;
const LATEST_TIERED: i64 = -5;
const EARLIEST_PENDING: i64 = -6;

/// Uploads the active segment at the next check.
const AT_ONCE: (&str, &str) = ("millrace.tier.upload.ms", "0");

const SMALL: [(&str, &str); 4] = [
    ("offsets.topic.num.partitions", "1"),
    ("transaction.state.log.num.partitions", "1"),
    ("group.initial.rebalance.delay.ms", "0"),
    ("log.retention.check.interval.ms", "100"),
];

/// A directory that stands in for a bucket.
struct Directory(TempDir);

impl Directory {
    fn new() -> Self {
        Self(fresh_folder("bucket"))
    }

    fn path(&self) -> PathBuf {
        self.0.path().join("objects")
    }

    fn settings(&self) -> Settings {
        vec![("millrace.tier.url", format!("file://{}", self.path().display()))]
    }

    /// A copy of it, without the files that a shell's `*` leaves out.
    fn copy(&self) -> Self {
        let copy = Self::new();
        copy_folder(&self.path(), &copy.path());
        fs::remove_dir_all(copy.path().join(".scratch")).expect("our own folder");
        copy
    }

    /// The metadata backups of all its clusters.
    fn backups(&self) -> Vec<PathBuf> {
        let folders = fs::read_dir(self.path()).expect("our own folder").flatten();
        folders.map(|it| it.path().join("metadata")).filter(|it| it.is_file()).collect()
    }

    /// The objects of all topics with this name that end in `suffix`, in the order of their keys.
    fn objects(&self, topic: &str, suffix: &str) -> Vec<PathBuf> {
        let entries =
            |path: &Path| fs::read_dir(path).into_iter().flatten().flatten().map(|it| it.path());
        let is_own = |it: &PathBuf| it.to_string_lossy().contains(&format!("/objects/{topic}-"));
        let partitions = entries(&self.path()).filter(is_own).flat_map(|it| entries(&it));
        let mut all: Vec<_> = partitions.flat_map(|it| entries(&it)).collect();
        all.retain(|path| path.to_string_lossy().ends_with(suffix));
        all.sort();
        all
    }
}

fn pairs<'a>(store: &'a Settings, more: &[(&'a str, &'a str)]) -> Vec<(&'a str, &'a str)> {
    let own = store.iter().map(|(name, value)| (*name, value.as_str()));
    own.chain(SMALL).chain(more.iter().copied()).collect()
}

/// A single node with two shards.
fn start(store: &Settings, more: &[(&str, &str)]) -> Broker {
    let options = Options::default().with_shards(2);
    Broker::start(pairs(store, more).iter().fold(options, |all, it| all.with(it.0, it.1)))
}

fn admin(broker: SocketAddr) -> Admin {
    Admin::connect(ClientConfig::new(broker.to_string())).expect("it listens")
}

/// Creates a topic of one partition.
fn try_create(
    broker: SocketAddr,
    name: &str,
    settings: &[(&str, &str)],
) -> Result<(), ClientError> {
    let settings: std::collections::BTreeMap<_, _> = settings.iter().copied().collect();
    let configs = settings.into_iter().map(|(name, it)| (name.into(), it.into())).collect();
    admin(broker).create_topic(&NewTopic { configs, ..NewTopic::new(name) }, false).map(drop)
}

/// Creates [`TOPIC`] with [`TIERED`], and `more` over that.
fn create(broker: SocketAddr, more: &[(&str, &str)]) {
    try_create(broker, TOPIC, &[&TIERED, more].concat()).expect("a topic");
}

fn alter(broker: SocketAddr, settings: &[(&str, &str)]) -> Result<(), ClientError> {
    let changes: Vec<_> =
        settings.iter().map(|it| AlterOp::Set(it.0.into(), it.1.into())).collect();
    admin(broker).alter_configs(&Resource::Topic(TOPIC.into()), &changes)
}

fn value(number: i64) -> String {
    format!("{number:09},").repeat(25_000)
}

/// The record that [`append`] writes at an offset.
fn record(offset: i64) -> Record {
    (offset, format!("key-{offset}"), value(offset))
}

fn records(offsets: std::ops::Range<i64>) -> Vec<Record> {
    offsets.map(record).collect()
}

/// Appends one batch for each offset to [`TOPIC`].
fn append(leader: SocketAddr, offsets: std::ops::Range<i64>) {
    for (offset, key, value) in offsets.map(record) {
        let batch = batch((-1, -1), &[(&key, &value)]);
        let stored = eventually("the leader serves", || {
            match produce(leader, TOPIC, (-1, 100_000), &batch) {
                Err(ErrorCode::NotLeaderOrFollower) => None,
                other => Some(other),
            }
        });
        assert_eq!(stored, Ok(offset));
    }
}

/// What ListOffsets says about [`TOPIC`] for a time or a special value.
fn offset(broker: SocketAddr, timestamp: i64) -> i64 {
    let found = || admin(broker).list_offset(TOPIC, 0, OffsetSpec::Timestamp(timestamp)).ok();
    eventually("the leader knows the offset", found).offset
}

fn wait_until_at_least(broker: SocketAddr, timestamp: i64, least: i64) {
    let what = format!("the offset {timestamp} has reached {least}");
    eventually(&what, || (offset(broker, timestamp) >= least).then_some(()));
}

/// Panics unless librdkafka reads exactly `expected` from the start of [`TOPIC`].
fn assert_reads(bootstrap: &str, isolation: Isolation, expected: &[Record]) {
    let found = read_partition(bootstrap, (TOPIC, 0), isolation);
    let keys = |all: &[Record]| all.iter().map(|it| (it.0, it.1.clone())).collect::<Vec<_>>();
    assert_eq!(keys(&found), keys(expected));
    assert!(found == expected, "the values differ");
}

/// Runs `millrace tier` on a store.
fn tier(store: &Settings, arguments: &[&str]) -> Output {
    let settings: Vec<_> =
        store.iter().map(|(name, value)| format!("--set={name}={value}")).collect();
    let settings: Vec<_> = settings.iter().map(String::as_str).collect();
    command::run(&[&["tier"], arguments, &settings].concat(), "")
}

fn complaint(output: &Output) -> String {
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    String::from_utf8_lossy(&output.stderr).into_owned()
}

fn json(output: &Output) -> Value {
    serde_json::from_slice(&output.stdout).unwrap_or_else(|_| panic!("no JSON: {output:?}"))
}

/// Waits until the bucket has nothing but what its manifests list. No object may be missing.
fn wait_until_tidy(store: &Settings) -> Value {
    eventually("the bucket is tidy", || {
        let output = tier(store, &["verify", "--checksums", "--json"]);
        let found = json(&output);
        // A topic that is deleted during the check has lost its manifest.
        let is_deletion =
            |it: &Value| it.as_str().is_some_and(|it| it.ends_with("manifest is missing"));
        assert!(found["faults"].as_array()?.iter().all(is_deletion), "{found}");
        let lists = ["faults", "orphans", "deleted_folders", "unknown_folders"];
        let is_tidy = lists.iter().all(|name| found[name][0].is_null());
        (is_tidy && found["pending_objects"] == 0).then_some(found)
    })
}

fn copy_folder(from: &Path, to: &Path) {
    let status = std::process::Command::new("cp").arg("-a").args([from, to]).status();
    assert!(status.expect("cp starts").success());
}

/// A single node on a log directory that exists.
fn start_in(data: &Path, store: &Settings, more: &[(&str, &str)]) -> Broker {
    let options = Options { data_dir: Some(data.to_owned()), ..Options::default() }.with_shards(2);
    Broker::start(pairs(store, more).iter().fold(options, |all, it| all.with(it.0, it.1)))
}

/// Runs a command of `millrace` against a cluster.
fn against(bootstrap: &str, arguments: &[&str]) -> Output {
    command::run(&[arguments, &["--bootstrap-server", bootstrap]].concat(), "")
}

/// The kinds of the bucket's problems in `cluster health`, with their messages.
fn bucket_problems(bootstrap: &str) -> String {
    let found = json(&against(bootstrap, &["cluster", "health", "--json"]));
    let lines = found["problems"].as_array().expect("a list").iter();
    let lines = lines.map(|it| format!("{} {}\n", it["kind"], it["message"]));
    lines.filter(|line| line.starts_with("\"bucket_")).collect()
}

fn wait_for_problem(bootstrap: &str, text: &str) {
    let what = format!("`cluster health` says {text:?}");
    eventually(&what, || bucket_problems(bootstrap).contains(text).then_some(()));
}

fn wait_for_health(bootstrap: &str) {
    eventually("the bucket has no problem", || bucket_problems(bootstrap).is_empty().then_some(()));
}

/// Fills [`TOPIC`] with 13 records, of which only the bucket has the first 8.
fn fill(broker: &Broker) {
    create(broker.address(), &[]);
    append(broker.address(), 0..13);
    wait_until_at_least(broker.address(), LATEST_TIERED, 11);
    wait_until_at_least(broker.address(), EARLIEST_LOCAL, 8);
}

/// Stops a broker cleanly, with all of its records and its metadata in the bucket. A slow host may
/// need more than the time that one shutdown allows.
fn stop_when_uploaded(broker: &mut Broker) {
    const GAVE_UP: &str = "stopping before the bucket";
    eventually("the bucket has all", || {
        let before = broker.log().matches(GAVE_UP).count();
        broker.stop(Signal::Terminate);
        if broker.log().matches(GAVE_UP).count() == before {
            return Some(());
        }
        broker.restart();
        None
    });
}

fn assert_has(broker: &Broker, offsets: std::ops::Range<i64>) {
    assert_reads(&broker.bootstrap(), Isolation::Committed, &records(offsets));
}
