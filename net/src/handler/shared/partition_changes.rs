//! Sends the reassignments and elections of one request to the controller of a cluster.

use millrace_engine::{
    meta::{Command, Outcome, PartitionChange, PartitionRefusal},
    types::TopicPartition,
};

use super::{
    Broker,
    errors::code_of_refusal,
    metadata_commands::{Deadline, submit_within},
};
use crate::wire::ErrorCode;

/// An error code and its message.
pub(in crate::handler) type Refused = (ErrorCode, Option<String>);

/// Makes the changes that the handler has not refused itself. Returns one result for each.
pub(in crate::handler) async fn change_partitions(
    broker: &Broker,
    wanted: Vec<Result<(TopicPartition, PartitionChange), Refused>>,
    timeout_ms: i32,
) -> Vec<Result<(), Refused>> {
    let changes: Vec<_> = wanted.iter().flatten().cloned().collect();
    let (count, deadline) = (changes.len(), Deadline::after(broker, timeout_ms));
    let outcome = match count {
        0 => Ok(Outcome::PartitionsChanged(Vec::new())),
        _ => submit_within(broker, Command::ChangePartitions(changes), deadline).await,
    };
    let mut results = match outcome {
        Ok(Outcome::PartitionsChanged(all)) => {
            all.into_iter().map(|it| it.map_err(refused)).collect()
        }
        Ok(other) => unreachable!("{other:?} is not the outcome of this command"),
        Err(it) => vec![Err((code_of_refusal(&it), Some(it.message().to_owned()))); count],
    }
    .into_iter();
    let result = |one: Result<_, _>| one.and_then(|_| results.next().expect("each has a result"));
    wanted.into_iter().map(result).collect()
}

/// Kafka's code and message.
pub(in crate::handler) fn refused(refusal: PartitionRefusal) -> Refused {
    let (code, text) = match refusal {
        PartitionRefusal::InvalidAssignment(text) => {
            return (ErrorCode::InvalidReplicaAssignment, Some(text));
        }
        PartitionRefusal::NoReassignment => return (ErrorCode::NoReassignmentInProgress, None),
        PartitionRefusal::UnknownPartition => {
            (ErrorCode::UnknownTopicOrPartition, "This server does not host this topic-partition.")
        }
        PartitionRefusal::ReplicationFactorChanged => {
            (ErrorCode::InvalidReplicationFactor, "The replication factor may not be changed.")
        }
        PartitionRefusal::ElectionNotNeeded => {
            (ErrorCode::ElectionNotNeeded, "Leader election not needed for topic partition.")
        }
        PartitionRefusal::PreferredLeaderNotAvailable => {
            (ErrorCode::PreferredLeaderNotAvailable, "The preferred leader was not available.")
        }
        PartitionRefusal::NoReplicaAvailable => (
            ErrorCode::EligibleLeadersNotAvailable,
            "Eligible topic partition leaders are not available.",
        ),
    };
    (code, Some(text.to_owned()))
}
