//! The files and format commands that form one Kafka cluster form one Millrace cluster.

mod addresses;
mod alone;
mod drawn;
mod formatting;
mod founding;
mod mistakes;

use std::{fs, path::Path, process::Output};

use millrace_tests::{
    broker::millrace,
    cluster::{Cluster, Node, eventually},
    cluster_admin::STEADY,
    command::{finish, run},
};

const VOTERS: &str = "controller.quorum.voters";
const BOOTSTRAP: &str = "controller.quorum.bootstrap.servers";
const ID: &str = "shop-cluster-01";

/// Stopped nodes, of which the first `controllers` have both roles and are the listed voters.
fn configure(nodes: usize, controllers: usize) -> Cluster {
    Cluster::configure(&vec!["127.0.0.1"; nodes], controllers, &STEADY)
}

/// The `HOST:PORT` of a node's controller listener.
fn controller_address(node: &Node) -> String {
    node.setting("listeners").split_once("CONTROLLER://").expect("a controller").1.to_owned()
}

/// Replaces every node's voters by the addresses of these nodes as bootstrap servers.
fn bootstrap_from(cluster: &mut Cluster, ids: &[i32]) {
    let servers: Vec<_> = ids.iter().map(|id| controller_address(cluster.node(*id))).collect();
    for node in cluster.nodes() {
        node.unset(VOTERS);
        node.set(BOOTSTRAP, &servers.join(","));
    }
}

/// Runs our `kafka-storage.sh` with the node's file.
fn storage(node: &Node, arguments: &[&str]) -> Output {
    let file = node.write_settings();
    let scripts = file.with_file_name("bin");
    if !scripts.exists() {
        assert!(run(&["shims", "install", &scripts.to_string_lossy()], "").status.success());
    }
    let mut command = millrace(Path::new("sh"));
    command.arg(scripts.join("kafka-storage.sh")).args(arguments).arg("-c").arg(file);
    finish(command, "")
}

fn format(node: &Node, flags: &[&str]) {
    let output = storage(node, &[&["format", "-t", ID], flags].concat());
    assert!(output.status.success(), "{output:?}");
}

fn wipe(node: &mut Node) {
    node.kill();
    fs::remove_dir_all(node.data_dir()).expect("our own folder");
}

fn start(cluster: &mut Cluster, ids: &[i32]) {
    ids.iter().for_each(|id| cluster.node(*id).spawn());
    ids.iter().for_each(|id| cluster.node(*id).wait_until_ready());
}

/// Waits until the node has logged `text` in its latest run, without having served.
fn wait_until_it_says(node: &Node, text: &str) {
    eventually(text, || {
        let log = node.latest_log();
        assert!(!log.contains(" ready on "), "{log}");
        log.contains(text).then_some(())
    });
}

/// Checks that all running brokers list each other and replicate one topic.
fn assert_one_cluster(cluster: &mut Cluster, topic: &str, brokers: &[i32]) {
    cluster.wait_for_brokers();
    cluster.create_topic(topic, &[brokers], &[]);
    cluster.wait_for_isr(topic, brokers);
    cluster.append(topic, &[("", topic)]);
    assert_eq!(cluster.values(topic), [topic]);
}

fn cluster_id(cluster: &mut Cluster) -> String {
    cluster.admin().describe_cluster().expect("a description").cluster_id
}
