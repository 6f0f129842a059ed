//! InitProducerId (key 22): ids for idempotent producers (KIP-98).
//!
//! As in Kafka 4, a request without a transactional id always gets a new producer id with epoch 0,
//! even if it names its current id. Such a producer bumps its own epoch (KIP-360).

use millrace_engine::meta::{Command, Outcome};

use crate::{
    handler::shared::{Broker, Peer, filled, metadata_commands::submit},
    wire::{
        ErrorCode,
        typed::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse},
    },
};

/// What stands for no producer id, and no epoch.
const NONE: i64 = -1;
const NONE_EPOCH: i16 = -1;

pub(in crate::handler) async fn init_producer_id(
    broker: &Broker,
    _peer: &Peer,
    _version: i16,
    request: InitProducerIdRequest,
) -> InitProducerIdResponse {
    match request.transactional_id.as_deref() {
        None => {}
        Some("") => return failed(ErrorCode::InvalidRequest),
        // No coordinator will ever come in this version: a retriable error would loop for ever.
        Some(_) => return failed(ErrorCode::TransactionalIdAuthorizationFailed),
    }
    if (request.producer_id == NONE) != (request.producer_epoch == NONE_EPOCH) {
        return failed(ErrorCode::InvalidRequest);
    }
    match next_id(broker).await {
        Ok(id) => granted(id, 0),
        Err(error) => failed(error),
    }
}

/// An id from this shard's block, or from a new block once that is used up.
async fn next_id(broker: &Broker) -> Result<i64, ErrorCode> {
    loop {
        if let Some(id) = broker.producer_ids.take() {
            return Ok(id);
        }
        match submit(broker, Command::ReserveProducerIds).await {
            Ok(Outcome::ProducerIds { first, count }) => broker.producer_ids.refill(first.0, count),
            Ok(_) => return Err(ErrorCode::UnknownServerError),
            // The metadata log is busy, out of space or shutting down. Older Java clients retry
            // this code, and treat REQUEST_TIMED_OUT and KAFKA_STORAGE_ERROR as fatal here.
            Err(_) => return Err(ErrorCode::CoordinatorLoadInProgress),
        }
    }
}

fn granted(producer_id: i64, producer_epoch: i16) -> InitProducerIdResponse {
    filled!(InitProducerIdResponse { producer_id: producer_id, producer_epoch: producer_epoch })
}

fn failed(error: ErrorCode) -> InitProducerIdResponse {
    filled!(InitProducerIdResponse {
        error_code: error.code(),
        producer_id: NONE,
        producer_epoch: NONE_EPOCH,
    })
}
