//! Kafka's scripts wait for a broker or a topic that does not exist yet.

use std::{
    io::{BufRead, BufReader, Write, read_to_string},
    process::{Child, ChildStderr, Stdio},
    time::Instant,
};

use millrace_tests::{
    broker::{Broker, Options, binary, millrace},
    cluster::Cluster,
    command::{done, failed, run},
    logins::Listeners,
    port::free_port,
};

use crate::access::security_tools::words;

const CONSUMER: &str = "kafka-console-consumer --max-messages 1 --timeout-ms 120000";

/// A script that has said that it waits.
struct Waiting {
    process: Child,
    errors: BufReader<ChildStderr>,
    warning: String,
}

impl Waiting {
    fn start(line: &str, subject: &str) -> Self {
        let mut command = millrace(binary());
        command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped());
        let mut process = command.args(words(line)).spawn().expect("the script starts");
        let _may_have_failed = process.stdin.take().expect("piped").write_all(b"first\n");
        let errors = BufReader::new(process.stderr.take().expect("piped"));
        let mut script = Self { process, errors, warning: format!("waiting for {subject}") };
        let mut said = String::new();
        script.errors.read_line(&mut said).expect("text");
        assert!(said.contains(&script.warning), "{line}: {said}");
        script
    }

    /// Returns the output of a script that succeeds without repeating its warning.
    fn finish(mut self) -> String {
        let printed = read_to_string(self.process.stdout.take().expect("piped")).expect("text");
        let said = read_to_string(&mut self.errors).expect("text");
        assert!(self.process.wait().expect("our child").success(), "{said}");
        assert!(!said.contains(&self.warning), "{said}");
        printed
    }
}

impl Drop for Waiting {
    fn drop(&mut self) {
        let _has_ended = self.process.kill().and_then(|()| self.process.wait());
    }
}

fn options() -> Options {
    Options::default().with_shards(1).with("group.initial.rebalance.delay.ms", "0")
}

#[test]
fn scripts_wait_for_a_broker_that_starts_later() {
    let port = free_port();
    let scripts = [
        ("kafka-topics --list", ""),
        ("kafka-topics --create --topic a", "Created topic a."),
        ("kafka-configs --describe --entity-type brokers --entity-name 1", "broker 1"),
        ("kafka-cluster cluster-id", "Cluster ID"),
        ("kafka-console-producer --topic b", ""),
        (&format!("{CONSUMER} --topic b --from-beginning"), "first\n"),
        ("kafka-producer-perf-test --topic c --num-records 1 --record-size 1", "1 records sent"),
        ("kafka-e2e-latency --topic d --num-records 1 --producer-acks 1 --record-size 1", "Avg"),
    ]
    .map(|(line, expected)| {
        let line = format!("{line} --bootstrap-server 127.0.0.1:{port}");
        (Waiting::start(&line, "a broker"), expected)
    });
    let _broker = Broker::start(Options { port: Some(port), ..options() });
    for (script, expected) in scripts {
        let printed = script.finish();
        assert!(printed.contains(expected), "{printed}");
    }
}

#[test]
fn the_quorum_script_waits_for_a_controller() {
    let mut cluster = Cluster::configure(&["127.0.0.1"], 1, &[]);
    let address = crate::cluster::controller_listener::controller(cluster.node(1));
    let line = format!("kafka-metadata-quorum --bootstrap-controller {address} describe --status");
    let script = Waiting::start(&line, "a broker");
    cluster.start_all();
    assert!(script.finish().contains("LeaderId"));
}

fn assert_gives_up(line: &str, limit_ms: u128) {
    let line = format!("{line} --bootstrap-server 127.0.0.1:{}", free_port());
    let (began, output) = (Instant::now(), run(&words(&line), ""));
    assert!(began.elapsed().as_millis() >= limit_ms, "{output:?}");
    assert_eq!(output.status.code(), Some(1), "{output:?}");
    assert!(String::from_utf8_lossy(&output.stderr).contains("connection refused"), "{output:?}");
}

#[test]
fn the_wait_ends_at_the_scripts_timeout() {
    assert_gives_up("kafka-consumer-groups --list --timeout 300", 300);
    assert_gives_up("kafka-console-producer --topic t --max-block-ms 300", 300);
    assert_gives_up("kafka-console-share-consumer --topic t --timeout-ms 300", 300);
    assert_gives_up("kafka-consumer-perf-test --topic t --messages 1 --timeout 300", 300);
}

#[test]
#[ignore = "takes a minute"]
fn an_admin_script_waits_for_a_minute_by_default() {
    assert_gives_up("kafka-topics --list", 60_000);
}

#[test]
fn own_commands_health_checks_and_refused_logins_do_not_wait() {
    for line in ["topics list", "consume t", "produce t", "kafka-broker-api-versions"] {
        failed(&words(&format!("{line} --bootstrap-server 127.0.0.1:{}", free_port())), "");
    }
    let listeners = Listeners::default();
    let _broker = listeners.start(&[]);
    let mut login = listeners.login("SASL_SSL", "SCRAM-SHA-256");
    login.secret = "wrong".to_owned();
    let file = listeners.properties(&login);
    for line in ["kafka-topics --list", "kafka-console-consumer --topic t"] {
        let output = run(&words(&format!("{line} --command-config {file}")), "");
        // On a busy host, the script may first wait because a handshake has timed out.
        let said = String::from_utf8_lossy(&output.stderr).to_lowercase();
        let refusal = said.lines().find(|it| it.contains("authentication"));
        assert!(refusal.is_some_and(|it| !it.contains("waiting")), "{said}");
        assert_eq!(output.status.code(), Some(1));
    }
}

#[test]
fn consumers_wait_for_their_topic_and_print_its_first_record() {
    for creates in ["true", "false"] {
        let broker = Broker::start(options().with("auto.create.topics.enable", creates));
        let topic = format!("--topic later --bootstrap-server {}", broker.bootstrap());
        let output = run(&words(&format!("kafka-console-consumer --timeout-ms 1 {topic}")), "");
        assert!(output.status.success() && output.stderr.ends_with(b" 0 messages\n"), "{output:?}");
        let reset = "configs alter --group q --add-config share.auto.offset.reset=earliest";
        done(&broker, &words(reset), "");
        let shared = CONSUMER.replace("console", "console-share");
        let scripts = [
            (CONSUMER, ""),
            (CONSUMER, "--group g"),
            (CONSUMER, "--partition 0"),
            (&shared, "--group q"),
        ]
        .map(|(script, flags)| Waiting::start(&format!("{script} {flags} {topic}"), "the topic"));
        done(&broker, &words("topics create later"), "");
        done(&broker, &words("produce later"), "first\n");
        assert_eq!(scripts.map(Waiting::finish), ["first\n"; 4]);
    }
}
