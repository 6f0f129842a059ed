//! Holds what a partition serves against what was sent to it and promised of it. No I/O.
//!
//! Batches are compared byte by byte with those that were sent, no two of which are alike, so that
//! neither a checksum nor a decoder has to be believed.

use std::collections::{HashMap, HashSet};

use millrace_tests::wire::Reader;

const LENGTH_AT: usize = 8;
/// Where what the length counts begins.
const COUNTED_FROM: usize = 12;
/// Offset and leader epoch are the broker's to set; all from here on is the producer's.
const CONTENT_FROM: usize = 16;
const RECORDS_AT: usize = 57;
const HEADER_BYTES: usize = 61;

/// The bytes of a record batch, a header at least.
#[derive(Clone, Debug)]
pub(crate) struct Batch(pub Vec<u8>);

impl Batch {
    /// The whole batches that `bytes` begin with.
    pub(crate) fn split(mut bytes: &[u8]) -> Vec<Self> {
        let next = || {
            let length = Reader::new(bytes.get(LENGTH_AT..)?).array_length().ok()?;
            let (batch, rest) = bytes.split_at_checked(COUNTED_FROM + length)?;
            bytes = rest;
            (batch.len() >= HEADER_BYTES).then(|| Self(batch.to_vec()))
        };
        std::iter::from_fn(next).collect()
    }

    /// The same at another offset.
    pub(crate) fn at(&self, offset: i64) -> Self {
        Self([&offset.to_be_bytes(), &self.0[LENGTH_AT..]].concat())
    }

    /// How many records it claims to have.
    pub(crate) fn records(&self) -> i32 {
        Reader::new(&self.0[RECORDS_AT..]).i32().expect("a whole header")
    }

    /// The offset behind its last record.
    pub(crate) fn end(&self) -> i64 {
        self.offset().saturating_add(self.records().into())
    }

    fn offset(&self) -> i64 {
        Reader::new(&self.0).i64().expect("a whole header")
    }

    fn content(&self) -> &[u8] {
        &self.0[CONTENT_FROM..]
    }

    /// Tells batches apart, by their producers, sequences, times and checksums.
    fn name(&self) -> &[u8] {
        &self.0[CONTENT_FROM..HEADER_BYTES]
    }
}

/// What must never happen to a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Harm {
    /// It was acknowledged or served at an offset, and is not there.
    Lost,
    /// It is there once more.
    Doubled,
    /// Nobody has sent it, or it does not begin where the one before ends.
    Corrupt,
}

/// All harm in `log`, a partition from offset `start` on, with the offsets. `promised` is what was
/// acknowledged or served earlier, each at its offset.
pub(crate) fn harms<'a>(
    log: &[Batch],
    start: i64,
    sent: impl IntoIterator<Item = &'a Batch>,
    promised: impl IntoIterator<Item = &'a Batch>,
) -> Vec<(Harm, i64)> {
    let mut sent: HashMap<_, _> =
        sent.into_iter().map(|batch| (batch.name(), (batch, 0))).collect();
    let mut harms = Vec::new();
    let mut end = start;
    for batch in log {
        match sent.get_mut(batch.name()) {
            Some((ours, seen)) if ours.content() == batch.content() && batch.offset() == end => {
                *seen += 1;
                harms.extend((*seen > 1).then_some((Harm::Doubled, end)));
            }
            _ => harms.push((Harm::Corrupt, batch.offset())),
        }
        end = batch.end();
    }
    let there: HashMap<_, _> = log.iter().map(|batch| (batch.offset(), batch.content())).collect();
    for batch in promised {
        if there.get(&batch.offset()) != Some(&batch.content()) {
            let ours =
                sent.get(batch.name()).is_some_and(|(ours, _)| ours.content() == batch.content());
            if !ours || batch.offset() >= start {
                harms.push((if ours { Harm::Lost } else { Harm::Corrupt }, batch.offset()));
            }
        }
    }
    harms.sort_by_key(|&(harm, offset)| (offset, harm as u8));
    harms.dedup();
    harms
}

/// Most bytes that a partition can have had from offset `start` on.
pub(crate) fn bytes_from<'a>(
    start: i64,
    sent: impl IntoIterator<Item = &'a Batch>,
    promised: impl IntoIterator<Item = &'a Batch>,
) -> usize {
    let before = promised.into_iter().filter(|batch| batch.offset() < start);
    let before: HashSet<_> = before.map(Batch::name).collect();
    sent.into_iter().filter(|batch| !before.contains(batch.name())).map(|batch| batch.0.len()).sum()
}

#[cfg(test)]
mod tests {
    use millrace_tests::wire::one_record_batch;

    use super::{Harm::*, *};

    /// A batch for each letter.
    fn log(letters: &str) -> Vec<Batch> {
        let batch = |(letter, offset)| Batch(one_record_batch(&[letter])).at(offset);
        letters.bytes().zip(0..).map(batch).collect()
    }

    fn judge(served: &[Batch]) -> Vec<(Harm, i64)> {
        harms(served, 0, &log("abc"), &log("ab"))
    }

    #[test]
    fn what_was_not_acknowledged_may_be_there_or_not() {
        assert_eq!(judge(&log("ab")), []);
        assert_eq!(judge(&log("abc")), []);
    }

    #[test]
    fn what_is_not_at_its_offset_is_lost() {
        assert_eq!(judge(&[]), [(Lost, 0), (Lost, 1)]);
        assert_eq!(judge(&log("a")), [(Lost, 1)]);
        assert_eq!(judge(&log("acb")), [(Lost, 1)]);
    }

    #[test]
    fn what_lies_before_the_start_may_be_gone_but_was_not_corrupt() {
        assert_eq!(harms(&[], 2, &log("abc"), &log("axc")), [(Corrupt, 1), (Lost, 2)]);
    }

    #[test]
    fn what_is_there_twice_is_doubled() {
        assert_eq!(judge(&log("abcbc")), [(Doubled, 3), (Doubled, 4)]);
    }

    #[test]
    fn any_changed_byte_is_corrupt_even_if_it_was_served_only_once() {
        let whole = log("abc");
        for at in CONTENT_FROM..whole[2].0.len() {
            let mut served = whole.clone();
            served[2].0[at] ^= 1;
            assert_eq!(judge(&served), [(Corrupt, 2)], "byte {at}");
            assert_eq!(harms(&whole, 0, &whole, &served), [(Corrupt, 2)], "byte {at}");
        }
    }

    #[test]
    fn a_stranger_and_a_gap_are_corrupt() {
        assert_eq!(judge(&log("abx")), [(Corrupt, 2)]);
        let mut served = log("abc");
        served[2] = served[2].at(3);
        assert_eq!(judge(&served), [(Corrupt, 3)]);
    }

    #[test]
    fn neither_zeros_nor_a_part_are_a_batch() {
        let two = one_record_batch(b"a").repeat(2);
        assert_eq!(Batch::split(&two).len(), 2);
        assert_eq!(Batch::split(&two[..two.len() - 1]).len(), 1);
        assert!(Batch::split(&[0; 100]).is_empty());
    }
}
