//! Finds the outcomes of the transactions in set-aside records, from their markers alone.

use std::collections::BTreeMap;

use super::Item;
use crate::batch::{EndMarker, Header, Marker};

/// Whether the records of a batch count.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Fate {
    /// They belong to no transaction, or to a committed one.
    Committed,
    /// Their transaction was aborted.
    Aborted,
    /// Their transaction has no marker here, or its marker may be in an unreadable part.
    Undecided,
}

/// The outcomes in one directory. Items go by their number, because offsets can be corrupt.
#[derive(Debug, Default)]
pub struct Fates {
    items: u64,
    /// The first item of each producer's open transaction.
    open: BTreeMap<i64, u64>,
    /// The outcome of each transaction, by its producer and its first item.
    outcomes: BTreeMap<(i64, u64), Fate>,
}

impl Fates {
    /// Takes the next item. The first one has the number 0.
    pub fn note(&mut self, item: &Item) {
        match item {
            Item::Unreadable(_) => self.open.clear(),
            Item::Batch(header, payload) if header.is_control() => {
                let first = self.open.remove(&header.producer_id.0);
                if let Some((first, marker)) =
                    first.zip(EndMarker::parse(header, &payload.to_vec()))
                {
                    let is_aborted = marker.outcome == Marker::Abort;
                    let fate = if is_aborted { Fate::Aborted } else { Fate::Committed };
                    let before = self.outcomes.insert((header.producer_id.0, first), fate);
                    assert_eq!(before, Some(Fate::Undecided), "a transaction ends once");
                }
            }
            Item::Batch(header, _) if header.is_transactional() => {
                let first = *self.open.entry(header.producer_id.0).or_insert(self.items);
                self.outcomes.insert((header.producer_id.0, first), Fate::Undecided);
            }
            Item::Batch(..) => {}
        }
        self.items += 1;
    }

    /// The fate of the batch that is the item with this `number`, once all items are noted.
    #[must_use]
    pub fn of(&self, number: u64, header: &Header) -> Fate {
        if !header.is_transactional() {
            return Fate::Committed;
        }
        let producer = header.producer_id.0;
        let found = self.outcomes.range((producer, 0)..=(producer, number)).next_back();
        found.map_or(Fate::Undecided, |(_, fate)| *fate)
    }
}
