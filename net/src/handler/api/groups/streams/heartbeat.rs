//! StreamsGroupHeartbeat: asks the coordinator, creates missing topics and builds the response.

use millrace_engine::group::{
    call::Refusal,
    streams::{EndpointPartitions, Heartbeat, HeartbeatError, HeartbeatResponse, Role, StatusCode},
};

use super::{is_served, of_role, request::translate, topics::create_missing};
use crate::{
    handler::shared::{
        Broker, Peer, call::Call, errors::code_of_group_refusal, filled,
        metadata_commands::enable_fixed_features, quota_charge::QuotaCharge,
    },
    wire::{
        ErrorCode,
        typed::{
            StrBytes,
            streams_group_heartbeat::{
                StreamsGroupHeartbeatRequest,
                response::{
                    Endpoint, EndpointToPartitions, Status,
                    StreamsGroupHeartbeatResponse as Response, TaskIds, TopicPartition,
                },
            },
        },
    },
};

/// A message can quote a client's text, and must still fit into a string of the protocol.
const MESSAGE_BYTES_MAX: usize = 4096;

/// A heartbeat that no longer holds the memory of its request.
pub(in crate::handler) struct Prepared<'a> {
    request: Result<Heartbeat, HeartbeatError>,
    quota: &'a QuotaCharge,
}

pub(in crate::handler) fn prepare<'a>(
    call: &Call<'a>,
    request: StreamsGroupHeartbeatRequest,
) -> Prepared<'a> {
    Prepared { request: translate(call, &request), quota: call.quota }
}

pub(in crate::handler) async fn heartbeat(
    broker: &Broker,
    peer: &Peer,
    prepared: Prepared<'_>,
) -> Response {
    ask(broker, peer, prepared).await.unwrap_or_else(|error| {
        let (code, reason) = match &error {
            HeartbeatError::Refused(refusal) => (code_of_group_refusal(refusal), reason(refusal)),
            HeartbeatError::InvalidRequest(why) => (ErrorCode::InvalidRequest, Some(&**why)),
            HeartbeatError::InvalidTopology(why) => {
                (ErrorCode::StreamsInvalidTopology, Some(&**why))
            }
        };
        filled!(Response { error_code: code.code(), error_message: reason.map(message) })
    })
}

async fn ask(
    broker: &Broker,
    peer: &Peer,
    prepared: Prepared<'_>,
) -> Result<Response, HeartbeatError> {
    if broker.config.serves_streams_protocol() && prepared.request.is_ok() {
        enable_fixed_features(broker).await;
    }
    if !is_served(broker) {
        return Err(Refusal::UnsupportedVersion.into());
    }
    let request = prepared.request?;
    let (group, member_id) = (request.group.clone(), request.member_id.clone());
    let mut response = broker.in_order(peer).ask_group(&group, request).await??;
    let mut statuses = response.statuses.iter_mut();
    if let Some(status) = statuses.find(|it| it.code == StatusCode::MissingInternalTopics) {
        let topics = std::mem::take(&mut response.missing_topics);
        status.detail += &create_missing(broker, peer, prepared.quota, topics).await;
    }
    Ok(accepted(member_id, response))
}

fn message(text: &str) -> StrBytes {
    text[..text.floor_char_boundary(MESSAGE_BYTES_MAX)].into()
}

fn reason(refusal: &Refusal) -> Option<&'static str> {
    Some(match refusal {
        Refusal::NoSuchGroup => {
            "The group was not found, or is not a streams group. A group can change its protocol \
             only after all its members have left."
        }
        Refusal::UnknownMember => "The member is not in the group, and must rejoin.",
        Refusal::FencedEpoch => {
            "The member epoch does not match the epoch at the group coordinator. The member must \
             abandon all its tasks and rejoin."
        }
        Refusal::UnreleasedInstance | Refusal::FencedInstance => {
            "Another member of the group uses this group.instance.id."
        }
        Refusal::GroupIsFull => "The group has reached group.streams.max.size.",
        Refusal::UnsupportedVersion => {
            "Streams groups need streams in group.coordinator.rebalance.protocols, and every node \
             of the cluster must be upgraded."
        }
        _ => return None,
    })
}

fn accepted(member_id: String, response: HeartbeatResponse) -> Response {
    let ids = |id, partitions| filled!(TaskIds { subtopology_id: id, partitions: partitions });
    let tasks = |role| response.tasks.as_ref().map(|tasks| of_role(tasks, role, ids));
    let statuses = response.statuses.iter().map(|status| {
        filled!(Status { status_code: status.code as i8, status_detail: message(&status.detail) })
    });
    filled!(Response {
        member_id: member_id.into(),
        member_epoch: response.epoch,
        heartbeat_interval_ms: response.heartbeat_interval_ms,
        task_offset_interval_ms: response.task_offset_interval_ms,
        acceptable_recovery_lag: response.acceptable_recovery_lag,
        status: Some(statuses.collect()),
        active_tasks: tasks(Role::Active),
        standby_tasks: tasks(Role::Standby),
        warmup_tasks: tasks(Role::Warmup),
        endpoint_information_epoch: response.endpoints_epoch,
        partitions_by_user_endpoint: response.endpoints.map(endpoints),
    })
}

fn endpoints(endpoints: EndpointPartitions) -> Vec<EndpointToPartitions> {
    let topic = |name, partitions| filled!(TopicPartition { topic: name, partitions: partitions });
    let endpoints = endpoints.into_iter().map(|((host, port), topics)| {
        filled!(EndpointToPartitions {
            user_endpoint: filled!(Endpoint { host: host.into(), port: port }),
            active_partitions: of_role(&topics, Role::Active, topic),
            standby_partitions: of_role(&topics, Role::Standby, topic),
        })
    });
    endpoints.collect()
}
