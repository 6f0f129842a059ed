//! Joining, leaving and assignments.

use millrace_net::{
    client::{
        admin::{AlterOp, Resource},
        group::Committed,
    },
    wire::typed::{
        consumer_group_heartbeat::ConsumerGroupHeartbeatRequest,
        describe_groups::DescribeGroupsRequest,
        join_group::{JoinGroupRequest, JoinGroupRequestProtocol},
        list_groups::ListGroupsRequest,
        offset_delete::OffsetDeleteRequest,
    },
};

use super::*;

#[test]
fn members_share_partitions_and_keep_them_through_a_kill() {
    let (mut broker, group) = start(Options::default());
    assert_eq!(group.join("a"), Ok((1, Some(vec![0, 1]))));
    assert_eq!(group.join("b"), Ok((2, Some(vec![1]))), "nobody waits for a revocation");
    assert_eq!(group.heartbeat("a", 1), Ok((2, Some(vec![0]))));
    assert_eq!(group.heartbeat("a", 1), Ok((2, Some(vec![0]))), "a lost response is repeated");
    assert_eq!(group.heartbeat("a", 2), Ok((2, None)));
    assert_eq!(group.heartbeat("a", 3), Err(ErrorCode::FencedMemberEpoch));
    let shares = |members: &[&str]| {
        let shares = members.iter().map(|id| group.join(id).expect("a member").1.expect("all"));
        let mut shares: Vec<_> = shares.collect();
        shares.sort();
        shares
    };
    shares(&["c", "d"]);
    assert_eq!(shares(&["a", "b", "c", "d"]), [[0], [0], [1], [1]]);

    let before = group.describe();
    assert_eq!((&*before.group_state, before.members.len()), ("Stable", 4));
    kill_and_restart(&mut broker);
    assert_eq!(group.describe(), before);
    assert_eq!(group.heartbeat("a", 4), Ok((4, None)));

    group.admin().create_partitions(TOPIC, 4).expect("more partitions");
    eventually("a new epoch", || group.heartbeat("a", 4).ok().filter(|it| it.0 == 5));
    assert_eq!(shares(&["a", "b", "c", "d"]), [[0], [1], [2], [3]]);
    assert_eq!(group.send(&joining(GROUP, "d", &["missing"])), Ok((6, Some(vec![]))));
    assert_eq!(["b", "c"].map(|id| group.heartbeat(id, -1)), [Ok((-1, None)), Ok((-1, None))]);
    assert_eq!(shares(&["a"]), [[0, 1, 2, 3]]);
}

#[test]
fn a_full_group_has_room_again_after_a_session_ends() {
    let options = Options::default()
        .with("group.share.max.size", "1")
        .with("group.share.min.session.timeout.ms", "1")
        .with("group.share.min.heartbeat.interval.ms", "1");
    let (_broker, group) = start(options);
    assert_eq!(group.heartbeat("a", 1), Err(ErrorCode::GroupIdNotFound));
    assert_eq!(group.send(&joining(GROUP, "a", &[])), Err(ErrorCode::InvalidRequest));
    assert_eq!(group.join(" "), Err(ErrorCode::InvalidRequest));
    group.join("a").expect("a member");
    assert_eq!(group.join("b"), Err(ErrorCode::GroupMaxSizeReached));

    let times = [("share.session.timeout.ms", "50"), ("share.heartbeat.interval.ms", "20")];
    let times = times.map(|(name, value)| AlterOp::Set(name.into(), value.into()));
    group.admin().alter_configs(&Resource::Group(GROUP.into()), &times).expect("valid");
    eventually("the group's own times apply", || {
        let request = joining(GROUP, "a", &[TOPIC]);
        ask(group.0, 1, &request, |it| (it.heartbeat_interval_ms == 20).then_some(()))
    });
    eventually("the session ends", || (&*group.describe().group_state == "Empty").then_some(()));
    assert_eq!(group.heartbeat("a", 1), Err(ErrorCode::UnknownMemberId));
    assert_eq!(group.join("b").expect("a member").1, Some(vec![0, 1]));
}

#[test]
fn an_id_has_one_type_until_its_group_is_deleted() {
    let (mut broker, group) = start(Options::default());
    let listed = |kind: &str| {
        let request = filled!(ListGroupsRequest { types_filter: vec![kind.into()] });
        let groups = ask(group.0, 5, &request, |it| it.groups).into_iter();
        Vec::from_iter(groups.map(|it| format!("{} {}", it.protocol_type, it.group_state)))
    };
    group.join("a").expect("a member");
    assert_eq!((listed("Share"), listed("consumer")), (vec!["share Stable".into()], vec![]));
    let delete = || group.admin().delete_group(GROUP).map_err(|error| error.code());
    assert_eq!(delete(), Err(ErrorCode::NonEmptyGroup));
    group.heartbeat("a", -1).expect("it leaves");
    assert_eq!(listed("share"), ["share Empty"]);

    let join = filled!(JoinGroupRequest {
        group_id: GROUP.into(),
        session_timeout_ms: 30_000,
        protocol_type: "consumer".into(),
        protocols: vec![filled!(JoinGroupRequestProtocol { name: "range".into() })],
    });
    let refusal = ask(group.0, 5, &join, |it| checked(it.error_code));
    assert_eq!(refusal, Err(ErrorCode::InconsistentGroupProtocol));
    let consume = filled!(ConsumerGroupHeartbeatRequest {
        group_id: GROUP.into(),
        member_id: "a".into(),
        rebalance_timeout_ms: 30_000,
        subscribed_topic_names: Some(vec![TOPIC.into()]),
        topic_partitions: Some(Vec::new()),
    });
    let describe = filled!(DescribeGroupsRequest { groups: vec![GROUP.into()] });
    let delete_offsets = filled!(OffsetDeleteRequest { group_id: GROUP.into() });
    let codes = [
        ask(group.0, 1, &consume, |it| it.error_code),
        ask(group.0, 6, &describe, |it| it.groups[0].error_code),
        ask(group.0, 0, &delete_offsets, |it| it.error_code),
    ];
    assert_eq!(codes, [ErrorCode::GroupIdNotFound.code(); 3]);
    let offsets = [((TOPIC.into(), 0), Committed::at(0))].into();
    let commits =
        || group.admin().alter_group_offsets(GROUP, &offsets).is_ok_and(|it| it.is_empty());
    assert!(!commits());

    assert_eq!(delete(), Ok(()));
    assert!(commits());
    kill_and_restart(&mut broker);
    assert_eq!(group.join("a"), Err(ErrorCode::GroupIdNotFound));
    assert_eq!(group.reset(&[0]), Err(ErrorCode::GroupIdNotFound));
    assert_eq!((listed("share").len(), listed("classic").len()), (0, 1));
}
