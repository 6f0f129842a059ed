//! What became of each record: lost, delivered twice, or out of order.
//!
//! Owns one bit for each record after the first one that is missing. Knows a record's stamp, and no
//! clock or latency. Invariant: a record that was acknowledged and is not in what a
//! subscription received is counted as missing there, whatever else came.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::{payload::Stamp, tally::Tally};

/// Sequence numbers of one producer.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) struct Sequences {
    /// How many words at the start have all their bits set. They are not stored.
    full: u64,
    words: VecDeque<u64>,
}

impl Sequences {
    /// Adds the sequences of one word; false if any was there already.
    fn insert(&mut self, word: u64, bits: u64) -> bool {
        let Some(word) = word.checked_sub(self.full) else { return false };
        let word = usize::try_from(word).expect("sequences fit memory, a bit each");
        if word >= self.words.len() {
            self.words.resize(word + 1, 0);
        }
        let is_new = self.words[word] & bits == 0;
        self.words[word] |= bits;
        self.drop_full_words();
        is_new
    }

    fn drop_full_words(&mut self) {
        while self.words.front() == Some(&u64::MAX) {
            self.words.pop_front();
            self.full += 1;
        }
    }

    fn word(&self, at: u64) -> u64 {
        let Some(stored) = at.checked_sub(self.full) else { return u64::MAX };
        usize::try_from(stored).ok().and_then(|it| self.words.get(it)).copied().unwrap_or(0)
    }

    fn end(&self) -> u64 {
        self.full + self.words.len() as u64
    }

    /// Adds all of another; returns how many were in both.
    fn merge(&mut self, other: &Self) -> u64 {
        let (common, full) = (self.full.min(other.full), self.full.max(other.full));
        let shared = |at| u64::from((self.word(at) & other.word(at)).count_ones());
        let in_both = common * 64 + (common..self.end().min(other.end())).map(shared).sum::<u64>();
        let words = (full..self.end().max(other.end())).map(|at| self.word(at) | other.word(at));
        *self = Self { full, words: words.collect() };
        self.drop_full_words();
        in_both
    }

    /// How many from `first` on are in here and not in `other`.
    fn missing_in(&self, other: &Self, first: u64) -> u64 {
        let counted = |at: u64| {
            let from = if at == first / 64 { first % 64 } else { 0 };
            u64::from((self.word(at) & !other.word(at) & (u64::MAX << from)).count_ones())
        };
        (other.full.max(first / 64)..self.end()).map(counted).sum()
    }
}

/// The records of a run by producer, as one side saw them.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Ledger {
    producers: Vec<Sequences>,
}

impl Ledger {
    /// Adds a record; false when it was there already.
    pub(crate) fn insert(&mut self, producer: u32, sequence: u64) -> bool {
        self.of(producer).insert(sequence / 64, 1 << (sequence % 64))
    }

    /// Adds `count` records from `first` on; false if any was there already.
    pub(crate) fn insert_many(&mut self, first: Stamp, count: u32) -> bool {
        let (sequences, end) = (self.of(first.producer), first.sequence + u64::from(count));
        let (mut at, mut are_new) = (first.sequence, true);
        while at < end {
            let length = (64 - at % 64).min(end - at);
            are_new &= sequences.insert(at / 64, u64::MAX >> (64 - length) << (at % 64));
            at += length;
        }
        are_new
    }

    fn of(&mut self, producer: u32) -> &mut Sequences {
        let at = usize::try_from(producer).expect("there are few producers");
        if at >= self.producers.len() {
            self.producers.resize_with(at + 1, Sequences::default);
        }
        &mut self.producers[at]
    }

    /// Whether it has the record with `stamp`.
    pub(crate) fn contains(&self, Stamp { producer, sequence, .. }: Stamp) -> bool {
        let sequences = self.producers.get(producer as usize);
        sequences.is_some_and(|it| it.word(sequence / 64) & (1 << (sequence % 64)) != 0)
    }

    /// Adds all of another; returns how many were in both.
    pub(crate) fn merge(&mut self, other: &Self) -> u64 {
        let count = self.producers.len().max(other.producers.len());
        self.producers.resize_with(count, Sequences::default);
        self.producers
            .iter_mut()
            .zip(&other.producers)
            .map(|(mine, theirs)| mine.merge(theirs))
            .sum()
    }

    /// How many are in here and not in `other`, from the sequence `first` of each producer on.
    pub(crate) fn missing_in(&self, other: &Self, first: &[u64]) -> u64 {
        let none = Sequences::default();
        let producers = self.producers.iter().enumerate().map(|(at, mine)| {
            let theirs = other.producers.get(at).unwrap_or(&none);
            mine.missing_in(theirs, first.get(at).copied().unwrap_or(0))
        });
        producers.sum()
    }
}

/// What one reader got.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Received {
    /// Every record once.
    pub(crate) ledger: Ledger,
    /// Records that count and came again.
    pub(crate) duplicated: u64,
    /// Records that count and came behind a later one of the same producer and partition.
    pub(crate) reordered: u64,
    /// The duplicated records by their due time.
    pub(crate) duplicated_by_time: Tally,
    /// The reordered records by their due time.
    pub(crate) reordered_by_time: Tally,
    /// By partition and producer, the sequence behind the latest.
    next: Vec<Vec<u64>>,
}

impl Received {
    /// Notes a record of `partition` that the subscription's ledger has taken, and returns
    /// `is_new`. A record that does not count, as in the warm-up, is only remembered.
    pub(crate) fn note(
        &mut self,
        partition: i32,
        stamp: Stamp,
        counts: bool,
        is_new: bool,
    ) -> bool {
        if !is_new {
            if counts {
                self.duplicated += 1;
                self.duplicated_by_time.note(stamp.due);
            }
            return false;
        }
        let next = self.next_of(partition, stamp.producer);
        if stamp.sequence >= *next {
            *next = stamp.sequence + 1;
        } else if counts {
            self.reordered += 1;
            self.reordered_by_time.note(stamp.due);
        }
        true
    }

    /// As [`Received::note`], for a batch of `records` records from `first` on.
    pub(crate) fn note_batch(
        &mut self,
        partition: i32,
        (first, records): (Stamp, u32),
        counts: bool,
        is_new: bool,
    ) -> bool {
        let (duplicated, reordered, others) =
            (self.duplicated, self.reordered, u64::from(records) - 1);
        self.note(partition, first, counts, is_new);
        self.duplicated += (self.duplicated - duplicated) * others;
        self.reordered += (self.reordered - reordered) * others;
        is_new
    }

    fn next_of(&mut self, partition: i32, producer: u32) -> &mut u64 {
        let partition = usize::try_from(partition).unwrap_or(0);
        if partition >= self.next.len() {
            self.next.resize_with(partition + 1, Vec::new);
        }
        let producers = &mut self.next[partition];
        let producer = usize::try_from(producer).expect("there are few producers");
        if producer >= producers.len() {
            producers.resize(producer + 1, 0);
        }
        &mut producers[producer]
    }

    /// Adds what another reader of the same subscription got, of other partitions.
    pub(crate) fn merge(&mut self, other: &Self) {
        let in_both = self.ledger.merge(&other.ledger);
        self.duplicated += other.duplicated + in_both;
        self.reordered += other.reordered;
        self.duplicated_by_time.add(&other.duplicated_by_time);
        self.reordered_by_time.add(&other.reordered_by_time);
    }
}

#[cfg(test)]
impl Received {
    /// Takes a record with a ledger of its own.
    pub(crate) fn take(&mut self, partition: i32, stamp: Stamp, counts: bool) -> bool {
        let is_new = self.ledger.insert(stamp.producer, stamp.sequence);
        self.note(partition, stamp, counts, is_new)
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    fn stamp(producer: u32, sequence: u64) -> Stamp {
        Stamp { producer, sequence, due: Duration::ZERO }
    }

    fn ledger(sequences: impl IntoIterator<Item = u64>) -> Ledger {
        let mut ledger = Ledger::default();
        sequences.into_iter().for_each(|sequence| {
            ledger.insert(1, sequence);
        });
        ledger
    }

    #[test]
    fn a_planted_loss_is_counted_where_it_is() {
        let acknowledged = ledger(0..200);
        let received = ledger((0..200).filter(|it| ![3, 64, 130, 199].contains(it)));
        assert_eq!(acknowledged.missing_in(&received, &[]), 4);
        assert_eq!(acknowledged.missing_in(&received, &[0, 64]), 3, "3 was in the warm-up");
        assert_eq!(acknowledged.missing_in(&received, &[0, 65]), 2);
        assert_eq!(acknowledged.missing_in(&received, &[0, 200]), 0);
        assert_eq!(acknowledged.missing_in(&Ledger::default(), &[]), 200);
        assert_eq!(received.missing_in(&acknowledged, &[]), 0);
    }

    #[test]
    fn a_ledger_stores_only_what_follows_the_first_missing_record() {
        let mut all = ledger((0..1_000_000).map(|it| it ^ 0b1_0000_0101).chain(999_000..1_000_500));
        assert!(all.producers[1].words.capacity() < 64 && !all.insert(1, 5));
        assert_eq!(all.missing_in(&ledger(0..900_000), &[0, 100]), 100_500);
        assert_eq!(all.merge(&ledger((0..70).chain(1_000_499..1_000_600))), 71);
        assert_eq!(all.missing_in(&Ledger::default(), &[]), 1_000_600);
    }

    #[test]
    fn planted_duplicates_and_reordering_are_told_apart() {
        let mut received = Received::default();
        for (partition, producer, sequence) in [
            (0, 0, 0),
            (0, 0, 2),
            // Another partition has an order of its own, as has another producer.
            (1, 0, 1),
            (0, 1, 0),
            (0, 0, 2),
            (0, 0, 5),
            (0, 0, 4),
            (0, 0, 6),
        ] {
            received.take(partition, stamp(producer, sequence), true);
        }
        assert_eq!((received.duplicated, received.reordered), (1, 1));
        assert!(!received.take(0, stamp(0, 6), false));
        assert_eq!(received.duplicated, 1, "one of the warm-up does not count");
    }

    #[test]
    fn a_batch_counts_with_all_of_its_records() {
        let mut received = Received::default();
        for batch in [0, 2, 1, 2, 2, 6] {
            let first = stamp(1, batch * 140);
            let is_new = received.ledger.insert_many(first, 140);
            received.note_batch(0, (first, 140), true, is_new);
        }
        let sent = ledger(0..7 * 140);
        let lost = sent.missing_in(&received.ledger, &[]);
        assert_eq!((received.reordered, received.duplicated, lost), (140, 280, 420));
        assert_eq!(received.ledger.missing_in(&sent, &[]), 0);
    }

    #[test]
    fn what_two_readers_both_got_was_delivered_twice() {
        let (mut first, mut second) = (Received::default(), Received::default());
        (0..100).for_each(|sequence| {
            first.take(0, stamp(0, sequence), true);
        });
        (99..150).for_each(|sequence| {
            second.take(1, stamp(0, sequence), true);
        });
        first.merge(&second);
        assert_eq!((first.duplicated, first.reordered), (1, 0));
        let all = (0..150).fold(Ledger::default(), |mut all, sequence| {
            all.insert(0, sequence);
            all
        });
        assert_eq!(all.missing_in(&first.ledger, &[]), 0);
    }
}
