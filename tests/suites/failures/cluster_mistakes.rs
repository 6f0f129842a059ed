//! An operator's mistakes with disks cost no record that some disk still holds.
//!
//! Node 1 is the only controller, so the brokers can stop in any order. Topics have the default
//! `min.insync.replicas` of 1.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
    thread,
    time::Duration,
};

use millrace_net::client::{
    admin::{Admin, Election, NewTopic},
    config::ClientConfig,
};
use millrace_tests::{
    cluster::{Cluster, Node, eventually},
    cluster_admin::{STEADY, partitions_at},
    cluster_records::{batch, produce},
    kernel::{Signal, signal},
};

fn cluster_of(nodes: usize, settings: &[(&str, &str)]) -> Cluster {
    let mut cluster =
        Cluster::configure(&vec!["127.0.0.1"; nodes], 1, &[&STEADY, settings].concat());
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster
}

/// Stops the nodes in this order, so the last one has the only electable replicas.
fn stop(cluster: &mut Cluster, ids: &[i32]) {
    for id in ids {
        assert!(cluster.node(*id).stop(Signal::Terminate).success());
        cluster.wait_for_brokers();
    }
}

/// Each record tells the followers that the one before it is committed.
fn write(cluster: &mut Cluster, topic: &str, values: &[&str]) {
    values.iter().for_each(|value| _ = cluster.append(topic, &[(value, value)]));
}

fn shelf(node: &Node) -> PathBuf {
    node.data_dir().with_file_name("shelf")
}

fn unmount(node: &Node) {
    fs::rename(node.data_dir(), shelf(node)).expect("our own folder");
}

fn mount(node: &Node) {
    fs::remove_dir_all(node.data_dir()).expect("our own folder");
    fs::rename(shelf(node), node.data_dir()).expect("our own folder");
}

fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-a").args([from, to]).status().expect("cp runs").success());
}

/// Copies the disk of a running node at one moment.
fn snapshot(node: &Node) {
    assert!(signal(node.pid(), Signal::Stop));
    eventually("the files stand still", || {
        let _may_not_exist = fs::remove_dir_all(shelf(node));
        let copied = Command::new("cp").arg("-a").args([node.data_dir(), &shelf(node)]).status();
        copied.expect("cp runs").success().then_some(())
    });
    assert!(signal(node.pid(), Signal::Continue));
}

fn assert_no_leader(cluster: &mut Cluster, topic: &str) {
    cluster.wait_for_brokers();
    assert_eq!(cluster.wait_for(topic, "it is listed", |_| true).leader, -1, "{topic}");
}

/// The bytes of the segments that a node has set aside, as text.
fn set_aside(node: &Node) -> String {
    let list = |dir: &Path| fs::read_dir(dir).expect("listed").flatten().map(|it| it.path());
    let kept = list(node.data_dir())
        .filter(|it| ["-diverged", "-stray"].iter().any(|end| it.to_string_lossy().ends_with(end)));
    let segments =
        kept.flat_map(|it| list(&it)).filter(|it| it.to_string_lossy().ends_with(".log"));
    let bytes: Vec<_> = segments.flat_map(|it| fs::read(it).expect("our own file")).collect();
    String::from_utf8_lossy(&bytes).into_owned()
}

#[test]
fn partitions_wait_for_volumes_that_were_not_mounted() {
    let mut cluster = cluster_of(3, &[]);
    let topics = [("pair", &[2, 3][..]), ("single", &[2]), ("unused", &[3, 2])];
    topics.iter().for_each(|(name, replicas)| cluster.create_topic(name, &[replicas], &[]));
    ["pair", "single"].iter().for_each(|topic| write(&mut cluster, topic, &["one", "two"]));
    [2, 3].into_iter().for_each(|id| cluster.wait_for_directory("unused-0", id));
    for order in [[2, 3], [3, 2]] {
        stop(&mut cluster, &[2, 3]);
        order.iter().for_each(|id| unmount(cluster.node(*id)));
        cluster.start_all();
        // A second start must not take the empty volume for the real one.
        stop(&mut cluster, &order[..1]);
        cluster.start_all();
        topics.iter().for_each(|(name, _)| assert_no_leader(&mut cluster, name));
        for id in order {
            stop(&mut cluster, &[id]);
            mount(cluster.node(id));
            cluster.node(id).start();
        }
        for (name, replicas) in topics {
            cluster.wait_for(name, "all replicas are in sync", |it| it.isr.len() == replicas.len());
        }
        ["pair", "single"].iter().for_each(|it| assert_eq!(cluster.values(it), ["one", "two"]));
    }
    assert!(!cluster.node(1).log().contains("unclean election:"));
}

#[test]
fn an_unclean_election_takes_the_only_log_that_is_left() {
    let mut cluster = cluster_of(4, &[]);
    cluster.create_topic("asked", &[&[2, 3, 4]], &[]);
    write(&mut cluster, "asked", &["one", "two"]);
    stop(&mut cluster, &[4, 2, 3]);
    for id in [2, 3] {
        fs::remove_dir_all(cluster.node(id).data_dir().join("asked-0")).expect("our own folder");
    }
    cluster.start_all();
    assert_no_leader(&mut cluster, "asked");
    assert!(cluster.elect(Election::Unclean, "asked").is_none());
    assert_eq!(cluster.wait_for_isr("asked", &[2, 3, 4]).leader, 4);
    assert_eq!(cluster.values("asked"), ["one", "two"]);
}

#[test]
fn an_unclean_election_takes_the_longest_log_and_what_it_loses_is_set_aside() {
    let mut cluster = cluster_of(4, &[]);
    // Each record gets a segment, so the tail that is set aside has several.
    cluster.create_topic("short", &[&[2, 3, 4]], &[("segment.ms", "1")]);
    for (id, values) in [(2, &["<first>"][..]), (3, &["<second>"]), (4, &["<third>", "<fourth>"])] {
        write(&mut cluster, "short", values);
        stop(&mut cluster, &[id]);
    }
    [2, 3].into_iter().for_each(|id| cluster.node(id).start());
    assert_no_leader(&mut cluster, "short");
    assert!(cluster.elect(Election::Unclean, "short").is_none());
    cluster.node(4).start();
    cluster.wait_for_isr("short", &[2, 3, 4]);
    assert_eq!(cluster.values("short"), ["<first>", "<second>"]);
    let kept = set_aside(cluster.node(4));
    assert_eq!(
        ["<second>", "<third>", "<fourth>"].map(|it| kept.contains(it)),
        [false, true, true]
    );
}

#[test]
fn a_member_that_is_restored_from_a_copy_is_not_elected() {
    for is_from_last_run in [true, false] {
        let mut cluster = cluster_of(3, &[]);
        cluster.create_topic("copied", &[&[2, 3]], &[]);
        write(&mut cluster, "copied", &["one"]);
        snapshot(cluster.node(2));
        if !is_from_last_run {
            stop(&mut cluster, &[2]);
            cluster.node(2).start();
        }
        cluster.wait_for_isr("copied", &[2, 3]);
        write(&mut cluster, "copied", &["two", "three"]);
        stop(&mut cluster, &[3, 2]);
        mount(cluster.node(2));
        // A copy from an earlier run waits even for a replica that is down.
        for id in if is_from_last_run { [3, 2] } else { [2, 3] } {
            cluster.node(id).start();
            assert_no_leader(&mut cluster, "copied");
        }
        assert!(cluster.elect(Election::Unclean, "copied").is_none());
        cluster.wait_for_isr("copied", &[2, 3]);
        assert_eq!(cluster.values("copied"), ["one", "two", "three"]);
    }
}

#[test]
fn a_follower_keeps_its_records_although_a_restored_leader_has_compacted_past_them() {
    let mut cluster = cluster_of(3, &[("log.cleaner.backoff.ms", "50")]);
    let settings =
        [("cleanup.policy", "compact"), ("segment.ms", "1"), ("min.cleanable.dirty.ratio", "0")];
    cluster.create_topic("table", &[&[2, 3]], &settings);
    write(&mut cluster, "table", &["first"]);
    snapshot(cluster.node(2));
    write(&mut cluster, "table", &["precious", "last"]);
    stop(&mut cluster, &[3, 2]);
    mount(cluster.node(2));
    cluster.node(2).start();
    eventually("the leader has compacted past the follower's end", || {
        let end = cluster.append("table", &[("again", "again")]);
        (end > 5 && cluster.read("table", 0).iter().all(|it| it.0 != 4)).then_some(())
    });
    cluster.node(3).start();
    eventually("the follower refuses", || {
        let log = cluster.node(3).log();
        assert!(!log.contains("is too far behind"), "the follower has given in");
        log.contains("table-0 refuses to drop the committed offsets 1 to ").then_some(())
    });
}

/// Node 2 has the last electable replica, and gets a copy of an earlier run that lacks two records.
fn restore_last_replica(replicas: &[i32], settings: &[(&str, &str)], end_of_other: Signal) {
    let mut cluster = cluster_of(3, &[]);
    cluster.create_topic("copied", &[replicas], settings);
    write(&mut cluster, "copied", &["one"]);
    stop(&mut cluster, &[2]);
    let node = cluster.node(2);
    copy(node.data_dir(), &shelf(node));
    node.start();
    cluster.wait_for_isr("copied", &[2, 3]);
    write(&mut cluster, "copied", &["two", "three"]);
    cluster.node(3).stop(end_of_other);
    cluster.wait_for_isr("copied", &[2]);
    stop(&mut cluster, &[2]);
    mount(cluster.node(2));
    [3, 2].into_iter().for_each(|id| cluster.node(id).start());
    cluster.wait_for_brokers();
    let _may_not_be_needed = cluster.elect(Election::Unclean, "copied");
    cluster.wait_for_isr("copied", &[2, 3]);
    assert_eq!(cluster.values("copied"), ["one", "two", "three"]);
}

#[test]
fn an_old_copy_of_a_topic_without_fsync_is_not_elected() {
    restore_last_replica(&[2, 3], &[("flush.messages", "1000")], Signal::Terminate);
}

#[test]
fn an_old_copy_is_not_elected_over_a_replica_that_crashed() {
    // The lost records are of a later leader epoch, or of the same.
    for replicas in [[2, 3], [3, 2]] {
        restore_last_replica(&replicas, &[], Signal::Kill);
    }
}

#[test]
fn a_snapshot_of_the_last_run_is_not_elected_over_a_replica_that_crashed() {
    let mut cluster = cluster_of(3, &[("auto.leader.rebalance.enable", "false")]);
    let topics =
        [("same-epoch", [2, 3]), ("later-epoch", [3, 2]), ("empty", [2, 3]), ("trimmed", [2, 3])];
    topics.iter().for_each(|(name, replicas)| cluster.create_topic(name, &[replicas], &[]));
    topics[..2].iter().for_each(|(name, _)| write(&mut cluster, name, &["one"]));
    write(&mut cluster, "trimmed", &["zero", "one"]);
    cluster.wait_for_directory("empty-0", 2);
    snapshot(cluster.node(2));
    cluster.node(3).kill();
    cluster.wait_for_isr("later-epoch", &[2]);
    cluster.node(3).start();
    topics.iter().for_each(|(name, _)| _ = cluster.wait_for_isr(name, &[2, 3]));
    write(&mut cluster, "empty", &["one"]);
    cluster.admin().delete_records("trimmed", 0, 1).expect("deleted");
    topics.iter().for_each(|(name, _)| write(&mut cluster, name, &["two"]));
    // The kill sets the follower's high watermarks back.
    cluster.node(3).kill();
    topics.iter().for_each(|(name, _)| _ = cluster.wait_for_isr(name, &[2]));
    stop(&mut cluster, &[2]);
    mount(cluster.node(2));
    [3, 2].into_iter().for_each(|id| cluster.node(id).start());
    cluster.wait_for_brokers();
    let values = topics.map(|(name, _)| {
        let _needed_if_a_high_watermark_was_stored = cluster.elect(Election::Unclean, name);
        cluster.wait_for_isr(name, &[2, 3]);
        cluster.values(name)
    });
    assert_eq!(values, [["one", "two"]; 4]);
}

#[test]
fn a_snapshot_whose_retention_is_ahead_is_not_elected_over_a_longer_log() {
    let mut cluster = cluster_of(3, &[("log.retention.bytes", "100000")]);
    stop(&mut cluster, &[2]);
    cluster.node(2).set("log.retention.check.interval.ms", "50");
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster.create_topic("expiring", &[&[3, 2]], &[("segment.bytes", "1048576")]);
    let large = "x".repeat(300_000);
    write(&mut cluster, "expiring", &[&large, &large, "one"]);
    let first = cluster.node(2).data_dir().join("expiring-0/00000000000000000000.log");
    eventually("the follower's retention has run", || (!first.exists()).then_some(()));
    snapshot(cluster.node(2));
    write(&mut cluster, "expiring", &["two"]);
    cluster.node(3).kill();
    cluster.wait_for_isr("expiring", &[2]);
    stop(&mut cluster, &[2]);
    mount(cluster.node(2));
    [3, 2].into_iter().for_each(|id| cluster.node(id).start());
    cluster.wait_for_brokers();
    let _needed_if_a_high_watermark_was_stored = cluster.elect(Election::Unclean, "expiring");
    cluster.wait_for_isr("expiring", &[2, 3]);
    let values = cluster.values("expiring");
    assert_eq!(Vec::from_iter(values.iter().filter(|it| **it != large)), ["one", "two"]);
}

#[test]
fn a_snapshot_that_comes_back_waits_for_a_longer_log_whose_broker_has_died() {
    let mut cluster = cluster_of(3, &[]);
    cluster.create_topic("waiting", &[&[3, 2]], &[]);
    write(&mut cluster, "waiting", &["one"]);
    snapshot(cluster.node(3));
    write(&mut cluster, "waiting", &["two"]);
    cluster.node(2).kill();
    cluster.wait_for_isr("waiting", &[3]);
    stop(&mut cluster, &[3]);
    fs::remove_dir_all(cluster.node(3).data_dir()).expect("our own folder");
    [3, 2].into_iter().for_each(|id| cluster.node(id).start());
    assert_no_leader(&mut cluster, "waiting");
    // The pauses give the reports, and then a wrong election, time to happen.
    thread::sleep(Duration::from_secs(1));
    cluster.node(2).kill();
    stop(&mut cluster, &[3]);
    mount(cluster.node(3));
    cluster.node(3).start();
    thread::sleep(Duration::from_secs(1));
    assert_no_leader(&mut cluster, "waiting");
    cluster.node(2).start();
    cluster.wait_for_isr("waiting", &[2, 3]);
    assert_eq!(cluster.values("waiting"), ["one", "two"]);
}

#[test]
fn a_tail_that_exceeds_lowered_buffers_holds_up_no_other_partition() {
    let mut cluster = cluster_of(3, &[("millrace.shards", "1"), ("message.max.bytes", "8000000")]);
    let (topics, large) = (["large", "small-a", "small-b", "small-c"], "x".repeat(5_000_000));
    for topic in topics {
        cluster.create_topic(topic, &[&[2, 3]], &[]);
        write(&mut cluster, topic, &["one"]);
    }
    assert!(signal(cluster.node(3).pid(), Signal::Stop));
    // Whichever tail is read first, a small one very likely comes after the large one.
    for (topic, value) in topics.into_iter().zip([&*large, "tail", "tail", "tail"]) {
        let tail = batch((-1, -1), &[("", value)]);
        produce(cluster.node(2).address(), topic, (1, 100_000), &tail).expect("it is stored");
    }
    restart_only_node_3(&mut cluster, &topics);
    stop(&mut cluster, &[3]);
    start_once_without_volume(&mut cluster, &topics);
    cluster.node(2).set("millrace.buffer.bytes", "4194304");
    [2, 3].into_iter().for_each(|id| cluster.node(id).start());
    topics[1..].iter().for_each(|topic| _ = cluster.wait_for_isr(topic, &[2, 3]));
    eventually("the log names the remedy", || {
        cluster.node(2).latest_log().contains("raise millrace.buffer.bytes").then_some(())
    });
    stop(&mut cluster, &[2]);
    cluster.node(2).unset("millrace.buffer.bytes");
    cluster.node(2).start();
    cluster.wait_for_isr("large", &[2, 3]);
    assert!(cluster.values("large") == ["one", &large]);
}

#[test]
fn a_longer_log_is_not_elected_with_a_corrupt_tail_or_without_its_first_records() {
    assert_damaged_longer_logs_lose(|_, _| {});
}

#[test]
fn a_damaged_longer_log_is_not_elected_over_a_volume_that_has_come_back() {
    assert_damaged_longer_logs_lose(start_once_without_volume);
}

/// Node 3 is down before and after.
fn start_once_without_volume(cluster: &mut Cluster, topics: &[&str]) {
    unmount(cluster.node(3));
    cluster.node(3).start();
    topics.iter().for_each(|topic| assert_no_leader(cluster, topic));
    stop(cluster, &[3]);
    mount(cluster.node(3));
}

/// Kills the leader, node 2, and then its paused follower, node 3, which then runs alone.
fn restart_only_node_3(cluster: &mut Cluster, topics: &[&str]) {
    cluster.node(2).kill();
    // The controller must see this kill first, or node 3 would lose its eligibility. After a long
    // pause, it does not elect node 3 until that responds.
    let controller = cluster.node(1).address();
    let has_moved = |topic: &&str| partitions_at(controller, topic).iter().any(|it| it.leader != 2);
    eventually("node 2 no longer leads", || topics.iter().all(has_moved).then_some(()));
    cluster.node(3).kill();
    cluster.node(3).start();
    topics.iter().for_each(|topic| _ = cluster.wait_for_isr(topic, &[3]));
}

/// Only node 3 is eligible, and node 2 has longer logs. `meanwhile` runs while both are down.
fn assert_damaged_longer_logs_lose(meanwhile: impl FnOnce(&mut Cluster, &[&str])) {
    let mut cluster = cluster_of(3, &[("auto.leader.rebalance.enable", "false")]);
    let topics = ["corrupt", "headless"];
    // Each batch gets its own segment, and recovery does not read the sealed ones.
    let apart = || thread::sleep(Duration::from_millis(20));
    for topic in topics {
        cluster.create_topic(topic, &[&[2, 3]], &[("segment.ms", "1")]);
        for value in ["one", "two"] {
            write(&mut cluster, topic, &[value]);
            apart();
        }
    }
    assert!(signal(cluster.node(3).pid(), Signal::Stop));
    for topic in topics.repeat(3) {
        let tail = batch((-1, -1), &[("", "tail")]);
        produce(cluster.node(2).address(), topic, (1, 100_000), &tail).expect("it is stored");
        apart();
    }
    restart_only_node_3(&mut cluster, &topics);
    // These clean stops leave only node 3 eligible, and no journal to repair the logs of node 2.
    stop(&mut cluster, &[3]);
    cluster.node(2).start();
    stop(&mut cluster, &[2]);
    let first_of_tail = &cluster.node(2).segments("corrupt-0")[2];
    let mut bytes = fs::read(first_of_tail).expect("our own file");
    let at = bytes.windows(4).position(|it| it == b"tail").expect("the segment has the record");
    bytes[at] ^= 1;
    fs::write(first_of_tail, bytes).expect("our own file");
    let first = cluster.node(2).segments("headless-0").remove(0);
    for file in [first.with_file_name("durable-end"), first] {
        fs::remove_file(file).expect("our own file");
    }
    meanwhile(&mut cluster, &topics);
    [2, 3].into_iter().for_each(|id| cluster.node(id).start());
    for topic in topics {
        assert_eq!(cluster.wait_for(topic, "it has a leader", |it| it.leader > 0).leader, 3);
        cluster.wait_for_isr(topic, &[2, 3]);
        write(&mut cluster, topic, &["three"]);
        assert_eq!(cluster.values(topic), ["one", "two", "three"], "{topic}");
    }
    let log = cluster.node(2).latest_log();
    assert!(log.matches("corrupt-0 is offline").count() <= 1, "it was opened again: {log}");
}

#[test]
fn a_clone_of_another_node_is_not_taken_for_the_volume_that_a_partition_waits_for() {
    let mut cluster = cluster_of(3, &[]);
    cluster.create_topic("cloned", &[&[2, 3]], &[]);
    write(&mut cluster, "cloned", &["one"]);
    stop(&mut cluster, &[3]);
    write(&mut cluster, "cloned", &["two"]);
    stop(&mut cluster, &[2]);
    unmount(cluster.node(2));
    let [from, to] = [3, 2].map(|id| cluster.node(id).data_dir().to_owned());
    copy(&from, &to);
    // The operator removes the files for which the node would refuse the disk.
    fs::remove_file(to.join("millrace.meta")).expect("our own file");
    fs::remove_dir_all(to.join("__cluster_metadata")).expect("our own folder");
    cluster.node(3).start();
    for _ in 0..2 {
        cluster.node(2).start();
        assert_no_leader(&mut cluster, "cloned");
        stop(&mut cluster, &[2]);
    }
    mount(cluster.node(2));
    cluster.node(2).start();
    cluster.wait_for_isr("cloned", &[2, 3]);
    assert_eq!(cluster.values("cloned"), ["one", "two"]);
}

#[test]
fn a_partition_list_from_before_a_downgrade_hides_no_missing_directory() {
    let mut cluster = cluster_of(2, &[]);
    let list = cluster.node(2).data_dir().join("millrace.partitions");
    let outdated = eventually("the broker has listed its partitions", || fs::read(&list).ok());
    stop(&mut cluster, &[2]);
    cluster.node(2).start();
    cluster.wait_for_brokers();
    cluster.create_topic("later", &[&[2]], &[]);
    write(&mut cluster, "later", &["one"]);
    stop(&mut cluster, &[2]);
    // Releases before 0.4.0 leave the file as it is.
    fs::write(&list, outdated).expect("our own file");
    fs::remove_dir_all(list.with_file_name("later-0")).expect("our own folder");
    cluster.node(2).start();
    assert_no_leader(&mut cluster, "later");
}

#[test]
fn an_unclean_election_prefers_an_empty_log_to_deleted_records() {
    let mut cluster = cluster_of(4, &[]);
    cluster.create_topic("trimmed", &[&[4, 2, 3]], &[]);
    write(&mut cluster, "trimmed", &["one"]);
    stop(&mut cluster, &[2, 3]);
    write(&mut cluster, "trimmed", &["two", "three"]);
    assert_eq!(cluster.admin().delete_records("trimmed", 0, 3).expect("a deletion"), 3);
    cluster.node(3).start();
    cluster.wait_for("trimmed", "the empty log is in sync", |it| it.isr.len() == 2);
    stop(&mut cluster, &[3, 4]);
    [2, 3].into_iter().for_each(|id| cluster.node(id).start());
    assert_no_leader(&mut cluster, "trimmed");
    assert!(cluster.elect(Election::Unclean, "trimmed").is_none());
    assert_eq!(cluster.append("trimmed", &[("", "four")]), 3);
}

#[test]
fn an_ordinary_fail_over_sets_nothing_aside() {
    let mut cluster = cluster_of(3, &[]);
    cluster.create_topic("tail", &[&[2, 3]], &[("min.insync.replicas", "2")]);
    write(&mut cluster, "tail", &["one"]);
    // The follower cannot take so much while it is suspended, so the leader's tail stays its own.
    assert!(signal(cluster.node(3).pid(), Signal::Stop));
    let large = batch((-1, -1), &[("", &"x".repeat(900_000))]);
    for _ in 0..8 {
        produce(cluster.node(2).address(), "tail", (1, 100_000), &large).expect("it is stored");
    }
    cluster.node(2).kill();
    assert!(signal(cluster.node(3).pid(), Signal::Continue));
    cluster.wait_for("tail", "the follower leads", |it| it.leader == 3);
    cluster.node(2).start();
    cluster.wait_for_isr("tail", &[2, 3]);
    let dropped = "which were never committed";
    eventually(dropped, || cluster.node(2).log().contains(dropped).then_some(()));
    assert_eq!(set_aside(cluster.node(2)), "");
}

#[test]
fn a_node_refuses_the_disk_of_another_node() {
    let mut cluster = cluster_of(3, &[]);
    cluster.create_topic("own", &[&[2]], &[]);
    write(&mut cluster, "own", &["one"]);
    stop(&mut cluster, &[2, 3]);
    unmount(cluster.node(3));
    let [from, to] = [2, 3].map(|id| cluster.node(id).data_dir().to_owned());
    copy(&from, &to);
    cluster.node(3).spawn();
    assert_eq!(cluster.node(3).wait_for_exit().code(), Some(1));
    assert!(cluster.node(3).latest_log().contains("node.id"));
    assert_eq!(cluster.node(3).stored("own-0"), cluster.node(2).stored("own-0"));
}

#[test]
fn a_partition_that_a_crash_kept_from_being_created_needs_no_operator() {
    let mut cluster = cluster_of(2, &[]);
    let list = cluster.node(2).data_dir().join("millrace.partitions");
    eventually("the broker has listed its partitions", || list.exists().then_some(()));
    assert!(signal(cluster.node(2).pid(), Signal::Stop));
    let topic = NewTopic { assignments: vec![vec![2]], ..NewTopic::new("new") };
    let only_node_1 = ClientConfig::new(cluster.node(1).address().to_string());
    Admin::connect(only_node_1).and_then(|mut it| it.create_topic(&topic, false)).expect("created");
    cluster.node(2).kill();
    cluster.node(2).start();
    cluster.wait_for_isr("new", &[2]);
    assert!(!cluster.node(1).log().contains("unclean"));
}

#[test]
fn a_replica_that_is_reassigned_away_after_an_unclean_election_keeps_its_records() {
    let mut cluster = cluster_of(3, &[]);
    cluster.create_topic("moved", &[&[2, 3]], &[]);
    stop(&mut cluster, &[2]);
    write(&mut cluster, "moved", &["<precious>"]);
    stop(&mut cluster, &[3]);
    cluster.node(2).start();
    cluster.wait_for_brokers();
    assert!(cluster.elect(Election::Unclean, "moved").is_none());
    assert!(cluster.reassign("moved", 0, Some(&[2])).is_none());
    cluster.wait_for("moved", "it has moved", |it| it.replicas == [2]);
    cluster.node(3).start();
    assert!(set_aside(cluster.node(3)).contains("<precious>"));
}

#[test]
fn a_volume_from_before_an_unclean_election_does_not_hide_the_later_records() {
    let mut cluster = cluster_of(2, &[]);
    cluster.create_topic("single", &[&[2]], &[]);
    write(&mut cluster, "single", &["before"]);
    stop(&mut cluster, &[2]);
    unmount(cluster.node(2));
    cluster.node(2).start();
    cluster.wait_for_brokers();
    cluster.elect(Election::Unclean, "single");
    cluster.wait_for_isr("single", &[2]);
    let (address, record) = (cluster.node(2).address(), batch((-1, -1), &[("", "after")]));
    eventually("the new log is open", || produce(address, "single", (-1, 100_000), &record).ok());
    stop(&mut cluster, &[2]);
    mount(cluster.node(2));
    cluster.node(2).start();
    assert_no_leader(&mut cluster, "single");
}

#[test]
fn a_backup_is_not_taken_for_the_volume_that_a_partition_waits_for() {
    let mut cluster = cluster_of(2, &[]);
    cluster.create_topic("single", &[&[2]], &[]);
    write(&mut cluster, "single", &["one"]);
    stop(&mut cluster, &[2]);
    let data = cluster.node(2).data_dir().to_owned();
    let backup = data.with_file_name("backup");
    copy(&data, &backup);
    cluster.node(2).start();
    write(&mut cluster, "single", &["two"]);
    stop(&mut cluster, &[2]);
    unmount(cluster.node(2));
    for starts_empty_first in [false, true] {
        if starts_empty_first {
            fs::remove_dir_all(&data).expect("our own folder");
            cluster.node(2).start();
            stop(&mut cluster, &[2]);
            fs::remove_dir_all(&data).expect("our own folder");
        }
        copy(&backup, &data);
        for _ in 0..2 {
            cluster.node(2).start();
            assert_no_leader(&mut cluster, "single");
            stop(&mut cluster, &[2]);
        }
    }
    mount(cluster.node(2));
    cluster.node(2).start();
    cluster.wait_for_isr("single", &[2]);
    assert_eq!(cluster.values("single"), ["one", "two"]);
}

#[test]
fn the_log_start_of_an_unclean_leader_deletes_no_other_records() {
    let mut cluster = cluster_of(3, &[]);
    // The leader's log start is inside the follower's log, at its end, and after it.
    let topics = [("inside", 1), ("equal", 2), ("after", 3)];
    topics.iter().for_each(|(name, _)| cluster.create_topic(name, &[&[2, 3]], &[]));
    stop(&mut cluster, &[2]);
    let values = |name: &str| [format!("<{name} 0>"), format!("<{name} 1>")];
    for (name, _) in topics {
        write(&mut cluster, name, &values(name).each_ref().map(String::as_str));
    }
    stop(&mut cluster, &[3]);
    cluster.node(2).start();
    cluster.wait_for_brokers();
    for (name, start) in topics {
        assert!(cluster.elect(Election::Unclean, name).is_none());
        write(&mut cluster, name, &["a", "b", "c", "d"]);
        assert_eq!(cluster.admin().delete_records(name, 0, start).expect("a deletion"), start);
    }
    cluster.node(3).start();
    topics.iter().for_each(|(name, _)| _ = cluster.wait_for_isr(name, &[2, 3]));
    let kept = set_aside(cluster.node(3));
    for (name, _) in topics {
        assert_eq!(values(name).map(|it| kept.contains(&it)), [true; 2], "{name}");
    }
}

#[test]
fn a_replica_that_is_reassigned_away_while_it_is_down_keeps_what_a_restored_leader_lacks() {
    let mut cluster = cluster_of(3, &[]);
    cluster.create_topic("moved", &[&[2, 3]], &[]);
    write(&mut cluster, "moved", &["first"]);
    snapshot(cluster.node(2));
    write(&mut cluster, "moved", &["<precious>", "last"]);
    stop(&mut cluster, &[3, 2]);
    mount(cluster.node(2));
    cluster.node(2).start();
    cluster.wait_for_isr("moved", &[2]);
    assert!(cluster.reassign("moved", 0, Some(&[2])).is_none());
    cluster.wait_for("moved", "it has moved", |it| it.replicas == [2]);
    cluster.node(3).start();
    assert!(set_aside(cluster.node(3)).contains("<precious>"));
}
