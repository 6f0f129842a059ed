//! The memory for the producer state of a volume's logs.
//!
//! Clients choose producer IDs, so nothing else bounds that state. Near the limit, producers that
//! have stopped retrying expire early. At the limit, leaders refuse new producers. Followers store
//! whatever their leader has admitted.

use std::cell::Cell;

use crate::limits::{
    PRODUCER_STATE_BYTES, PRODUCERS_ADMITTED_PER_LOG, PRODUCERS_PER_VOLUME,
    PRODUCERS_RESERVED_PER_LOG,
};

/// The limit of one volume, and its use.
pub(crate) struct ProducerBudget {
    limit_bytes: Cell<usize>,
    pairs: Cell<usize>,
}

/// The producers of one log that the budget has counted.
#[derive(Default)]
pub(crate) struct CountedProducers(Cell<usize>);

impl Default for ProducerBudget {
    fn default() -> Self {
        let limit_bytes = Cell::new(PRODUCERS_PER_VOLUME * PRODUCER_STATE_BYTES);
        Self { limit_bytes, pairs: Cell::new(0) }
    }
}

impl ProducerBudget {
    pub(crate) fn set_limit(&self, bytes: usize) {
        self.limit_bytes.set(bytes);
    }

    pub(crate) fn limit_bytes(&self) -> usize {
        self.limit_bytes.get()
    }

    pub(crate) fn used_bytes(&self) -> usize {
        self.pairs.get() * PRODUCER_STATE_BYTES
    }

    /// Notes that a log now knows this many `producers`.
    pub(crate) fn update(&self, log: &CountedProducers, producers: usize) {
        let before = log.0.replace(producers);
        assert!(before <= self.pairs.get(), "the sum includes every log");
        self.pairs.set(self.pairs.get() - before + producers);
    }

    /// Whether a log that knows this many `producers` may take another one.
    pub(crate) fn admits(&self, producers: usize) -> bool {
        producers < PRODUCERS_RESERVED_PER_LOG
            || (producers < PRODUCERS_ADMITTED_PER_LOG && self.used_bytes() < self.limit_bytes())
    }

    /// Whether such a log has reached three quarters of a limit. That is below the level of the
    /// warning, so producers that are long gone raise none.
    pub(crate) fn is_short(&self, producers: usize) -> bool {
        producers >= PRODUCERS_RESERVED_PER_LOG
            && (producers >= PRODUCERS_ADMITTED_PER_LOG / 4 * 3
                || self.used_bytes() >= self.limit_bytes() / 4 * 3)
    }
}
