//! The blocks of producer IDs that one shard hands out.
//!
//! In a cluster, a block needs a commit of the metadata quorum. Each shard therefore reserves one
//! in advance, so that producers can still start while the quorum has no leader.

use std::{
    cell::{Cell, RefCell},
    ops::Range,
    rc::Rc,
};

use millrace_engine::{
    io::{Clock, oneshot},
    limits::PRODUCER_ID_RANGE,
    meta::{Command, Outcome},
    types::ProducerId,
};

use super::{Broker, metadata_commands::carry_out};
use crate::{
    limits::{PRODUCER_IDS_LOW, PRODUCER_IDS_RETRY},
    wire::ErrorCode,
};

/// The unused IDs of a shard. IDs that are left at shutdown are never handed out.
#[derive(Default)]
pub(crate) struct ProducerIds {
    /// The current block and the next one.
    blocks: RefCell<[Range<i64>; 2]>,
    /// Dropping it wakes [`ProducerIds::keep_reserved`].
    when_low: Cell<Option<oneshot::Sender<()>>>,
}

impl ProducerIds {
    /// Reserves a block now, and another whenever few IDs are left. It runs until the shard ends.
    pub(crate) async fn keep_reserved(broker: Rc<Broker>) {
        loop {
            if !broker.producer_ids.is_low() {
                let (sender, is_low) = oneshot::channel();
                broker.producer_ids.when_low.set(Some(sender));
                let _dropped = is_low.await;
            } else if reserve(&broker).await.is_err() {
                broker.shard.env().sleep(PRODUCER_IDS_RETRY).await;
            }
        }
    }

    fn is_low(&self) -> bool {
        self.blocks.borrow().iter().map(|it| it.end - it.start).sum::<i64>() < PRODUCER_IDS_LOW
    }

    /// The next ID from `lowest` on. Lower ones are dropped.
    fn take(&self, lowest: i64) -> Option<i64> {
        let id = self.blocks.borrow_mut().iter_mut().flatten().find(|id| *id >= lowest);
        if self.is_low() {
            self.when_low.take();
        }
        id
    }

    /// Adds a reserved block. If several requests have each reserved one, a block may be dropped.
    /// That wastes IDs and repeats none.
    fn refill(&self, first: i64, count: i32) {
        let [current, next] = &mut *self.blocks.borrow_mut();
        if current.is_empty() {
            std::mem::swap(current, next);
        }
        *next = first..first.saturating_add(i64::from(count));
    }
}

/// An ID from this shard's blocks, or from a new block if they are used up.
pub(in crate::handler) async fn next_id(broker: &Broker) -> Result<ProducerId, ErrorCode> {
    loop {
        // The first mirror moves a cluster away from the low IDs, which the source uses too.
        let has_own_range = broker.image().next_producer_id() >= PRODUCER_ID_RANGE;
        let lowest = if has_own_range { PRODUCER_ID_RANGE } else { 0 };
        if let Some(id) = broker.producer_ids.take(lowest) {
            return Ok(ProducerId(id));
        }
        // Waiting for a quorum would block the client's other requests on this connection.
        if broker.quorum.as_ref().is_some_and(|status| status.quorum().leader.is_none()) {
            return Err(ErrorCode::CoordinatorLoadInProgress);
        }
        reserve(broker).await?;
    }
}

/// The block is usable once it is durable, so this does not wait for the other shards.
async fn reserve(broker: &Broker) -> Result<(), ErrorCode> {
    match carry_out(broker, Command::ReserveProducerIds, None).await.0 {
        Ok(Outcome::ProducerIds { first, count }) => {
            broker.producer_ids.refill(first.0, count);
            Ok(())
        }
        Ok(_) => Err(ErrorCode::UnknownServerError),
        // The metadata log is busy, out of space or shutting down. Older Java clients retry this
        // code, and treat REQUEST_TIMED_OUT and KAFKA_STORAGE_ERROR as fatal here.
        Err(_) => Err(ErrorCode::CoordinatorLoadInProgress),
    }
}
