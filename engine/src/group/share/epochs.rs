//! Finds where a log has lost the records that a stored share-partition describes.
//!
//! After an unclean election, new records take the offsets of lost ones. They have a later leader
//! epoch, so the epochs of the old and the new leader's log tell them apart.

use crate::{
    coordination::record::{Reader, RecordError, Writer},
    limits::SHARE_EPOCHS_STORED,
    types::{LeaderEpoch, Offset},
};

/// The latest leader epochs of a leader's log, each with its first offset, in ascending order. The
/// last is the leader's own, which starts at the log's end if it has no record yet.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(crate) struct EpochStarts(pub(crate) Vec<(LeaderEpoch, Offset)>);

impl EpochStarts {
    /// The part that is stored with a snapshot.
    pub(super) fn latest(&self) -> Self {
        Self(self.0[self.0.len().saturating_sub(SHARE_EPOCHS_STORED)..].to_vec())
    }

    /// The offset from which this log has other records than the leader of `epoch` had, whose log
    /// had the epochs `before`.
    pub(super) fn divergence(&self, epoch: LeaderEpoch, before: &Self) -> Option<Offset> {
        let later = self.0.iter().find(|it| it.0 > epoch);
        // This log may instead continue an older epoch, if it was left behind by an earlier
        // election. An epoch that is older than the whole log proves nothing.
        let is_lost = |old: &&(LeaderEpoch, Offset)| {
            self.0.first().is_some_and(|it| it.0 < old.0) && self.0.iter().all(|it| it.0 != old.0)
        };
        let lost = before.0.iter().rev().take_while(is_lost);
        lost.chain(later).map(|it| it.1).min()
    }

    pub(crate) fn write(&self, out: &mut Writer) {
        out.count(self.0.len());
        for (epoch, start) in &self.0 {
            out.i32(epoch.0);
            out.i64(start.0);
        }
    }

    pub(crate) fn read(from: &mut Reader<'_>) -> Result<Self, RecordError> {
        let count = from.count()?;
        let mut read_one = || match (from.i32()?, from.i64()?) {
            (epoch, start @ 0..) => Ok((LeaderEpoch(epoch), Offset(start))),
            _ => Err(RecordError),
        };
        (0..count).map(|_| read_one()).collect::<Result<_, _>>().map(Self)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn divergence(before: &[(i32, i64)], now: &[(i32, i64)]) -> Option<i64> {
        let [before, now] = [before, now].map(|all| {
            EpochStarts(all.iter().map(|it| (LeaderEpoch(it.0), Offset(it.1))).collect())
        });
        let epoch = before.0.last().expect("its own epoch").0;
        now.divergence(epoch, &before).map(|it| it.0)
    }

    #[test]
    fn a_log_diverges_where_the_old_leaders_epoch_ends_or_is_missing() {
        assert_eq!(divergence(&[(0, 0), (2, 50)], &[(0, 0), (2, 50)]), None);
        assert_eq!(divergence(&[(0, 0)], &[(0, 0), (1, 10), (2, 60)]), Some(10));
        assert_eq!(divergence(&[(0, 0), (1, 10), (2, 60)], &[(0, 0), (3, 100)]), Some(10));
    }

    #[test]
    fn compaction_and_retention_are_no_divergence() {
        let before = [(0, 0), (1, 10), (2, 20)];
        assert_eq!(divergence(&before, &[(0, 5), (2, 25), (3, 30)]), Some(30));
        assert_eq!(divergence(&before, &[(2, 28), (3, 30)]), Some(30));
        assert_eq!(divergence(&before, &[(3, 40)]), Some(40));
    }
}
