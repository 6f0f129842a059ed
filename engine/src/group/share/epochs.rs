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

/// What a leader tells the coordinator about its log when it opens a share-partition.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct History {
    pub(crate) epochs: EpochStarts,
    /// The epoch of the partition's last unclean election.
    pub(crate) unclean_epoch: Option<LeaderEpoch>,
    /// The records before the first of `epochs`, which are usually in the bucket, are unchanged up
    /// to this offset. `None` if there are such records, and the leader has not checked them.
    pub(crate) unchanged_until: Option<Offset>,
}

/// The coordinator's request to check the records that are older than a [`History`]'s epochs.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct EpochCheck {
    /// The snapshot describes such records up to this offset.
    pub(crate) end: Offset,
    /// The epochs that these records had.
    pub(crate) epochs: EpochStarts,
}

impl EpochCheck {
    /// Whether a record with this offset and epoch is the one that the snapshot describes. If it
    /// is, then so are all earlier ones.
    pub(crate) fn matches(&self, offset: Offset, epoch: LeaderEpoch) -> bool {
        match self.epochs.0.iter().rfind(|it| it.1 <= offset) {
            Some(expected) => epoch == expected.0,
            None => self.epochs.0.first().is_some_and(|first| epoch <= first.0),
        }
    }
}

/// What is known of the log that a stored snapshot describes.
pub(super) struct Origin<'a> {
    pub(super) leader_epoch: LeaderEpoch,
    /// `None` if release 0.3.0 has stored the snapshot, or a mirror was copying the partition.
    pub(super) epochs: Option<&'a EpochStarts>,
    pub(super) is_reset: bool,
}

impl History {
    /// The value of `unchanged_until` that cuts nothing.
    pub(crate) const UNCHANGED: Offset = Offset(i64::MAX);

    /// The offset from which a snapshot that ends at `end` may describe lost records.
    pub(super) fn lost_from(
        &self,
        origin: &Origin<'_>,
        end: Offset,
    ) -> Result<Option<Offset>, EpochCheck> {
        let (epoch, unknown) = (origin.leader_epoch, EpochStarts::default());
        let was_unclean = self.unclean_epoch > Some(epoch);
        // Such a reset may be much newer than its epoch, so an election alone proves nothing.
        if origin.is_reset && origin.epochs.is_none() && !was_unclean {
            return Ok(None);
        }
        let before = origin.epochs.unwrap_or(&unknown);
        let mut cuts = vec![self.epochs.divergence(epoch, before)];
        // A reset skips older records on purpose, including those that an election brings back.
        if was_unclean && !origin.is_reset {
            cuts.push(self.epochs.first_foreign(epoch, before));
        }
        if let Some(first) = self.epochs.0.first().filter(|it| it.0 > epoch) {
            let check = || {
                let own = before.0.is_empty().then_some((epoch, Self::UNCHANGED));
                let epochs = EpochStarts(before.0.iter().copied().chain(own).collect());
                EpochCheck { end: end.min(first.1), epochs }
            };
            cuts.push(Some(self.unchanged_until.ok_or_else(check)?));
        }
        Ok(cuts.into_iter().flatten().min())
    }

    pub(crate) fn write(&self, out: &mut Writer) {
        self.epochs.write(out);
        out.i32(self.unclean_epoch.map_or(-1, |it| it.0));
        out.i64(self.unchanged_until.map_or(-1, |it| it.0));
    }

    pub(crate) fn read(from: &mut Reader<'_>) -> Result<Self, RecordError> {
        Ok(Self {
            epochs: EpochStarts::read(from)?,
            unclean_epoch: Some(LeaderEpoch(from.i32()?)).filter(|it| it.0 >= 0),
            unchanged_until: Some(Offset(from.i64()?)).filter(|it| it.0 >= 0),
        })
    }
}

impl EpochStarts {
    fn has(&self, epoch: LeaderEpoch) -> bool {
        self.0.iter().any(|it| it.0 == epoch)
    }

    /// The first offset at which this log may have older records that the leader of `epoch` lacked.
    /// Only an unclean election brings those back. Without a common epoch, they may be anywhere.
    fn first_foreign(&self, epoch: LeaderEpoch, before: &Self) -> Option<Offset> {
        let is_known = |it: LeaderEpoch| it == epoch || before.has(it);
        let Some(common) = self.0.iter().position(|it| is_known(it.0)) else {
            let has_older = self.0.first().is_some_and(|it| it.0 < epoch);
            return (has_older || before.0.is_empty()).then_some(Offset(0));
        };
        self.0[common..].iter().find(|it| !is_known(it.0)).map(|it| it.1)
    }

    /// The part that is stored with a snapshot.
    pub(super) fn latest(&self) -> Self {
        Self(self.0[self.0.len().saturating_sub(SHARE_EPOCHS_STORED)..].to_vec())
    }

    /// The offset from which this log has other records than the leader of `epoch` had, whose log
    /// had the epochs `before`.
    fn divergence(&self, epoch: LeaderEpoch, before: &Self) -> Option<Offset> {
        let later = self.0.iter().find(|it| it.0 > epoch);
        // This log may instead continue an older epoch, if it was left behind by an earlier
        // election. An epoch that is older than the whole log proves nothing.
        let is_lost = |old: &&(LeaderEpoch, Offset)| {
            self.0.first().is_some_and(|it| it.0 < old.0) && !self.has(old.0)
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

    fn starts(all: &[(i32, i64)]) -> EpochStarts {
        EpochStarts(all.iter().map(|it| (LeaderEpoch(it.0), Offset(it.1))).collect())
    }

    /// The last election was unclean, and the leader of epoch 2 had the epochs `before`.
    fn lost_from(before: &[(i32, i64)], now: &[(i32, i64)]) -> Option<i64> {
        let (before, epochs) = (starts(before), starts(now));
        let unclean_epoch = epochs.0.last().map(|it| it.0);
        let history = History { epochs, unclean_epoch, unchanged_until: Some(History::UNCHANGED) };
        let origin =
            Origin { leader_epoch: LeaderEpoch(2), epochs: Some(&before), is_reset: false };
        history.lost_from(&origin, Offset(110)).expect("nothing is to be checked").map(|it| it.0)
    }

    #[test]
    fn records_that_an_unclean_election_brings_back_are_not_finished() {
        assert_eq!(lost_from(&[(0, 0), (2, 50)], &[(0, 0), (1, 10), (3, 60)]), Some(10));
        assert_eq!(lost_from(&[(1, 40), (2, 50)], &[(0, 0), (3, 60)]), Some(0));
        assert_eq!(lost_from(&[(1, 40), (2, 50)], &[(0, 0), (1, 40), (3, 60)]), Some(50));
    }

    #[test]
    fn a_record_matches_if_it_has_the_epoch_that_it_had() {
        let check = EpochCheck { end: Offset(110), epochs: starts(&[(1, 10), (3, 50)]) };
        let records = [(5, 0), (5, 1), (5, 2), (49, 1), (49, 2), (50, 1), (50, 3), (109, 4)];
        let found = records.map(|it| check.matches(Offset(it.0), LeaderEpoch(it.1)));
        assert_eq!(found, [true, true, false, true, false, false, true, false]);
    }

    fn divergence(before: &[(i32, i64)], now: &[(i32, i64)]) -> Option<i64> {
        let [before, now] = [before, now].map(starts);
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
