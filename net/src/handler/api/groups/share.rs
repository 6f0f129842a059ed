//! ShareGroupHeartbeat (key 76) and ShareGroupDescribe (key 77): the members of share groups.

use millrace_engine::{
    group::{
        GroupRequest,
        call::{
            Refusal,
            consumer::{HeartbeatResponse, epoch},
        },
        share::call::{Describe, Described, DescribedMember, Heartbeat},
    },
    meta::Image,
};

use super::{
    Broker, Context,
    admin::once,
    code_of_group_refusal,
    gather::{TOPIC_NAME_BYTES, Weighed, gather},
    not_found, text,
};
use crate::{
    handler::shared::{
        Guard, Peer, ResourceType, Steps, call::Call, filled,
        metadata_commands::enable_fixed_features,
    },
    wire::{
        ApiKey, ErrorCode,
        typed::{
            StrBytes,
            share_group_describe::{
                self as describe, DescribedGroup, Member, ShareGroupDescribeRequest,
                ShareGroupDescribeResponse,
            },
            share_group_heartbeat::{
                Assignment, ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
                TopicPartitions,
            },
            uuid,
        },
    },
};

/// An error code with its message.
pub(super) type Failed = (i16, Option<StrBytes>);

/// Asks the coordinator of a share group, if the cluster has such groups.
pub(super) async fn ask_share<R: GroupRequest>(
    broker: &Broker,
    group: &str,
    request: R,
) -> Result<R::Response, Refusal> {
    check_group(broker, group)?;
    broker.shard.ask_group(group, request).await
}

fn check_group(broker: &Broker, group: &str) -> Result<(), Refusal> {
    if broker.image().share_version() == 0 {
        return Err(Refusal::UnsupportedVersion);
    }
    if group.is_empty() { Err(Refusal::InvalidGroupId) } else { Ok(()) }
}

pub(super) fn failed(refusal: &Refusal) -> Failed {
    let text = match refusal {
        Refusal::NoSuchGroup => "The group was not found, or is not a share group.",
        Refusal::UnknownMember => "The group has no member with this ID.",
        Refusal::FencedEpoch => "The member epoch is out of date. The member must rejoin.",
        Refusal::GroupIsFull => "The share group has reached group.share.max.size.",
        Refusal::NotEmpty => "The group is not empty.",
        Refusal::NoMemory => "The coordinator's memory for groups is full.",
        Refusal::CommitTooLarge => "The request is too large; name fewer partitions at a time.",
        Refusal::UnsupportedVersion => {
            "Share groups are available once every node runs a release that has them, and a share \
             consumer has joined or `millrace cluster finalize-upgrade` has run."
        }
        _ => "",
    };
    (code_of_group_refusal(refusal).code(), (!text.is_empty()).then(|| text.into()))
}

fn invalid(text: &str) -> Failed {
    (ErrorCode::InvalidRequest.code(), Some(text.into()))
}

/// One of the results of [`gather`].
pub(super) fn gathered<T>(outcome: Option<Result<T, Refusal>>) -> Result<T, Failed> {
    let text = "The response would be too large; request fewer groups at a time.";
    outcome.ok_or_else(|| invalid(text))?.map_err(|refusal| failed(&refusal))
}

/// Checks a heartbeat, and copies what the coordinator needs of it.
pub(in crate::handler) fn share_heartbeat_of(
    call: &Call<'_>,
    request: ShareGroupHeartbeatRequest,
) -> Result<Heartbeat, Failed> {
    let is_blank = |text: &str| text.trim().is_empty();
    let names = request.subscribed_topic_names.as_ref();
    let wrong = [
        (is_blank(&request.member_id), "MemberId can't be empty."),
        (is_blank(&request.group_id), "GroupId can't be empty."),
        (request.rack_id.as_deref().is_some_and(is_blank), "RackId can't be empty."),
        (
            request.member_epoch == epoch::JOIN && names.is_none_or(Vec::is_empty),
            "SubscribedTopicNames must be set in first request.",
        ),
        (request.member_epoch < epoch::LEAVE, "MemberEpoch is invalid."),
    ];
    if let Some((_, why)) = wrong.into_iter().find(|(is_wrong, _)| *is_wrong) {
        return Err(invalid(why));
    }
    Ok(filled!(Heartbeat {
        group: request.group_id.to_string(),
        member_id: request.member_id.to_string(),
        epoch: request.member_epoch,
        rack_id: text(request.rack_id.as_ref()),
        client_id: call.header.client_id.as_deref().unwrap_or_default().to_owned(),
        client_host: call.peer.host(),
        topics: names.map(|names| names.iter().map(ToString::to_string).collect()),
    }))
}

pub(in crate::handler) async fn share_group_heartbeat(
    broker: &Broker,
    peer: &Peer,
    heartbeat: Result<Heartbeat, Failed>,
) -> ShareGroupHeartbeatResponse {
    let outcome = match heartbeat {
        Ok(it) => {
            enable_fixed_features(broker).await;
            let asked = async {
                check_group(broker, &it.group)?;
                broker.in_order(peer).ask_group(&it.group.clone(), it).await
            };
            asked.await.map_err(|it| failed(&it))
        }
        Err(invalid) => Err(invalid),
    };
    outcome.map(accepted).unwrap_or_else(|(code, message)| {
        filled!(ShareGroupHeartbeatResponse { error_code: code, error_message: message })
    })
}

fn accepted(response: HeartbeatResponse) -> ShareGroupHeartbeatResponse {
    let assignment = response.assignment.map(|assignment| {
        let topics = assignment.into_iter().map(|(topic, indexes)| {
            filled!(TopicPartitions { topic_id: uuid(topic), partitions: Vec::from_iter(indexes) })
        });
        filled!(Assignment { topic_partitions: topics.collect() })
    });
    filled!(ShareGroupHeartbeatResponse {
        member_id: Some(response.member_id.into()),
        member_epoch: response.epoch,
        heartbeat_interval_ms: response.heartbeat_interval_ms,
        assignment: assignment,
    })
}

pub(in crate::handler) async fn share_group_describe(
    Context { broker, peer, .. }: Context<'_>,
    request: ShareGroupDescribeRequest,
) -> ShareGroupDescribeResponse {
    let ids = once(&request.group_ids);
    let ask =
        async |id: &&str| ask_share(broker, id, filled!(Describe { group: (*id).into() })).await;
    let (outcomes, permit) = gather(&broker.describing, &ids, ask).await;
    let image = broker.image();
    let guard = Guard::new(&image, peer, ApiKey::ShareGroupDescribe);
    let is_asked = request.include_authorized_operations;
    let groups = ids.iter().zip(outcomes).map(|(&id, outcome)| match gathered(outcome) {
        Ok(group) => filled!(DescribedGroup {
            group_id: id.into(),
            group_state: group.state.name().into(),
            group_epoch: group.epoch,
            assignment_epoch: group.assignment_epoch,
            assignor_name: "simple".into(),
            members: group.members.into_iter().map(|it| member(&image, it)).collect(),
            authorized_operations: guard.operations(ResourceType::Group.named(id), is_asked),
        }),
        Err((code, text)) => {
            filled!(DescribedGroup { group_id: id.into(), error_code: code, error_message: text })
        }
    });
    let mut described = Steps::new(broker.shard.env()).collect(groups, |it| it.members.len()).await;
    drop(permit);
    let errors = described.iter_mut().map(|it| (it.error_code, &mut it.error_message));
    not_found::explain(broker, "share", &ids, errors).await;
    filled!(ShareGroupDescribeResponse { groups: described })
}

/// Deleted topics are left out of the assignment.
fn member(image: &Image, member: DescribedMember) -> Member {
    let topics = member.assigned.into_iter().filter_map(|(id, indexes)| {
        Some(filled!(describe::TopicPartitions {
            topic_id: uuid(id),
            topic_name: (&*image.topic_by_id(id)?.name).into(),
            partitions: Vec::from_iter(indexes),
        }))
    });
    filled!(Member {
        member_id: member.member_id.into(),
        rack_id: member.profile.rack_id.map(Into::into),
        member_epoch: member.epoch,
        client_id: member.profile.client_id.into(),
        client_host: member.profile.client_host.into(),
        subscribed_topic_names: member.profile.topics.into_iter().map(Into::into).collect(),
        assignment: filled!(describe::Assignment { topic_partitions: topics.collect() }),
    })
}

impl Weighed for Described {
    fn bytes(&self) -> usize {
        let member_bytes = |DescribedMember { member_id, profile, assigned, .. }: &_| {
            let texts = [member_id, &profile.client_id, &profile.client_host];
            let texts = texts.into_iter().chain(&profile.rack_id).chain(&profile.topics);
            let topic_bytes = size_of::<describe::TopicPartitions>() + TOPIC_NAME_BYTES;
            size_of::<Member>()
                + texts.map(|text| size_of::<StrBytes>() + text.len()).sum::<usize>()
                + assigned.values().map(|it| topic_bytes + 4 * it.len()).sum::<usize>()
        };
        self.members.iter().map(member_bytes).sum()
    }
}
