//! Keeps a response with thousands of entries from holding its shard. It is built in steps, and
//! the compute pool encodes and frees it.

use std::any::Any;

use millrace_engine::{
    io::{Spawn, runtime::RealEnv},
    shard::semaphore::{Permit, Semaphore},
};

use crate::limits::{DESCRIBED_BYTES_MAX, ENCODED_IN_PLACE_BYTES, ENTRIES_PER_STEP};

/// Bounds the memory of one shard's wide responses until they are encoded.
pub(crate) struct WideResponses {
    /// Metadata does not wait for `Broker::describing`, whose holder may be waiting for a disk.
    metadata: Semaphore,
    /// The bytes at the compute pool.
    encoding: Semaphore,
}

impl Default for WideResponses {
    fn default() -> Self {
        Self { metadata: Semaphore::new(1), encoding: Semaphore::new(DESCRIBED_BYTES_MAX) }
    }
}

impl WideResponses {
    /// Metadata responses that take several steps are built one at a time.
    pub(in crate::handler) async fn admit_metadata(&self, entries: usize) -> Option<Permit> {
        if entries < ENTRIES_PER_STEP { None } else { Some(self.metadata.acquire(1).await) }
    }

    /// `None` if the shard is to encode a response of this size itself. It also does so if the
    /// pool is far behind, because responses that wait would take memory without a limit.
    pub(in crate::handler) fn admit_to_pool(&self, bytes: usize) -> Option<Permit> {
        (bytes > ENCODED_IN_PLACE_BYTES).then(|| self.encoding.try_acquire(bytes)).flatten()
    }
}

/// Runs `work` on the compute pool. Its types are erased, so that this call is compiled only once.
pub(in crate::handler) async fn on_pool<T: Send + 'static>(
    env: &RealEnv,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    let work: Box<dyn FnOnce() -> Box<dyn Any + Send> + Send> = Box::new(|| Box::new(work()));
    *env.run_long(work).await.downcast().expect("it is the result of this work")
}

/// Lets the shard's other tasks run after every [`ENTRIES_PER_STEP`] entries.
pub(in crate::handler) struct Steps<'a> {
    env: &'a RealEnv,
    entries: usize,
}

impl<'a> Steps<'a> {
    pub(in crate::handler) fn new(env: &'a RealEnv) -> Self {
        Self { env, entries: 0 }
    }

    /// Collects `items`, each of which counts as one entry and its `parts`.
    pub(in crate::handler) async fn collect<T>(
        mut self,
        items: impl Iterator<Item = T>,
        parts: impl Fn(&T) -> usize,
    ) -> Vec<T> {
        let mut all = Vec::with_capacity(items.size_hint().0);
        for item in items {
            self.count(1 + parts(&item)).await;
            all.push(item);
        }
        all
    }

    pub(in crate::handler) async fn count(&mut self, entries: usize) {
        self.entries += entries;
        if self.entries >= ENTRIES_PER_STEP {
            self.entries = 0;
            self.env.yield_now().await;
        }
    }
}
