//! Sorting and collecting that compile to little code, for use off the data path.
//!
//! The standard library compiles a whole stable sort for each call of `sort_by_key`, and for each
//! `collect` into a `BTreeMap`. These functions give the same results, a little more slowly.

use std::{
    cmp::Ordering,
    collections::{BTreeMap, BTreeSet},
};

/// Collects into a B-tree by insertion.
pub trait LeanCollect: Iterator + Sized {
    /// As `collect`: the last value of a key wins.
    fn collect_map<K: Ord, V>(self) -> BTreeMap<K, V>
    where
        Self: Iterator<Item = (K, V)>,
    {
        let mut map = BTreeMap::new();
        for (key, value) in self {
            map.insert(key, value);
        }
        map
    }

    /// As `collect`. It pays only for a type of item that the crate collects nowhere else.
    fn collect_set(self) -> BTreeSet<Self::Item>
    where
        Self::Item: Ord,
    {
        let mut set = BTreeSet::new();
        for item in self {
            set.insert(item);
        }
        set
    }
}

impl<I: Iterator> LeanCollect for I {}

/// Stable sorts that share one compiled sort of indexes.
pub trait LeanSort<T> {
    /// As `sort_by`.
    fn lean_sort_by(&mut self, compare: impl FnMut(&T, &T) -> Ordering);

    /// As `sort_by_key`.
    fn lean_sort_by_key<K: Ord>(&mut self, mut key: impl FnMut(&T) -> K) {
        self.lean_sort_by(|one, other| key(one).cmp(&key(other)));
    }

    /// As `sort`.
    fn lean_sort(&mut self)
    where
        T: Ord,
    {
        self.lean_sort_by(T::cmp);
    }
}

impl<T> LeanSort<T> for [T] {
    fn lean_sort_by(&mut self, mut compare: impl FnMut(&T, &T) -> Ordering) {
        let order = sorted_indexes(self.len(), &mut |one, other| compare(&self[one], &self[other]));
        arrange(order, &mut |one, other| self.swap(one, other));
    }
}

fn sorted_indexes(count: usize, compare: &mut dyn FnMut(usize, usize) -> Ordering) -> Vec<usize> {
    let mut order: Vec<usize> = (0..count).collect();
    order.sort_by(|one, other| compare(*one, *other));
    order
}

/// Moves the item from `order[at]` to each position `at`, one cycle of the permutation at a time.
fn arrange(mut order: Vec<usize>, swap: &mut dyn FnMut(usize, usize)) {
    for start in 0..order.len() {
        let mut at = start;
        loop {
            let from = std::mem::replace(&mut order[at], at);
            if from == start {
                break;
            }
            swap(at, from);
            at = from;
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Every sequence of up to 5 keys below 5, each key with its position.
    fn sequences() -> impl Iterator<Item = Vec<(u32, u32)>> {
        (0..=5).flat_map(|length| {
            let digits =
                move |code: u32| (0..length).map(|at| (code / 5_u32.pow(at) % 5, at)).collect();
            (0..5_u32.pow(length)).map(digits)
        })
    }

    #[test]
    fn the_results_are_those_of_the_standard_library() {
        for pairs in sequences() {
            let (mut lean, mut standard) = (pairs.clone(), pairs.clone());
            lean.lean_sort_by_key(|it| it.0);
            standard.sort_by_key(|it| it.0);
            assert_eq!(lean, standard);
            let keys = pairs.iter().map(|it| it.0);
            assert_eq!(keys.clone().collect_set(), BTreeSet::from_iter(keys));
            assert_eq!(pairs.iter().copied().collect_map(), BTreeMap::from_iter(pairs));
        }
    }
}
