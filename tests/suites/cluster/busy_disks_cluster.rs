//! A replica that catches up queues little at its disk, and does not hold up other partitions.

use std::{
    env,
    ops::Range,
    path::Path,
    process::Command,
    thread,
    time::{Duration, Instant},
};

use millrace_tests::{
    broker::fresh_folder,
    cluster::{Cluster, eventually},
    cluster_admin::{STEADY, partitions_at},
    command::run,
    imitated::{Disk, Model},
    kernel::Signal,
    mount::may_mount_with,
    slow_sync::SlowSync,
    speed,
    wire::{ApiKey, Connection, one_record_batch, produce_body, produced_at},
};

use crate::protocol::connection_tuning::{peer_port, socket_figures};

const ALL: [i32; 3] = [1, 2, 3];
const MIB: u64 = 1 << 20;
const BATCH_BYTES: usize = 250_000;
const THROTTLED: &str = "leader.replication.throttled.replicas";

fn fill(cluster: &mut Cluster, topic: &str, batches_per_partition: usize) {
    let batch = one_record_batch(&vec![7; BATCH_BYTES]);
    for (index, partition) in (0..).zip(partitions_at(cluster.node(1).address(), topic)) {
        let leader = cluster.node(partition.leader).address();
        let mut connection = Connection::open(leader).expect("it accepts");
        let body = produce_body(topic, index, &batch);
        for _ in 0..batches_per_partition {
            let response = connection.call(ApiKey::Produce, 7, &body).expect("a response");
            produced_at(&response).expect("acknowledged");
        }
    }
}

fn alter(cluster: &mut Cluster, flags: &[&str]) {
    let server = cluster.node(1).address().to_string();
    let output = run(&[&["configs", "alter", "-b", &server], flags].concat(), "");
    assert!(output.status.success(), "{output:?}");
}

/// Node 1 leads a large and a small backlog for node 2, whose disk then stalls. Checks that
/// `expected` bytes of the large one are sent, and after them all of the small one.
fn check_bytes_for_a_stalled_disk(mut cluster: Cluster, expected: Range<u64>) {
    let disks = SlowSync::attach(&mut cluster);
    // The bytes are counted on one socket, which must outlast a stall of either node.
    cluster.nodes().iter_mut().for_each(|node| node.set("replica.socket.timeout.ms", "3600000"));
    cluster.start_all();
    cluster.wait_for_brokers();
    alter(&mut cluster, &["--broker", "1", "--add-config", "leader.replication.throttled.rate=1"]);
    let batches = 24 + usize::try_from(expected.end).expect("small") / BATCH_BYTES;
    for (topic, partitions, batches) in [("large", 2_u8, batches), ("small", 1, 5)] {
        cluster.create_topic(topic, &vec![&[1][..]; partitions.into()], &[(THROTTLED, "*")]);
        fill(&mut cluster, topic, batches);
        for partition in 0..partitions {
            cluster.reassign(topic, partition.into(), Some(&[1, 2]));
        }
    }
    let filter = format!("sport = :{}", peer_port(cluster.node(1)));
    let sent = || socket_figures(&filter, "bytes_acked:").into_iter().max().unwrap_or(0);
    // A stalled node is silent too. Sending has stopped once the leader only answers a keepalive.
    let settled = |least: u64| {
        eventually(&format!("{least} bytes are sent"), || {
            let before = Some(sent()).filter(|bytes| *bytes >= least)?;
            let after = eventually("the leader answers a keepalive", || {
                thread::sleep(Duration::from_millis(500));
                Some(sent()).filter(|bytes| *bytes > before)
            });
            (after < before + 10_000).then_some(after)
        })
    };
    // The throttle lets one batch of each partition pass.
    let before = settled(3 * BATCH_BYTES as u64);
    disks.set(&[2], (600_000, 600_000));
    alter(&mut cluster, &["--topic", "large", "--delete-config", THROTTLED]);
    let large = settled(before + expected.start) - before;
    assert!(expected.contains(&large), "{large} bytes wait for the disk, not {expected:?}");
    alter(&mut cluster, &["--topic", "small", "--delete-config", THROTTLED]);
    let others = before + 4 * BATCH_BYTES as u64;
    let large = settled(others + large) - others;
    assert!(expected.contains(&large), "{large} bytes wait in the end, not {expected:?}");
}

#[test]
fn a_backlog_waits_at_the_leader_and_a_small_one_overtakes_it() {
    check_bytes_for_a_stalled_disk(Cluster::configure(&["127.0.0.1"; 2], 1, &STEADY), MIB..4 * MIB);
}

#[test]
#[ignore = "needs root and Python"]
fn the_window_follows_the_round_trip() {
    const INSIDE: &str = "MILLRACE_TEST_IS_DISTANT";
    if env::var_os(INSIDE).is_some() {
        let mut cluster = Cluster::configure(&["192.0.2.1"; 2], 1, &STEADY);
        let voter = format!("1@192.0.2.2:{}", peer_port(cluster.node(1)));
        cluster.nodes().iter_mut().for_each(|node| node.set("controller.quorum.voters", &voter));
        // A quarter of these buffers is granted. A backlog gets half of the window of 28 MiB.
        cluster.node(2).set("millrace.buffer.bytes", &(96 * MIB).to_string());
        check_bytes_for_a_stalled_disk(cluster, 12 * MIB..16 * MIB);
    } else if may_mount_with(&["python3", "ip", "unshare"]) {
        let mut command = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../bench/distant.py"));
        command.arg("30").arg(env::current_exe().expect("this program")).env(INSIDE, "1");
        command.args(["--ignored", "--exact", thread::current().name().expect("this test")]);
        let output = command.output().expect("the script starts");
        let text = String::from_utf8_lossy(&output.stdout);
        assert!(text.contains("ok. 1 passed"), "{text}{}", String::from_utf8_lossy(&output.stderr));
    }
}

#[test]
#[ignore = "needs root, and writes 4 GB"]
fn a_node_that_returns_far_behind_stays_healthy_and_a_quiet_topic_is_soon_in_sync() {
    if !may_mount_with(&["mkfs.xfs", "losetup"]) {
        return;
    }
    let point = fresh_folder("imitated");
    let disk = Disk::new(Model::BASIC, "xfs", 8 << 10, Path::new("/dev/shm"), point.path());
    let disk = disk.expect("a disk");
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &[("millrace.shards", "12")]);
    cluster.node(3).set("log.dirs", &point.path().join("data").display().to_string());
    cluster.start_all();
    cluster.wait_for_brokers();
    let replicas = [&[1, 2, 3][..], &[2, 1, 3]].repeat(24);
    cluster.create_topic("bulk", &replicas, &[]);
    cluster.create_topic("quiet", &replicas[..1], &[]);
    cluster.node(3).stop(Signal::Terminate);
    cluster.wait_for_isr("bulk", &[1, 2]);
    fill(&mut cluster, "bulk", 1_200_000_000 / BATCH_BYTES / replicas.len());
    fill(&mut cluster, "quiet", 1);
    disk.take_counters();
    let (observer, began) = (cluster.node(1).address(), Instant::now());
    let is_in_sync = |topic| partitions_at(observer, topic).iter().all(|it| it.isr == ALL);
    cluster.node(3).spawn();
    let (mut last_missing, mut longest_write) = (Duration::ZERO, Duration::ZERO);
    eventually("node 3 has caught up", || {
        let sent = Instant::now();
        let mut connection = Connection::open(observer).expect("it accepts");
        connection.produce("quiet", 0, b"value").expect("acknowledged");
        longest_write = longest_write.max(sent.elapsed());
        if !is_in_sync("quiet") {
            last_missing = began.elapsed();
            return None;
        }
        is_in_sync("bulk").then_some(())
    });
    let (all, counters) = (began.elapsed(), disk.take_counters());
    println!("quiet in sync after {last_missing:.1?}, all after {all:.1?}; {counters:?}");
    println!("the longest write to quiet took {longest_write:.1?}");
    let log = cluster.node(3).latest_log();
    assert!(!log.contains("this node is sick"), "{log}");
    assert!(last_missing <= speed::limit(Duration::from_secs(10)), "{last_missing:?}");
    assert!(last_missing < all * 2 / 3, "quiet has waited for the backlog of bulk");
}
