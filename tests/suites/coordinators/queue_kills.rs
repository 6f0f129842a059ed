//! Java share consumers work off a queue on three nodes, while brokers and consumers are killed.
//!
//! Every job must be accepted or reach the dead-letter topic, and none may be delivered after its
//! acknowledgement was confirmed. `tests/clients/java/QueueWorker.java` writes the journal.

use std::{
    collections::BTreeSet,
    env,
    fs::{self, File},
    path::{Path, PathBuf},
    process::{Child, Command},
    sync::mpsc::{self, RecvTimeoutError},
    thread,
    time::Duration,
};

use millrace_net::client::admin::{AlterOp, GroupKind, Resource};
use millrace_tests::{
    broker::fresh_folder,
    cluster::{Cluster, Node, eventually},
    cluster_records::librdkafka,
    command, install,
    jobs::{DEAD_LETTERS, GROUP, GROUP_SETTINGS, JOBS, events, violations},
    kafka, kernel,
    random::Random,
    speed::TIMEOUT,
    stream_workers::QUICK_START,
};
use rdkafka::producer::{BaseProducer, BaseRecord, Producer};
use tempfile::TempDir;

const REPLICAS: [&[i32]; 3] = [&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]];
const WORKERS: usize = 4;

const SETTINGS: [(&str, &str); 6] = [
    ("min.insync.replicas", "2"),
    ("offsets.topic.num.partitions", "3"),
    ("group.share.min.heartbeat.interval.ms", "500"),
    ("group.share.heartbeat.interval.ms", "500"),
    ("group.share.min.session.timeout.ms", "4000"),
    ("group.share.session.timeout.ms", "4000"),
];

#[test]
fn the_check_finds_a_lost_and_a_returned_job() {
    let journal = "accept 0 0 1\nconfirmed 0 0 5\ngot 1 0 4\n\
                   reject 0 1 1\nconfirmed 0 1 5\ngot 1 1 6\nreject 0 2 1\n";
    assert_eq!(violations(journal, 4, &[1].into()), (vec![2, 3], vec![1]));
}

/// The consumers' processes. A test that panics keeps their journal and their log.
struct Workers {
    folder: TempDir,
    jars: PathBuf,
    bootstrap: String,
    running: Vec<Child>,
    started: usize,
}

impl Workers {
    fn start(bootstrap: String) -> Self {
        let folder = fresh_folder("queue");
        let jars = install::java_client(kafka::VERSION).expect("Kafka's client").join("*");
        let source = Path::new(env!("CARGO_MANIFEST_DIR")).join("clients/java/QueueWorker.java");
        let mut compiler = Command::new("javac");
        compiler.arg("-cp").arg(&jars).arg("-d").arg(folder.path()).arg(source);
        install::run(&mut compiler).expect("it compiles");
        let mut workers = Self { folder, jars, bootstrap, running: Vec::new(), started: 0 };
        (0..WORKERS).for_each(|_| workers.add());
        workers
    }

    fn add(&mut self) {
        self.started += 1;
        let log = File::create(self.folder.path().join(format!("{}.log", self.started)));
        let mut java = Command::new("java");
        java.args(QUICK_START.split(' ')).args(["-XX:+UseSerialGC", "-Xmx192m", "-cp"]);
        java.arg(format!(".:{}", self.jars.display())).current_dir(self.folder.path());
        java.args(["QueueWorker", &self.bootstrap, "journal", &self.started.to_string()]);
        kernel::end_with_parent(java.stderr(log.expect("our own folder")));
        self.running.push(java.spawn().expect("Java starts"));
    }

    fn kill(&mut self, index: usize) {
        let mut process = self.running.swap_remove(index);
        process.kill().and_then(|()| process.wait()).expect("our own child");
    }

    fn journal(&mut self) -> String {
        for process in &mut self.running {
            assert_eq!(process.try_wait().expect("our own child"), None, "a worker gave up");
        }
        let mut text = fs::read_to_string(self.folder.path().join("journal")).unwrap_or_default();
        text.truncate(text.rfind('\n').unwrap_or(0));
        text
    }

    /// Waits for a new line that starts with `start`.
    fn wait_for(&mut self, start: &str) {
        let (known, wanted) = (self.journal().len(), format!("\n{start}"));
        eventually(start, || self.journal()[known..].contains(&wanted).then_some(()));
    }
}

impl Drop for Workers {
    fn drop(&mut self) {
        (0..self.running.len()).for_each(|_| self.kill(0));
        if thread::panicking() {
            self.folder.disable_cleanup(true);
            eprintln!("the workers' files are in {}", self.folder.path().display());
        }
    }
}

/// Writes batches of jobs from `first` on while `goes_on`, and returns the next job.
fn write_jobs(bootstrap: &str, first: i32, goes_on: impl Fn() -> bool) -> i32 {
    let producer: BaseProducer =
        librdkafka(bootstrap).set("enable.idempotence", "true").create().expect("a producer");
    let mut next = first;
    while next == first || goes_on() {
        for _ in 0..12 {
            let value = next.to_string();
            let record = BaseRecord::<(), _>::to(JOBS).partition(next % 3).payload(&value);
            producer.send(record).map_err(|it| it.0).expect("queued");
            producer.poll(Duration::ZERO);
            next += 1;
        }
    }
    producer.flush(TIMEOUT).expect("the jobs are stored");
    next
}

/// Kills a broker and a worker. In even rounds the broker is the group's coordinator.
fn kill_both(cluster: &mut Cluster, workers: &mut Workers, random: &mut Random, round: u64) {
    workers.wait_for(&format!("confirmed {} ", workers.started));
    let node = match round % 2 {
        0 => cluster.admin().group_details(GROUP, None).expect("a group").group.coordinator.node_id,
        _ => [1, 2, 3][random.below(3)],
    };
    thread::sleep(Duration::from_millis(random.between(0, 200)));
    cluster.node(node).kill();
    thread::sleep(Duration::from_millis(random.between(0, 200)));
    workers.kill(random.below(WORKERS));
    workers.add();
    workers.wait_for("confirmed");
    cluster.node(node).start();
    for topic in [JOBS, DEAD_LETTERS, "__consumer_offsets"] {
        cluster.wait_for_isr(topic, &[1, 2, 3]);
    }
    // Otherwise one node ends up with all partitions. An election that fails changes nothing.
    let elect = ["topics", "elect-leaders", "--election-type=preferred", "--all-topic-partitions"];
    let _may_fail = command::run(&[&elect[..], &["-b", &cluster.bootstrap()]].concat(), "");
    eprintln!("round {round}: killed node {node} and a worker");
}

fn wait_until_finished(cluster: &mut Cluster, count: i32) {
    let mut admin = cluster.admin();
    eventually("the start offsets have reached the end", || {
        let progress = admin.group_progress(GROUP, GroupKind::Share).ok()?;
        let finished: i64 = progress.offsets().values().map(|it| it.offset).sum();
        (finished == i64::from(count)).then_some(())
    });
}

#[test]
#[ignore = "long: 20 kills of brokers and of consumers; needs Java and Maven"]
fn every_job_is_finished_and_none_returns() {
    let number = |name, default| env::var(name).map_or(default, |it| it.parse().expect(name));
    let mut random = Random::new(number("MILLRACE_TEST_SEED", 1));
    let mut cluster = Cluster::start(&SETTINGS);
    cluster.wait_for_brokers();
    cluster.create_topic(JOBS, &REPLICAS, &[]);
    let opted_in = [("errors.deadletterqueue.group.enable", "true")];
    cluster.create_topic(DEAD_LETTERS, &REPLICAS[1..2], &opted_in);
    let changes = GROUP_SETTINGS.map(|(name, value)| AlterOp::Set(name.into(), value.into()));
    cluster.admin().alter_configs(&Resource::Group(GROUP.into()), &changes).expect("set");
    let bootstrap = cluster.bootstrap();
    let mut workers = Workers::start(bootstrap.clone());

    let ((running, stopped), servers) = (mpsc::sync_channel::<()>(0), bootstrap.clone());
    let pause = Duration::from_millis(100);
    let goes_on = move || stopped.recv_timeout(pause) == Err(RecvTimeoutError::Timeout);
    let writer = thread::spawn(move || write_jobs(&servers, 0, goes_on));
    for round in 1..=number("MILLRACE_TEST_KILLS", 20) {
        kill_both(&mut cluster, &mut workers, &mut random, round);
    }
    drop(running);
    let count = writer.join().expect("the jobs are stored");
    wait_until_finished(&mut cluster, count);

    // Whatever the brokers have finished only in memory would come again now.
    cluster.nodes().iter_mut().for_each(Node::kill);
    cluster.start_all();
    let count = write_jobs(&bootstrap, count, || false);
    wait_until_finished(&mut cluster, count);

    let (journal, letters) = (workers.journal(), cluster.values(DEAD_LETTERS));
    let dead: BTreeSet<i32> = letters.iter().map(|it| it.parse().expect("a job")).collect();
    let [got, accepted, rejected, released, confirmed] =
        ["got", "accept", "reject", "release", "confirmed"].map(|it| events(&journal, it).count());
    eprintln!(
        "{count} jobs, {got} deliveries: {accepted} accepted, {rejected} rejected, {released} \
         released, {confirmed} confirmed; {} dead letters for {} jobs",
        letters.len(),
        dead.len()
    );
    assert_eq!(violations(&journal, count, &dead), (Vec::new(), Vec::new()), "lost, returned");
    assert!(got > confirmed + released, "no kill has hit a locked record");
    assert!(dead.len() < accepted / 10, "healthy jobs have become dead letters");
}
