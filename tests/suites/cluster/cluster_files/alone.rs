//! A broker whose settings describe several brokers does not serve alone.

use millrace_tests::{
    broker::{Broker, Options},
    cluster::{Node, eventually},
    command::done,
    kernel::Signal,
};

use super::{BOOTSTRAP, VOTERS, assert_one_cluster, configure, format};

fn with_zookeeper(name: &str, value: &str) -> Options {
    Options::default().with_shards(1).with("zookeeper.connect", "zookeeper:2181").with(name, value)
}

fn assert_refuses(node: &mut Node, reason: &str) {
    node.spawn();
    eventually("the node exits", || {
        assert!(!node.latest_log().contains(" ready on "), "{}", node.latest_log());
        node.has_exited().then_some(())
    });
    assert_eq!(node.wait_for_exit().code(), Some(1));
    assert!(node.latest_log().contains(reason), "{}", node.latest_log());
}

#[test]
fn one_of_several_brokers_with_zookeeper_does_not_start() {
    for (name, value) in [
        ("broker.id", "2"),
        ("broker.id", "102"),
        ("broker.id", "20"),
        ("min.insync.replicas", "2"),
        ("offsets.topic.replication.factor", "3"),
        ("millrace.create.topics", "a:1:1,b:6:2"),
    ] {
        let said = Broker::try_start(with_zookeeper(name, value)).expect_err(value).stderr;
        assert!(said.contains("suggests several brokers") && said.contains(VOTERS), "{said}");
    }
    let mut cluster = configure(1, 1);
    let node = cluster.node(1);
    ["node.id", "process.roles", VOTERS].into_iter().for_each(|name| node.unset(name));
    node.set("zookeeper.connect", "zookeeper:2181");
    node.set("advertised.listeners", "PLAINTEXT://kafka-2.invalid:9092");
    assert_refuses(node, "the host name kafka-2.invalid suggests several brokers");
}

#[test]
fn a_single_broker_with_zookeeper_starts() {
    drop(Broker::start(with_zookeeper("broker.id", "2").with("millrace.cluster.enable", "false")));
    let mut broker = Broker::start(with_zookeeper("broker.id", "1001"));
    assert!(broker.log().contains("this broker runs alone"), "{}", broker.log());
    done(&broker, &["topics", "create", "--topic", "kept"], "");
    broker.stop(Signal::Terminate);
    broker.restart_with(&[("offsets.topic.replication.factor", "3")]);
}

#[test]
fn a_single_nodes_directory_does_not_ignore_other_voters() {
    let mut cluster = configure(3, 3);
    let voters = cluster.node(1).setting(VOTERS).to_owned();
    let other = voters.split(',').nth(1).expect("three voters");
    cluster.node(1).set("millrace.cluster.enable", "false");
    cluster.node(1).start();
    assert_one_cluster(&mut cluster, "kept", &[1]);
    let node = cluster.node(1);
    node.kill();
    node.unset("millrace.cluster.enable");
    let reason = "to stay alone, set millrace.cluster.enable=false";
    assert_refuses(node, reason);
    node.set(VOTERS, other);
    assert_refuses(node, reason);
    node.unset(VOTERS);
    node.set(BOOTSTRAP, "controller.invalid:9093");
    assert_refuses(node, reason);
    node.set("millrace.cluster.enable", "false");
    node.start();
    assert_eq!(cluster.values("kept"), ["kept"]);

    // New directories, with both roles and another node as the only voter.
    cluster.node(3).set(VOTERS, other);
    assert_refuses(cluster.node(3), "node 3 must be listed");
}

#[test]
fn a_standalone_voter_that_has_run_alone_restarts_with_the_same_settings() {
    let mut cluster = configure(1, 1);
    let node = cluster.node(1);
    node.unset(VOTERS);
    node.set(BOOTSTRAP, "kafka.invalid:9093");
    node.set("listener.security.protocol.map", "PLAINTEXT:PLAINTEXT,CONTROLLER:SSL");
    format(node, &["--standalone"]);
    node.start();
    assert!(node.latest_log().contains("no other node can join"), "{}", node.latest_log());
    assert_one_cluster(&mut cluster, "kept", &[1]);
    cluster.node(1).kill();
    cluster.node(1).start();
    assert_eq!(cluster.values("kept"), ["kept"]);
}
