//! OffsetCommit (key 8) and OffsetDelete (key 47): store and delete the offsets of a group.

use std::sync::Arc;

use millrace_engine::group::call::{
    Call, CommitOffsets, Committed, DeleteOffsets, GroupResponse, Refusal,
};

use super::{
    Broker, Context, OffsetWriter, Peer, ask_in_order, caller, code_of, code_of_group_refusal,
    name_of, topic_of,
};
use crate::{
    handler::shared::filled,
    wire::{
        ErrorCode,
        typed::{
            Uuid,
            offset_commit::{
                OffsetCommitRequest, OffsetCommitRequestPartition, OffsetCommitRequestTopic,
                OffsetCommitResponse, OffsetCommitResponsePartition, OffsetCommitResponseTopic,
            },
            offset_delete::{
                OffsetDeleteRequest, OffsetDeleteRequestTopic, OffsetDeleteResponse,
                OffsetDeleteResponsePartition, OffsetDeleteResponseTopic,
            },
        },
    },
};

/// Clients of older versions do not expect that a group is not there (KIP-848).
const NO_GROUP_SINCE: i16 = 9;

/// From this version on a member of the consumer protocol may send its epoch (KIP-848).
const EPOCHS_SINCE: i16 = 9;

/// OffsetDelete knows topics by name alone.
const BY_NAME: i16 = 0;

pub(in crate::handler) async fn offset_commit(
    Context { broker, peer, version, client_id, .. }: Context<'_>,
    request: OffsetCommitRequest,
) -> OffsetCommitResponse {
    let writer = OffsetWriter::of(client_id);
    let image = broker.image();
    let known = |topic: &OffsetCommitRequestTopic, partition: i32| {
        let topic = topic_of(&image, version, &topic.name, topic.topic_id)?;
        writer.check(&image, topic.id).and_then(|()| name_of(topic, partition))
    };
    let no_text: Arc<str> = "".into();
    let offsets: Vec<Committed> = request
        .topics
        .iter()
        .flat_map(|topic| topic.partitions.iter().map(move |partition| (topic, partition)))
        .filter_map(|(topic, partition)| {
            let name = known(topic, partition.partition_index).ok()?;
            Some(committed(name, partition, &no_text))
        })
        .collect();
    let commit_offsets = CommitOffsets {
        caller: caller(
            &request.group_id,
            request.generation_id_or_member_epoch,
            &request.member_id,
            request.group_instance_id.as_ref(),
        ),
        offsets,
        retention_ms: Some(request.retention_time_ms).filter(|&time_ms| time_ms != -1),
        can_tell_epochs: version >= EPOCHS_SINCE,
    };
    let mut codes = commit(broker, peer, version, commit_offsets).await.into_iter();
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            let index = partition.partition_index;
            let error = match known(topic, index) {
                Ok(_) => codes.next().unwrap_or(ErrorCode::UnknownServerError),
                Err(error) => error,
            };
            filled!(OffsetCommitResponsePartition {
                partition_index: index,
                error_code: error.code(),
            })
        });
        filled!(OffsetCommitResponseTopic {
            name: topic.name.clone(),
            topic_id: topic.topic_id,
            partitions: partitions.collect(),
        })
    });
    filled!(OffsetCommitResponse { topics: topics.collect() })
}

fn committed(
    topic: Arc<str>,
    partition: &OffsetCommitRequestPartition,
    no_text: &Arc<str>,
) -> Committed {
    let metadata = partition.committed_metadata.as_ref().filter(|text| !text.is_empty());
    Committed {
        topic,
        partition: partition.partition_index,
        offset: partition.committed_offset,
        leader_epoch: partition.committed_leader_epoch,
        metadata: metadata.map_or_else(|| no_text.clone(), |text| text.as_str().into()),
    }
}

/// Returns the error code of each offset, in order. A request without a known partition skips the
/// coordinator, as in Kafka.
async fn commit(
    broker: &Broker,
    peer: &Peer,
    version: i16,
    offsets: CommitOffsets,
) -> Vec<ErrorCode> {
    let count = offsets.offsets.len();
    if count == 0 {
        return Vec::new();
    }
    match ask_in_order(broker, peer, Call::CommitOffsets(offsets)).await {
        Ok(GroupResponse::Committed(each)) => each.iter().map(code_of).collect(),
        Ok(_) => Vec::new(),
        Err(Refusal::NoSuchGroup) if version < NO_GROUP_SINCE => {
            vec![ErrorCode::IllegalGeneration; count]
        }
        Err(refusal) => vec![code_of_group_refusal(&refusal); count],
    }
}

pub(in crate::handler) async fn offset_delete(
    Context { broker, peer, client_id, .. }: Context<'_>,
    request: OffsetDeleteRequest,
) -> OffsetDeleteResponse {
    let writer = OffsetWriter::of(client_id);
    let image = broker.image();
    let known = |topic: &OffsetDeleteRequestTopic, partition: i32| {
        let topic = topic_of(&image, BY_NAME, &topic.name, Uuid::default())?;
        writer.check(&image, topic.id).and_then(|()| name_of(topic, partition))
    };
    let named = request.topics.iter().flat_map(|topic| {
        topic.partitions.iter().map(move |partition| (topic, partition.partition_index))
    });
    let partitions = named.filter_map(|(topic, index)| Some((known(topic, index).ok()?, index)));
    let delete =
        DeleteOffsets { group: request.group_id.to_string(), partitions: partitions.collect() };
    let mut codes = match ask_in_order(broker, peer, Call::DeleteOffsets(delete)).await {
        Ok(GroupResponse::OffsetsDeleted(each)) => each.into_iter().map(|done| code_of(&done)),
        Ok(_) => return refused(ErrorCode::UnknownServerError),
        Err(refusal) => return refused(code_of_group_refusal(&refusal)),
    };
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            let error = match known(topic, partition.partition_index) {
                Ok(_) => codes.next().unwrap_or(ErrorCode::UnknownServerError),
                Err(error) => error,
            };
            filled!(OffsetDeleteResponsePartition {
                partition_index: partition.partition_index,
                error_code: error.code(),
            })
        });
        filled!(OffsetDeleteResponseTopic {
            name: topic.name.clone(),
            partitions: partitions.collect(),
        })
    });
    filled!(OffsetDeleteResponse { topics: topics.collect() })
}

fn refused(error: ErrorCode) -> OffsetDeleteResponse {
    filled!(OffsetDeleteResponse { error_code: error.code() })
}
