//! The task that keeps a volume's record cache within the free memory, and the cache's metrics.

use std::{sync::Arc, time::Duration};

use crate::{
    io::{Env, cache_budget::CacheBudget},
    limits::{CACHE_CHECK_INTERVAL_MS, CACHE_TRIM_RUNS},
    log::state::volume::Volume,
};

/// What the record caches of a shard hold, and where its reads were served from.
#[derive(Clone, Copy, Debug, Default)]
pub struct CacheStatistics {
    /// The memory in use, in bytes.
    pub used_bytes: u64,
    /// The shard's share of the current limit, in bytes. It may use more while others use less.
    pub share_bytes: u64,
    /// Bytes of batches that were read from a tail or from the cache.
    pub hit_bytes: u64,
    /// Bytes of batches that were read from the disk.
    pub miss_bytes: u64,
}

impl<E: Env> Volume<E> {
    /// Gives the volume a record cache within `budget`.
    pub(crate) fn enable_record_cache(&self, budget: Arc<CacheBudget>) {
        self.create_record_cache(budget);
        self.env().spawn_background(run(self.clone()));
    }

    /// Adds this volume's figures to `sum`.
    pub(crate) fn add_cache_statistics(&self, sum: &mut CacheStatistics) {
        let (hit_bytes, miss_bytes) = self.read_counts().get();
        sum.hit_bytes += hit_bytes;
        sum.miss_bytes += miss_bytes;
        if let Some(cache) = self.record_cache() {
            sum.used_bytes += cache.account().used_bytes() as u64;
            sum.share_bytes += cache.account().share_bytes() as u64;
        }
    }
}

/// It sets no timer while the cache is empty and unwanted.
async fn run<E: Env>(volume: Volume<E>) {
    let (env, cache) = (volume.env(), volume.record_cache().expect("it was just created"));
    loop {
        cache.next_check().await;
        let budget = cache.account().budget().clone();
        if budget.claim_measurement(env.monotonic_ns()) {
            env.run_long(move || budget.measure()).await;
        }
        while (0..CACHE_TRIM_RUNS).all(|_| cache.trim()) {
            env.yield_now().await;
        }
        env.sleep(Duration::from_millis(CACHE_CHECK_INTERVAL_MS)).await;
    }
}
