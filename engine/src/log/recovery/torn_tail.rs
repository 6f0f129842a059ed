//! Tells corruption from a torn write, where a segment's valid batches end after the known durable
//! end. A torn batch was never acknowledged. A corrupt one may have been.

use std::{io, ops::Range};

use crate::{
    batch::{HEADER_BYTES, Header},
    crc::{crc32c, is_one_bit_off},
    io::DiskFile,
    limits::{BIT_FLIP_SEARCH_BYTES, DIRECT_ALIGNMENT_BYTES, READ_CHUNK_BYTES},
    log::{
        format::{in_memory, scan::CHECKED_FROM, stale_contents::StaleContents},
        state::volume::Interruption,
    },
    types::Offset,
};

/// The position of the checksum in a batch.
const CHECKSUM_AT: usize = CHECKED_FROM - 4;

/// The part of a segment's file after its last valid batch.
pub(super) struct TornTail {
    pub(super) range: Range<u64>,
    /// How much of it was written to.
    pub(super) torn_bytes: u64,
    /// The offset at which the next batch would begin.
    pub(super) end: Offset,
    pub(super) stale: StaleContents,
}

impl TornTail {
    /// Whether no write that ended with `interruption` explains these bytes.
    pub(super) async fn is_corrupt(
        &self,
        file: &impl DiskFile,
        interruption: Interruption,
    ) -> io::Result<bool> {
        assert!(self.range.start <= self.range.end, "batches lie within their file");
        if self.torn_bytes == 0 {
            return Ok(false);
        }
        let end = self.range.end.min(self.range.start + BIT_FLIP_SEARCH_BYTES as u64);
        let mut bytes = Vec::new();
        for at in (self.range.start..end).step_by(READ_CHUNK_BYTES) {
            let length = in_memory(end - at).min(READ_CHUNK_BYTES);
            bytes.extend_from_slice(&file.read_at(at, length).await?);
        }
        let is_killed = interruption == Interruption::Kill;
        Ok((is_killed && !self.is_unfinished(&bytes)) || self.has_flipped_bit(&bytes))
    }

    /// Whether the bytes are the start of a batch whose last block was never written. A kill leaves
    /// nothing else, because the kernel completes the writes that it has.
    fn is_unfinished(&self, bytes: &[u8]) -> bool {
        let block_bytes = DIRECT_ALIGNMENT_BYTES as u64;
        let header = Header::from_prefix(bytes).filter(Header::is_plausible);
        if header.is_none() && self.stale != StaleContents::Zeros {
            return true;
        }
        let size = header.map_or(HEADER_BYTES, |header| header.size_bytes()) as u64;
        let start = self.range.start;
        // Among stale batches, only a later batch shows that this one was written whole.
        let written_bytes = if self.stale == StaleContents::Zeros { self.torn_bytes } else { 1 };
        let written_end = (start + written_bytes).next_multiple_of(block_bytes);
        self.range.end.is_multiple_of(block_bytes)
            && self.torn_bytes <= size
            && written_end < start + size
    }

    /// Whether changing one bit makes the bytes start with the next batch.
    fn has_flipped_bit(&self, bytes: &[u8]) -> bool {
        let Some(found) = bytes.first_chunk::<HEADER_BYTES>() else { return false };
        let checked = |header: &Header| {
            let batch = bytes.get(..header.size_bytes()).filter(|_| header.base_offset == self.end);
            batch?.get(CHECKED_FROM..)
        };
        let is_next = |header: Header| {
            header.is_plausible()
                && self.stale.guard().is_none_or(|guard| guard.admits(&header))
                && checked(&header).is_some_and(|checked| crc32c(checked) == header.crc)
        };
        let flipped = |bit: usize| {
            let mut header = *found;
            header[bit / 8] ^= 1 << (bit % 8);
            Header::parse(&header)
        };
        let header = Header::parse(found);
        (0..CHECKSUM_AT * 8).map(flipped).any(is_next)
            || checked(&header).is_some_and(|checked| is_one_bit_off(checked, header.crc))
    }
}
