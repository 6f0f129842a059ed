//! The former names of types, functions and methods.

use std::{io, time::Duration};

use crate::{
    error::{Error, Result},
    group::call::consumer::{HeartbeatRequest, HeartbeatResponse},
    io::{Env, monotonic_ns, net::Poller},
    log::{DirtyRatio, Log, LogOffsets, Volume},
    metrics::{DiskMetrics, page_at},
    shard::{Shard, calls::CallResponse},
};

/// The former name of [`query`](crate::shard::query).
#[deprecated(note = "renamed to `query`")]
pub mod survey {
    pub use crate::shard::query::{OpenLog, Query as Question, QueryResponse as Answer};
}

/// The former name of [`HeartbeatRequest`].
#[deprecated(note = "renamed to `HeartbeatRequest`")]
pub type Beat = HeartbeatRequest;

/// The former name of [`HeartbeatResponse`].
#[deprecated(note = "renamed to `HeartbeatResponse`")]
pub type Beaten = HeartbeatResponse;

/// The former name of [`Poller`].
#[deprecated(note = "renamed to `Poller`")]
pub type Switchboard = Poller;

/// The former name of [`LogOffsets`].
#[deprecated(note = "renamed to `LogOffsets`")]
pub type Marks = LogOffsets;

/// The former name of [`DirtyRatio`].
#[deprecated(note = "renamed to `DirtyRatio`")]
pub type Dirt = DirtyRatio;

/// The old name of [`CallResponse`].
#[deprecated(note = "renamed to `CallResponse`")]
pub type CallAnswer = CallResponse;

/// The disk metrics alone, in Prometheus's text format 0.0.4.
#[deprecated(note = "read `DiskMetrics`, or scrape `millrace.metrics.listener` for all metrics")]
#[must_use]
pub fn page(disks: &[DiskMetrics]) -> String {
    page_at(disks, monotonic_ns())
}

impl Error {
    /// The old name of [`Error::is_out_of_resources`].
    #[deprecated(note = "renamed to `is_out_of_resources`")]
    #[must_use]
    pub fn is_shortage(error: &io::Error) -> bool {
        Self::is_out_of_resources(error)
    }

    /// The old name of [`Error::is_resource_exhaustion`].
    #[deprecated(note = "renamed to `is_resource_exhaustion`")]
    #[must_use]
    pub fn is_of_shortage(&self) -> bool {
        self.is_resource_exhaustion()
    }
}

impl Poller {
    /// The former name of [`Poller::poll`].
    #[deprecated(note = "renamed to `poll`")]
    pub fn turn(&mut self, timeout: Duration) -> io::Result<()> {
        self.poll(timeout)
    }
}

impl<E: Env> Log<E> {
    /// The former name of [`Log::offsets`].
    #[deprecated(note = "renamed to `offsets`")]
    #[must_use]
    pub fn marks(&self) -> LogOffsets {
        self.offsets()
    }

    /// The former name of [`Log::dirty_ratio`].
    #[deprecated(note = "renamed to `dirty_ratio`")]
    #[must_use]
    pub fn dirt(&self, now_ms: i64) -> Option<DirtyRatio> {
        self.dirty_ratio(now_ms)
    }

    /// The former name of [`Log::quiesce`].
    ///
    /// # Errors
    /// As [`Log::quiesce`].
    #[deprecated(note = "renamed to `quiesce`")]
    pub async fn stand_still(&self) -> Result<()> {
        self.quiesce().await
    }
}

impl<E: Env> Volume<E> {
    /// The former name of [`Volume::is_out_of_space`].
    #[deprecated(note = "renamed to `is_out_of_space`")]
    #[must_use]
    pub fn is_short(&self) -> bool {
        self.is_out_of_space()
    }
}

impl<E: Env> Shard<E> {
    /// The former name of [`Shard::run_maintenance`].
    #[deprecated(note = "renamed to `run_maintenance`")]
    pub async fn run_upkeep(self, interval: Duration) {
        self.run_maintenance(interval).await;
    }
}
