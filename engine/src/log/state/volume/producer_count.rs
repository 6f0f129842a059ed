//! When to recount the producers that a volume's logs remember. The task is in
//! `write/producer_limit.rs`.

use std::cell::Cell;

use crate::limits::PRODUCERS_PER_VOLUME;

/// The producer state limit of one volume.
pub(crate) struct ProducerCount {
    /// How many new producers the logs may see before they are counted again.
    allowance: Cell<usize>,
    is_counting: Cell<bool>,
}

impl Default for ProducerCount {
    fn default() -> Self {
        Self { allowance: Cell::new(PRODUCERS_PER_VOLUME), is_counting: Cell::new(false) }
    }
}

impl ProducerCount {
    /// Deducts new producers from the allowance. Returns whether the caller must spawn a count.
    pub(crate) fn admit(&self, new_producers: usize) -> bool {
        self.allowance.update(|allowance| allowance.saturating_sub(new_producers));
        self.allowance.get() == 0 && !self.is_counting.replace(true)
    }

    /// Ends a count, and allows that many new producers before the next one.
    pub(crate) fn finish_count(&self, allowance: usize) {
        assert!(self.is_counting.get(), "a count ends once");
        assert!(allowance > 0, "or every append would start a count");
        self.allowance.set(allowance);
        self.is_counting.set(false);
    }
}
