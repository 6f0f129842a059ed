//! Fuzz loops that need no tool but the stable compiler: seeded runs, and damage of the kinds that
//! break decoders. Knows no format.
//!
//! `MILLRACE_FUZZ_RUNS` sets the runs of each loop, `MILLRACE_FUZZ_SEED` the seed of the first.
//! Each run has a generator of its own, so that one number repeats it, and a failure prints that
//! number. Compiled for tests and the feature `fake-io` only.

use std::env;

pub use crate::io::fake::Random;

/// Runs of a loop where the environment does not say: a second or two for the slowest.
const RUNS: u64 = 10_000;

/// Bytes that mean something to most formats.
const BYTES: [u8; 8] = [0x00, 0x01, 0x7F, 0x80, 0xFE, 0xFF, b'\n', b'.'];

/// Numbers that decoders stumble over, as the first byte, those in the middle and the last: 0, 1,
/// -1, -2, the largest, the one before it, the smallest, and a large one.
const NUMBERS: [[u8; 3]; 8] = [
    [0x00, 0x00, 0x00],
    [0x00, 0x00, 0x01],
    [0xFF, 0xFF, 0xFF],
    [0xFF, 0xFF, 0xFE],
    [0x7F, 0xFF, 0xFF],
    [0x7F, 0xFF, 0xFE],
    [0x80, 0x00, 0x00],
    [0x00, 0xFF, 0xFF],
];

/// Longest part that is taken out, doubled or put in, in bytes.
const PART_BYTES: usize = 32;

/// Calls `run` once for each seed.
///
/// Panics where `run` does, and where the environment asks for no number.
pub fn runs(run: impl FnMut(&mut Random)) {
    slow_runs(RUNS, run);
}

/// As [`runs`], `count` of them where the environment does not say: for runs that take long, such
/// as those over a socket.
///
/// Panics as [`runs`] does.
pub fn slow_runs(count: u64, mut run: impl FnMut(&mut Random)) {
    let first = number("MILLRACE_FUZZ_SEED", 1);
    for seed in first..first + number("MILLRACE_FUZZ_RUNS", count) {
        let _named = Named(seed);
        run(&mut Random::new(seed));
    }
}

/// As [`runs`], where `run` tells whether the bytes came past the first checks. Of many runs one
/// must at least: damage that never does tests nothing behind them.
///
/// Panics as [`runs`] does, and where none did.
pub fn reaching_runs(mut run: impl FnMut(&mut Random) -> bool) {
    let (mut count, mut reached) = (0_u64, 0_u64);
    runs(|random| {
        count += 1;
        reached += u64::from(run(random));
    });
    assert!(count < RUNS || reached > 0, "no damage leaves anything to accept");
}

fn number(variable: &str, default: u64) -> u64 {
    env::var(variable).map_or(default, |text| text.parse().expect("the variable is a number"))
}

/// Names the run that a test fails in.
struct Named(u64);

impl Drop for Named {
    fn drop(&mut self) {
        if std::thread::panicking() {
            crate::notice!("repeat with MILLRACE_FUZZ_RUNS=1 MILLRACE_FUZZ_SEED={}", self.0);
        }
    }
}

/// Changes `bytes` once to four times. `other`, which may be of the same kind, lends parts.
pub fn damage(random: &mut Random, bytes: &mut Vec<u8>, other: &[u8]) {
    for _ in 0..=random.below(4) {
        let at = random.below(bytes.len());
        let end = (at + random.below(PART_BYTES)).min(bytes.len());
        match random.below(9) {
            0 => flip(bytes, at, 1 << random.below(8)),
            1 => put(bytes, at, &[random.pick(&BYTES)]),
            2 => put_number(random, bytes, at),
            3 => drop(bytes.drain(at..end)),
            4 => bytes.truncate(at),
            5 => {
                let (copy, to) = (bytes[at..end].to_vec(), random.below(bytes.len()));
                insert(bytes, to, &copy);
            }
            6 => {
                let from = random.below(other.len());
                let to = (from + random.below(2 * PART_BYTES)).min(other.len());
                insert(bytes, at, &other[from..to]);
            }
            // The longest 32-bit varint, or one that is too long.
            7 => insert(bytes, at, &[0xFF, 0xFF, 0xFF, 0xFF, random.pick(&[0x07, 0x0F, 0xFF])]),
            _ => insert(bytes, at, &random.bytes(PART_BYTES)),
        }
    }
}

fn flip(bytes: &mut [u8], at: usize, bits: u8) {
    bytes.iter_mut().skip(at).take(1).for_each(|byte| *byte ^= bits);
}

/// Puts `part` in place of what is there, as far as there is something.
fn put(bytes: &mut [u8], at: usize, part: &[u8]) {
    bytes.iter_mut().skip(at).zip(part).for_each(|(byte, new)| *byte = *new);
}

fn put_number(random: &mut Random, bytes: &mut [u8], at: usize) {
    let [first, middle, last] = random.pick(&NUMBERS);
    let mut number = vec![middle; random.pick(&[2, 4, 8])];
    number[0] = first;
    number.last_mut().into_iter().for_each(|byte| *byte = last);
    if random.chance(25) {
        number.reverse();
    }
    put(bytes, at, &number);
}

fn insert(bytes: &mut Vec<u8>, at: usize, part: &[u8]) {
    drop(bytes.splice(at..at, part.iter().copied()));
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Targets that are never given the bytes that would break them prove nothing.
    #[test]
    fn damage_reaches_every_byte_and_length() {
        let whole: Vec<u8> = (0..40).collect();
        let mut changed = [false; 40];
        let (mut shorter, mut longer, mut lent) = (0, 0, 0);
        for seed in 0..2_000 {
            let mut bytes = whole.clone();
            damage(&mut Random::new(seed), &mut bytes, &[b'x'; 9]);
            shorter += usize::from(bytes.len() < whole.len());
            longer += usize::from(bytes.len() > whole.len());
            lent += usize::from(bytes.windows(3).any(|part| part == b"xxx"));
            for (at, byte) in whole.iter().enumerate() {
                changed[at] |= bytes.get(at) != Some(byte);
            }
        }
        assert!(changed.iter().all(|changed| *changed));
        assert!(shorter > 200 && longer > 200 && lent > 50, "{shorter}, {longer}, {lent}");
        let mut nothing = Vec::new();
        damage(&mut Random::new(1), &mut nothing, &[]);
    }

    #[test]
    fn a_seed_is_a_whole_run() {
        let damaged = |seed| {
            let mut bytes = vec![7; 100];
            damage(&mut Random::new(seed), &mut bytes, b"other");
            bytes
        };
        assert_eq!(damaged(3), damaged(3));
        assert_ne!(damaged(3), damaged(4));
    }
}
