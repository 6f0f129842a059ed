//! No job is skipped when a topic gains partitions, or when a log loses its end.

use millrace_net::client::{admin::Election, group::Committed};
use millrace_tests::mount::{Mount, may_mount_with};

use super::*;

#[test]
fn a_partition_that_is_added_later_starts_at_its_first_record() {
    let (mut broker, at) = start_with(Options::default(), 2, &[(EARLIEST.0, "latest")]);
    connect(at).produce(TOPIC, 1, b"older than the group").expect("it is stored");
    let mut consumer = Consumer::new(at);
    consumer.request.topics[0].partitions.truncate(1);
    assert_eq!(consumer.poll(), []);
    admin(at).create_partitions(TOPIC, 4).expect("more partitions");
    for partition in [2, 2, 3, 3, 3] {
        connect(at).produce(TOPIC, partition, b"job").expect("it is stored");
    }
    broker.kill();
    broker.restart();
    let before = progress(at);
    assert_eq!(Consumer::new(at).poll(), [(0..2, 1), (0..3, 1)]);
    let starts = before.offsets().iter().map(|(id, start)| (id.1, start.offset));
    assert_eq!(Vec::from_iter(starts), [(0, 0), (2, 0), (3, 0)], "they count before any fetch");
}

#[test]
fn jobs_that_take_finished_offsets_after_an_unclean_election_are_delivered() {
    let mut cluster = start_cluster(&[3, 2], &[1], &[]);
    cluster.append(TOPIC, &[("key", "on both"); 10]);
    cluster.node(3).kill();
    cluster.wait_for_isr(TOPIC, &[2]);
    cluster.append(TOPIC, &[("key", "lost"); 100]);
    let mut consumer = Consumer::new(cluster.node(2).address());
    assert_eq!(consumer.take(), [(0..110, 1)]);
    consumer.acknowledge(0..110, &[ACCEPT]);
    let end = [((TOPIC.into(), 0), Committed::at(110))].into();
    let refused = admin(cluster.node(1).address()).alter_share_offsets("only-reset", &end);
    assert!(refused.expect("a reset").is_empty());
    cluster.wait_for_brokers();
    cluster.node(2).kill();
    cluster.node(3).start();
    cluster.wait_for(TOPIC, "nobody leads", |it| it.leader == -1);
    assert_eq!(cluster.elect(Election::Unclean, TOPIC), ErrorCode::None);
    assert_eq!(cluster.append(TOPIC, &[("key", "new"); 50]), 10);
    for group in [GROUP, "only-reset"] {
        let mut consumer = Consumer::new(cluster.node(3).address());
        consumer.request.group_id = Some(group.into());
        assert_eq!(consumer.poll(), [(10..60, 1)], "{group}");
    }
}

#[test]
fn a_power_cut_takes_no_finished_offset_from_a_topic_without_fsync() {
    if !may_mount_with(&["mkfs.ext4", "xfs_io"]) {
        return;
    }
    let disk = Mount::ext4(200, 2_000);
    let options = Options { data_dir: Some(disk.path().join("data")), ..Options::default() };
    let (mut broker, at) = start_with(options, 1, &[]);
    configure(at, (TOPIC_RESOURCE, TOPIC), &[("flush.messages", "1000000")]);
    append(at, &[110]);
    let mut consumer = Consumer::new(at);
    assert_eq!(consumer.poll(), [(0..110, 1)]);
    consumer.acknowledge(0..110, &[ACCEPT]);
    broker.kill();
    disk.crash();
    broker.restart();
    append(at, &[50]);
    assert_eq!(Consumer::new(at).poll(), [(110..160, 1)]);
}
