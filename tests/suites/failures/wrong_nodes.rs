//! A node with a wrong clock or wrong defaults deletes nothing early, and `cluster health` names
//! it.

use std::{
    fs::File,
    sync::atomic::{AtomicUsize, Ordering},
    time::{Duration, SystemTime},
};

use millrace_net::client::{
    admin::{AlterOp, OffsetSpec, Resource},
    group::{Committed, Offsets},
};
use millrace_tests::{
    cluster::{Cluster, eventually},
    cluster_admin::STEADY,
    cluster_records::batch,
    command::run,
    kernel::Signal,
    transactions::init_producer,
    wrong_clock::WrongClock,
};

const OFTEN: [(&str, &str); 3] = [
    ("log.retention.check.interval.ms", "50"),
    ("log.cleaner.backoff.ms", "50"),
    ("offsets.retention.check.interval.ms", "50"),
];

const GRACE: &str = "millrace.clock.grace.ms";

const RECORDS: [(&str, &str); 2] = [("key", "one"), ("key", "two")];

fn configure(nodes: usize, voters: usize, more: &[(&str, &str)]) -> Cluster {
    let settings = [&STEADY[..], &[("offsets.topic.num.partitions", "1")], more].concat();
    Cluster::configure(&vec!["127.0.0.1"; nodes], voters, &settings)
}

fn configure_single() -> Cluster {
    let mut single = configure(1, 0, &OFTEN);
    for name in ["process.roles", "controller.quorum.voters", "controller.listener.names"] {
        single.node(1).unset(name);
    }
    single
}

/// Starts three nodes, of which node 3 leads a topic with [`RECORDS`].
fn start_with_records(voters: usize, settings: &[(&str, &str)]) -> Cluster {
    let mut cluster = configure(3, voters, settings);
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster.create_topic("orders", &[&[3, 1, 2]], &[("segment.ms", "1")]);
    cluster.append("orders", &RECORDS);
    cluster
}

fn restart(cluster: &mut Cluster, node: i32) {
    cluster.node(node).stop(Signal::Terminate);
    cluster.node(node).start();
    cluster.wait_for_brokers();
}

fn wait_until_empty(cluster: &mut Cluster, topic: &str) {
    let mut admin = cluster.admin();
    eventually(&format!("{topic} has expired"), || {
        let mut offset = |spec| Some(admin.list_offset(topic, 0, spec).ok()?.offset);
        (offset(OffsetSpec::Earliest)? == offset(OffsetSpec::Latest)?).then_some(())
    });
}

/// Waits until retention has run on a node several times.
fn wait_for_retention(cluster: &mut Cluster, node: i32) {
    static PROBES: AtomicUsize = AtomicUsize::new(0);
    let topic = format!("probe-{}", PROBES.fetch_add(1, Ordering::Relaxed));
    let settings = [("retention.bytes", "0"), ("cleanup.policy", "delete"), ("segment.ms", "1")];
    cluster.create_topic(&topic, &[&[node]], &settings);
    for _ in 0..4 {
        let offset = cluster.append(&topic, &RECORDS);
        eventually("retention has run", || {
            cluster.append(&topic, &RECORDS);
            let start = cluster.admin().list_offset(&topic, 0, OffsetSpec::Earliest).ok()?;
            (start.offset > offset).then_some(())
        });
    }
}

fn wait_for_health(cluster: &Cluster, is_healthy: bool, text: &str) {
    eventually(&format!("the health check says: {text}"), || {
        let output = run(&["cluster", "health", "--bootstrap-server", &cluster.bootstrap()], "");
        let has_text = String::from_utf8_lossy(&output.stdout).contains(text);
        (has_text && output.status.success() == is_healthy).then_some(())
    });
}

fn commit(cluster: &mut Cluster) -> Offsets {
    let offsets = Offsets::from([(("orders".into(), 0), Committed::at(1))]);
    assert!(cluster.admin().alter_group_offsets("billing", &offsets).expect("a commit").is_empty());
    cluster.admin().group_offsets("billing").expect("the offsets")
}

fn move_coordinator(cluster: &mut Cluster, replicas: &[i32]) {
    cluster.reassign("__consumer_offsets", 0, Some(replicas));
    cluster.wait_for("__consumer_offsets", "it has moved", |it| it.replicas == replicas);
    cluster.elect_preferred("__consumer_offsets");
}

#[test]
fn a_clock_that_is_ahead_expires_neither_records_nor_offsets() {
    let mut cluster = start_with_records(3, &OFTEN);
    let committed = commit(&mut cluster);
    let clock = WrongClock::attach(cluster.node(3), 30);
    restart(&mut cluster, 3);
    cluster.elect_preferred("orders");
    move_coordinator(&mut cluster, &[3, 1, 2]);
    wait_for_retention(&mut cluster, 3);
    assert_eq!(cluster.values("orders"), ["one", "two"]);
    assert_eq!(cluster.admin().group_offsets("billing").expect("the offsets"), committed);
    wait_for_health(&cluster, false, "The clock of node 3 is 30 days ahead of the other nodes.");
    clock.set_ahead(0);
    wait_for_health(&cluster, true, "is healthy");
    cluster.wait_for_equal_replicas("orders-0", &[1, 2, 3]);
}

#[test]
#[ignore = "long: waits for two retention checks at the default interval"]
fn a_clock_that_is_ahead_expires_nothing_with_the_default_settings() {
    let mut cluster = start_with_records(3, &[]);
    let _clock = WrongClock::attach(cluster.node(3), 30);
    restart(&mut cluster, 3);
    cluster.elect_preferred("orders");
    cluster.create_topic("brief", &[&[3]], &[("retention.ms", "1")]);
    cluster.append("brief", &RECORDS);
    std::thread::sleep(Duration::from_secs(605));
    wait_until_empty(&mut cluster, "brief");
    assert_eq!(cluster.values("orders"), ["one", "two"]);
}

#[test]
fn a_clock_that_is_behind_backdates_nothing() {
    let mut cluster = start_with_records(1, &OFTEN);
    let clock = WrongClock::attach(cluster.node(3), -30);
    restart(&mut cluster, 3);
    cluster.create_topic("stamped", &[&[3, 2]], &[("message.timestamp.type", "LogAppendTime")]);
    cluster.append("stamped", &RECORDS);
    wait_for_retention(&mut cluster, 2);
    // The records reach the segment after the journal has acknowledged them.
    eventually("the follower has kept the records", || {
        cluster.node(2).stored("stamped-0").filter(|it| !it.is_empty())
    });
    wait_for_health(&cluster, false, "The clock of node 3 is 30 days behind the other nodes.");
    clock.set_ahead(0);
    cluster.create_topic("brief", &[&[3]], &[("retention.ms", "100")]);
    cluster.append("brief", &RECORDS);
    wait_until_empty(&mut cluster, "brief");
}

#[test]
fn a_follower_keeps_its_records_if_two_wrong_clocks_outvote_it() {
    let mut cluster = start_with_records(3, &OFTEN);
    let _clocks = [2, 3].map(|id| WrongClock::attach(cluster.node(id), 30));
    [2, 3].into_iter().for_each(|id| restart(&mut cluster, id));
    cluster.elect_preferred("orders");
    wait_for_retention(&mut cluster, 3);
    assert_eq!(cluster.values("orders"), ["one", "two"], "the grace period has not passed");
    cluster.node(3).set(GRACE, "0");
    restart(&mut cluster, 3);
    cluster.elect_preferred("orders");
    wait_until_empty(&mut cluster, "orders");
    wait_for_retention(&mut cluster, 1);
    cluster.node(3).stop(Signal::Terminate);
    cluster.wait_for("orders", "the right node leads", |it| it.leader == 1);
    assert_eq!(cluster.values("orders"), ["one", "two"]);
}

#[test]
fn the_defaults_of_one_broker_delete_nothing_but_those_of_all_brokers_do() {
    let mut cluster = start_with_records(1, &OFTEN);
    cluster.node(3).set("log.retention.minutes", "0");
    cluster.node(3).set("log.retention.bytes", "1");
    cluster.node(3).set("num.partitions", "5");
    cluster.node(3).set("log.cleanup.policy", "compact,delete");
    restart(&mut cluster, 3);
    cluster.elect_preferred("orders");
    cluster.append("orders", &[("key", "three")]);
    wait_for_retention(&mut cluster, 3);
    assert_eq!(cluster.values("orders"), ["one", "two", "three"]);
    wait_for_health(&cluster, true, "log.retention.ms is 0 on broker 3 and 604800000 on brokers");
    wait_for_health(&cluster, true, "num.partitions is 1 on brokers 1,2 and 5 on broker 3");
    let change = [AlterOp::Set("log.retention.ms".into(), "1".into())];
    cluster.admin().alter_configs(&Resource::AllBrokers, &change).expect("a change");
    wait_until_empty(&mut cluster, "orders");
}

#[test]
fn a_follower_keeps_its_records_if_two_wrong_defaults_outvote_it() {
    let mut cluster = start_with_records(3, &OFTEN);
    for id in [3, 2] {
        cluster.node(id).set("log.retention.minutes", "0");
        restart(&mut cluster, id);
        cluster.elect_preferred("orders");
    }
    wait_until_empty(&mut cluster, "orders");
    wait_for_retention(&mut cluster, 1);
    cluster.reassign("orders", 0, Some(&[1, 2, 3]));
    cluster.wait_for("orders", "node 1 is preferred", |it| it.replicas == [1, 2, 3]);
    cluster.elect_preferred("orders");
    assert_eq!(cluster.values("orders"), ["one", "two"]);
}

#[test]
fn a_broker_that_starts_first_waits_for_a_second_opinion() {
    let mut cluster = configure(2, 1, &OFTEN);
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster.create_topic("orders", &[&[1]], &[]);
    cluster.append("orders", &RECORDS);
    cluster.node(2).stop(Signal::Terminate);
    let _clock = WrongClock::attach(cluster.node(1), 30);
    // Only the comparison with the other broker is to protect the records.
    cluster.node(1).set(GRACE, "0");
    restart(&mut cluster, 1);
    wait_for_retention(&mut cluster, 1);
    assert_eq!(cluster.values("orders"), ["one", "two"]);
    cluster.node(2).start();
    cluster.wait_for_brokers();
    cluster.create_topic("brief", &[&[1]], &[("retention.ms", "100")]);
    cluster.append("brief", &RECORDS);
    wait_until_empty(&mut cluster, "brief");
    assert_eq!(cluster.values("orders"), ["one", "two"]);
}

#[test]
fn a_single_node_expires_new_records_after_its_clock_was_corrected() {
    let mut single = configure_single();
    let node = single.node(1);
    let clock = WrongClock::attach(node, -30);
    node.start();
    clock.set_ahead(0);
    for (topic, retention_ms) in [("brief", "100"), ("kept", "3600000")] {
        single.create_topic(topic, &[&[1]], &[("retention.ms", retention_ms)]);
        single.append(topic, &RECORDS);
    }
    wait_until_empty(&mut single, "brief");
    clock.set_ahead(30);
    wait_for_retention(&mut single, 1);
    assert_eq!(single.values("kept"), ["one", "two"]);
}

#[test]
#[ignore = "timed: the controller must hear all nodes every five seconds"]
fn half_of_the_clocks_are_no_majority_for_a_broker_that_hears_only_the_controller() {
    let mut cluster = configure(4, 1, &OFTEN);
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster.create_topic("orders", &[&[2]], &[]);
    cluster.append("orders", &RECORDS);
    let _clocks = [1, 2].map(|id| WrongClock::attach(cluster.node(id), 30));
    [1, 2].into_iter().for_each(|id| restart(&mut cluster, id));
    wait_for_retention(&mut cluster, 2);
    assert_eq!(cluster.values("orders"), ["one", "two"]);
}

/// Waits until a pass of compaction has covered all that the topic `table` has now.
fn wait_for_compaction(single: &mut Cluster) {
    let offset = single.append("table", &[("probe", "old")]);
    eventually("compaction has run", || {
        single.append("table", &[("probe", "new")]);
        single.read("table", 0).iter().all(|record| record.0 != offset).then_some(())
    });
}

#[test]
fn a_single_node_that_starts_with_its_clock_ahead_expires_nothing_until_the_grace_period_is_over() {
    let mut single = configure_single();
    single.node(1).set("transaction.remove.expired.transaction.cleanup.interval.ms", "50");
    single.node(1).set("transaction.state.log.num.partitions", "1");
    let clock = WrongClock::attach(single.node(1), 0);
    single.node(1).start();
    let (address, dir) = (single.node(1).address(), single.node(1).data_dir().to_owned());
    single.create_topic("orders", &[&[1]], &[]);
    let retried = batch((single.producer_id(), 0), &RECORDS);
    assert_eq!(single.send("orders", &retried), 0);
    let eager =
        [("cleanup.policy", "compact"), ("segment.ms", "1"), ("min.cleanable.dirty.ratio", "0")];
    single.create_topic("table", &[&[1]], &eager);
    single.append("table", &[("deleted", "")]);
    wait_for_compaction(&mut single);
    let committed = commit(&mut single);
    let transactional = init_producer(address, "billing").expect("an ID").0;
    for (days, signal) in [(30, Signal::Terminate), (30, Signal::Kill), (0, Signal::Terminate)] {
        single.node(1).stop(signal);
        clock.set_ahead(days);
        single.node(1).start();
        wait_for_retention(&mut single, 1);
        assert_eq!(single.values("orders"), ["one", "two"]);
        assert_eq!(single.admin().group_offsets("billing").expect("the offsets"), committed);
        assert_eq!(single.send("orders", &retried), 0, "its producer is known");
        assert_eq!(init_producer(address, "billing").expect("an ID").0, transactional);
        wait_for_compaction(&mut single);
        assert_eq!(single.read("table", 0)[0].1, "deleted", "the tombstone stays");
        assert_eq!(single.node(1).latest_log().contains(GRACE), days > 0);
        eventually("the time is stored", || dir.join("millrace.clock").exists().then_some(()));
        // A clock that is really wrong shows in the times of files too.
        let later = SystemTime::now() + Duration::from_hours(30 * 24);
        File::open(dir.join("orders-0")).and_then(|it| it.set_modified(later)).expect("our own");
    }
    single.node(1).stop(Signal::Terminate);
    clock.set_ahead(30);
    single.node(1).set(GRACE, "1000");
    single.node(1).start();
    wait_until_empty(&mut single, "orders");
    eventually("the offsets have expired", || {
        single.admin().group_offsets("billing").ok()?.is_empty().then_some(())
    });
}

#[test]
fn new_records_are_compacted_on_time_during_the_grace_period() {
    let eager = [("segment.ms", "1"), ("min.cleanable.dirty.ratio", "0")];
    let waiting = [&eager[..], &[("min.compaction.lag.ms", "200")]].concat();
    for settings in [&waiting[..], &[("max.compaction.lag.ms", "200")]] {
        let mut single = configure_single();
        single.node(1).start();
        let settings = [settings, &[("cleanup.policy", "compact")]].concat();
        single.create_topic("table", &[&[1]], &settings);
        single.append("table", &RECORDS);
        single.node(1).stop(Signal::Terminate);
        // Without that file, the time of the partition's directory counts as that of the last run.
        let dir = single.node(1).data_dir().to_owned();
        let _may_not_exist = std::fs::remove_file(dir.join("millrace.clock"));
        let earlier = SystemTime::now() - Duration::from_hours(30 * 24);
        File::open(dir.join("table-0")).and_then(|it| it.set_modified(earlier)).expect("our own");
        single.node(1).start();
        wait_for_compaction(&mut single);
        assert!(single.node(1).latest_log().contains(GRACE));
    }
}
