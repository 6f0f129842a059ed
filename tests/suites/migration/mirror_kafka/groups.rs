//! Consumer groups that read a topic in several parts, each part with a new member.

use std::time::Duration;

use millrace_tests::{
    cluster::eventually,
    cluster_records::librdkafka,
    mirror::{Process, Record, assert_same},
};
use rdkafka::consumer::{BaseConsumer, CommitMode, Consumer};

use super::clusters::tool;

#[derive(Clone, Copy, Debug)]
pub(crate) enum Client {
    Java,
    Librdkafka,
}

/// A `read_committed` group, and all that its members have read.
pub(crate) struct Group {
    id: String,
    client: Client,
    protocol: &'static str,
    topic: String,
    /// The partition, timestamp and key of each record. Offsets change on the way back to Kafka.
    read: Vec<(i32, i64, String)>,
}

impl Group {
    /// One group for each group protocol.
    pub(crate) fn both(client: Client, topic: &str) -> [Self; 2] {
        ["classic", "consumer"].map(|protocol| {
            let id = format!("{topic}-{client:?}-{protocol}");
            Self { id, client, protocol, topic: topic.to_owned(), read: Vec::new() }
        })
    }

    /// A member joins, reads `count` records, commits and leaves.
    pub(crate) fn read(&mut self, bootstrap: &str, count: usize) {
        let wanted = self.read.len() + count;
        match self.client {
            Client::Java => self.read_with_java(bootstrap, count),
            Client::Librdkafka => self.read_with_librdkafka(bootstrap, count),
        }
        assert_eq!(self.read.len(), wanted, "{}", self.id);
    }

    /// Reads the rest. The group must then have read each of `all` once, in order.
    pub(crate) fn finish(mut self, bootstrap: &str, all: &[Record]) {
        self.read(bootstrap, all.len() - self.read.len());
        self.read.sort_by_key(|it| it.0);
        assert_same(&self.id, &self.read, &all.iter().map(identity).collect::<Vec<_>>());
    }

    fn read_with_librdkafka(&mut self, bootstrap: &str, count: usize) {
        let mut config = librdkafka(bootstrap);
        config.set("group.id", &self.id).set("group.protocol", self.protocol);
        config.set("enable.auto.commit", "false").set("auto.offset.reset", "earliest");
        let consumer: BaseConsumer = config.create().expect("a consumer");
        consumer.subscribe(&[&self.topic]).expect("a subscription");
        for _ in 0..count {
            let poll = || consumer.poll(Duration::from_millis(100))?.ok();
            let message = eventually(&format!("{} gets a record", self.id), poll);
            self.read.push(identity(&Record::from(&message)));
        }
        consumer.commit_consumer_state(CommitMode::Sync).expect("committed");
    }

    fn read_with_java(&mut self, bootstrap: &str, count: usize) {
        let protocol = format!("--command-property=group.protocol={}", self.protocol);
        let flags = ["--group", &self.id, &protocol, "--formatter-property=print.value=false"];
        let lines = console_consumer(bootstrap, &self.topic, count, &flags);
        self.read.extend(lines.iter().filter_map(|line| {
            let (timestamp, rest) = line.strip_prefix("CreateTime:")?.split_once("\tPartition:")?;
            let (partition, key) = rest.split_once('\t')?;
            Some((partition.parse().ok()?, timestamp.parse().ok()?, key.to_owned()))
        }));
    }
}

/// The lines that Kafka's console consumer prints for `count` committed records.
pub(crate) fn console_consumer(
    bootstrap: &str,
    topic: &str,
    count: usize,
    flags: &[&str],
) -> Vec<String> {
    let mut java = tool("org.apache.kafka.tools.consumer.ConsoleConsumer");
    java.args(["--bootstrap-server", bootstrap, "--topic", topic, "--from-beginning"]);
    java.args(["--isolation-level", "read_committed", "--max-messages", &count.to_string()]);
    for field in ["timestamp", "partition", "key"] {
        java.arg(format!("--formatter-property=print.{field}=true"));
    }
    let mut process = Process::spawn(java.args(flags));
    assert!(process.wait().success());
    let mut lines: Vec<_> = process.log().lines().map(str::to_owned).collect();
    lines.retain(|line| line.contains("\tPartition:"));
    assert_eq!(lines.len(), count);
    lines
}

fn identity(record: &Record) -> (i32, i64, String) {
    let timestamp = record.timestamp.to_millis().expect("a timestamp");
    (record.partition, timestamp, record.key.clone().expect("a key"))
}
