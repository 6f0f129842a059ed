//! What the members of a group have read together, and which orders of reading are right.
//!
//! Owns the rules of a group of which one member is killed half way. Knows neither processes nor
//! what is in a record. The first member is the one to be killed; it commits each lane up to a
//! limit. Until it is gone nobody's lanes change hands.

use std::collections::{BTreeMap, BTreeSet};

use crate::dump::Lane;

/// The member that is killed.
pub(crate) const VICTIM: usize = 0;

/// What has been read of one lane.
#[derive(Debug)]
struct Reading {
    /// The offset up to which the victim commits.
    limit: usize,
    /// For each record whether somebody read it who could commit it.
    done: Vec<bool>,
    /// The next offset for each member that has read of it.
    next: BTreeMap<usize, usize>,
}

/// The lanes of a group.
#[derive(Debug)]
pub(crate) struct Progress {
    lanes: BTreeMap<Lane, Reading>,
    /// Lanes of the dead victim that nobody reads yet; `None` while it lives.
    orphans: Option<BTreeSet<Lane>>,
}

impl Progress {
    /// A group before its first record. `lanes` says of each lane how many records it gets, and the
    /// offset up to which the victim commits them.
    pub(crate) fn new(lanes: impl IntoIterator<Item = (Lane, usize, usize)>) -> Self {
        let reading = |(lane, records, limit)| {
            (lane, Reading { limit, done: vec![false; records], next: BTreeMap::new() })
        };
        Self { lanes: lanes.into_iter().map(reading).collect(), orphans: None }
    }

    /// Takes note of a record that a member has read.
    ///
    /// # Errors
    /// This member should not have got this record now.
    pub(crate) fn read(&mut self, member: usize, lane: Lane, offset: i64) -> Result<(), String> {
        let reading = self.lanes.get_mut(&lane).ok_or("nobody sent anything there")?;
        let at = usize::try_from(offset).map_err(|_| format!("offset {offset}"))?;
        let done = reading.done.get_mut(at).ok_or_else(|| format!("no record at {offset}"))?;
        *done |= member != VICTIM || at < reading.limit;
        let is_settled = self.orphans.is_none();
        if let Some(next) = reading.next.insert(member, at + 1) {
            // What could not be committed before a rebalance is read again.
            let is_right = at == next || at < next && !is_settled;
            return if is_right { Ok(()) } else { Err(format!("{at} came, {next} was next")) };
        }
        let is_orphan = self.orphans.as_mut().is_some_and(|orphans| orphans.remove(&lane));
        let limit = reading.limit;
        if is_orphan && at != limit {
            return Err(format!("the killed member committed {limit}, the next began at {at}"));
        }
        if is_settled && reading.next.len() > 1 {
            return Err("two members read it".to_owned());
        }
        if is_settled && at != 0 {
            return Err(format!("{at} came first"));
        }
        Ok(())
    }

    /// Whether the victim has read more of a lane than it commits.
    pub(crate) fn is_beyond_limit(&self, lane: Lane) -> bool {
        let reading = self.lanes.get(&lane);
        reading.is_some_and(|it| it.next.get(&VICTIM).is_some_and(|next| *next > it.limit))
    }

    /// The victim is dead; these were its lanes.
    pub(crate) fn victim_died(&mut self, owned: &BTreeSet<Lane>) {
        let has_more = |lane: &&Lane| {
            self.lanes.get(*lane).is_some_and(|reading| reading.done.len() > reading.limit)
        };
        self.orphans = Some(owned.iter().filter(has_more).copied().collect());
    }

    /// A lane of the dead victim that nobody has taken over yet.
    pub(crate) fn orphan(&self) -> Option<Lane> {
        self.orphans.as_ref()?.first().copied()
    }

    /// A record that nobody has read who could commit it.
    pub(crate) fn missing(&self) -> Option<(Lane, usize)> {
        let missing = |(lane, reading): (&Lane, &Reading)| {
            Some((*lane, reading.done.iter().position(|is_done| !is_done)?))
        };
        self.lanes.iter().find_map(missing)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const OWN: Lane = (0, 1);
    const OTHER: Lane = (0, 2);

    /// Two lanes of six records. The victim has the first, read four and commits two; member 1 has
    /// read all of the other.
    fn half_way() -> Progress {
        let mut progress = Progress::new([(OWN, 6, 2), (OTHER, 6, 2)]);
        read(&mut progress, VICTIM, OWN, 0..4);
        read(&mut progress, 1, OTHER, 0..6);
        assert!(progress.is_beyond_limit(OWN) && !progress.is_beyond_limit(OTHER));
        progress
    }

    fn read(progress: &mut Progress, member: usize, lane: Lane, offsets: std::ops::Range<i64>) {
        offsets.for_each(|offset| progress.read(member, lane, offset).expect("in order"));
    }

    fn killed() -> Progress {
        let mut progress = half_way();
        progress.victim_died(&BTreeSet::from([OWN]));
        progress
    }

    #[test]
    fn what_was_not_committed_has_to_be_read_again() {
        let mut progress = killed();
        assert_eq!(progress.orphan(), Some(OWN));
        assert_eq!(progress.missing(), Some((OWN, 2)), "the victim had read it, and is dead");
        read(&mut progress, 2, OWN, 2..5);
        assert_eq!((progress.orphan(), progress.missing()), (None, Some((OWN, 5))));
        read(&mut progress, 2, OWN, 5..6);
        assert_eq!(progress.missing(), None);
    }

    #[test]
    fn a_lane_goes_on_where_it_was_committed() {
        for wrong in [0, 1, 3, 4] {
            let error = killed().read(2, OWN, wrong).expect_err("not the committed offset");
            assert!(error.contains("committed 2"), "{error}");
        }
    }

    #[test]
    fn no_member_leaves_out_a_record() {
        assert!(half_way().read(VICTIM, OWN, 5).is_err());
        assert!(half_way().read(2, OWN, 0).is_err(), "nobody's lanes change hands yet");
        assert!(half_way().read(VICTIM, OWN, 6).is_err(), "there is no such record");
        assert!(half_way().read(VICTIM, (3, 0), 0).is_err(), "nor such a lane");
    }

    #[test]
    fn records_come_again_after_a_rebalance_only() {
        assert!(half_way().read(1, OTHER, 4).is_err());
        assert!(killed().read(1, OTHER, 4).is_ok());
        let mut moved = killed();
        read(&mut moved, 2, OTHER, 5..6);
        assert_eq!(moved.orphan(), Some(OWN), "another lane than the victim's");
    }
}
