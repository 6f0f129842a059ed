//! Turns what the source returns for a partition into what is appended, without I/O.

use std::ops::Range;

use millrace_engine::{
    batch::{EndMarker, Header, Marker},
    io::buf::{Chain, Slice},
    types::{Offset, ProducerIdAndEpoch},
};

use crate::mirror::{
    batches::Batches, checkpoints::Checkpoint, inventory::COPY_AGAIN, planted::is_planted,
};

/// An empty batch spans up to 2^31 offsets. A gap that needs more than this many takes several
/// appends, so that a declared offset does not decide how much memory is used.
const WIDE_BATCHES_MAX: usize = 16;

/// One partition's part of a fetch response, and what applies to it.
#[derive(Clone, Debug)]
pub(crate) struct Fetched<'a> {
    pub records: &'a Chain,
    /// From the source's log start to its high watermark.
    pub offsets: Range<i64>,
    /// From the request to the response, in ms since the Unix epoch.
    pub time_ms: Range<i64>,
    /// `delete.retention.ms`, if the topic is compacted.
    pub tombstone_ms: Option<i64>,
    /// Whether it was the fetch's first partition, which gets a whole batch of any size.
    pub is_first: bool,
    /// The most batches to take.
    pub batches_max: usize,
}

/// The position of a partition that has passed its check.
#[derive(Clone, Debug)]
pub(crate) struct Cursor {
    /// The checkpoint that holds once all appends so far are committed.
    sent: Checkpoint,
    source_start: i64,
    /// False for a new copy, which skips nothing by starting at the source's log start.
    has_begun: bool,
    /// The open transactions of a copy that ends below the source's log start.
    overtaken: Vec<ProducerIdAndEpoch>,
    /// A high watermark that the copy has yet to reach, and when the source had it.
    goal: Option<(i64, i64)>,
    unexplained_gap: Option<i64>,
}

impl Cursor {
    pub(crate) fn new(
        sent: Checkpoint,
        source_start: i64,
        overtaken: Vec<ProducerIdAndEpoch>,
    ) -> Self {
        Self {
            has_begun: sent.offset > 0,
            sent,
            source_start,
            overtaken,
            goal: None,
            unexplained_gap: None,
        }
    }

    pub(crate) fn checkpoint(&self) -> &Checkpoint {
        &self.sent
    }

    pub(crate) fn source_start(&self) -> i64 {
        self.source_start
    }

    /// The start of the first gap that was filled although the topic is not compacted.
    pub(crate) fn unexplained_gap(&self) -> Option<i64> {
        self.unexplained_gap
    }

    pub(crate) fn fetch_offset(&self) -> i64 {
        self.sent.offset.max(self.source_start)
    }

    /// Returns the bytes to append and the number of the source's batches in them, or the reason to
    /// stop the partition.
    pub(crate) fn advance(&mut self, fetched: &Fetched<'_>) -> Result<(Chain, usize), String> {
        let (before, fetched_at) = (self.sent.offset, self.fetch_offset());
        let batches =
            Batches::split(fetched.records, before).map_err(|it| corrupt(fetched_at, it))?;
        if fetched.is_first && !fetched.records.is_empty() && batches.list().is_empty() {
            return Err(corrupt(fetched_at, "its length or its offset is wrong"));
        }
        self.source_start = self.source_start.max(fetched.offsets.start);
        // A copy that keeps no earlier record needs no tombstone.
        let starts_anew = before <= self.source_start;
        if starts_anew {
            self.sent.safe_ms = fetched.time_ms.start;
        }
        let behind_ms = fetched.time_ms.end - self.sent.safe_ms;
        let exceeded_ms = self.sent.tombstone_ms.filter(|it| behind_ms > *it && !starts_anew);
        let mut output = Output { batches: &batches, copied: Vec::new(), run: 0..0, wide: 0 };
        // The start of a log that has records can lie inside a batch, so only that batch tells.
        let first = batches.list().first().map(|it| it.header.base_offset.0.min(fetched_at));
        if let Some(first) = first.or((fetched.offsets.end == fetched_at).then_some(fetched_at)) {
            self.skip_to(first, fetched.time_ms.start, &mut output)?;
        }
        let mut count = 0;
        for batch in batches.list().iter().take(fetched.batches_max) {
            let header = &batch.header;
            let follows_gap = header.base_offset.0 > self.sent.offset;
            // No CRC covers the base offset, so it is trusted once the next batch agrees with it.
            let is_last = batches.end().filter(|it| *it < fetched.offsets.end)
                == Some(header.next_offset().0);
            if follows_gap && is_last && (count > 0 || !fetched.is_first) {
                break;
            }
            match self.objection(header, fetched.offsets.end, exceeded_ms) {
                Some(reason) if count == 0 => return Err(reason),
                Some(_) => break,
                None => count += 1,
            }
            if follows_gap && self.sent.offset >= fetched_at && self.sent.tombstone_ms.is_none() {
                self.unexplained_gap.get_or_insert(self.sent.offset);
            }
            // Only an empty batch can start below the copy's end. Its remainder is a gap.
            let is_whole = header.base_offset.0 >= self.sent.offset;
            let gap_end = if is_whole { header.base_offset } else { header.next_offset() };
            if !self.fill_gap(gap_end.0, &mut output) {
                break;
            }
            if is_whole {
                output.push_batch(batch.span.clone());
                self.sent.offset = header.next_offset().0;
                self.sent.epoch = Some(header.partition_leader_epoch.0).filter(|it| *it >= 0);
            }
        }
        self.note_source_end(fetched);
        Ok((output.finish(), count))
    }

    /// Fills the offsets that the source has deleted. They may have had the markers of transactions
    /// that are open in the copy, so these get new ones. Their outcome does not matter, because the
    /// same append deletes their records.
    fn skip_to(&mut self, end: i64, now_ms: i64, output: &mut Output<'_>) -> Result<(), String> {
        let (from, overtaken) = (self.sent.offset, std::mem::take(&mut self.overtaken));
        for producer in overtaken.into_iter().filter(|_| from < end) {
            if self.sent.offset == end {
                return Err(format!(
                    "the source deleted the records from offset {from} before they were copied, \
                     and transactions may have ended there; {COPY_AGAIN}"
                ));
            }
            let marker = EndMarker { outcome: Marker::Abort, coordinator_epoch: 0 };
            let batch = marker.batch(producer, now_ms);
            output.push_new(
                &Header { base_offset: Offset(self.sent.offset), ..batch.header }.encode(),
            );
            output.push_new(&batch.payload.to_vec());
            (self.sent.offset, self.sent.epoch) = (self.sent.offset + 1, None);
        }
        self.fill_gap(end, output);
        if self.has_begun {
            self.sent.skipped = self.sent.skipped.saturating_add(self.sent.offset - from);
        }
        Ok(())
    }

    /// Why the batch must not be copied. `exceeded_ms` is set if tombstones may have expired.
    fn objection(
        &self,
        header: &Header,
        source_end: i64,
        exceeded_ms: Option<i64>,
    ) -> Option<String> {
        let (base, end) = (header.base_offset.0, self.sent.offset);
        if base < end && header.record_count > 0 {
            return Some(format!(
                "the source has other records than were copied: the copy ends at offset {end}, \
                 inside one of the source's batches; {COPY_AGAIN}"
            ));
        }
        if base > end && header.next_offset().0 > source_end {
            return Some(corrupt(self.fetch_offset(), "a batch lies beyond the high watermark"));
        }
        let has_gap = base > end || header.record_count <= header.last_offset_delta;
        exceeded_ms.filter(|_| has_gap && !is_planted("ignore-missed-tombstone")).map(|limit| {
            format!(
                "a tombstone or an abort marker may have been missed: the source compacted records \
                 from offset {end} on while the mirror was behind for longer than \
                 delete.retention.ms ({limit}); raise that setting on the source; {COPY_AGAIN}"
            )
        })
    }

    /// Adds empty batches up to `end`, and returns whether they reach it.
    fn fill_gap(&mut self, end: i64, output: &mut Output<'_>) -> bool {
        while self.sent.offset < end && output.wide < WIDE_BATCHES_MAX {
            let from = self.sent.offset;
            let header = Header::of_gap(Offset(from), end - from);
            output.push_new(&header.encode());
            (self.sent.offset, self.sent.epoch) = (header.next_offset().0, None);
            output.wide += usize::from(self.sent.offset < end);
        }
        self.sent.offset >= end
    }

    fn note_source_end(&mut self, fetched: &Fetched<'_>) {
        let (sent, end, time_ms) = (&mut self.sent, fetched.offsets.end, fetched.time_ms.start);
        (sent.source_end, sent.seen_ms) = (end.max(sent.offset), time_ms);
        let goals = [self.goal.take(), Some((end, time_ms))];
        for (end, time_ms) in goals.into_iter().flatten() {
            if sent.offset >= end {
                (sent.complete_ms, sent.safe_ms) = (time_ms, sent.safe_ms.max(time_ms));
                sent.tombstone_ms = fetched.tombstone_ms;
            } else {
                self.goal.get_or_insert((end, time_ms));
            }
        }
    }
}

/// The reason to stop at a batch that cannot be copied.
pub(crate) fn corrupt(offset: i64, what: &str) -> String {
    format!(
        "the source's batch at offset {offset} is corrupt ({what}); make an intact replica the \
         leader, and run the mirror with --retry-stopped; without such a replica, delete the \
         source's records up to that batch, which loses all earlier records on both sides"
    )
}

/// The bytes of an append. They share the memory of the fetch response, unless they have gaps.
struct Output<'a> {
    batches: &'a Batches,
    /// A copy of all up to the last gap. A buffer for each gap would take a page of memory.
    copied: Vec<u8>,
    /// The adjacent batches that follow `copied`.
    run: Range<usize>,
    /// The number of empty batches that did not close their gap.
    wide: usize,
}

impl Output<'_> {
    fn push_batch(&mut self, span: Range<usize>) {
        if self.run.end != span.start {
            self.end_run();
            self.run.start = span.start;
        }
        self.run.end = span.end;
    }

    fn push_new(&mut self, bytes: &[u8]) {
        self.end_run();
        self.copied.extend_from_slice(bytes);
    }

    fn end_run(&mut self) {
        let run = self.batches.bytes(std::mem::take(&mut self.run));
        run.slices().iter().for_each(|slice| self.copied.extend_from_slice(slice));
    }

    fn finish(self) -> Chain {
        let run = self.batches.bytes(self.run);
        if self.copied.is_empty() {
            return run;
        }
        let mut bytes = Chain::from(Slice::copy_of(&self.copied));
        run.slices().iter().for_each(|slice| bytes.push(slice.clone()));
        bytes
    }
}
