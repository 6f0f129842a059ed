//! The offset map: the last offset of each key, in a fixed amount of memory.
//!
//! A key is stored as its 128-bit SipHash under a secret of the pass. Among 2^32 keys the chance of
//! a collision is 2^-65, and a client cannot search for one. An entry takes 24 bytes in an
//! open-addressing table that never grows. Its pages become resident only when they are written.
//!
//! A large table is in no cache of the CPU. Keys are therefore looked up in runs, whose reads of
//! memory overlap.

use std::hint::black_box;

use siphasher::sip128::SipHasher13;

use crate::{
    batch::{RUN_RECORDS, Record},
    log::format::in_memory,
    types::Offset,
};

/// Bytes of an entry: the hash, and the offset plus one; 0 there is a free place.
const SLOT_BYTES: u64 = 24;

/// What stands for a key.
pub(super) type KeyHash = [u64; 2];

/// The last offset of each key of a part of a log. The default value is only a placeholder.
#[derive(Default)]
pub(super) struct OffsetMap {
    slots: Vec<[u64; 3]>,
    len: usize,
    most: usize,
    hasher: SipHasher13,
}

impl OffsetMap {
    /// An empty map for at most `records` keys, or fewer where `budget_bytes` does not reach that
    /// far: of its places, a share of `load_factor` at most is taken. Holds one key at least.
    pub(super) fn new(records: u64, budget_bytes: u64, load_factor: f64, secret: [u64; 2]) -> Self {
        let percent = load_percent(load_factor);
        let wanted = records.saturating_mul(100).div_ceil(percent).saturating_add(1);
        let places = wanted.min(budget_bytes / SLOT_BYTES).max(2);
        let most = (places * percent / 100).clamp(1, places - 1);
        Self {
            slots: vec![[0; 3]; in_memory(places)],
            len: 0,
            most: in_memory(most),
            hasher: SipHasher13::new_with_keys(secret[0], secret[1]),
        }
    }

    /// The hashes of the keys of a run. It also brings their places into the CPU's cache.
    pub(super) fn prepare(&self, run: &[Record<'_>]) -> [Option<KeyHash>; RUN_RECORDS] {
        assert!(run.len() <= RUN_RECORDS, "each record gets its hash");
        let hashes: [Option<KeyHash>; RUN_RECORDS] =
            std::array::from_fn(|at| Some(self.hash(run.get(at)?.key?)));
        // No branch depends on these reads, so the CPU starts each without waiting for the last.
        let places = hashes.iter().flatten().map(|hash| &self.slots[self.home(*hash)]);
        black_box(places.fold(0, |sum, [first, _, last]| sum ^ first ^ last));
        hashes
    }

    /// Takes note of a record; `false`, and nothing has changed, when its key is new and there is
    /// no place for it. Offsets come in ascending order.
    pub(super) fn put(&mut self, hash: KeyHash, offset: Offset) -> bool {
        let at = self.find(hash);
        let entry = offset.0.cast_unsigned() + 1;
        if self.slots[at][2] != 0 {
            assert!(self.slots[at][2] < entry, "records are learned in their order");
            self.slots[at][2] = entry;
            return true;
        }
        if self.len == self.most {
            return false;
        }
        self.slots[at] = [hash[0], hash[1], entry];
        self.len += 1;
        assert!(self.len < self.slots.len(), "a search ends at a free place");
        true
    }

    /// The last offset of a key; `None` for one not noted.
    pub(super) fn get(&self, hash: KeyHash) -> Option<Offset> {
        let entry = self.slots[self.find(hash)][2];
        (entry != 0).then(|| Offset((entry - 1).cast_signed()))
    }

    /// Keys noted.
    #[cfg(test)]
    pub(super) fn len(&self) -> usize {
        self.len
    }

    pub(super) fn hash(&self, key: &[u8]) -> KeyHash {
        let hash = self.hasher.hash(key);
        [hash.h1, hash.h2]
    }

    /// Index of the place at which the search for `hash` begins.
    fn home(&self, hash: KeyHash) -> usize {
        let home = (u128::from(hash[0]) * self.slots.len() as u128) >> 64;
        usize::try_from(home).expect("below the number of places")
    }

    /// Index of the place that has `hash`, or of the free one where it belongs.
    fn find(&self, hash: KeyHash) -> usize {
        let places = self.slots.len();
        let mut at = self.home(hash);
        loop {
            let [low, high, entry] = self.slots[at];
            if entry == 0 || [low, high] == hash {
                return at;
            }
            at = if at + 1 == places { 0 } else { at + 1 };
        }
    }
}

/// A share as whole percents, within what leaves a search short and the table of use.
fn load_percent(load_factor: f64) -> u64 {
    (10..95).take_while(|percent| *percent as f64 <= load_factor * 100.0).last().unwrap_or(10)
}

#[cfg(test)]
mod tests {
    use std::collections::HashMap;

    use super::*;
    use crate::io::fake::Random;

    #[test]
    fn it_is_a_map_that_fills_up() {
        let mut random = Random::new(3);
        for (records, budget_bytes, load_factor) in
            [(1, 0, 0.9), (100, 1 << 20, 0.9), (1 << 40, 24 << 10, 0.9), (5_000, 60_000, 0.5)]
        {
            let mut map = OffsetMap::new(records, budget_bytes, load_factor, [1, 2]);
            let held = map.slots.len() as u64 * SLOT_BYTES;
            assert!(held <= budget_bytes.max(48), "{held} of {budget_bytes}");
            let mut expected = HashMap::new();
            for offset in 0..20_000 {
                let key = random.below(8_000).to_string();
                let known = expected.contains_key(&key);
                let taken = map.put(map.hash(key.as_bytes()), Offset(offset));
                assert_eq!(taken, known || expected.len() < map.most);
                if taken {
                    expected.insert(key, Offset(offset));
                }
            }
            assert_eq!(map.len(), expected.len());
            for key in (0..8_000).map(|key| key.to_string()) {
                assert_eq!(map.get(map.hash(key.as_bytes())), expected.get(&key).copied());
            }
        }
    }

    #[test]
    fn what_it_is_sized_for_fits() {
        for records in [1, 2, 7, 1_000, 65_537] {
            for load_factor in [-1.0, 0.05, 0.3, 0.9, 1.0, f64::MAX] {
                let mut map = OffsetMap::new(records, u64::MAX, load_factor, [5, 6]);
                let keys = (0..records).map(|n| n.to_be_bytes());
                let offsets = (0..).map(Offset);
                assert!(keys.zip(offsets).all(|(key, offset)| map.put(map.hash(&key), offset)));
                assert_eq!(map.get(map.hash(b"")), None);
            }
        }
    }

    #[test]
    fn passes_with_other_secrets_have_other_hashes() {
        let hashes = [[1, 2], [1, 3], [2, 2]].map(|secret| {
            let map = OffsetMap::new(1, 0, 0.9, secret);
            map.hash(b"key")
        });
        assert!(hashes[0] != hashes[1] && hashes[1] != hashes[2] && hashes[0] != hashes[2]);
    }
}
