//! The commits of one connection wait for the coordinator's log together, and keep their order.

use std::net::SocketAddr;

use millrace_net::wire::typed::{
    add_offsets_to_txn::AddOffsetsToTxnRequest,
    end_txn::EndTxnRequest,
    offset_commit::{OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic},
    offset_delete::{OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic},
    offset_fetch::{OffsetFetchRequest, OffsetFetchRequestTopic},
    txn_offset_commit::{
        TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
    },
};
use millrace_tests::{
    broker::{Broker, Options},
    cluster::{Cluster, eventually},
    cluster_admin::ask,
    filled,
    suspend::Suspended,
    transactions::{Isolation, group_offset, init_producer},
};

use super::{GROUP, OFFSETS, Pipeline, TOPIC};

const ID: &str = "a";

/// They descend, so only the order decides which one stays.
const COMMITS: [i64; 5] = [50, 40, 30, 20, 10];

pub(super) fn commit(offset: i64) -> OffsetCommitRequest {
    let partitions = vec![filled!(OffsetCommitRequestPartition { committed_offset: offset })];
    let topic = filled!(OffsetCommitRequestTopic { name: TOPIC.into(), partitions: partitions });
    filled!(OffsetCommitRequest { group_id: GROUP.into(), topics: vec![topic] })
}

pub(super) fn expect_committed(link: &mut Pipeline) {
    link.receive::<OffsetCommitRequest, _>(7, |it| {
        assert_eq!(it.topics[0].partitions[0].error_code, 0);
    });
}

/// Node 1 is both coordinators, and only the group coordinator's log has followers.
pub(super) fn start() -> (Cluster, SocketAddr) {
    // `pile_up` watches the segments, which a journal would delay for longer than a commit waits.
    let settings = [("transaction.state.log.num.partitions", "1"), ("millrace.journal.bytes", "0")];
    let mut cluster = Cluster::start_steady(&settings);
    cluster.create_topic(OFFSETS, &[&[1, 2, 3]], &[("cleanup.policy", "compact")]);
    cluster.create_topic("__transaction_state", &[&[1]], &[("cleanup.policy", "compact")]);
    cluster.create_topic(TOPIC, &[&[1]], &[]);
    let coordinator = cluster.node(1).address();
    assert_eq!(group_offset(coordinator, GROUP, TOPIC, Isolation::Committed), Ok(-1));
    (cluster, coordinator)
}

/// Each commit reaches the leader's log, although no earlier one can complete.
pub(super) fn pile_up(cluster: &mut Cluster, mut send: impl FnMut(i64)) {
    let _suspended = Suspended::new(cluster.node(3).pid()).expect("it runs");
    let leader = cluster.node(1);
    let length = || leader.stored("__consumer_offsets-0").map(|it| it.len());
    for offset in COMMITS {
        let before = eventually("the log can be read", length);
        send(offset);
        eventually("the commit is written", || length().filter(|it| *it > before));
    }
}

#[test]
fn a_commit_is_written_while_earlier_ones_wait() {
    let (mut cluster, coordinator) = start();
    let mut link = Pipeline::open(coordinator);
    pile_up(&mut cluster, |offset| link.send(7, &commit(offset)));
    COMMITS.iter().for_each(|_| expect_committed(&mut link));
    assert_eq!(group_offset(coordinator, GROUP, TOPIC, Isolation::Committed), Ok(10));
}

#[test]
fn the_commits_of_a_transaction_overlap_and_its_end_waits_for_them() {
    let (mut cluster, coordinator) = start();
    let (id, epoch) = init_producer(coordinator, ID).expect("a producer ID");
    let add = filled!(AddOffsetsToTxnRequest {
        transactional_id: ID.into(),
        producer_id: id,
        producer_epoch: epoch,
        group_id: GROUP.into(),
    });
    ask(coordinator, 3, &add, |it| assert_eq!(it.error_code, 0));
    let end = filled!(EndTxnRequest {
        transactional_id: ID.into(),
        producer_id: id,
        producer_epoch: epoch,
        committed: true,
    });
    let mut link = Pipeline::open(coordinator);
    pile_up(&mut cluster, |offset| {
        let one = filled!(TxnOffsetCommitRequestPartition { committed_offset: offset });
        let topic =
            filled!(TxnOffsetCommitRequestTopic { name: TOPIC.into(), partitions: vec![one] });
        let request = filled!(TxnOffsetCommitRequest {
            transactional_id: ID.into(),
            group_id: GROUP.into(),
            producer_id: id,
            producer_epoch: epoch,
            topics: vec![topic],
        });
        link.send(3, &request);
        if offset == 10 {
            link.send(3, &end);
        }
    });
    for _ in COMMITS {
        let code = link
            .receive::<TxnOffsetCommitRequest, _>(3, |it| it.topics[0].partitions[0].error_code);
        assert_eq!(code, 0);
    }
    link.receive::<EndTxnRequest, _>(3, |it| assert_eq!(it.error_code, 0));
    let stable = || group_offset(coordinator, GROUP, TOPIC, Isolation::Committed).ok();
    assert_eq!(eventually("the marker is written", stable), 10);
}

#[test]
fn commits_deletions_and_reads_of_one_connection_keep_their_order() {
    let broker = Broker::start(Options::default().with_shards(2));
    let address = broker.address();
    let partitions = vec![OffsetDeleteRequestPartition::default()];
    let topic = filled!(OffsetDeleteRequestTopic { name: TOPIC.into(), partitions: partitions });
    let delete = filled!(OffsetDeleteRequest { group_id: GROUP.into(), topics: vec![topic] });
    let topic = filled!(OffsetFetchRequestTopic { name: TOPIC.into(), partition_indexes: vec![0] });
    let read = filled!(OffsetFetchRequest { group_id: GROUP.into(), topics: Some(vec![topic]) });
    // One connection is on the coordinator's shard, and one is not.
    let mut links = [(); 2].map(|()| Pipeline::open(address));
    links[0].link.create_topic(TOPIC, 1).expect("a topic");
    super::await_coordinator(address);
    for (round, link) in (0..).step_by(2).zip(&mut links) {
        for deletes_last in [true, false] {
            link.send(7, &commit(round));
            link.send(0, &delete);
            let count = if deletes_last { 0 } else { 100 };
            (0..count).rev().for_each(|offset| link.send(7, &commit(offset + round)));
            link.send(7, &read);
            expect_committed(link);
            link.receive::<OffsetDeleteRequest, _>(0, |it| assert_eq!(it.error_code, 0));
            (0..count).for_each(|_| expect_committed(link));
            let offset = link.receive::<OffsetFetchRequest, _>(7, |it| {
                it.topics[0].partitions[0].committed_offset
            });
            assert_eq!(offset, if deletes_last { -1 } else { round });
        }
    }
}
