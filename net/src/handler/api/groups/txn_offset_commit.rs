//! TxnOffsetCommit (key 28): offsets that count once a producer commits its transaction.

use millrace_engine::{
    group::call::{CommitOffsets, Committed, GroupResponse, Refusal},
    shard::{Claim, failure::Failure},
    types::{ProducerId, ProducerIdAndEpoch},
};

use super::{Broker, Context, caller, code_of, code_of_group_refusal, name_of, topic_of};
use crate::{
    handler::shared::{Peer, errors::code_of_failure, filled, request_order::Step},
    wire::{
        ErrorCode,
        typed::txn_offset_commit::{
            TxnOffsetCommitRequest, TxnOffsetCommitRequestTopic, TxnOffsetCommitResponse,
            TxnOffsetCommitResponsePartition, TxnOffsetCommitResponseTopic,
        },
    },
};

/// From this version on a producer knows TRANSACTION_ABORTABLE (KIP-890).
const ABORTABLE_SINCE: i16 = 4;

/// From this version on the request takes the place of AddOffsetsToTxn (KIP-890).
const ADDS_PARTITION_SINCE: i16 = 5;

pub(in crate::handler) async fn txn_offset_commit(
    Context { broker, peer, version, .. }: Context<'_>,
    request: TxnOffsetCommitRequest,
) -> TxnOffsetCommitResponse {
    let image = broker.image();
    let known = |topic: &TxnOffsetCommitRequestTopic, partition: i32| {
        name_of(topic_of(&image, version, &topic.name, topic.topic_id)?, partition)
    };
    let named =
        request.topics.iter().flat_map(|topic| topic.partitions.iter().map(move |it| (topic, it)));
    let offsets = named.filter_map(|(topic, it)| {
        Some(Committed {
            topic: known(topic, it.partition_index).ok()?,
            partition: it.partition_index,
            offset: it.committed_offset,
            leader_epoch: it.committed_leader_epoch,
            metadata: it.committed_metadata.as_deref().unwrap_or_default().into(),
        })
    });
    let outcome = commit(broker, peer, version, &request, offsets.collect()).await;
    let shared = outcome.as_ref().err().copied().unwrap_or(ErrorCode::UnknownServerError);
    let mut codes = outcome.unwrap_or_default().into_iter();
    let topics = request.topics.iter().map(|topic| {
        let partitions = topic.partitions.iter().map(|partition| {
            let index = partition.partition_index;
            let error = known(topic, index).err().or_else(|| codes.next()).unwrap_or(shared);
            filled!(TxnOffsetCommitResponsePartition {
                partition_index: index,
                error_code: error.code()
            })
        });
        filled!(TxnOffsetCommitResponseTopic {
            name: topic.name.clone(),
            partitions: partitions.collect()
        })
    });
    filled!(TxnOffsetCommitResponse { topics: topics.collect() })
}

/// The result for each offset in order, or one error for all.
async fn commit(
    broker: &Broker,
    peer: &Peer,
    version: i16,
    request: &TxnOffsetCommitRequest,
    offsets: Vec<Committed>,
) -> Result<Vec<ErrorCode>, ErrorCode> {
    if offsets.is_empty() {
        return Ok(Vec::new());
    }
    if request.group_id.is_empty() {
        return Err(ErrorCode::InvalidGroupId);
    }
    let coordinator =
        broker.shard.coordinator_of(&request.group_id).ok_or(ErrorCode::NotCoordinator)?;
    let producer =
        ProducerIdAndEpoch { id: ProducerId(request.producer_id), epoch: request.producer_epoch };
    let claim = Claim {
        id: request.transactional_id.as_str().into(),
        adds_partition: version >= ADDS_PARTITION_SINCE,
    };
    let (generation, instance) =
        (request.generation_id_or_member_epoch, request.group_instance_id.as_ref());
    let caller = caller(&request.group_id, generation, &request.member_id, instance);
    let offsets = CommitOffsets { caller, offsets, retention_ms: None, can_tell_epochs: true };
    let _step = peer.order.begin_step(&request.transactional_id, Step::Offsets).await;
    match broker.in_order(peer).commit_in_transaction(coordinator, producer, claim, offsets).await {
        Ok(Ok(GroupResponse::Committed(each))) => Ok(each.iter().map(code_of).collect()),
        Ok(Ok(_)) => Err(ErrorCode::UnknownServerError),
        // Producers know no other code for a consumer that is out of date.
        Ok(Err(Refusal::NoSuchGroup | Refusal::StaleEpoch)) => Err(ErrorCode::IllegalGeneration),
        Ok(Err(refusal)) => Err(code_of_group_refusal(&refusal)),
        Err(Failure::NotOwner) => Err(ErrorCode::NotCoordinator),
        Err(Failure::NotEnoughReplicas) => Err(ErrorCode::CoordinatorNotAvailable),
        Err(Failure::NotInTransaction) if version >= ABORTABLE_SINCE => {
            Err(ErrorCode::TransactionAbortable)
        }
        Err(failure) => Err(code_of_failure(failure)),
    }
}
