//! AlterReplicaLogDirs (key 34): moves a partition to another directory of `log.dirs` (KIP-113).
//!
//! The response is sent once the move has started, and DescribeLogDirs reports its progress. A node
//! only moves its own replicas.

use std::{collections::BTreeMap, path::Path};

use millrace_engine::{
    shard::{calls::Call, failure::Failure},
    types::{PartitionIndex, TopicPartition},
};

use super::describe_log_dirs::name_of;
use crate::{
    handler::shared::{Broker, Context, errors::code_of_failure, fan_out::answers, filled},
    wire::{
        ErrorCode,
        typed::alter_replica_log_dirs::{
            AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse,
            response::{AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult},
        },
    },
};

pub(in crate::handler) async fn alter_replica_log_dirs(
    Context { broker, .. }: Context<'_>,
    request: AlterReplicaLogDirsRequest,
) -> AlterReplicaLogDirsResponse {
    // As in Kafka, the last directory counts that a partition is named with.
    let mut wanted = BTreeMap::<(&str, i32), &str>::new();
    for dir in &request.dirs {
        for topic in &dir.topics {
            let named =
                topic.partitions.iter().map(|index| ((topic.name.as_str(), *index), &*dir.path));
            wanted.extend(named);
        }
    }
    let moved = answers(&wanted, |((topic, index), path)| alter(broker, topic, *index, path)).await;
    let mut topics = BTreeMap::<&str, Vec<AlterReplicaLogDirPartitionResult>>::new();
    for ((topic, index), code) in wanted.into_keys().zip(moved) {
        topics.entry(topic).or_default().push(filled!(AlterReplicaLogDirPartitionResult {
            partition_index: index,
            error_code: code.code(),
        }));
    }
    let results = topics.into_iter().map(|(name, partitions)| {
        filled!(AlterReplicaLogDirTopicResult { topic_name: name.into(), partitions: partitions })
    });
    filled!(AlterReplicaLogDirsResponse { results: results.collect() })
}

/// Has a partition moved to the directory `path`, which is named as DescribeLogDirs does.
async fn alter(broker: &Broker, topic: &str, index: i32, path: &str) -> ErrorCode {
    let shard = &broker.shard;
    let Some(place) = shard.directories().position(|known| name_of(known) == path) else {
        return ErrorCode::LogDirNotFound;
    };
    // Kafka looks at the directory first, whatever the partition.
    if let Err(failure) = shard.space_of_directory(place).await {
        return code_of_failure(failure);
    }
    let (image, partition) = (broker.image(), PartitionIndex(index));
    let Some(known) = image.topic(topic).filter(|known| known.partition(partition).is_some())
    else {
        return ErrorCode::UnknownTopicOrPartition;
    };
    let partition = TopicPartition { topic: known.id, partition };
    if !broker.is_asked_about(partition) {
        return ErrorCode::ReplicaNotAvailable;
    }
    if image.config().is_cordoned(Path::new(path)) {
        return ErrorCode::InvalidReplicaAssignment;
    }
    let place = i64::try_from(place).expect("there are few directories");
    match shard.call(partition, Call::MoveTo, place).await {
        Ok(_) => ErrorCode::None,
        Err(Failure::NotOwner) => ErrorCode::ReplicaNotAvailable,
        Err(failure) => code_of_failure(failure),
    }
}
