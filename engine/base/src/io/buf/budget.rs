//! The budget of a pool, which a memory limit can reduce.
//!
//! A batch must fit into the pool to be appended or read from disk. A reduced budget therefore
//! grows for a large batch, up to the full budget, and [`Pool::trim`] reduces it again. So a memory
//! limit changes neither which batches are accepted nor which stored ones can be read.

use std::sync::atomic::{AtomicUsize, Ordering};

use super::{Home, Pool};
use crate::limits::BATCH_SHARE;

pub(super) struct Budget {
    current_bytes: AtomicUsize,
    reduced_bytes: usize,
    full_bytes: usize,
}

impl Budget {
    pub(super) fn new(reduced_bytes: usize, full_bytes: usize) -> Self {
        assert!(reduced_bytes <= full_bytes, "a reduced budget is not larger than the full one");
        Self { current_bytes: AtomicUsize::new(reduced_bytes), reduced_bytes, full_bytes }
    }

    /// Returns to the reduced budget, unless more than that is in use.
    pub(super) fn shrink(&self, in_use_bytes: usize) {
        if in_use_bytes <= self.reduced_bytes {
            self.current_bytes.store(self.reduced_bytes, Ordering::Relaxed);
        }
    }
}

impl Home {
    pub(super) fn is_nearly_spent(&self) -> bool {
        let budget_bytes = self.budget.current_bytes.load(Ordering::Relaxed);
        self.in_use_bytes.load(Ordering::Relaxed) > budget_bytes / 8 * 7
    }
}

impl Pool {
    /// The most that is handed out at a time, in bytes.
    #[must_use]
    pub fn budget_bytes(&self) -> usize {
        self.home.budget.current_bytes.load(Ordering::Relaxed)
    }

    /// The most that the budget can grow to, in bytes. This bounds the size of a batch.
    #[must_use]
    pub fn full_budget_bytes(&self) -> usize {
        self.home.budget.full_bytes
    }

    /// Raises a reduced budget so that a batch of `batch_bytes` takes no more than its share.
    pub fn grow_for_batch(&self, batch_bytes: usize) {
        let needed_bytes = batch_bytes.saturating_mul(BATCH_SHARE).min(self.full_budget_bytes());
        if needed_bytes > self.budget_bytes() {
            self.home.budget.current_bytes.fetch_max(needed_bytes, Ordering::Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MIB: usize = 1 << 20;

    #[test]
    fn a_reduced_budget_grows_for_a_large_batch_and_shrinks_after_it() {
        let pool = Pool::reduced(2 * MIB, 8 * MIB);
        let take_all = || std::iter::from_fn(|| pool.take(MIB)).collect::<Vec<_>>();
        pool.grow_for_batch(MIB);
        assert_eq!(take_all().len(), 2);
        pool.grow_for_batch(3 * MIB);
        let taken = take_all();
        assert_eq!(taken.len(), 6);
        pool.trim(0);
        assert_eq!(pool.budget_bytes(), 6 * MIB, "the batch is still in memory");
        drop(taken);
        pool.trim(0);
        assert_eq!(take_all().len(), 2);
        pool.grow_for_batch(usize::MAX);
        assert_eq!(take_all().len(), 8);
    }
}
