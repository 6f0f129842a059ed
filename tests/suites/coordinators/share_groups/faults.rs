//! A fail-over, a silent leader, and a full and a hung disk.

use std::{fs, thread, time::Duration};

use millrace_tests::{
    cluster::Cluster,
    mount::{Frozen, Mount, may_mount, may_mount_with},
    suspend::Suspended,
};

use super::*;

/// Node N has the only replica of partition N - 1, with N records and the start offset 1.
fn start_cluster() -> (Cluster, Coordinator, i32) {
    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic(TOPIC, &[&[1], &[2], &[3]], &[]);
    for node in [1, 2, 2, 3, 3, 3] {
        let mut leader = Connection::open(cluster.node(node).address()).expect("it listens");
        eventually("a write", || leader.produce(TOPIC, node - 1, b"job").ok());
    }
    let group = Coordinator::among(&cluster.brokers());
    let node = cluster.wait_for_isr("__consumer_offsets", &[1, 2, 3]).leader;
    group.reset(&[1; 3]).expect("a reset");
    wait_for_lag(group, None);
    (cluster, group, node)
}

/// The lag is unknown only in the partition of the `absent` node.
fn wait_for_lag(group: Coordinator, absent: Option<i32>) {
    let lag = |node| if Some(node) == absent { -1 } else { i64::from(node) - 1 };
    let expected = [1, 2, 3].map(|node| (1, lag(node)));
    eventually("the lag", || group.offsets().ok().filter(|it| *it == expected));
}

#[test]
fn members_and_offsets_survive_a_fail_over() {
    let (mut cluster, group, node) = start_cluster();
    let (epoch, _) = group.join("a").expect("a member");
    let other = Coordinator(cluster.node(node % 3 + 1).address());
    assert_eq!(other.heartbeat("a", epoch), Err(ErrorCode::NotCoordinator));
    cluster.node(node).kill();
    let group = Coordinator::among(&cluster.brokers());
    assert_eq!(group.heartbeat("a", epoch), Ok((epoch, None)));
    wait_for_lag(group, Some(node));
}

#[test]
#[ignore = "it waits for a timeout of 3 s"]
fn a_silent_leader_hides_only_its_own_lag() {
    let (mut cluster, group, node) = start_cluster();
    let _suspended = Suspended::new(cluster.node(node % 3 + 1).pid()).expect("our own process");
    wait_for_lag(group, Some(node % 3 + 1));
}

fn start_on(disk: &Mount) -> (Broker, Coordinator) {
    let options = Options { data_dir: Some(disk.path().join("data")), ..Options::default() };
    // A full disk starts retention, and the records are from 1970.
    start(options.with("log.retention.ms", "-1"))
}

#[test]
fn a_full_disk_loses_no_confirmed_reset() {
    if !may_mount() {
        return;
    }
    let disk = Mount::tmpfs("size=128m");
    let (mut broker, group) = start_on(&disk);
    (0..8).for_each(|_| _ = group.connect().produce(TOPIC, 0, b"job").expect("acknowledged"));
    group.reset(&[7]).expect("a reset");
    let filler = disk.fill_blocks_and_reserve().expect("a full disk");
    // Long member IDs use up the space that the log has reserved.
    let join = |at| group.send(&joining(&format!("g{at}"), &"m".repeat(30_000), &[TOPIC])).err();
    assert_eq!((0..2_000).find_map(join), Some(ErrorCode::NotCoordinator));
    fs::remove_file(filler).expect("our own file");
    assert_eq!(eventually("it reloads", || group.offsets().ok()), [(7, 1)]);
    eventually("it writes again", || group.reset(&[8]).ok());
    kill_and_restart(&mut broker);
    assert_eq!(group.offsets(), Ok(vec![(8, 0)]));
}

#[test]
fn a_reset_is_not_confirmed_while_the_disk_hangs() {
    if !may_mount_with(&["mkfs.ext4", "fsfreeze"]) {
        return;
    }
    let disk = Mount::ext4(96, 2_000);
    let (_broker, group) = start_on(&disk);
    let frozen = Frozen::new(&disk);
    let reset = thread::spawn(move || group.reset(&[7]));
    thread::sleep(Duration::from_millis(200));
    assert!(!reset.is_finished());
    drop(frozen);
    assert_eq!(reset.join().expect("no panic"), Ok(()));
    assert_eq!(group.offsets(), Ok(vec![(7, 0)]));
}
