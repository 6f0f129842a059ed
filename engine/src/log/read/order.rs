//! Checks the order of batches during a cold read.
//!
//! A batch's checksum covers neither its base offset nor its length. If either is corrupt, a reader
//! could silently skip batches or get them under wrong offsets. So each batch must start where the
//! previous one ended, or after a gap that compaction left. An indexed batch must match its index
//! entry, and the last batch must end where the segment does.
//!
//! After a gap, a corrupt offset looks valid until the next header contradicts it. An unindexed
//! batch whose offset has moved within the gaps around it cannot be detected. A corrupt length that
//! swallows the following batches looks like a gap, so a read at an offset in a gap verifies the
//! checksum of the preceding batch.

use std::{ops::Range, rc::Rc};

use crate::{
    batch::Header,
    log::format::{
        index::{IndexedBatch, Indexes},
        scan::DenseFrom,
    },
    types::Offset,
};

/// The order of the batches of one segment, as far as a walk has come.
pub(crate) struct Order {
    /// The offset looked for.
    from: Offset,
    /// Offsets of the segment.
    span: Range<Offset>,
    dense_from: DenseFrom,
    /// Offset behind the batch before; `None` where the walk begins with one that the index names,
    /// which says where that ends.
    expected: Option<Offset>,
    /// Whether the offsets of the last batch are beyond doubt.
    is_certain: bool,
    /// The next batch that the index names.
    named: Option<IndexedBatch>,
    /// What names those behind it, where gaps are legal: elsewhere the batches suffice.
    indexes: Option<Rc<Indexes>>,
}

impl Order {
    /// That of the batches with the offsets `span`, from `start` on, or from the first one, for who
    /// looks for `from`.
    pub(crate) fn new(
        from: Offset,
        span: Range<Offset>,
        dense_from: DenseFrom,
        start: Option<IndexedBatch>,
    ) -> Self {
        assert!(span.start <= span.end, "a segment does not end before it begins");
        let expected = start.is_none().then_some(span.start);
        Self { from, span, dense_from, expected, is_certain: true, named: start, indexes: None }
    }

    /// Has all batches compared with what `indexes` say of them.
    pub(crate) fn compare_with(&mut self, indexes: Rc<Indexes>) {
        self.indexes = Some(indexes);
        self.named = self.named.or_else(|| self.named_from(0));
    }

    /// Begins at file position `position` instead, where the batches before `offset` end.
    pub(crate) fn begin_at(&mut self, offset: Offset, position: u64) {
        assert!(offset <= self.from, "a walk does not begin after the offset that it looks for");
        self.expected = Some(offset);
        self.named = self.named_from(position);
    }

    fn named_from(&self, position: u64) -> Option<IndexedBatch> {
        self.indexes.as_ref()?.batch_from(self.span.start, position)
    }

    /// Takes the batch with this header, found at file position `position`, for the next one.
    /// Returns the offset behind it; `None`, with nothing changed, where it cannot be.
    pub(crate) fn take(&mut self, header: &Header, position: u64) -> Option<Offset> {
        let behind = position + header.size_bytes() as u64;
        let named = self.named.filter(|batch| batch.position < behind);
        let follows = match self.expected {
            Some(expected) => self.dense_from.continues(expected, header.base_offset),
            None => header.base_offset >= self.span.start,
        };
        let end = match named {
            Some(batch) if batch.position != position => return None,
            // Only its length matters, so that corruption to it is nothing to who reads behind it.
            Some(batch) if self.is_passed(batch) => batch.last_offset.plus(1),
            Some(batch) if batch.last_offset != header.last_offset() => return None,
            _ if !follows => self.end_if_passed(header)?,
            _ => header.next_offset(),
        };
        if end > self.span.end {
            return None;
        }
        self.is_certain = named.is_some() || self.expected == Some(header.base_offset);
        self.expected = Some(end);
        if named.is_some() {
            self.named = self.named_from(behind);
        }
        Some(end)
    }

    /// Whether the batch ends before the one looked for, which the walk has not come to.
    fn is_passed(&self, batch: IndexedBatch) -> bool {
        let is_ahead = self.expected.is_none_or(|expected| expected <= self.from);
        is_ahead && batch.last_offset < self.from
    }

    /// Where a batch with a corrupt base offset ends, if that is before the offset looked for.
    /// Without gaps its number of offsets tells, and the batch that is served has to agree.
    fn end_if_passed(&self, header: &Header) -> Option<Offset> {
        let start = self.expected.filter(|expected| *expected >= self.dense_from.0)?;
        Some(start.plus(i64::from(header.last_offset_delta) + 1)).filter(|end| *end <= self.from)
    }

    /// Whether the offsets of the last batch are beyond doubt. Else the next header, or the end of
    /// the segment, has to agree with them.
    pub(crate) fn is_certain(&self) -> bool {
        self.is_certain
    }

    /// Whether this next header speaks against the offsets of the last batch.
    pub(crate) fn goes_back(&self, header: &Header) -> bool {
        self.expected.is_some_and(|expected| header.base_offset < expected)
    }

    /// Whether the last batch ends where the segment does.
    pub(crate) fn is_complete(&self) -> bool {
        self.expected == Some(self.span.end)
    }
}
