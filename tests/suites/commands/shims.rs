//! Scripts that call Kafka's tools go on working: a day of somebody who knows no others.

use std::{
    collections::BTreeSet,
    fs,
    os::unix::fs::{PermissionsExt, symlink},
    path::Path,
    process::Output,
};

use millrace_tests::{
    broker::{Broker, Options, binary, fresh_folder, millrace},
    command::{CONSUME_TIMEOUT, failed, finish, run},
};
use tempfile::TempDir;

/// A folder with the scripts, and a broker to call with them.
pub(crate) struct Day {
    pub(crate) broker: Broker,
    scripts: TempDir,
}

impl Day {
    pub(crate) fn begin() -> Self {
        let scripts = fresh_folder("shims");
        let installed = install(scripts.path(), &[]);
        assert!(installed.status.success(), "{installed:?}");
        let options =
            Options::default().with_shards(1).with("group.initial.rebalance.delay.ms", "0");
        Self { broker: Broker::start(options), scripts }
    }

    /// Runs a script with the address of the broker, as `sh` does.
    pub(crate) fn call(&self, script: &str, arguments: &[&str], input: &str) -> Output {
        let mut command = millrace(Path::new("sh"));
        command.arg(self.scripts.path().join(script)).args(arguments);
        command.args(["--bootstrap-server", &self.broker.bootstrap()]);
        finish(command, input)
    }

    /// Writes a file and returns its path.
    pub(crate) fn file(&self, name: &str, text: &str) -> String {
        let path = self.scripts.path().join(name);
        fs::write(&path, text).expect("written");
        path.display().to_string()
    }

    /// The first records of a topic, as the console consumer prints them.
    pub(crate) fn read(&self, topic: &str, count: &str, arguments: &[&str]) -> String {
        let read = ["--topic", topic, "--from-beginning", "--max-messages", count];
        self.done(
            "kafka-console-consumer.sh",
            &[&read[..], arguments, &CONSUME_TIMEOUT].concat(),
            "",
        )
    }

    /// What a script prints that does as it is told.
    pub(crate) fn done(&self, script: &str, arguments: &[&str], input: &str) -> String {
        let output = self.call(script, arguments, input);
        let said = String::from_utf8_lossy(&output.stderr);
        assert!(output.status.success(), "{script} {arguments:?}: {said}");
        String::from_utf8(output.stdout).expect("text")
    }
}

fn install(dir: &Path, arguments: &[&str]) -> Output {
    let dir = dir.to_str().expect("our own name");
    run(&[&["shims", "install", dir], arguments].concat(), "")
}

/// The rows of a table without its first line, each cell by itself.
fn table(printed: &str) -> Vec<Vec<&str>> {
    let rows = printed.lines().filter(|line| !line.is_empty()).skip(1);
    rows.map(|row| row.split_whitespace().collect()).collect()
}

#[test]
fn a_topic_lives_from_its_creation_to_its_end() {
    let day = Day::begin();
    let topic = ["--topic", "orders"];
    let create = [&["--create", "--partitions", "2"], &topic[..]].concat();
    assert_eq!(day.done("kafka-topics.sh", &create, ""), "Created topic orders.\n");
    assert_eq!(day.done("kafka-topics", &["--list"], ""), "orders\n");
    day.done("kafka-topics.sh", &[&["--alter", "--partitions", "3"], &topic[..]].concat(), "");
    let described = day.done("kafka-topics.sh", &[&["--describe"], &topic[..]].concat(), "");
    let row = "\tTopic: orders\tPartition: 2\tLeader: 1\tReplicas: 1\tIsr: 1";
    assert!(described.contains("\tPartitionCount: 3\t") && described.contains(row), "{described}");

    let entity = ["--entity-type", "topics", "--entity-name", "orders"];
    let alter = [&["--alter", "--add-config", "retention.ms=5000"], &entity[..]].concat();
    let altered = day.done("kafka-configs.sh", &alter, "");
    assert_eq!(altered, "Completed updating config for topic orders.\n");
    let settings = day.done("kafka-configs.sh", &[&["--describe"], &entity[..]].concat(), "");
    assert!(settings.contains("\n  retention.ms=5000 sensitive=false "), "{settings}");

    let again = day.call("kafka-topics.sh", &create, "");
    let said = String::from_utf8_lossy(&again.stderr);
    assert_eq!(again.status.code(), Some(1));
    assert!(said.contains("already exists") && said.lines().count() == 1, "{said}");
    day.done("kafka-topics.sh", &["--delete", "--topic", "ord.*"], "");
    assert_eq!(day.done("kafka-topics.sh", &["--list"], ""), "");
}

#[test]
fn records_are_written_read_and_read_again() {
    let day = Day::begin();
    day.done("kafka-topics.sh", &["--create", "--topic", "t"], "");
    let keys = ["--topic", "t", "--property", "parse.key=true", "--property", "key.separator=:"];
    day.done("kafka-console-producer.sh", &keys, "a:1\nb:2\nc:3\nd:4\n");
    let read = ["--topic", "t", "--group", "g", "--timeout-ms", "120000", "--max-messages"];
    let shown = ["3", "--from-beginning", "--property", "print.key=true"];
    let output = day.call("kafka-console-consumer.sh", &[&read[..], &shown].concat(), "");
    assert_eq!(String::from_utf8_lossy(&output.stdout), "a\t1\nb\t2\nc\t3\n");
    let said = String::from_utf8_lossy(&output.stderr);
    assert!(said.contains("Processed a total of 3 messages"), "{said}");

    let group = ["--group", "g"];
    let describe = [&["--describe"], &group[..]].concat();
    let described = day.done("kafka-consumer-groups.sh", &describe, "");
    assert_eq!(table(&described)[0][..6], ["g", "t", "0", "3", "4", "1"], "{described}");
    let reset = ["--reset-offsets", "--topic", "t", "--shift-by", "-2", "--execute"];
    let reset = day.done("kafka-consumer-groups.sh", &[&reset[..], &group].concat(), "");
    assert_eq!(table(&reset), [["g", "t", "0", "1"]]);
    let next = day.done("kafka-console-consumer.sh", &[&read[..], &["1"]].concat(), "");
    assert_eq!(next, "2\n");
    let groups = day.done("kafka-groups.sh", &["--list"], "");
    assert_eq!(table(&groups), [["g", "Classic", "consumer"]]);
    day.done("kafka-consumer-groups.sh", &[&["--delete"], &group[..]].concat(), "");
    assert_eq!(day.done("kafka-consumer-groups.sh", &["--list"], ""), "");

    let file = day.scripts.path().join("offsets.json");
    let offsets = "{\"partitions\":[{\"topic\":\"t\",\"partition\":0,\"offset\":3}],\"version\":1}";
    fs::write(&file, offsets).expect("written");
    let delete = ["--offset-json-file", file.to_str().expect("our own name")];
    day.done("kafka-delete-records.sh", &delete, "");
    for (time, offset) in [("-2", 3), ("latest", 4)] {
        let printed = day.done("kafka-get-offsets.sh", &["--topic", "t", "--time", time], "");
        assert_eq!(printed, format!("t:0:{offset}\n"));
    }
}

#[test]
fn loads_and_the_cluster_are_looked_at() {
    let day = Day::begin();
    let load = ["--topic", "load", "--num-records", "1000"];
    let send = ["--record-size", "100", "--throughput", "-1", "--producer-props", "acks=1"];
    let quiet = ["--reporting-interval", "3600000"];
    let sent = day.done("kafka-producer-perf-test.sh", &[&load[..], &send, &quiet].concat(), "");
    assert!(sent.starts_with("1000 records sent, ") && sent.lines().count() == 1, "{sent}");
    let patient = ["--hide-header", "--timeout", "120000"];
    let read = day.done("kafka-consumer-perf-test.sh", &[&load[..], &patient].concat(), "");
    assert_eq!(read.split(", ").nth(4), Some("1000"), "{read}");
    let dirs = day.done("kafka-log-dirs.sh", &["--describe", "--topic-list", "load"], "");
    let json = dirs.lines().nth(2).expect("behind two lines of words");
    assert!(json.starts_with("{\"version\":1,") && json.contains("\"load-0\""), "{dirs}");
    let versions = day.done("kafka-broker-api-versions.sh", &[], "");
    assert!(versions.contains("\tProduce(0): 0 to 13 [usable: 13]"), "{versions}");
    let quorum = day.done("kafka-metadata-quorum.sh", &["describe", "--status"], "");
    assert!(quorum.contains("LeaderId:               1\n"), "{quorum}");
    let id = day.done("kafka-cluster.sh", &["cluster-id"], "");
    assert!(id.starts_with("Cluster ID: "), "{id}");
    let elect = ["--election-type", "preferred", "--all-topic-partitions"];
    assert_eq!(day.done("kafka-leader-election.sh", &elect, ""), "");
}

#[test]
fn loads_send_the_values_that_they_are_given() {
    let day = Day::begin();
    let send = |topic: &str, values: &[&str]| {
        let load = ["--topic", topic, "--num-records", "64", "--print-metrics"];
        let sent = day.done("kafka-producer-perf-test.sh", &[&load[..], values].concat(), "");
        let total = sent.lines().find(|line| line.contains(":record-send-total:"));
        assert!(total.is_some_and(|line| line.ends_with(" : 64.000")), "{sent}");
        day.read(topic, "64", &[])
    };
    assert!(send("counted", &["--payload-monotonic"]).starts_with("0\n1\n2\n"));
    let (lines, bars) = (day.file("lines", "a\nbb\n"), day.file("bars", "a|bb"));
    for read in [
        send("lines", &["--payload-file", &lines]),
        send("bars", &["--payload-file", &bars, "--payload-delimiter", r"\|"]),
    ] {
        assert_eq!(read.lines().collect::<BTreeSet<_>>(), ["a", "bb"].into());
    }
}

#[test]
fn the_producers_perf_test_takes_a_warm_up_keys_a_seed_and_a_level() {
    let day = Day::begin();
    let send = |topic: &str, more: &str| {
        let flags =
            format!("--topic {topic} --num-records 300 --record-size 1000 --throughput -1 {more}");
        day.done("kafka-producer-perf-test.sh", &flags.split(' ').collect::<Vec<_>>(), "")
    };
    let printed = send("warm", "--warmup-records 100");
    let lines: Vec<&str> = printed.lines().collect();
    assert!(lines[0].starts_with("Warmup first 100 records."), "{printed}");
    assert!(lines[lines.len() - 2].starts_with("300 records sent, "), "{printed}");
    assert!(lines[lines.len() - 1].starts_with("200 steady state records sent, "), "{printed}");

    let keyed = |topic: &str, seed: u8| {
        send(
            topic,
            &format!("--key-distribution random --record-key-range 10 --random-seed {seed}"),
        );
        day.read(topic, "300", &["--property", "print.key=true"])
    };
    let [one, again, other] = [("a", 7), ("b", 7), ("c", 8)].map(|it| keyed(it.0, it.1));
    assert!(one == again && one != other);
    let keys: BTreeSet<_> =
        one.lines().filter_map(|it| it.split('\t').next()?.parse().ok()).collect();
    assert_eq!(keys, (0..10).collect::<BTreeSet<u8>>());

    let stored = |topic: &str, level: i8| {
        let settings =
            format!("compression.type=zstd compression.zstd.level={level} linger.ms=9000");
        send(topic, &format!("--producer-props {settings}"));
        let dirs = day.done("kafka-log-dirs.sh", &["--describe", "--topic-list", topic], "");
        let size = dirs.split("\"size\":").nth(1).and_then(|it| it.split(',').next());
        size.and_then(|it| it.parse::<f64>().ok()).expect(&dirs) / 300_000.0
    };
    // Kafka 4.4's tool stores 0.61. A negative level does no entropy coding, which letters need.
    let (usual, fastest) = (stored("usual", 5), stored("fastest", -5));
    assert!((0.58..0.64).contains(&usual) && fastest > 0.9, "{usual} {fastest}");
}

#[test]
fn the_latency_of_round_trips_is_printed_for_both_forms_of_arguments() {
    let day = Day::begin();
    let flags = "--topic t --num-records 5 --producer-acks 1 --record-size 9 --record-key-size 3 \
                 --num-headers 2 --record-header-key-size 4 --record-header-size -1";
    let named = day.done("kafka-e2e-latency.sh", &flags.split(' ').collect::<Vec<_>>(), "");
    assert!(named.starts_with("Topic \"t\" does not exist."), "{named}");
    let output =
        run(&["kafka-e2e-latency.sh", &day.broker.bootstrap(), "t", "20", "all", "100"], "");
    let printed = String::from_utf8_lossy(&output.stdout);
    let starts: Vec<_> = printed.lines().filter_map(|it| it.split([':', '\t']).next()).collect();
    assert_eq!(starts, ["0", "Avg latency", "Percentiles"], "{output:?}");
    assert_eq!(day.done("kafka-get-offsets.sh", &["--topic", "t"], ""), "t:0:25\n");
    assert!(failed(&["kafka-e2e-latency.sh", "t", "20"], "").contains("HOST:PORT TOPIC RECORDS"));
}

#[test]
fn a_load_goes_on_where_its_group_is() {
    let day = Day::begin();
    let read = |arguments: &[&str]| {
        let load = ["--topic", "t", "--hide-header", "--print-metrics"];
        let output = day.call("kafka-consumer-perf-test.sh", &[&load[..], arguments].concat(), "");
        let printed = String::from_utf8_lossy(&output.stdout);
        assert!(printed.contains(":records-consumed-total:"), "{output:?}");
        printed.split(", ").nth(4).expect("the number of records").to_owned()
    };
    for (lines, count) in [("a\nb\nc\n", "3"), ("d\n", "1")] {
        day.done("kafka-console-producer.sh", &["--topic", "t"], lines);
        assert_eq!(read(&["--group", "g", "--num-records", count, "--timeout", "120000"]), count);
    }
    let described = day.done("kafka-consumer-groups.sh", &["--describe", "--group", "g"], "");
    assert_eq!(table(&described)[0][3], "4", "{described}");
    assert_eq!(read(&["--from-latest", "--timeout", "300"]), "0");
}

#[test]
fn readers_and_formatters_are_set_up_as_in_kafka() {
    let day = Day::begin();
    let reader = day.file("reader", "parse.key=true\nkey.separator=:\n");
    day.done("kafka-console-producer.sh", &["--topic", "t", "--reader-config", &reader], "k:v\n");
    let formatter = day.file("formatter", "print.key=true\nkey.separator=-\n");
    let shown = ["--formatter-config", &formatter, "--property", "key.separator=+"];
    assert_eq!(day.read("t", "1", &shown), "k+v\n");

    let reset = ["--reset-offsets", "--group", "g", "--topic", "t", "--to-latest", "--execute"];
    day.done("kafka-consumer-groups.sh", &reset, "");
    day.done("kafka-consumer-groups.sh", &["--delete", "--group", "g"], "");
    let class = "org.apache.kafka.tools.consumer.OffsetsMessageFormatter";
    let commits = day.read("__consumer_offsets", "2", &["--formatter", class]);
    let key = r#"{"key":{"type":1,"data":{"group":"g","topic":"t","partition":0}},"value":"#;
    let values: Vec<&str> = commits.lines().filter_map(|line| line.strip_prefix(key)).collect();
    assert!(values[0].contains(r#""data":{"offset":1,"leaderEpoch":-1,"#), "{commits}");
    assert_eq!(values[1], "null}");
}

#[test]
fn what_cannot_be_obeyed_is_one_line_with_advice() {
    let complaint = failed(&["kafka-consumer-perf-test.sh", "--include", "a.*"], "");
    assert!(complaint.contains("--include is not supported: use --topic"), "{complaint}");
    let complaint = failed(&["kafka-server-start", "-loggc", "server.properties"], "");
    assert!(complaint.contains("-loggc is not supported: omit it"), "{complaint}");
    let version = run(&["kafka-topics", "--version"], "").stdout;
    assert!(version.starts_with(b"4.2"), "scripts ask for Kafka's");
}

#[test]
fn scripts_of_others_are_left_alone_unless_told_otherwise() {
    let folder = fresh_folder("not-ours");
    let (scripts, theirs) = (folder.path().join("bin"), folder.path().join("theirs.sh"));
    fs::create_dir(&scripts).expect("our own folder");
    fs::write(&theirs, "#!/bin/bash\nexec java\n").expect("written");
    let link = scripts.join("kafka-topics.sh");
    symlink(&theirs, &link).expect("our own folder");
    let refused = install(&scripts, &[]);
    let said = String::from_utf8_lossy(&refused.stderr);
    assert_eq!(refused.status.code(), Some(1));
    assert!(
        said.contains("kafka-topics.sh exists and was not written by") && said.contains("--force"),
        "{said}"
    );
    assert_eq!(fs::read_dir(&scripts).expect("there").count(), 1, "all or none");

    assert!(install(&scripts, &["--force"]).status.success());
    assert_eq!(fs::read_to_string(&theirs).expect("there"), "#!/bin/bash\nexec java\n");
    let written = fs::read_to_string(&link).expect("there");
    let program = binary().canonicalize().expect("it was run");
    assert!(written.contains(program.to_str().expect("our own name")), "{written}");
    let mode = fs::metadata(&link).expect("there").permissions().mode();
    assert_eq!(mode & 0o111, 0o111, "it can be run");
    assert!(install(&scripts, &[]).status.success(), "our own are replaced");
}

#[test]
fn scripts_name_their_program_by_an_absolute_path() {
    let folder = fresh_folder("program");
    let top = folder.path().canonicalize().expect("our own folder");
    fs::create_dir(top.join("opt")).expect("our own folder");
    symlink(binary(), top.join("opt/broker")).expect("our own folder");
    for program in ["./opt/broker", "opt/broker", "broker"] {
        let mut command = millrace(binary());
        command.args(["shims", "install", "bin", "--program", program]);
        command.current_dir(&top).env("PATH", top.join("opt"));
        assert!(finish(command, "").status.success());
        let script = fs::read_to_string(top.join("bin/kafka-topics.sh")).expect("written");
        assert!(script.contains(&format!("exec {}/opt/broker ", top.display())), "{script}");
    }
}
