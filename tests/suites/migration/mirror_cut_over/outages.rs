//! No command reports success while a part of the source cannot be read.

use millrace_tests::{broker::Broker, cluster::Cluster, cluster_admin::STEADY};

use super::sides::{Side, Sides, TOPIC, assert_has, options};

#[test]
fn a_partition_or_a_coordinator_without_a_leader_fails_each_command() {
    let settings = [&STEADY[..], &[("offsets.topic.replication.factor", "1")]].concat();
    let mut source = Cluster::configure(&["127.0.0.1"; 2], 1, &settings);
    source.node(1).set("millrace.cluster.enable", "true");
    source.start_all();
    source.wait_for_brokers();
    source.create_topic("__consumer_offsets", &[&[2]], &[("cleanup.policy", "compact")]);
    for (topic, node) in [(TOPIC, 1), ("moved", 2), ("later", 2)] {
        source.create_topic(topic, &[&[node]], &[]);
    }
    let target = Broker::start(options());
    let sides =
        Sides { old: Side(source.node(1).address().to_string()), new: Side(target.bootstrap()) };
    sides.done("cut-over --yes --topic moved");
    sides.old.produce("a b c");
    sides.old.commit("billing", 2);
    source.node(2).kill();
    source.wait_for("later", "it has no leader", |it| it.leader < 0);

    let unlisted = ["some groups cannot be read", "__consumer_offsets-0"];
    for command in ["cut-over --yes", "check", "run --exit-at-end"] {
        assert_has(&sides.exits(1, &format!("{command} --topic orders")), &unlisted);
    }
    assert_has(&sides.exits(1, "check --topic later"), &["have no leader: later-0"]);
    assert_has(&sides.exits(1, "status --topic moved"), &["the source cannot be read"]);

    source.node(2).start();
    source.wait_for("__consumer_offsets", "it has a leader", |it| it.leader == 2);
    sides.done("cut-over --yes --topic orders");
    assert_eq!(sides.new.offset("billing"), Some(2));
    source.nodes().iter_mut().for_each(|it| it.kill());
    sides.done("status --topic moved");
}
