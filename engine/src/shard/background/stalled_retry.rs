//! Retries the batches that their logs could not take for lack of memory.

use crate::{io::Env, limits, shard::Shard};

impl<E: Env> Shard<E> {
    /// Batches that found no memory are tried again until they find some: memory comes back with
    /// the flushes and reads of any partition, so a short timer is the simplest fair signal.
    pub(in crate::shard) async fn run_unstall(self) {
        let stalls = self.inner.partitions.stalls();
        loop {
            stalls.wait().await;
            // A failed retry looks for memory to evict, so many partitions retry less often.
            let pauses = stalls.count().div_ceil(limits::STALLED_RETRIES_AT_A_TIME).max(1);
            self.env().sleep(limits::STALLED_RETRY * u32::try_from(pauses).unwrap_or(1)).await;
            for (id, count) in stalls.oldest_first().zip(1_usize..) {
                // A partition that stalls again adds itself to the next list.
                stalls.remove(id);
                if let Some(partition) = self.find(id) {
                    partition.unstall();
                }
                if count.is_multiple_of(limits::STALLED_RETRIES_AT_A_TIME) {
                    self.env().yield_now().await;
                }
            }
        }
    }
}
