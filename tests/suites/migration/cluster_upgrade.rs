//! A log directory from before clusters opens whole, and grows to three nodes only on request.
//! `tests/fixtures/README.md` says what it holds.

use std::{fs, process::Command};

use millrace_net::client::admin::{QuotaKind, Resource};
use millrace_tests::{
    cluster::{Cluster, Node, eventually},
    cluster_admin::{STEADY, partitions_at},
    command::run,
    kernel::Signal,
};

const FIXTURE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/fixtures/data-205243c.tar.gz");

/// Stopped nodes whose settings list three voters. Node 1 has the old directory.
fn configure() -> Cluster {
    // The fixture's committed offsets must not expire as it ages.
    let settings = [&STEADY[..], &[("offsets.retention.minutes", "100000000")]].concat();
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &settings);
    let folder = cluster.node(1).data_dir();
    fs::create_dir(folder).expect("our own folder");
    let unpacked = Command::new("tar").args(["-xzf", FIXTURE, "-C"]).arg(folder).status();
    assert!(unpacked.expect("tar runs").success());
    cluster
}

/// Gives every node the settings of a cluster that node 1 begins. Returns the former voter list.
fn enable_cluster(cluster: &mut Cluster) -> String {
    let voters = cluster.node(1).setting("controller.quorum.voters").to_owned();
    let founder = voters.split([',', '@']).nth(1).expect("an address");
    for node in cluster.nodes() {
        node.unset("controller.quorum.voters");
        node.set("controller.quorum.bootstrap.servers", founder);
        node.set("millrace.cluster.enable", "true");
    }
    voters
}

fn assert_whole(cluster: &mut Cluster) {
    let mut admin = cluster.admin();
    let metadata = admin.metadata(None).expect("metadata");
    assert_eq!(metadata.cluster_id.as_deref(), Some("zdtZQeTWRf6c2wVkPPqBRw"));
    let topics = metadata.topics.iter().map(|(name, it)| (name.as_str(), it.partitions.len()));
    assert_eq!(
        topics.collect::<Vec<_>>(),
        [("__consumer_offsets", 2), ("orders", 2), ("table", 1)]
    );
    let orders = Resource::Topic("orders".into());
    let settings = admin.describe_configs(&orders, Some(&["retention.ms"])).expect("settings");
    assert_eq!(settings[0].value.as_deref(), Some("-1"));
    assert_eq!(admin.describe_quotas(&[(QuotaKind::ClientId, None)]).expect("quotas").len(), 1);
    assert_eq!(admin.group_offsets("readers").expect("offsets")[&("orders".into(), 0)].offset, 5);
    assert_eq!(cluster.values("orders"), ["2", "3", "4", "5", "6", "7", "8", "9"]);
    assert_eq!(cluster.read("table", 0), [(0, "key".into(), "value".into())]);
    assert!(cluster.producer_id() > 1_000, "the fixture's producer IDs are not used again");
}

#[test]
fn an_old_directory_stays_alone_until_it_is_converted_and_then_grows_to_three_nodes() {
    let mut cluster = configure();
    cluster.node(1).spawn();
    assert_eq!(cluster.node(1).wait_for_exit().code(), Some(1));
    assert!(cluster.node(1).log().contains("belongs to a single node"));
    cluster.node(1).set("millrace.cluster.enable", "false");
    cluster.node(1).start();
    assert_whole(&mut cluster);
    assert!(cluster.node(1).stop(Signal::Terminate).success());

    let voters = enable_cluster(&mut cluster);
    cluster.node(1).start();
    cluster.wait_for_voters(&[1]);
    assert_whole(&mut cluster);
    cluster.start_all();
    cluster.wait_for_voters(&[1, 2, 3]);
    cluster.wait_for_brokers();
    for (topic, partition) in [("orders", 0), ("orders", 1), ("table", 0)] {
        assert!(cluster.reassign(topic, partition, Some(&[1, 2, 3])).is_none());
    }
    for topic in ["orders", "table", "__consumer_offsets"] {
        cluster.wait_for_isr(topic, &[1, 2, 3]);
    }

    // The new nodes have everything, also after the founder has lost its disk.
    let founder = cluster.node(1);
    founder.kill();
    fs::remove_dir_all(founder.data_dir()).expect("our own folder");
    cluster.wait_for_isr("orders", &[2, 3]);
    assert_whole(&mut cluster);
    cluster.node(1).set("controller.quorum.voters", &voters);
    cluster.node(1).start();
    cluster.wait_for_isr("orders", &[1, 2, 3]);
    cluster.wait_for_equal_replicas("orders-0", &[1, 2, 3]);
}

/// The file of a single node often sets the default to one replica.
#[test]
fn a_topic_with_one_replica_gets_a_warning_once_the_node_has_grown() {
    let mut cluster = configure();
    enable_cluster(&mut cluster);
    cluster.nodes().iter_mut().for_each(|node| node.set("default.replication.factor", "1"));
    let server = format!("--bootstrap-server={}", cluster.node(1).address());
    let create = |name: &str, flags: &[&str]| {
        let output = run(&[&["topics", "create", "--topic", name, &server], flags].concat(), "");
        assert_eq!(output.stdout, format!("Created topic {name}.\n").as_bytes(), "{output:?}");
        String::from_utf8(output.stderr).expect("text")
    };
    cluster.node(1).start();
    cluster.wait_for_brokers();
    assert!(!create("alone", &[]).contains("one replica"));
    cluster.start_all();
    cluster.wait_for_brokers();
    let advice = "`millrace cluster balance --topic thin --replication-factor 3`";
    let said = create("thin", &[]);
    assert!(said.contains("one replica in a cluster of 3") && said.contains(advice), "{said}");
    assert!(said.contains("default.replication.factor"), "{said}");
    assert!(!create("chosen", &["--replication-factor=1"]).contains("one replica"));
    assert!(!create("safe", &["--replication-factor=3"]).contains("one replica"));
    assert!(run(&["produce", "--topic=automatic", &server], "a\n").status.success());
    let log = eventually("the log warns", || {
        Some(cluster.node(1).log())
            .filter(|it| it.contains("WARN  topic automatic has one replica"))
    });
    assert!(!log.contains("topic alone has one") && !log.contains("topic safe has one"), "{log}");
}

#[test]
#[ignore = "long: kills a node at 40 moments of its conversion"]
fn a_conversion_survives_a_kill_at_any_moment() {
    for delay_ms in (0..200).step_by(5) {
        let mut cluster = configure();
        enable_cluster(&mut cluster);
        cluster.node(1).spawn();
        std::thread::sleep(std::time::Duration::from_millis(delay_ms));
        cluster.nodes().iter_mut().for_each(Node::kill);
        cluster.node(1).start();
        assert_eq!(partitions_at(cluster.node(1).address(), "orders").len(), 2);
        assert_whole(&mut cluster);
    }
}
