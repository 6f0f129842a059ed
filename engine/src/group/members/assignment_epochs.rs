//! The member epoch at which a member received each of its partitions (KIP-1251).
//!
//! A commit can cross the heartbeat that raises its member's epoch. Such a commit is valid for a
//! partition that the member has owned ever since the commit's epoch.
//!
//! Only streams groups store the epochs. For others, a replay rebuilds them from the assignment
//! records. If compaction has removed older records, an epoch comes out higher, never lower.

use std::collections::BTreeMap;

use super::Progress;

/// Each partition or task that a member owns, ascending, with its assignment epoch.
#[derive(Debug)]
pub(super) struct AssignmentEpochs<K>(Box<[((K, i32), i32)]>);

impl<K: Clone + Ord> AssignmentEpochs<K> {
    pub(super) fn new() -> Self {
        Self(Box::default())
    }

    /// The epochs after the member has moved from `before` to `after`.
    pub(super) fn next(&self, before: &Progress<K>, after: &Progress<K>) -> Self {
        let is_revoking = |progress: &Progress<K>, (key, index): &(K, i32)| {
            progress.revoking.get(key).is_some_and(|it| it.contains(index))
        };
        let with_epoch = |unit| {
            // A member can release a partition and get it back with the same heartbeat.
            let was_released = is_revoking(before, &unit) && !is_revoking(after, &unit);
            let kept = self.of(&unit).filter(|_| !was_released);
            (unit, kept.unwrap_or(after.epoch.max(0)))
        };
        let mut epochs: Box<[_]> = after.owned().map(with_epoch).collect();
        epochs.sort_unstable();
        Self(epochs)
    }

    pub(super) fn restore(&mut self, stored: &BTreeMap<(K, i32), i32>) {
        for (unit, epoch) in &mut self.0 {
            *epoch = stored.get(unit).copied().unwrap_or(*epoch);
        }
    }

    /// The assignment epoch of a partition or task, if the member owns it.
    pub(super) fn of(&self, unit: &(K, i32)) -> Option<i32> {
        let at = self.0.binary_search_by(|entry| entry.0.cmp(unit)).ok()?;
        Some(self.0[at].1)
    }
}
