//! Where each assigned partition is read: sans-I/O.
//!
//! Two offsets per partition: the next one to hand out, and the next one to fetch, which is ahead
//! of it while fetched batches wait.

use std::{
    collections::{BTreeMap, HashSet},
    sync::Arc,
};

use crate::{
    admin::OffsetSpec,
    error::{ClientError, Result},
    group::Partitions,
    visits,
};

/// A position, known or to be asked for.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Position {
    /// Where `auto.offset.reset` says.
    Unset,
    /// Where the group has read to; if it has not, where `auto.offset.reset` says.
    Committed,
    /// What a look-up finds.
    Find(OffsetSpec),
    /// So many offsets before the end.
    BeforeEnd(i64),
    /// At this offset, or at the log start offset if that is later.
    AtLeast(i64),
    /// At this offset.
    At(i64),
}

/// An assigned partition.
#[derive(Debug)]
pub(crate) struct Assigned {
    /// Its topic.
    pub(crate) topic: Arc<str>,
    /// Its index.
    pub(crate) partition: i32,
    position: Position,
    /// Offset to fetch from next; means nothing before the position is known.
    fetch_offset: i64,
    /// Last seen, or -1.
    high_watermark: i64,
}

impl Assigned {
    /// The offset to fetch from next, if it is known.
    pub(crate) fn fetch_offset(&self) -> Option<i64> {
        matches!(self.position, Position::At(_)).then_some(self.fetch_offset)
    }

    /// Whether all records before `end` have been fetched.
    pub(crate) fn has_fetched(&self, end: i64) -> bool {
        self.fetch_offset() >= Some(end)
    }

    /// The lookup that its position needs next, if any. The inner `None` stands for that of
    /// `auto.offset.reset`.
    pub(crate) fn lookup(&self) -> Option<Option<OffsetSpec>> {
        match self.position {
            Position::Unset => Some(None),
            Position::Find(spec) => Some(Some(spec)),
            Position::BeforeEnd(_) => Some(Some(OffsetSpec::Latest)),
            Position::AtLeast(_) => Some(Some(OffsetSpec::Earliest)),
            Position::At(_) | Position::Committed => None,
        }
    }

    /// Its position after that lookup has found `offset`.
    pub(crate) fn after_lookup(&self, offset: i64) -> Position {
        match self.position {
            // No record is that late.
            Position::Find(OffsetSpec::Timestamp(_)) if offset < 0 => {
                Position::Find(OffsetSpec::Latest)
            }
            Position::BeforeEnd(count) => Position::AtLeast(offset.saturating_sub(count)),
            Position::AtLeast(least) => Position::At(offset.max(least).max(0)),
            _ => Position::At(offset.max(0)),
        }
    }

    /// Takes over what a fetch says about the log.
    pub(crate) fn saw_high_watermark(&mut self, high_watermark: i64) {
        self.high_watermark = high_watermark;
    }
}

/// All assigned partitions.
#[derive(Debug, Default)]
pub(crate) struct Positions {
    /// By rank, which is the order of fetching.
    assigned: BTreeMap<u64, Assigned>,
    /// The rank of each partition, by topic and index.
    ranks: BTreeMap<Arc<str>, BTreeMap<i32, u64>>,
    last_rank: u64,
    /// The partitions whose position is no offset yet.
    unresolved: Partitions,
    /// The partitions that were added, removed or moved since [`Positions::take_changed`].
    changed: Partitions,
}

impl Positions {
    /// Keeps what stays, drops what goes, adds what is new at `start`.
    pub(crate) fn assign(&mut self, partitions: &[(&str, i32)], start: Position) {
        let wanted: HashSet<_> = partitions.iter().copied().collect();
        self.retain(|it| wanted.contains(&(&*it.topic, it.partition)));
        for &(topic, partition) in partitions {
            if !self.contains(topic, partition) {
                let topic: Arc<str> = topic.into();
                self.note_position((topic.clone(), partition), start);
                self.last_rank += 1;
                self.ranks.entry(topic.clone()).or_default().insert(partition, self.last_rank);
                self.assigned.insert(
                    self.last_rank,
                    Assigned {
                        topic,
                        partition,
                        position: start,
                        fetch_offset: 0,
                        high_watermark: -1,
                    },
                );
            }
        }
    }

    /// Keeps only the partitions for which `stays` holds.
    pub(crate) fn retain(&mut self, mut stays: impl FnMut(&Assigned) -> bool) {
        for (_, gone) in self.assigned.extract_if(.., |_, it| !stays(it)) {
            let key = (gone.topic, gone.partition);
            self.unresolved.remove(&key);
            self.changed.insert(key);
        }
        self.ranks.retain(|_, ranks| {
            ranks.retain(|_, rank| self.assigned.contains_key(rank));
            !ranks.is_empty()
        });
    }

    fn note_position(&mut self, key: (Arc<str>, i32), position: Position) {
        if matches!(position, Position::At(_)) {
            self.unresolved.remove(&key);
        } else {
            self.unresolved.insert(key.clone());
        }
        self.changed.insert(key);
    }

    /// The partitions that may need another fetch than at the last call.
    pub(crate) fn take_changed(&mut self) -> Partitions {
        std::mem::take(&mut self.changed)
    }

    /// Makes all partitions count as changed.
    pub(crate) fn change_all(&mut self) {
        self.changed.extend(self.assigned.values().map(|it| (it.topic.clone(), it.partition)));
    }

    /// The place of an assigned partition in the order of fetching.
    pub(crate) fn rank(&self, topic: &str, partition: i32) -> Option<u64> {
        visits::note();
        self.ranks.get(topic)?.get(&partition).copied()
    }

    fn unresolved(&self) -> impl Iterator<Item = &Assigned> {
        self.unresolved.iter().filter_map(|(topic, partition)| self.get(topic, *partition))
    }

    /// Whether a partition is assigned.
    pub(crate) fn contains(&self, topic: &str, partition: i32) -> bool {
        self.get(topic, partition).is_some()
    }

    /// The assigned partition, if it is one.
    pub(crate) fn get(&self, topic: &str, partition: i32) -> Option<&Assigned> {
        self.assigned.get(&self.rank(topic, partition)?)
    }

    /// The assigned partition, if it is one.
    pub(crate) fn get_mut(&mut self, topic: &str, partition: i32) -> Option<&mut Assigned> {
        self.assigned.get_mut(&self.rank(topic, partition)?)
    }

    /// All of them, in the order of fetching.
    pub(crate) fn iter(&self) -> impl Iterator<Item = &Assigned> {
        self.assigned.values().inspect(|_| visits::note())
    }

    /// Notes that the records before `end` have been fetched. The partition goes last, so that one
    /// that always has data starves no other.
    pub(crate) fn fetched(&mut self, topic: &str, partition: i32, end: i64) {
        if let Some(rank) = self.ranks.get_mut(topic).and_then(|it| it.get_mut(&partition))
            && let Some(mut assigned) = self.assigned.remove(rank)
        {
            assigned.fetch_offset = end;
            self.changed.insert((assigned.topic.clone(), partition));
            self.last_rank += 1;
            *rank = self.last_rank;
            self.assigned.insert(*rank, assigned);
        }
    }

    /// Moves a position; a fetch in flight for the old one is ignored when it comes.
    ///
    /// # Errors
    /// `Invalid` when the partition is not assigned.
    pub(crate) fn seek(&mut self, topic: &str, partition: i32, position: Position) -> Result<()> {
        let Some(assigned) = self.get_mut(topic, partition) else {
            return Err(not_assigned(topic, partition));
        };
        assigned.position = position;
        if let Position::At(offset) = position {
            assigned.fetch_offset = offset;
        }
        let key = (assigned.topic.clone(), partition);
        self.note_position(key, position);
        Ok(())
    }

    /// The next offset to hand out.
    ///
    /// # Errors
    /// `Invalid` when the partition is not assigned or the offset is not known yet.
    pub(crate) fn offset(&self, topic: &str, partition: i32) -> Result<i64> {
        match self.get(topic, partition).map(|it| it.position) {
            Some(Position::At(offset)) => Ok(offset),
            Some(_) => Err(ClientError::invalid(format!(
                "the position in {topic}-{partition} is not known yet because its leader has not \
                 responded"
            ))),
            None => Err(not_assigned(topic, partition)),
        }
    }

    /// Records up to `next` were handed out.
    pub(crate) fn advance(&mut self, topic: &str, partition: i32, next: i64) {
        if let Some(assigned) = self.get_mut(topic, partition) {
            assigned.position = Position::At(next);
        }
    }

    /// Partitions that start where the group has read to.
    pub(crate) fn committed(&self) -> Partitions {
        let wanted = self.unresolved().filter(|it| it.position == Position::Committed);
        wanted.map(|it| (it.topic.clone(), it.partition)).collect()
    }

    /// Partitions whose offset has to be asked for of their leader, and which one.
    pub(crate) fn unknown(&self) -> Vec<(Arc<str>, i32, Option<OffsetSpec>)> {
        let lookup = |it: &Assigned| it.lookup().map(|spec| (it.topic.clone(), it.partition, spec));
        self.unresolved().filter_map(lookup).collect()
    }

    /// The high watermark as last seen.
    pub(crate) fn high_watermark(&self, topic: &str, partition: i32) -> Option<i64> {
        self.get(topic, partition).map(|it| it.high_watermark).filter(|&mark| mark >= 0)
    }
}

fn not_assigned(topic: &str, partition: i32) -> ClientError {
    ClientError::invalid(format!("{topic}-{partition} is not assigned to this consumer; assign it"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn positions_survive_an_assignment_that_keeps_them() {
        let mut positions = Positions::default();
        positions.assign(&[("a", 0), ("a", 1)], Position::Unset);
        positions.seek("a", 0, Position::At(5)).expect("assigned");
        positions.assign(&[("a", 0), ("b", 0)], Position::Unset);
        assert_eq!(positions.offset("a", 0).expect("kept"), 5);
        assert!(positions.offset("a", 1).is_err());
        assert_eq!(positions.unknown(), [("b".into(), 0, None)]);
    }

    #[test]
    fn a_served_partition_goes_last() {
        let mut positions = Positions::default();
        positions.assign(&[("a", 0), ("a", 1), ("a", 2)], Position::Unset);
        positions.fetched("a", 0, 1);
        let order: Vec<i32> = positions.iter().map(|it| it.partition).collect();
        assert_eq!(order, [1, 2, 0]);
    }
}
