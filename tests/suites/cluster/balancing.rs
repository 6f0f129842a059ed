//! New topics spread over the brokers, and `cluster balance` evens out successors, shards and load.

use std::collections::BTreeMap;

use millrace_net::client::admin::NewTopic;
use millrace_tests::{
    cluster::{Cluster, eventually},
    cluster_admin::{Partition, STEADY, partitions_at},
    command,
    wire::Connection,
};
use serde_json::Value;

fn start(nodes: usize, running: i32, settings: &[(&str, &str)]) -> Cluster {
    let settings = [&STEADY[..], settings].concat();
    let mut cluster = Cluster::configure(&vec!["127.0.0.1"; nodes], 3, &settings);
    (1..=running).for_each(|id| cluster.node(id).spawn());
    (1..=running).for_each(|id| cluster.node(id).wait_until_ready());
    cluster.wait_for_brokers();
    cluster
}

fn run(cluster: &mut Cluster, line: &str) -> String {
    let server = cluster.node(1).address().to_string();
    let output =
        command::run(&Vec::from_iter(line.split(' ').chain(["--bootstrap-server", &server])), "");
    assert!(output.status.success(), "{line}: {}", String::from_utf8_lossy(&output.stderr));
    String::from_utf8(output.stdout).expect("text")
}

fn json(cluster: &mut Cluster, line: &str) -> Value {
    serde_json::from_str(&run(cluster, &format!("{line} --json"))).expect("JSON")
}

fn create(
    cluster: &mut Cluster,
    name: &str,
    partitions: i32,
    replication_factor: i16,
) -> Vec<Partition> {
    let topic = NewTopic { partitions, replication_factor, ..NewTopic::new(name) };
    cluster.admin().create_topic(&topic, false).expect("created");
    agreed(cluster, name)
}

/// The partitions of a topic, once all brokers know them.
fn agreed(cluster: &mut Cluster, topic: &str) -> Vec<Partition> {
    cluster.agree("the brokers know the topic", |at| partitions_at(at, topic), |it| !it.is_empty())
}

/// How often each key occurs, in ascending order of the keys.
fn tally<K: Ord>(keys: impl IntoIterator<Item = K>) -> Vec<usize> {
    let mut counts = BTreeMap::new();
    keys.into_iter().for_each(|key| *counts.entry(key).or_default() += 1);
    counts.into_values().collect()
}

#[test]
fn every_third_topic_does_not_land_on_one_broker() {
    let mut cluster = start(3, 3, &[]);
    let mut leader = |name: String| create(&mut cluster, &name, 1, 1)[0].leader;
    let leaders: Vec<_> = (0..30)
        .map(|it| ["", "-retry", "-dead"].map(|end| leader(format!("app{it}{end}"))))
        .collect();
    assert_eq!(tally(leaders.concat()), [30; 3]);
    // The brokers draw lots. One of them gets over 25 less than once in ten million runs.
    let busy = tally(leaders.iter().map(|it| it[0]));
    assert!(busy.iter().all(|it| *it <= 25), "{busy:?}");
}

#[test]
fn the_partitions_of_a_drained_broker_spread_over_the_others() {
    let mut cluster = start(3, 3, &[]);
    create(&mut cluster, "orders", 120, 1);
    run(&mut cluster, "cluster balance --replication-factor 3");
    cluster.wait_for_isr("orders", &[1, 2, 3]);
    run(&mut cluster, "cluster drain --broker 3");
    assert_eq!(tally(agreed(&mut cluster, "orders").iter().map(|it| it.leader)), [60, 60]);
}

#[test]
fn after_a_broker_is_added_each_shard_leads_one_partition() {
    let mut cluster = start(4, 3, &[("millrace.shards", "16")]);
    create(&mut cluster, "orders", 64, 3);
    cluster.node(4).start();
    cluster.wait_for_brokers();
    run(&mut cluster, "cluster balance");
    let id =
        cluster.admin().metadata(Some(&["orders"])).expect("metadata").topics["orders"].topic_id;
    let shard = |index| {
        let partition = millrace_engine::types::PartitionIndex(index);
        millrace_engine::shard::owner_in_cluster(
            millrace_engine::types::TopicPartition { topic: id, partition },
            16,
        )
    };
    let partitions = agreed(&mut cluster, "orders");
    assert_eq!(
        tally((0..).zip(partitions).map(|(index, it)| (it.replicas[0], shard(index)))),
        [1; 64]
    );
    assert!(run(&mut cluster, "cluster balance").starts_with("Plan: reassign 0 partitions"));
}

#[test]
fn balance_by_load_changes_leaders_first_and_copies_only_if_it_must() {
    let mut cluster = start(3, 3, &[]);
    cluster.create_topic("orders", &[&[1, 2, 3][..], &[2, 3, 1], &[3, 1, 2]].repeat(3), &[]);
    cluster.create_topic("single", &[&[1][..]; 3], &[]);
    let mut connection = Connection::open(cluster.node(1).address()).expect("it accepts");
    for (topic, busy, copies) in [("orders", [0, 3, 6], 0), ("single", [0, 1, 2], 2)] {
        let balance = format!("cluster balance --by load --topic {topic}");
        let mut write = || {
            busy.iter()
                .for_each(|it| _ = connection.produce(topic, *it, &[7; 600_000]).expect("stored"))
        };
        let plan = eventually("the plan spreads the busy partitions", || {
            (0..5).for_each(|_| write());
            let plan = json(&mut cluster, &format!("{balance} --dry-run"));
            (plan["moves"].as_array()?.len() == 2).then_some(plan)
        });
        let moves = plan["moves"].as_array().expect("a list");
        assert_eq!(moves.iter().filter(|it| it["bytes"] != 0).count(), copies, "{plan}");
        let first = &plan["brokers"][0];
        assert!(
            first["planned_load_per_mille"].as_i64() < first["load_per_mille"].as_i64(),
            "{plan}"
        );
    }
    let printed = eventually("the plan is carried out", || {
        (0..15).for_each(|it| _ = connection.produce("orders", it % 3 * 3, &[7; 900_000]));
        Some(run(&mut cluster, "cluster balance --by load --topic orders"))
            .filter(|it| !it.contains("reassign 0"))
    });
    assert!(printed.starts_with("BROKER LOAD"), "{printed}");
    let partitions = agreed(&mut cluster, "orders");
    assert!(tally([0, 3, 6].map(|it| partitions[it].replicas[0])).len() > 1, "{partitions:?}");
}
