//! What the console says while nodes are down, and what it marks as unknown or last known.

use millrace_tests::{
    cluster::{Cluster, eventually},
    command::run,
};
use serde_json::{Value, json};

use super::{
    LISTENER, Listener, browser::Browser, commit, configure_cluster, producer, record,
    start_cluster,
};

/// The kind, the nodes and the advice of each problem. Messages quote errors, which can vary.
fn problems(report: &Value) -> Vec<Value> {
    let all = report["problems"].as_array().into_iter().flatten();
    all.map(|it| json!([it["kind"], it["nodes"], it["advice"]])).collect()
}

/// Waits until the console has a problem of this kind, and agrees with `millrace cluster health`.
fn wait_for_agreement(cluster: &mut Cluster, listener: &Listener, kind: &str) {
    let address = cluster.node(1).address().to_string();
    eventually("the console and the command agree", || {
        let shown = listener.ask_until("health", |it| {
            it["isCurrent"] == true && problems(it).iter().any(|it| it[0] == kind)
        });
        let flags = ["cluster", "health", "--json", "--timeout-ms", "300", "-b", &address];
        let printed = serde_json::from_slice(&run(&flags, "").stdout).expect("JSON");
        (problems(&shown) == problems(&printed)).then_some(())
    });
}

/// The group `billing` lags by 100 in each of three partitions. Two of them are only on node 3.
fn start_with_lag() -> (Cluster, [Listener; 3]) {
    let (mut cluster, listeners) = start_cluster(&[]);
    cluster.create_topic("thin", &[&[1], &[3], &[3]], &[]);
    let producer = producer(&cluster.bootstrap(), &[("acks", "all"), ("linger.ms", "0")]);
    for partition in (0..3).cycle().take(300) {
        producer.send(&record("thin", partition, b"a"), None).expect("queued");
    }
    producer.flush();
    commit(&mut cluster.admin(), "billing", "thin", &[0, 0, 0]);
    cluster.wait_for("__consumer_offsets", "it has all replicas", |it| it.isr.len() == 3);
    (cluster, listeners)
}

#[test]
fn a_lag_is_a_lower_bound_while_partitions_have_no_leader() {
    let (mut cluster, [listener, ..]) = start_with_lag();
    listener.ask_until("group?name=billing", |it| it["lag"] == 300 && it["unknown"] == 0);
    cluster.node(3).kill();
    let group = listener.ask_until("group?name=billing", |it| it["lag"] == 100);
    assert_eq!(group["unknown"], 2, "{group}");
    listener.ask_until("groups", |it| it["rows"][0]["unknown"] == 2);
    eventually("the topic's rate lacks both partitions", || {
        listener.ask("traffic");
        (listener.ask("topics?name=thin")["rows"][0]["cluster"]["unknown"] == 2).then_some(())
    });
    wait_for_agreement(&mut cluster, &listener, "partitions_offline");
}

#[test]
fn the_console_and_the_command_agree_without_a_quorum() {
    let (mut cluster, listeners) = start_cluster(&[]);
    let healthy = |it: &Value| it["isCurrent"] == true && it["problems"] == json!([]);
    let check = listeners[0].ask_until("health", healthy);
    assert_eq!(check["failure"], Value::Null);
    assert_eq!(check["consoles"][2]["url"], format!("http://{}/", listeners[2].0));
    assert_eq!(listeners[0].ask("overview")["isLastKnown"], false);

    [2, 3].into_iter().for_each(|id| cluster.node(id).kill());
    listeners[0].ask_until("overview", |it| it["controller"].is_null());
    assert!(!healthy(&listeners[0].ask("health")), "the old check does not count");
    assert_eq!(listeners[0].ask("overview")["isLastKnown"], true);
    wait_for_agreement(&mut cluster, &listeners[0], "no_controller");
    let topic = &listeners[0].ask("topics?name=orders")["rows"][0];
    assert_eq!(topic["finding"][0], "partitions_leader_unresponsive", "the worst one: {topic}");
}

#[test]
fn the_charts_have_the_traffic_from_before_the_console_was_opened() {
    let (mut cluster, listeners) = configure_cluster(&[]);
    cluster.node(3).unset(LISTENER);
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster.create_topic("far", &[&[2]], &[]);
    let producer = producer(&cluster.bootstrap(), &[]);
    let has_records = |it: &Value| it["recordsIn"].as_f64() > Some(0.0);
    eventually("the leader's own chart has the load", || {
        producer.send_and_wait(&record("far", 0, b"a")).expect("stored");
        listeners[1].ask("overview")["points"].as_array()?.iter().any(has_records).then_some(())
    });
    let traffic = listeners[0].ask_until("traffic", |it| it["nodes"][1]["points"][0].is_array());
    let points = traffic["nodes"][1]["points"].as_array().expect("points");
    assert!(points.iter().any(|it| it[1].as_f64() > Some(0.0)), "{traffic}");
    let problem = traffic["nodes"][2]["problem"].as_str().expect("node 3 counts nothing");
    assert!(problem.contains("no metrics listener"), "{problem}");
}

#[test]
fn groups_without_a_coordinator_are_reported_as_missing() {
    let (mut cluster, listeners) = start_cluster(&[("offsets.topic.replication.factor", "1")]);
    commit(&mut cluster.admin(), "billing", "orders", &[0, 0, 0]);
    let leader = cluster.wait_for("__consumer_offsets", "it is led", |it| it.leader > 0).leader;
    let listener = &listeners[usize::try_from(leader % 3).expect("an index")];
    assert_eq!(listener.ask_until("groups", |it| it["total"] == 1)["missing"], Value::Null);
    cluster.node(leader).kill();
    listener.ask_until("groups", |it| it["missing"].is_string());
}

#[test]
#[ignore = "long: needs chromium and chromedriver"]
fn a_browser_gets_advice_during_an_outage_and_links_to_the_other_consoles() {
    let (mut cluster, listeners) = start_with_lag();
    let has_load = |it: &Value| it["recordsIn"].as_f64() > Some(0.0);
    listeners[2]
        .ask_until("overview", |it| it["points"].as_array().expect("points").iter().any(has_load));
    let browser = Browser::open(&format!("http://{}/", listeners[0].0));
    browser.wait_for("h1", &["All 3 nodes are online"]);
    browser.wait_for("#claim .good", &["all in sync"]);
    let has_peak =
        "const box = document.querySelector(arguments[0])?.getBBox(); return box?.height > 0";
    let line = "#cluster-records .c2 .line";
    eventually("node 3's earlier load is drawn", || {
        (browser.run(has_peak, line) == true).then_some(())
    });

    cluster.node(3).kill();
    browser.wait_for("h1", &["Node 3 is offline"]);
    browser.wait_for_part("#problems", "is offline.What to do: Start it.");
    browser.go_to(&format!("http://{}/#group=billing", listeners[0].0));
    let lag = "The lag is at least 100 records. The lag of 2 partitions is unknown.";
    browser.wait_for_part("#group-claim", lag);
    browser.click("[data-tab=groups]");
    browser.wait_for_part("#groups .lag", "≥ ");

    cluster.node(2).kill();
    browser.wait_for("h1", &["The cluster has no controller"]);
    browser.wait_for(".card.offline h2", &["Node 2", "Node 3"]);
    browser.wait_for_part("#node-2", "last known");
    browser.click("[data-tab=topics]");
    browser.wait_for_part("#topics", "leader unresponsive");
    assert_eq!(browser.texts("#claim .good, #topics .good"), [""; 0]);

    cluster.node(1).kill();
    browser.wait_for("title", &["This node does not respond · Millrace"]);
    browser.wait_for("#consoles a", &["Node 2", "Node 3"]);
    [2, 3].into_iter().for_each(|id| cluster.node(id).spawn());
    [2, 3].into_iter().for_each(|id| cluster.node(id).wait_until_ready());
    browser.click("#consoles a");
    browser.wait_for_part("#kicker", "node 2, up for");
    browser.wait_for("h1", &["Node 1 is offline"]);
}
