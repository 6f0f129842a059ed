//! A copy-on-write map keyed by producer ID. Clones share buckets until one of them changes a
//! bucket.
//!
//! Invariant: a bucket holds at most [`COW_MAP_BUCKET_ENTRIES`] entries on average. A clone costs
//! one pointer per bucket, and the first change after it copies one bucket. A bucket is a sorted
//! array, which wastes far less memory than a hash table. Removing entries frees their memory.

use std::{
    cell::Cell,
    hash::{BuildHasher, RandomState},
    ops::Range,
    sync::{Arc, LazyLock},
};

use crate::{limits::COW_MAP_BUCKET_ENTRIES, types::ProducerId};

/// The most entries by which a full bucket grows.
const GROWTH: usize = 4;

/// Keeps a client from choosing IDs that all fall into one bucket.
#[expect(clippy::disallowed_methods, reason = "as in a HashMap, it only decides the order")]
static HASH_KEY: LazyLock<u64> = LazyLock::new(|| RandomState::new().hash_one(0));

/// The IDs are apart from the values, so that a search reads few cache lines.
#[derive(Clone, Debug)]
struct Bucket<V> {
    ids: Vec<ProducerId>,
    values: Vec<V>,
}

impl<V> Bucket<V> {
    fn new() -> Self {
        Self { ids: Vec::new(), values: Vec::new() }
    }

    /// Where `id` is or belongs. A busy node rarely has a bucket in the CPU's cache, and the loads
    /// of a scan overlap, whereas each step of a binary search waits for the one before.
    fn place(&self, id: ProducerId) -> usize {
        self.ids.iter().filter(|other| **other < id).count()
    }

    fn insert(&mut self, at: usize, id: ProducerId, value: V) {
        assert_eq!(self.ids.len(), self.values.len(), "each ID has a value");
        if self.values.len() == self.values.capacity() {
            let more = self.values.len().clamp(1, GROWTH);
            self.ids.reserve_exact(more);
            self.values.reserve_exact(more);
        }
        self.ids.insert(at, id);
        self.values.insert(at, value);
    }

    /// Moves the entries that `goes` selects into a new bucket.
    fn split_off(&mut self, mut goes: impl FnMut(ProducerId, &V) -> bool) -> Self {
        let (all, mut gone) = (std::mem::replace(self, Self::new()), Self::new());
        for (id, value) in all.ids.into_iter().zip(all.values) {
            let bucket = if goes(id, &value) { &mut gone } else { &mut *self };
            bucket.insert(bucket.ids.len(), id, value);
        }
        gone
    }
}

/// The map.
#[derive(Clone, Debug)]
pub(crate) struct CowMap<V> {
    /// They are split and merged one at a time (linear hashing), so no insert moves all entries.
    buckets: Vec<Arc<Bucket<V>>>,
    len: usize,
    /// The ID that was found last, with its bucket and its place then. An append uses its producer
    /// several times, and searches once.
    found: Cell<Option<(ProducerId, usize, usize)>>,
}

impl<V> Default for CowMap<V> {
    fn default() -> Self {
        Self { buckets: Vec::new(), len: 0, found: Cell::new(None) }
    }
}

/// The index of the bucket for `id`, out of `buckets`.
fn bucket_of(id: ProducerId, buckets: usize) -> usize {
    const ODD: u64 = 0x9E37_79B9_7F4A_7C15;
    let product = (id.0.cast_unsigned() ^ *HASH_KEY).wrapping_mul(ODD);
    let mixed = (product ^ (product >> 32)).wrapping_mul(ODD) >> 32;
    let at = usize::try_from(mixed).expect("32 bits") & (buckets.next_power_of_two() - 1);
    if at < buckets { at } else { parent_of(at) }
}

/// The bucket from which the one at this index is split off.
fn parent_of(at: usize) -> usize {
    assert!(at > 0, "the first bucket is never merged into another");
    at - (1 << at.ilog2())
}

impl<V: Clone> CowMap<V> {
    /// The bucket of `id`, and its place there.
    fn find(&self, id: ProducerId) -> Option<(usize, usize)> {
        let is_at = |bucket: usize, at: usize| {
            self.buckets.get(bucket).is_some_and(|it| it.ids.get(at) == Some(&id))
        };
        if let Some((last, bucket, at)) = self.found.get()
            && last == id
            && is_at(bucket, at)
        {
            return Some((bucket, at));
        }
        let bucket = (!self.buckets.is_empty()).then(|| bucket_of(id, self.buckets.len()))?;
        let at = Some(self.buckets[bucket].place(id)).filter(|at| is_at(bucket, *at))?;
        self.found.set(Some((id, bucket, at)));
        Some((bucket, at))
    }

    /// The entry of `id`.
    pub(crate) fn get(&self, id: ProducerId) -> Option<&V> {
        self.find(id).map(|(bucket, at)| &self.buckets[bucket].values[at])
    }

    /// The entry of `id`, made by `make` if there is none.
    pub(crate) fn entry(&mut self, id: ProducerId, make: impl FnOnce() -> V) -> &mut V {
        if let Some((bucket, at)) = self.find(id) {
            return &mut Arc::make_mut(&mut self.buckets[bucket]).values[at];
        }
        if self.len >= self.buckets.len() * COW_MAP_BUCKET_ENTRIES {
            self.grow();
        }
        let at = bucket_of(id, self.buckets.len());
        let bucket = Arc::make_mut(&mut self.buckets[at]);
        let at = bucket.place(id);
        bucket.insert(at, id, make());
        self.len += 1;
        &mut bucket.values[at]
    }

    /// Puts an entry in, in place of one that is there.
    pub(crate) fn insert(&mut self, id: ProducerId, value: V) {
        let entry = self.entry(id, || value.clone());
        *entry = value;
    }

    /// Takes the entry of `id` out, if there is one.
    pub(crate) fn remove(&mut self, id: ProducerId) {
        if let Some((bucket, at)) = self.find(id) {
            let bucket = Arc::make_mut(&mut self.buckets[bucket]);
            bucket.ids.remove(at);
            bucket.values.remove(at);
            bucket.ids.shrink_to_fit();
            bucket.values.shrink_to_fit();
            self.len -= 1;
            self.shrink();
        }
    }

    /// Removes the entries of these `buckets` for which `keeps` is false.
    pub(crate) fn retain(
        &mut self,
        buckets: Range<usize>,
        mut keeps: impl FnMut(ProducerId, &V) -> bool,
    ) {
        for bucket in self.buckets.iter_mut().take(buckets.end).skip(buckets.start) {
            if !bucket.ids.iter().zip(&bucket.values).all(|(id, value)| keeps(*id, value)) {
                self.len -=
                    Arc::make_mut(bucket).split_off(|id, value| !keeps(id, value)).ids.len();
            }
        }
        self.shrink();
    }

    pub(crate) fn buckets(&self) -> usize {
        self.buckets.len()
    }

    /// Number of entries.
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// All entries, in no order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (ProducerId, &V)> {
        self.buckets.iter().flat_map(|bucket| bucket.ids.iter().copied().zip(&bucket.values))
    }

    /// Reduces the number of buckets if a quarter of them would do.
    fn shrink(&mut self) {
        while self.buckets.len() > 1
            && 4 * self.len <= self.buckets.len() * COW_MAP_BUCKET_ENTRIES
            && let Some(last) = self.buckets.pop()
        {
            let parent = parent_of(self.buckets.len());
            let parent = Arc::make_mut(&mut self.buckets[parent]);
            for (id, value) in last.ids.iter().zip(&last.values) {
                parent.insert(parent.ids.partition_point(|it| it < id), *id, value.clone());
            }
        }
    }

    /// Adds one bucket.
    fn grow(&mut self) {
        let (at, mut new) = (self.buckets.len(), Bucket::new());
        if at > 0 {
            let parent = Arc::make_mut(&mut self.buckets[parent_of(at)]);
            new = parent.split_off(|id, _| bucket_of(id, at + 1) == at);
        }
        self.buckets.push(Arc::new(new));
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    impl<V> CowMap<V> {
        pub(crate) fn allocated_bytes(&self) -> usize {
            let entries =
                |it: &Bucket<V>| it.ids.capacity() * 8 + it.values.capacity() * size_of::<V>();
            self.buckets.iter().map(|it| 128 + entries(it)).sum()
        }
    }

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
        map.retain(0..usize::MAX, |_, value| value % 2 == 0);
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
        let capacity = CowMap::allocated_bytes;
        for by_one in [false, true] {
            let mut map = filled(100_000);
            let full = capacity(&map);
            if by_one {
                (1_000..100_000).for_each(|n| map.remove(ProducerId(n)));
            } else {
                map.retain(0..usize::MAX, |_, value| *value < 1_000);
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
        let longest = copy.buckets.iter().map(|bucket| bucket.ids.len()).max();
        assert!(
            longest <= Some(4 * COW_MAP_BUCKET_ENTRIES),
            "ids in a row are spread: {longest:?}"
        );
        map.retain(0..usize::MAX, |_, value| *value != 5);
        assert_eq!((copy.len(), map.len()), (100_000, 99_999));
    }
}
