//! Retries the batches that their logs could not take for lack of memory.

use crate::{io::Env, limits, shard::Shard};

impl<E: Env> Shard<E> {
    /// Batches that found no memory are tried again until they find some: memory comes back with
    /// the flushes and reads of any partition, so a short timer is the simplest fair signal.
    pub(in crate::shard) async fn run_unstall(self) {
        loop {
            self.inner.partitions.stalls().wait().await;
            self.env().sleep(limits::STALLED_RETRY).await;
            // A partition that stalls again adds itself to the next list.
            for id in self.inner.partitions.stalls().take() {
                if let Some(partition) = self.find(id) {
                    partition.unstall();
                }
            }
        }
    }
}
