//! DescribeTransactions (key 65), ListTransactions (66) and WriteTxnMarkers (27), with which tools
//! find and abort transactions (KIP-664).

use std::collections::{BTreeSet, HashSet};

use millrace_engine::{
    group::matcher,
    io::{Clock, Spawn},
    txn::{
        State, TRANSACTION_STATE_TOPIC,
        call::{Call, Partition, Refusal, Response, Summary},
    },
    types::{PartitionIndex, ProducerId, ProducerIdAndEpoch, TopicPartition, lean::LeanCollect},
};

use super::{ask, code_of};
use crate::{
    handler::shared::{
        Broker, Context, Guard, Operation, Peer, ResourceType, Steps, errors::code_of_failure,
        fan_out::by_topic, filled,
    },
    limits::DESCRIBED_BYTES_MAX,
    wire::{
        ApiKey, EncodedList, ErrorCode, coverage,
        typed::{
            StrBytes,
            describe_transactions::{
                DescribeTransactionsRequest, DescribeTransactionsResponse, TopicData,
                TransactionState as Described,
            },
            list_transactions::{
                ListTransactionsRequest, ListTransactionsResponse, TransactionState as Listed,
            },
            write_txn_markers::{
                WritableTxnMarker, WritableTxnMarkerPartitionResult, WritableTxnMarkerResult,
                WritableTxnMarkerTopicResult, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
            },
        },
    },
};

/// States that requests may name, and that Kafka never stores either.
const TRANSIENT_STATES: [&str; 2] = ["Dead", "PrepareEpochFence"];

pub(in crate::handler) async fn describe_transactions(
    Context { broker, .. }: Context<'_>,
    request: DescribeTransactionsRequest,
) -> DescribeTransactionsResponse {
    let (mut states, mut bytes) = (Vec::new(), 0);
    let mut steps = Steps::new(broker.shard.env());
    for id in request.transactional_ids {
        steps.count(1).await;
        let outcome = match id.is_empty() || bytes > DESCRIBED_BYTES_MAX {
            true => Err(ErrorCode::InvalidRequest),
            false => ask(broker, &id, Call::Describe(id.as_str().into()))
                .await
                .map_err(|it| code_of(it, true)),
        };
        let mut state = match outcome {
            Ok(Response::Described(summary, partitions)) => described(&summary, &partitions),
            other => {
                let error = other.err().unwrap_or(ErrorCode::UnknownServerError);
                filled!(Described { error_code: error.code() })
            }
        };
        let topic_bytes =
            |it: &TopicData| size_of::<TopicData>() + it.topic.len() + 4 * it.partitions.len();
        bytes += state.topics.iter().map(topic_bytes).sum::<usize>();
        state.transactional_id = id;
        states.push(state);
    }
    filled!(DescribeTransactionsResponse { transaction_states: states })
}

fn described(summary: &Summary, partitions: &BTreeSet<Partition>) -> Described {
    let partitions: Vec<_> = partitions.iter().collect();
    let topics = partitions.chunk_by(|one, other| one.0 == other.0).map(|topic| {
        filled!(TopicData {
            topic: (&*topic[0].0).into(),
            partitions: topic.iter().map(|it| it.1).collect()
        })
    });
    filled!(Described {
        transaction_state: summary.state.name().into(),
        transaction_timeout_ms: summary.timeout_ms,
        transaction_start_time_ms: summary.started_ms,
        producer_id: summary.producer.id.0,
        producer_epoch: summary.producer.epoch,
        topics: topics.collect(),
    })
}

pub(in crate::handler) async fn list_transactions(
    Context { broker, peer, version, .. }: Context<'_>,
    request: ListTransactionsRequest,
) -> EncodedList<ListTransactionsResponse> {
    let is_unknown = |name: &&StrBytes| {
        !State::ALL.map(State::name).iter().chain(&TRANSIENT_STATES).any(|it| *it == name.as_str())
    };
    let unknown: BTreeSet<StrBytes> =
        request.state_filters.iter().filter(is_unknown).cloned().collect_set();
    // One listing at a time holds its memory.
    let _permit = broker.describing.acquire(1).await;
    let unknown = unknown.into_iter().collect();
    let head = filled!(ListTransactionsResponse { unknown_state_filters: unknown });
    list(broker, peer, &request, EncodedList::new(head, version)).await.unwrap_or_else(|error| {
        EncodedList::new(filled!(ListTransactionsResponse { error_code: error.code() }), version)
    })
}

async fn list(
    broker: &Broker,
    peer: &Peer,
    request: &ListTransactionsRequest,
    mut listed: EncodedList<ListTransactionsResponse>,
) -> Result<EncodedList<ListTransactionsResponse>, ErrorCode> {
    let (env, image) = (broker.shard.env(), broker.image());
    let pattern = request
        .transactional_id_pattern
        .as_ref()
        .map(ToString::to_string)
        .filter(|it| !it.is_empty());
    let is_match = match pattern {
        Some(text) => Some(
            env.run_long(move || matcher(&text))
                .await
                .map_err(|_| ErrorCode::InvalidRegularExpression)?,
        ),
        None => None,
    };
    let states: HashSet<_> = request.state_filters.iter().map(StrBytes::as_str).collect();
    let producers: HashSet<_> = request.producer_id_filters.iter().collect();
    let (now_ms, guard) = (env.wall_ms(), Guard::new(&image, peer, ApiKey::ListTransactions));
    let is_wanted = |it: &Summary| {
        (states.is_empty() || states.contains(it.state.name()))
            && (producers.is_empty() || producers.contains(&it.producer.id.0))
            && (request.duration_filter < 0
                || now_ms.saturating_sub(it.started_ms) > request.duration_filter)
            && is_match.as_ref().is_none_or(|is_match| is_match(&it.id))
            && guard.allows(Operation::Describe, ResourceType::TransactionalId.named(&it.id))
    };
    let topic = image.topic(TRANSACTION_STATE_TOPIC);
    let (topic, count) = topic.map(|it| (it.id, it.partitions.len())).unwrap_or_default();
    let partitions = (0..).map(PartitionIndex).take(count);
    let coordinators = partitions.map(|partition| TopicPartition { topic, partition });
    let mut steps = Steps::new(env);
    let mut covered = Vec::new();
    for coordinator in coordinators.filter(|it| broker.is_asked_about(*it)) {
        let all = match broker.shard.call_transactions(coordinator, Call::List).await {
            Ok(Response::Listed(all)) => all,
            // Another node lists those.
            Ok(_) | Err(Refusal::NotCoordinator) => continue,
            Err(refusal) => return Err(code_of(refusal, true)),
        };
        covered.push(coordinator.partition.0);
        for it in all {
            steps.count(1).await;
            if is_wanted(&it) {
                listed.push(&listing(&it), ErrorCode::None.code());
            }
            if listed.bytes() > DESCRIBED_BYTES_MAX {
                return Err(ErrorCode::InvalidRequest);
            }
        }
    }
    if coverage::TAG.is_in(&request.unknown_tagged_fields) {
        listed.tags = coverage::encode(count, covered);
    }
    Ok(listed)
}

fn listing(summary: &Summary) -> Listed {
    filled!(Listed {
        transactional_id: (&*summary.id).into(),
        producer_id: summary.producer.id.0,
        transaction_state: summary.state.name().into()
    })
}

/// Coordinators use the peer protocol, so this API only lets an operator abort a transaction.
pub(in crate::handler) async fn write_txn_markers(
    Context { broker, .. }: Context<'_>,
    request: WriteTxnMarkersRequest,
) -> WriteTxnMarkersResponse {
    let mut results = Vec::new();
    for marker in &request.markers {
        let write = async |(topic, index): (&str, &i32)| {
            let error = abort(broker, marker, topic, PartitionIndex(*index)).await.err();
            filled!(WritableTxnMarkerPartitionResult {
                partition_index: *index,
                error_code: error.unwrap_or(ErrorCode::None).code()
            })
        };
        let named = marker.topics.iter().map(|it| (it.name.as_str(), &it.partition_indexes[..]));
        let topics =
            marker.topics.iter().zip(by_topic(named, write).await).map(|(topic, partitions)| {
                filled!(WritableTxnMarkerTopicResult {
                    name: topic.name.clone(),
                    partitions: partitions
                })
            });
        results.push(filled!(WritableTxnMarkerResult {
            producer_id: marker.producer_id,
            topics: topics.collect()
        }));
    }
    filled!(WriteTxnMarkersResponse { markers: results })
}

async fn abort(
    broker: &Broker,
    marker: &WritableTxnMarker,
    topic: &str,
    partition: PartitionIndex,
) -> Result<(), ErrorCode> {
    let image = broker.image();
    let topic = image.topic(topic).filter(|it| it.partition(partition).is_some());
    let topic = topic.ok_or(ErrorCode::UnknownTopicOrPartition)?.id;
    if marker.transaction_result {
        return Err(ErrorCode::InvalidRequest);
    }
    let producer =
        ProducerIdAndEpoch { id: ProducerId(marker.producer_id), epoch: marker.producer_epoch };
    let aborted = broker.shard.abort_in_partition(
        TopicPartition { topic, partition },
        producer,
        marker.coordinator_epoch,
    );
    aborted.await.map_err(code_of_failure)
}
