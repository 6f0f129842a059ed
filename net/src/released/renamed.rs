//! The former names of types, constants, functions and methods.

use std::time::Instant;

use millrace_engine::types::ShardId;

use crate::{
    client::{
        admin::PartitionErrors,
        error::Result,
        producer::{
            DirectProducer, Timings,
            accumulator::{Accumulator, Done},
            batch::Appended,
        },
        protocol::api_versions_request,
    },
    handler::{Nodes, Permit, ProduceTimeout, QuotaCharge, Semaphore},
    limits::{PRODUCE_TIME_SLICE_NS, THROTTLED_CONNECTIONS_MAX},
    session::ActiveFetch,
    sink::SinkOptions,
    wire::api_versions::ApiVersionsRequest,
};

/// The former name of [`PartitionErrors`].
#[deprecated(note = "renamed to `PartitionErrors`")]
pub type Refusals = PartitionErrors;

/// The former name of [`Timings`].
#[deprecated(note = "renamed to `Timings`")]
pub type Passage = Timings;

/// The former name of [`api_versions_request`].
#[deprecated(note = "renamed to `api_versions_request`")]
#[must_use]
pub fn greeting() -> ApiVersionsRequest<'static> {
    api_versions_request()
}

/// The old name of [`Semaphore`].
#[deprecated(note = "renamed to `Semaphore`")]
pub type Room = Semaphore;

/// The old name of [`QuotaCharge`].
#[deprecated(note = "renamed to `QuotaCharge`")]
pub type Toll = QuotaCharge;

/// The old home of [`ProduceTimeout`].
#[deprecated(note = "use `handler::ProduceTimeout`")]
pub mod patience {
    /// The old name of `ProduceTimeout`.
    pub type Patience = crate::handler::ProduceTimeout;
}

/// The old name of [`PRODUCE_TIME_SLICE_NS`].
#[deprecated(note = "renamed to `PRODUCE_TIME_SLICE_NS`")]
pub const PRODUCE_TURN_NS: u64 = PRODUCE_TIME_SLICE_NS;

/// The old name of [`THROTTLED_CONNECTIONS_MAX`].
#[deprecated(note = "renamed to `THROTTLED_CONNECTIONS_MAX`")]
pub const CONNECTIONS_HELD_BACK_MAX: usize = THROTTLED_CONNECTIONS_MAX;

/// The old name of [`ActiveFetch`].
#[deprecated(note = "renamed to `ActiveFetch`")]
pub type Turn = ActiveFetch;

/// The former name of [`SinkOptions`].
#[deprecated(note = "renamed to `SinkOptions`")]
pub type Conduct = SinkOptions;

/// The old name of `testing`.
#[deprecated(note = "renamed to `testing`")]
pub mod entrances {
    pub use crate::wire::testing::*;
}

impl Nodes {
    /// The old name of [`Self::index_of`].
    #[deprecated(note = "renamed to `index_of`")]
    #[must_use]
    pub fn place(&self, shard: ShardId) -> u16 {
        self.index_of(shard)
    }
}

impl ProduceTimeout {
    /// The old name of [`Self::expire_if_due`].
    #[deprecated(note = "renamed to `expire_if_due`")]
    pub fn look(&self, now_ns: u64) {
        self.expire_if_due(now_ns);
    }
}

impl Semaphore {
    /// The old name of [`Self::try_acquire`].
    #[deprecated(note = "renamed to `try_acquire`")]
    #[must_use]
    pub fn reserve_now(&self, amount: usize) -> Option<Permit> {
        self.try_acquire(amount)
    }

    /// The old name of [`Self::acquire`].
    #[deprecated(note = "renamed to `acquire`")]
    pub async fn reserve(&self, amount: usize) -> Permit {
        self.acquire(amount).await
    }
}

impl<T> DirectProducer<T> {
    /// The former name of [`Self::poll`].
    #[deprecated(note = "renamed to `poll`")]
    pub fn turn(&mut self, until: Instant) -> Result<impl ExactSizeIterator<Item = Done<T>>> {
        self.poll(until)
    }
}

impl<O> Done<O> {
    /// The former name of [`Self::into_results`].
    #[deprecated(note = "renamed to `into_results`")]
    pub fn into_fate(self) -> (Result<Appended>, impl Iterator<Item = (O, Timings)>) {
        self.into_results()
    }
}

impl<O> Accumulator<O> {
    /// The former name of [`Self::set_flushing`].
    #[deprecated(note = "renamed to `set_flushing`")]
    pub fn set_hurry(&mut self, on: bool) {
        self.set_flushing(on);
    }
}

impl Appended {
    /// The former name of [`Self::UNKNOWN_OFFSET`].
    #[deprecated(note = "renamed to `UNKNOWN_OFFSET`")]
    pub const SOMEWHERE: Self = Self::UNKNOWN_OFFSET;
}
