//! The set of offline partitions, shared by all shards.
//!
//! Any shard may get a Metadata request, but only the owner knows that a partition failed to open.
//! The set is off the data path: it changes when a partition fails to open, opens later or is
//! deleted.

use std::{
    collections::HashSet,
    sync::{
        Arc, Mutex, MutexGuard, PoisonError,
        atomic::{AtomicUsize, Ordering},
    },
};

use crate::types::TopicPartition;

/// Partitions that exist and that no shard has open; clones share them.
#[derive(Clone, Debug, Default)]
pub struct OfflinePartitions {
    shared: Arc<Shared>,
}

#[derive(Debug, Default)]
struct Shared {
    /// The size of the set. While it is zero, readers take no lock.
    count: AtomicUsize,
    partitions: Mutex<HashSet<TopicPartition>>,
}

impl OfflinePartitions {
    /// Whether `partition` exists but no shard has it open.
    pub(crate) fn contains(&self, partition: TopicPartition) -> bool {
        self.shared.count.load(Ordering::Acquire) > 0 && self.lock().contains(&partition)
    }

    /// How many there are.
    #[must_use]
    pub fn count(&self) -> usize {
        self.shared.count.load(Ordering::Acquire)
    }

    pub(in crate::shard) fn insert(&self, partition: TopicPartition) {
        let mut partitions = self.lock();
        partitions.insert(partition);
        self.shared.count.store(partitions.len(), Ordering::Release);
    }

    pub(in crate::shard) fn remove(&self, partition: TopicPartition) {
        let mut partitions = self.lock();
        partitions.remove(&partition);
        self.shared.count.store(partitions.len(), Ordering::Release);
    }

    fn lock(&self) -> MutexGuard<'_, HashSet<TopicPartition>> {
        self.shared.partitions.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
