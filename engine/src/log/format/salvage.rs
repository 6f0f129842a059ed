//! Finds the intact batches in a segment file that has corrupt parts. Nothing here writes.
//!
//! Unlike the scanner, it goes on after an invalid batch. It trusts that batch's length if the next
//! batch confirms it, and otherwise searches byte by byte. A search can find a batch inside a
//! record's value, so the results are never served as part of the log.

use std::{io, ops::Range};

use super::{in_memory, recycle_guard::RecycleGuard, scan::CHECKED_FROM};
use crate::{
    batch::{HEADER_BYTES, Header},
    crc::crc32c_append,
    io::{
        DiskFile,
        buf::{Chain, Slice},
    },
    limits::{READ_CHUNK_BYTES, SALVAGE_WASTE_TIMES, SEGMENT_OFFSETS_MAX},
    types::Offset,
};

/// The position and the value of the magic byte in a batch.
const MAGIC: (usize, u8) = (16, 2);

/// Walks the intact batches of one file.
pub(crate) struct Salvager<F> {
    file: F,
    /// The part of the file after the last intact batch.
    rest: Range<u64>,
    base: Offset,
    guard: Option<RecycleGuard>,
    /// How many more bytes may be read for checksums that turn out wrong.
    spare_bytes: u64,
    piece: Slice,
    piece_at: u64,
}

impl<F: DiskFile> Salvager<F> {
    /// A walk over the `range` of a file that holds no offset below `base`.
    pub(crate) fn new(
        file: F,
        range: Range<u64>,
        base: Offset,
        guard: Option<RecycleGuard>,
    ) -> Self {
        assert!(range.start <= range.end, "the range lies within its file");
        let spare_bytes = range.end.saturating_mul(SALVAGE_WASTE_TIMES);
        Self {
            file,
            rest: range,
            base,
            guard,
            spare_bytes,
            piece: Slice::copy_of(&[]),
            piece_at: 0,
        }
    }

    /// The part of the file after the last intact batch.
    pub(crate) fn rest(&self) -> Range<u64> {
        self.rest.clone()
    }

    /// The next intact batch that starts before the file position `limit`, and its position.
    pub(crate) async fn next(&mut self, limit: u64) -> io::Result<Option<(u64, Header)>> {
        let mut at = self.rest.start;
        while at < limit && at + HEADER_BYTES as u64 <= self.rest.end && self.spare_bytes > 0 {
            if let Some(header) = self.header_at(at).await? {
                let end = at + header.size_bytes() as u64;
                let mut crc = 0;
                let checked = at + CHECKED_FROM as u64..end;
                self.read(checked, |piece| crc = crc32c_append(crc, &piece)).await?;
                if crc == header.crc {
                    self.rest.start = end;
                    return Ok(Some((at, header)));
                }
                self.spare_bytes = self.spare_bytes.saturating_sub(end - at);
                let next = self.header_at(end).await?;
                if next.is_some_and(|next| next.base_offset == header.next_offset()) {
                    at = end;
                    continue;
                }
            }
            let piece = self.load(at, HEADER_BYTES).await?;
            let later = &piece[MAGIC.0 + 1..];
            at += 1 + later.iter().position(|byte| *byte == MAGIC.1).unwrap_or(later.len()) as u64;
        }
        Ok(None)
    }

    /// The bytes after the header of the batch that was just returned.
    pub(crate) async fn payload(&mut self, header: &Header) -> io::Result<Chain> {
        let (mut payload, end) = (Chain::new(), self.rest.start);
        self.read(end - header.payload_bytes() as u64..end, |piece| payload.push(piece)).await?;
        assert_eq!(payload.len(), header.payload_bytes(), "a short read is an error");
        Ok(payload)
    }

    /// The header at a file position, if a batch of this segment can have it.
    async fn header_at(&mut self, at: u64) -> io::Result<Option<Header>> {
        if at + HEADER_BYTES as u64 > self.rest.end {
            return Ok(None);
        }
        let offsets = self.base.0..self.base.0.saturating_add(SEGMENT_OFFSETS_MAX);
        Ok(Header::from_prefix(&self.load(at, HEADER_BYTES).await?).filter(|header| {
            header.is_plausible()
                && offsets.contains(&header.last_offset().0)
                && at + header.size_bytes() as u64 <= self.rest.end
                && self.guard.is_none_or(|guard| guard.admits(header))
        }))
    }

    async fn read(&mut self, mut range: Range<u64>, mut take: impl FnMut(Slice)) -> io::Result<()> {
        while !range.is_empty() {
            let piece = self.load(range.start, 1).await?;
            let length = piece.len().min(in_memory(range.end - range.start));
            take(piece.sub(0..length));
            range.start += length as u64;
        }
        Ok(())
    }

    /// At least `least` bytes from a file position on.
    async fn load(&mut self, at: u64, least: usize) -> io::Result<Slice> {
        assert!(at + least as u64 <= self.rest.end, "reads stay within the range");
        if at < self.piece_at || at + least as u64 > self.piece_at + self.piece.len() as u64 {
            let length = in_memory(self.rest.end - at).min(READ_CHUNK_BYTES);
            (self.piece, self.piece_at) = (self.file.read_at(at, length).await?, at);
            if self.piece.len() < least {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
        }
        Ok(self.piece.sub(in_memory(at - self.piece_at)..self.piece.len()))
    }
}
