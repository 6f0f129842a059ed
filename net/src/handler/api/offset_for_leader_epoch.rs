//! OffsetForLeaderEpoch (key 23): the end offset of a leader epoch (KIP-101, KIP-320).

use millrace_engine::{
    shard::calls::Call,
    types::{PartitionIndex, TopicPartition},
};

use crate::{
    handler::shared::{
        Broker, Context,
        errors::{code_of_failure, epoch_error},
        fan_out::by_topic,
        filled,
    },
    wire::{
        ErrorCode,
        typed::offset_for_leader_epoch::{
            EpochEndOffset, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
            OffsetForLeaderPartition, OffsetForLeaderTopicResult,
        },
    },
};

pub(in crate::handler) async fn offset_for_leader_epoch(
    Context { broker, .. }: Context<'_>,
    request: OffsetForLeaderEpochRequest,
) -> OffsetForLeaderEpochResponse {
    let named = request.topics.iter().map(|topic| (topic.topic.as_str(), &topic.partitions[..]));
    let each =
        named.clone().flat_map(|(topic, all)| all.iter().map(move |it| (topic, it.partition)));
    broker.await_incoming(each).await;
    let ends = by_topic(named, |(topic, asked)| find(broker, topic, asked)).await;
    let topics = request.topics.iter().zip(ends).map(|(topic, partitions)| {
        filled!(OffsetForLeaderTopicResult { topic: topic.topic.clone(), partitions: partitions })
    });
    filled!(OffsetForLeaderEpochResponse { topics: topics.collect() })
}

async fn find(broker: &Broker, topic: &str, asked: &OffsetForLeaderPartition) -> EpochEndOffset {
    let index = PartitionIndex(asked.partition);
    let image = broker.image();
    let failed = |error: ErrorCode| {
        filled!(EpochEndOffset {
            partition: asked.partition,
            error_code: error.code(),
            leader_epoch: -1,
            end_offset: -1,
        })
    };
    let known = image.topic(topic);
    let Some((known, state)) = known.and_then(|known| Some((known, known.partition(index)?)))
    else {
        return failed(ErrorCode::UnknownTopicOrPartition);
    };
    if let Some(error) = epoch_error(asked.current_leader_epoch, state.leader_epoch) {
        return failed(error);
    }
    let key = TopicPartition { topic: known.id, partition: index };
    match broker.shard.call(key, Call::EpochEnd, i64::from(asked.leader_epoch)).await {
        Ok(found) => filled!(EpochEndOffset {
            partition: asked.partition,
            leader_epoch: found.leader_epoch,
            end_offset: found.offset,
        }),
        Err(failure) => failed(code_of_failure(failure)),
    }
}
