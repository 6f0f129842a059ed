//! Two clusters with the topic `orders`, and the commands between them.

use std::{process::Command, sync::Arc};

use millrace_net::client::{
    admin::{Admin, ConfigSource, End, MirrorState, NewTopic, Resource},
    config::{ClientConfig, IsolationLevel, ProducerConfig},
    group::{Committed, Partitions},
    producer::ProducerRecord,
    transaction::{TransactionConfig, TransactionalProducer},
};
use millrace_tests::{
    broker::{Broker, Options, binary, millrace, own_binary},
    cluster::eventually,
    command::run,
    mirror::Process,
};

pub(crate) const TOPIC: &str = "orders";

/// Small internal topics, which are created sooner.
pub(crate) const SETTINGS: [(&str, &str); 3] = [
    ("transaction.state.log.num.partitions", "1"),
    ("offsets.topic.num.partitions", "2"),
    ("group.initial.rebalance.delay.ms", "0"),
];

pub(crate) fn options() -> Options {
    SETTINGS.iter().fold(Options::default().with_shards(1), |all, it| all.with(it.0, it.1))
}

/// One cluster, by its address.
pub(crate) struct Side(pub String);

impl Side {
    pub(crate) fn admin(&self) -> Admin {
        Admin::connect(ClientConfig::new(&self.0)).expect("a broker responds")
    }

    /// What a command printed that succeeded.
    pub(crate) fn tool(&self, line: &str, input: &str) -> String {
        let output = run(&Vec::from_iter(line.split_whitespace().chain(["-b", &self.0])), input);
        assert!(output.status.success(), "{line}: {output:?}");
        String::from_utf8(output.stdout).expect("text")
    }

    pub(crate) fn create(&self, topic: &str, partitions: i32, settings: &[(&str, &str)]) {
        let configs = settings.iter().map(|it| (it.0.to_owned(), it.1.to_owned())).collect();
        let topic = NewTopic { partitions, configs, ..NewTopic::new(topic) };
        self.admin().create_topic(&topic, false).expect("a new topic");
    }

    /// Produces a record for each word.
    pub(crate) fn produce(&self, values: &str) {
        self.tool("produce --topic orders", &(values.replace(' ', "\n") + "\n"));
    }

    /// Produces a record for each word in a transaction, and leaves that open.
    pub(crate) fn begin(&self, id: &str, values: &str) -> TransactionalProducer {
        let mut transactions = TransactionConfig::new(id);
        transactions.set_if_known("transaction.timeout.ms", "600000").expect("a setting");
        let mut producer =
            TransactionalProducer::connect(ProducerConfig::new(&self.0), &transactions)
                .expect("the ID is initialized");
        producer.begin().expect("no transaction is open");
        for value in values.split(' ') {
            let (partition, value) = (Some(0), Some(value.as_bytes()));
            let record = ProducerRecord { topic: TOPIC, partition, value, ..Default::default() };
            producer.send(&record, None).expect("queued");
        }
        producer.flush();
        producer
    }

    pub(crate) fn end(&self, end: End) -> i64 {
        let key = (Arc::from(TOPIC), 0);
        self.admin().partition_ends(&Partitions::from([key.clone()]), end).expect("a leader")[&key]
    }

    /// The committed records of partition 0 with their offsets, once no transaction is open.
    pub(crate) fn records(&self) -> Vec<(i64, String)> {
        let (end, mut records) = (self.end(End::HighWatermark), Vec::new());
        eventually("the markers are written", || (self.end(End::Stable) >= end).then_some(()));
        let level = IsolationLevel::ReadCommitted;
        let read = self.admin().read_records((&TOPIC.into(), 0), 0..end, level, |_, it| {
            records.push((it.offset, String::from_utf8_lossy(it.value.unwrap_or_default()).into()));
            Ok(())
        });
        read.expect("a readable log");
        records
    }

    pub(crate) fn values(&self) -> String {
        Vec::from_iter(self.records().into_iter().map(|it| it.1)).join(" ")
    }

    pub(crate) fn commit(&self, group: &str, offset: i64) {
        let committed = Committed { offset, leader_epoch: 0, metadata: "note".to_owned() };
        let failed =
            self.admin().alter_group_offsets(group, &[((TOPIC.into(), 0), committed)].into());
        assert_eq!(failed, Ok([].into()));
    }

    pub(crate) fn committed(&self, group: &str) -> Committed {
        let mut offsets = self.admin().group_offsets(group).expect("a coordinator");
        offsets.remove(&(TOPIC.into(), 0)).expect("an offset")
    }

    pub(crate) fn offset(&self, group: &str) -> Option<i64> {
        let offsets = self.admin().group_offsets(group).expect("a coordinator");
        offsets.get(&(TOPIC.into(), 0)).map(|it| it.offset).filter(|it| *it >= 0)
    }

    /// A topic's setting, and whether it is the topic's own.
    pub(crate) fn setting(&self, topic: &str, name: &str) -> (String, bool) {
        let found = self.admin().describe_configs(&Resource::Topic(topic.into()), Some(&[name]));
        let entry = found.expect("a topic").remove(0);
        (entry.value.expect("a value"), entry.source == ConfigSource::DynamicTopicConfig)
    }

    pub(crate) fn state(&self) -> Option<MirrorState> {
        self.admin()
            .describe_mirrors()
            .expect("Millrace")
            .topics
            .get(TOPIC)
            .map(|it| it.mirror.state)
    }
}

pub(crate) struct Sides {
    pub old: Side,
    pub new: Side,
}

impl Sides {
    /// Two single nodes. The first has the records a, b and c.
    pub(crate) fn start() -> (Self, [Broker; 2]) {
        let brokers = [(); 2].map(|()| Broker::start(options()));
        (Self::between(brokers[0].bootstrap(), brokers[1].bootstrap()), brokers)
    }

    pub(crate) fn between(old: String, new: String) -> Self {
        let sides = Self { old: Side(old), new: Side(new) };
        sides.old.create(TOPIC, 1, &[]);
        sides.old.produce("a b c");
        sides
    }

    /// A command with this planted bug, or with none if it is empty.
    pub(crate) fn command(&self, line: &str, bug: &str) -> Command {
        let mut command = millrace(if bug.is_empty() { binary() } else { own_binary() });
        command.env("MILLRACE_PLANTED_BUG", bug);
        command.arg("mirror").args(line.split_whitespace());
        command.args(["--from", &self.old.0, "--to", &self.new.0]);
        command
    }

    pub(crate) fn spawn(&self, line: &str) -> Process {
        Process::spawn(&mut self.command(line, ""))
    }

    /// Starts a cut-over that waits behind its fence for a transaction with `value`.
    pub(crate) fn hold_cut_over(&self, value: &str) -> (Process, TransactionalProducer) {
        self.hold("cut-over --yes", &self.old, value)
    }

    /// Starts a command that fences `side`, and then waits for a transaction with `value`.
    pub(crate) fn hold(
        &self,
        line: &str,
        side: &Side,
        value: &str,
    ) -> (Process, TransactionalProducer) {
        // Step 1 waits only for the transactions that are open when it first looks.
        let (mut earlier, mut process) = (side.begin("gate", "aborted"), self.spawn(line));
        process.wait_for("waiting for open transactions");
        let open = side.begin("shop", value);
        earlier.abort().expect("aborted");
        process.wait_for("step 2 of");
        eventually("the topic is fenced", || {
            let is_fenced = process.log().contains("step 3 of 6")
                || line.starts_with("back") && side.state() == Some(MirrorState::Fenced);
            is_fenced.then_some(())
        });
        (process, open)
    }

    /// Runs a command up to `place`, and kills it there. This needs a debug binary.
    pub(crate) fn kill_at(&self, place: &str, line: &str) {
        let hold = format!("hold-at-{place}");
        Process::spawn(&mut self.command(line, &hold)).wait_for("held");
    }

    pub(crate) fn done(&self, line: &str) -> String {
        self.exits(0, line)
    }

    /// Both outputs of a command that ends with this exit code.
    pub(crate) fn exits(&self, code: i32, line: &str) -> String {
        let mut process = self.spawn(line);
        assert_eq!(process.wait().code(), Some(code), "{line}");
        process.log()
    }
}

#[track_caller]
pub(crate) fn assert_has(text: &str, parts: &[&str]) {
    for part in parts {
        assert!(text.contains(part), "'{part}' is missing from:\n{text}");
    }
}
