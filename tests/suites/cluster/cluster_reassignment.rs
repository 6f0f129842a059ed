//! Reassignments of partitions while a producer writes to them.

use millrace_net::wire::{
    ErrorCode, typed::list_partition_reassignments::ListPartitionReassignmentsRequest,
};
use millrace_tests::{
    cluster::{Cluster, eventually},
    cluster_admin::ask,
    cluster_records::Traffic,
};

const TOPIC: &str = "moved";

/// Waits until all brokers list these replicas, additions and removals as in progress.
fn wait_for_listing(cluster: &mut Cluster, expected: &[[&[i32]; 3]]) {
    let listed = |broker| {
        ask(broker, 0, &ListPartitionReassignmentsRequest::default(), |response| {
            let partitions = response.topics.into_iter().flat_map(|topic| topic.partitions);
            partitions.map(|it| [it.replicas, it.adding_replicas, it.removing_replicas]).collect()
        })
    };
    let what = format!("the reassignments are {expected:?}");
    cluster.agree(&what, listed, |found: &Vec<[Vec<i32>; 3]>| found == expected);
}

/// Reassigns the partition, waits for the end, and returns the leader.
fn move_to(cluster: &mut Cluster, traffic: &Traffic, replicas: &[i32]) -> i32 {
    assert_eq!(cluster.reassign(TOPIC, 0, Some(replicas)), ErrorCode::None);
    let state = cluster.wait_for(TOPIC, &format!("it is on {replicas:?}"), |it| {
        it.replicas == replicas && it.isr.len() == replicas.len()
    });
    wait_for_listing(cluster, &[]);
    for id in (1..=3).filter(|id| !replicas.contains(id)) {
        let folder = cluster.node(id).data_dir().join("moved-0");
        eventually("a removed replica is deleted", || (!folder.exists()).then_some(()));
    }
    traffic.wait_for_progress();
    state.leader
}

#[test]
fn replicas_are_added_reordered_and_removed_under_load() {
    let mut cluster = Cluster::start_steady(&[("min.insync.replicas", "2")]);
    cluster.create_topic(TOPIC, &[&[1]], &[]);
    let traffic = Traffic::start(&cluster, TOPIC, 1);
    for invalid in [&[][..], &[1, 1], &[1, 9]] {
        assert_eq!(cluster.reassign(TOPIC, 0, Some(invalid)), ErrorCode::InvalidReplicaAssignment);
    }
    assert_eq!(cluster.reassign(TOPIC, 0, None), ErrorCode::NoReassignmentInProgress);
    assert_eq!(move_to(&mut cluster, &traffic, &[1, 2, 3]), 1);
    assert_eq!(move_to(&mut cluster, &traffic, &[3, 2, 1]), 1, "a new order elects nobody");
    cluster.elect_preferred(TOPIC);
    assert_ne!(move_to(&mut cluster, &traffic, &[2, 1]), 3);

    // A move to a broker that is down stays in progress.
    cluster.node(3).kill();
    assert_eq!(cluster.reassign(TOPIC, 0, Some(&[2, 3])), ErrorCode::None);
    wait_for_listing(&mut cluster, &[[&[2, 3, 1], &[3], &[1]]]);
    traffic.wait_for_progress();
    assert_eq!(cluster.reassign(TOPIC, 0, None), ErrorCode::None);
    wait_for_listing(&mut cluster, &[]);
    assert_eq!(cluster.wait_for_isr(TOPIC, &[1, 2]).replicas, [2, 1]);

    cluster.node(3).start();
    assert_eq!(move_to(&mut cluster, &traffic, &[3]), 3);
    move_to(&mut cluster, &traffic, &[1, 2, 3]);
    traffic.verify(&mut cluster);
    cluster.wait_for_equal_replicas("moved-0", &[1, 2, 3]);
}
