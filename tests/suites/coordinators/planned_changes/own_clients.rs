//! Millrace's own clients follow a partition to its new leader, and print what they get at once.

use std::{
    io::{BufRead, BufReader, Write},
    process::{Child, Stdio},
    sync::mpsc::{self, Receiver},
    thread,
};

use millrace_net::wire::ErrorCode;
use millrace_tests::{
    broker::{Broker, Options, binary, millrace},
    cluster::{Cluster, eventually},
    cluster_admin::STEADY,
    speed::TIMEOUT,
    suspend::Suspended,
    wire::Connection,
};

use super::TOPIC;
use crate::protocol::fetch_watches::counters::Counters;

/// A running `millrace produce` or `millrace consume`, between two pipes.
struct Tool {
    process: Child,
    lines: Receiver<String>,
}

impl Tool {
    fn start(bootstrap: &str, arguments: &[&str]) -> Self {
        let mut command = millrace(binary());
        command.args(arguments).args(["--topic", TOPIC, "--bootstrap-server", bootstrap]);
        let mut process =
            command.stdin(Stdio::piped()).stdout(Stdio::piped()).spawn().expect("it starts");
        let output = process.stdout.take().expect("piped");
        let (sender, lines) = mpsc::sync_channel(1_024);
        thread::spawn(move || {
            BufReader::new(output).lines().map_while(Result::ok).try_for_each(|it| sender.send(it))
        });
        Self { process, lines }
    }

    fn write(&mut self, line: &str) {
        writeln!(self.process.stdin.as_mut().expect("piped"), "{line}").expect("it reads");
    }

    fn read(&self) -> String {
        self.lines.recv_timeout(TIMEOUT).expect("it prints a line")
    }
}

impl Drop for Tool {
    fn drop(&mut self) {
        let _has_ended = self.process.kill().and_then(|()| self.process.wait());
    }
}

/// Moves the partition while `tool` is suspended, and returns the Metadata requests that `resume`
/// then causes.
fn lookups_after_move(
    cluster: &mut Cluster,
    counters: &[Counters],
    tool: u32,
    to: &[i32],
    resume: impl FnOnce(),
) -> u64 {
    let suspended = Suspended::new(tool).expect("our own process");
    assert_eq!(cluster.reassign(TOPIC, 0, Some(to)), ErrorCode::None);
    cluster.wait_for(TOPIC, "the order has changed", |it| it.replicas == to);
    cluster.elect_preferred(TOPIC);
    let mut leader = Connection::open(cluster.node(to[0]).address()).expect("it listens");
    eventually("the new leader serves", || leader.end_offset(TOPIC, 0).ok());
    let lookups = || counters.iter().map(|it| it.requests("Metadata")).sum::<u64>();
    let before = lookups();
    drop(suspended);
    resume();
    lookups() - before
}

fn start_cluster() -> (Cluster, Vec<Counters>) {
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &STEADY);
    let counters = Vec::from_iter((0..3).map(|_| Counters::on_free_port()));
    for (node, counters) in cluster.nodes().iter_mut().zip(&counters) {
        counters.settings().iter().for_each(|(name, value)| node.set(name, value));
    }
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster.create_topic(TOPIC, &[&[1, 2, 3]], &[]);
    (cluster, counters)
}

#[test]
fn the_consumer_follows_a_leader_hint_without_a_lookup() {
    let (mut cluster, counters) = start_cluster();
    let consumer = Tool::start(&cluster.bootstrap(), &["consume", "--from-beginning"]);
    cluster.append(TOPIC, &[("key", "before")]);
    assert_eq!(consumer.read(), "before");
    let (tool, next) = (consumer.process.id(), cluster.node(2).address());
    let lookups = lookups_after_move(&mut cluster, &counters, tool, &[2, 1, 3], || {
        Connection::open(next).and_then(|mut it| it.produce(TOPIC, 0, b"after")).expect("stored");
        assert_eq!(consumer.read(), "after");
    });
    assert_eq!(lookups, 0);
}

#[test]
fn the_producer_follows_a_leader_hint_without_a_lookup() {
    let (mut cluster, counters) = start_cluster();
    let mut producer = Tool::start(&cluster.bootstrap(), &["produce"]);
    let mut links = [1, 2].map(|id| Connection::open(cluster.node(id).address()).expect("a link"));
    let mut send = |producer: &mut Tool, index: usize| {
        producer.write("record");
        let is_stored = |end: &i64| usize::try_from(*end) == Ok(index + 1);
        eventually("it is stored", || links[index].end_offset(TOPIC, 0).ok().filter(is_stored));
    };
    send(&mut producer, 0);
    let tool = producer.process.id();
    assert_eq!(
        lookups_after_move(&mut cluster, &counters, tool, &[2, 1, 3], || send(&mut producer, 1)),
        0
    );
}

#[test]
fn a_pipe_gets_each_record_although_more_keep_coming() {
    let broker = Broker::start(Options::default().with_shards(1));
    let mut link = Connection::open(broker.address()).expect("it listens");
    link.create_topic(TOPIC, 1).expect("a topic");
    link.produce(TOPIC, 0, b"first").expect("stored");
    let consumer = Tool::start(&broker.bootstrap(), &["consume", "--from-beginning"]);
    assert_eq!(consumer.read(), "first");
    // All of these together would not fill its buffer.
    let is_printed = (0..30_000).any(|_| {
        link.produce(TOPIC, 0, b"").expect("stored");
        consumer.lines.try_recv().is_ok()
    });
    assert!(is_printed);
}
