//! Retries the batches that their logs could not take for lack of memory.

use crate::{io::Env, limits, shard::Shard, types::TopicPartition};

impl<E: Env> Shard<E> {
    /// Schedules a retry of the stalled batches of `partition`.
    pub(in crate::shard) fn retry_stalled_later(&self, partition: TopicPartition) {
        self.inner.stalled_partitions.borrow_mut().insert(partition);
        self.inner.stalled.fire();
    }

    /// Batches that found no memory are tried again until they find some: memory comes back with
    /// the flushes and reads of any partition, so a short timer is the simplest fair signal.
    pub(in crate::shard) async fn run_unstall(self) {
        loop {
            self.inner.stalled.wait().await;
            self.inner.stalled.rearm();
            self.inner.env.sleep(limits::STALLED_RETRY).await;
            // A partition that stalls again adds itself to the next list.
            for id in self.inner.stalled_partitions.take() {
                let partition = self.inner.partitions.borrow().get(&id).cloned();
                if let Some(partition) = partition {
                    partition.unstall();
                }
            }
        }
    }
}
