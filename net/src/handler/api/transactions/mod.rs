//! The APIs of transactions (KIP-98, KIP-890, KIP-664).
//!
//! - `producer`: what a producer asks of its transaction coordinator.
//! - `admin`: what tools ask.
//!
//! TxnOffsetCommit goes to a group coordinator, and is in `groups`.

mod admin;
mod producer;

use millrace_engine::txn::call::{Call, Outcome, Refusal};

pub(in crate::handler) use self::{
    admin::{describe_transactions, list_transactions, write_txn_markers},
    producer::{add_offsets_to_txn, add_partitions_to_txn, end_txn, init_producer},
};
use crate::{handler::shared::Broker, wire::ErrorCode};

/// Makes a call about the transactional ID `id` to its coordinator.
async fn ask(broker: &Broker, id: &str, call: Call) -> Outcome {
    let coordinator = broker.shard.transaction_coordinator_of(id);
    // The client then sends FindCoordinator, which creates the topic.
    broker.shard.call_transactions(coordinator.ok_or(Refusal::NotCoordinator)?, call).await
}

/// The error code of a refusal. Versions from before KIP-588 do not know PRODUCER_FENCED.
fn code_of(refusal: Refusal, knows_fenced: bool) -> ErrorCode {
    match refusal {
        Refusal::InvalidTimeout => ErrorCode::InvalidTransactionTimeout,
        Refusal::UnknownProducer => ErrorCode::InvalidProducerIdMapping,
        Refusal::Fenced if knows_fenced => ErrorCode::ProducerFenced,
        Refusal::Fenced => ErrorCode::InvalidProducerEpoch,
        Refusal::InvalidState => ErrorCode::InvalidTxnState,
        Refusal::Concurrent => ErrorCode::ConcurrentTransactions,
        Refusal::NotFound => ErrorCode::TransactionalIdNotFound,
        Refusal::LimitReached => ErrorCode::PolicyViolation,
        Refusal::NotCoordinator => ErrorCode::NotCoordinator,
        Refusal::Unreadable => ErrorCode::CoordinatorNotAvailable,
        Refusal::Loading => ErrorCode::CoordinatorLoadInProgress,
    }
}
