//! Transactions with our own client and tools. The producer's stories run with both versions of the
//! protocol, and the ignored test runs them against Apache Kafka.

use std::{sync::mpsc, time::Duration};

use millrace_bench::result::RunResult;
use millrace_net::{
    client::{
        admin::{Admin, NewTopic},
        config::{ClientConfig, ConsumerConfig, ProducerConfig},
        consumer::Consumer,
        group::{Committed, GroupMetadata, Offsets},
        producer::{Callback, ProducerRecord},
        transaction::{Status, TransactionConfig, TransactionalProducer},
    },
    wire::ErrorCode,
};
use millrace_tests::{
    broker::{Broker, Options, fresh_folder},
    cluster::{Cluster, eventually},
    command::{done, failed, run},
    kafka::{self, Kafka},
};

use crate::commands::shims::Day;

/// Small internal topics, which are created sooner.
const SETTINGS: [(&str, &str); 3] = [
    ("transaction.state.log.num.partitions", "3"),
    ("offsets.topic.num.partitions", "3"),
    ("group.initial.rebalance.delay.ms", "0"),
];

const POLL: Duration = Duration::from_millis(50);

fn start() -> Broker {
    let with = |options: Options, (name, value): &(&str, &str)| options.with(name, value);
    Broker::start(SETTINGS.iter().fold(Options::default().with_shards(1), with))
}

/// A topic of two partitions, with a transactional ID and a group of the same name.
struct Story {
    servers: String,
    name: String,
    max_protocol_version: i16,
}

impl Story {
    fn begin(servers: &str, name: &str, max_protocol_version: i16) -> Self {
        let name = format!("{name}-v{max_protocol_version}");
        let story = Self { servers: servers.to_owned(), name, max_protocol_version };
        let configs = vec![("max.message.bytes".to_owned(), "1000".to_owned())];
        let topic = NewTopic { partitions: 2, configs, ..NewTopic::new(&story.name) };
        story.admin().create_topic(&topic, false).expect("a new topic");
        story
    }

    fn admin(&self) -> Admin {
        Admin::connect(ClientConfig::new(&self.servers)).expect("a broker responds")
    }

    fn producer(&self) -> TransactionalProducer {
        let mut transactions = TransactionConfig::new(&self.name);
        transactions.max_protocol_version = self.max_protocol_version;
        TransactionalProducer::connect(ProducerConfig::new(&self.servers), &transactions)
            .expect("the ID is initialized")
    }

    fn record<'r>(&'r self, partition: i32, value: &'r str) -> ProducerRecord<'r> {
        let (partition, value) = (Some(partition), Some(value.as_bytes()));
        ProducerRecord { topic: &self.name, partition, value, ..ProducerRecord::default() }
    }

    /// Begins a transaction and writes `values` to the partitions in turn.
    fn write(&self, producer: &mut TransactionalProducer, values: &[&str]) {
        producer.begin().expect("no transaction is open");
        for (partition, value) in [0, 1].into_iter().cycle().zip(values) {
            producer.send(&self.record(partition, value), None).expect("queued");
        }
        producer.flush();
    }

    fn commit(&self, producer: &mut TransactionalProducer, values: &[&str]) {
        self.write(producer, values);
        producer.commit().expect("committed");
    }

    /// Waits until the coordinator has written all markers.
    fn await_markers(&self) {
        let mut admin = self.admin();
        eventually("the markers are written", || {
            let state = admin.describe_transaction(&self.name).expect("a known ID").state;
            (!state.starts_with("Prepare")).then_some(())
        });
    }

    /// The values that `consume --exit-at-end` prints, sorted.
    fn read(&self, level: &str) -> String {
        self.await_markers();
        let own = ["consume", "--topic", &self.name, "--bootstrap-server", &self.servers];
        let whole = ["--from-beginning", "--exit-at-end", "--isolation-level", level];
        let output = run(&[&own[..], &whole].concat(), "");
        assert!(output.status.success(), "{output:?}");
        let printed = String::from_utf8(output.stdout).expect("text");
        let mut values: Vec<&str> = printed.lines().collect();
        values.sort_unstable();
        values.join(" ")
    }

    fn member(&self) -> Consumer {
        let mut config = ConsumerConfig::new(&self.servers);
        config.set("group.id", &self.name).expect("a setting");
        config.set("isolation.level", "read_committed").expect("a setting");
        config.set("auto.offset.reset", "earliest").expect("a setting");
        config.set("enable.auto.commit", "false").expect("a setting");
        Consumer::connect(config).expect("a broker responds")
    }
}

fn commits_and_aborts(story: &Story, protocol_version: i16) {
    let mut producer = story.producer();
    assert_eq!(producer.protocol_version(), protocol_version);
    assert!(producer.send(&story.record(0, "outside"), None).is_err());
    story.commit(&mut producer, &["a", "b"]);
    story.commit(&mut producer, &[]);
    story.commit(&mut producer, &["c"]);
    let epoch = story.admin().describe_transaction(&story.name).expect("known").producer_epoch;
    assert_eq!(epoch, if protocol_version == 2 { 2 } else { 0 }, "version 2 raises it at each end");
    story.write(&mut producer, &["x", "y"]);
    assert_eq!(story.read("read_committed"), "a b c", "it stops at the open transaction");
    producer.abort().expect("aborted");
    assert_eq!(story.read("read_committed"), "a b c", "the log ends with an aborted transaction");
    story.commit(&mut producer, &["d", "e"]);
    assert_eq!(story.read("read_committed"), "a b c d e");
    assert_eq!(story.read("read_uncommitted"), "a b c d e x y");
}

fn a_rejected_record_needs_an_abort(story: &Story) {
    let mut producer = story.producer();
    story.write(&mut producer, &["x"]);
    let (tell, told) = mpsc::sync_channel(1);
    let callback: Callback = Box::new(move |result| tell.send(result).expect("the test waits"));
    producer.send(&story.record(0, &"large".repeat(400)), Some(callback)).expect("queued");
    let error = producer.commit().expect_err("a record is missing");
    assert_eq!((error.code(), producer.status()), (ErrorCode::MessageTooLarge, Status::MustAbort));
    assert!(told.recv().expect("called once").is_err());
    assert!(producer.commit().is_err() && producer.begin().is_err());
    producer.abort().expect("aborted");
    story.commit(&mut producer, &["a"]);
    assert_eq!(story.read("read_committed"), "a");
}

fn a_second_producer_fences_the_first(story: &Story) {
    let mut first = story.producer();
    story.write(&mut first, &["x", "y"]);
    let mut second = story.producer();
    let error = first.commit().expect_err("fenced");
    assert!(error.is_fenced(), "{error}");
    assert_eq!(first.status(), Status::Fatal);
    assert!(first.abort().is_err_and(|error| error.is_fenced()));
    story.commit(&mut second, &["a"]);
    let mut third = story.producer();
    second.begin().expect("it does not know yet");
    let sent = second.send(&story.record(0, "z"), None).and_then(|()| second.commit());
    assert!(sent.as_ref().is_err_and(|error| error.is_fenced()), "{sent:?}");
    assert!(second.abort().is_err_and(|error| error.is_fenced()));
    story.commit(&mut third, &["b"]);
    assert_eq!(story.read("read_committed"), "a b");
}

fn offsets_take_effect_with_the_commit(story: &Story) {
    let mut producer = story.producer();
    story.commit(&mut producer, &["a"]);
    let mut member = story.member();
    member.subscribe(&[&story.name]).expect("it has a group");
    eventually("the record is read", || member.poll(POLL).expect("polled").pop());
    let (read, former) = (member.consumed(), member.group_metadata().expect("a member"));
    let first = (story.name.as_str().into(), 0);
    let at = |offset| Offsets::from([(first.clone(), Committed::at(offset))]);
    producer.begin().expect("no transaction is open");
    producer.send_offsets(&read, &former).expect("sent");

    let mut next = story.member();
    next.assign(&[(&story.name, 0)]);
    assert_eq!(next.poll(POLL).expect("polled"), [], "an offset is pending");
    assert!(next.position(&story.name, 0).is_err());
    producer.commit().expect("committed");
    let position = eventually("the offset is stable", || next.position(&story.name, 0).ok());
    assert!(position > 0 && position == read[&first].offset, "{position} {read:?}");

    member.close().expect("it leaves");
    producer.begin().expect("no transaction is open");
    producer.send_offsets(&at(7), &GroupMetadata::new(&story.name)).expect("sent");
    let error = producer.send_offsets(&at(9), &former).expect_err("it is no member");
    assert_eq!(producer.status(), Status::MustAbort, "{error}");
    producer.abort().expect("aborted");
    let mut last = story.member();
    last.assign(&[(&story.name, 0)]);
    assert_eq!(eventually("the offset is stable", || last.position(&story.name, 0).ok()), position);
}

fn all_stories(servers: &str, max_protocol_version: i16, protocol_version: i16) {
    let story = |name| Story::begin(servers, name, max_protocol_version);
    commits_and_aborts(&story("commits"), protocol_version);
    a_rejected_record_needs_an_abort(&story("rejected"));
    a_second_producer_fences_the_first(&story("fenced"));
    offsets_take_effect_with_the_commit(&story("offsets"));
}

#[test]
fn the_producer_with_protocol_version_1() {
    all_stories(&start().bootstrap(), 1, 1);
}

#[test]
fn the_producer_with_protocol_version_2() {
    all_stories(&start().bootstrap(), 2, 2);
}

#[test]
#[ignore = "long: needs Java, and starts Apache Kafka twice"]
fn the_producer_and_the_commands_work_against_apache_kafka() {
    for version in [1, 2] {
        let settings = SETTINGS.map(|(name, value)| (name.to_owned(), value.to_owned())).into();
        let format = vec!["--feature".to_owned(), format!("transaction.version={version}")];
        let options = kafka::Options { settings, format, ..kafka::Options::default() };
        let kafka = Kafka::start(options).expect("Apache Kafka starts");
        let servers = kafka.address().to_string();
        all_stories(&servers, 2, version);
        let story = Story::begin(&servers, "operated", 2);
        if version == 2 {
            same_tables_as_kafkas_tool(&kafka, &story);
        }
        an_open_transaction_is_terminated(&story);
        a_hanging_transaction_is_aborted(&story);
    }
}

fn same_tables_as_kafkas_tool(kafka: &Kafka, story: &Story) {
    let of_partition = ["describe-producers", "--topic", "commits-v2", "--partition", "0"];
    for words in [&of_partition[..], &["describe", "--transactional-id", "unused"]] {
        let config = ProducerConfig::new(&story.servers);
        TransactionalProducer::connect(config, &TransactionConfig::new("unused")).expect("new");
        let arguments = [&["--bootstrap-server", story.servers.as_str()], words].concat();
        let class = "org.apache.kafka.tools.TransactionsCommand";
        let theirs = kafka.installation().tool(class, &arguments).expect("Kafka's tool runs");
        assert_eq!(shim(story, words), theirs);
    }
}

#[test]
fn a_transaction_survives_the_kill_of_its_coordinator() {
    let replicated = [("default.replication.factor", "3"), ("min.insync.replicas", "2")];
    let mut cluster = Cluster::start(&[SETTINGS.as_slice(), &replicated].concat());
    cluster.wait_for_brokers();
    let stories = [1, 2].map(|version| Story::begin(&cluster.bootstrap(), "moved", version));
    for story in stories {
        let mut producer = story.producer();
        story.commit(&mut producer, &["a", "b"]);
        cluster.wait_for_isr("__transaction_state", &[1, 2, 3]);
        cluster.wait_for_isr(&story.name, &[1, 2, 3]);
        story.write(&mut producer, &["c"]);
        let coordinator =
            story.admin().describe_transaction(&story.name).expect("known").coordinator;
        cluster.node(coordinator).kill();
        producer.send(&story.record(1, "d"), None).expect("queued");
        producer.commit().expect("committed by the next coordinator");
        story.write(&mut producer, &["x"]);
        producer.abort().expect("aborted");
        story.commit(&mut producer, &["e"]);
        assert_eq!(story.read("read_committed"), "a b c d e");
        cluster.node(coordinator).start();
    }
}

/// What `kafka-transactions.sh` prints.
fn shim(story: &Story, words: &[&str]) -> String {
    let script = ["kafka-transactions.sh", "--bootstrap-server", &story.servers];
    let output = run(&[&script, words].concat(), "");
    assert!(output.status.success(), "{words:?}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

/// The rows below a table's header, with the cells separated by one space.
fn rows(printed: &str) -> Vec<String> {
    let row = |line: &str| line.split_whitespace().collect::<Vec<_>>().join(" ");
    printed.lines().skip(1).map(row).collect()
}

fn json(story: &Story, words: &[&str]) -> String {
    let flags = ["--json", "--bootstrap-server", &story.servers];
    let output = run(&[&["transactions"], words, &flags].concat(), "");
    assert!(output.status.success(), "{words:?}: {output:?}");
    String::from_utf8(output.stdout).expect("text")
}

fn refusal(story: &Story, words: &[&str]) -> String {
    failed(&[&["transactions"], words, &["--bootstrap-server", &story.servers]].concat(), "")
}

fn an_open_transaction_is_terminated(story: &Story) {
    let (mut producer, name) = (story.producer(), story.name.as_str());
    story.write(&mut producer, &["x", "y"]);
    let open = story.admin().describe_transaction(name).expect("known");
    let id = open.producer_id;
    let listed = shim(story, &["list", "--transactional-id-pattern", "oper.*"]);
    let padded = format!("{:1$}", "ProducerId", id.to_string().len());
    let heading = format!("TransactionalId\tCoordinator\t{padded}\tTransactionState\t\n");
    assert!(listed.starts_with(&heading), "{listed}");
    assert_eq!(rows(&listed), [format!("{name} 1 {id} Ongoing")]);
    assert_eq!(json(story, &["list", "--state", "Ongoing", "--duration-filter", "900000"]), "[]\n");
    assert!(refusal(story, &["list", "--state", "Open"]).contains("not a transaction state"));
    let described = rows(&shim(story, &["describe", "--transactional-id", name])).concat();
    assert!(described.starts_with(&format!("1 {name} {id} 0 Ongoing 60000 ")), "{described}");
    assert!(described.ends_with(&format!(" {name}-0,{name}-1")), "{described}");
    let described = json(story, &["describe", "--transactional-id", name]);
    assert!(described.contains(&format!(r#""partitions":[{{"topic":"{name}","partition":0}},"#)));
    let partition = ["--topic", name, "--partition", "0"];
    let producers =
        rows(&shim(story, &[&["describe-producers"], &partition[..]].concat())).concat();
    assert!(producers.starts_with(&format!("{id} 0 -1 0 ")) && producers.ends_with(" 0"));

    assert_eq!(json(story, &["find-hanging", "--max-transaction-timeout", "0"]), "[]\n");
    let said = refusal(story, &[&["abort", "--start-offset", "0"], &partition[..]].concat());
    assert!(said.contains("not hanging") && said.contains("force-terminate"), "{said}");
    let said = refusal(story, &["force-terminate", "--transactional-id", "mistyped"]);
    assert!(said.contains("TRANSACTIONAL_ID_NOT_FOUND"), "{said}");
    assert_eq!(shim(story, &["forceTerminateTransaction", "--transactionalId", name]), "");
    assert!(producer.commit().is_err_and(|error| error.is_fenced()));
    story.commit(&mut story.producer(), &["a"]);
    assert_eq!(story.read("read_committed"), "a");
}

fn a_hanging_transaction_is_aborted(story: &Story) {
    let (mut producer, name) = (story.producer(), story.name.as_str());
    story.write(&mut producer, &["hanging"]);
    let id = story.admin().describe_transaction(name).expect("known").producer_id;
    drop(producer);
    // Without its log, the coordinator forgets the transaction.
    story.admin().delete_topics(&["__transaction_state"]).expect("deleted");
    let find = ["find-hanging", "--broker-id", "1", "--max-transaction-timeout", "0"];
    let found = eventually("it hangs", || rows(&shim(story, &find)).pop());
    assert!(found.starts_with(&format!("{name} 0 {id} ")), "{found}");
    assert_eq!(json(story, &["find-hanging"]), "[]\n", "it is not 15 minutes old");
    story.commit(&mut story.producer(), &["b"]);
    assert_eq!(story.read("read_committed"), "a", "the hanging transaction blocks the partition");

    let partition = ["--topic", name, "--partition", "0"];
    let said = refusal(story, &[&["abort", "--start-offset", "999"], &partition[..]].concat());
    assert!(said.contains("no open transaction"), "{said}");
    let offset = found.split(' ').nth(5).expect("the column StartOffset");
    assert_eq!(shim(story, &[&["abort", "--start-offset", offset], &partition[..]].concat()), "");
    assert_eq!(json(story, &find), "[]\n");
    assert_eq!(story.read("read_committed"), "a b");
}

#[test]
fn an_operator_ends_open_and_hanging_transactions() {
    let broker = start();
    let story = Story::begin(&broker.bootstrap(), "operated", 2);
    an_open_transaction_is_terminated(&story);
    a_hanging_transaction_is_aborted(&story);
}

#[test]
fn kafkas_scripts_write_and_read_transactions() {
    let day = Day::begin();
    let story = Story::begin(&day.broker.bootstrap(), "perf", 2);
    // The perf test takes over this ID, which aborts the open transaction.
    story.write(&mut story.producer(), &["x", "y"]);
    let load = ["--topic", &story.name, "--num-records", "3", "--throughput", "-1"];
    let flags = ["--transactional-id", &story.name, "--transaction-duration-ms", "1"];
    let arguments = [&load[..], &flags, &["--payload-monotonic"]].concat();
    let sent = day.done("kafka-producer-perf-test.sh", &arguments, "");
    assert!(sent.starts_with("3 records sent, ") && sent.lines().count() == 1, "{sent}");
    let read = day.read(&story.name, "3", &["--isolation-level", "read_committed"]);
    let mut values: Vec<&str> = read.lines().collect();
    values.sort_unstable();
    assert_eq!(values, ["0", "1", "2"]);
    assert!(day.done("kafka-transactions.sh", &["list"], "").contains(&story.name));
}

#[test]
fn the_benchmark_reports_commits() {
    let broker = start();
    let load = ["bench", "load", "--mode=both", "--partitions=1", "--records=10"];
    let report = done(&broker, &[&load[..], &["--transaction-records=4"]].concat(), "");
    assert!(report.contains("\ncommits     3 in ") && report.contains("\ncommit      p50 "));

    let (out, servers) = (fresh_folder("transactions"), broker.bootstrap());
    let own = ["--out", out.path().to_str().expect("our own name"), "--bootstrap-server", &servers];
    let scenario =
        [&["bench", "run", "transactions", "--warmup=0", "--duration=1"], &own[..]].concat();
    let output = run(&scenario, "");
    assert!(output.status.success(), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stdout).contains(" commits/s"), "{output:?}");
    let text = std::fs::read_to_string(out.path().join("result.json")).expect("a result");
    let target = RunResult::from_json(&text).expect("a result").targets.remove(0);
    let commits = target.commit_latency_us.expect("there were commits").count;
    assert!(commits > 0 && commits == target.delivery.acknowledged, "one record each");
    assert_eq!(target.commits_per_s, Some(target.throughput_records_per_s));
    assert_eq!((target.delivery.lost, target.delivery.duplicated), (0, 0));
    let said = failed(&[&scenario[..], &["--driver=java"]].concat(), "");
    assert!(said.contains("only the native driver sends transactions"), "{said}");
}
