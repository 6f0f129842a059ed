//! What the bucket and the consumers have had of one tiered partition. They must all agree.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use millrace_engine::{
    batch::{EndMarker, HEADER_BYTES, Header, Marker, for_each_record},
    io::buf::{Chain, Slice},
    log::{ActiveProducer, LogOffsets},
    shard::reads::Fetched,
    types::{NodeId, Offset, ProducerId},
};

use crate::{
    checker::{History, headers_of},
    load::compacted,
    store::Upload,
};

/// A batch, which has one offset.
#[derive(Clone, Copy)]
struct Entry {
    header: Header,
    marker: Option<Marker>,
    /// Whether it has a real record, which a look-up by time can find.
    is_searchable: bool,
    /// Whether a `read_committed` consumer has delivered or skipped it.
    is_delivered: Option<bool>,
}

fn entries_of(batches: &Chain) -> Vec<(Header, Slice)> {
    let (bytes, mut at) = (Slice::copy_of(&batches.to_vec()), 0);
    let with_bytes = |header: Header| {
        at += header.size_bytes();
        (header, bytes.sub(at - header.size_bytes()..at))
    };
    headers_of(batches).map(with_bytes).collect()
}

pub(crate) struct Book {
    is_compacted: bool,
    /// It also holds the first violation.
    history: Rc<RefCell<History>>,
    entries: BTreeMap<Offset, Entry>,
    upload: Upload,
    /// The highest last stable offset of any replica.
    stable_end: Offset,
}

impl Book {
    pub(crate) fn new(history: Rc<RefCell<History>>, is_compacted: bool) -> Self {
        let (entries, upload, stable_end) = Default::default();
        Self { is_compacted, history, entries, upload, stable_end }
    }

    pub(crate) fn require(&self, holds: bool, violation: impl FnOnce() -> String) {
        self.history.borrow_mut().require(holds, violation);
    }

    pub(crate) fn history(&self) -> &Rc<RefCell<History>> {
        &self.history
    }

    pub(crate) fn deletable(&self) -> Offset {
        self.history.borrow().deletable()
    }

    pub(crate) fn uploaded_end(&self) -> Offset {
        self.upload.manifest.end
    }

    pub(crate) fn note_stable(&mut self, end: Offset) {
        self.stable_end = self.stable_end.max(end);
    }

    pub(crate) fn check_replica(&self, node: NodeId, offsets: LogOffsets) {
        let end = self.uploaded_end();
        self.require(offsets.log_start() <= end.max(self.deletable()), || {
            format!("tier rule 4: the bucket ends at {end}, but {node:?} has {offsets:?}")
        });
    }

    pub(crate) fn check_upload(&mut self, upload: Upload) {
        let (start, end, stable) = (upload.manifest.start, upload.manifest.end, self.stable_end);
        self.require(end <= stable.max(start), || {
            format!("tier rule 1: the bucket ends at {end}, but only {stable} is stable")
        });
        self.require(start <= self.deletable(), || format!("the bucket starts at {start}"));
        if self.is_compacted {
            compacted::check_copy(&mut self.history.borrow_mut(), &upload.batches, end);
        } else {
            self.history.borrow_mut().allow_local_deletion(end);
            let offsets = headers_of(&upload.batches).map(|it| it.base_offset.0);
            let is_whole = offsets.skip_while(|it| *it < start.0).eq(start.0..end.0);
            self.require(is_whole, || format!("the bucket lacks a batch from {start} to {end}"));
        }
        self.note(&upload.batches, end);
        self.upload = upload;
    }

    /// The `batches` before `end` are final, so each offset must have the batch that it had before.
    pub(crate) fn note(&mut self, batches: &Chain, end: Offset) {
        let is_compacted = self.is_compacted;
        let name = |it: Header| {
            let crc = if is_compacted { 0 } else { it.crc };
            (it.partition_leader_epoch.0, it.producer_id.0, it.base_sequence, crc)
        };
        let is_final = |(it, _): &(Header, Slice)| it.base_offset < end && it.record_count > 0;
        for (header, bytes) in entries_of(batches).into_iter().filter(is_final) {
            let offset = header.base_offset;
            let known = self.entries.entry(offset).or_insert_with(|| Entry {
                header,
                marker: EndMarker::parse(&header, &bytes[HEADER_BYTES..]).map(|it| it.outcome),
                is_searchable: for_each_record(&bytes, 1 << 20, |_, _| true).is_ok(),
                is_delivered: None,
            });
            let (was, is) = (name(known.header), name(header));
            self.require(was == is, || format!("{REPLACED}: offset {offset}: {was:?}, {is:?}"));
        }
    }

    /// Checks the response to a fetch from `from`, whose batches before `end` are final.
    pub(crate) fn check_fetch(&mut self, from: Offset, fetched: &Fetched, end: Offset) {
        self.note(&fetched.records, end);
        let mut offsets = (from.0..).zip(headers_of(&fetched.records));
        let is_whole = self.is_compacted || offsets.all(|(at, it)| it.base_offset.0 == at);
        self.require(is_whole, || format!("a fetch from {from} skips or repeats an offset"));
        let start = fetched.log_start;
        self.require(start <= self.deletable().0, || {
            format!("{HIDDEN}: the log starts at {start}")
        });
    }

    /// A `read_committed` consumer must always deliver the same batches before `end`.
    pub(crate) fn check_delivery(&mut self, fetched: &Fetched, end: Offset) {
        let mut listed = fetched.aborted.as_deref().unwrap_or_default().to_vec();
        let mut aborted: Vec<ProducerId> = Vec::new();
        for header in headers_of(&fetched.records).filter(|it| it.base_offset < end) {
            let offset = header.base_offset;
            aborted.extend(listed.extract_if(.., |it| it.1 <= offset).map(|it| it.0));
            let Some(entry) = self.entries.get_mut(&offset) else { continue };
            if entry.marker == Some(Marker::Abort) {
                aborted.retain(|it| *it != header.producer_id);
            } else if entry.marker.is_none() {
                let is_delivered = !aborted.contains(&header.producer_id);
                let is_same = *entry.is_delivered.get_or_insert(is_delivered) == is_delivered;
                self.require(is_same, || format!("isolation: offset {offset} changes its outcome"));
            }
        }
    }

    /// At the end, each transactional batch was delivered if and only if its marker is a commit.
    pub(crate) fn check_outcomes(&self) {
        let mut markers = BTreeMap::new();
        for (offset, entry) in self.entries.iter().rev() {
            let producer = entry.header.producer_id;
            if let Some(marker) = entry.marker {
                markers.insert(producer, marker);
            } else if let Some((marker, was)) = markers.get(&producer).zip(entry.is_delivered) {
                self.require(was == (*marker == Marker::Commit), || {
                    format!("isolation: offset {offset} has the wrong outcome for its {marker:?}")
                });
            }
        }
    }

    /// At the end, a replica knows the producers of all retained batches, also of those that it
    /// has never had on its disk, and no producer whose batches were never committed.
    pub(crate) fn check_producers(&self, node: NodeId, active: &[ActiveProducer]) {
        let retained = self.entries.range(self.deletable()..).map(|(_, it)| it.header.producer_id);
        let expected: BTreeSet<_> = retained.collect();
        let found: BTreeSet<_> = active.iter().map(|it| it.id).collect();
        let invented = found.difference(&expected).filter(|_| self.deletable() == Offset(0));
        let wrong = expected.difference(&found).chain(invented).next();
        self.require(self.is_compacted || wrong.is_none(), || {
            let is_known = wrong.is_some_and(|id| found.contains(id));
            format!("{node:?} {} {wrong:?}", if is_known { "invents" } else { "has forgotten" })
        });
    }

    /// The leader epoch of the batch at `offset`, if that is known.
    pub(crate) fn epoch_at(&self, offset: Offset) -> Option<i32> {
        self.entries.get(&offset).map(|entry| entry.header.partition_leader_epoch.0)
    }

    /// The timestamp of a batch at or after `offset`.
    pub(crate) fn timestamp_near(&self, offset: Offset) -> Option<i64> {
        self.entries.range(offset..).next().map(|(_, entry)| entry.header.max_timestamp_ms)
    }

    /// A look-up of `ms` has found `found`. It must not have missed a batch before `end`.
    pub(crate) fn check_search(&self, ms: i64, found: Option<Offset>, end: Offset) {
        let matches = |entry: &Entry| entry.is_searchable && entry.header.max_timestamp_ms >= ms;
        let retained = self.entries.range(self.deletable()..);
        let mut earlier = retained.take_while(|(at, _)| **at < found.unwrap_or(end).min(end));
        let missed = earlier.find(|(_, entry)| matches(entry)).map(|(at, _)| *at);
        let entry = found.filter(|at| *at < end).and_then(|at| self.entries.get(&at));
        self.require(missed.is_none() && entry.is_none_or(matches), || {
            format!("{HIDDEN}: a look-up of {ms} finds {found:?} and misses {missed:?}")
        });
    }

    /// A replica's `log`, after the batches that only the bucket has.
    pub(crate) fn whole_log(&mut self, log: &Chain) -> Chain {
        self.note(log, self.uploaded_end());
        if self.is_compacted {
            return log.clone();
        }
        let first = headers_of(log).next().map_or(Offset(i64::MAX), |it| it.base_offset);
        let older = headers_of(&self.upload.batches).take_while(|it| it.base_offset < first);
        let older = self.upload.batches.sub(0..older.map(|it| it.size_bytes()).sum());
        Slice::copy_of(&[older.to_vec(), log.to_vec()].concat()).into()
    }
}

/// Begins the text of a violation in which an offset gets another batch.
pub(crate) const REPLACED: &str = "a final batch is replaced";

/// Begins the text of a violation in which a client would skip retained records.
pub(crate) const HIDDEN: &str = "retained records are hidden";
