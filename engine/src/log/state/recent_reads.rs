//! Where the last cold reads of a log began and ended. A reader that continues or repeats its read
//! finds its file position here, and needs no index.
//!
//! Unlike read-ahead streams, these entries hold no buffers. So they do not expire, and other logs
//! do not evict them. The batches of a segment's generation never move, so none becomes wrong.

use std::ops::Range;

use super::segment::Segment;
use crate::{
    limits::{INDEX_SPACING_MAX_BYTES, RECENT_READS},
    types::Offset,
};

/// The verified batches that one read returned.
pub(crate) struct RecentRead {
    /// The base offset and the generation of their segment.
    pub(crate) segment: (Offset, u64),
    /// Their offsets, which may begin with a gap.
    pub(crate) offsets: Range<Offset>,
    /// Their file positions.
    pub(crate) positions: Range<u64>,
}

impl RecentRead {
    /// Whether `offset` is in this read, and skipping to it costs no more than a seek.
    fn leads_to(&self, offset: Offset) -> bool {
        let is_short = self.positions.end - self.positions.start <= INDEX_SPACING_MAX_BYTES;
        is_short && self.offsets.start < offset && offset < self.offsets.end
    }
}

/// The last read of each reader, oldest first.
#[derive(Default)]
pub(crate) struct RecentReads(Vec<RecentRead>);

impl RecentReads {
    /// The file position of the first batch from `offset` on, if a read began or ended there.
    pub(crate) fn position<F>(&self, segment: &Segment<F>, offset: Offset) -> Option<u64> {
        let mut reads = self.0.iter().filter(|it| it.segment == (segment.base, segment.generation));
        reads.find_map(|RecentRead { offsets, positions, .. }| {
            let continued = (offsets.end == offset).then_some(positions.end);
            continued.or((offsets.start == offset).then_some(positions.start))
        })
    }

    /// The first offset and file position of a short read that went beyond `offset`. A share
    /// consumer takes only a part of each read, and continues inside it.
    pub(crate) fn start_before<F>(
        &self,
        segment: &Segment<F>,
        offset: Offset,
    ) -> Option<(Offset, u64)> {
        let mut reads = self.0.iter().filter(|it| it.segment == (segment.base, segment.generation));
        reads.rfind(|it| it.leads_to(offset)).map(|it| (it.offsets.start, it.positions.start))
    }

    /// Adds `read` in place of the one that it continues, so that a fast reader does not evict the
    /// slow ones. A repeated read gets a second entry, because it may be another reader's.
    pub(crate) fn add(&mut self, read: RecentRead) {
        assert!(!read.positions.is_empty(), "a read has returned a batch");
        let start = read.offsets.start;
        let continued = self.0.iter().position(|it| it.offsets.end == start);
        let continued = continued.or_else(|| self.0.iter().position(|it| it.leads_to(start)));
        let mut repeated = (0..self.0.len()).filter(|at| self.0[*at].offsets == read.offsets);
        let oldest = (self.0.len() >= RECENT_READS).then_some(0);
        if let Some(replaced) = continued.or_else(|| repeated.nth(1)).or(oldest) {
            self.0.remove(replaced);
        }
        self.0.push(read);
        assert!(self.0.len() <= RECENT_READS, "the remembered reads are bounded");
    }
}
