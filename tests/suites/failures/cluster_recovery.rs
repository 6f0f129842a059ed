//! `millrace cluster recover-quorum` after the loss of most voters, and the restore of a backup.

use std::{
    fs,
    path::{Path, PathBuf},
    process::Command,
};

use millrace_net::client::admin::Election;
use millrace_tests::{
    cluster::{Cluster, Node},
    cluster_admin::{STEADY, partitions_at},
    command::{failed, run},
    kernel::Signal,
};

fn settings_file(node: &Node) -> String {
    node.data_dir().with_file_name("server.properties").display().to_string()
}

/// What a successful recovery prints.
fn recover(node: &Node, flags: &[&str], input: &str) -> String {
    let file = settings_file(node);
    let output = run(&[&["cluster", "recover-quorum", &file], flags].concat(), input);
    assert!(output.status.success(), "{output:?}");
    String::from_utf8(output.stdout).expect("text")
}

fn wipe(node: &mut Node) {
    node.kill();
    fs::remove_dir_all(node.data_dir()).expect("our own folder");
}

fn copy(from: &Path, to: &Path) {
    assert!(Command::new("cp").arg("-a").args([from, to]).status().expect("cp runs").success());
}

fn backup_of(node: &Node) -> PathBuf {
    node.data_dir().with_file_name("backup")
}

#[test]
fn one_voter_rebuilds_the_quorum_and_says_what_may_be_lost() {
    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic("kept", &[&[1, 2, 3]], &[]);
    cluster.create_topic("gone", &[&[1, 2]], &[]);
    let old_producer = cluster.producer_id();
    ["kept", "gone"].into_iter().for_each(|topic| _ = cluster.append(topic, &[("", "old")]));
    let file = settings_file(cluster.node(3));
    let arguments = ["cluster", "recover-quorum", &file];
    assert!(failed(&[&arguments[..], &["--yes"]].concat(), "").contains("another process uses"));
    cluster.node(3).kill();
    [1, 2].into_iter().for_each(|id| wipe(cluster.node(id)));
    let wiped = settings_file(cluster.node(1));
    assert!(failed(&["cluster", "recover-quorum", &wiped], "y\n").contains("has no metadata"));

    let quorum = cluster.node(3).data_dir().join("__cluster_metadata/quorum");
    let before = fs::read(&quorum).expect("our own file");
    let shown = recover(cluster.node(3), &["--dry-run"], "");
    assert!(shown.contains("one of the brokers [1, 2] has kept its disk: gone-0\n"), "{shown}");
    assert!(shown.contains("Voters:     1, 2, 3\n") && !shown.contains("kept-0"), "{shown}");
    assert_eq!(run(&arguments, "").status.code(), Some(1));
    assert_eq!(fs::read(&quorum).expect("our own file"), before);
    let done = recover(cluster.node(3), &[], "y\n");
    let kept = done.split("Its old file is ").nth(1).and_then(|it| it.split(".\n").next());
    assert_eq!(fs::read(kept.expect("the copy is named")).expect("the copy"), before);

    cluster.node(3).start();
    cluster.start_all();
    cluster.wait_for_voters(&[1, 2, 3]);
    cluster.wait_for_isr("kept", &[1, 2, 3]);
    assert_eq!(cluster.wait_for("gone", "it is listed", |_| true).leader, -1);
    assert!(cluster.elect(Election::Unclean, "gone").is_none());
    cluster.wait_for_isr("gone", &[1, 2]);
    assert!(cluster.producer_id() > old_producer + 1_000_000);
    ["kept", "gone"].into_iter().for_each(|topic| _ = cluster.append(topic, &[("", "new")]));
    assert_eq!(cluster.values("kept"), ["old", "new"]);
    assert_eq!(cluster.values("gone"), ["new"]);
}

#[test]
fn an_observer_rebuilds_the_quorum_and_an_old_voter_with_newer_metadata_joins_it() {
    let mut cluster = Cluster::configure(&["127.0.0.1"; 4], 3, &STEADY);
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster.create_topic("kept", &[&[4, 1]], &[]);
    cluster.create_topic("lagging", &[&[2, 4]], &[]);
    cluster.create_topic("moved", &[&[2]], &[]);
    ["kept", "lagging"].into_iter().for_each(|topic| _ = cluster.append(topic, &[("", "old")]));
    cluster.node(4).kill();
    cluster.create_topic("unknown", &[&[1]], &[]);
    assert!(cluster.reassign("moved", 0, Some(&[1])).is_none());
    cluster.wait_for("moved", "it has moved", |it| it.replicas == [1]);
    cluster.node(1).kill();
    [2, 3].into_iter().for_each(|id| wipe(cluster.node(id)));

    let file = settings_file(cluster.node(4));
    assert!(failed(&["cluster", "recover-quorum", &file], "y\n").contains("controller role"));
    let address = cluster.node(4).address();
    let peer = format!("127.0.0.1:{}", address.port() - 1);
    let voters = cluster.node(1).setting("controller.quorum.voters").to_owned();
    let voters = format!("{},4@{peer}", voters.split(',').next().expect("three"));
    let settings = [
        ("process.roles", "broker,controller".to_owned()),
        ("listeners", format!("PLAINTEXT://{address},CONTROLLER://{peer}")),
        ("controller.quorum.voters", voters.clone()),
    ];
    settings.iter().for_each(|(name, value)| cluster.node(4).set(name, value));
    let overrides = settings.map(|(name, value)| format!("--set={name}={value}"));
    recover(cluster.node(4), &["--yes", &overrides[0], &overrides[1], &overrides[2]], "");
    cluster.node(4).start();
    cluster.node(1).set("controller.quorum.voters", &voters);
    cluster.node(1).start();
    cluster.wait_for_voters(&[1, 4]);
    cluster.wait_for_isr("kept", &[1, 4]);
    cluster.append("kept", &[("", "new")]);
    assert_eq!(cluster.values("kept"), ["old", "new"]);
    assert_eq!(cluster.values("lagging"), ["old"]);
    assert_eq!(partitions_at(cluster.node(1).address(), "unknown"), []);
    let names = fs::read_dir(cluster.node(1).data_dir()).expect("listed").flatten();
    let names: Vec<_> = names.filter_map(|it| it.file_name().into_string().ok()).collect();
    for partition in ["unknown-0.", "moved-0."] {
        let is_kept = |name: &String| name.starts_with(partition) && name.ends_with("-stray");
        assert!(names.iter().any(is_kept), "{names:?}");
    }
}

#[test]
fn a_survivor_outside_the_isr_leads_only_after_an_unclean_election() {
    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic("behind", &[&[1, 3]], &[]);
    cluster.append("behind", &[("", "copied")]);
    cluster.node(3).kill();
    cluster.append("behind", &[("", "lost")]);
    // Node 3 gets the metadata again, but cannot catch up without the leader.
    cluster.node(1).kill();
    cluster.node(3).start();
    cluster.node(3).kill();
    [1, 2].into_iter().for_each(|id| wipe(cluster.node(id)));
    let shown = recover(cluster.node(3), &["--yes"], "");
    assert!(shown.contains("[1] has kept its disk: behind-0\n"), "{shown}");
    cluster.node(3).start();
    assert_eq!(cluster.wait_for("behind", "it is listed", |_| true).leader, -1);
    assert!(cluster.elect(Election::Unclean, "behind").is_none());
    assert_eq!(cluster.values("behind"), ["copied"]);
}

#[test]
fn a_backup_of_all_stopped_nodes_restores_the_cluster() {
    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic("saved", &[&[1, 2, 3]], &[("min.insync.replicas", "2")]);
    cluster.append("saved", &[("", "before")]);
    cluster.nodes().iter_mut().for_each(|node| assert!(node.stop(Signal::Terminate).success()));
    cluster.nodes().iter().for_each(|node| copy(node.data_dir(), &backup_of(node)));
    cluster.start_all();
    cluster.wait_for_isr("saved", &[1, 2, 3]);
    cluster.append("saved", &[("", "after")]);
    for node in cluster.nodes() {
        wipe(node);
        copy(&backup_of(node), node.data_dir());
    }
    cluster.start_all();
    cluster.wait_for_isr("saved", &[1, 2, 3]);
    cluster.append("saved", &[("", "restored")]);
    assert_eq!(cluster.values("saved"), ["before", "restored"]);
    cluster.wait_for_equal_replicas("saved-0", &[1, 2, 3]);
}
