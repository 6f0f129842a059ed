//! The quorum after an operator has restored, truncated, copied, formatted or recovered a node.

use std::{fs, path::PathBuf, process::Command, thread, time::Duration};

use millrace_tests::{
    cluster::{Cluster, Node, eventually},
    command::run,
    kernel::{Signal, signal},
};

use super::{
    assert_one_cluster, configure, controller_address, format, start, wait_until_it_says, wipe,
};

/// Running nodes, of which the first `voters` have the controller role.
fn running(nodes: usize, voters: i32) -> Cluster {
    let mut cluster = configure(nodes, usize::try_from(voters).expect("positive"));
    cluster.nodes().iter().for_each(|node| format(node, &[]));
    cluster.start_all();
    cluster.wait_for_voters(&Vec::from_iter(1..=voters));
    // The last change of the voters is complete once all nodes have a later entry.
    cluster.create_topic("early", &[&[1]], &[]);
    cluster
}

fn quorum_file(node: &Node) -> PathBuf {
    node.data_dir().join("__cluster_metadata/quorum")
}

fn back_up(node: &mut Node) {
    node.kill();
    let (data, mut copy) = (node.data_dir(), Command::new("cp"));
    copy.arg("-a").arg(data).arg(data.with_file_name("backup"));
    assert!(copy.status().expect("cp runs").success());
    node.start();
}

fn restore(node: &mut Node) {
    wipe(node);
    fs::rename(node.data_dir().with_file_name("backup"), node.data_dir()).expect("our own folder");
}

fn recover(node: &Node) {
    let file = node.write_settings().display().to_string();
    assert!(run(&["cluster", "recover-quorum", "--yes", &file], "").status.success());
}

/// Waits until the node's checkpoint names an entry from after this call.
fn wait_for_checkpoint(cluster: &mut Cluster, id: i32) {
    let path = quorum_file(cluster.node(id)).with_extension("checkpoint");
    // The first write may have begun already.
    for topic in ["first", "second"] {
        let before = fs::read(&path).ok();
        cluster.create_topic(topic, &[&[id]], &[]);
        eventually("a checkpoint is written", || (fs::read(&path).ok() != before).then_some(()));
    }
}

fn assert_exits_saying(node: &mut Node, text: &str) {
    assert_eq!(node.wait_for_exit().code(), Some(1));
    assert!(node.latest_log().contains(text), "{}", node.latest_log());
}

/// Whether the node has a directory of the topic, in use or set aside.
fn has_files_of(node: &Node, topic: &str) -> bool {
    let mut find = Command::new("find");
    find.arg(node.data_dir()).args([
        "-path",
        &format!("*/{topic}-0*.log"),
        "!",
        "-path",
        "*delete*",
    ]);
    !find.output().expect("find runs").stdout.is_empty()
}

#[test]
fn a_restored_voter_and_a_lagging_one_elect_no_controller() {
    let mut cluster = running(4, 3);
    back_up(cluster.node(1));
    cluster.node(3).kill();
    assert_one_cluster(&mut cluster, "late", &[4]);
    cluster.node(2).kill();
    restore(cluster.node(1));
    [1, 3].iter().for_each(|id| cluster.node(*id).spawn());
    wait_until_it_says(cluster.node(1), "lacks metadata that node 4 has seen committed");
    cluster.start_all();
    assert_one_cluster(&mut cluster, "healed", &[1, 2, 3]);
    assert_eq!(cluster.values("late"), ["late"]);
}

/// Node 1 is on a backup, node 3 has missed the topic `late`, and all nodes are down.
fn stopped_after_a_restore() -> Cluster {
    let mut cluster = running(3, 3);
    back_up(cluster.node(1));
    assert_one_cluster(&mut cluster, "kept", &[3]);
    cluster.node(3).kill();
    assert_one_cluster(&mut cluster, "late", &[2]);
    cluster.node(2).kill();
    restore(cluster.node(1));
    cluster
}

/// Nodes 1 and 3 of that cluster run.
fn restored_without_a_witness() -> Cluster {
    let mut cluster = stopped_after_a_restore();
    [1, 3].iter().for_each(|id| cluster.node(*id).spawn());
    wait_until_it_says(cluster.node(3), "node 1 runs on an old copy of its disk");
    cluster
}

#[test]
fn an_election_in_progress_does_not_count_the_vote_of_an_old_copy() {
    let mut cluster = stopped_after_a_restore();
    let pause = || thread::sleep(Duration::from_secs(2));
    cluster.node(3).spawn();
    pause();
    // Node 3 is a candidate when it wakes up, and node 1 is ready to vote by then.
    assert!(signal(cluster.node(3).pid(), Signal::Stop));
    cluster.node(1).spawn();
    pause();
    assert!(signal(cluster.node(3).pid(), Signal::Continue));
    pause();
    wait_until_it_says(cluster.node(3), "node 1 runs on an old copy of its disk");
    cluster.start_all();
    assert_one_cluster(&mut cluster, "healed", &[1, 2, 3]);
    assert_eq!(cluster.values("late"), ["late"]);
}

#[test]
fn a_deposed_controller_commits_nothing_with_an_old_copy() {
    let mut cluster = running(3, 3);
    back_up(cluster.node(2));
    assert_one_cluster(&mut cluster, "kept", &[1]);
    assert!(signal(cluster.node(1).pid(), Signal::Stop));
    // The other two commit their registrations in a term that node 1 never hears of.
    for step in [Node::kill, Node::spawn, Node::wait_until_ready, Node::kill] {
        [2, 3].iter().for_each(|id| step(cluster.node(*id)));
    }
    restore(cluster.node(2));
    cluster.node(2).spawn();
    assert!(signal(cluster.node(1).pid(), Signal::Continue));
    eventually("node 1 waits", || {
        assert!(!cluster.node(2).latest_log().contains(" ready on "), "node 1 has committed");
        cluster.node(1).latest_log().contains("node 2 runs on an old copy").then_some(())
    });
    cluster.start_all();
    assert_one_cluster(&mut cluster, "healed", &[1, 2, 3]);
    assert_eq!(cluster.values("kept"), ["kept"]);
}

/// Waits until the node's quorum file has a run number of node 1 above `earlier`, and returns it.
fn wait_for_run_of_node_1(node: &Node, earlier: u64) -> u64 {
    // Metadata record 25 has 32 bytes. It starts with its type, version and node ID.
    let number = |record: &[u8]| {
        let fields = record.strip_prefix(&[25, 0, 1, 0, 1, 0, 0, 0])?;
        Some(u64::from_le_bytes(*fields.last_chunk()?))
    };
    eventually("node 1 has registered its run", || {
        fs::read(quorum_file(node)).ok()?.windows(32).filter_map(number).find(|it| *it > earlier)
    })
}

/// Three nodes that are only controllers and one broker, which are all down. Node 1 has a backup
/// from an earlier run, and node 3 has missed the topic `late`.
fn dedicated_controllers(snapshot_entries: &str) -> Cluster {
    let mut cluster = configure(4, 3);
    for node in &mut cluster.nodes()[..3] {
        node.set("listeners", &format!("CONTROLLER://{}", controller_address(node)));
        node.set("process.roles", "controller");
        node.set("millrace.quorum.snapshot.entries", snapshot_entries);
    }
    cluster.nodes().iter().for_each(|node| format(node, &[]));
    cluster.start_all();
    cluster.wait_for_voters(&[1, 2, 3]);
    assert_one_cluster(&mut cluster, "early", &[4]);
    let first_run = wait_for_run_of_node_1(cluster.node(3), 0);
    back_up(cluster.node(1));
    wait_for_run_of_node_1(cluster.node(3), first_run);
    cluster.node(3).kill();
    assert_one_cluster(&mut cluster, "late", &[4]);
    [4, 2, 1].iter().for_each(|id| cluster.node(*id).kill());
    cluster
}

#[test]
fn a_restored_dedicated_controller_waits_for_the_absent_voter() {
    for snapshot_entries in ["10000", "2"] {
        let mut cluster = dedicated_controllers(snapshot_entries);
        restore(cluster.node(1));
        [1, 3].iter().for_each(|id| cluster.node(*id).spawn());
        eventually("node 3 waits", || {
            cluster.node(3).latest_log().contains("node 1 runs on an old copy").then_some(())
        });
        cluster.start_all();
        assert_one_cluster(&mut cluster, "healed", &[4]);
        assert_eq!(cluster.values("late"), ["late"]);
    }
}

#[test]
fn a_dedicated_controller_that_has_only_crashed_waits_for_no_absent_voter() {
    let mut cluster = dedicated_controllers("10000");
    start(&mut cluster, &[1, 3, 4]);
    assert_one_cluster(&mut cluster, "next", &[4]);
    assert_eq!(cluster.values("late"), ["late"]);
}

#[test]
fn a_voter_from_an_earlier_run_waits_for_the_absent_one() {
    let mut cluster = restored_without_a_witness();
    cluster.start_all();
    assert_one_cluster(&mut cluster, "healed", &[1, 2, 3]);
    assert_eq!(cluster.values("late"), ["late"]);
}

#[test]
fn a_recovery_ends_the_wait_if_the_absent_voter_is_lost() {
    let mut cluster = restored_without_a_witness();
    cluster.nodes().iter_mut().for_each(Node::kill);
    wipe(cluster.node(2));
    recover(cluster.node(3));
    cluster.node(3).start();
    cluster.start_all();
    assert_one_cluster(&mut cluster, "healed", &[1, 2, 3]);
    assert_eq!(cluster.values("kept"), ["kept"]);
}

#[test]
fn a_voter_with_a_truncated_file_is_its_own_witness() {
    let mut cluster = running(3, 3);
    cluster.node(3).kill();
    let path = quorum_file(cluster.node(1));
    let start_of_file = fs::read(&path).expect("our own file");
    assert_one_cluster(&mut cluster, "late", &[1, 2]);
    wait_for_checkpoint(&mut cluster, 1);
    cluster.nodes().iter_mut().for_each(Node::kill);
    fs::write(path, start_of_file).expect("our own file");
    [1, 3].iter().for_each(|id| cluster.node(*id).spawn());
    wait_until_it_says(cluster.node(3), "lacks metadata that node 1 has seen committed");
    cluster.start_all();
    assert_eq!(cluster.values("late"), ["late"]);
}

#[test]
fn a_copy_of_another_voters_file_makes_a_new_member() {
    let mut cluster = running(3, 3);
    cluster.nodes().iter_mut().for_each(Node::kill);
    fs::copy(quorum_file(cluster.node(1)), quorum_file(cluster.node(3))).expect("our own file");
    cluster.start_all();
    cluster.wait_for_voters(&[1, 2, 3]);
    assert_one_cluster(&mut cluster, "healed", &[1, 2, 3]);
}

#[test]
fn a_broker_does_not_follow_an_only_voter_that_was_restored() {
    let mut cluster = running(2, 1);
    back_up(cluster.node(1));
    assert_one_cluster(&mut cluster, "late", &[2]);
    wait_for_checkpoint(&mut cluster, 2);
    cluster.node(2).kill();
    restore(cluster.node(1));
    cluster.node(1).start();
    cluster.node(2).spawn();
    assert_exits_saying(cluster.node(2), "has committed other metadata than this node");

    cluster.node(1).kill();
    recover(cluster.node(1));
    cluster.start_all();
    assert_one_cluster(&mut cluster, "healed", &[1, 2]);
    assert!(has_files_of(cluster.node(2), "late"));
}

#[test]
fn a_recovery_is_cancelled_if_the_old_voters_start_first() {
    let mut cluster = running(3, 3);
    cluster.nodes().iter_mut().for_each(Node::kill);
    recover(cluster.node(3));
    start(&mut cluster, &[1, 2]);
    assert_one_cluster(&mut cluster, "meanwhile", &[1, 2]);
    cluster.node(3).start();
    assert_one_cluster(&mut cluster, "healed", &[1, 2, 3]);
    assert!(has_files_of(cluster.node(1), "meanwhile"));
    assert_eq!(cluster.values("meanwhile"), ["meanwhile"]);
    assert!(cluster.node(3).latest_log().contains("recover-quorum is cancelled"));
}

#[test]
fn two_recovered_nodes_form_one_quorum() {
    let mut cluster = running(3, 3);
    assert_one_cluster(&mut cluster, "kept", &[1, 2, 3]);
    cluster.nodes().iter_mut().for_each(Node::kill);
    wipe(cluster.node(1));
    [2, 3].iter().for_each(|id| recover(cluster.node(*id)));
    cluster.start_all();
    cluster.wait_for_voters(&[1, 2, 3]);
    assert_eq!(cluster.values("kept"), ["kept"]);
}

#[test]
fn a_broker_that_runs_during_a_recovery_keeps_the_topics_that_the_survivor_lacks() {
    let mut cluster = running(4, 3);
    cluster.node(3).kill();
    assert_one_cluster(&mut cluster, "late", &[4]);
    let logged = cluster.node(4).log().len();
    [1, 2].iter().for_each(|id| wipe(cluster.node(*id)));
    // The recovery would be cancelled while the broker still reports a working quorum.
    eventually("the broker has noticed the loss of the quorum", || {
        cluster.node(4).log()[logged..].contains("waiting for the quorum").then_some(())
    });
    recover(cluster.node(3));
    cluster.node(3).start();
    eventually("the broker exits", || {
        assert!(has_files_of(cluster.node(4), "late"));
        cluster.node(4).has_exited().then_some(())
    });
    assert_exits_saying(cluster.node(4), "start it again to join the recovered quorum");
    cluster.node(4).start();
    assert!(has_files_of(cluster.node(4), "late"));
}

#[test]
fn a_broker_without_its_quorum_file_gives_up_no_partition_for_a_second_cluster() {
    let mut cluster = running(2, 1);
    assert_one_cluster(&mut cluster, "kept", &[2]);
    wait_for_checkpoint(&mut cluster, 2);
    back_up(cluster.node(2));
    // Both nodes start once without their volumes, so the second cluster knows the broker's ID.
    cluster.nodes().iter_mut().for_each(wipe);
    cluster.nodes().iter().for_each(|node| format(node, &[]));
    cluster.start_all();
    let broker = cluster.node(2);
    restore(broker);
    fs::remove_file(quorum_file(broker)).expect("our own file");
    broker.spawn();
    eventually("the broker exits", || {
        assert!(has_files_of(broker, "kept"));
        broker.has_exited().then_some(())
    });
    assert_exits_saying(broker, "this node has data of the first one");
    fs::remove_file(quorum_file(broker).with_extension("checkpoint")).expect("our own file");
    broker.start();
    assert!(has_files_of(broker, "kept"));
}
