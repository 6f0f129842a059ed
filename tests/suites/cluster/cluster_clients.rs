//! Producers and consumer groups continue after the broker that they use has died.

use std::{fs, net::SocketAddr, time::Duration};

use millrace_net::wire::{
    ErrorCode,
    typed::{
        delete_records::{DeleteRecordsPartition, DeleteRecordsRequest, DeleteRecordsTopic},
        offset_for_leader_epoch::{
            OffsetForLeaderEpochRequest, OffsetForLeaderPartition, OffsetForLeaderTopic,
        },
    },
};
use millrace_tests::{
    cluster::{Cluster, eventually},
    cluster_admin::{STEADY, ask},
    cluster_records::{Traffic, batch, librdkafka, produce},
};
use rdkafka::{
    Message,
    consumer::{BaseConsumer, CommitMode, Consumer},
};

#[test]
fn a_new_leader_recognizes_a_retry_of_each_of_the_last_five_batches() {
    let mut cluster = Cluster::start_steady(&[]);
    cluster.create_topic("once", &[&[1, 2, 3]], &[]);
    let producer = cluster.producer_id();
    let numbered = |number: i32| batch((producer, number * 2), &[("", "a"), ("", "b")]);
    let send = |cluster: &mut Cluster, numbers: std::ops::Range<i32>| {
        for number in numbers {
            assert_eq!(cluster.send("once", &numbered(number)), i64::from(number) * 2);
        }
    };
    send(&mut cluster, 0..7);
    cluster.node(1).kill();
    let leader = cluster.wait_for_isr("once", &[2, 3]).leader;
    send(&mut cluster, 2..7);
    let gap = produce(cluster.node(leader).address(), "once", (-1, 100_000), &numbered(9));
    assert_eq!(gap, Err(ErrorCode::OutOfOrderSequenceNumber));
    send(&mut cluster, 7..9);

    // This leader has learned the producer's state only by copying the log.
    fs::remove_dir_all(cluster.node(1).data_dir().join("once-0")).expect("our own folder");
    cluster.node(1).set("millrace.forgotten.files", "once-0");
    cluster.node(1).start();
    cluster.elect_preferred("once");
    send(&mut cluster, 4..10);
    assert_eq!(cluster.values("once").len(), 20);
    cluster.wait_for_equal_replicas("once-0", &[1, 2, 3]);
}

/// The epoch and end offset that OffsetForLeaderEpoch gives for partition 0, once `leader` leads.
pub(crate) fn epoch_end(leader: SocketAddr, topic: &str, epoch: i32) -> (i32, i64) {
    let mut partition = OffsetForLeaderPartition::default();
    (partition.current_leader_epoch, partition.leader_epoch) = (-1, epoch);
    let mut asked = OffsetForLeaderTopic::default();
    (asked.topic, asked.partitions) = (topic.into(), vec![partition]);
    let mut request = OffsetForLeaderEpochRequest::default();
    request.topics = vec![asked];
    eventually("the leader responds", || {
        ask(leader, 4, &request, |response| {
            let end = &response.topics[0].partitions[0];
            (end.error_code == 0).then_some((end.leader_epoch, end.end_offset))
        })
    })
}

fn delete_records(leader: SocketAddr, topic: &str, before: i64) {
    let mut partition = DeleteRecordsPartition::default();
    partition.offset = before;
    let mut asked = DeleteRecordsTopic::default();
    (asked.name, asked.partitions) = (topic.into(), vec![partition]);
    let mut request = DeleteRecordsRequest::default();
    (request.topics, request.timeout_ms) = (vec![asked], 100_000);
    assert_eq!(ask(leader, 2, &request, |it| it.topics[0].partitions[0].error_code), 0);
}

/// Without an end for its committed epoch, a Java consumer applies `auto.offset.reset`.
#[test]
fn a_leader_epoch_older_than_the_log_ends_where_the_log_starts() {
    let mut cluster = Cluster::start_steady(&[]);
    let topics = ["empty", "trimmed"];
    topics.iter().for_each(|topic| cluster.create_topic(topic, &[&[1, 2, 3]], &[]));
    cluster.append("trimmed", &[("", "a"), ("", "b")]);
    cluster.node(1).kill();
    let [empty, trimmed] = topics.map(|topic| {
        let leader = cluster.wait_for_isr(topic, &[2, 3]).leader;
        cluster.node(leader).address()
    });
    cluster.append("trimmed", &[("", "c"), ("", "d")]);
    assert_eq!(epoch_end(empty, "empty", 0), (0, 0));
    cluster.append("empty", &[("", "a")]);
    assert_eq!(epoch_end(empty, "empty", 0), (0, 0));
    for start in [0, 2, 3, 4] {
        delete_records(trimmed, "trimmed", start);
        assert_eq!(epoch_end(trimmed, "trimmed", 0), (0, start.max(2)));
    }
    for unknown in [-1, 1_000] {
        assert_eq!(epoch_end(trimmed, "trimmed", unknown), (-1, -1));
    }
}

const PROTOCOLS: [&str; 2] = ["classic", "consumer"];

/// A member of the group that is named after its protocol.
fn join(cluster: &Cluster, protocol: &str) -> BaseConsumer {
    let mut config = librdkafka(&cluster.bootstrap());
    config.set("group.id", protocol).set("group.protocol", protocol);
    config.set("enable.auto.commit", "false").set("auto.offset.reset", "earliest");
    config.set("fetch.wait.max.ms", "20").set("fetch.error.backoff.ms", "20");
    config.set("coordinator.query.interval.ms", "100");
    if protocol == "classic" {
        config.set("heartbeat.interval.ms", "100");
    }
    let consumer: BaseConsumer = config.create().expect("a consumer");
    consumer.subscribe(&["events"]).expect("a topic name");
    consumer
}

fn next_offset(member: &BaseConsumer) -> i64 {
    eventually("a record arrives", || Some(member.poll(Duration::from_millis(20))?.ok()?.offset()))
}

fn commit(member: &BaseConsumer) {
    eventually("the commit is accepted", || {
        let result = member.commit_consumer_state(CommitMode::Sync);
        result.inspect_err(|error| println!("{error}")).ok()
    });
}

fn assert_committed(cluster: &mut Cluster, offset: i64) {
    for group in PROTOCOLS {
        let offsets = cluster.admin().group_offsets(group).expect("the group's offsets");
        assert_eq!(offsets.values().map(|it| it.offset).collect::<Vec<_>>(), [offset], "{group}");
    }
}

#[test]
fn groups_of_both_protocols_keep_members_and_offsets_when_their_coordinator_dies() {
    const OFFSETS: &str = "__consumer_offsets";
    let mut cluster = Cluster::start_steady(&[
        ("group.initial.rebalance.delay.ms", "0"),
        ("group.consumer.min.heartbeat.interval.ms", "100"),
        ("group.consumer.heartbeat.interval.ms", "100"),
    ]);
    // No node knew this topic when it started.
    cluster.create_topic("events", &[&[1, 2, 3]], &[]);
    let members = PROTOCOLS.map(|protocol| join(&cluster, protocol));
    for round in 0..2 {
        cluster.append("events", &[("", "event")]);
        for member in &members {
            assert_eq!(next_offset(member), round);
            commit(member);
        }
        let coordinator = cluster.wait_for_isr(OFFSETS, &[1, 2, 3]).leader;
        cluster.node(coordinator).kill();
        assert_committed(&mut cluster, round + 1);
        cluster.node(coordinator).start();
        cluster.wait_for_isr("events", &[1, 2, 3]);
    }
    cluster.append("events", &[("", "event")]);
    for member in &members {
        assert_eq!(next_offset(member), 2);
        commit(member);
    }
    for group in PROTOCOLS {
        eventually("the group is described with its member's partition", || {
            let members = cluster.admin().describe_group(group).ok()?.members;
            members.iter().find(|it| it.partitions.contains(&("events".into(), 0))).map(drop)
        });
    }
    drop(members);

    // The first coordinator takes the groups back, and must not use what it once knew.
    cluster.elect_preferred(OFFSETS);
    assert_committed(&mut cluster, 3);
    cluster.append("events", &[("", "event")]);
    for member in PROTOCOLS.map(|protocol| join(&cluster, protocol)) {
        assert_eq!(next_offset(&member), 3);
    }
}

#[test]
fn nodes_with_unequal_shard_counts_and_per_core_listeners_replicate_and_fail_over() {
    let mut cluster = Cluster::configure(&["127.0.0.1"; 3], 3, &STEADY);
    for (id, shards, mode) in [(1, "3", "per-core"), (2, "2", "per-core"), (3, "2", "single")] {
        cluster.node(id).set("millrace.shards", shards);
        cluster.node(id).set("millrace.listeners.mode", mode);
    }
    cluster.start_all();
    cluster.wait_for_brokers();
    let replicas: [&[i32]; 6] =
        [&[1, 2, 3], &[1, 3, 2], &[1, 2, 3], &[3, 1, 2], &[2, 3, 1], &[2, 1, 3]];
    cluster.create_topic("spread", &replicas, &[("min.insync.replicas", "2")]);
    let metadata = cluster.admin().metadata(Some(&["spread"])).expect("metadata");
    let brokers: Vec<_> = metadata.brokers.keys().copied().collect();
    assert_eq!(brokers, [1, 2, 3, 1_000_001, 1_000_002, 2_000_001]);
    let mut leaders: Vec<_> =
        metadata.topics["spread"].partitions.iter().map(|it| it.leader).collect();
    leaders.sort_unstable();
    assert_eq!(leaders, brokers, "each core leads one partition");

    let traffic = Traffic::start(&cluster, "spread", 6);
    for (id, shards) in [(1, "1"), (2, "3")] {
        cluster.node(id).kill();
        cluster.wait_for("spread", "others lead", |it| it.leader > 0 && it.leader != id);
        traffic.wait_for_progress();
        cluster.node(id).set("millrace.shards", shards);
        cluster.node(id).start();
        cluster.wait_for_isr("spread", &[1, 2, 3]);
    }
    traffic.verify(&mut cluster);
    (0..6).for_each(|it| cluster.wait_for_equal_replicas(&format!("spread-{it}"), &[1, 2, 3]));
}
