//! The member epoch at which a member received each of its partitions (KIP-1251).
//!
//! A commit can cross the heartbeat that raises its member's epoch. Such a commit is valid for a
//! partition that the member has owned ever since the commit's epoch.
//!
//! The epochs are not stored. They follow from the member's assignment records, so a replay
//! rebuilds them. If compaction has removed older records, an epoch comes out higher, never lower.

use super::{Standing, partitions};
use crate::types::TopicId;

/// Each partition that a member owns, ascending, with its assignment epoch.
#[derive(Debug, Default)]
pub(super) struct AssignmentEpochs(Box<[((TopicId, i32), i32)]>);

impl AssignmentEpochs {
    /// The epochs after the member has moved from `before` to `after`.
    pub(super) fn next(&self, before: &Standing, after: &Standing) -> Self {
        let is_revoking = |standing: &Standing, (topic, index): (TopicId, i32)| {
            standing.revoking.get(&topic).is_some_and(|it| it.contains(&index))
        };
        let with_epoch = |partition| {
            // A member can release a partition and get it back with the same heartbeat.
            let was_released = is_revoking(before, partition) && !is_revoking(after, partition);
            let kept = self.of(partition).filter(|_| !was_released);
            (partition, kept.unwrap_or(after.epoch.max(0)))
        };
        let mut epochs: Box<[_]> = partitions(after).map(with_epoch).collect();
        epochs.sort_unstable();
        Self(epochs)
    }

    /// The assignment epoch of a partition, if the member owns it.
    pub(super) fn of(&self, partition: (TopicId, i32)) -> Option<i32> {
        let at = self.0.binary_search_by_key(&partition, |entry| entry.0).ok()?;
        Some(self.0[at].1)
    }
}
