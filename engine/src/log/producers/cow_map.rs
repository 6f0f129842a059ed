//! A map by producer id whose copies cost little: copies have its shares in common until one of
//! them changes a share.
//!
//! Knows nothing of producers. Invariant: shares hold at most [`SHARE_ENTRIES`] entries on average,
//! so that a copy costs a pointer for so many, and the first change of a share behind it a copy of
//! so many. Who chooses all ids so that they fall into one share pays for it with each change. What
//! goes gives its memory back.

use std::{collections::HashMap, sync::Arc};

use crate::{limits::SHARE_ENTRIES, types::ProducerId};

type Share<V> = HashMap<ProducerId, V>;

/// The map.
#[derive(Clone, Debug)]
pub(crate) struct Shares<V> {
    /// A power of two of them, or none.
    shares: Vec<Arc<Share<V>>>,
    len: usize,
}

impl<V> Default for Shares<V> {
    fn default() -> Self {
        Self { shares: Vec::new(), len: 0 }
    }
}

/// Which of `shares` (a power of two) has the entry of `id`.
fn place(id: ProducerId, shares: usize) -> usize {
    assert!(shares.is_power_of_two(), "shares double");
    // Ids are given out in a row; the upper half of the product depends on all of their bits.
    let mixed = id.0.cast_unsigned().wrapping_mul(0x9E37_79B9_7F4A_7C15) >> 32;
    usize::try_from(mixed).expect("32 bits") & (shares - 1)
}

/// Gives back what a share has too much of, and not at each change.
fn tighten<V>(share: &mut Share<V>) {
    share.shrink_to(share.len() + share.len() / 2);
}

impl<V: Clone> Shares<V> {
    /// The entry of `id`.
    pub(crate) fn get(&self, id: ProducerId) -> Option<&V> {
        if self.shares.is_empty() {
            return None;
        }
        self.shares[place(id, self.shares.len())].get(&id)
    }

    /// The entry of `id`, made by `make` if there is none.
    pub(crate) fn entry(&mut self, id: ProducerId, make: impl FnOnce() -> V) -> &mut V {
        if self.get(id).is_none() {
            self.insert(id, make());
        }
        let at = place(id, self.shares.len());
        Arc::make_mut(&mut self.shares[at]).get_mut(&id).expect("it is there by now")
    }

    /// Puts an entry in, in place of one that is there.
    pub(crate) fn insert(&mut self, id: ProducerId, value: V) {
        if self.len >= self.shares.len() * SHARE_ENTRIES {
            self.spread((self.shares.len() * 2).max(1));
        }
        let at = place(id, self.shares.len());
        let replaced = Arc::make_mut(&mut self.shares[at]).insert(id, value);
        self.len += usize::from(replaced.is_none());
    }

    /// Takes the entry of `id` out, if there is one.
    pub(crate) fn remove(&mut self, id: ProducerId) {
        if self.get(id).is_some() {
            let at = place(id, self.shares.len());
            let share = Arc::make_mut(&mut self.shares[at]);
            share.remove(&id);
            tighten(share);
            self.len -= 1;
            self.shrink();
        }
    }

    /// Takes out all that `keeps` is false for.
    pub(crate) fn retain(&mut self, keeps: impl Fn(&V) -> bool) {
        for share in &mut self.shares {
            if !share.values().all(&keeps) {
                let share = Arc::make_mut(share);
                share.retain(|_, value| keeps(value));
                tighten(share);
            }
        }
        self.len = self.shares.iter().map(|share| share.len()).sum();
        self.shrink();
    }

    /// Number of entries.
    pub(crate) fn len(&self) -> usize {
        self.len
    }

    /// All entries, in no order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (ProducerId, &V)> {
        self.shares.iter().flat_map(|share| share.iter()).map(|(id, value)| (*id, value))
    }

    /// Takes fewer shares where a quarter would do: they double again only once there are twice as
    /// many entries.
    fn shrink(&mut self) {
        let enough = self.len.div_ceil(SHARE_ENTRIES).next_power_of_two();
        if enough * 4 <= self.shares.len() {
            self.spread(enough);
        }
    }

    /// Spreads the entries over `count` shares.
    fn spread(&mut self, count: usize) {
        let mut shares: Vec<Share<V>> = (0..count).map(|_| Share::new()).collect();
        for share in std::mem::take(&mut self.shares) {
            for (id, value) in Arc::unwrap_or_clone(share) {
                shares[place(id, count)].insert(id, value);
            }
        }
        self.shares = shares.into_iter().map(Arc::new).collect();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn filled(count: i64) -> Shares<i64> {
        let mut shares = Shares::default();
        (0..count).for_each(|n| shares.insert(ProducerId(n), n));
        shares
    }

    #[test]
    fn it_is_a_map() {
        let mut shares = filled(10_000);
        assert_eq!(shares.len(), 10_000);
        assert_eq!(*shares.entry(ProducerId(5), || 0), 5);
        *shares.entry(ProducerId(20_000), || 1) += 1;
        assert_eq!((shares.get(ProducerId(20_000)), shares.len()), (Some(&2), 10_001));
        shares.remove(ProducerId(20_000));
        shares.remove(ProducerId(20_000));
        shares.retain(|value| value % 2 == 0);
        assert_eq!((shares.len(), shares.get(ProducerId(7))), (5_000, None));
        let mut left: Vec<_> = shares.iter().map(|(id, value)| (id.0, *value)).collect();
        left.sort_unstable();
        assert!(left.iter().copied().eq((0..10_000).step_by(2).map(|n| (n, n))));
        assert_eq!(Shares::<i64>::default().get(ProducerId(0)), None);
    }

    #[test]
    fn what_goes_gives_its_memory_back() {
        let room = |shares: &Shares<i64>| -> usize {
            shares.shares.iter().map(|share| share.capacity() + 1).sum()
        };
        for by_one in [false, true] {
            let mut shares = filled(100_000);
            let full = room(&shares);
            if by_one {
                (1_000..100_000).for_each(|n| shares.remove(ProducerId(n)));
            } else {
                shares.retain(|value| *value < 1_000);
            }
            assert_eq!((shares.len(), shares.get(ProducerId(999))), (1_000, Some(&999)));
            assert!(room(&shares) <= full / 30, "{} of {full}", room(&shares));
        }
    }

    /// At each roll of a segment a log with many producers wrote out all of them, on its shard.
    #[test]
    fn a_copy_copies_no_entry_and_a_change_one_share() {
        let mut shares = filled(100_000);
        let copy = shares.clone();
        *shares.entry(ProducerId(77), || 0) = -1;
        assert_eq!((shares.get(ProducerId(77)), copy.get(ProducerId(77))), (Some(&-1), Some(&77)));
        let pairs = shares.shares.iter().zip(&copy.shares);
        let apart: Vec<_> = pairs.filter(|(ours, theirs)| !Arc::ptr_eq(ours, theirs)).collect();
        assert_eq!(apart.len(), 1);
        let longest = copy.shares.iter().map(|share| share.len()).max();
        assert!(longest <= Some(4 * SHARE_ENTRIES), "ids in a row are spread: {longest:?}");
        shares.retain(|value| *value != 5);
        assert_eq!((copy.len(), shares.len()), (100_000, 99_999));
    }
}
