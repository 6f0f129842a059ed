//! A node whose disk is much slower than the others leaves the ISRs, and returns by itself.

use std::{thread, time::Duration};

use millrace_tests::{
    cluster::{Cluster, eventually},
    cluster_admin::{STEADY, partitions_at},
    cluster_records::Traffic,
    command::run,
    port::free_port,
    slow_sync::SlowSync,
};

const ALL: [i32; 3] = [1, 2, 3];
const METRICS: &str = "millrace.metrics.listener";

/// Node 3 has the default timers, so that a stalled host makes no other disk slow.
fn start(replicas: &[&[i32]]) -> (Cluster, SlowSync, Traffic) {
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &STEADY);
    cluster.node(3).unset("millrace.replica.blocking.max.ms");
    cluster.node(3).set(METRICS, &format!("127.0.0.1:{}", free_port()));
    let disks = SlowSync::attach(&mut cluster);
    cluster.start_all();
    cluster.wait_for_brokers();
    cluster.create_topic("orders", replicas, &[]);
    let traffic = Traffic::start(&cluster, "orders", replicas.len().try_into().expect("few"));
    (cluster, disks, traffic)
}

fn wait_for_metric(cluster: &mut Cluster, value: &str) {
    let url = format!("http://{}/metrics", cluster.node(3).setting(METRICS));
    eventually(&format!("millrace_disk_slow is {value}"), || {
        let page = minreq::get(&url).send().ok()?;
        let line = page.as_str().ok()?.lines().find(|it| it.starts_with("millrace_disk_slow{"))?;
        line.ends_with(value).then_some(())
    });
}

#[test]
fn a_slow_disk_gives_up_its_partitions_is_named_and_returns() {
    let (mut cluster, disks, traffic) = start(&[&[1, 2, 3], &[2, 3, 1], &[3, 1, 2]]);
    cluster.create_topic("pair", &[&[1, 3]], &[("min.insync.replicas", "1")]);
    cluster.create_topic("strict", &[&ALL], &[("min.insync.replicas", "3")]);
    let needing_it = ["pair", "strict"].map(|topic| Traffic::start(&cluster, topic, 1));
    // The other disks are those of a busy host.
    disks.set(&[3], (400, 400));
    cluster.wait_for("orders", "node 3 has left", |it| it.leader != 3 && it.isr == [1, 2]);
    wait_for_metric(&mut cluster, " 1");
    let directory = cluster.node(3).data_dir().display().to_string();
    assert!(cluster.node(3).log().contains(&format!("log directory {directory} is slow")));
    eventually("health names the disk", || {
        let output = run(&["cluster", "health", "-b", &cluster.bootstrap()], "");
        let named = format!("Log directory {directory} of broker 3 is much slower");
        (String::from_utf8_lossy(&output.stdout).contains(&named) && !output.status.success())
            .then_some(())
    });
    needing_it.iter().for_each(Traffic::wait_for_progress);
    cluster.wait_for_isr("pair", &[1, 3]);
    cluster.wait_for_isr("strict", &ALL);
    cluster.create_topic("moved", &[&[1, 2]], &[]);
    assert!(cluster.reassign("moved", 0, Some(&[1, 3])).is_none());
    cluster.wait_for("moved", "it has moved to the slow disk", |it| it.replicas == [1, 3]);

    disks.set(&[3], (0, 0));
    cluster.wait_for_isr("orders", &ALL);
    wait_for_metric(&mut cluster, " 0");
    traffic.verify(&mut cluster);
}

#[test]
#[ignore = "timed: the other disks must commit in less than 2 ms"]
fn a_follower_at_20_ms_leaves_the_isrs_and_does_not_flap() {
    let (mut cluster, disks, traffic) = start(&[&[1, 2, 3][..], &[2, 1, 3]].repeat(12));
    disks.set(&[3], (20, 20));
    cluster.wait_for_isr("orders", &[1, 2]);
    for _ in 0..300 {
        thread::sleep(Duration::from_millis(100));
        let partitions = partitions_at(cluster.node(1).address(), "orders");
        assert!(partitions.iter().all(|it| it.isr == [1, 2]), "{partitions:?}");
    }
    traffic.verify(&mut cluster);
}
