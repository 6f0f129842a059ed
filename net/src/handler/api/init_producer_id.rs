//! InitProducerId (key 22): ids for idempotent and transactional producers (KIP-98).
//!
//! As in Kafka 4, a request without a transactional id always gets a new producer id with epoch 0,
//! even if it names its current id. Such a producer bumps its own epoch (KIP-360).

use super::transactions::init_producer;
use crate::{
    handler::shared::{Context, filled, producer_ids::next_id},
    wire::{
        ErrorCode,
        typed::init_producer_id::{InitProducerIdRequest, InitProducerIdResponse},
    },
};

/// What stands for no producer id, and no epoch.
const NONE: i64 = -1;
const NONE_EPOCH: i16 = -1;

pub(in crate::handler) async fn init_producer_id(
    Context { broker, peer, version, .. }: Context<'_>,
    request: InitProducerIdRequest,
) -> InitProducerIdResponse {
    if (request.producer_id == NONE) != (request.producer_epoch == NONE_EPOCH) {
        return failed(ErrorCode::InvalidRequest);
    }
    let producer = match request.transactional_id.as_deref() {
        Some(id) => {
            init_producer(broker, peer, version, id, &request).await.map(|it| (it.id, it.epoch))
        }
        None => next_id(broker).await.map(|id| (id, 0)),
    };
    producer.map_or_else(failed, |(id, epoch)| granted(id.0, epoch))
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
