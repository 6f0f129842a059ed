//! Producers, groups and Kafka Streams move from Kafka to Millrace, and back.

use std::{sync::mpsc, thread, time::Duration};

use millrace_net::client::group::Leaving;
use millrace_tests::{
    broker::fresh_folder,
    cluster::{Cluster, eventually},
    cluster_records::{batch, produce},
    mirror::{Mirror, Process, Record, assert_equal, assert_same, read_topic},
    random::Random,
    stream_workers::{self, INPUT, Input, Output, QUICK_START},
    transactions::Isolation,
};

use super::{
    clusters::{kafka, millrace, started},
    groups::{Client, Group},
    load::Writer,
};
use crate::coordinators::exactly_once::{self, variable};

const CUT_OVER: &[&str] = &["cut-over", "--yes"];
const CUT_OVER_STEPS: u64 = 6;
const BACK: &[&str] = &["back", "--yes"];
const BACK_STEPS: u64 = 5;

/// One node of Kafka, and three of Millrace.
struct Sides {
    source: Cluster,
    target: Cluster,
    random: Random,
}

impl Sides {
    fn start() -> Self {
        let seed = variable("MILLRACE_TEST_SEED", 1);
        println!("MILLRACE_TEST_SEED={seed}");
        Self { source: started(kafka(1)), target: started(millrace(3)), random: Random::new(seed) }
    }

    fn addresses(&self) -> (String, String) {
        (self.source.bootstrap(), self.target.bootstrap())
    }

    /// Creates a topic on Kafka, and returns its migration.
    fn topic(&mut self, topic: &str) -> Mirror {
        let (from, to) = self.addresses();
        self.source.create_topic(topic, &[&[1], &[1], &[1]], &[]);
        self.fill(&from, topic);
        Mirror::new(&from, &to).with(&["--topic", topic])
    }

    /// Adds 300 committed records and some aborted ones.
    fn fill(&mut self, bootstrap: &str, topic: &str) {
        let count = || read_topic(bootstrap, topic, Isolation::Committed).len();
        let wanted = count() + 300;
        let mut writer = Writer::transactional(bootstrap, topic, self.random.bits());
        for commits in [true, false, true] {
            writer.transact(&[topic], 30, commits).expect("a transaction");
        }
        let mut writer = Writer::idempotent(bootstrap, "zstd", self.random.bits());
        writer.write(&[topic], 40).expect("queued");
        eventually("every record is stored once", || (count() == wanted).then_some(()));
    }

    /// Kills a command soon after it has announced a step.
    fn kill_at(&mut self, mirror: &Mirror, command: &[&str], (step, steps): (u64, u64)) {
        let mut process = mirror.spawn(command);
        process.wait_for(&format!("step {step} of {steps}"));
        thread::sleep(Duration::from_micros(self.random.between(0, 3000)));
        process.kill();
        println!("killed after: {}", process.log().lines().last().unwrap_or_default());
    }

    /// Kills one cut-over at each of its steps, and then lets it finish.
    fn cut_over_with_kills(&mut self, mirror: &Mirror) {
        for step in 1..=CUT_OVER_STEPS {
            self.kill_at(mirror, CUT_OVER, (step, CUT_OVER_STEPS));
        }
        mirror.succeeds(CUT_OVER);
    }
}

#[test]
#[ignore = "long; needs Java and Maven"]
fn groups_of_java_and_librdkafka_read_each_record_once() {
    let mut sides = Sides::start();
    let ((from, to), mirror) = (sides.addresses(), sides.topic("orders"));
    let _run = mirror.spawn(&["run"]);
    let clients = [Client::Java, Client::Librdkafka].into_iter();
    let mut groups: Vec<_> = clients.flat_map(|it| Group::both(it, "orders")).collect();
    groups.iter_mut().for_each(|group| group.read(&from, 217));
    sides.fill(&from, "orders");
    sides.cut_over_with_kills(&mirror);
    assert_eq!(assert_equal(&from, &to, "orders")[0], 600);
    sides.fill(&to, "orders");
    let all = read_topic(&to, "orders", Isolation::Committed);
    groups.into_iter().for_each(|group| group.finish(&to, &all));
}

#[test]
#[ignore = "long; needs Java and Maven"]
fn a_cut_over_under_load_that_is_killed_at_any_step_loses_nothing() {
    let mut sides = Sides::start();
    let ((from, to), kafka) = (sides.addresses(), sides.source.brokers()[0]);
    for step in 1..=CUT_OVER_STEPS {
        let topic = format!("step-{step}");
        let (mirror, name) = (sides.topic(&topic), topic.clone());
        mirror.succeeds(&["run", "--exit-at-end"]);
        let _run = (step % 2 == 0).then(|| mirror.spawn(&["run"]));
        let mut groups = Group::both(Client::Librdkafka, &topic);
        groups.iter_mut().for_each(|group| group.read(&from, 217));
        // A forgotten producer, which keeps trying after the fence.
        let (keep_writing, stop) = mpsc::sync_channel::<()>(0);
        let producer = thread::spawn(move || {
            let (mut acknowledged, pause) = (0, Duration::from_millis(20));
            while stop.recv_timeout(pause) == Err(mpsc::RecvTimeoutError::Timeout) {
                let batch = batch((-1, -1), &[("forgotten", "a value of ordinary size")]);
                acknowledged += usize::from(produce(kafka, &name, (-1, 100_000), &batch).is_ok());
            }
            acknowledged
        });
        sides.kill_at(&mirror, CUT_OVER, (step, CUT_OVER_STEPS));
        mirror.succeeds(CUT_OVER);
        let [copied, _] = assert_equal(&from, &to, &topic);
        sides.fill(&to, &topic);
        drop(keep_writing);
        assert_eq!(copied, 300 + producer.join().expect("the producer ends"));
        let all = read_topic(&to, &topic, Isolation::Committed);
        groups.into_iter().for_each(|group| group.finish(&to, &all));
    }
}

#[test]
#[ignore = "long; needs Java and Maven"]
fn a_round_trip_to_kafka_that_is_killed_at_any_step_loses_nothing() {
    let mut sides = Sides::start();
    let (from, to) = sides.addresses();
    for step in 1..=BACK_STEPS {
        let topic = format!("step-{step}");
        let (mirror, mut groups) = (sides.topic(&topic), Group::both(Client::Librdkafka, &topic));
        groups.iter_mut().for_each(|group| group.read(&from, 117));
        mirror.succeeds(&["run", "--exit-at-end"]);
        mirror.succeeds(CUT_OVER);
        sides.fill(&to, &topic);
        // One group stays before the cut-over in some partition, and the other gets beyond it.
        groups.iter_mut().zip([50, 431]).for_each(|(group, count)| group.read(&to, count));
        sides.kill_at(&mirror, BACK, (step, BACK_STEPS));
        mirror.succeeds(BACK);
        let [returned, expected] = [&from, &to].map(|side| {
            let records = read_topic(side, &topic, Isolation::Committed).into_iter();
            records.map(|it| Record { offset: 0, ..it }).collect::<Vec<_>>()
        });
        assert_eq!(expected.len(), 600);
        assert_same(&topic, &returned, &expected);
        sides.fill(&from, &topic);
        let all = read_topic(&from, &topic, Isolation::Committed);
        groups.into_iter().for_each(|group| group.finish(&from, &all));
    }
}

const RESULTS: [&str; 2] = ["sums", "pairs"];

/// Waits until the Streams worker has processed `input`, and compares its results.
fn assert_results(cluster: &Cluster, worker: &mut Process, input: Input) {
    let mut expected = Output::new();
    stream_workers::add_sums_and_pairs(input, &mut expected);
    let found = eventually("the results are complete", || {
        assert!(worker.is_running(), "the worker gave up");
        let found = exactly_once::read(cluster, RESULTS, Isolation::Committed);
        (stream_workers::count(&found) >= stream_workers::count(&expected)).then_some(found)
    });
    exactly_once::assert_same("a consumer", &found, &expected);
}

#[test]
#[ignore = "long; needs Java and Maven"]
fn an_exactly_once_streams_job_moves_with_its_state() {
    let (command, folder) = (stream_workers::streams_worker(), fresh_folder("streams"));
    let start_worker = |bootstrap: &str| {
        Process::spawn(command(bootstrap, folder.path()).env("JDK_JAVA_OPTIONS", QUICK_START))
    };
    let mut sides = Sides::start();
    for topic in [INPUT, RESULTS[0], RESULTS[1]] {
        sides.source.create_topic(topic, &[&[1], &[1]], &[]);
    }
    let (from, to) = sides.addresses();
    let mirror = Mirror::new(&from, &to);
    // The job creates its changelog and repartition topics while the mirror runs.
    let (_run, mut worker) = (mirror.spawn(&["run"]), start_worker(&from));
    let mut input = Input::empty().write(&from, |number| number < 250);
    assert_results(&sides.source, &mut worker, input);

    // The worker dies in a transaction, and leaves input unread.
    let mut end = 250;
    eventually("a transaction is open", || {
        end += 7;
        input = input.write(&from, |number| number < end);
        let (stable, high_watermark) = sides.source.end_offsets(RESULTS[0], 0);
        (stable < high_watermark).then_some(())
    });
    worker.kill();
    input = input.write(&from, |number| number < end + 50);
    let member = [Leaving::Static("worker-1".into())];
    let removed = sides.source.admin().remove_members("worker", &member, "it moves");
    removed.expect("a response").remove(0).expect("the static member is removed");
    sides.cut_over_with_kills(&mirror);
    let [committed, all] = assert_equal(&from, &to, RESULTS[0]);
    println!("{committed} committed and {} aborted sums have moved", all - committed);

    input = input.write(&to, |number| number < end + 300);
    assert_results(&sides.target, &mut start_worker(&to), input);
}
