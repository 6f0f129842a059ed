//! The outcomes of a log's transactions (KIP-98), collected from their markers.
//!
//! Compaction needs them before it reads the records: an aborted record makes no older record
//! obsolete, and for an open transaction that is not known yet.

use std::collections::BTreeMap;

use crate::{
    batch::{Header, Marker},
    types::Offset,
};

/// What the batches that were shown to it, in order, tell.
#[derive(Debug, Default)]
pub(super) struct Outcomes {
    /// How many transactions it may keep, open and aborted ones together.
    capacity: usize,
    /// First offsets, by producer id.
    open: BTreeMap<i64, Offset>,
    /// Offsets of the markers, by producer id and first offset.
    aborted: BTreeMap<(i64, Offset), Offset>,
    /// First offset of the first one that did not fit. No later one is kept either.
    unknown_from: Option<Offset>,
    /// Offset behind the last batch.
    end: Offset,
}

impl Outcomes {
    /// Tracks at most `capacity` open or aborted transactions.
    pub(super) fn new(capacity: usize) -> Self {
        Self { capacity, ..Self::default() }
    }

    /// Takes note of the next batch, and of the marker in it.
    pub(super) fn note(&mut self, header: &Header, marker: Option<Marker>) {
        let (producer, offset) = (header.producer_id.0, header.base_offset);
        self.end = header.next_offset();
        if let Some(marker) = marker {
            if let (Some(first), Marker::Abort) = (self.open.remove(&producer), marker) {
                self.aborted.insert((producer, first), offset);
            }
        } else if is_in_transaction(header) && !self.open.contains_key(&producer) {
            if self.open.len() + self.aborted.len() >= self.capacity || self.unknown_from.is_some()
            {
                self.unknown_from.get_or_insert(offset);
            } else {
                self.open.insert(producer, offset);
            }
        }
    }

    /// Whether the transaction of this batch is known to have ended.
    pub(super) fn is_decided(&self, header: &Header) -> bool {
        let until = [self.open.get(&header.producer_id.0).copied(), self.unknown_from];
        header.base_offset < until.into_iter().flatten().fold(self.end, Offset::min)
    }

    /// Whether this batch has records of a transaction that was aborted.
    pub(super) fn is_aborted(&self, header: &Header) -> bool {
        let (producer, offset) = (header.producer_id.0, header.base_offset);
        let mut begun = self.aborted.range((producer, Offset(0))..=(producer, offset));
        is_in_transaction(header) && begun.next_back().is_some_and(|(_, marker)| offset < *marker)
    }
}

/// Whether this is a batch whose fate a marker decides.
pub(super) fn is_in_transaction(header: &Header) -> bool {
    header.is_transactional() && !header.is_control()
}
