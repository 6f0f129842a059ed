//! Keeps a response with thousands of entries from holding its shard. It is built in steps, and
//! the compute pool encodes and frees it.

use millrace_engine::io::{
    Spawn,
    buf::{Chain, Pool},
    runtime::RealEnv,
};

use super::semaphore::{Permit, Semaphore};
use crate::{
    limits::{DESCRIBED_BYTES_MAX, ENCODED_IN_PLACE_BYTES, ENTRIES_PER_STEP},
    wire::Encoder,
};

/// Encodes a response, and frees it.
type Encode = Box<dyn FnOnce(&mut Encoder) -> Option<Chain> + Send>;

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

/// Takes a trait object, so that the call of the pool is compiled once for all responses.
pub(in crate::handler) async fn encode_on_pool(env: &RealEnv, encode: Encode) -> Option<Chain> {
    env.run_long(move || encode(&mut Encoder::for_answers(Pool::new(0)))).await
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

    pub(in crate::handler) async fn count(&mut self, entries: usize) {
        self.entries += entries;
        if self.entries >= ENTRIES_PER_STEP {
            self.entries = 0;
            self.env.yield_now().await;
        }
    }
}
