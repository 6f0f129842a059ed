//! The copy of three Kafka nodes under load is equal after kills of the mirror and of leaders.

use std::{
    collections::BTreeSet,
    fs,
    process::Command,
    thread,
    time::{Duration, Instant},
};

use millrace_net::client::admin::{AlterOp, Election, OffsetSpec, Resource};
use millrace_tests::{
    cluster::{Cluster, eventually},
    cluster_admin::partitions_at,
    mirror::{Mirror, Process, assert_equal, assert_equal_last_values, assert_same, read_topic},
    random::Random,
    transactions::{Isolation, end_offsets},
};

use super::{
    clusters::{SPREAD, kafka, millrace, old_kafka, started},
    groups::console_consumer,
    load::{Load, PARTITIONS, Writer},
};
use crate::coordinators::exactly_once::variable;

/// The topics that are written during the kills. Both sides keep compacting `table`.
const LOADED: [&str; 5] = ["plain", "compressed", "transactions", "trimmed", "table"];

/// The topics whose records must all be equal.
const EXACT: [&str; 5] = ["plain", "compressed", "transactions", "trimmed", "gaps"];

const RUN: &[&str] = &["run", "--replication-factor", "3"];

fn set(cluster: &mut Cluster, topic: &str, name: &str, value: &str) {
    let change = [AlterOp::Set(name.into(), value.into())];
    cluster.admin().alter_configs(&Resource::Topic(topic.into()), &change).expect("it is set");
}

/// The offset of each partition, once all have leaders.
fn offsets(cluster: &mut Cluster, topic: &str, spec: OffsetSpec) -> Vec<i64> {
    let listed = eventually(&format!("{topic} has leaders"), || {
        cluster.admin().list_offsets(topic, spec).ok()
    });
    listed.values().map(|it| it.offset).collect()
}

/// The number of batches without records that node 1 stores of `gaps-0`.
fn empty_batches(cluster: &mut Cluster) -> usize {
    let lines = eventually("the log is readable", || cluster.node(1).stored("gaps-0"));
    lines.iter().filter(|line| line.contains(" count: 0 ")).count()
}

/// Creates the topics, with gaps and a log start inside a batch before the mirror sees them.
fn prepare(source: &mut Cluster, random: &mut Random) {
    let compact = |ms| {
        [("cleanup.policy", "compact"), ("min.cleanable.dirty.ratio", "0"), ("segment.ms", ms)]
    };
    for topic in ["plain", "compressed", "transactions"] {
        source.create_topic(topic, SPREAD, &[]);
    }
    source.create_topic("trimmed", SPREAD, &[("message.timestamp.type", "LogAppendTime")]);
    source.create_topic("table", SPREAD, &compact("5000"));
    // Replicas are compacted independently, so only a single one gives every reader the same gaps.
    source.create_topic("gaps", &[&[1], &[2], &[3]], &[("min.insync.replicas", "1")]);
    let (from, topics) = (source.bootstrap(), ["gaps", "table", "trimmed"]);
    let mut plain = Writer::plain(&from, "gzip", random.bits());
    let mut transactional = Writer::transactional(&from, "prepare", random.bits());
    for round in 0..20 {
        plain.write(&topics, 5).expect("queued");
        transactional.transact(&topics, 3, round % 2 == 0).expect("a transaction");
    }
    source.admin().delete_records("trimmed", 0, 12).expect("deleted");
    compact("500").iter().for_each(|(name, value)| set(source, "gaps", name, value));
    eventually("Kafka has compacted each partition", || {
        plain.write(&["gaps"], 1).expect("queued");
        let mut records = read_topic(&from, "gaps", Isolation::Uncommitted);
        records.retain(|record| record.offset < 100);
        (records.len() < 100).then_some(())
    });
    set(source, "gaps", "cleanup.policy", "delete");
    assert!(empty_batches(source) > 0, "Kafka keeps the last batch of a producer");
}

fn start_load(from: &str, random: &mut Random) -> Load {
    let mut load = Load::default();
    load.add(Writer::plain(from, "none", random.bits()), &["plain", "trimmed", "table"]);
    for codec in ["gzip", "snappy", "lz4", "zstd"] {
        load.add(Writer::idempotent(from, codec, random.bits()), &["compressed"]);
    }
    load.add_transactions(from, random.bits(), &["transactions", "table"]);
    load.add_transactions(from, random.bits(), &["transactions", "trimmed"]);
    load
}

/// Kills the leader of a random partition, and returns its ID.
fn kill_leader(cluster: &mut Cluster, random: &mut Random) -> i32 {
    let (topic, partition) = (LOADED[random.below(LOADED.len())], random.below(SPREAD.len()));
    let leader = eventually("the partition has a leader", || {
        Some(partitions_at(cluster.brokers()[0], topic).get(partition)?.leader).filter(|it| *it > 0)
    });
    assert!(!cluster.node(leader).has_exited(), "node {leader} ended by itself");
    cluster.node(leader).kill();
    leader
}

/// Starts a killed node, and makes it a leader again.
fn recover(cluster: &mut Cluster, node: i32) {
    cluster.node(node).start();
    for topic in LOADED.iter().chain(&["__consumer_offsets", "__transaction_state"]) {
        if !partitions_at(cluster.brokers()[0], topic).is_empty() {
            cluster.wait_for_isr(topic, &[1, 2, 3]);
        }
    }
    cluster.admin().elect_leaders(Election::Preferred, None).expect("a response");
}

struct Run {
    process: Process,
    mirror: Mirror,
    source: Cluster,
    target: Cluster,
    random: Random,
}

impl Run {
    /// Copies `source` under load and kills, and compares the two sides.
    fn check(mut source: Cluster) -> Self {
        let seed = variable("MILLRACE_TEST_SEED", 1);
        let kills = variable("MILLRACE_TEST_KILLS", 100);
        println!("MILLRACE_TEST_SEED={seed} MILLRACE_TEST_KILLS={kills}");
        let (mut random, start) = (Random::new(seed), Instant::now());
        prepare(&mut source, &mut random);
        let (target, load) = (started(millrace(3)), start_load(&source.bootstrap(), &mut random));
        let mirror = Mirror::new(&source.bootstrap(), &target.bootstrap());
        let mut run = Self { process: mirror.spawn(RUN), mirror, source, target, random };
        run.catch_up(&LOADED, OffsetSpec::Latest);
        // Each round kills the mirror and one leader. A fifth of those are Kafka's.
        for round in 0..kills.div_ceil(2) {
            run.kill_two(round % 5 == 0);
            run.delete_records();
            println!("{} kills after {:.1?}", 2 * round + 2, start.elapsed());
        }
        load.stop();
        run.compare();
        run
    }

    /// Waits until the target has reached the offsets that the source has now.
    fn catch_up(&mut self, topics: &[&str], spec: OffsetSpec) {
        let wanted: Vec<_> = topics.iter().map(|it| offsets(&mut self.source, it, spec)).collect();
        for (topic, wanted) in topics.iter().zip(wanted) {
            eventually(&format!("{spec:?} of the copy of {topic} is {wanted:?}"), || {
                assert!(self.process.is_running(), "the mirror gave up");
                let found = offsets(&mut self.target, topic, spec);
                found.iter().zip(&wanted).all(|(found, wanted)| found >= wanted).then_some(())
            });
        }
    }

    fn side(&mut self, is_source: bool) -> (&mut Cluster, &mut Random) {
        (if is_source { &mut self.source } else { &mut self.target }, &mut self.random)
    }

    /// Kills a leader. The mirror is killed just before that, during the fail-over or after it.
    fn kill_two(&mut self, is_source: bool) {
        let moment = self.random.below(3);
        self.restart_mirror_if(moment == 0);
        let (cluster, random) = self.side(is_source);
        let node = kill_leader(cluster, random);
        self.restart_mirror_if(moment == 1);
        // Kafka admits a node again only after its session has ended.
        if is_source || self.random.below(2) == 0 {
            self.side(is_source).0.wait_for_brokers();
            self.catch_up(&LOADED, OffsetSpec::Latest);
        }
        recover(self.side(is_source).0, node);
        self.restart_mirror_if(moment == 2);
        self.catch_up(&LOADED, OffsetSpec::Latest);
    }

    fn restart_mirror_if(&mut self, is_due: bool) {
        thread::sleep(Duration::from_millis(self.random.between(0, 200)));
        if is_due {
            assert!(self.process.is_running(), "the mirror gave up");
            self.process.kill();
            self.process = self.mirror.spawn(RUN);
        }
    }

    /// Deletes the older half of `trimmed`.
    fn delete_records(&mut self) {
        let ends = offsets(&mut self.source, "trimmed", OffsetSpec::Latest);
        for (partition, end) in (0..PARTITIONS).zip(ends) {
            self.source.admin().delete_records("trimmed", partition, end / 2).expect("deleted");
        }
    }

    fn compare(&mut self) {
        let (from, to) = (self.source.bootstrap(), self.target.bootstrap());
        self.wait_for_markers();
        // Not every client can tell that it has read past a last marker.
        Writer::plain(&from, "none", 0).write(&EXACT, 1).expect("queued");
        self.catch_up(&[&EXACT[..], &["table"]].concat(), OffsetSpec::Latest);
        self.catch_up(&["trimmed"], OffsetSpec::Earliest);
        for topic in EXACT {
            let [committed, all] = assert_equal(&from, &to, topic);
            println!("{topic}: {committed} committed and {} aborted records", all - committed);
            assert!(committed > 0 && (all > committed || topic != "transactions"));
        }
        assert!(assert_equal_last_values(&from, &to, "table") > 0);
        assert!(empty_batches(&mut self.target) > empty_batches(&mut self.source), "no gap");
        for partition in 0..PARTITIONS {
            self.target.wait_for_equal_replicas(&format!("transactions-{partition}"), &[1, 2, 3]);
        }
        println!("{}", self.mirror.succeeds(&["verify"]));
        self.mirror.succeeds(&["status"]);
    }

    /// Kafka acknowledges the end of a transaction before it writes the markers.
    fn wait_for_markers(&mut self) {
        for topic in LOADED {
            for partition in 0..PARTITIONS {
                eventually(&format!("no transaction is open in {topic}-{partition}"), || {
                    let mut brokers = self.source.brokers().into_iter();
                    let (stable, end) =
                        brokers.find_map(|it| end_offsets(it, (topic, partition)))?;
                    (stable == end).then_some(())
                });
            }
        }
    }
}

#[test]
#[ignore = "long: minutes of kills; needs Java, Maven, Go, Python and Node.js"]
fn the_copy_of_kafka_4_4_is_equal_and_all_clients_read_it() {
    let mut run = Run::check(started(kafka(3)));
    let mut clients = Command::new(millrace_tests::broker::test_program("clients"));
    clients.arg(format!("--bootstrap-server={}", run.target.brokers()[0]));
    clients.arg(format!("--copy-of={}", run.source.brokers()[0]));
    clients.args(EXACT.map(|topic| format!("--topic={topic}"))).arg("--limit-s=3600");
    assert!(clients.status().expect("the program starts").success());
}

/// The sorted records of `formats` as Kafka's console consumer prints them. librdkafka 2.12 aborts
/// if it gets the old formats in a new version of Fetch.
fn read_formats(bootstrap: &str, count: usize) -> Vec<String> {
    let escaped = "value.deserializer=org.apache.kafka.common.serialization.BytesDeserializer";
    let flags = ["--formatter-property", "print.offset=true", "--formatter-property", escaped];
    let lines = console_consumer(bootstrap, "formats", count, &flags).into_iter();
    // Format v2 always has a timestamp type.
    let mut lines: Vec<_> = lines.map(|it| it.replace("NO_TIMESTAMP", "CreateTime:-1")).collect();
    lines.sort();
    lines
}

/// The message formats in which node 1 stores `formats-0`.
fn stored_formats(source: &mut Cluster) -> BTreeSet<u8> {
    let mut formats = BTreeSet::new();
    for segment in source.node(1).segments("formats-0") {
        let (bytes, mut at) = (fs::read(segment).expect("a segment"), 0);
        // All formats start with an offset, a length, four more bytes and their number.
        while let Some(&[.., a, b, c, d, _, _, _, _, format]) = bytes.get(at..at + 17) {
            formats.insert(format);
            at += 12 + u32::from_be_bytes([a, b, c, d]) as usize;
        }
    }
    formats
}

#[test]
#[ignore = "long: minutes of kills; needs Java and Maven"]
fn the_copy_of_kafka_3_9_with_zookeeper_and_old_formats_is_equal() {
    const FORMAT: &str = "message.format.version";
    let (source, _zookeeper) = old_kafka();
    let mut source = started(source);
    source.create_topic("formats", SPREAD, &[(FORMAT, "0.9.0")]);
    let from = source.bootstrap();
    let mut writers = ["none", "gzip", "snappy", "lz4"].map(|it| Writer::plain(&from, it, 1));
    let mut write = || writers.iter_mut().try_for_each(|it| it.write(&["formats"], 20));
    for (format, version) in [(0, "0.9.0"), (1, "0.10.2"), (2, "2.8")] {
        set(&mut source, "formats", FORMAT, version);
        for time in ["CreateTime", "LogAppendTime"] {
            set(&mut source, "formats", "message.timestamp.type", time);
            eventually(&format!("Kafka stores format v{format}"), || {
                write().expect("queued");
                stored_formats(&mut source).contains(&format).then_some(())
            });
            write().expect("queued");
        }
    }
    drop(writers);
    let count = offsets(&mut source, "formats", OffsetSpec::Latest).iter().sum::<i64>();
    let (run, count) = (Run::check(source), usize::try_from(count).expect("a count"));
    let to = run.target.bootstrap();
    assert_same("formats", &read_formats(&to, count), &read_formats(&from, count));
    assert_eq!(read_topic(&to, "formats", Isolation::Committed).len(), count);
    println!("formats: {count} records");
}
