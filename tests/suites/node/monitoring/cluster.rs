//! Health checks, lag and fail-overs in a cluster.

use millrace_net::client::{
    config::ProducerConfig,
    producer::{Producer, ProducerRecord},
};
use millrace_tests::cluster::{Cluster, eventually};

use super::{Listener, commit, configure_cluster, start_cluster};

/// The sum of a series over the nodes that have it.
fn sum(listeners: &[Listener], series: &str) -> f64 {
    listeners.iter().filter_map(|listener| listener.value(series)).sum()
}

fn wait_for_sum(listeners: &[Listener], series: &str, value: f64) {
    eventually(&format!("{series} is {value}"), || (sum(listeners, series) == value).then_some(()));
}

/// Writes two records to each partition of `orders`. The second is `age_s` old, the first older.
fn produce_aged(cluster: &Cluster, age_s: i64) {
    let now = std::time::UNIX_EPOCH.elapsed().expect("the clock is after 1970");
    let now_s = i64::try_from(now.as_secs()).expect("it fits");
    let producer =
        Producer::connect(ProducerConfig::new(cluster.bootstrap())).expect("it responds");
    for (partition, age_s) in (0..3).flat_map(|index| [(index, age_s * 2), (index, age_s)]) {
        let (partition, timestamp_ms) = (Some(partition), Some((now_s - age_s) * 1_000));
        let (topic, value) = ("orders", Some(&b"value"[..]));
        let record =
            ProducerRecord { topic, partition, timestamp_ms, key: None, value, headers: &[] };
        producer.send_and_wait(&record).expect("acknowledged");
    }
}

#[test]
fn a_node_is_live_while_it_waits_for_the_quorum_and_ready_after_it_has_joined() {
    let (mut cluster, listeners) = configure_cluster(&[]);
    let peers = cluster.node(1).setting("listeners").split(',').nth(1).expect("two").to_owned();
    cluster.node(1).set("listeners", &peers);
    cluster.node(1).set("process.roles", "controller");
    for (id, listener) in (1..).zip(&listeners[..2]) {
        cluster.node(id).spawn();
        assert_eq!(eventually("it listens", || listener.try_get("/livez")), (200, "ok\n".into()));
        let waiting = Some((503, "starting: waiting for the quorum\n".to_owned()));
        eventually("it waits", || (listener.try_get("/readyz") == waiting).then_some(()));
        assert_eq!(listener.value("millrace_ready"), Some(0.0));
        assert!(listener.get("/console/overview").contains("waiting for the quorum"));
    }
    cluster.start_all();
    for listener in &listeners {
        assert_eq!([listener.get("/readyz"), listener.get("/livez")], ["ok\n"; 2]);
    }
    listeners[0].wait_for(r#"millrace_cluster_brokers{state="online"}"#, Some(2.0));
    wait_for_sum(&listeners, "millrace_controller_active", 1.0);
}

#[test]
fn lag_and_changes_of_partitions_are_counted_once_across_a_fail_over() {
    let (mut cluster, listeners) = start_cluster(&[]);
    produce_aged(&cluster, 10_000);
    commit(&mut cluster.admin(), "billing", "orders", &[1, 1, 2]);
    let lag = r#"millrace_group_lag_records{group="billing",topic="orders"}"#;
    let age = lag.replace("records", "seconds");
    wait_for_sum(&listeners, lag, 2.0);
    let seconds =
        eventually("the age is known", || Some(sum(&listeners, &age)).filter(|it| *it > 0.0));
    assert!((10_000.0..20_000.0).contains(&seconds), "the first unread record counts: {seconds}");
    // An open console has every node measure every group.
    for listener in &listeners {
        let shows_lag = || listener.get("/console/groups").contains(r#""lagRecords":2"#);
        eventually("the console shows the group", || shows_lag().then_some(()));
    }
    assert_eq!(sum(&listeners, lag), 2.0);
    cluster.wait_for("__consumer_offsets", "it has all replicas", |it| it.isr.len() == 3);
    let coordinator = listeners.iter().position(|it| it.value(lag).is_some()).expect("one has it");

    let elections = "millrace_leader_elections_total";
    let mut survivors = Vec::from(listeners);
    survivors.remove(coordinator);
    let before = [elections, "millrace_isr_shrinks_total"].map(|it| sum(&survivors, it));
    cluster.nodes()[coordinator].kill();
    wait_for_sum(&survivors, "millrace_under_replicated_partitions", 4.0);
    // It led one partition of `orders` and the only one of the offsets.
    wait_for_sum(&survivors, elections, before[0] + 2.0);
    wait_for_sum(&survivors, "millrace_isr_shrinks_total", before[1] + 4.0);
    wait_for_sum(&survivors, lag, 2.0);
    survivors[0].wait_for(r#"millrace_cluster_brokers{state="fenced"}"#, Some(1.0));
    let (survivor, dead) = (&cluster.nodes()[(coordinator + 1) % 3], coordinator + 1);
    let election = format!("topic orders: new leader for partition {coordinator} ({dead} -> ");
    for line in
        [&*election, " is the controller in epoch ", "WARN  topic orders: new ISR for partition "]
    {
        eventually(line, || survivor.log().contains(line).then_some(()));
    }
    cluster.nodes()[coordinator].start();
    wait_for_sum(&survivors, "millrace_under_replicated_partitions", 0.0);
    assert!(sum(&survivors, "millrace_isr_expands_total") >= 4.0);
}
