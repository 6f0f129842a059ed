//! ConsumerGroupHeartbeat (key 68) and ConsumerGroupDescribe (key 69): groups of the consumer
//! protocol (KIP-848).

use millrace_engine::{
    group::{
        assignor::Assignment,
        call::{
            Call, GroupResponse, Outcome, Refusal,
            consumer::{DescribedConsumer, HeartbeatRequest, HeartbeatResponse, epoch},
        },
    },
    io::Clock,
    meta::{Feature, Image},
};

use super::{
    Broker, Context, admin::once, ask, code_of_group_refusal, gather::gather, not_found, text,
};
use crate::{
    handler::shared::{Guard, Peer, ResourceType, Steps, call, filled},
    wire::{
        ApiKey, ErrorCode,
        typed::{
            consumer_group_describe::{
                self as describe, ConsumerGroupDescribeRequest, ConsumerGroupDescribeResponse,
                DescribedGroup, Member,
            },
            consumer_group_heartbeat::{
                Assignment as ToldAssignment, ConsumerGroupHeartbeatRequest,
                ConsumerGroupHeartbeatResponse, response::TopicPartitions as AssignedTopic,
            },
            topic_id, uuid,
        },
    },
};

/// From this version on members make their ids themselves (KIP-1082).
const OWN_ID_SINCE: i16 = 1;

/// From this `group.version` on such groups are served.
const SERVED_FROM_LEVEL: i16 = 1;

/// Why a request is invalid, in Kafka's words.
type Invalid = &'static str;

/// What the coordinator is asked. Nothing of the request is needed any more.
pub(in crate::handler) fn beating(
    call: &call::Call<'_>,
    request: ConsumerGroupHeartbeatRequest,
) -> Result<HeartbeatRequest, Invalid> {
    check(call.header.version, &request)?;
    let owned = request.topic_partitions.map(|topics| {
        let mut owned = Assignment::new();
        for topic in topics.into_iter().filter(|topic| !topic.partitions.is_empty()) {
            owned.entry(topic_id(topic.topic_id)).or_default().extend(topic.partitions);
        }
        owned
    });
    let names = request.subscribed_topic_names.as_ref();
    Ok(HeartbeatRequest {
        group: request.group_id.to_string(),
        member_id: request.member_id.to_string(),
        epoch: request.member_epoch,
        instance_id: text(request.instance_id.as_ref()),
        rack_id: text(request.rack_id.as_ref()),
        client_id: call.header.client_id.as_deref().unwrap_or_default().to_owned(),
        client_host: call.peer.host(),
        identity: Guard::new(&call.broker.image(), call.peer, call.header.key).identity(),
        rebalance_timeout_ms: Some(request.rebalance_timeout_ms).filter(|time_ms| *time_ms != -1),
        topics: names.map(|names| names.iter().map(ToString::to_string).collect()),
        expression: text(request.subscribed_topic_regex.as_ref()),
        assignor: text(request.server_assignor.as_ref()),
        owned,
        impatient: call
            .peer
            .heartbeat_timing
            .note_heartbeat(call.broker.shard.env().monotonic_ns()),
    })
}

/// Whether a request says all that it must, and nothing that makes no sense.
fn check(version: i16, request: &ConsumerGroupHeartbeatRequest) -> Result<(), Invalid> {
    let is_blank = |text: &str| text.trim().is_empty();
    let member_epoch = request.member_epoch;
    let names_itself =
        version >= OWN_ID_SINCE || member_epoch > epoch::JOIN || member_epoch == epoch::LEAVE;
    let joins = member_epoch == epoch::JOIN;
    let owns_nothing = request.topic_partitions.as_ref().is_some_and(Vec::is_empty);
    let subscribes =
        request.subscribed_topic_names.is_some() || request.subscribed_topic_regex.is_some();
    let leaves_for_now = member_epoch == epoch::LEAVE_FOR_NOW;
    let wrong = [
        (names_itself && is_blank(&request.member_id), "MemberId can't be empty."),
        (is_blank(&request.group_id), "GroupId can't be empty."),
        (request.instance_id.as_deref().is_some_and(is_blank), "InstanceId can't be empty."),
        (request.rack_id.as_deref().is_some_and(is_blank), "RackId can't be empty."),
        (
            joins && request.rebalance_timeout_ms == -1,
            "RebalanceTimeoutMs must be provided in first request.",
        ),
        (joins && !owns_nothing, "TopicPartitions must be empty when (re-)joining."),
        (
            joins && !subscribes,
            "Either SubscribedTopicNames or SubscribedTopicRegex must be non-null when \
             (re-)joining.",
        ),
        (leaves_for_now && request.instance_id.is_none(), "InstanceId can't be null."),
        (member_epoch < epoch::LEAVE_FOR_NOW, "MemberEpoch is invalid."),
    ];
    wrong.into_iter().find(|(is_wrong, _)| *is_wrong).map_or(Ok(()), |(_, why)| Err(why))
}

/// Whether there are groups of this protocol: as its settings say, and the level of the cluster.
fn is_served(broker: &Broker) -> bool {
    let level = broker.image().feature_level(Feature::GroupVersion);
    broker.config.groups.serves_consumer_protocol && level >= SERVED_FROM_LEVEL
}

pub(in crate::handler) async fn consumer_group_heartbeat(
    broker: &Broker,
    peer: &Peer,
    beating: Result<HeartbeatRequest, Invalid>,
) -> ConsumerGroupHeartbeatResponse {
    if !is_served(broker) {
        return refused(ErrorCode::UnsupportedVersion, "");
    }
    let beat = match beating {
        Ok(beat) => beat,
        Err(why) => return refused(ErrorCode::InvalidRequest, why),
    };
    let group = beat.group.clone();
    match super::ask_in_order(broker, peer, Call::Beat(Box::new(beat))).await {
        Ok(GroupResponse::Beaten(beaten)) => accepted(*beaten),
        Ok(_) => refused(ErrorCode::UnknownServerError, ""),
        Err(Refusal::NoSuchGroup) => refused(
            ErrorCode::GroupIdNotFound,
            &not_found::message(broker, "consumer", &group).await,
        ),
        Err(refusal) => refused(code_of_group_refusal(&refusal), &reason(&refusal)),
    }
}

/// What a person is told of a refusal that the name of its code does not explain.
fn reason(refusal: &Refusal) -> String {
    match refusal {
        Refusal::FencedEpoch => {
            "The member epoch does not match the epoch at the group coordinator. The member \
                 must abandon all its partitions and rejoin."
                .to_owned()
        }
        Refusal::UnreleasedInstance => {
            "Another active member of the group uses this group.instance.id.".to_owned()
        }
        Refusal::UnsupportedAssignor => {
            "The requested assignor is not in the broker's group.consumer.assignors.".to_owned()
        }
        Refusal::InvalidExpression(why) => {
            format!("SubscribedTopicRegex is not a valid regular expression: {why}.")
        }
        _ => String::new(),
    }
}

fn accepted(beaten: HeartbeatResponse) -> ConsumerGroupHeartbeatResponse {
    let assignment = beaten.assignment.map(|assignment| {
        let topics = assignment.into_iter().map(|(topic, partitions)| {
            filled!(AssignedTopic {
                topic_id: uuid(topic),
                partitions: partitions.into_iter().collect(),
            })
        });
        filled!(ToldAssignment { topic_partitions: topics.collect() })
    });
    filled!(ConsumerGroupHeartbeatResponse {
        member_id: Some(beaten.member_id.into()),
        member_epoch: beaten.epoch,
        heartbeat_interval_ms: beaten.heartbeat_interval_ms,
        assignment: assignment,
    })
}

fn refused(error: ErrorCode, text: &str) -> ConsumerGroupHeartbeatResponse {
    filled!(ConsumerGroupHeartbeatResponse {
        error_code: error.code(),
        error_message: (!text.is_empty()).then(|| text.into()),
    })
}

pub(in crate::handler) async fn consumer_group_describe(
    Context { broker, peer, .. }: Context<'_>,
    request: ConsumerGroupDescribeRequest,
) -> ConsumerGroupDescribeResponse {
    let groups = once(&request.group_ids);
    let is_served = is_served(broker);
    let ask = async |group: &&str| match is_served {
        true => ask(broker, Call::DescribeConsumers((*group).to_owned())).await,
        false => Err(Refusal::UnsupportedVersion),
    };
    let (outcomes, permit) = gather(&broker.describing, &groups, ask).await;
    let image = broker.image();
    let described = groups.iter().zip(outcomes);
    let described = described.map(|(group, outcome)| describe_one(&image, group, outcome));
    let guard = Guard::new(&image, peer, ApiKey::ConsumerGroupDescribe);
    let with_operations = described.map(|mut group| {
        let is_asked = request.include_authorized_operations && group.error_code == 0;
        group.authorized_operations =
            guard.operations(ResourceType::Group.named(&group.group_id), is_asked);
        group
    });
    let mut described =
        Steps::new(broker.shard.env()).collect(with_operations, |it| it.members.len()).await;
    drop(permit);
    let errors = described.iter_mut().map(|it| (it.error_code, &mut it.error_message));
    not_found::explain(broker, "consumer", &groups, errors).await;
    filled!(ConsumerGroupDescribeResponse { groups: described })
}

/// One group; without an outcome there was no room for it.
fn describe_one(image: &Image, group: &str, outcome: Option<Outcome>) -> DescribedGroup {
    let Some(outcome) = outcome else {
        let text = "The response would be too large; request fewer groups at a time.";
        return undescribed(group, ErrorCode::InvalidRequest, text);
    };
    let described = match outcome {
        Ok(GroupResponse::ConsumersDescribed(described)) => *described,
        Ok(_) => return undescribed(group, ErrorCode::UnknownServerError, ""),
        Err(refusal) => {
            let text = reason(&refusal);
            return undescribed(group, code_of_group_refusal(&refusal), &text);
        }
    };
    filled!(DescribedGroup {
        group_id: group.into(),
        group_state: described.state.name().into(),
        group_epoch: described.epoch,
        assignment_epoch: described.assignment_epoch,
        assignor_name: described.assignor.into(),
        members: described.members.into_iter().map(|it| member(image, it)).collect(),
    })
}

fn member(image: &Image, member: DescribedConsumer) -> Member {
    let profile = member.profile;
    // 0 is a member of the classic protocol.
    let member_type = i8::from(profile.classic.is_none());
    filled!(Member {
        member_id: member.member_id.into(),
        instance_id: profile.instance_id.map(Into::into),
        rack_id: profile.rack_id.map(Into::into),
        member_epoch: member.epoch,
        client_id: profile.client_id.into(),
        client_host: profile.client_host.into(),
        subscribed_topic_names: profile.topics.into_iter().map(Into::into).collect(),
        subscribed_topic_regex: Some(profile.expression.into()),
        assignment: assignment(image, member.assigned),
        target_assignment: assignment(image, member.target),
        member_type: member_type,
    })
}

/// An assignment with the names of its topics; those that are gone are left out.
fn assignment(image: &Image, assignment: Assignment) -> describe::Assignment {
    let topics = assignment.into_iter().filter_map(|(id, partitions)| {
        let topic = image.topic_by_id(id)?;
        Some(filled!(DescribedTopic {
            topic_id: uuid(id),
            topic_name: (&*topic.name).into(),
            partitions: partitions.into_iter().collect(),
        }))
    });
    filled!(DescribedAssignment { topic_partitions: topics.collect() })
}

type DescribedTopic = describe::TopicPartitions;
type DescribedAssignment = describe::Assignment;

fn undescribed(group: &str, error: ErrorCode, text: &str) -> DescribedGroup {
    filled!(DescribedGroup {
        group_id: group.into(),
        error_code: error.code(),
        error_message: (!text.is_empty()).then(|| text.into()),
    })
}
