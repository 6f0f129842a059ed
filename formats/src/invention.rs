//! What invented records of all formats are made from.

use std::time::{SystemTime, UNIX_EPOCH};

/// Below this depth, an invented record leaves out all that is optional, so that recursion ends.
const FULL_DEPTH: usize = 6;

/// A record that is still incomplete at this depth, or after so many values, has no end.
const DEPTH_MAX: usize = 100;
const VALUES_MAX: usize = 100_000;

/// After so many values, it leaves out what is optional at any depth.
const FULL_VALUES: usize = 1_000;

/// Random values for one record.
pub(crate) struct Dice<'r> {
    random: &'r mut dyn FnMut() -> u64,
    values: usize,
}

impl<'r> Dice<'r> {
    pub(crate) fn new(random: &'r mut dyn FnMut() -> u64) -> Self {
        Self { random, values: 0 }
    }

    /// Starts the record again.
    pub(crate) fn reset(&mut self) {
        self.values = 0;
    }

    /// Counts a value at `depth`, and returns whether it gets its optional parts.
    pub(crate) fn enter(&mut self, depth: usize) -> crate::Result<bool> {
        self.values += 1;
        if depth > DEPTH_MAX || self.values > VALUES_MAX {
            return Err("the schema's required fields are too many, or never end".to_owned());
        }
        Ok(depth < FULL_DEPTH && self.values < FULL_VALUES)
    }

    /// A number below `count`, or 0.
    pub(crate) fn below(&mut self, count: u64) -> u64 {
        (self.random)() % count.max(1)
    }

    pub(crate) fn pick<'a, T>(&mut self, all: &'a [T]) -> Option<&'a T> {
        all.get(usize::try_from(self.below(all.len() as u64)).ok()?)
    }

    /// From 1 to 1,000, which passes for a count or a price.
    pub(crate) fn small(&mut self) -> u16 {
        u16::try_from(self.below(1_000)).unwrap_or(0) + 1
    }

    /// How many items a list gets.
    pub(crate) fn items(&mut self, is_full: bool) -> u64 {
        if is_full { 1 + self.below(2) } else { 0 }
    }

    pub(crate) fn letters(&mut self, length: usize) -> String {
        (0..length).map(|_| char::from(b'a' + self.below(26).to_le_bytes()[0])).collect()
    }

    pub(crate) fn word(&mut self) -> String {
        self.letters(10)
    }

    pub(crate) fn uuid(&mut self) -> String {
        let bits = u128::from((self.random)()) << 64 | u128::from((self.random)());
        let hex = format!("{bits:032x}");
        format!("{}-{}-4{}-a{}-{}", &hex[..8], &hex[8..12], &hex[13..16], &hex[17..20], &hex[20..])
    }
}

/// The time since 1970.
pub(crate) fn now_ns() -> i64 {
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
    i64::try_from(now.as_nanos()).unwrap_or(i64::MAX)
}
