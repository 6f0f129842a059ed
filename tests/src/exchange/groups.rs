//! Groups of both protocols, their members and offsets.

use millrace_net::wire::{
    ApiKey, ErrorCode,
    typed::{
        Bytes,
        consumer_group_describe::ConsumerGroupDescribeRequest,
        consumer_group_heartbeat::ConsumerGroupHeartbeatRequest,
        delete_groups::DeleteGroupsRequest,
        describe_groups::DescribeGroupsRequest,
        find_coordinator::FindCoordinatorRequest,
        heartbeat::HeartbeatRequest,
        join_group::{JoinGroupRequest, JoinGroupRequestProtocol},
        leave_group::{LeaveGroupRequest, MemberIdentity},
        list_groups::ListGroupsRequest,
        offset_commit::{
            OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
        },
        offset_delete::{
            OffsetDeleteRequest, OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
        },
        offset_fetch::{
            OffsetFetchRequest, OffsetFetchRequestGroup, OffsetFetchRequestTopic,
            OffsetFetchRequestTopics,
        },
        sync_group::{SyncGroupRequest, SyncGroupRequestAssignment},
        uuid,
    },
};

use super::{Exchange, Stage, filled, read, stage::RECORDS, whole_or_parts};

/// A group of the classic protocol with one member.
const MEMBERS: &str = "members";
/// One of the consumer protocol.
const CONSUMERS: &str = "consumers";
/// One that its only member leaves again and again.
const LEFT: &str = "left";
/// One without members, which is deleted again and again.
const EMPTY: &str = "empty";

/// The longest session that Kafka allows: nobody sends heartbeats here.
const SESSION_MS: i32 = 1_800_000;

/// A consumer's subscription to [`RECORDS`], as its protocol has it.
const SUBSCRIPTION: &[u8] = b"\x00\x00\x00\x00\x00\x01\x00\x07records\xff\xff\xff\xff";

/// From this version on a request names several keys.
const MANY_KEYS_SINCE: i16 = 4;
/// From this version on a request names several groups.
const MANY_GROUPS_SINCE: i16 = 8;
/// From this version on a member has its id before it joins.
const KNOWN_ID_SINCE: i16 = 4;
/// From this version on several members leave at once.
const MANY_LEAVE_SINCE: i16 = 3;

pub(super) const EXCHANGES: &[Exchange] = &[
    Exchange {
        key: ApiKey::FindCoordinator,
        request: find_coordinator,
        codes: |answer, version| {
            read::<FindCoordinatorRequest>(answer, version, |answer| {
                if version < MANY_KEYS_SINCE {
                    return vec![answer.error_code];
                }
                answer.coordinators.iter().map(|coordinator| coordinator.error_code).collect()
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::JoinGroup,
        request: join_group,
        codes: |answer, version| {
            read::<JoinGroupRequest>(answer, version, |answer| vec![answer.error_code])
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::SyncGroup,
        request: |stage, version| {
            let request = syncing(&stage.member);
            stage.frame(version, &request)
        },
        codes: |answer, version| {
            read::<SyncGroupRequest>(answer, version, |answer| vec![answer.error_code])
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::Heartbeat,
        request: heartbeat,
        codes: |answer, version| {
            read::<HeartbeatRequest>(answer, version, |answer| vec![answer.error_code])
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::LeaveGroup,
        request: leave_group,
        codes: |answer, version| {
            read::<LeaveGroupRequest>(answer, version, |answer| {
                if version < MANY_LEAVE_SINCE {
                    return vec![answer.error_code];
                }
                let members = answer.members.iter().map(|member| member.error_code);
                whole_or_parts(answer.error_code, members)
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::OffsetCommit,
        request: offset_commit,
        codes: |answer, version| {
            read::<OffsetCommitRequest>(answer, version, |answer| {
                let partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
                partitions.map(|partition| partition.error_code).collect()
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::OffsetFetch,
        request: offset_fetch,
        codes: |answer, version| {
            read::<OffsetFetchRequest>(answer, version, |answer| {
                if version < MANY_GROUPS_SINCE {
                    let partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
                    return whole_or_parts(answer.error_code, partitions.map(|it| it.error_code));
                }
                let group = &answer.groups[0];
                let partitions = group.topics.iter().flat_map(|topic| &topic.partitions);
                whole_or_parts(group.error_code, partitions.map(|it| it.error_code))
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::OffsetDelete,
        request: offset_delete,
        codes: |answer, version| {
            read::<OffsetDeleteRequest>(answer, version, |answer| {
                let partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
                whole_or_parts(answer.error_code, partitions.map(|it| it.error_code))
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::DescribeGroups,
        request: |stage, version| {
            stage.frame(version, &filled!(DescribeGroupsRequest { groups: vec![MEMBERS.into()] }))
        },
        codes: |answer, version| {
            read::<DescribeGroupsRequest>(answer, version, |answer| {
                answer.groups.iter().map(|group| group.error_code).collect()
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::ListGroups,
        request: |stage, version| stage.frame(version, &ListGroupsRequest::default()),
        codes: |answer, version| {
            read::<ListGroupsRequest>(answer, version, |answer| {
                // There are groups, so each of them says that all is well.
                whole_or_parts(answer.error_code, answer.groups.iter().map(|_| 0))
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::DeleteGroups,
        request: |stage, version| {
            commit_for_nobody(stage, EMPTY);
            let request = filled!(DeleteGroupsRequest { groups_names: vec![EMPTY.into()] });
            stage.frame(version, &request)
        },
        codes: |answer, version| {
            read::<DeleteGroupsRequest>(answer, version, |answer| {
                answer.results.iter().map(|result| result.error_code).collect()
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::ConsumerGroupHeartbeat,
        request: |stage, version| stage.frame(version, &consuming()),
        codes: |answer, version| {
            read::<ConsumerGroupHeartbeatRequest>(answer, version, |answer| vec![answer.error_code])
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::ConsumerGroupDescribe,
        request: |stage, version| {
            let request =
                filled!(ConsumerGroupDescribeRequest { group_ids: vec![CONSUMERS.into()] });
            stage.frame(version, &request)
        },
        codes: |answer, version| {
            read::<ConsumerGroupDescribeRequest>(answer, version, |answer| {
                answer.groups.iter().map(|group| group.error_code).collect()
            })
        },
        expected: ErrorCode::None,
    },
];

/// Makes the groups; returns the only member of [`MEMBERS`], and the generation of that.
pub(super) fn set(stage: &mut Stage) -> (String, i32) {
    // It makes the topic of the groups' records.
    let request = filled!(FindCoordinatorRequest { key: MEMBERS.into() });
    stage.ask(3, &request, |answer| assert_eq!(answer.error_code, 0, "a coordinator"));
    let member = join(stage, &joining(MEMBERS, Some("only")));
    stage.ask(5, &syncing(&member), |answer| assert_eq!(answer.error_code, 0, "its part"));
    stage.ask(1, &consuming(), |answer| assert_eq!(answer.error_code, 0, "a consumer"));
    member
}

/// Joins a group by version 5, as a member with a name of its own does; its id and the generation.
fn join(stage: &mut Stage, request: &JoinGroupRequest) -> (String, i32) {
    stage.ask(5, request, |answer| (answer.member_id.to_string(), answer.generation_id))
}

fn joining(group: &str, instance_id: Option<&str>) -> JoinGroupRequest {
    let protocol = filled!(JoinGroupRequestProtocol {
        name: "range".into(),
        metadata: Bytes::from_static(SUBSCRIPTION),
    });
    filled!(JoinGroupRequest {
        group_id: group.into(),
        group_instance_id: instance_id.map(Into::into),
        session_timeout_ms: SESSION_MS,
        rebalance_timeout_ms: 30_000,
        protocol_type: "consumer".into(),
        protocols: vec![protocol],
    })
}

/// The assignment of the only member of [`MEMBERS`], which leads.
fn syncing((member_id, generation_id): &(String, i32)) -> SyncGroupRequest {
    let part = filled!(SyncGroupRequestAssignment {
        member_id: member_id.as_str().into(),
        assignment: Bytes::from_static(b"all"),
    });
    filled!(SyncGroupRequest {
        group_id: MEMBERS.into(),
        generation_id: *generation_id,
        member_id: member_id.as_str().into(),
        protocol_type: Some("consumer".into()),
        protocol_name: Some("range".into()),
        assignments: vec![part],
    })
}

/// A member of [`CONSUMERS`] that joins, again if it is one already.
fn consuming() -> ConsumerGroupHeartbeatRequest {
    filled!(ConsumerGroupHeartbeatRequest {
        group_id: CONSUMERS.into(),
        member_id: "only".into(),
        rebalance_timeout_ms: 30_000,
        subscribed_topic_names: Some(vec![RECORDS.into()]),
        topic_partitions: Some(Vec::new()),
    })
}

fn find_coordinator(stage: &mut Stage, version: i16) -> Vec<u8> {
    let request = if version < MANY_KEYS_SINCE {
        filled!(FindCoordinatorRequest { key: MEMBERS.into() })
    } else {
        filled!(FindCoordinatorRequest { coordinator_keys: vec![MEMBERS.into(), EMPTY.into()] })
    };
    stage.frame(version, &request)
}

/// A member of a new group: in one that is there it would wait for the others.
fn join_group(stage: &mut Stage, version: i16) -> Vec<u8> {
    let mut request = joining(&stage.new_name(), None);
    if version >= KNOWN_ID_SINCE {
        request.member_id = stage.ask(version, &request, |answer| answer.member_id);
    }
    stage.frame(version, &request)
}

fn heartbeat(stage: &mut Stage, version: i16) -> Vec<u8> {
    let (member_id, generation_id) = &stage.member;
    let request = filled!(HeartbeatRequest {
        group_id: MEMBERS.into(),
        generation_id: *generation_id,
        member_id: member_id.as_str().into(),
    });
    stage.frame(version, &request)
}

fn leave_group(stage: &mut Stage, version: i16) -> Vec<u8> {
    let (member_id, _) = join(stage, &joining(LEFT, Some("only")));
    let request = if version < MANY_LEAVE_SINCE {
        filled!(LeaveGroupRequest { group_id: LEFT.into(), member_id: member_id.into() })
    } else {
        let member = filled!(MemberIdentity { member_id: member_id.into() });
        filled!(LeaveGroupRequest { group_id: LEFT.into(), members: vec![member] })
    };
    stage.frame(version, &request)
}

/// What is committed of partition 0 of [`RECORDS`].
fn committed(stage: &Stage) -> OffsetCommitRequestTopic {
    let partition = filled!(OffsetCommitRequestPartition {
        partition_index: 0,
        committed_offset: 1,
        committed_metadata: Some("so far".into()),
    });
    filled!(OffsetCommitRequestTopic {
        name: RECORDS.into(),
        topic_id: uuid(stage.topic_id),
        partitions: vec![partition],
    })
}

/// Commits as tools do it, which makes the group where there is none.
fn commit_for_nobody(stage: &mut Stage, group: &str) {
    let topics = vec![committed(stage)];
    let request = filled!(OffsetCommitRequest { group_id: group.into(), topics: topics });
    stage.ask(7, &request, |_| ());
}

fn offset_commit(stage: &mut Stage, version: i16) -> Vec<u8> {
    let (member_id, generation_id) = &stage.member;
    let request = filled!(OffsetCommitRequest {
        group_id: MEMBERS.into(),
        generation_id_or_member_epoch: *generation_id,
        member_id: member_id.as_str().into(),
        topics: vec![committed(stage)],
    });
    stage.frame(version, &request)
}

fn offset_fetch(stage: &mut Stage, version: i16) -> Vec<u8> {
    let request = if version < MANY_GROUPS_SINCE {
        let topic = filled!(OffsetFetchRequestTopic {
            name: RECORDS.into(),
            partition_indexes: vec![0, 1],
        });
        filled!(OffsetFetchRequest { group_id: MEMBERS.into(), topics: Some(vec![topic]) })
    } else {
        let topic = filled!(OffsetFetchRequestTopics {
            name: RECORDS.into(),
            topic_id: uuid(stage.topic_id),
            partition_indexes: vec![0, 1],
        });
        let group = filled!(OffsetFetchRequestGroup {
            group_id: MEMBERS.into(),
            topics: Some(vec![topic]),
        });
        filled!(OffsetFetchRequest { groups: vec![group] })
    };
    stage.frame(version, &request)
}

fn offset_delete(stage: &mut Stage, version: i16) -> Vec<u8> {
    commit_for_nobody(stage, EMPTY);
    let partition = filled!(OffsetDeleteRequestPartition { partition_index: 0 });
    let topic =
        filled!(OffsetDeleteRequestTopic { name: RECORDS.into(), partitions: vec![partition] });
    let request = filled!(OffsetDeleteRequest { group_id: EMPTY.into(), topics: vec![topic] });
    stage.frame(version, &request)
}
