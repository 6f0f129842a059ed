//! Without any setting, a topic gets three replicas, or one for each broker if there are fewer.

use std::fs;

use millrace_net::{
    client::admin::{NewTopic, Resource},
    wire::ErrorCode,
};
use millrace_tests::{
    cluster::{Cluster, Node, eventually},
    cluster_admin::STEADY,
    command::run,
};

fn done(node: &Node, line: &str, input: &str) {
    let line = format!("{line} --bootstrap-server {}", node.address());
    let output = run(&Vec::from_iter(line.split(' ')), input);
    assert!(output.status.success(), "{line}: {output:?}");
}

fn replicas(cluster: &mut Cluster, topic: &str) -> Vec<i32> {
    let mut replicas = cluster.wait_for(topic, "it exists", |_| true).replicas;
    replicas.sort_unstable();
    replicas
}

/// The default as a client reads it.
fn described_default(cluster: &mut Cluster, broker: i32) -> String {
    let names = Some(&["default.replication.factor"][..]);
    let entries = cluster.admin().describe_configs(&Resource::Broker(broker), names);
    entries.expect("settings").remove(0).value.expect("a value")
}

/// Three formatted voters, of which the third has never started.
fn two_of_three() -> Cluster {
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &STEADY);
    for id in [1, 2] {
        let file = cluster.node(id).write_settings().display().to_string();
        let output = run(&["storage", "format", "--cluster-id", "shop", "--config", &file], "");
        assert!(output.status.success(), "{output:?}");
        cluster.node(id).spawn();
    }
    [1, 2].into_iter().for_each(|id| cluster.node(id).wait_until_ready());
    cluster
}

fn make_only_controller(node: &mut Node) {
    let listener = node.setting("listeners").split_once(',').expect("two").1.to_owned();
    node.set("listeners", &listener);
    node.set("process.roles", "controller");
}

#[test]
fn a_topic_survives_a_lost_disk_and_a_broker_that_is_down_counts() {
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &STEADY);
    cluster.node(1).set("millrace.create.topics", "listed");
    cluster.nodes().iter_mut().for_each(Node::spawn);
    cluster.node(2).wait_until_ready();
    done(cluster.node(2), "produce --topic automatic", "kept\n");
    cluster.start_all();
    assert_eq!(replicas(&mut cluster, "automatic"), [1, 2, 3]);
    assert_eq!(replicas(&mut cluster, "listed"), [1, 2, 3]);
    let leader = cluster.wait_for_isr("automatic", &[1, 2, 3]).leader;
    cluster.node(leader).kill();
    fs::remove_dir_all(cluster.node(leader).data_dir()).expect("our own folder");
    cluster.wait_for_brokers();
    assert_eq!(cluster.values("automatic"), ["kept"]);

    let survivor = leader % 3 + 1;
    cluster.admin().create_topic(&NewTopic::new("requested"), false).expect("two brokers run");
    for line in [
        "topics create --topic command",
        "produce --topic written",
        "produce --topic _schemas --property parse.key=true",
        "consume --topic automatic --group readers --from-beginning --max-messages 1",
    ] {
        done(cluster.node(survivor), line, "key\tvalue\n");
    }
    for topic in ["requested", "command", "written", "_schemas", "__consumer_offsets"] {
        assert_eq!(replicas(&mut cluster, topic), [1, 2, 3], "{topic}");
    }
    assert_eq!(described_default(&mut cluster, survivor), "3");
}

#[test]
fn a_listed_voter_that_has_never_started_counts() {
    let mut cluster = two_of_three();
    done(cluster.node(1), "produce --topic orders", "early\n");
    assert_eq!(replicas(&mut cluster, "orders"), [1, 2, 3]);
    cluster.node(3).start();
    cluster.wait_for_isr("orders", &[1, 2, 3]);
    cluster.wait_for_equal_replicas("orders-0", &[1, 2, 3]);
}

#[test]
fn a_late_voter_that_is_only_a_controller_keeps_no_replica() {
    let mut cluster = two_of_three();
    done(cluster.node(1), "produce --topic orders", "early\n");
    let moves = [("pair", &[1, 2][..], &[2, 3][..]), ("single", &[1], &[3])];
    for (topic, from, to) in moves {
        cluster.create_topic(topic, &[from], &[]);
        assert_eq!(cluster.reassign(topic, 0, Some(to)), ErrorCode::None);
    }
    make_only_controller(cluster.node(3));
    cluster.node(3).start();
    cluster.wait_for("orders", "it has two replicas", |it| it.replicas.len() == 2);
    eventually("no move is left", || {
        cluster.admin().reassignments().ok()?.is_empty().then_some(())
    });
    for (topic, from, _) in moves {
        cluster.wait_for(topic, "node 3 has left", |it| !it.replicas.contains(&3));
        assert_eq!(replicas(&mut cluster, topic), from);
    }
    eventually("node 3 is no broker", || (described_default(&mut cluster, 1) == "2").then_some(()));
    done(cluster.node(1), "topics create --topic later", "");
    assert_eq!(replicas(&mut cluster, "later"), [1, 2]);
    assert_eq!(cluster.values("orders"), ["early"]);
}

#[test]
fn the_default_follows_the_brokers_of_a_growing_cluster() {
    let mut cluster = Cluster::configure(&["127.0.0.1"; 4], 1, &STEADY);
    for (id, expected) in [(1, 1), (2, 2), (3, 3), (4, 3)] {
        cluster.node(id).start();
        cluster.wait_for_brokers();
        let topic = format!("with-{id}");
        done(cluster.node(1), &format!("produce --topic {topic}"), "a\n");
        assert_eq!(replicas(&mut cluster, &topic).len(), expected);
        assert_eq!(described_default(&mut cluster, 1), expected.to_string());
    }
}
