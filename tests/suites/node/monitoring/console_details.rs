//! The console's views of settings, one group, reassignments and the traffic of the cluster.

use std::time::Duration;

use millrace_net::{
    client::{
        admin::{AlterOp, Resource},
        config::ConsumerConfig,
        consumer::Consumer,
    },
    wire::ErrorCode,
};
use millrace_tests::cluster::eventually;
use serde_json::{Value, json};

use super::{browser::Browser, commit, producer, record, start_cluster};

fn column(table: &Value, name: &str) -> Value {
    table["rows"].as_array().expect("rows").iter().map(|row| row[name].clone()).collect()
}

#[test]
fn one_node_shows_settings_traffic_and_reassignments_of_the_whole_cluster() {
    let (mut cluster, [listener, ..]) = start_cluster(&[]);
    let (mut admin, producer) = (cluster.admin(), producer(&cluster.bootstrap(), &[]));
    let throttled =
        [("min.insync.replicas", "1"), ("follower.replication.throttled.replicas", "*")];
    cluster.create_topic("far", &[&[2]], &throttled);
    let settings = listener.ask("settings?name=far");
    let first = ["name", "value", "source"].map(|name| settings["rows"][0][name].clone());
    assert_eq!(first, [throttled[1].0, "*", "topic"]);
    assert!(column(&settings, "name").to_string().contains("\"retention.ms\""), "{settings}");

    // Node 1 has no replica of this topic, so it has to ask node 2.
    let sampled_row = |path: &str| {
        listener.ask("traffic");
        listener.ask(path)["rows"][0].clone()
    };
    for _ in 0..40 {
        producer.send_and_wait(&record("far", 0, &[7; 100_000])).expect("stored");
    }
    let has_traffic = |node: &Value| {
        node["points"].as_array().expect("points").iter().any(|it| it[1] != 0.0 && it[2] != 0.0)
    };
    let mut sent = 40_u64;
    eventually("two samples differ", || {
        producer.send_and_wait(&record("far", 0, b"a")).expect("stored");
        sent += 1;
        let traffic = listener.ask("traffic");
        let nodes = traffic["nodes"].as_array().expect("nodes").iter().map(has_traffic);
        let has_rate = sampled_row("topics?name=far")["cluster"]["recordsIn"].as_f64() > Some(0.0);
        (nodes.eq([false, true, false]) && has_rate).then_some(())
    });
    eventually("a sample has all records", || {
        (sampled_row("partitions?name=far")["endOffset"] == sent).then_some(())
    });

    let rate = "follower.replication.throttled.rate";
    admin
        .alter_configs(&Resource::Broker(3), &[AlterOp::Set(rate.into(), "1000".into())])
        .expect("set");
    assert_eq!(cluster.reassign("far", 0, Some(&[3])), ErrorCode::None);
    let (moving, (copied, size_bytes)) = eventually("the copy has a size", || {
        let row = sampled_row("reassignments");
        let sizes = row["copies"][0]["bytes"].as_u64().zip(row["sizeBytes"].as_u64())?;
        Some((row, sizes))
    });
    assert_eq!([&moving["from"], &moving["to"]], [&json!([2]), &json!([3])]);
    assert!(
        copied < size_bytes && (4_000_000..4_010_000 + 100 * sent).contains(&size_bytes),
        "{moving}"
    );
    let size = || sampled_row("topics?name=far")["cluster"]["sizeBytes"].as_u64();
    assert_eq!(eventually("the topic has a size", size), size_bytes);
    admin.alter_configs(&Resource::Broker(3), &[AlterOp::Delete(rate.into())]).expect("lifted");
    listener.ask_until("reassignments", |it| it["total"] == 0);
}

#[test]
fn a_group_shows_the_lag_of_each_partition_and_member() {
    let (mut cluster, [listener, ..]) = start_cluster(&[("group.initial.rebalance.delay.ms", "0")]);
    let (mut admin, producer) = (cluster.admin(), producer(&cluster.bootstrap(), &[]));
    for partition in [0, 1, 1, 2, 2, 2] {
        producer.send_and_wait(&record("orders", partition, b"a")).expect("stored");
    }
    commit(&mut admin, "billing", "orders", &[1, 1, 0]);
    let mut config = ConsumerConfig::new(cluster.bootstrap());
    for (name, value) in
        [("group.id", "billing"), ("client.id", "till"), ("enable.auto.commit", "false")]
    {
        config.set(name, value).expect(name);
    }
    let mut consumer = Consumer::connect(config).expect("it listens");
    consumer.subscribe(&["orders"]).expect("subscribed");
    eventually("it has joined", || consumer.poll(Duration::from_millis(50)).expect("polled").pop());
    listener.ask_until("topics", |it| it["total"] == 2);
    let group = listener.ask_until("group?name=billing", |it| {
        it["lag"] == 4 && column(&it["partitions"], "lag")[2].is_number()
    });
    assert_eq!(group["uncommitted"], 0);
    let partitions = ["partition", "lag", "clientId"].map(|it| column(&group["partitions"], it));
    assert_eq!(partitions, [json!([2, 1, 0]), json!([3, 1, 0]), json!(["till", "till", "till"])]);
    assert_eq!(
        ["partitions", "lag"].map(|it| column(&group["members"], it)),
        [json!([3]), json!([4])]
    );
}

#[test]
#[ignore = "long: needs chromium and chromedriver"]
fn a_browser_says_what_the_lag_omits_and_which_settings_have_no_effect() {
    let (mut cluster, [listener, ..]) = start_cluster(&[("group.initial.rebalance.delay.ms", "0")]);
    let browser = Browser::open(&format!("http://{}/#topic=orders&view=settings", listener.0));
    browser.wait_for_part("#settings", "compact keeps the latest record of each key");
    let rows = browser.texts("#settings tr");
    let row = |name: &str| rows.iter().find(|it| it.starts_with(name)).expect(name);
    assert!(row("preallocate").contains("No effect in Millrace."));
    assert!(!row("segment.ms").contains("No effect"));
    browser.click("[data-tab=acls]");
    browser.wait_for_part("#acls-pages", "set authorizer.class.name");

    producer(&cluster.bootstrap(), &[]).send_and_wait(&record("orders", 0, b"a")).expect("stored");
    commit(&mut cluster.admin(), "billing", "orders", &[0]);
    let mut config = ConsumerConfig::new(cluster.bootstrap());
    for (name, value) in [("group.id", "billing"), ("enable.auto.commit", "false")] {
        config.set(name, value).expect(name);
    }
    let mut consumer = Consumer::connect(config).expect("it listens");
    consumer.subscribe(&["orders"]).expect("subscribed");
    eventually("it has joined", || consumer.poll(Duration::from_millis(50)).expect("polled").pop());
    browser.go_to(&format!("http://{}/#group=billing", listener.0));
    let claim = "The lag is 1 record. No offset is committed for 2 assigned partitions";
    browser.wait_for_part("#group-claim", claim);
}
