//! A replicated Kafka moves to Millrace and back under load, with groups, a queue and Streams.

use std::{
    collections::{BTreeMap, BTreeSet},
    fs,
    path::Path,
    process::Command,
    sync::mpsc,
    thread,
    time::Duration,
};

use millrace_net::client::admin::{AlterOp, Resource};
use millrace_tests::{
    broker::fresh_folder,
    cluster::{Cluster, eventually},
    cluster_admin::partitions_at,
    cluster_records::{batch, produce},
    java::Java,
    mirror::{Mirror, Process, read_topic},
    stream_workers::{INPUT, Input, QUICK_START, java_worker},
    transactions::Isolation,
};

use super::{
    clusters::{kafka, started, with_defaults, zookeeper_kafka},
    groups::{Client, Group},
    load::Writer,
};
use crate::migration::mirror_cut_over::{groups::work, sides::Side};

/// Two replicas, so that the source needs only two brokers.
const REPLICAS: &[&[i32]] = &[&[1, 2], &[2, 1], &[1, 2]];

const SETTINGS: [(&str, &str); 4] = [
    ("min.insync.replicas", "2"),
    ("retention.ms", "987654321"),
    ("compression.type", "lz4"),
    ("max.message.bytes", "2000000"),
];

/// Runs `command` while a forgotten producer writes tiny records to partition 0 of `load`. Returns
/// the command's output, and the keys that were acknowledged.
fn under_load(
    cluster: &mut Cluster,
    prefix: &str,
    command: impl FnOnce() -> String,
) -> (String, Vec<String>) {
    let (brokers, (keep_writing, stop)) = (cluster.brokers(), mpsc::sync_channel::<()>(0));
    thread::scope(|scope| {
        let producer = scope.spawn(move || {
            let is_on = |_: &u32| {
                stop.recv_timeout(Duration::from_millis(10)) == Err(mpsc::RecvTimeoutError::Timeout)
            };
            let keys = (0..).take_while(is_on).map(|number| format!("{prefix}{number}"));
            Vec::from_iter(keys.filter(|key| {
                let batch = batch((-1, -1), &[(key, "v")]);
                brokers.iter().any(|it| produce(*it, "load", (-1, 100_000), &batch).is_ok())
            }))
        });
        let output = command();
        drop(keep_writing);
        (output, producer.join().expect("the producer ends"))
    })
}

fn assert_replicas_and_settings(cluster: &mut Cluster, replicas: usize) {
    for topic in ["orders", "load"] {
        let partitions = partitions_at(cluster.brokers()[0], topic);
        assert_eq!(Vec::from_iter(partitions.iter().map(|it| it.replicas.len())), [replicas; 3]);
        for (name, value) in SETTINGS {
            assert_eq!(Side(cluster.bootstrap()).setting(topic, name).0, value, "{topic}: {name}");
        }
    }
}

/// The Streams job, and what it has been given to count.
struct Counter<F> {
    command: F,
    protocol: &'static str,
    input: Input,
    count: i64,
}

impl<F: Fn(&str, &Path) -> Command> Counter<F> {
    /// Runs one instance until it has counted more input, in several transactions.
    fn run(&mut self, bootstrap: &str, folder: &Path) {
        let mut command = (self.command)(bootstrap, folder);
        let mut job =
            Process::spawn(command.arg(self.protocol).env("JDK_JAVA_OPTIONS", QUICK_START));
        for _ in 0..3 {
            self.count += 24;
            self.input = self.input.write(bootstrap, |number| number < self.count);
            let records = eventually("the input is counted", || {
                assert!(job.is_running(), "the job gave up");
                // Each read starts a consumer, which would take the CPU from the job.
                thread::sleep(Duration::from_millis(500));
                Some(read_topic(bootstrap, "counts", Isolation::Committed))
                    .filter(|it| i64::try_from(it.len()).is_ok_and(|it| it >= self.count))
            });
            let mut counts = BTreeMap::new();
            for record in records {
                let count = counts.entry(record.key.clone()).or_insert(0);
                *count += 1;
                assert_eq!(record.value, Some(count.to_string()), "{record:?}");
            }
            assert_eq!(counts.into_values().sum::<i64>(), self.count);
        }
        job.stop();
    }
}

/// A share group, the jobs that were written for it, and those that it has finished.
#[derive(Default)]
struct Queue {
    written: usize,
    finished: BTreeSet<String>,
}

impl Queue {
    /// Writes 100 jobs, and works until `left` are unfinished. A job may be delivered again.
    fn run(&mut self, bootstrap: &str, left: usize) {
        let side = Side(bootstrap.to_owned());
        let jobs = (self.written..self.written + 100).map(|it| format!("{it}\n"));
        side.tool("produce --topic jobs", &jobs.collect::<String>());
        self.written += 100;
        while let count @ 1.. = (self.written - left).saturating_sub(self.finished.len()) {
            let (worker, jobs) = work(&side, ("workers", "jobs"), count);
            worker.close().expect("it leaves");
            self.finished.extend(jobs);
        }
    }
}

fn round_trip(mut source: Cluster, is_new: bool) {
    let mut target = started(with_defaults(3));
    let (from, to) = (source.bootstrap(), target.bootstrap());
    ["orders", "load"].into_iter().for_each(|it| source.create_topic(it, REPLICAS, &SETTINGS));
    for topic in [INPUT, "counts", "jobs"] {
        source.create_topic(topic, &REPLICAS[..2], &[]);
    }
    let fill = |bootstrap: &str| {
        let mut writer = Writer::transactional(bootstrap, "fill", 1);
        for commits in [true, false, true] {
            writer.transact(&["orders"], 20, commits).expect("a transaction");
        }
    };
    let (protocol, folders) =
        (["classic", "streams"][usize::from(is_new)], ["a", "b"].map(fresh_folder));
    let command = java_worker("streams", Java { class: "Counts", heap_mib: 256, options: &[] });
    let mut counter = Counter { command, protocol, input: Input::empty(), count: 0 };
    let mut groups = Vec::from(Group::both(Client::Librdkafka, "orders"));
    groups.truncate(1 + usize::from(is_new));
    let mut queue = is_new.then(|| {
        let earliest = [AlterOp::Set("share.auto.offset.reset".into(), "earliest".into())];
        source.admin().alter_configs(&Resource::Group("workers".into()), &earliest).expect("set");
        Queue::default()
    });
    let mut use_cluster = |bootstrap: &str, left| {
        fill(bootstrap);
        groups.iter_mut().for_each(|group| group.read(bootstrap, 100));
        queue.iter_mut().for_each(|queue| queue.run(bootstrap, left));
    };

    let mirror = Mirror::new(&from, &to);
    let _run = mirror.spawn(&["run"]);
    use_cluster(&from, 60);
    counter.run(&from, folders[0].path());
    println!("{}", mirror.succeeds(&["check"]));
    let (said, mut keys) = under_load(&mut source, "k", || mirror.succeeds(&["cut-over", "--yes"]));
    println!("{said}");
    // A copy has at least the target's default replication factor.
    assert_replicas_and_settings(&mut target, 3);

    use_cluster(&to, 60);
    folders.iter().for_each(|folder| counter.run(&to, folder.path()));
    let (said, more) = under_load(&mut target, "m", || mirror.succeeds(&["back", "--yes"]));
    println!("{said}");
    assert_replicas_and_settings(&mut source, 2);
    assert!(!keys.is_empty() && !more.is_empty());
    keys.extend(more);
    let stored =
        read_topic(&from, "load", Isolation::Committed).into_iter().filter_map(|it| it.key);
    assert_eq!(Vec::from_iter(stored), keys);

    if said.contains("delete the state directory") {
        fs::remove_dir_all(folders[0].path().join("state")).expect("our own folder");
    }
    use_cluster(&from, 0);
    counter.run(&from, folders[0].path());
    let all = read_topic(&from, "orders", Isolation::Committed);
    groups.into_iter().for_each(|group| group.finish(&from, &all));
}

#[test]
#[ignore = "long; needs Java and Maven"]
fn kafka_2_8_keeps_replicas_settings_offsets_and_counts() {
    let (source, _zookeeper) = zookeeper_kafka("2.8.2", 2);
    round_trip(started(source), false);
}

#[test]
#[ignore = "long; needs Java and Maven"]
fn kafka_4_4_keeps_replicas_settings_offsets_jobs_and_counts() {
    round_trip(started(kafka(2)), true);
}

#[test]
#[ignore = "long; needs Java and Maven"]
fn kafka_2_5_is_not_fenced_under_load_and_keeps_its_followers() {
    let (source, _zookeeper) = zookeeper_kafka("2.5.1", 2);
    let (mut source, target) = (started(source), started(with_defaults(3)));
    source.create_topic("load", REPLICAS, &SETTINGS);
    let mirror = Mirror::new(&source.bootstrap(), &target.bootstrap());
    eventually("the copy is made", || {
        mirror.spawn(&["run", "--exit-at-end"]).wait().success().then_some(())
    });
    let impatient = ["cut-over", "--yes", "--timeout=5s"];
    let (said, keys) = under_load(&mut source, "k", || mirror.fails(&impatient));
    assert!(said.contains("timed out waiting for the producers to stop"), "{said}");
    mirror.succeeds(&["cut-over", "--yes"]);
    Writer::idempotent(&target.bootstrap(), "none", 1).write(&["load"], 10).expect("queued");
    mirror.succeeds(&["back", "--yes"]);
    assert_eq!(
        read_topic(&source.bootstrap(), "load", Isolation::Committed).len(),
        keys.len() + 30
    );
}
