//! A cluster's protocol level rises only at its founding, on request, or for a feature in use.

use std::fs;

use millrace_net::client::admin::{AlterOp, MirrorSupport};
use millrace_tests::{
    cluster::{Cluster, Node, eventually},
    cluster_admin::STEADY,
    command::run,
};

/// A voter and a broker. The broker learns only from the controller what all nodes support.
fn start() -> Cluster {
    let mut cluster = Cluster::configure(&["127.0.0.1"; 2], 1, &STEADY);
    cluster.start_all();
    cluster
}

/// The same, as if a release with this level had founded it.
fn upgraded_from(level: u8) -> Cluster {
    let mut cluster = start();
    cluster.nodes().iter_mut().for_each(Node::kill);
    cluster.nodes().iter().for_each(|node| store_level(node, level));
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster
}

/// Rewrites the record of the level in the quorum's file, as `docs/design/format-peer.md` describes
/// it.
fn store_level(node: &Node, level: u8) {
    /// The record's length and type. Its version and the level follow.
    const RECORD: [u8; 6] = [6, 0, 0, 0, 18, 0];
    let path = node.data_dir().join("__cluster_metadata/quorum");
    let (mut bytes, mut start) = (fs::read(&path).expect("our own file"), "MRQUORUM".len());
    loop {
        let (head, rest) = bytes[start..].split_at_mut(16);
        let length = u32::from_le_bytes(head[4..8].try_into().expect("four bytes")) as usize;
        if let Some(at) = rest[..length].windows(RECORD.len()).position(|it| it == RECORD) {
            rest[at + 8] = level;
            let checksum = crc32c::crc32c_append(crc32c::crc32c(&head[..12]), &rest[..length]);
            head[12..].copy_from_slice(&checksum.to_le_bytes());
            return fs::write(path, bytes).expect("our own file");
        }
        start = (start + 16 + length).next_multiple_of(4_096);
    }
}

/// Runs a command until its output or its error contains `text`.
fn wait_until_it_says(cluster: &Cluster, line: &str, text: &str) {
    let line = format!("{line} --bootstrap-server={}", cluster.bootstrap());
    eventually(text, || {
        let output = run(&Vec::from_iter(line.split(' ')), "");
        String::from_utf8_lossy(&[output.stdout, output.stderr].concat())
            .contains(text)
            .then_some(())
    });
}

#[test]
fn a_new_cluster_has_the_highest_level_and_takes_no_other() {
    let mut cluster = start();
    let mut admin = cluster.admin();
    let protocol = admin.protocol_level().expect("a response").expect("a level");
    let level = protocol.level;
    assert_eq!(level, protocol.max);
    wait_until_it_says(&cluster, "cluster status", &format!("Protocol:    level {level}\n"));
    wait_until_it_says(&cluster, "cluster finalize-upgrade", "already");
    for (other, reason) in [(-1, "lowered"), (level - 1, "lowered"), (level + 1, "levels up to")] {
        let error = admin.raise_protocol_level(other, false).expect_err("it is refused");
        assert!(error.to_string().contains(reason), "{error}");
    }
}

#[test]
fn an_upgraded_cluster_takes_only_the_levels_that_it_uses_until_it_is_finalized() {
    let mut cluster = upgraded_from(4);
    cluster.create_topic("jobs", &[&[2]], &[]);
    cluster.append("jobs", &[("", "the job")]);
    wait_until_it_says(&cluster, "cluster finalize-upgrade --dry-run", "Would raise");
    eventually("a mirror may start", || {
        cluster.admin().mirror_support().ok().filter(|it| *it == MirrorSupport::Ready)
    });
    let earliest = "configs alter --group workers --add-config share.auto.offset.reset=earliest";
    wait_until_it_says(&cluster, earliest, "Completed");
    wait_until_it_says(
        &cluster,
        "cluster status",
        "level 4; after all nodes are upgraded, `millrace",
    );

    wait_until_it_says(
        &cluster,
        "consume jobs --share --group workers --max-messages 1",
        "the job",
    );
    wait_until_it_says(&cluster, "cluster status", "level 6;");

    cluster.node(2).kill();
    cluster.wait_for_brokers();
    wait_until_it_says(&cluster, "cluster finalize-upgrade", "Node 2 does not respond");
    let bucket = cluster.node(1).data_dir().with_file_name("bucket");
    for node in cluster.nodes() {
        node.kill();
        node.set("millrace.tier.url", &format!("file://{}", bucket.display()));
    }
    cluster.start_all();
    wait_until_it_says(&cluster, "cluster status", "level 7;");
    wait_until_it_says(&cluster, "cluster finalize-upgrade", "Raised the protocol level");
    wait_until_it_says(&cluster, "cluster finalize-upgrade", "already");
}

#[test]
fn a_feature_raises_the_level_only_while_every_node_responds() {
    let mut cluster = upgraded_from(5);
    let all = [AlterOp::Set("metrics".to_owned(), "*".to_owned())];
    cluster.node(2).kill();
    cluster.wait_for_brokers();
    let error = cluster.admin().alter_client_metrics("all", &all).expect_err("it is refused");
    assert!(error.to_string().contains("once every node"), "{error}");
    cluster.node(2).start();
    eventually("it is stored", || cluster.admin().alter_client_metrics("all", &all).ok());
    wait_until_it_says(&cluster, "cluster status", "level 6;");
}
