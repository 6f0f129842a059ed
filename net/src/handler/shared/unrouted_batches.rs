//! The idempotent batches of a connection that were refused because their topic was unknown or
//! denied.
//!
//! A partition's shard must learn of each refused batch, so that no later one overtakes it. These
//! batches have no partition yet, so the connection keeps them until a later batch finds one.

use std::{
    cell::RefCell,
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
};

use millrace_engine::{batch::Header, limits::REFUSED_BATCH_MEMORY_MS};

use crate::limits::RETRIED_PARTITIONS_MAX;

/// The earliest such batch of each partition and producer, with the time of its refusal.
#[derive(Clone, Debug, Default)]
pub(in crate::handler) struct UnroutedBatches(RefCell<BTreeMap<u64, (Header, u64)>>);

/// A client chooses the length of a name, so only a hash is kept.
fn key_of(partition: impl Hash, header: &Header) -> u64 {
    let mut hasher = DefaultHasher::new();
    (partition, header.producer_id.0, header.producer_epoch).hash(&mut hasher);
    hasher.finish()
}

impl UnroutedBatches {
    pub(in crate::handler) fn is_empty(&self) -> bool {
        self.0.borrow().is_empty()
    }

    /// Forgets the batches that their producers have given up.
    pub(in crate::handler) fn expire(&self, now_ms: u64) {
        self.0.borrow_mut().retain(|_, (_, at_ms)| now_ms < *at_ms + REFUSED_BATCH_MEMORY_MS);
    }

    /// Keeps a batch for `partition`, as its request has named it.
    pub(in crate::handler) fn keep(&self, partition: impl Hash, header: Header, now_ms: u64) {
        let key = key_of(&partition, &header);
        let earlier = self.take(partition, &header, now_ms);
        let earliest = earlier.filter(|it| it.base_sequence < header.base_sequence);
        let mut batches = self.0.borrow_mut();
        if batches.len() == RETRIED_PARTITIONS_MAX {
            batches.pop_first();
        }
        batches.insert(key, (earliest.unwrap_or(header), now_ms));
    }

    /// Takes the batch that was kept for the producer of `header`.
    pub(in crate::handler) fn take(
        &self,
        partition: impl Hash,
        header: &Header,
        now_ms: u64,
    ) -> Option<Header> {
        let (refused, refused_ms) = self.0.borrow_mut().remove(&key_of(partition, header))?;
        (now_ms < refused_ms + REFUSED_BATCH_MEMORY_MS).then_some(refused)
    }
}
