//! Sequence numbers of an idempotent producer in one partition (KIP-98, KIP-360). Does no I/O.
//!
//! A batch gets its sequence number when it is first sent, and keeps it until the broker has
//! appended or rejected it. A batch that fails permanently leaves a gap. No new numbers are then
//! assigned, and the numbered batches are resolved one by one. Those that the broker certainly does
//! not have are resent from sequence 0 under the next epoch.

use std::collections::VecDeque;

use super::batch::Stamp;
use crate::config::IDEMPOTENT_IN_FLIGHT_MAX;

/// How to handle `OUT_OF_ORDER_SEQUENCE_NUMBER` for a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum OutOfOrder {
    /// An earlier batch is being retried, so retry this batch after it.
    WaitForEarlier,
    /// The producer caused the gap, so assign a new sequence number.
    Renumber,
    /// Acknowledged records are missing on the broker, so fail the batch.
    Lost,
}

/// Numbers of one partition.
#[derive(Debug, Default)]
pub(crate) struct Sequences {
    producer: Option<(i64, i16)>,
    next: i32,
    /// First numbers of batches whose fate is open, in order.
    open: VecDeque<i32>,
    gap: bool,
    /// The producer ID of the last batch that the partition has stored.
    known_id: Option<i64>,
}

impl Sequences {
    /// Whether a batch may be sent now. A numbered batch must be the oldest unresolved one, so
    /// retries go one at a time. A new batch needs a free in-flight slot and no gap. It also waits
    /// for batches of an earlier producer ID, because the broker does not order batches across IDs.
    pub(crate) fn may_send(&self, stamp: Option<Stamp>, producer_id: i64) -> bool {
        let Some(stamp) = stamp else {
            let is_same = self.producer.is_some_and(|(known, _)| known == producer_id);
            let has_free_slot = self.open.len() < IDEMPOTENT_IN_FLIGHT_MAX;
            return !self.gap && has_free_slot && (is_same || self.open.is_empty());
        };
        self.open.front() == Some(&stamp.base_sequence)
    }

    /// Whether a new batch could overtake an open one that the broker refuses. Kafka takes any
    /// sequence number from a producer ID that the partition does not know.
    pub(crate) fn could_overtake(&self, producer_id: i64) -> bool {
        self.known_id != Some(producer_id) && !self.open.is_empty()
    }

    /// During a gap, returns the only sequence number that may be sent.
    pub(crate) fn first_of_gap(&self) -> Option<i32> {
        if self.gap { self.open.front().copied() } else { None }
    }

    /// The stamp of the next batch, of `count` records, for the producer `producer_id`.
    pub(crate) fn number(&mut self, producer_id: i64, epoch: i16, count: i32) -> Stamp {
        debug_assert!(!self.gap, "no number is given while there is a gap");
        if self.producer.is_none_or(|(known, _)| known != producer_id) {
            assert!(self.open.is_empty(), "open numbers are of one producer id");
            self.producer = Some((producer_id, epoch));
            self.next = 0;
        }
        let (producer_id, epoch) = self.producer.unwrap_or((producer_id, epoch));
        let stamp = Stamp { producer_id, epoch, base_sequence: self.next };
        self.next = sequence_plus(self.next, count);
        self.open.push_back(stamp.base_sequence);
        stamp
    }

    /// Starts again from 0, for the next epoch of a transactional producer.
    pub(crate) fn restart(&mut self) {
        *self = Self { known_id: self.known_id, ..Self::default() };
    }

    /// The broker has the batch.
    pub(crate) fn settled(&mut self, stamp: Stamp) {
        self.known_id = Some(stamp.producer_id);
        self.close(stamp);
    }

    /// The batch was given up; whether the broker has it does not matter any more.
    pub(crate) fn failed(&mut self, stamp: Stamp) {
        self.gap = true;
        self.close(stamp);
    }

    /// The broker certainly does not have the batch, and its number is of no use.
    pub(crate) fn renumber(&mut self, stamp: Stamp) {
        self.gap = true;
        self.close(stamp);
    }

    /// The batch is split in two: the second half begins with `second`.
    pub(crate) fn split(&mut self, stamp: Stamp, second: i32) {
        if let Some(at) = self.open.iter().position(|&open| open == stamp.base_sequence) {
            self.open.insert(at + 1, second);
        }
    }

    /// The broker says that numbers before this batch's are missing.
    pub(crate) fn out_of_order(&self, stamp: Stamp) -> OutOfOrder {
        if self.open.front() != Some(&stamp.base_sequence) {
            return OutOfOrder::WaitForEarlier;
        }
        if self.gap { OutOfOrder::Renumber } else { OutOfOrder::Lost }
    }

    /// Resets the state if a gap remains and the epoch cannot be increased. Returns the exhausted
    /// producer ID in that case.
    pub(crate) fn forget_spent(&mut self) -> Option<i64> {
        let is_spent = self.gap && self.open.is_empty();
        let (producer_id, _) = self.producer.filter(|_| is_spent)?;
        *self = Self::default();
        Some(producer_id)
    }

    fn close(&mut self, stamp: Stamp) {
        self.open.retain(|&open| open != stamp.base_sequence);
        if self.gap
            && self.open.is_empty()
            && let Some((producer_id, epoch)) = self.producer
            && epoch < i16::MAX
        {
            self.producer = Some((producer_id, epoch + 1));
            self.next = 0;
            self.gap = false;
        }
    }
}

/// Adds `count` to a sequence number, wrapping from `i32::MAX` to 0 as the broker does.
pub(crate) fn sequence_plus(sequence: i32, count: i32) -> i32 {
    let sum = i64::from(sequence) + i64::from(count);
    i32::try_from(sum.rem_euclid(1 << 31)).unwrap_or(0)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_follow_each_other_and_wrap() {
        let mut sequences = Sequences::default();
        assert_eq!(sequences.number(7, 0, 3).base_sequence, 0);
        assert_eq!(sequences.number(7, 0, 2).base_sequence, 3);
        assert_eq!(sequence_plus(i32::MAX, 1), 0);
        assert_eq!(sequence_plus(i32::MAX - 1, 3), 1);
    }

    #[test]
    fn five_are_open_and_no_more() {
        let mut sequences = Sequences::default();
        let stamps: Vec<Stamp> = (0..5).map(|_| sequences.number(7, 0, 1)).collect();
        assert!(!sequences.may_send(None, 7));
        sequences.settled(stamps[0]);
        assert!(sequences.may_send(None, 7));
    }

    #[test]
    fn retries_go_one_at_a_time_in_order() {
        let mut sequences = Sequences::default();
        let first = sequences.number(7, 0, 1);
        let second = sequences.number(7, 0, 1);
        assert!(sequences.may_send(Some(first), 7) && !sequences.may_send(Some(second), 7));
        assert_eq!(sequences.out_of_order(second), OutOfOrder::WaitForEarlier);
        sequences.settled(first);
        assert!(sequences.may_send(Some(second), 7));
    }

    #[test]
    fn a_gap_is_closed_by_the_next_epoch() {
        let mut sequences = Sequences::default();
        let first = sequences.number(7, 0, 4);
        let second = sequences.number(7, 0, 4);
        let third = sequences.number(7, 0, 4);
        sequences.failed(first);
        assert!(!sequences.may_send(None, 7), "nothing new before the open ones are settled");
        assert_eq!(sequences.out_of_order(second), OutOfOrder::Renumber);
        sequences.renumber(second);
        assert_eq!(sequences.out_of_order(third), OutOfOrder::Renumber);
        sequences.renumber(third);
        let again = sequences.number(7, 0, 4);
        assert_eq!(again, Stamp { producer_id: 7, epoch: 1, base_sequence: 0 });
    }

    #[test]
    fn a_gap_that_nobody_made_is_lost_data() {
        let mut sequences = Sequences::default();
        let first = sequences.number(7, 0, 1);
        assert_eq!(sequences.out_of_order(first), OutOfOrder::Lost);
    }

    #[test]
    fn the_last_epoch_asks_for_another_id() {
        let mut sequences = Sequences::default();
        let stamp = sequences.number(7, i16::MAX, 1);
        sequences.failed(stamp);
        assert_eq!(sequences.forget_spent(), Some(7));
        assert_eq!(sequences.forget_spent(), None);
        assert_eq!(sequences.number(8, 0, 1).base_sequence, 0);
    }
}
