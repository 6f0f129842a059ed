//! Which replicas are on a disk that is slow, full or hung.
//!
//! A follower repeats its report for as long as that lasts. The leader's shard keeps the reports
//! apart from its roles, so that a new leader does not take such a follower back into the ISR.

use std::{cell::RefCell, collections::BTreeMap};

use super::hosted;
use crate::{
    io::Env,
    limits::IMPAIRMENT_EXPIRY_MS,
    meta::PartitionState,
    peer::replication::IMPAIRMENT_LEVEL,
    shard::Shard,
    types::{Impairment, NodeId, TopicPartition},
};

/// The state of this node's log directory `at`. It is `None` until all nodes know the reports.
pub(super) fn of_directory<E: Env>(shard: &Shard<E>, at: usize) -> Option<Impairment> {
    let volume = &shard.log_directories()[at].volume;
    let is_full = volume.is_out_of_space() && shard.replicator().vitals.is_full();
    let impairment = if is_full { Impairment::Stalled } else { volume.health().impairment()? };
    (shard.replicator().image().protocol_level() >= IMPAIRMENT_LEVEL).then_some(impairment)
}

/// Whether an `impairment` of `node` counts for `id`. A slow replica must be able to join the ISR
/// if a reassignment waits for that, and leaves it again afterwards.
pub(super) fn counts<E: Env>(
    shard: &Shard<E>,
    id: TopicPartition,
    node: NodeId,
    impairment: Impairment,
) -> bool {
    let is_awaited = |state: &PartitionState| {
        let has_copied = state.adding.iter().all(|it| state.isr.contains(it));
        state.adding.contains(&node)
            || (state.is_reassigning() && has_copied && !state.removing.contains(&node))
    };
    impairment == Impairment::Stalled
        || !hosted(&shard.replicator().image(), id).is_some_and(is_awaited)
}

/// The followers' reports, each with the milliseconds for which it still holds.
#[derive(Default)]
pub(super) struct Reports(RefCell<BTreeMap<(TopicPartition, NodeId), (Impairment, u64)>>);

impl Reports {
    pub(super) fn get(&self, id: TopicPartition, follower: NodeId) -> Option<Impairment> {
        self.0.borrow().get(&(id, follower)).map(|(impairment, _)| *impairment)
    }

    pub(super) fn tick(&self, elapsed_ms: u64) {
        self.0.borrow_mut().retain(|_, (_, left_ms)| {
            *left_ms = left_ms.saturating_sub(elapsed_ms);
            *left_ms > 0
        });
    }
}

/// Takes the report of a `follower` of `id`.
pub(super) fn note<E: Env>(shard: &Shard<E>, id: TopicPartition, follower: NodeId, it: Impairment) {
    let replicator = shard.replicator();
    if hosted(&replicator.image(), id).is_some_and(|state| state.replicas.contains(&follower)) {
        replicator.impaired.0.borrow_mut().insert((id, follower), (it, IMPAIRMENT_EXPIRY_MS));
        shard.find(id).inspect(|partition| partition.mark_active());
    }
}
