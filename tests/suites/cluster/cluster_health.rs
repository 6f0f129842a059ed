//! `millrace cluster health` against clusters with dead and frozen nodes, and against Apache Kafka.

use std::{
    io::{BufRead, BufReader},
    net::TcpListener,
    process::Stdio,
};

use millrace_net::{
    client::{
        error::{ClientError, Kind},
        protocol::Versions,
    },
    wire::ApiKey,
};
use millrace_tests::{
    broker::{binary, millrace},
    cluster::{Cluster, eventually},
    command::{failed, run},
    kafka::{self, Kafka},
    kernel,
    suspend::Suspended,
};
use serde_json::{Value, json};

/// The exit code and the standard output.
fn health(servers: &str, flags: &[&str]) -> (Option<i32>, String) {
    let output = run(&[&["cluster", "health", "-b", servers], flags].concat(), "");
    (output.status.code(), String::from_utf8(output.stdout).expect("text"))
}

/// Waits until the problems are exactly these, each as its kind, nodes and partitions.
fn wait_for_problems(servers: &str, expected: &Value) {
    eventually(&format!("the problems are {expected}"), || {
        let (code, printed) = health(servers, &["--json", "--timeout-ms", "700"]);
        let report: Value = serde_json::from_str(&printed).expect("JSON");
        let problems = report["problems"].as_array().expect("a list");
        assert_eq!(report["healthy"], problems.is_empty());
        assert_eq!(code, Some(i32::from(!problems.is_empty())));
        let found = problems.iter().map(|it| json!([it["kind"], it["nodes"], it["partitions"]]));
        let found: Value = found.collect();
        println!("{found}");
        (found == *expected).then_some(())
    });
}

#[test]
fn the_loss_of_nodes_is_explained_and_the_wait_ends_when_they_are_back() {
    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic("alone", &[&[3]], &[]);
    cluster.create_topic("strict", &[&[1, 2, 3]], &[("min.insync.replicas", "3")]);
    cluster.create_topic("spare", &[&[1, 2, 3], &[2, 1, 3]], &[("min.insync.replicas", "2")]);
    let servers = cluster.bootstrap();
    let (code, printed) = health(&servers, &["--wait", "2m"]);
    assert!(printed.contains("is healthy. It has 3 brokers and 4 partitions."), "{printed}");
    assert_eq!(code, Some(0));

    cluster.node(3).kill();
    let expected = json!([
        ["voter_unreachable", [3], []],
        ["broker_offline", [3], []],
        ["partitions_offline", [3], ["alone-0"]],
        ["partitions_under_min_isr", [3], ["strict-0"]],
        ["partitions_under_replicated", [3], ["spare-0", "spare-1"]],
    ]);
    wait_for_problems(&servers, &expected);
    let (code, printed) = health(&servers, &["--wait", "10ms"]);
    assert!(printed.contains("is offline.\nWhat to do: Start it."), "{printed}");
    assert_eq!(code, Some(1));

    let mut waiting = millrace(binary());
    waiting.args(["cluster", "health", "--wait", "--timeout-ms", "700", "-b", &servers]);
    kernel::end_with_parent(waiting.stdout(Stdio::null()).stderr(Stdio::piped()));
    let mut waiting = waiting.spawn().expect("it starts");
    let mut said = BufReader::new(waiting.stderr.take().expect("piped above")).lines();
    assert!(said.next().expect("a line").expect("text").starts_with("millrace: waiting: "));
    cluster.node(2).kill();
    // Without a quorum nobody fences node 2.
    eventually("the quorum is gone", || {
        let (_, printed) = health(&servers, &["--json", "--timeout-ms", "300"]);
        let parts = [
            "no_controller",
            "broker_unresponsive",
            "does not respond, so reads and writes from this host fail: spare-1.",
            "does not respond, so writes with acks=all fail: spare-0.",
        ];
        parts.iter().all(|it| printed.contains(it)).then_some(())
    });
    cluster.start_all();
    assert!(waiting.wait().expect("our own child").success());
}

#[test]
fn a_frozen_node_is_named_even_if_it_is_the_first_address_and_not_fenced() {
    let mut cluster = Cluster::start_steady(&[]);
    let id = cluster.wait_for_voters(&[1, 2, 3]) % 3 + 1;
    let servers = format!("{},{}", cluster.node(id).address(), cluster.bootstrap());
    let frozen = Suspended::new(cluster.node(id).pid()).expect("it runs");
    let expected = json!([["voter_unreachable", [id], []], ["broker_unresponsive", [id], []]]);
    wait_for_problems(&servers, &expected);
    drop(frozen);
    assert_eq!(health(&servers, &["--wait", "2m"]).0, Some(0));
}

#[test]
fn a_silent_address_is_unhealthy_and_a_wrong_flag_is_not_waited_for() {
    let silent = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let address = silent.local_addr().expect("it is bound").to_string();
    wait_for_problems(&address, &json!([["unreachable", [], []]]));
    assert!(failed(&["cluster", "health", "-b", &address, "--wait", "60"], "").contains("a unit"));
    assert!(failed(&["cluster", "health", "-b", "host", "--wait"], "").contains("HOST:PORT"));
}

#[test]
fn an_unsupported_api_is_told_from_a_malformed_response_without_its_text() {
    let error = Versions::default().pick(ApiKey::DescribeQuorum, i16::MAX).expect_err("absent");
    assert!(error.during("describing the quorum").is_unsupported_api());
    assert!(!ClientError::new(Kind::Protocol, error.to_string()).is_unsupported_api());
}

#[test]
#[ignore = "needs Java and Maven"]
fn apache_kafka_is_checked_too() {
    let mut kafka = Kafka::start(kafka::Options::default()).expect("Kafka starts");
    let address = kafka.address().to_string();
    assert!(run(&["topics", "create", "t", "--partitions=3", "-b", &address], "").status.success());
    eventually("the topic is counted", || {
        let (_, printed) = health(&address, &[]);
        printed.contains("is healthy. It has 1 broker and 3 partitions.").then_some(())
    });
    let frozen = Suspended::new(kafka.pid()).expect("it runs");
    wait_for_problems(&address, &json!([["unreachable", [], []]]));
    drop(frozen);
    assert_eq!(health(&address, &["--wait", "2m"]).0, Some(0));
    kafka.kill();
}
