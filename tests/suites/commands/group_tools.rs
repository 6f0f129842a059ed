//! Our own tools and consumer groups, typed as Kafka's tutorials have it.

use std::{
    io::{BufRead, BufReader},
    process::{Child, Stdio},
};

use millrace_tests::{
    broker::{Broker, Options, binary, fresh_folder, millrace},
    cluster::{Cluster, eventually},
    cluster_admin::{STEADY, partitions_at},
    cluster_records::librdkafka,
    command::{CONSUME_TIMEOUT, done, done_saying, failed, run},
    kernel::{self, Signal},
    port::free_port,
    wire::Connection,
};
use rdkafka::{
    ClientConfig, Offset, TopicPartitionList,
    consumer::{BaseConsumer, CommitMode, Consumer},
};

/// A broker whose groups wait for nobody, with a topic of two partitions, "a" to "d" in the first
/// and "e" in the second.
fn start() -> Broker {
    let options = Options::default().with_shards(1).with("group.initial.rebalance.delay.ms", "0");
    let broker = Broker::start(options);
    done(&broker, &["topics", "create", "--topic", "line", "--partitions", "2"], "");
    for (partition, lines) in [("0", "a\nb\nc\nd\n"), ("1", "e\n")] {
        done(&broker, &["produce", "--topic", "line", "--partition", partition], lines);
    }
    broker
}

/// What a consumer of a group prints, in order of partitions.
fn consumed(broker: &Broker, group: &str, arguments: &[&str]) -> Vec<String> {
    let consume = ["consume", "--topic", "line", "--group", group, "--format", "%p%v\\n"];
    // On a busy machine it may say that it waits for the coordinator.
    let (printed, _) =
        done_saying(broker, &[&consume[..], arguments, &CONSUME_TIMEOUT].concat(), "");
    let mut lines: Vec<String> = printed.lines().map(str::to_owned).collect();
    lines.sort();
    lines
}

/// The rows of a table without its first line, each cell by itself.
fn table(printed: &str) -> Vec<Vec<&str>> {
    let rows = printed.lines().filter(|line| !line.is_empty()).skip(1);
    rows.map(|row| row.split_whitespace().collect()).collect()
}

/// Describes a group, also one without members, which is said.
fn described(broker: &Broker, group: &str, arguments: &[&str]) -> String {
    let describe = ["groups", "describe", "--group", group];
    done_saying(broker, &[&describe[..], arguments].concat(), "").0
}

#[test]
fn a_group_goes_on_behind_what_was_printed() {
    let broker = start();
    let all = ["0a", "0b", "0c", "0d", "1e"];
    assert_eq!(consumed(&broker, "g", &["--from-beginning", "--exit-at-end"]), all);
    assert!(consumed(&broker, "g", &["--from-beginning", "--exit-at-end"]).is_empty());
    done(&broker, &["produce", "--topic", "line", "--partition", "0"], "f\ng\nh\n");
    // One batch, of which the last two are not printed and not committed.
    assert_eq!(consumed(&broker, "g", &["--max-messages", "1"]), ["0f"]);
    assert_eq!(consumed(&broker, "g", &["--exit-at-end"]), ["0g", "0h"]);
    let without = ["consume", "--topic", "line", "--group", "g", "--offset", "0"];
    let bootstrap = broker.bootstrap();
    let complaint = failed(&[&without[..], &["--bootstrap-server", &bootstrap]].concat(), "");
    assert!(complaint.contains("--partition"), "{complaint}");
}

#[test]
fn offsets_and_lags_are_shown_and_moved() {
    let broker = start();
    consumed(&broker, "g", &["--from-beginning", "--exit-at-end"]);
    done(&broker, &["produce", "--topic", "line", "--partition", "1"], "f\ng\n");
    assert_eq!(done(&broker, &["groups", "list"], ""), "g\n");
    let rows = described(&broker, "g", &[]);
    let row =
        |partition, offset, end, lag| vec!["g", "line", partition, offset, end, lag, "-", "-", "-"];
    assert_eq!(table(&rows), [row("0", "4", "4", "0"), row("1", "1", "3", "2")], "{rows}");
    let ages = described(&broker, "g", &["--time-lag"]);
    let ages: Vec<i64> =
        table(&ages).iter().map(|row| row[6].parse().expect("an age in ms")).collect();
    assert!(ages[0] == 0 && (1..600_000).contains(&ages[1]), "{ages:?}");
    let json = described(&broker, "g", &["--json"]);
    let expected = "{\"topic\":\"line\",\"partition\":1,\"offset\":1,\"log_end_offset\":3,\
                    \"lag\":2,\"member\":null}";
    assert!(json.contains(expected) && json.contains("\"state\":\"Empty\""), "{json}");

    let cases: [(&[&str], [&str; 2]); 8] = [
        (&["--to-earliest"], ["0", "0"]),
        (&["--to-latest"], ["4", "3"]),
        (&["--to-current"], ["4", "1"]),
        (&["--to-offset", "2"], ["2", "2"]),
        (&["--shift-by", "-1"], ["3", "0"]),
        (&["--to-datetime", "2020-01-01T00:00:00.000"], ["0", "0"]),
        (&["--by-duration", "P99999D"], ["0", "0"]),
        (&["--by-duration", "PT0S"], ["4", "3"]),
    ];
    let reset = ["groups", "reset-offsets", "--group", "g", "--all-topics"];
    let (_, said) = done_saying(&broker, &[&reset[..], &["--to-earliest"]].concat(), "");
    assert!(said.contains("this is a dry run; add --execute"), "{said}");
    for (target, expected) in cases {
        let printed = done(&broker, &[&reset[..], &["--dry-run"], target].concat(), "");
        let offsets: Vec<&str> = table(&printed).iter().map(|row| row[3]).collect();
        assert_eq!(offsets, expected, "{target:?}");
    }
    assert_eq!(table(&described(&broker, "g", &[]))[0][3], "4", "nothing was changed");
    let chosen = ["groups", "reset-offsets", "--group", "g", "--topic", "line:0"];
    done(&broker, &[&chosen[..], &["--shift-by", "-2", "--execute"]].concat(), "");
    assert_eq!(consumed(&broker, "g", &["--exit-at-end"]), ["0c", "0d", "1f", "1g"]);
}

#[test]
fn a_reset_names_each_partition_that_misses_its_target() {
    let broker = start();
    let server = broker.bootstrap();
    let reset = |flags| outcome(&server, &format!("groups reset-offsets g --export {flags}"));
    let (code, printed, said) = reset("--topic line --to-offset 3");
    assert_eq!((code, printed.as_str()), (Some(0), "line,0,3 line,1,1"), "{said}");
    assert!(said.contains("line-1: offset 3 is outside the range 0 to 1; using 1"), "{said}");
    assert!(!said.contains("line-0"), "{said}");
    let (code, _, said) = reset("--topic line:1 --shift-by 1 --execute");
    assert!(code == Some(1) && said.contains("line-1 has no committed offset to shift"), "{said}");
    let (code, _, said) = reset("--topic line:0,7,8 --to-earliest --execute");
    assert!(code == Some(1) && said.contains("line-7: ") && said.contains("line-8: "), "{said}");
    assert_eq!(done(&broker, &["groups", "list"], ""), "");
}

#[test]
fn a_missing_group_hides_no_other_and_an_offset_beyond_the_end_is_named() {
    let broker = start();
    consumed(&broker, "g", &["--from-beginning", "--exit-at-end"]);
    let (bootstrap, mut offsets) = (broker.bootstrap(), TopicPartitionList::new());
    let mut config = ClientConfig::new();
    config.set("bootstrap.servers", &bootstrap).set("group.id", "g");
    let consumer: BaseConsumer = config.create().expect("valid settings");
    offsets.add_partition_offset("line", 1, Offset::Offset(9)).expect("a valid offset");
    consumer.commit(&offsets, CommitMode::Sync).expect("committed");
    let output =
        run(&["groups", "describe", "--group", "absent", "--group", "g", "-b", &bootstrap], "");
    let [printed, said] = [&output.stdout, &output.stderr].map(|it| String::from_utf8_lossy(it));
    assert_eq!((output.status.code(), table(&printed).len()), (Some(1), 2), "{output:?}");
    assert!(said.contains("GROUP_ID_NOT_FOUND") && said.contains("line-1 is beyond"), "{said}");
    assert!(!said.contains("line-0"), "{said}");
}

#[test]
fn a_time_before_1970_is_refused_in_words() {
    let reset = ["groups", "reset-offsets", "--group", "g", "--all-topics", "--to-datetime"];
    let complaint = failed(&[&reset[..], &["1960-01-01T00:00:00.000"]].concat(), "");
    assert!(complaint.contains("before 1970"), "{complaint}");
}

#[test]
fn offsets_are_saved_to_a_file_and_brought_back() {
    let broker = start();
    let reset = |arguments: &[&str]| {
        let command = ["kafka-consumer-groups", "--reset-offsets", "--export"];
        done_saying(&broker, &[&command[..], arguments].concat(), "").0
    };
    let saved = reset(&["--group", "g", "--topic", "line", "--to-offset", "3"]);
    assert_eq!(saved, "line,0,3\nline,1,1\n");
    let folder = fresh_folder("plan");
    let file = folder.path().join("offsets.csv");
    let file = file.to_str().expect("our own name");
    std::fs::write(file, &saved).expect("written");
    assert_eq!(reset(&["--group", "g", "--from-file", file, "--topic", "line:1"]), "line,1,1\n");
    assert_eq!(reset(&["--group", "g", "--from-file", file, "--execute"]), saved);
    assert_eq!(consumed(&broker, "g", &["--exit-at-end"]), ["0d"]);
    std::fs::write(file, "g,line,0,99\nother,line,0,1\n").expect("written");
    assert_eq!(reset(&["--all-groups", "--from-file", file]), "g,line,0,4\nother,line,0,1\n");
}

/// The groups of the file were skipped unless they existed, which none does after an import.
#[test]
fn a_file_of_offsets_brings_its_groups_to_a_new_cluster() {
    let (broker, folder) = (start(), fresh_folder("plan"));
    let file = folder.path().join("offsets.csv");
    let file = file.to_str().expect("our own name");
    let reset = ["groups", "reset-offsets", "--from-file", file, "--execute"];
    for (group, scope) in [("a", &["--all-groups"][..]), ("b", &[])] {
        let rows = format!("{group}1,line,0,3\n{group}1,line,1,1\n{group}2,line,0,2\n");
        std::fs::write(file, rows).expect("written");
        done_saying(&broker, &[&reset[..], scope].concat(), "");
        assert_eq!(consumed(&broker, &format!("{group}1"), &["--exit-at-end"]), ["0d"]);
        assert_eq!(consumed(&broker, &format!("{group}2"), &["--exit-at-end"]), ["0c", "0d"]);
    }
    let bootstrap = format!("--bootstrap-server={}", broker.bootstrap());
    std::fs::write(file, "c,line,0,1\nd,absent,0,1\n").expect("written");
    assert!(failed(&[&reset[..], &[&bootstrap]].concat(), "").contains("absent-0"));
    std::fs::write(file, "line,0,1\n").expect("written");
    assert!(failed(&[&reset[..], &[&bootstrap]].concat(), "").contains("a single --group"));
    assert_eq!(done(&broker, &["groups", "list"], ""), "a1\na2\nb1\nb2\n");
    let unscoped = run(&["groups", "reset-offsets", "--all-topics", "--to-latest", &bootstrap], "");
    assert!(String::from_utf8_lossy(&unscoped.stderr).contains("--group"), "{unscoped:?}");
}

/// A command's exit code, its sorted lines of output, and its standard error.
fn outcome(server: &str, line: &str) -> (Option<i32>, String, String) {
    let arguments: Vec<_> = line.split(' ').chain(["--bootstrap-server", server]).collect();
    let output = run(&arguments, "");
    let [printed, said] =
        [output.stdout, output.stderr].map(|it| String::from_utf8(it).expect("text"));
    let mut lines: Vec<_> = printed.lines().collect();
    lines.sort_unstable();
    (output.status.code(), lines.join(" "), said)
}

/// The consumer waited for the first partition's offset, printed nothing and failed.
#[test]
fn a_partition_without_a_leader_keeps_no_other_from_being_read() {
    let mut cluster = Cluster::start_steady(&[("group.initial.rebalance.delay.ms", "0")]);
    cluster.create_topic("t", &[&[3], &[1], &[2]], &[]);
    let server = cluster.node(1).address().to_string();
    for (partition, lines) in [("0", "a\n"), ("1", "b\nc\n"), ("2", "d\n")] {
        let produce = ["produce", "--topic=t", "--partition", partition];
        let output = run(&[&produce[..], &["--bootstrap-server", &server]].concat(), lines);
        assert!(output.status.success(), "{output:?}");
    }
    let saved = outcome(&server, "groups reset-offsets --group s --topic t --to-latest --execute");
    assert_eq!(saved.0, Some(0), "{saved:?}");
    assert!(cluster.node(3).stop(Signal::Terminate).success());
    cluster.agree("t-0 has no leader", |it| partitions_at(it, "t")[0].leader, |it| *it == -1);
    for (flags, expected) in [
        ("--topic t --from-beginning --max-messages 3", "b c d"),
        ("--topic t --from-beginning --max-messages 3 --group g", "b c d"),
        ("--include t.* --offset timestamp:0 --max-messages 3", "b c d"),
        ("--topic t --offset -1 --max-messages 2", "c d"),
    ] {
        let (code, printed, said) =
            outcome(&server, &format!("kafka-console-consumer {flags} --timeout-ms 120000"));
        assert_eq!((code, printed.as_str()), (Some(0), expected), "{flags}: {said}");
    }
    let to_end = "consume --topic t --from-beginning -e --consumer-property";
    let (code, printed, said) = outcome(&server, &format!("{to_end} default.api.timeout.ms=2000"));
    assert_eq!((code, printed.as_str()), (Some(1), "b c d"), "{said}");
    assert!(said.contains("t-0 currently has no leader") && said.ends_with("missing: t-0\n"));
    let export = "groups reset-offsets --group s --all-topics --to-current --export";
    assert_eq!(outcome(&server, export).1, "t,0,1 t,1,2 t,2,1");

    let mut command = millrace(binary());
    command.args(["consume", "--topic=t", "--from-beginning", "--max-messages=4"]);
    command.args(CONSUME_TIMEOUT).args(["--bootstrap-server", &server]).stdout(Stdio::piped());
    kernel::end_with_parent(&mut command);
    let mut reader = command.stderr(Stdio::null()).spawn().expect("the binary starts");
    let mut lines = BufReader::new(reader.stdout.take().expect("piped above")).lines();
    assert_eq!(lines.by_ref().take(3).count(), 3);
    cluster.node(3).start();
    assert_eq!(lines.next().expect("the partition is back").expect("text"), "a");
    assert!(reader.wait().expect("our own child").success());
}

#[test]
fn a_leader_that_clients_cannot_reach_hides_no_other_partitions_offsets() {
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &STEADY);
    let nowhere = format!("PLAINTEXT://127.0.0.1:{}", free_port());
    cluster.node(1).set("advertised.listeners", &nowhere);
    cluster.start_all();
    cluster.wait_for_brokers();
    let server = cluster.node(2).address().to_string();
    let mut link = Connection::open(cluster.node(2).address()).expect("it listens");
    link.create_topic("t", 3).expect("one partition on each broker");
    cluster.wait_for("t", "it has leaders", |it| it.leader > 0);
    let (code, printed, said) = outcome(&server, "offsets get --topic t --timeout-ms 2s");
    assert_eq!((code, printed.matches("t:").count()), (Some(1), 2), "{printed}: {said}");
    assert!(said.contains("skipping t-") && said.contains("address of broker 1"), "{said}");
}

#[test]
fn topics_that_match_are_read_each_to_its_own_end() {
    let broker = start();
    for topic in ["link", "online"] {
        done(&broker, &["produce", "--topic", topic], "x\n");
    }
    let read = ["consume", "--include", "lin.*|_.*", "--from-beginning", "--exit-at-end"];
    for (group, expected) in [(&["--group=g"][..], "abcdex"), (&["--group=g"], ""), (&[], "abcdex")]
    {
        let (printed, _) = done_saying(&broker, &[&read[..], group, &CONSUME_TIMEOUT].concat(), "");
        let mut lines: Vec<&str> = printed.lines().collect();
        lines.sort_unstable();
        assert_eq!(lines.concat(), expected, "{group:?}");
    }
}

#[test]
fn topics_that_match_are_found_when_they_are_made() {
    let broker = start();
    let readers = [&["--group=g"][..], &[]].map(|group| {
        let mut command = millrace(binary());
        command.args(["kafka-console-consumer", "--include", "lin.*", "--from-beginning"]);
        command.args(["--max-messages", "6", "--bootstrap-server", &broker.bootstrap()]);
        command.args(group).args(CONSUME_TIMEOUT).stdout(Stdio::piped()).stderr(Stdio::null());
        let mut reader = command.spawn().expect("the binary starts");
        let mut lines = BufReader::new(reader.stdout.take().expect("piped above")).lines();
        assert_eq!(lines.by_ref().take(RECORDS).count(), RECORDS);
        (reader, lines)
    });
    done(&broker, &["produce", "--topic", "link"], "late\n");
    for (mut reader, mut lines) in readers {
        assert_eq!(lines.next().expect("one more").expect("text"), "late");
        assert!(reader.wait().expect("our own child").success());
    }
}

/// Records of the topic that [`start`] makes.
const RECORDS: usize = 5;

/// A consumer of a group that has printed all of them, and goes on.
struct Running(Child);

impl Running {
    fn start(broker: &Broker, group: &str, settings: &[&str]) -> Self {
        let mut command = millrace(binary());
        command.args(["consume", "--topic", "line", "--from-beginning", "--group", group]);
        command.args(["--bootstrap-server", &broker.bootstrap()]).args(settings);
        kernel::end_with_parent(&mut command);
        let mut consumer = command.stdout(Stdio::piped()).spawn().expect("the binary starts");
        let printed = consumer.stdout.as_mut().expect("piped above");
        let lines = BufReader::new(printed).lines().take(RECORDS);
        let lines: Vec<String> = lines.collect::<Result<_, _>>().expect("text");
        assert_eq!(lines.len(), RECORDS, "it ended");
        Self(consumer)
    }

    fn stop(mut self) {
        let pid = self.0.id();
        assert!(kernel::signal(pid, Signal::Terminate), "it runs");
        assert!(self.0.wait().expect("our own child").success());
    }
}

#[test]
fn a_group_with_members_is_left_alone_until_they_are_gone() {
    let broker = start();
    let bootstrap = broker.bootstrap();
    let client = ["--consumer-property", "client.id=reader"];
    let lasting = ["--consumer-property", "group.instance.id=lasting"];
    let running = Running::start(&broker, "g", &[client, lasting].concat());
    let members = described(&broker, "g", &["--members", "--verbose"]);
    let rows = table(&members);
    let cells = [rows[0][2], rows[0][3], rows[0][4], rows[0][5], rows[0][6]];
    assert_eq!(cells, ["lasting", "/127.0.0.1", "reader", "2", "line(0,1)"], "{members}");
    let state = described(&broker, "g", &["--state"]);
    assert_eq!(table(&state)[0][3..], ["range", "Stable", "1"], "{state}");
    let refused: [&[&str]; 3] = [
        &["groups", "delete", "--group", "g"],
        &["groups", "reset-offsets", "--group", "g", "--all-topics", "--to-latest"],
        &["groups", "describe", "--group", "nobody"],
    ];
    for arguments in refused {
        let complaint = failed(&[arguments, &["--bootstrap-server", &bootstrap]].concat(), "");
        assert!(complaint.contains("members") || complaint.contains("nobody"), "{complaint}");
    }
    // A static member stays in its group until its session ends, or it is taken out.
    running.stop();
    let complaint = failed(&[refused[1], &["--bootstrap-server", &bootstrap]].concat(), "");
    assert!(complaint.contains("`millrace groups remove-members`"), "{complaint}");
    let remove = ["groups", "remove-members", "--group", "g", "--instance", "lasting"];
    assert_eq!(done(&broker, &remove, ""), "Removed lasting from group g.\n");
    let states = done(&broker, &["groups", "list", "--state"], "");
    assert_eq!(table(&states), [["g", "Empty"]]);
    // A signal is a clean end.
    assert!(consumed(&broker, "g", &["--exit-at-end"]).is_empty());
    let delete = ["groups", "delete-offsets", "--group", "g", "--topic", "line:0"];
    let deleted = done(&broker, &delete, "");
    assert!(deleted.ends_with("Successful\n"), "{deleted}");
    assert_eq!(table(&described(&broker, "g", &[])).len(), 1);
    done(&broker, &["groups", "delete", "--group", "g"], "");
    assert_eq!(done(&broker, &["groups", "list"], ""), "");
}

#[test]
fn members_that_are_stopped_make_way_at_once() {
    let broker = start();
    // The next member would time out if it had to wait for the end of this session.
    let session = ["--consumer-property", "session.timeout.ms=1800000"];
    Running::start(&broker, "g", &[session, ["--max-messages", "1000"]].concat()).stop();
    let states = done(&broker, &["groups", "list", "--state"], "");
    assert_eq!(table(&states), [["g", "Empty"]]);
    done(&broker, &["produce", "--topic", "line", "--partition", "1"], "f\n");
    assert_eq!(consumed(&broker, "g", &["--max-messages", "1"]), ["1f"]);
}

#[test]
fn offsets_settings_and_the_cluster_are_told_as_kafkas_tools_do() {
    let broker = start();
    let get = ["offsets", "get", "--topic-partitions", "line"];
    assert_eq!(done(&broker, &get, ""), "line:0:4\nline:1:1\n");
    let first = ["offsets", "get", "--topic", "li.*", "--partitions", "0", "--time", "-2"];
    assert_eq!(done(&broker, &first, ""), "line:0:0\n");

    let entity = ["--entity-type", "topics", "--entity-name", "line"];
    let change = ["--add-config", "retention.ms=5000,cleanup.policy=[compact,delete]"];
    let altered = done(&broker, &[&["configs", "alter"], &entity[..], &change].concat(), "");
    assert_eq!(altered, "Completed updating config for topic line.\n");
    let describe = ["configs", "describe", "--topic", "line"];
    let shown = done(&broker, &describe, "");
    assert!(shown.starts_with("Dynamic configs for topic line are:\n"), "{shown}");
    let line =
        "  retention.ms=5000 sensitive=false synonyms={DYNAMIC_TOPIC_CONFIG:retention.ms=5000";
    assert!(shown.contains(line) && shown.contains("cleanup.policy=compact,delete"), "{shown}");
    let back = ["configs", "alter", "--topic", "line", "--delete-config", "retention.ms"];
    done(&broker, &back, "");
    assert!(!done(&broker, &describe, "").contains("retention.ms"));
    let bootstrap = broker.bootstrap();
    let complaint = failed(&[&back[..], &["--bootstrap-server", &bootstrap]].concat(), "");
    assert!(complaint.contains("not set"), "{complaint}");

    let id = done(&broker, &["cluster", "id"], "");
    assert!(id.starts_with("Cluster ID: ") && id.len() > 20, "{id}");
    let nodes = done(&broker, &["cluster", "nodes"], "");
    let (host, port) = bootstrap.split_once(':').expect("an address");
    assert_eq!(table(&nodes), [["1", host, port, "-"]]);
    let features = done(&broker, &["cluster", "features"], "");
    assert!(features.starts_with("Feature: "), "{features}");
    let versions = done(&broker, &["cluster", "api-versions"], "");
    assert!(versions.contains("\tJoinGroup(11): 0 to 9 [usable: 9]"), "{versions}");
    let quorum = done(&broker, &["cluster", "quorum"], "");
    assert!(quorum.contains("\nLeaderId:               1\n"), "{quorum}");
    let quorum = done(&broker, &["cluster", "quorum", "--replication"], "");
    let rows = table(&quorum);
    assert_eq!((rows[0][0], rows[0][6]), ("1", "Leader"), "{quorum}");
}

#[test]
fn brokers_loggers_and_quotas_have_settings_too() {
    let broker = start();
    let set = |arguments: &[&str], expected: &str| {
        let printed = done(&broker, &[&["configs", "alter"], arguments].concat(), "");
        assert_eq!(printed, format!("Completed updating {expected}.\n"));
    };
    let shown =
        |arguments: &[&str]| done(&broker, &[&["configs", "describe"], arguments].concat(), "");
    let cleaner = ["--add-config", "log.cleaner.backoff.ms=2"];
    let default = "default config for brokers in the cluster";
    set(&[&["--broker-defaults"], &cleaner[..]].concat(), default);
    assert!(!shown(&["--broker", "1"]).contains("backoff"), "it is not the broker's own");
    let all = shown(&["--entity-type", "brokers"]);
    let expected = "Default configs for brokers in the cluster are:\n  log.cleaner.backoff.ms=2 ";
    assert!(all.contains(expected), "{all}");
    set(&["--broker-logger", "1", "--add-config", "root=WARN"], "config for broker-logger 1");
    assert!(shown(&["--broker-logger", "1"]).contains("\n  root=WARN "));

    let folder = fresh_folder("quotas");
    let file = folder.path().join("quotas.properties");
    std::fs::write(&file, "producer_byte_rate = 1000000\n").expect("written");
    let file = file.to_str().expect("our own name");
    set(&["--client", "c", "--add-config-file", file], "config for client c");
    let quotas = "Quota configs for client-id 'c' are producer_byte_rate=1000000.0\n";
    assert_eq!(shown(&["--entity-type", "clients"]), quotas);
    assert_eq!(shown(&["--user", "u", "--client", "c"]), "", "of another");
    set(&["--client", "c", "--delete-config", "producer_byte_rate"], "config for client c");
    assert_eq!(shown(&["--client", "c"]), "");
}

#[test]
fn disks_are_told_and_records_deleted() {
    let broker = start();
    let dirs = done(&broker, &["cluster", "log-dirs"], "");
    assert_eq!((table(&dirs)[0][0], table(&dirs)[0][5]), ("1", "online"), "{dirs}");
    let logs = done(&broker, &["cluster", "log-dirs", "--logs", "--topic", "line"], "");
    let logs = table(&logs);
    assert_eq!((logs.len(), logs[0][1], logs[0][2]), (2, "line", "0"), "{logs:?}");
    assert_ne!(logs[0][3], "0", "bytes");
    let json = done(&broker, &["cluster", "log-dirs", "--json"], "");
    let expected = format!("{{\"partition\":\"line-0\",\"size\":{},", logs[0][3]);
    assert!(json.contains(&expected), "{json}");

    let delete = ["topics", "delete-records", "--topic", "line:0", "--before-offset", "2"];
    assert_eq!(done(&broker, &delete, ""), "partition: line-0\tlow_watermark: 2\n");
    let first = ["offsets", "get", "--topic", "line", "--time", "earliest"];
    assert_eq!(done(&broker, &first, ""), "line:0:2\nline:1:0\n");
    let elect = ["topics", "elect-leaders", "--topic", "line", "--partition", "1"];
    let elected = done(&broker, &elect, "");
    assert_eq!(elected, "Valid replica already elected for partitions line-1\n");
    let all = ["topics", "elect-leaders", "--all-topic-partitions"];
    assert_eq!(done(&broker, &all, ""), "");
}

#[test]
fn describe_says_why_it_has_no_table() {
    let broker = start();
    let describe = |arguments: &[&str]| {
        let (printed, said) =
            done_saying(&broker, &[&["groups", "describe"], arguments].concat(), "");
        assert_eq!(printed, "", "{arguments:?}");
        said
    };
    assert!(describe(&["--all-groups"]).contains("there are no consumer groups"));
    assert_eq!(done(&broker, &["groups", "describe", "--all-groups", "--json"], ""), "[]\n");

    // The member leaves without having committed anything.
    let member: BaseConsumer =
        librdkafka(&broker.bootstrap()).set("group.id", "g").create().expect("a consumer");
    member.subscribe(&["line"]).expect("a subscription");
    let state = ["groups", "describe", "g", "--state", "-b", &broker.bootstrap()];
    let wait_for = |wanted: &str| {
        eventually(wanted, || {
            String::from_utf8_lossy(&run(&state, "").stdout).contains(wanted).then_some(())
        });
    };
    wait_for("Stable");
    drop(member);
    wait_for("Empty");
    assert!(
        describe(&["g"]).contains("group g has no committed offsets and no assigned partitions")
    );
    assert!(describe(&["g", "--members"]).contains("group g has no active members"));
}
