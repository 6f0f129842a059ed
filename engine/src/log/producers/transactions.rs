//! The open and the aborted transactions of one log.
//!
//! The first open transaction sets the last stable offset. A transaction stops being open when its
//! marker is appended, before that is replicated: the coordinator sends a marker only after its
//! decision is durable, so a marker that is lost comes again with the same outcome.

use std::collections::BTreeSet;

use super::aborted::{Aborted, AbortedIndex};
use crate::{
    batch::{Header, Marker},
    limits::{ABORTED_TRANSACTIONS_PER_LOG, OPEN_TRANSACTIONS_PER_LOG},
    types::Offset,
};

/// The open and the aborted transactions of a log.
#[derive(Clone, Debug, Default)]
pub(crate) struct Transactions {
    /// The first offsets of the open ones.
    open: BTreeSet<Offset>,
    aborted: AbortedIndex,
    is_used: bool,
}

impl Transactions {
    pub(super) fn begin(&mut self, first_offset: Offset) {
        self.is_used = true;
        self.open.insert(first_offset);
    }

    /// Ends the transaction that began at `first_offset` with the marker that has this header.
    pub(super) fn end(&mut self, first_offset: Offset, marker: &Header, outcome: Marker) {
        assert!(first_offset < marker.base_offset, "a marker follows its transaction");
        self.open.remove(&first_offset);
        if outcome == Marker::Abort {
            self.aborted.push(Aborted {
                producer: marker.producer_id,
                first_offset,
                marker_offset: marker.base_offset,
                stable_offset: self.open.first().copied().unwrap_or(marker.next_offset()),
            });
        }
    }

    pub(crate) fn first_open(&self) -> Option<Offset> {
        self.open.first().copied()
    }

    pub(crate) fn open_count(&self) -> usize {
        self.open.len()
    }

    /// Whether a transaction has been open since the log was opened.
    pub(crate) fn is_used(&self) -> bool {
        self.is_used
    }

    /// Whether another transaction may begin.
    pub(super) fn has_capacity(&self) -> bool {
        self.open.len() < OPEN_TRANSACTIONS_PER_LOG
            && self.aborted.count() < ABORTED_TRANSACTIONS_PER_LOG
    }

    pub(crate) fn aborted(&self) -> &AbortedIndex {
        &self.aborted
    }

    pub(crate) fn restore_aborted(&mut self, aborted: AbortedIndex) {
        assert_eq!(self.aborted.count(), 0, "a snapshot is restored first");
        self.aborted = aborted;
    }

    /// Forgets the transactions that were aborted before `offset`, whose records are gone.
    pub(crate) fn forget_aborted_before(&mut self, offset: Offset) {
        self.aborted.forget_before(offset);
    }
}
