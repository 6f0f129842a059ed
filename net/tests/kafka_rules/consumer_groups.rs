//! Groups of the consumer protocol (KIP-848): what their members and tools are told.

use millrace_net::wire::{
    ApiKey, ErrorCode,
    api_versions::ApiVersionsRequest,
    typed::{
        consumer_group_describe::ConsumerGroupDescribeRequest,
        consumer_group_heartbeat::{ConsumerGroupHeartbeatRequest, request},
        describe_groups::DescribeGroupsRequest,
        list_groups::ListGroupsRequest,
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
        },
        offset_fetch::{OffsetFetchRequest, OffsetFetchRequestGroup},
    },
};

use crate::{
    groups::{coordinated, join, joining as joining_classic},
    one_node::update_features,
    rig::{Connection, Rig},
};

/// What the answer to a heartbeat says: error, epoch, and how many partitions the member has, if it
/// is told.
type Beaten = (i16, i32, Option<usize>);

fn beat(link: &Connection, version: i16, request: &ConsumerGroupHeartbeatRequest) -> Beaten {
    link.call(version, request, |response| {
        let count = response.assignment.as_ref().map(|assignment| {
            assignment.topic_partitions.iter().map(|topic| topic.partitions.len()).sum()
        });
        (response.error_code, response.member_epoch, count)
    })
}

/// A consumer of "orders" that joins.
fn joining(group: &str, member_id: &str) -> ConsumerGroupHeartbeatRequest {
    let mut request = ConsumerGroupHeartbeatRequest::default();
    request.group_id = group.into();
    request.member_id = member_id.into();
    request.rebalance_timeout_ms = 30_000;
    request.subscribed_topic_names = Some(vec!["orders".into()]);
    request.topic_partitions = Some(Vec::new());
    request
}

fn alive(group: &str, member_id: &str, epoch: i32) -> ConsumerGroupHeartbeatRequest {
    let mut request = ConsumerGroupHeartbeatRequest::default();
    request.group_id = group.into();
    request.member_id = member_id.into();
    request.member_epoch = epoch;
    request
}

#[test]
fn a_member_is_told_its_partitions_and_when_to_speak() {
    let (_rig, link) = coordinated();
    for version in 0..=1 {
        let group = format!("version {version}");
        let told = link.call(version, &joining(&group, "m"), |response| {
            assert_eq!(response.error_code, 0, "{:?}", response.error_message);
            (response.member_id.as_ref().map(ToString::to_string), response.heartbeat_interval_ms)
        });
        assert_eq!(told, (Some("m".to_owned()), 100));
        assert_eq!(beat(&link, version, &alive(&group, "m", 1)), (0, 1, None));
        assert_eq!(beat(&link, version, &joining(&group, "m")), (0, 1, Some(4)));
        assert_eq!(beat(&link, version, &alive(&group, "m", -1)), (0, -1, None));
        let unknown = ErrorCode::UnknownMemberId.code();
        assert_eq!(beat(&link, version, &alive(&group, "m", 1)).0, unknown);
    }
    // Only the older version lets the broker make an id.
    assert_eq!(beat(&link, 0, &joining("made", "")), (0, 1, Some(4)));
    assert_eq!(beat(&link, 1, &joining("made", "")).0, ErrorCode::InvalidRequest.code());
}

/// What makes a request wrong.
type Change<'a> = &'a dyn Fn(&mut ConsumerGroupHeartbeatRequest);

#[test]
fn who_cannot_be_a_member_is_told_why() {
    let (_rig, link) = coordinated();
    let owned = || {
        let mut topic = request::TopicPartitions::default();
        topic.partitions = vec![0];
        Some(vec![topic])
    };
    let invalid = ErrorCode::InvalidRequest;
    let cases: [(ErrorCode, Change<'_>); 12] = [
        (invalid, &|request| request.group_id = "".into()),
        (invalid, &|request| request.member_id = " ".into()),
        (invalid, &|request| request.instance_id = Some("".into())),
        (invalid, &|request| request.rack_id = Some("".into())),
        (invalid, &|request| request.rebalance_timeout_ms = -1),
        (invalid, &|request| request.topic_partitions = owned()),
        (invalid, &|request| request.subscribed_topic_names = None),
        (invalid, &|request| request.member_epoch = -2),
        (invalid, &|request| request.member_epoch = -3),
        (ErrorCode::UnsupportedAssignor, &|request| {
            request.server_assignor = Some("sticky".into());
        }),
        (ErrorCode::InvalidRegularExpression, &|request| {
            request.subscribed_topic_regex = Some("(".into());
        }),
        (ErrorCode::GroupIdNotFound, &|request| request.member_epoch = 1),
    ];
    for (at, (expected, change)) in cases.into_iter().enumerate() {
        let mut request = joining("refusing", "m");
        change(&mut request);
        assert_eq!(beat(&link, 1, &request).0, expected.code(), "case {at}");
    }
    assert_eq!(beat(&link, 1, &joining("refusing", "m")).0, 0);
    let fenced = ErrorCode::FencedMemberEpoch.code();
    assert_eq!(beat(&link, 1, &alive("refusing", "m", 7)).0, fenced);
}

/// Its error code, state, epoch, and the partitions of its members.
fn describe(link: &Connection, version: i16, group: &str) -> (i16, String, i32, Vec<usize>) {
    let mut request = ConsumerGroupDescribeRequest::default();
    request.group_ids = vec![group.into(), group.into()];
    link.call(version, &request, |response| {
        let [group] = &response.groups[..] else { panic!("one group: {response:?}") };
        let members = group.members.iter().map(|member| {
            assert_eq!(member.member_type, if version == 0 { -1 } else { 1 });
            assert_eq!((&*member.client_id, &*member.client_host), ("rules", "/127.0.0.1"));
            assert_eq!(member.assignment, member.target_assignment);
            member.assignment.topic_partitions.iter().map(|topic| {
                assert_eq!(&*topic.topic_name, "orders");
                topic.partitions.len()
            })
        });
        let members = members.map(Iterator::sum).collect();
        (group.error_code, group.group_state.to_string(), group.group_epoch, members)
    })
}

#[test]
fn tools_tell_the_two_kinds_of_groups_apart() {
    let (_rig, link) = coordinated();
    assert_eq!(beat(&link, 1, &joining("new", "m")), (0, 1, Some(4)));
    assert_eq!(join(&link, 3, &joining_classic("old", "")).error, 0);
    let missing = ErrorCode::GroupIdNotFound.code();
    for version in 0..=1 {
        assert_eq!(describe(&link, version, "new"), (0, "Stable".to_owned(), 1, vec![4]));
        assert_eq!(describe(&link, version, "old").0, missing);
        assert_eq!(describe(&link, version, "none").0, missing);
        assert_eq!(describe(&link, version, "").0, ErrorCode::InvalidGroupId.code());
    }
    for (version, expected) in [(5, (0, "Dead")), (6, (missing, "Dead"))] {
        let mut request = DescribeGroupsRequest::default();
        request.groups = vec!["new".into()];
        link.call(version, &request, |response| {
            let group = &response.groups[0];
            assert_eq!((group.error_code, &*group.group_state), expected);
        });
    }
    for (kind, expected) in [("consumer", "new"), ("Classic", "old")] {
        let mut request = ListGroupsRequest::default();
        request.types_filter = vec![kind.into()];
        link.call(5, &request, |response| {
            let [group] = &response.groups[..] else { panic!("one group: {response:?}") };
            assert_eq!((&*group.group_id, &*group.protocol_type), (expected, "consumer"));
            assert!(group.group_type.eq_ignore_ascii_case(kind));
        });
    }
}

#[test]
fn offsets_are_committed_and_fetched_with_the_members_epoch() {
    let (_rig, link) = coordinated();
    assert_eq!(beat(&link, 1, &joining("commits", "m")).0, 0);
    let commit = |version, epoch| {
        let mut partition = OffsetCommitRequestPartition::default();
        partition.committed_offset = 3;
        let mut topic = OffsetCommitRequestTopic::default();
        (topic.name, topic.partitions) = ("orders".into(), vec![partition]);
        let mut request = OffsetCommitRequest::default();
        (request.group_id, request.member_id) = ("commits".into(), "m".into());
        (request.generation_id_or_member_epoch, request.topics) = (epoch, vec![topic]);
        link.call(version, &request, |response| response.topics[0].partitions[0].error_code)
    };
    let stale = ErrorCode::StaleMemberEpoch.code();
    assert_eq!((commit(9, 1), commit(9, 0)), (0, stale));
    assert_eq!(commit(8, 1), ErrorCode::UnsupportedVersion.code());
    let fetch = |member_id: Option<&str>, epoch| {
        let mut group = OffsetFetchRequestGroup::default();
        (group.group_id, group.topics) = ("commits".into(), None);
        (group.member_id, group.member_epoch) = (member_id.map(Into::into), epoch);
        let mut request = OffsetFetchRequest::default();
        request.groups = vec![group];
        link.call(9, &request, |response| {
            let group = &response.groups[0];
            (group.error_code, group.topics.len())
        })
    };
    assert_eq!((fetch(None, -1), fetch(Some("m"), 1)), ((0, 1), (0, 1)));
    assert_eq!(fetch(Some("m"), 0), (stale, 0));
    assert_eq!(fetch(Some("n"), 1), (ErrorCode::UnknownMemberId.code(), 0));
}

#[test]
fn members_go_on_where_they_were_after_a_restart_and_hear_of_new_partitions() {
    let (mut rig, link) = coordinated();
    assert_eq!(beat(&link, 1, &joining("lasting", "m")), (0, 1, Some(4)));
    rig.restart(|_| ());
    let link = rig.connect();
    // Its log may still be read.
    let loading = ErrorCode::CoordinatorLoadInProgress.code();
    let mut told = (0..100).map(|_| beat(&link, 1, &alive("lasting", "m", 1)));
    assert_eq!(told.find(|told| told.0 != loading), Some((0, 1, None)));
    rig.delete("orders");
    assert_eq!(beat(&link, 1, &alive("lasting", "m", 1)), (0, 1, Some(0)));
    rig.create("orders", &[]);
    let mut all = joining("lasting", "m");
    all.member_epoch = 1;
    let (error, epoch, count) = beat(&link, 1, &all);
    assert_eq!((error, count), (0, Some(4)));
    assert!(epoch > 1, "{epoch}");
}

#[test]
fn a_broker_can_be_told_not_to_serve_them() {
    let rig = Rig::start_with(&["group.coordinator.rebalance.protocols=classic"]);
    let link = rig.connect();
    let unsupported = ErrorCode::UnsupportedVersion.code();
    assert_eq!(beat(&link, 1, &joining("refused", "m")).0, unsupported);
    assert_eq!(describe(&link, 1, "refused").0, unsupported);
}

/// Clients choose the protocol by what is said here.
#[test]
fn the_version_of_groups_is_told() {
    let rig = Rig::start();
    let request = ApiVersionsRequest {
        client_software_name: "rules".into(),
        client_software_version: "1".into(),
        forwarded: None,
    };
    rig.connect().call(4, &request, |response| {
        let mut keys = response.api_keys.iter().map(|api| (api.api_key, api.max_version));
        assert!(keys.any(|api| api == (ApiKey::ConsumerGroupHeartbeat.code(), 1)));
        let mut finalized = response.finalized_features.iter();
        let group = finalized.find(|feature| feature.name == "group.version").expect("it is there");
        assert_eq!((group.min_version_level, group.max_version_level), (1, 1));
        let mut supported = response.supported_features.iter();
        let group = supported.find(|feature| feature.name == "group.version").expect("it is there");
        assert_eq!((group.min_version, group.max_version), (0, 1));
    });
}

#[test]
fn the_level_of_the_cluster_turns_them_off_and_on() {
    let (_rig, link) = coordinated();
    let request = ApiVersionsRequest {
        client_software_name: "rules".into(),
        client_software_version: "1".into(),
        forwarded: None,
    };
    let is_told = || {
        link.call(4, &request, |response| {
            response.finalized_features.iter().any(|feature| feature.name == "group.version")
        })
    };
    assert!(is_told());
    let joined = beat(&link, 1, &joining("turned off", "m"));
    assert_eq!(joined, (0, 1, Some(4)));
    assert_eq!(update_features(&link, 2, &[("group.version", 0, 2)]).0, 0);
    assert!(!is_told());
    let unsupported = ErrorCode::UnsupportedVersion.code();
    assert_eq!(beat(&link, 1, &alive("turned off", "m", 1)).0, unsupported);
    assert_eq!(describe(&link, 1, "turned off").0, unsupported);
    assert_eq!(update_features(&link, 2, &[("group.version", 1, 1)]).0, 0);
    assert!(is_told());
    assert_eq!(beat(&link, 1, &alive("turned off", "m", 1)), (0, 1, None));
}
