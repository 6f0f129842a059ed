//! The Produce requests of a load, as its clients count them. They include the warm-up.

use millrace_client::producer::RequestTotals;
use serde::{Deserialize, Serialize};

use crate::result::Throttling;

/// Totals of one producer or several.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Requests {
    count: u64,
    batches: u64,
    records: u64,
    throttling: Throttling,
}

impl Requests {
    /// From the words of a driver's REQUESTS event.
    pub(crate) fn new([count, batches, records, total_ms, longest_ms]: [u64; 5]) -> Self {
        Self { count, batches, records, throttling: Throttling { total_ms, longest_ms } }
    }

    pub(crate) fn plus(self, other: Self) -> Self {
        Self::new([
            self.count + other.count,
            self.batches + other.batches,
            self.records + other.records,
            self.throttling.total_ms.saturating_add(other.throttling.total_ms),
            self.throttling.longest_ms.max(other.throttling.longest_ms),
        ])
    }

    /// `None` if no response had a throttle time.
    pub(crate) fn throttling(&self) -> Option<Throttling> {
        Some(self.throttling).filter(|it| it.longest_ms > 0)
    }

    pub(crate) fn batches_per_request(&self) -> Option<f64> {
        (self.count > 0).then(|| self.batches as f64 / self.count as f64)
    }

    pub(crate) fn records_per_batch(&self) -> Option<f64> {
        (self.batches > 0).then(|| self.records as f64 / self.batches as f64)
    }
}

impl From<RequestTotals> for Requests {
    fn from(it: RequestTotals) -> Self {
        Self::new([
            it.requests,
            it.batches,
            it.records,
            it.throttle_total_ms,
            it.throttle_longest_ms,
        ])
    }
}
