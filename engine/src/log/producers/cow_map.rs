//! A copy-on-write map keyed by producer ID. Clones share buckets until one of them changes a
//! bucket.
//!
//! Invariant: a bucket holds at most [`COW_MAP_BUCKET_ENTRIES`] entries on average. A clone costs
//! one pointer per bucket, and the first change after it copies one bucket. A client that picks IDs
//! from a single bucket makes only that bucket expensive. Removing entries frees their memory.

use std::{collections::HashMap, sync::Arc};

use crate::{limits::COW_MAP_BUCKET_ENTRIES, types::ProducerId};

type Bucket<V> = HashMap<ProducerId, V>;

/// The map.
#[derive(Clone, Debug)]
pub(crate) struct CowMap<V> {
    /// They are split and merged one at a time (linear hashing), so no insert moves all entries.
    buckets: Vec<Arc<Bucket<V>>>,
    len: usize,
}

impl<V> Default for CowMap<V> {
    fn default() -> Self {
        Self { buckets: Vec::new(), len: 0 }
    }
}

/// The index of the bucket for `id`, out of `buckets`.
fn bucket_of(id: ProducerId, buckets: usize) -> usize {
    // Ids are given out in a row; the upper half of the product depends on all of their bits.
    let mixed = id.0.cast_unsigned().wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32;
    let at = usize::try_from(mixed).expect("32 bits") & (buckets.next_power_of_two() - 1);
    if at < buckets { at } else { parent_of(at) }
}

/// The bucket from which the one at this index is split off.
fn parent_of(at: usize) -> usize {
    assert!(at > 0, "the first bucket is never merged into another");
    at - (1 << at.ilog2())
}

/// Frees a bucket's excess capacity, with slack so that not every change reallocates.
fn tighten<V>(bucket: &mut Bucket<V>) {
    bucket.shrink_to(bucket.len() + bucket.len() / 2);
}

impl<V: Clone> CowMap<V> {
    /// The entry of `id`.
    pub(crate) fn get(&self, id: ProducerId) -> Option<&V> {
        if self.buckets.is_empty() {
            return None;
        }
        self.buckets[bucket_of(id, self.buckets.len())].get(&id)
    }

    /// The entry of `id`, made by `make` if there is none.
    pub(crate) fn entry(&mut self, id: ProducerId, make: impl FnOnce() -> V) -> &mut V {
        if self.len >= self.buckets.len() * COW_MAP_BUCKET_ENTRIES {
            self.grow();
        }
        let at = bucket_of(id, self.buckets.len());
        Arc::make_mut(&mut self.buckets[at]).entry(id).or_insert_with(|| {
            self.len += 1;
            make()
        })
    }

    /// Puts an entry in, in place of one that is there.
    pub(crate) fn insert(&mut self, id: ProducerId, value: V) {
        if self.len >= self.buckets.len() * COW_MAP_BUCKET_ENTRIES {
            self.grow();
        }
        let at = bucket_of(id, self.buckets.len());
        let replaced = Arc::make_mut(&mut self.buckets[at]).insert(id, value);
        self.len += usize::from(replaced.is_none());
    }

    /// Takes the entry of `id` out, if there is one.
    pub(crate) fn remove(&mut self, id: ProducerId) {
        if self.get(id).is_some() {
            let at = bucket_of(id, self.buckets.len());
            let bucket = Arc::make_mut(&mut self.buckets[at]);
            bucket.remove(&id);
            tighten(bucket);
            self.len -= 1;
            self.shrink();
        }
    }

    /// Takes out all that `keeps` is false for.
    pub(crate) fn retain(&mut self, keeps: impl Fn(&V) -> bool) {
        for bucket in &mut self.buckets {
            if !bucket.values().all(&keeps) {
                let bucket = Arc::make_mut(bucket);
                bucket.retain(|_, value| keeps(value));
                tighten(bucket);
            }
        }
        self.len = self.buckets.iter().map(|bucket| bucket.len()).sum();
        self.shrink();
    }

    /// Number of entries.
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// All entries, in no order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (ProducerId, &V)> {
        self.buckets.iter().flat_map(|bucket| bucket.iter()).map(|(id, value)| (*id, value))
    }

    /// Reduces the number of buckets if a quarter of them would do.
    fn shrink(&mut self) {
        while self.buckets.len() > 1
            && 4 * self.len <= self.buckets.len() * COW_MAP_BUCKET_ENTRIES
            && let Some(last) = self.buckets.pop()
        {
            let parent = parent_of(self.buckets.len());
            Arc::make_mut(&mut self.buckets[parent]).extend(Arc::unwrap_or_clone(last));
        }
    }

    /// Adds one bucket.
    fn grow(&mut self) {
        let (at, mut new) = (self.buckets.len(), Bucket::new());
        if at > 0 {
            let parent = Arc::make_mut(&mut self.buckets[parent_of(at)]);
            new.extend(parent.extract_if(|id, _| bucket_of(*id, at + 1) == at));
            tighten(parent);
        }
        self.buckets.push(Arc::new(new));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filled(count: i64) -> CowMap<i64> {
        let mut map = CowMap::default();
        (0..count).for_each(|n| map.insert(ProducerId(n), n));
        map
    }

    #[test]
    fn it_is_a_map() {
        let mut map = filled(10_000);
        assert_eq!(map.len(), 10_000);
        assert_eq!(*map.entry(ProducerId(5), || 0), 5);
        *map.entry(ProducerId(20_000), || 1) += 1;
        assert_eq!((map.get(ProducerId(20_000)), map.len()), (Some(&2), 10_001));
        map.remove(ProducerId(20_000));
        map.remove(ProducerId(20_000));
        map.retain(|value| value % 2 == 0);
        assert_eq!((map.len(), map.get(ProducerId(7))), (5_000, None));
        let mut left: Vec<_> = map.iter().map(|(id, value)| (id.0, *value)).collect();
        left.sort_unstable();
        assert!(left.iter().copied().eq((0..10_000).step_by(2).map(|n| (n, n))));
        assert_eq!(CowMap::<i64>::default().get(ProducerId(0)), None);
    }

    #[test]
    fn no_insert_touches_more_than_three_buckets() {
        let mut map = CowMap::default();
        for n in 0..5_000 {
            let _shares_all_buckets = map.clone();
            map.insert(ProducerId(n), n);
            assert!(map.buckets.iter().filter(|it| Arc::strong_count(it) == 1).count() <= 3);
        }
        assert!((0..5_000).all(|n| map.get(ProducerId(n)) == Some(&n)));
    }

    #[test]
    fn what_goes_gives_its_memory_back() {
        let capacity = |map: &CowMap<i64>| -> usize {
            map.buckets.iter().map(|bucket| bucket.capacity() + 1).sum()
        };
        for by_one in [false, true] {
            let mut map = filled(100_000);
            let full = capacity(&map);
            if by_one {
                (1_000..100_000).for_each(|n| map.remove(ProducerId(n)));
            } else {
                map.retain(|value| *value < 1_000);
            }
            assert_eq!((map.len(), map.get(ProducerId(999))), (1_000, Some(&999)));
            assert!(capacity(&map) <= full / 30, "{} of {full}", capacity(&map));
        }
    }

    /// At each roll of a segment a log with many producers wrote out all of them, on its shard.
    #[test]
    fn a_copy_copies_no_entry_and_a_change_one_share() {
        let mut map = filled(100_000);
        let copy = map.clone();
        *map.entry(ProducerId(77), || 0) = -1;
        assert_eq!((map.get(ProducerId(77)), copy.get(ProducerId(77))), (Some(&-1), Some(&77)));
        let pairs = map.buckets.iter().zip(&copy.buckets);
        let apart: Vec<_> = pairs.filter(|(ours, theirs)| !Arc::ptr_eq(ours, theirs)).collect();
        assert_eq!(apart.len(), 1);
        let longest = copy.buckets.iter().map(|bucket| bucket.len()).max();
        assert!(
            longest <= Some(4 * COW_MAP_BUCKET_ENTRIES),
            "ids in a row are spread: {longest:?}"
        );
        map.retain(|value| *value != 5);
        assert_eq!((copy.len(), map.len()), (100_000, 99_999));
    }
}
