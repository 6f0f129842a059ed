//! DescribeProducers (key 61): the state of the idempotent producers of a partition (KIP-664).

use millrace_engine::{
    meta::{Topic, check_topic_name},
    shard::ActiveProducer,
    types::{PartitionIndex, TopicPartition},
};

use crate::{
    handler::shared::{Broker, Context, Steps, errors::code_of_failure, filled},
    limits::{DESCRIBED_BYTES_MAX, ENTRIES_PER_STEP},
    wire::{
        ErrorCode,
        typed::{
            StrBytes,
            describe_producers::{
                DescribeProducersRequest, DescribeProducersResponse, ProducerState,
                response::{PartitionResponse, TopicResponse},
            },
        },
    },
};

/// Why there is nothing to tell of a partition.
type Refused = (ErrorCode, Option<StrBytes>);

pub(in crate::handler) async fn describe_producers(
    Context { broker, .. }: Context<'_>,
    request: DescribeProducersRequest,
) -> DescribeProducersResponse {
    // A single log may know 100,000 producers, which count nowhere before the answer is encoded.
    let _turn = broker.describing.acquire(1).await;
    let image = broker.image();
    let mut room_bytes = DESCRIBED_BYTES_MAX;
    let mut steps = Steps::new(broker.shard.env());
    let mut topics = Vec::with_capacity(request.topics.len());
    for topic in request.topics {
        let known = image.topic(&topic.name).ok_or_else(|| refusal(&topic.name));
        let mut partitions = Vec::with_capacity(topic.partition_indexes.len());
        for index in topic.partition_indexes {
            let found = match &known {
                Ok(known) => describe(broker, known, index, &mut room_bytes, &mut steps).await,
                Err(refused) => Err(refused.clone()),
            };
            partitions.push(answer(index, found));
            steps.count(1).await;
        }
        topics.push(filled!(TopicResponse { name: topic.name, partitions: partitions }));
    }
    filled!(DescribeProducersResponse { topics: topics })
}

fn answer(index: i32, found: Result<Vec<ProducerState>, Refused>) -> PartitionResponse {
    let mut answer = filled!(PartitionResponse { partition_index: index });
    match found {
        Ok(producers) => answer.active_producers = producers,
        Err((error, text)) => {
            answer.error_code = error.code();
            answer.error_message = text;
        }
    }
    answer
}

/// Why there is no topic of that name.
fn refusal(name: &str) -> Refused {
    match check_topic_name(name) {
        Ok(()) => {
            let text = "This server does not host this topic-partition.";
            (ErrorCode::UnknownTopicOrPartition, Some(text.into()))
        }
        Err(text) => (ErrorCode::InvalidTopicException, Some(text.into())),
    }
}

/// The producers of one partition, which are taken from the `room_bytes` that the answer may take.
async fn describe(
    broker: &Broker,
    topic: &Topic,
    index: i32,
    room_bytes: &mut usize,
    steps: &mut Steps<'_>,
) -> Result<Vec<ProducerState>, Refused> {
    let partition = PartitionIndex(index);
    if topic.partition(partition).is_none() {
        return Err((ErrorCode::UnknownTopicOrPartition, None));
    }
    let partition = TopicPartition { topic: topic.id, partition };
    let producers = broker.shard.active_producers(partition).await;
    let producers = producers.map_err(|failure| (code_of_failure(failure), None))?;
    let bytes = producers.len() * size_of::<ProducerState>();
    let Some(left) = room_bytes.checked_sub(bytes) else {
        let text = "The response would be too large; request fewer partitions at a time.";
        return Err((ErrorCode::InvalidRequest, Some(text.into())));
    };
    *room_bytes = left;
    let mut states = Vec::with_capacity(producers.len());
    for some in producers.chunks(ENTRIES_PER_STEP) {
        states.extend(some.iter().map(state));
        steps.count(some.len()).await;
    }
    Ok(states)
}

fn state(producer: &ActiveProducer) -> ProducerState {
    filled!(ProducerState {
        producer_id: producer.id.0,
        producer_epoch: i32::from(producer.epoch),
        last_sequence: producer.last_sequence,
        last_timestamp: producer.last_timestamp_ms,
        coordinator_epoch: producer.coordinator_epoch,
        current_txn_start_offset: producer.transaction_start.map_or(-1, |offset| offset.0),
    })
}
