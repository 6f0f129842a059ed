//! The memory for the producer state of a volume's logs.
//!
//! Clients choose producer IDs, so nothing else bounds that state. At the limit, leaders refuse
//! new producers. Followers store whatever their leader has admitted.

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
pub(crate) struct CountedProducers {
    now: Cell<usize>,
    at_last_expiry: Cell<usize>,
    /// None of them has been silent since before this wall time.
    silent_since_ms: Cell<Option<i64>>,
    has_refused_retry: Cell<bool>,
}

impl CountedProducers {
    /// No producer expires by its silence before this wall time.
    pub(crate) fn first_expiry_ms(&self, expiration_ms: i64) -> i64 {
        self.silent_since_ms.get().map_or(i64::MIN, |since| since.saturating_add(expiration_ms))
    }

    pub(crate) fn set_silent_since(&self, since_ms: i64) {
        self.silent_since_ms.set(Some(since_ms));
    }

    /// Returns whether this is the first one.
    pub(crate) fn note_refused_retry(&self) -> bool {
        !self.has_refused_retry.replace(true)
    }

    pub(crate) fn note_expiry(&self) {
        self.at_last_expiry.set(self.now.get());
    }
}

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
        let before = log.now.replace(producers);
        assert!(before <= self.pairs.get(), "the sum includes every log");
        self.pairs.set(self.pairs.get() - before + producers);
    }

    /// Whether a log that knows this many `producers` may take another one.
    pub(crate) fn admits(&self, producers: usize) -> bool {
        producers < PRODUCERS_RESERVED_PER_LOG
            || (producers < PRODUCERS_ADMITTED_PER_LOG && self.used_bytes() < self.limit_bytes())
    }

    /// Whether seven eighths of the memory are used.
    pub(crate) fn is_short(&self) -> bool {
        self.used_bytes() >= self.limit_bytes() / 8 * 7
    }

    /// Whether the log has reached seven eighths of a limit.
    pub(crate) fn is_nearly_full(&self, log: &CountedProducers) -> bool {
        let producers = log.now.get();
        assert!(producers <= self.pairs.get(), "the sum includes every log");
        producers >= PRODUCERS_RESERVED_PER_LOG
            && (producers >= PRODUCERS_ADMITTED_PER_LOG / 8 * 7 || self.is_short())
    }

    /// Whether the caller must expire the producers of a log that has grown by an eighth.
    pub(crate) fn take_expiry_due(&self, log: &CountedProducers) -> bool {
        let before = log.at_last_expiry.get();
        let is_due = log.now.get() > before + before / 8 && self.is_nearly_full(log);
        if is_due {
            log.note_expiry();
        }
        is_due
    }
}
