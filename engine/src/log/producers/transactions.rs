//! The open and the aborted transactions of one log.
//!
//! The first open transaction sets the last stable offset. A transaction stops being open when its
//! marker is appended, before that is replicated: the coordinator sends a marker only after its
//! decision is durable, so a marker that is lost comes again with the same outcome.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::{
    batch::{Header, Marker},
    io::buf::Chain,
    limits::{ABORTED_TRANSACTIONS_PER_LOG, OPEN_TRANSACTIONS_PER_LOG},
    types::{Offset, ProducerId},
};

/// One entry of the aborted-transaction index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Aborted {
    pub(crate) producer: ProducerId,
    pub(crate) first_offset: Offset,
    pub(crate) marker_offset: Offset,
    /// No transaction that was aborted later begins before this offset.
    pub(crate) stable_offset: Offset,
}

/// The aborted transactions of a log at one moment, ordered by their markers. A clone is cheap.
#[derive(Clone, Debug, Default)]
pub struct AbortedIndex(Option<Arc<Vec<Aborted>>>);

impl AbortedIndex {
    pub(crate) fn of(entries: Vec<Aborted>) -> Self {
        Self((!entries.is_empty()).then(|| Arc::new(entries)))
    }

    pub(crate) fn entries(&self) -> &[Aborted] {
        self.0.as_deref().map_or(&[], Vec::as_slice)
    }

    /// Whether the batch with this header belongs to an aborted transaction.
    pub(crate) fn contains(&self, header: &Header) -> bool {
        let (entries, offset) = (self.entries(), header.base_offset);
        let is_own = |it: &Aborted| it.producer == header.producer_id && it.first_offset <= offset;
        let mut later = entries[entries.partition_point(|it| it.marker_offset < offset)..].iter();
        header.is_transactional()
            && later.find(|it| is_own(it) || it.stable_offset > offset).is_some_and(is_own)
    }

    /// The producer and the first offset of each aborted transaction that has a batch in `batches`.
    ///
    /// A consumer skips a producer's records until it reads the abort marker. So a transaction
    /// whose batches and marker compaction has removed must not be listed.
    #[must_use]
    pub fn within(&self, batches: &Chain) -> Vec<(ProducerId, Offset)> {
        let entries = self.entries();
        let Some(first) = Header::from_chain(batches, 0) else { return Vec::new() };
        let later = &entries[entries.partition_point(|it| it.marker_offset < first.base_offset)..];
        let (mut later, mut stable_offset) = (later.iter(), Offset(0));
        let (mut candidates, mut found, mut at) = (BTreeMap::new(), Vec::new(), 0);
        while (later.len() > 0 || !candidates.is_empty())
            && let Some(header) = Header::from_chain(batches, at)
        {
            at += header.size_bytes();
            while stable_offset <= header.base_offset
                && let Some(entry) = later.next()
            {
                stable_offset = entry.stable_offset;
                candidates.insert((entry.producer, entry.first_offset), entry.marker_offset);
            }
            let (producer, offset) = (header.producer_id, header.base_offset);
            let begun = candidates.range((producer, Offset(0))..=(producer, offset)).next_back();
            if let Some((&key, &marker_offset)) = begun
                && header.is_transactional()
                && header.record_count > 0
                && offset <= marker_offset
            {
                candidates.remove(&key);
                found.push(key);
            }
        }
        found
    }
}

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
            Arc::make_mut(self.aborted.0.get_or_insert_default()).push(Aborted {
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
            && self.aborted.entries().len() < ABORTED_TRANSACTIONS_PER_LOG
    }

    pub(crate) fn aborted(&self) -> &AbortedIndex {
        &self.aborted
    }

    pub(crate) fn restore_aborted(&mut self, aborted: AbortedIndex) {
        assert!(self.aborted.entries().is_empty(), "a snapshot is restored first");
        self.aborted = aborted;
    }

    /// Forgets the transactions that were aborted before `offset`, whose records are gone.
    pub(crate) fn forget_aborted_before(&mut self, offset: Offset) {
        let entries = self.aborted.entries();
        let gone = entries.partition_point(|it| it.marker_offset < offset);
        if gone > 0 {
            self.aborted = AbortedIndex::of(entries[gone..].to_vec());
        }
    }
}
