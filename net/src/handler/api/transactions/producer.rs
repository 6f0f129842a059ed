//! InitProducerId (key 22) with a transactional ID, AddPartitionsToTxn (24), AddOffsetsToTxn (25)
//! and EndTxn (26).

use millrace_engine::{
    batch::Marker,
    group::OFFSETS_TOPIC,
    txn::{
        call::{Call, End, Partition, ProducerCall, Response},
        needs_fresh_id,
    },
    types::{PartitionIndex, ProducerId, ProducerIdAndEpoch},
};

use super::{ask, code_of};
use crate::{
    handler::shared::{
        Broker, Context, Peer, filled, internal_topics::is_internal, producer_ids::next_id,
        request_order::Step,
    },
    wire::{
        ErrorCode,
        typed::{
            add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse},
            add_partitions_to_txn::{
                AddPartitionsToTxnPartitionResult, AddPartitionsToTxnRequest,
                AddPartitionsToTxnResponse, AddPartitionsToTxnTopicResult,
            },
            end_txn::{EndTxnRequest, EndTxnResponse},
            init_producer_id::InitProducerIdRequest,
        },
    },
};

/// From this version on, InitProducerId knows PRODUCER_FENCED.
const INIT_FENCED_SINCE: i16 = 4;

/// From this version on, the other three APIs know it.
const FENCED_SINCE: i16 = 2;

/// From this version on, EndTxn belongs to the second protocol and returns a new epoch.
const EPOCH_BUMP_SINCE: i16 = 5;

fn producer(id: i64, epoch: i16) -> ProducerIdAndEpoch {
    ProducerIdAndEpoch { id: ProducerId(id), epoch }
}

/// The next request of `peer` starts meanwhile, and waits if it has the same transactional ID.
async fn call(
    broker: &Broker,
    peer: &Peer,
    id: &str,
    call: ProducerCall,
    knows_fenced: bool,
) -> Result<Response, ErrorCode> {
    if id.is_empty() {
        return Err(ErrorCode::InvalidRequest);
    }
    let _step = peer.order.begin_step(id, Step::Other).await;
    peer.order.placed.fire();
    let outcome = ask(broker, id, Call::Producer(id.into(), call)).await;
    outcome.map_err(|refusal| code_of(refusal, knows_fenced))
}

fn producer_in(response: Response) -> Result<ProducerIdAndEpoch, ErrorCode> {
    match response {
        Response::Producer(producer) => Ok(producer),
        _ => Err(ErrorCode::UnknownServerError),
    }
}

/// The identity of the producer with the transactional ID `id`.
pub(in crate::handler) async fn init_producer(
    broker: &Broker,
    peer: &Peer,
    version: i16,
    id: &str,
    request: &InitProducerIdRequest,
) -> Result<ProducerIdAndEpoch, ErrorCode> {
    let current = producer(request.producer_id, request.producer_epoch);
    let init = ProducerCall::Init {
        timeout_ms: request.transaction_timeout_ms,
        current: (current.id != ProducerId::NONE).then_some(current),
        fresh_id: next_id(broker).await?,
    };
    call(broker, peer, id, init, version >= INIT_FENCED_SINCE).await.and_then(producer_in)
}

pub(in crate::handler) async fn add_partitions_to_txn(
    Context { broker, peer, version, .. }: Context<'_>,
    request: AddPartitionsToTxnRequest,
) -> AddPartitionsToTxnResponse {
    let (image, topics) = (broker.image(), &request.v3_and_below_topics);
    let known = |name: &str, index: i32| -> Result<Partition, ErrorCode> {
        let topic = image.topic(name).filter(|it| it.partition(PartitionIndex(index)).is_some());
        match topic {
            // Kafka refuses internal topics with this code.
            _ if is_internal(name) => Err(ErrorCode::TopicAuthorizationFailed),
            Some(it) if image.protects_audit_log_in(it) => Err(ErrorCode::TopicAuthorizationFailed),
            Some(topic) => Ok((topic.name.clone(), index)),
            None => Err(ErrorCode::UnknownTopicOrPartition),
        }
    };
    let named =
        topics.iter().flat_map(|topic| topic.partitions.iter().map(|it| known(&topic.name, *it)));
    // All partitions are added, or none.
    let shared = match named.collect() {
        Ok(partitions) => {
            let caller =
                producer(request.v3_and_below_producer_id, request.v3_and_below_producer_epoch);
            let (id, add) =
                (&request.v3_and_below_transactional_id, ProducerCall::Add(caller, partitions));
            call(broker, peer, id, add, version >= FENCED_SINCE)
                .await
                .err()
                .unwrap_or(ErrorCode::None)
        }
        Err::<_, ErrorCode>(_) => ErrorCode::OperationNotAttempted,
    };
    let results = topics.iter().map(|topic| {
        let results = topic.partitions.iter().map(|index| {
            filled!(AddPartitionsToTxnPartitionResult {
                partition_index: *index,
                partition_error_code: known(&topic.name, *index).err().unwrap_or(shared).code(),
            })
        });
        filled!(AddPartitionsToTxnTopicResult {
            name: topic.name.clone(),
            results_by_partition: results.collect()
        })
    });
    filled!(AddPartitionsToTxnResponse { results_by_topic_v3_and_below: results.collect() })
}

pub(in crate::handler) async fn add_offsets_to_txn(
    Context { broker, peer, version, .. }: Context<'_>,
    request: AddOffsetsToTxnRequest,
) -> AddOffsetsToTxnResponse {
    let added = async {
        // A producer may get here before any consumer has looked up a group coordinator.
        broker.create_internal_topic(OFFSETS_TOPIC).await;
        let coordinator = broker.shard.coordinator_of(&request.group_id);
        let index = coordinator.ok_or(ErrorCode::CoordinatorNotAvailable)?.partition.0;
        let caller = producer(request.producer_id, request.producer_epoch);
        let add = ProducerCall::Add(caller, vec![(OFFSETS_TOPIC.into(), index)]);
        call(broker, peer, &request.transactional_id, add, version >= FENCED_SINCE).await
    };
    let error = added.await.err().unwrap_or(ErrorCode::None);
    filled!(AddOffsetsToTxnResponse { error_code: error.code() })
}

pub(in crate::handler) async fn end_txn(
    Context { broker, peer, version, .. }: Context<'_>,
    request: EndTxnRequest,
) -> EndTxnResponse {
    let bumps_epoch = version >= EPOCH_BUMP_SINCE;
    let ended = async {
        let is_exhausted = bumps_epoch && needs_fresh_id(request.producer_epoch);
        let end = ProducerCall::End(End {
            producer: producer(request.producer_id, request.producer_epoch),
            outcome: if request.committed { Marker::Commit } else { Marker::Abort },
            bumps_epoch,
            fresh_id: if is_exhausted { Some(next_id(broker).await?) } else { None },
        });
        call(broker, peer, &request.transactional_id, end, version >= FENCED_SINCE).await
    };
    match ended.await.and_then(producer_in) {
        Ok(next) if bumps_epoch => {
            filled!(EndTxnResponse { producer_id: next.id.0, producer_epoch: next.epoch })
        }
        Ok(_) => EndTxnResponse::default(),
        Err(error) => filled!(EndTxnResponse { error_code: error.code() }),
    }
}
