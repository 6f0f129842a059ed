//! The log, `cluster health`, `topics describe` and the console say what a partition waits for.

use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
};

use millrace_tests::{
    cluster::{Cluster, eventually},
    cluster_admin::STEADY,
    command::run,
    kernel::Signal,
    port::free_ports,
};
use serde_json::{Value, json};

/// Node 1 is the only voter. Broker 2 has missed a record of `orders`, and is the only running
/// replica. Also returns the address of its console.
fn without_the_last_leader() -> (Cluster, String) {
    let pages = [("max.request.partition.size.limit", "1")];
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 1, &[&STEADY[..], &pages].concat());
    let console = format!("127.0.0.1:{}", free_ports(1));
    cluster.node(2).set("millrace.metrics.listener", &console);
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster.create_topic("orders", &[&[3, 2]], &[]);
    cluster.create_topic("alone", &[&[3], &[3]], &[]);
    cluster.node(2).kill();
    cluster.wait_for_isr("orders", &[3]);
    cluster.append("orders", &[("", "only on 3")]);
    assert!(cluster.node(3).stop(Signal::Terminate).success());
    cluster.node(2).start();
    (cluster, console)
}

/// Waits until a command prints `text`, and returns its output.
fn prints(cluster: &mut Cluster, node: i32, command: &[&str], text: &str) -> String {
    let address = cluster.node(node).address().to_string();
    eventually(text, || {
        let output = run(&[command, &["-b", &address]].concat(), "");
        Some(String::from_utf8(output.stdout).expect("text")).filter(|it| it.contains(text))
    })
}

fn wait_for_log(cluster: &mut Cluster, parts: [&str; 2]) {
    eventually(parts[1], || {
        let log = cluster.node(1).log();
        log.lines().any(|line| parts.iter().all(|it| line.contains(it))).then_some(())
    });
}

#[test]
fn every_view_names_the_one_broker_that_a_partition_waits_for() {
    const VERDICT: &str = "waiting for broker 3 to come back, because no other replica is known";
    let (mut cluster, console) = without_the_last_leader();
    let line = format!("Replicas: 3,2\tIsr: \tElr: 3\tLastKnownElr: 3\tVerdict: {VERDICT}");
    for node in [1, 2] {
        prints(&mut cluster, node, &["topics", "describe"], &line);
    }
    let describe = ["topics", "describe", "--topic", "orders", "--json"];
    let topics: Value = prints(&mut cluster, 2, &describe, VERDICT).parse().expect("JSON");
    assert_eq!(topics[0]["partitions"][0]["waits_for"], json!([3]));

    let problem = format!("alone-0, alone-1, orders-0 are {VERDICT}");
    let health = prints(&mut cluster, 2, &["cluster", "health"], &problem);
    assert!(health.contains("Bring back the replicas on broker 3,"), "{health}");
    wait_for_log(&mut cluster, ["orders-0", VERDICT]);
    eventually("the console has the verdict", || {
        let (mut stream, mut page) = (TcpStream::connect(&console).ok()?, String::new());
        let request = "GET /console/partitions?name=orders HTTP/1.0\r\nHost: localhost\r\n\r\n";
        stream.write_all(request.as_bytes()).ok()?;
        stream.read_to_string(&mut page).ok()?;
        page.contains(VERDICT).then_some(())
    });

    cluster.node(3).start();
    wait_for_log(&mut cluster, ["orders-0", "because it is an eligible replica"]);
    prints(&mut cluster, 2, &["topics", "describe"], "Replicas: 3,2\tIsr: 3,2\n");
}

#[test]
fn the_verdict_follows_a_volume_that_is_missing_and_then_returns() {
    let (mut cluster, _) = without_the_last_leader();
    let describe = ["topics", "describe", "--topic", "orders"];
    let data = cluster.node(3).data_dir().to_owned();
    let volume = data.with_file_name("volume");
    fs::rename(&data, &volume).expect("our own folder");
    cluster.node(3).start();
    let lost =
        "Elr: \tLastKnownElr: 3\tVerdict: waiting for broker 3 to start with the latest disk";
    prints(&mut cluster, 2, &describe, lost);

    for node in [2, 3, 1] {
        cluster.node(node).kill();
    }
    fs::remove_dir_all(&data).expect("our own folder");
    fs::rename(&volume, &data).expect("our own folder");
    cluster.node(1).start();
    cluster.node(3).start();
    prints(&mut cluster, 3, &describe, "waiting for broker 2 to come back, because the last");
    cluster.node(2).start();
    wait_for_log(&mut cluster, ["broker 3 leads orders-0", "because it has its log again"]);
    assert_eq!(cluster.values("orders"), ["only on 3"]);
}

#[test]
fn the_last_leader_is_named_among_several_eligible_replicas() {
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 1, &STEADY);
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster.create_topic("orders", &[&[2, 3]], &[("min.insync.replicas", "2")]);
    for node in [3, 2] {
        assert!(cluster.node(node).stop(Signal::Terminate).success());
    }
    let printed = prints(&mut cluster, 1, &["topics", "describe"], "broker 2 or 3 to come back");
    assert!(printed.contains("Elr: 3,2\tLastKnownElr: 2\t"), "{printed}");
}
