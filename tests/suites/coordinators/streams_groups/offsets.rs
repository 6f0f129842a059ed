//! Commits during rebalances, and groups that change their protocol.

use millrace_net::wire::typed::{
    add_offsets_to_txn::AddOffsetsToTxnRequest,
    consumer_group_heartbeat::ConsumerGroupHeartbeatRequest,
    end_txn::EndTxnRequest,
    join_group::{JoinGroupRequest, JoinGroupRequestProtocol},
    offset_commit::{OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic},
    txn_offset_commit::{
        TxnOffsetCommitRequest, TxnOffsetCommitRequestPartition, TxnOffsetCommitRequestTopic,
    },
};
use millrace_tests::transactions::{Isolation, group_offset, init_producer};

use super::*;

/// Commits offset 7 for a partition of the source topic.
pub(super) fn commit(at: SocketAddr, member: &str, epoch: i32, index: i32) -> ErrorCode {
    let offset =
        filled!(OffsetCommitRequestPartition { partition_index: index, committed_offset: 7 });
    let topic = filled!(OffsetCommitRequestTopic { name: SOURCE.into(), partitions: vec![offset] });
    let request = filled!(OffsetCommitRequest {
        group_id: GROUP.into(),
        member_id: member.into(),
        generation_id_or_member_epoch: epoch,
        topics: vec![topic],
    });
    query(at, 9, &request, |it| ErrorCode::from_i16(it.topics[0].partitions[0].error_code))
}

/// As [`commit`], for offset 9 in a transaction.
fn commit_in_transaction(at: SocketAddr, member: &str, epoch: i32, index: i32) -> ErrorCode {
    let (producer, producer_epoch) = init_producer(at, GROUP).expect("a producer ID");
    let add = filled!(AddOffsetsToTxnRequest {
        transactional_id: GROUP.into(),
        producer_id: producer,
        producer_epoch: producer_epoch,
        group_id: GROUP.into(),
    });
    assert_eq!(query(at, 3, &add, |it| it.error_code), 0);
    let offset =
        filled!(TxnOffsetCommitRequestPartition { partition_index: index, committed_offset: 9 });
    let topic =
        filled!(TxnOffsetCommitRequestTopic { name: SOURCE.into(), partitions: vec![offset] });
    let request = filled!(TxnOffsetCommitRequest {
        transactional_id: GROUP.into(),
        producer_id: producer,
        producer_epoch: producer_epoch,
        group_id: GROUP.into(),
        member_id: member.into(),
        generation_id_or_member_epoch: epoch,
        topics: vec![topic],
    });
    let code = query(at, 3, &request, |it| it.topics[0].partitions[0].error_code);
    let end = filled!(EndTxnRequest {
        transactional_id: GROUP.into(),
        producer_id: producer,
        producer_epoch: producer_epoch,
        committed: code == 0,
    });
    assert_eq!(query(at, 3, &end, |it| it.error_code), 0);
    ErrorCode::from_i16(code)
}

pub(super) fn committed(at: SocketAddr) -> i64 {
    eventually("a stable offset", || group_offset(at, GROUP, SOURCE, Isolation::Committed).ok())
}

#[test]
fn an_old_epoch_commits_only_the_tasks_that_its_member_has_kept() {
    let (_broker, at) = start(Options::default(), 2);
    let mut members = ["a", "b"].map(Member::new);
    settle(at, &mut members[..1]);
    let old = members[0].epoch;
    settle(at, &mut members);
    assert_eq!(commit(at, "a", old, 1), ErrorCode::StaleMemberEpoch);
    members[1].leave(at);
    settle(at, &mut members[..1]);
    let new = members[0].epoch;
    assert_eq!(commit(at, "a", old, 0), ErrorCode::None);
    assert_eq!(commit(at, "a", old, 1), ErrorCode::StaleMemberEpoch, "another member has had it");
    assert_eq!(commit(at, "a", new, 1), ErrorCode::None);
    assert_eq!(commit(at, "a", new + 1, 0), ErrorCode::StaleMemberEpoch);
    assert_eq!(commit(at, "", -1, 0), ErrorCode::UnknownMemberId);
    assert_eq!(commit_in_transaction(at, "a", old, 1), ErrorCode::IllegalGeneration);
    assert_eq!(commit_in_transaction(at, "b", members[1].epoch, 0), ErrorCode::UnknownMemberId);
    assert_eq!(committed(at), 7);
    assert_eq!(commit_in_transaction(at, "a", old, 0), ErrorCode::None);
    assert_eq!(committed(at), 9);
}

#[test]
fn only_an_empty_group_changes_its_protocol_and_it_keeps_its_offsets() {
    let (mut broker, at) =
        start(Options::default().with("group.initial.rebalance.delay.ms", "0"), 1);
    let mut assert_stored_as = |kind: &str| {
        broker.kill();
        broker.restart();
        assert_eq!(committed(at), 7);
        assert_eq!(admin(at).list_groups().expect("a list")[0].group_type, kind);
    };
    let consume = |epoch| {
        let request = filled!(ConsumerGroupHeartbeatRequest {
            group_id: GROUP.into(),
            member_id: "c".into(),
            member_epoch: epoch,
            rebalance_timeout_ms: 600_000,
            subscribed_topic_names: Some(vec![SOURCE.into()]),
            topic_partitions: Some(Vec::new()),
        });
        query(at, 1, &request, |it| ErrorCode::from_i16(it.error_code))
    };
    let classic = filled!(JoinGroupRequest {
        group_id: GROUP.into(),
        session_timeout_ms: 600_000,
        rebalance_timeout_ms: 600_000,
        protocol_type: "consumer".into(),
        protocols: vec![filled!(JoinGroupRequestProtocol { name: "stream".into() })],
    });
    let join_classic = || query(at, 3, &classic, |it| ErrorCode::from_i16(it.error_code));
    let member = Member::new("a");
    eventually("a tool commits", || (commit(at, "", -1, 0) == ErrorCode::None).then_some(()));
    assert_eq!(error_of(at, &member.join), ErrorCode::None);
    assert_eq!(consume(0), ErrorCode::GroupIdNotFound);
    assert_eq!(join_classic(), ErrorCode::InconsistentGroupProtocol);
    assert!(admin(at).delete_group(GROUP).is_err());
    assert_stored_as("streams");
    member.leave(at);
    assert_eq!(consume(0), ErrorCode::None);
    assert_eq!(error_of(at, &member.join), ErrorCode::GroupIdNotFound);
    assert_stored_as("consumer");
    assert_eq!(consume(-1), ErrorCode::None);
    assert_eq!(error_of(at, &member.join), ErrorCode::None);
    member.leave(at);
    let (before, mut refused) = (describe(at), classic.clone());
    refused.protocols.clear();
    let code = query(at, 3, &refused, |it| ErrorCode::from_i16(it.error_code));
    assert_eq!((code, describe(at)), (ErrorCode::InconsistentGroupProtocol, before));
    assert_stored_as("streams");
    let mut with_id = classic.clone();
    with_id.member_id = query(at, 5, &classic, |it| it.member_id);
    assert_eq!(query(at, 5, &with_id, |it| it.error_code), 0);
    assert_eq!(error_of(at, &member.join), ErrorCode::GroupIdNotFound);
    assert_stored_as("classic");
}
