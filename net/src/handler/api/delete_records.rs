//! DeleteRecords (key 21): advances the log start offset, which is durable before the response.

use millrace_engine::{
    io::{Clock, Spawn, race},
    shard::{calls::Call, join::Join},
    types::{PartitionIndex, TopicPartition},
};

use crate::{
    handler::shared::{
        Broker, Context, errors::code_of_failure, fan_out::in_order, filled,
        internal_topics::is_internal, metadata_commands::Deadline,
    },
    limits,
    wire::{
        ErrorCode,
        typed::delete_records::{
            DeleteRecordsPartition, DeleteRecordsPartitionResult, DeleteRecordsRequest,
            DeleteRecordsResponse, DeleteRecordsTopicResult,
        },
    },
};

pub(in crate::handler) async fn delete_records(
    Context { broker, .. }: Context<'_>,
    request: DeleteRecordsRequest,
) -> DeleteRecordsResponse {
    // Kafka's limit is for the replicas: its own log it deletes from at once, whatever the limit.
    let timeout_ms = request.timeout_ms.max(limits::DELETION_WAIT_MIN_MS);
    let deadline = Deadline::after(broker, timeout_ms);
    let deletions = request.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(move |it| delete(broker, topic.name.as_str(), it, deadline))
    });
    // A partition that waits for its followers must not keep the others from freeing their disks.
    let mut results = in_order(deletions, limits::DELETING_PER_SHARD).await.into_iter();
    let topics = request.topics.iter().map(|topic| {
        let partitions = results.by_ref().take(topic.partitions.len()).collect();
        filled!(DeleteRecordsTopicResult { name: topic.name.clone(), partitions: partitions })
    });
    filled!(DeleteRecordsResponse { topics: topics.collect() })
}

async fn delete(
    broker: &Broker,
    topic: &str,
    wanted: &DeleteRecordsPartition,
    deadline: Deadline,
) -> DeleteRecordsPartitionResult {
    let index = PartitionIndex(wanted.partition_index);
    let image = broker.image();
    let known = image.topic(topic).filter(|known| known.partition(index).is_some());
    let outcome = match known {
        None => Err(ErrorCode::UnknownTopicOrPartition),
        Some(known) if is_internal(&known.name) => Err(ErrorCode::InvalidTopicException),
        // As in Kafka: a compacted log keeps each key's last record, whoever asks.
        Some(known) if !known.config.cleanup_policy.delete => Err(ErrorCode::PolicyViolation),
        Some(known) if image.protects_schemas_in(known) || image.protects_audit_log_in(known) => {
            Err(ErrorCode::PolicyViolation)
        }
        Some(known) if image.mirror_state(known.id).is_frozen() => Err(ErrorCode::PolicyViolation),
        Some(known) => {
            let key = TopicPartition { topic: known.id, partition: index };
            start_of_log_within(broker, key, wanted.offset, deadline).await
        }
    };
    let (low_watermark, error) = match outcome {
        Ok(start) => (start, ErrorCode::None),
        Err(error) => (-1, error),
    };
    filled!(DeleteRecordsPartitionResult {
        partition_index: wanted.partition_index,
        low_watermark: low_watermark,
        error_code: error.code(),
    })
}

/// Raises the start of a log to `offset` and returns it, but waits no longer than the client does.
/// What is under way then goes on, for a log sees the end of whatever it writes, and nothing more
/// is begun.
async fn start_of_log_within(
    broker: &Broker,
    key: TopicPartition,
    offset: i64,
    deadline: Deadline,
) -> Result<i64, ErrorCode> {
    let left = deadline.left(broker);
    if left.is_zero() {
        return Err(ErrorCode::RequestTimedOut);
    }
    let called = async {
        let permit = broker.deleting.acquire(1).await;
        let (shard, join) = (broker.shard.clone(), Join::new(1));
        let slot = join.slot(0);
        broker.shard.env().spawn(async move {
            slot.fulfil(shard.call(key, Call::DeleteRecords, offset).await);
            drop(permit);
        });
        join.wait().await.pop().flatten()
    };
    match race(called, broker.shard.env().sleep(left)).await.flatten() {
        Some(answer) => answer.map(|answer| answer.offset).map_err(code_of_failure),
        None => Err(ErrorCode::RequestTimedOut),
    }
}
