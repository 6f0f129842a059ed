//! Operators remove the oldest segments of a partition by hand.

use std::fs;

use millrace_tests::{
    cluster::{Cluster, eventually},
    command::run,
    kernel::Signal,
};

use crate::failures::changed_directories::problems;

/// A cluster that was stopped in the order 3, 2, 1. Each topic has four segments of one record, and
/// comes with its `min.insync.replicas` and the number of segments to remove on each node.
fn stopped(topics: &[(&str, &str, [usize; 3])]) -> Cluster {
    let mut cluster = Cluster::start_steady(&[("log.segment.bytes", "1048576")]);
    let value = "v".repeat(600_000);
    for (topic, min_isr, _) in topics {
        let settings = [("min.insync.replicas", *min_isr), ("retention.ms", "-1")];
        cluster.create_topic(topic, &[&[1, 2, 3]], &settings);
        (0..4).for_each(|_| _ = cluster.append(topic, &[("", &value)]));
        cluster.wait_for_isr(topic, &[1, 2, 3]);
    }
    for id in [3, 2, 1] {
        assert!(cluster.node(id).stop(Signal::Terminate).success());
    }
    for (topic, _, counts) in topics {
        for (node, count) in cluster.nodes().iter().zip(counts) {
            let segments = node.segments(&format!("{topic}-0"));
            segments[..*count].iter().for_each(|it| fs::remove_file(it).expect("our own file"));
        }
    }
    cluster
}

/// Expects `topic` to take a write, and all replicas to have the segment at `start`.
fn assert_goes_on(cluster: &mut Cluster, topic: &str, start: usize) {
    let first = format!("{topic}-0/{start:020}.log");
    eventually(&format!("all replicas have {first}"), || {
        cluster.nodes().iter().all(|it| it.data_dir().join(&first).exists()).then_some(())
    });
    cluster.wait_for_isr(topic, &[1, 2, 3]);
    let last = usize::try_from(cluster.append(topic, &[("", "new")])).expect("an offset");
    assert!(last >= 4);
    assert_eq!(cluster.values(topic).len(), last + 1 - start, "{topic}");
}

#[test]
fn a_partition_goes_on_with_the_oldest_records_that_any_replica_has() {
    let topics = [
        ("everywhere", "2", [2, 2, 2]),
        ("follower", "2", [0, 0, 2]),
        ("leader", "1", [2, 0, 0]),
        ("uneven", "2", [3, 2, 1]),
    ];
    let mut cluster = stopped(&topics);
    cluster.start_all();
    for (topic, _, counts) in topics {
        assert_goes_on(&mut cluster, topic, counts.into_iter().min().expect("three"));
    }
    for node in cluster.nodes() {
        assert!(!node.log().contains("copying everywhere-0"), "{}", node.log());
    }
}

#[test]
fn a_stopped_replica_is_awaited_until_the_records_are_deleted() {
    let mut cluster = stopped(&[("awaited", "2", [2, 2, 0]), ("deleted", "2", [2, 2, 0])]);
    [1, 2].into_iter().for_each(|id| cluster.node(id).spawn());
    [1, 2].into_iter().for_each(|id| cluster.node(id).wait_until_ready());
    let servers = cluster.node(1).address().to_string();
    eventually("health says why", || {
        problems(&servers).0.iter().any(|it| it == "logs_start_missing").then_some(())
    });
    let delete = ["topics", "delete-records", "--topic", "deleted:0", "--before-offset", "2"];
    eventually("the records are deleted", || {
        run(&[&delete[..], &["-b", &servers]].concat(), "").status.success().then_some(())
    });
    cluster.wait_for_isr("deleted", &[1, 2]);
    // A clean shutdown must not make the loss look like a deletion.
    for id in [1, 2] {
        assert!(cluster.node(id).stop(Signal::Terminate).success());
    }
    cluster.start_all();
    assert_goes_on(&mut cluster, "awaited", 0);
    assert_goes_on(&mut cluster, "deleted", 2);
}

#[test]
fn a_follower_is_not_copied_again_for_records_that_have_expired() {
    let settings = [("log.segment.bytes", "1048576"), ("log.retention.check.interval.ms", "100")];
    let mut cluster = Cluster::start_steady(&settings);
    let retention = [("retention.ms", "-1"), ("retention.bytes", "1500000")];
    cluster.create_topic("t", &[&[1, 2, 3]], &retention);
    let value = "v".repeat(600_000);
    (0..3).for_each(|_| _ = cluster.append("t", &[("", &value)]));
    cluster.wait_for_isr("t", &[1, 2, 3]);
    assert!(cluster.node(3).stop(Signal::Terminate).success());
    let [expired, removed] = [1, 3].map(|id| cluster.node(id).segments("t-0").remove(0));
    fs::remove_file(removed).expect("our own file");
    cluster.append("t", &[("", &value)]);
    eventually("the leader's first segment expires", || (!expired.exists()).then_some(()));
    cluster.node(3).start();
    cluster.wait_for_isr("t", &[1, 2, 3]);
    assert!(!cluster.node(3).log().contains("copying t-0"), "{}", cluster.node(3).log());
}
