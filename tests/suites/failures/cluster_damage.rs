//! Damage on one node's disk costs no committed record, and the node comes back by itself.

use std::{
    fs,
    io::{Read, Write},
    net::TcpStream,
    path::PathBuf,
};

use millrace_net::client::admin::Election;
use millrace_tests::{
    cluster::{Cluster, Node, eventually},
    kernel::Signal,
    port::free_ports,
};

const JOURNALS: [(&str, &str); 1] = [("millrace.journal.bytes", "1048576")];
/// With this, only the segment has a record.
const NO_JOURNALS: [(&str, &str); 1] = [("millrace.journal.bytes", "0")];

/// The file among `paths` that holds `value`, and the position in it.
fn find(paths: impl IntoIterator<Item = PathBuf>, value: &str) -> Option<(PathBuf, usize)> {
    paths.into_iter().find_map(|path| {
        let bytes = fs::read(&path).ok()?;
        Some((path, bytes.windows(value.len()).position(|it| it == value.as_bytes())?))
    })
}

fn journals(node: &Node) -> Vec<PathBuf> {
    let paths = fs::read_dir(node.data_dir()).expect("listed").flatten().map(|it| it.path());
    paths.filter(|path| path.extension().is_some_and(|it| it == "journal")).collect()
}

fn edit(path: &PathBuf, change: impl FnOnce(&mut Vec<u8>)) {
    let mut bytes = fs::read(path).expect("our own file");
    change(&mut bytes);
    fs::write(path, bytes).expect("our own file");
}

/// Commits records on the nodes 1 and 3 until `locate` finds the last one on node 1. Then kills
/// both, damages that file, and starts node 3 last.
fn survives(
    cluster: &mut Cluster,
    topic: &str,
    locate: impl Fn(&Node, &str) -> Option<(PathBuf, usize)>,
    damage: impl FnOnce(&PathBuf, usize),
) {
    cluster.create_topic(topic, &[&[1, 2, 3]], &[("min.insync.replicas", "2")]);
    cluster.node(2).kill();
    cluster.wait_for_isr(topic, &[1, 3]);
    let mut values = Vec::new();
    let (path, at) = eventually("the last record is in the file", || {
        let value = format!("<{topic} {}>", values.len());
        cluster.append(topic, &[("", &value)]);
        values.push(value.clone());
        locate(cluster.node(1), &value).filter(|_| values.len() >= 5)
    });
    [1, 3].into_iter().for_each(|id| cluster.node(id).kill());
    damage(&path, at);
    [1, 2].into_iter().for_each(|id| cluster.node(id).spawn());
    [1, 2].into_iter().for_each(|id| cluster.node(id).wait_until_ready());
    let partition = cluster.wait_for(topic, "node 3 is fenced", |it| !it.isr.contains(&3));
    assert_eq!(partition.leader, -1, "{topic}: the damaged replica leads");
    cluster.node(3).start();
    cluster.wait_for_isr(topic, &[1, 2, 3]);
    assert_eq!(cluster.values(topic), values);
    assert!(!cluster.node(1).data_dir().join("millrace.loss").exists());
}

#[test]
fn a_replica_with_a_damaged_journal_waits_for_an_intact_one() {
    let mut cluster = Cluster::start_steady(&JOURNALS);
    let locate = |node: &Node, value: &str| find(journals(node), value);
    survives(&mut cluster, "flipped", locate, |path, at| edit(path, |bytes| bytes[at] ^= 1));
    survives(&mut cluster, "missing", locate, |path, _| fs::remove_file(path).expect("removed"));
}

#[test]
fn a_replica_with_a_corrupt_last_batch_waits_for_an_intact_one() {
    let mut cluster = Cluster::start_steady(&NO_JOURNALS);
    let locate = |node: &Node, value: &str| find(node.segments("tail-0"), value);
    survives(&mut cluster, "tail", locate, |path, at| edit(path, |it| it[at..at + 4].fill(0xee)));
}

/// Repeats an unclean election until the topic has a leader, because a request can time out.
fn elect_if_needed(cluster: &mut Cluster, topic: &str) {
    eventually("the topic has a leader", || {
        let _may_not_be_needed = cluster.elect(Election::Unclean, topic);
        (cluster.wait_for(topic, "it is listed", |_| true).leader != -1).then_some(())
    });
}

/// Node 1 has the last in-sync replicas when `damage` takes a record that node 2 has too.
fn last_replica_waits(
    settings: &[(&str, &str)],
    locate: impl Fn(&Node, &str) -> Option<(PathBuf, usize)>,
    damage: impl FnOnce(&PathBuf, usize),
) {
    let mut cluster = Cluster::start_steady(settings);
    cluster.create_topic("alone", &[&[1]], &[]);
    let replicated = ["idle", "urgent", "last"];
    replicated.into_iter().for_each(|topic| cluster.create_topic(topic, &[&[1, 2]], &[]));
    let mut values = Vec::new();
    let (path, at) = eventually("the last record is in the file", || {
        let value = format!("<last {}>", values.len());
        cluster.append("last", &[("", &value)]);
        values.push(value.clone());
        locate(cluster.node(1), &value).filter(|_| values.len() >= 5)
    });
    cluster.node(2).kill();
    replicated.into_iter().for_each(|topic| _ = cluster.wait_for_isr(topic, &[1]));
    cluster.node(1).kill();
    damage(&path, at);
    // A checkpoint of the last batch would turn the truncation into a log that refuses writes.
    let _may_not_exist = fs::remove_file(cluster.node(1).data_dir().join("last-0/durable-end"));
    cluster.node(1).start();
    elect_if_needed(&mut cluster, "urgent");
    cluster.append("urgent", &[("", "an operator can end the wait")]);
    cluster.append("alone", &[("", "an only replica does not wait")]);
    // On a slow host, a checkpoint may have made the damage harmless.
    if cluster.wait_for("last", "it is listed", |_| true).leader == 1 {
        assert_eq!(cluster.values("last"), values, "the damaged replica leads");
    }
    cluster.node(2).start();
    cluster.wait_for_isr("idle", &[1, 2]);
    // The partition still waits if node 2 had stored a high watermark that proves the loss.
    elect_if_needed(&mut cluster, "last");
    cluster.wait_for_isr("last", &[1, 2]);
    assert_eq!(cluster.values("last"), values);
}

#[test]
fn the_last_in_sync_replica_waits_for_the_others_if_its_journal_is_corrupt() {
    let locate = |node: &Node, value: &str| find(journals(node), value);
    last_replica_waits(&JOURNALS, locate, |path, at| edit(path, |bytes| bytes[at] ^= 1));
}

#[test]
fn the_last_in_sync_replica_waits_for_the_others_if_its_journal_is_missing() {
    let locate = |node: &Node, value: &str| find(journals(node), value);
    last_replica_waits(&JOURNALS, locate, |path, _| fs::remove_file(path).expect("removed"));
}

#[test]
fn the_last_in_sync_replica_waits_for_the_others_if_its_last_batch_is_corrupt() {
    let locate = |node: &Node, value: &str| find(node.segments("last-0"), value);
    last_replica_waits(&NO_JOURNALS, locate, |path, at| edit(path, |it| it[at..at + 4].fill(0xee)));
}

#[test]
fn a_node_with_a_corrupt_quorum_file_and_partition_metadata_comes_back_by_itself() {
    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic("kept", &[&[3, 1, 2]], &[]);
    cluster.append("kept", &[("", "precious")]);
    cluster.node(3).kill();
    let data = cluster.node(3).data_dir().to_owned();
    edit(&data.join("__cluster_metadata/quorum"), |bytes| bytes[40] ^= 1);
    edit(&data.join("kept-0/partition.metadata"), |bytes| bytes[0] ^= 1);
    cluster.node(3).start();
    assert!(data.join("__cluster_metadata/quorum.corrupt").exists());
    cluster.wait_for_voters(&[1, 2, 3]);
    cluster.elect_preferred("kept");
    assert_eq!(cluster.values("kept"), ["precious"]);
}

fn wait_for_metric(address: &str, line: &str) {
    eventually(line, || {
        let (mut stream, mut page) = (TcpStream::connect(address).ok()?, String::new());
        stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").ok()?;
        stream.read_to_string(&mut page).ok()?;
        page.lines().any(|it| it == line).then_some(())
    });
}

#[test]
fn a_follower_keeps_committed_records_that_its_leader_has_lost() {
    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic("lost", &[&[1, 2]], &[]);
    cluster.append("lost", &[("", "precious")]);
    // The second record tells the follower that the first one is committed.
    cluster.append("lost", &[("", "second")]);
    assert!(cluster.node(2).stop(Signal::Terminate).success());
    cluster.wait_for_isr("lost", &[1]);
    assert!(cluster.node(1).stop(Signal::Terminate).success());
    for entry in fs::read_dir(cluster.node(1).data_dir().join("lost-0")).expect("listed").flatten()
    {
        if entry.file_name() != "partition.metadata" {
            fs::remove_file(entry.path()).expect("our own file");
        }
    }
    // The directory now looks like a copy from before the first record.
    fs::write(cluster.node(1).data_dir().join("lost-0/durable-end"), "").expect("our own file");
    let metrics = format!("127.0.0.1:{}", free_ports(1));
    cluster.node(2).set("millrace.metrics.listener", &metrics);
    // While the follower is down, no election can see what the leader lacks.
    cluster.node(1).start();
    cluster.wait_for("lost", "node 1 leads", |it| it.leader == 1);
    cluster.node(2).start();
    let refusal = "lost-0 refuses to drop the committed offsets 0 to ";
    eventually("the follower refuses", || {
        let log = cluster.node(2).log();
        assert!(!log.contains("copying lost-0 from its leader"), "the follower has given in");
        log.contains(refusal).then_some(())
    });
    wait_for_metric(&metrics, "millrace_diverged_replicas 1");

    assert!(cluster.node(1).stop(Signal::Terminate).success());
    fs::remove_dir_all(cluster.node(1).data_dir().join("lost-0")).expect("our own folder");
    cluster.node(1).start();
    cluster.wait_for("lost", "there is no leader", |it| it.leader == -1);
    assert!(cluster.elect(Election::Unclean, "lost").is_none());
    cluster.wait_for_isr("lost", &[1, 2]);
    assert_eq!(cluster.values("lost"), ["precious", "second"]);
    wait_for_metric(&metrics, "millrace_diverged_replicas 0");
}
