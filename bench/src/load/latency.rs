//! A latency distribution, shared between the threads that add to it.

use std::{
    sync::{Mutex, PoisonError},
    time::Duration,
};

use crate::latency::{Distribution, Quantiles};

/// Latencies so far.
#[derive(Debug, Default)]
pub(crate) struct Latency {
    distribution: Mutex<Distribution>,
}

impl Latency {
    /// None yet.
    pub(crate) fn new() -> Self {
        Self::default()
    }

    /// Adds one.
    pub(crate) fn record(&self, latency: Duration) {
        self.distribution.lock().unwrap_or_else(PoisonError::into_inner).record(latency);
    }

    /// The figures so far.
    pub(crate) fn quantiles(&self) -> Quantiles {
        self.distribution.lock().unwrap_or_else(PoisonError::into_inner).quantiles()
    }
}
