//! AlterPartitionReassignments (key 45) and ListPartitionReassignments (key 46), from KIP-455.
//!
//! On a single node, the only valid assignment of a partition is its current one, so a valid
//! request changes nothing.

use std::collections::HashSet;

use millrace_engine::{
    meta::{PartitionChange, Refusal, Replicas, check_replicas},
    types::{NodeId, PartitionIndex, TopicPartition},
};

use crate::{
    handler::shared::{
        Broker, Context,
        errors::code_of_refusal,
        filled,
        partition_changes::{Refused, change_partitions},
    },
    wire::{
        ErrorCode,
        typed::{
            alter_partition_reassignments::{
                AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
                ReassignablePartition, ReassignablePartitionResponse, ReassignableTopicResponse,
            },
            list_partition_reassignments::{
                ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
                OngoingPartitionReassignment, OngoingTopicReassignment,
            },
        },
    },
};

pub(in crate::handler) async fn alter_partition_reassignments(
    Context { broker, .. }: Context<'_>,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    // Kafka's controller does not begin what nobody waits for, and says so of each partition too.
    let is_late = request.timeout_ms <= 0 && !request.topics.is_empty();
    let late = if is_late { ErrorCode::RequestTimedOut } else { ErrorCode::None };
    let named =
        request.topics.iter().flat_map(|it| it.partitions.iter().map(|one| (&it.name, one)));
    let may_resize = request.allow_replication_factor_change;
    let wanted = named.map(|(topic, wanted)| match is_late {
        true => Err((late, None)),
        false => change_of(broker, topic, wanted, may_resize),
    });
    let results = match broker.image().is_replicated() {
        true => change_partitions(broker, wanted.collect(), request.timeout_ms).await,
        false => wanted.map(|one| one.map(drop)).collect(),
    };
    let mut results = results.into_iter();
    let responses = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().zip(results.by_ref()).map(|(wanted, done)| {
            let (error, text) = done.err().unwrap_or((ErrorCode::None, None));
            filled!(ReassignablePartitionResponse {
                partition_index: wanted.partition_index,
                error_code: error.code(),
                error_message: text.map(Into::into),
            })
        });
        let partitions = partitions.collect();
        filled!(ReassignableTopicResponse { name: topic.name.clone(), partitions: partitions })
    });
    filled!(AlterPartitionReassignmentsResponse {
        allow_replication_factor_change: request.allow_replication_factor_change,
        error_code: late.code(),
        error_message: None,
        responses: responses.collect(),
    })
}

/// The change that the request asks for, or why it cannot be made.
fn change_of(
    broker: &Broker,
    topic: &str,
    wanted: &ReassignablePartition,
    may_resize: bool,
) -> Result<(TopicPartition, PartitionChange), Refused> {
    let (image, index) = (broker.image(), wanted.partition_index);
    let unknown = |text| Err((ErrorCode::UnknownTopicOrPartition, Some(text)));
    let Some(known) = image.topic(topic) else {
        return unknown(format!("Unable to find a topic named {topic}."));
    };
    let partition = PartitionIndex(index);
    if known.partition(partition).is_none() {
        return unknown(format!("Unable to find partition {topic}:{index}."));
    }
    let id = TopicPartition { topic: known.id, partition };
    let replicas = match &wanted.replicas {
        Some(replicas) => replicas,
        None if image.is_replicated() => return Ok((id, PartitionChange::CancelReassignment)),
        None => return Err((ErrorCode::NoReassignmentInProgress, None)),
    };
    let hosts: Vec<NodeId> = replicas.iter().map(|id| broker.host_of(*id)).collect();
    let refused =
        |refusal: Refusal| (code_of_refusal(&refusal), Some(refusal.message().to_owned()));
    check_replicas(&image, &hosts).map_err(refused)?;
    let node = broker.replica_id(&image, image.node_id(), id);
    if !image.is_replicated() && replicas[..] != [node] {
        let text = format!(
            "Partitions cannot move between the cores of a host; this one stays on broker \
                 {node}."
        );
        return Err((ErrorCode::InvalidReplicaAssignment, Some(text)));
    }
    Ok((id, PartitionChange::Reassign { replicas: hosts, may_resize }))
}

pub(in crate::handler) async fn list_partition_reassignments(
    Context { broker, .. }: Context<'_>,
    request: ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    let image = broker.image();
    let named: Option<HashSet<(&str, i32)>> = request.topics.as_ref().map(|topics| {
        let pairs =
            topics.iter().flat_map(|it| it.partition_indexes.iter().map(|at| (&*it.name, *at)));
        pairs.collect()
    });
    let topics = image.topics().filter_map(|topic| {
        let is_named = |index| named.as_ref().is_none_or(|it| it.contains(&(&*topic.name, index)));
        let ongoing =
            (0..).zip(&topic.partitions).filter(|(at, it)| it.is_reassigning() && is_named(*at));
        let partitions = ongoing.map(|(index, state)| {
            let id = TopicPartition { topic: topic.id, partition: PartitionIndex(index) };
            let ids =
                |all: &Replicas| all.iter().map(|it| broker.replica_id(&image, *it, id)).collect();
            filled!(OngoingPartitionReassignment {
                partition_index: index,
                replicas: ids(&state.replicas),
                adding_replicas: ids(&state.adding),
                removing_replicas: ids(&state.removing),
            })
        });
        let partitions = Some(partitions.collect::<Vec<_>>()).filter(|all| !all.is_empty())?;
        Some(filled!(OngoingTopicReassignment {
            name: (&*topic.name).into(),
            partitions: partitions
        }))
    });
    filled!(ListPartitionReassignmentsResponse { error_message: None, topics: topics.collect() })
}
