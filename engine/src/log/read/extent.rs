//! Decides where a cold read ends, and how many bytes it asks of the disk.
//!
//! Only a batch's header tells whether the batch fits. So a read assumes that the next batches are
//! like the last one, and loads up to the header of the first one that would not fit. A wrong guess
//! costs another request or unused bytes, and never changes the result.

use super::ColdRead;
use crate::{
    limits::{BATCHES_PER_COLD_READ, DIRECT_ALIGNMENT_BYTES, SMALL_READ_BYTES},
    log::state::SeenBatch,
    types::Offset,
};

/// What one cold read has taken so far.
pub(super) struct Extent {
    read: ColdRead,
    taken_bytes: usize,
    batches_left: usize,
    /// The first offset that is still wanted.
    next: Offset,
    last: Option<SeenBatch>,
}

impl Extent {
    /// `last` is the batch at which an earlier read of the log has stopped.
    pub(super) fn new(read: ColdRead, last: Option<SeenBatch>) -> Self {
        Self { read, taken_bytes: 0, batches_left: BATCHES_PER_COLD_READ, next: read.from, last }
    }

    pub(super) fn last(&self) -> Option<SeenBatch> {
        self.last
    }

    /// Takes the next batch, which ends before offset `end`. Returns `false` if it does not fit.
    pub(super) fn take(&mut self, bytes: usize, end: Offset) -> bool {
        self.last = Some(SeenBatch { from: self.next, end, bytes });
        let fits = (bytes <= self.room() && self.batches_left > 0) || self.takes_any_size();
        if fits {
            (self.taken_bytes, self.next) = (self.taken_bytes + bytes, end);
            self.batches_left -= 1;
        }
        fits
    }

    /// Whether the first batch is known to be too large, so that the read returns nothing.
    pub(super) fn is_refused(&self) -> bool {
        let is_too_large =
            |it: SeenBatch| (it.from..it.end).contains(&self.next) && it.bytes > self.room();
        self.read.is_strict && self.taken_bytes == 0 && self.last.is_some_and(is_too_large)
    }

    /// Whether the read wants no further batch.
    pub(super) fn is_complete(&self) -> bool {
        self.room() == 0 || (self.next >= self.read.enough && self.taken_bytes >= SMALL_READ_BYTES)
    }

    /// The bytes to load if `missing` bytes are needed to reach the end of the next header.
    pub(super) fn bytes_to_load(&self, missing: usize) -> usize {
        let least = SMALL_READ_BYTES.saturating_sub(self.taken_bytes).max(DIRECT_ALIGNMENT_BYTES);
        missing.saturating_add(self.expected_bytes()).max(least)
    }

    /// The bytes that the read will probably still take.
    fn expected_bytes(&self) -> usize {
        let Some(last) = self.last else {
            let is_plain = !self.read.is_strict && self.read.enough >= self.read.up_to;
            return if is_plain { self.room() } else { 0 };
        };
        let room = if self.takes_any_size() { self.room().max(last.bytes) } else { self.room() };
        let fitting = if last.bytes > SMALL_READ_BYTES { room - room % last.bytes } else { room };
        let count = |from: Offset, end: Offset| {
            usize::try_from(end.0.saturating_sub(from.0).max(0)).unwrap_or(usize::MAX)
        };
        let end = self.read.enough.min(self.read.up_to);
        let batches = count(self.next, end).div_ceil(count(last.from, last.end).max(1));
        fitting.min(batches.min(self.batches_left).saturating_mul(last.bytes))
    }

    fn room(&self) -> usize {
        self.read.max_bytes.saturating_sub(self.taken_bytes)
    }

    fn takes_any_size(&self) -> bool {
        self.taken_bytes == 0 && !self.read.is_strict
    }
}
