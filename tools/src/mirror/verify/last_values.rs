//! Compares the last committed value of each key in a partition that the sides compacted unevenly.
//!
//! Records at the same offset are already known to be equal, so an offset stands for its value.

use std::{
    collections::BTreeMap,
    ops::{Range, RangeInclusive},
};

use millrace_net::client::{
    admin::{Admin, End},
    config::IsolationLevel,
    error::Result,
};

use crate::mirror::{
    checkpoints::Key,
    compare::{Digest, key_hash},
};

/// How often a side is read up to its new end. A record that arrives meanwhile can make compaction
/// remove one that has not been read yet.
const ROUNDS: usize = 3;

/// The offset of a key's last record on one side, and whether that has a value.
type Last = Option<(i64, bool)>;

/// The first difference, or else the number of keys that cannot be compared.
pub(crate) type Verdict = std::result::Result<usize, String>;

/// The keys whose last record may be on one side only. If they are too many, it narrows its range
/// of key hashes, and leaves the others to another pass.
#[derive(Debug)]
pub(crate) struct Suspects {
    keys: BTreeMap<u64, [Last; 2]>,
    hashes: RangeInclusive<u64>,
    keys_max: usize,
}

impl Suspects {
    pub(crate) fn new(keys_max: usize) -> Self {
        Self { keys: BTreeMap::new(), hashes: 0..=u64::MAX, keys_max }
    }

    /// Takes the records in the order of their offsets.
    pub(crate) fn observe(&mut self, record: &Digest, is_on_both: bool) {
        match record.key {
            Some(key) if !is_on_both => self.add(key),
            // A record of a transaction may be aborted, and then replaces nothing.
            Some(key) if !record.is_transactional => drop(self.keys.remove(&key)),
            _ => {}
        }
    }

    fn add(&mut self, key: u64) {
        if self.hashes.contains(&key) {
            self.keys.insert(key, [None; 2]);
        }
        if self.keys.len() > self.keys_max
            && let Some((highest, _)) = self.keys.pop_last()
        {
            self.hashes = *self.hashes.start()..=highest - 1;
        }
    }

    /// An empty set for the keys that this one had to leave out.
    pub(crate) fn remainder(&self) -> Option<Self> {
        Some(Self {
            hashes: self.hashes.end().checked_add(1)?..=u64::MAX,
            ..Self::new(self.keys_max)
        })
    }

    /// Reads the committed records of both sides, and returns the first difference in `range`, or
    /// else the number of keys that cannot be compared. The target may have removed the tombstones
    /// that it has got since the offset `expired_from`.
    pub(crate) fn compare(
        mut self,
        admins: &mut [Admin; 2],
        key: &Key,
        (mut range, expired_from): (Range<i64>, Option<i64>),
    ) -> Result<Verdict> {
        if self.keys.is_empty() {
            return Ok(Ok(0));
        }
        let cut = expired_from.unwrap_or(i64::MAX);
        // The offsets of each side after the cut-over that have no record.
        let mut gaps = [0; 2];
        let offset = |admin: &mut Admin, end| {
            let offsets = admin.partition_ends(&[key.clone()].into(), end);
            offsets.map(|it| it.get(key).copied().unwrap_or(0))
        };
        for (side, admin) in admins.iter_mut().enumerate() {
            range.start = range.start.max(offset(admin, End::Start)?);
            let mut from = range.start;
            for _ in 0..ROUNDS {
                let (end, level) =
                    (offset(admin, End::Stable)?.max(from), IsolationLevel::ReadCommitted);
                admin.read_records((&key.0, key.1), from..end, level, |_, record| {
                    gaps[side] -= i64::from(record.offset >= cut);
                    if let Some(last) = record.key.and_then(|it| self.keys.get_mut(&key_hash(it))) {
                        last[side] = Some((record.offset, record.value.is_some()));
                    }
                    Ok(())
                })?;
                from = end;
            }
            range.end = range.end.min(from);
            gaps[side] += from.saturating_sub(cut.max(range.start)).max(0);
        }
        let keys = Vec::from_iter(self.keys.into_values());
        Ok(judge(&keys, &range, usize::try_from(gaps[1]).unwrap_or(0)))
    }
}

/// An expired tombstone leaves no record of its key, and one of the target's `gaps`.
fn judge(keys: &[[Last; 2]], range: &Range<i64>, gaps: usize) -> Verdict {
    let different =
        || keys.iter().filter_map(|it| Some((difference(*it, range)?, it[1].is_none())));
    let vanished = different().filter(|it| it.1).count();
    match different().filter(|it| !it.1 || vanished > gaps).min() {
        Some(((offset, side), _)) => {
            Err(format!("the record at offset {offset} is its key's last value only on the {side}"))
        }
        None => Ok(vanished),
    }
}

fn difference(last: [Last; 2], range: &Range<i64>) -> Option<(i64, &'static str)> {
    // A record after the range lets its side remove the key's records within it.
    if last.iter().flatten().any(|(offset, _)| *offset >= range.end) {
        return None;
    }
    let [source, target] =
        last.map(|it| it.filter(|it| it.1 && it.0 >= range.start).map(|it| it.0));
    let side = if source > target { "source" } else { "target" };
    source.max(target).filter(|_| source != target).map(|offset| (offset, side))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn passes_with_little_memory_cover_each_key_once() {
        let mut keys =
            Vec::from_iter((0..100_u64).map(|it| it.wrapping_mul(0x9E37_79B9_7F4A_7C15)));
        keys.push(u64::MAX);
        let (mut next, mut covered) = (Some(Suspects::new(7)), Vec::<u64>::new());
        while let Some(mut suspects) = next {
            for key in &keys {
                suspects.add(*key);
                assert!(suspects.keys.len() <= 7);
            }
            covered.extend(suspects.keys.keys());
            next = suspects.remainder();
        }
        keys.sort_unstable();
        assert_eq!(covered, keys);
    }

    #[test]
    fn only_a_last_value_within_the_range_must_be_on_both_sides() {
        let (value, tombstone) = (|at| Some((at, true)), |at| Some((at, false)));
        for (last, expected) in [
            ([value(12), value(12)], None),
            ([None, tombstone(12)], None),
            ([value(20), value(12)], None),
            ([value(9), None], None),
            ([None, value(12)], Some((12, "target"))),
            ([tombstone(13), value(12)], Some((12, "target"))),
            ([value(13), value(12)], Some((13, "source"))),
        ] {
            assert_eq!(difference(last, &(10..20)), expected, "{last:?}");
        }
    }
}
