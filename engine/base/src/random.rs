//! Numbers that a seed repeats on every machine, for benchmarks, simulators and tests.
//!
//! Stored results and the tests of planted bugs name seeds, so no sequence may change. The numbers
//! are not for secrets.

use rand_xoshiro::{
    SplitMix64,
    rand_core::{Rng, SeedableRng},
};

/// A seeded sequence of numbers.
#[derive(Clone, Debug)]
pub struct Random(SplitMix64);

impl Random {
    /// The sequence of `seed`. Any number will do, and near ones have nothing in common.
    #[inline]
    #[must_use]
    pub fn new(seed: u64) -> Self {
        Self(SplitMix64::seed_from_u64(seed))
    }

    /// 64 random bits.
    #[inline]
    pub fn bits(&mut self) -> u64 {
        self.0.next_u64()
    }

    /// A number below `bound`, 0 when there is none.
    #[inline]
    pub fn below(&mut self, bound: usize) -> usize {
        let bound = bound.max(1) as u64;
        usize::try_from(self.bits() % bound).unwrap_or(0)
    }

    /// A number from `low` to `high`, which are both possible.
    pub fn between(&mut self, low: u64, high: u64) -> u64 {
        low + self.bits() % (high - low + 1)
    }

    /// A number above 0 and up to 1, evenly spread.
    #[inline]
    pub fn share(&mut self) -> f64 {
        const STEPS: f64 = 9_007_199_254_740_992.0;
        ((self.bits() >> 11) + 1) as f64 / STEPS
    }

    /// A random byte.
    pub fn byte(&mut self) -> u8 {
        let [byte, ..] = self.bits().to_le_bytes();
        byte
    }

    /// Fewer than `bound` random bytes.
    pub fn bytes(&mut self, bound: usize) -> Vec<u8> {
        (0..self.below(bound)).map(|_| self.byte()).collect()
    }

    /// Exactly `length` random bytes.
    pub fn noise(&mut self, length: usize) -> Vec<u8> {
        let mut bytes = vec![0; length.next_multiple_of(8)];
        self.0.fill_bytes(&mut bytes);
        bytes.truncate(length);
        bytes
    }

    /// Puts the items in a random order.
    pub fn shuffle<T>(&mut self, items: &mut [T]) {
        for last in (1..items.len()).rev() {
            items.swap(last, self.below(last + 1));
        }
    }

    /// One of `choices`, of which there is one at least.
    pub fn choose<'a, T>(&mut self, choices: &'a [T]) -> &'a T {
        &choices[self.below(choices.len())]
    }

    /// A copy of one of `choices`, of which there is one at least.
    pub fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        *self.choose(choices)
    }

    /// True `percent` times in a hundred.
    pub fn chance(&mut self, percent: usize) -> bool {
        self.below(100) < percent
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn seeds_give_the_sequences_of_every_release() {
        for (seed, first, thousandth) in [
            (0, 0xe220_a839_7b1d_cdaf, 0x14e0_abb2_bfcf_7c3e),
            (7, 0x63cb_e1e4_5932_0dd7, 0x9793_fb91_046f_ffee),
            (u64::MAX, 0xe4d9_7177_1b65_2c20, 0x82bd_3850_46d3_3fbf),
        ] {
            let mut random = Random::new(seed);
            let all: Vec<_> = (0..1_000).map(|_| random.bits()).collect();
            assert_eq!((all[0], all[999]), (first, thousandth), "seed {seed}");
        }
        let mut random = Random::new(7);
        assert_eq!(random.noise(10), [215, 13, 50, 89, 228, 225, 203, 99, 28, 102]);
        assert_eq!(random.bits(), 0xe698_4080_bab1_2a02);
    }

    #[test]
    fn shares_are_even() {
        let mut random = Random::new(7);
        let shares: Vec<_> = (0..1_000).map(|_| random.share()).collect();
        let mean = shares.iter().sum::<f64>() / 1_000.0;
        assert!((0.45..0.55).contains(&mean), "{mean}");
        assert!(shares.iter().all(|share| *share > 0.0 && *share <= 1.0));
    }
}
