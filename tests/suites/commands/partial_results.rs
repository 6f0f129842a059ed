//! A command that reaches only a part of the cluster prints that part, names the rest, and fails.

use std::{
    fs::{self, File},
    io::{BufRead, BufReader},
    process::Stdio,
    thread,
    time::Duration,
};

use millrace_net::client::{
    config::ProducerConfig,
    producer::ProducerRecord,
    transaction::{TransactionConfig, TransactionalProducer},
};
use millrace_tests::{
    broker::{Broker, Options, binary, fresh_folder, millrace},
    cluster::{Cluster, eventually},
    cluster_admin::partitions_at,
    command::{done, done_saying, run},
    kernel::{self, Signal},
};

/// Each of three nodes has the only replica of one partition of the coordinators' topics.
const SINGLE_COORDINATORS: [(&str, &str); 6] = [
    ("offsets.topic.num.partitions", "3"),
    ("offsets.topic.replication.factor", "1"),
    ("transaction.state.log.num.partitions", "3"),
    ("transaction.state.log.replication.factor", "1"),
    ("transaction.state.log.min.isr", "1"),
    ("group.initial.rebalance.delay.ms", "0"),
];

/// How long the commands wait for what is missing.
const BRIEFLY: &str = "--timeout-ms 3s";
const CONSUME_BRIEFLY: &str = "--timeout-ms 200 --consumer-property default.api.timeout.ms=5000";

/// A command's exit code, standard output and standard error.
#[derive(Debug)]
pub(super) struct Ended {
    pub(super) code: Option<i32>,
    pub(super) printed: String,
    pub(super) said: String,
}

pub(super) fn ended(server: &str, line: &str) -> Ended {
    let arguments = Vec::from_iter(line.split(' ').chain(["--bootstrap-server", server]));
    let output = run(&arguments, "");
    let [printed, said] =
        [output.stdout, output.stderr].map(|it| String::from_utf8(it).expect("text"));
    Ended { code: output.status.code(), printed, said }
}

/// A command line, its exit code, parts of its output, and a part of its standard error.
type Case<'a> = (String, i32, &'a [&'a str], &'a str);

/// Runs the cases at once, because each waits for its timeout.
fn check(server: &str, cases: &[Case<'_>]) {
    let problem = |(line, code, printed, said): &Case<'_>| {
        eventually("a healthy node responds in time", || {
            let it = ended(server, line);
            let is_right = it.code == Some(*code)
                && printed.iter().all(|part| it.printed.contains(part))
                && it.said.contains(said);
            let is_late = it.said.contains("timed out") || it.said.contains("were not read");
            (is_right || !is_late).then(|| (!is_right).then(|| format!("{line}: {it:?}")))
        })
    };
    let problems: Vec<_> = thread::scope(|scope| {
        let running = Vec::from_iter(cases.iter().map(|case| scope.spawn(|| problem(case))));
        running.into_iter().filter_map(|it| it.join().expect("the case ends")).collect()
    });
    assert!(problems.is_empty(), "{problems:#?}");
}

/// A new group with offsets in all partitions of `t`, which `node` coordinates.
fn group_at(cluster: &mut Cluster, node: i32) -> String {
    let (server, mut admin) = (cluster.bootstrap(), cluster.admin());
    let mut names = (0..20).map(|number| format!("at{node}-{number}"));
    let is_there = |name: &String| {
        let line = format!("groups reset-offsets {name} t --to-earliest --execute");
        assert_eq!(ended(&server, &line).code, Some(0));
        admin.describe_group(name).expect("it exists").coordinator.node_id == node
    };
    names.find(is_there).expect("each node coordinates some groups")
}

/// A producer with an open transaction at offset 0 of `open-0`, which node 3 coordinates.
fn open_transaction(cluster: &mut Cluster) -> TransactionalProducer {
    let (server, mut admin) = (cluster.bootstrap(), cluster.admin());
    let producer = (0..20).find_map(|number| {
        let id = format!("id{number}");
        let mut config = TransactionConfig::new(&id);
        config.transaction_timeout_ms = 900_000;
        let producer = TransactionalProducer::connect(ProducerConfig::new(&server), &config);
        let producer = producer.expect("the ID is initialized");
        (admin.describe_transaction(&id).expect("known").coordinator == 3).then_some(producer)
    });
    let mut producer = producer.expect("each node coordinates some IDs");
    producer.begin().expect("no transaction is open");
    let record = ProducerRecord { topic: "open", value: Some(b"x"), ..ProducerRecord::default() };
    producer.send(&record, None).expect("queued");
    producer.flush();
    producer
}

fn partitions_without_a_leader_are_named(server: &str, near: &str) {
    let others: &[&str] = &["t:1:1\nt:2:1\n"];
    let consume = format!("--topic t --from-beginning {CONSUME_BRIEFLY}");
    let describe = format!("--group {near} {BRIEFLY}");
    let lag = format!("missing: the lag of group {near} in t-0\n");
    check(
        server,
        &[
            (format!("offsets get t {BRIEFLY}"), 1, others, "missing: t-0\n"),
            (format!("offsets get t --json {BRIEFLY}"), 1, &["\"partition\":2"], "missing: t-0\n"),
            ("offsets get --topic open,absent".into(), 1, &["open:0:1"], "missing: topic absent"),
            (format!("consume {consume}"), 1, &["b\n", "c\n"], "missing: t-0\n"),
            (format!("kafka-console-consumer {consume}"), 0, &["b\n", "c\n"], "missing: t-0\n"),
            (format!("groups describe {describe}"), 1, &["LAG"], &lag),
            (format!("groups describe --json {describe}"), 1, &["\"lag\":null"], &lag),
            (format!("kafka-consumer-groups --describe --group {near}"), 0, &["LAG"], &lag),
            (
                format!("groups reset-offsets {describe} --topic t --to-latest --execute"),
                1,
                &[],
                "t-0",
            ),
        ],
    );
    let export = format!("groups reset-offsets {near} --all-topics --to-current --export");
    assert_eq!(ended(server, &export).printed, "t,0,0\nt,1,0\nt,2,0\n", "nothing was reset");
}

fn missing_coordinators_and_brokers_are_named(server: &str, near: &str, far: &str) {
    let (groups, ids) = ("available for __consumer_offsets-", "available for __transaction_state-");
    let abort = "transactions abort --topic open --partition 0 --start-offset 0";
    let find = "transactions find-hanging --topic open --max-transaction-timeout 0";
    let broker = "missing: broker 3\n";
    check(
        server,
        &[
            (format!("groups list {BRIEFLY}"), 1, &[near], groups),
            ("kafka-consumer-groups --list --timeout 3000".into(), 0, &[near], groups),
            (format!("groups describe --all-groups --state {BRIEFLY}"), 1, &[near], groups),
            (format!("groups delete --all-groups {BRIEFLY}"), 1, &[], "nothing was changed"),
            (format!("consume open --group {far} {CONSUME_BRIEFLY}"), 1, &[], "group's partitions"),
            (format!("transactions list {BRIEFLY}"), 1, &["TransactionalId"], ids),
            (format!("{find} {BRIEFLY}"), 1, &[], ids),
            (format!("{abort} {BRIEFLY}"), 1, &[], ids),
            ("cluster log-dirs".into(), 1, &["online"], broker),
            ("kafka-log-dirs --describe".into(), 0, &["\"broker\":2"], broker),
            ("cluster log-dirs --broker 3".into(), 1, &[], "broker 3 is offline"),
            ("cluster features --json".into(), 1, &["\"id\":2"], broker),
            ("cluster api-versions".into(), 1, &["id: 2"], broker),
            ("cluster load".into(), 1, &["SHARD"], broker),
            ("cluster load".into(), 1, &["SHARD"], "skipping broker 3: it is offline"),
            ("configs describe --broker 3".into(), 1, &[], "broker 3 is offline"),
            ("topics describe --unavailable-partitions".into(), 0, &["Topic: t"], ""),
            ("configs describe --entity-type brokers".into(), 1, &["broker 2"], broker),
        ],
    );
}

#[test]
fn commands_name_what_a_stopped_node_takes_away() {
    let mut cluster = Cluster::start_steady(&SINGLE_COORDINATORS);
    cluster.create_topic("t", &[&[3], &[1], &[2]], &[]);
    cluster.create_topic("open", &[&[1]], &[]);
    let server = cluster.node(1).address().to_string();
    for (partition, line) in [("0", "a\n"), ("1", "b\n"), ("2", "c\n")] {
        let output = run(&["produce", "t", "--partition", partition, "-b", &server], line);
        assert!(output.status.success(), "{output:?}");
    }
    let [near, far] = [1, 3].map(|node| group_at(&mut cluster, node));
    let mut producer = open_transaction(&mut cluster);
    assert!(cluster.node(3).stop(Signal::Terminate).success());
    cluster.agree("t-0 has no leader", |it| partitions_at(it, "t")[0].leader, |it| *it == -1);
    cluster.wait_for_brokers();
    partitions_without_a_leader_are_named(&server, &near);
    missing_coordinators_and_brokers_are_named(&server, &near, &far);

    // With time to spare, the lookup outlasts the outage.
    let mut command = millrace(binary());
    command.args(["offsets", "get", "t", "--timeout-ms", "5m", "-b", &server]);
    kernel::end_with_parent(&mut command);
    let mut waiting = command.stdout(Stdio::piped()).stderr(Stdio::piped()).spawn().expect("runs");
    let mut said = BufReader::new(waiting.stderr.take().expect("piped above")).lines();
    let line = said.next().expect("a line").expect("text");
    assert!(line.contains("trying again") && line.contains("t-0"), "{line}");
    cluster.node(3).start();
    let output = waiting.wait_with_output().expect("our own child");
    assert_eq!((output.status.code(), &*output.stdout), (Some(0), &b"t:0:1\nt:1:1\nt:2:1\n"[..]));
    producer.commit().expect("nobody has aborted the transaction");
    let read = "consume open --from-beginning --isolation-level read_committed --max-messages 1";
    assert_eq!(ended(&server, &format!("{read} --timeout-ms 2m")).printed, "x\n");
    assert!(ended(&server, "groups list").printed.contains(&far));
}

#[test]
fn metadata_without_a_controller_is_called_outdated() {
    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic("t", &[&[1], &[2], &[3]], &[]);
    let server = cluster.node(1).address().to_string();
    for id in [2, 3] {
        cluster.node(id).kill();
    }
    let cause = "there is no controller, so the metadata may be outdated";
    eventually("node 1 misses the quorum", || {
        ended(&server, "cluster status").said.contains(cause).then_some(())
    });
    check(
        &server,
        &[
            ("cluster status".into(), 1, &["Controller:  none"], cause),
            ("cluster status --json".into(), 1, &["\"controller\":null"], cause),
            ("topics describe --unavailable-partitions".into(), 1, &[], cause),
            ("topics describe t --json".into(), 1, &["\"topic\":\"t\""], cause),
            ("kafka-topics --describe".into(), 0, &["Topic: t"], cause),
        ],
    );
}

#[test]
fn refusals_name_their_cause() {
    let broker = Broker::start(Options::default().with_shards(1));
    for topic in ["_schemas", "c"] {
        done(&broker, &["topics", "create", topic, "--config", "cleanup.policy=compact"], "");
    }
    let delete = "topics delete-records --before-offset -1 --topic";
    check(
        &broker.bootstrap(),
        &[
            (format!("{delete} _schemas"), 1, &[], "millrace.schemas.topic.protected=false"),
            (format!("{delete} c"), 1, &[], "add delete to its cleanup.policy"),
            ("produce c --timeout-ms 5".into(), 1, &[], "delivery.timeout.ms"),
        ],
    );
}

#[test]
fn a_single_node_names_the_logs_that_it_cannot_open() {
    let options = Options::default().with_shards(1).with("offsets.topic.num.partitions", "2");
    let mut broker = Broker::start(options);
    done(&broker, &["topics", "create", "t", "--partitions", "2"], "");
    done(&broker, &["produce", "t", "--partition", "0"], "a\n");
    // The names of these groups hash to the partitions 0 and 1.
    for group in ["b", "c"] {
        done(&broker, &["groups", "reset-offsets", group, "t", "--to-latest", "--execute"], "");
    }
    assert!(broker.stop(Signal::Terminate).0.success(), "{}", broker.log());
    for partition in ["t-1", "__consumer_offsets-1"] {
        let mark = broker.data_dir().join(partition).join("partition.metadata");
        fs::remove_file(&mark).and_then(|()| fs::create_dir(&mark)).expect("our own folder");
    }
    broker.restart();
    // The coordinator of d is available, and that of e is not.
    let share = format!("consume t --share {CONSUME_BRIEFLY} --group");
    check(
        &broker.bootstrap(),
        &[
            (format!("offsets get t {BRIEFLY}"), 1, &["t:0:1\n"], "missing: t-1\n"),
            (format!("groups list {BRIEFLY}"), 1, &["b\n"], "available for __consumer_offsets-1;"),
            (format!("{share} d"), 1, &[], "missing: t-1\n"),
            (format!("{share} e"), 1, &[], "missing: t-1\n"),
        ],
    );
}

#[test]
fn a_command_that_has_done_only_a_part_says_so() {
    let authorizer = "org.apache.kafka.metadata.authorizer.StandardAuthorizer";
    let options = Options::default().with_shards(1).with("authorizer.class.name", authorizer);
    let options = options.with("super.users", "User:ANONYMOUS");
    let broker = Broker::start(options.with("offsets.topic.num.partitions", "1"));
    let server = broker.bootstrap();
    done(&broker, &["produce", "t"], "a\nb\nc\n");
    done(&broker, &["topics", "delete-records", "t", "--before-offset", "1"], "");
    let acl = "--allow-principal User:a --operation Read --topic t";
    assert_eq!(
        ended(&server, &format!("acls add {acl} --resource-pattern-type prefixed")).code,
        Some(0)
    );
    let folder = fresh_folder("partial");
    let file = folder.path().join("offsets.csv");
    fs::write(&file, "g,t,0,2\n").expect("our own folder");
    let from_file = format!("groups reset-offsets --from-file {} --execute", file.display());
    let export = "groups reset-offsets typo --all-topics --to-current --export";
    check(
        &server,
        &[
            ("consume t --partition 0 --offset 0 -e".into(), 1, &[], "OFFSET_OUT_OF_RANGE"),
            (format!("acls remove {acl} --force"), 1, &[], "no ACL matched"),
            (format!("kafka-acls --remove {acl} --force"), 0, &[], "no ACL matched"),
            (format!("{from_file} --group g --group h"), 1, &["NEW-OFFSET"], "missing: group h\n"),
            (export.into(), 1, &[], "missing: group typo\n"),
            (
                "topics delete --topic x,y".into(),
                1,
                &[],
                "(UNKNOWN_TOPIC_OR_PARTITION, 3); topic y",
            ),
            ("topics alter t --partitions 2 --config retention.ms=soon".into(), 1, &[], "soon"),
        ],
    );
    assert_eq!(done_saying(&broker, &["offsets", "get", "t"], "").0, "t:0:3\n", "one partition");

    let with_output = |line: &str, output: Stdio| {
        let mut command = millrace(binary());
        command.args(line.split(' ')).args(["-b", &server]).stdin(Stdio::null()).stdout(output);
        command.stderr(Stdio::null()).status().expect("it runs").code()
    };
    let gone = || Stdio::from(std::io::pipe().expect("a pipe").1);
    let full = File::options().write(true).open("/dev/full").expect("Linux has it");
    assert_eq!(with_output("offsets get t", full.into()), Some(1));
    assert_eq!(with_output("offsets get t", gone()), Some(0));
    assert_eq!(with_output("offsets get --topic t,absent", gone()), Some(1));
    assert_eq!(
        with_output("topics delete-records --topic t:0,7 --before-offset 1", gone()),
        Some(1)
    );
    assert_eq!(
        with_output("acls remove --topic t --resource-pattern-type prefixed", gone()),
        Some(1)
    );
}

/// Everything is allowed, unless an ACL is about it.
const OPEN_AUTHORIZER: [(&str, &str); 2] = [
    ("authorizer.class.name", "org.apache.kafka.metadata.authorizer.StandardAuthorizer"),
    ("allow.everyone.if.no.acl.found", "true"),
];

#[test]
fn no_command_acts_as_if_what_it_may_not_see_were_absent() {
    let mut cluster = Cluster::start_steady(&[&SINGLE_COORDINATORS[..], &OPEN_AUTHORIZER].concat());
    cluster.create_topic("hidden", &[&[3]], &[]);
    cluster.create_topic("open", &[&[1]], &[]);
    let server = cluster.bootstrap();
    let _producer = open_transaction(&mut cluster);
    for resource in ["--transactional-id *", "--topic hidden"] {
        let hide = format!("acls add --allow-principal User:other --operation All {resource}");
        assert_eq!(ended(&server, &hide).code, Some(0));
    }
    cluster.agree("the ACL holds", |it| partitions_at(it, "hidden").len(), |it| *it == 0);
    let advice = "Describe on all topics";
    let abort = "transactions abort --topic open --partition 0 --start-offset 0";
    let find = "transactions find-hanging --topic open --max-transaction-timeout 0";
    check(
        &server,
        &[
            ("cluster decommission --broker 3".into(), 1, &[], advice),
            ("cluster balance".into(), 1, &[], advice),
            ("cluster balance --topic open --dry-run".into(), 0, &["Plan"], ""),
            (find.into(), 1, &[], "hidden from this user"),
            (abort.into(), 1, &[], "hidden from this user"),
        ],
    );
}

#[test]
fn a_slow_reader_does_not_use_up_the_idle_limit() {
    let broker = Broker::start(Options::default().with_shards(1));
    // Each record is larger than a pipe's buffer, and has a batch of its own.
    let lines = format!("{}\n", "x".repeat(100_000)).repeat(6);
    done(&broker, &["produce", "t", "--batch-size", "16k"], &lines);
    let line = "consume t --from-beginning --timeout-ms 200 --consumer-property max.poll.records=1 \
                --consumer-property default.api.timeout.ms=3000 -b";
    eventually("all records are printed", || {
        let mut command = millrace(binary());
        command.args(line.split(' ')).arg(broker.bootstrap()).stdout(Stdio::piped());
        kernel::end_with_parent(&mut command);
        let mut consumer = command.spawn().expect("it runs");
        let mut lines = BufReader::new(consumer.stdout.take().expect("piped above")).lines();
        // Two pauses pass as those of a slow leader.
        for pause_ms in [1_500, 1_500, 3_500] {
            lines.next();
            thread::sleep(Duration::from_millis(pause_ms));
        }
        let rest = lines.count();
        (consumer.wait().expect("our own child").success() && rest == 3).then_some(())
    });
}
