//! What the registry's thread counts for the metrics page, which reads it without waiting.

use std::{
    collections::BTreeMap,
    sync::Mutex,
    time::{Duration, Instant},
};

use millrace_engine::metrics::{Distribution, Histogram};

use super::lock;

/// Any other method counts as one, so that no client can add series.
const METHODS: [&str; 4] = ["GET", "POST", "PUT", "DELETE"];

/// What a node holds of the topic.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Holdings {
    /// When it last had every committed record, or else when it started.
    pub(crate) current_at: Instant,
    pub(crate) versions: usize,
    /// The larger of its shares of the limits on versions and on bytes.
    pub(crate) fullness: f64,
    pub(crate) unreadable: u64,
}

pub(crate) struct Meters {
    responses: Mutex<BTreeMap<(&'static str, u16), u64>>,
    durations: Histogram,
    holdings: Mutex<Holdings>,
}

impl Meters {
    pub(super) fn new(holdings: Holdings) -> Self {
        let holdings = Mutex::new(holdings);
        // An alert on a rise misses a series that begins with it.
        let responses = METHODS.iter().flat_map(|it| [200, 503].map(|status| ((*it, status), 0)));
        let responses = Mutex::new(responses.collect());
        Self { responses, durations: Histogram::default(), holdings }
    }

    pub(super) fn count(&self, method: &str, status: u16, duration: Duration) {
        let method = METHODS.into_iter().find(|it| *it == method).unwrap_or("other");
        *lock(&self.responses).entry((method, status)).or_default() += 1;
        self.durations.record(u64::try_from(duration.as_nanos()).unwrap_or(u64::MAX));
    }

    pub(super) fn set_holdings(&self, holdings: Holdings) {
        *lock(&self.holdings) = holdings;
    }

    /// The responses so far, by method and status.
    pub(crate) fn responses(&self) -> BTreeMap<(&'static str, u16), u64> {
        lock(&self.responses).clone()
    }

    pub(crate) fn durations(&self) -> Distribution {
        Distribution::of([&self.durations])
    }

    pub(crate) fn holdings(&self) -> Holdings {
        *lock(&self.holdings)
    }
}
