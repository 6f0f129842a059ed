//! The block of producer ids that one shard hands out.

/// The unused ids of a shard's block. Ids that are left at shutdown are never handed out.
#[derive(Default)]
pub struct ProducerIds {
    left: std::cell::RefCell<std::ops::Range<i64>>,
}

impl ProducerIds {
    pub(in crate::handler) fn take(&self) -> Option<i64> {
        self.left.borrow_mut().next()
    }

    /// Adds a reserved block. Two requests may each have fetched one: the older is dropped, which
    /// wastes ids and repeats none.
    pub(in crate::handler) fn refill(&self, first: i64, count: i32) {
        *self.left.borrow_mut() = first..first.saturating_add(i64::from(count));
    }
}
