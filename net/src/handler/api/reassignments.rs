//! AlterPartitionReassignments (key 45) and ListPartitionReassignments (key 46), from KIP-455.
//!
//! On a single host, the only valid assignment of a partition is its current one. A valid request
//! therefore changes nothing, and no reassignment is ever in progress.

use millrace_engine::{
    meta::{Refusal, check_replicas},
    types::{NodeId, PartitionIndex, TopicPartition},
};

use crate::{
    handler::shared::{Broker, Peer, errors::code_of_refusal, filled},
    wire::{
        ErrorCode,
        typed::{
            alter_partition_reassignments::{
                AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
                ReassignablePartition, ReassignablePartitionResponse, ReassignableTopicResponse,
            },
            list_partition_reassignments::{
                ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
            },
        },
    },
};

pub(in crate::handler) async fn alter_partition_reassignments(
    broker: &Broker,
    _peer: &Peer,
    _version: i16,
    request: AlterPartitionReassignmentsRequest,
) -> AlterPartitionReassignmentsResponse {
    // Kafka's controller does not begin what nobody waits for, and says so of each partition too.
    let is_late = request.timeout_ms <= 0 && !request.topics.is_empty();
    let late = if is_late { ErrorCode::RequestTimedOut } else { ErrorCode::None };
    let responses = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|wanted| {
            let done = if is_late { Err((late, None)) } else { alter(broker, &topic.name, wanted) };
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

/// Gives a partition the replicas that it has, or says why it cannot have others.
fn alter(
    broker: &Broker,
    topic: &str,
    wanted: &ReassignablePartition,
) -> Result<(), (ErrorCode, Option<String>)> {
    let (image, index) = (broker.image(), wanted.partition_index);
    let unknown = |text| Err((ErrorCode::UnknownTopicOrPartition, Some(text)));
    let Some(known) = image.topic(topic) else {
        return unknown(format!("Unable to find a topic named {topic}."));
    };
    let partition = PartitionIndex(index);
    if known.partition(partition).is_none() {
        return unknown(format!("Unable to find partition {topic}:{index}."));
    }
    let Some(replicas) = &wanted.replicas else {
        return Err((ErrorCode::NoReassignmentInProgress, None));
    };
    let hosts: Vec<NodeId> = replicas.iter().map(|id| broker.nodes.host_of(*id)).collect();
    let refused =
        |refusal: Refusal| (code_of_refusal(&refusal), Some(refusal.message().to_owned()));
    check_replicas(&image, &hosts).map_err(refused)?;
    let owner = broker.shard.owner(TopicPartition { topic: known.id, partition });
    let node = broker.nodes.id_on(image.node_id(), owner);
    if replicas[..] != [node] {
        let text = format!(
            "Partitions cannot move between the cores of a host; this one stays on broker \
                 {node}."
        );
        return Err((ErrorCode::InvalidReplicaAssignment, Some(text)));
    }
    Ok(())
}

pub(in crate::handler) async fn list_partition_reassignments(
    _broker: &Broker,
    _peer: &Peer,
    _version: i16,
    _request: ListPartitionReassignmentsRequest,
) -> ListPartitionReassignmentsResponse {
    filled!(ListPartitionReassignmentsResponse { error_message: None })
}
