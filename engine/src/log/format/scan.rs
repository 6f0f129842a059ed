//! Scans a segment file batch by batch and validates each batch. Nothing here writes.
//!
//! A batch is valid if its header is plausible, its checksum matches and its offset follows the
//! previous batch. In a recycled file it must also pass the [`RecycleGuard`].
//!
//! The checksum does not cover the base offset, and in a log with legal gaps a flipped bit can look
//! like a gap. So the scanner also rejects a batch that overlaps the next segment, that is too far
//! from the base offset for an index entry, or that follows a gap and overlaps the next batch.

use std::io;

use super::{in_memory, recycle_guard::RecycleGuard};
use crate::{
    batch::{EndMarker, HEADER_BYTES, Header},
    crc::crc32c_append,
    io::{
        DiskFile,
        buf::{Chain, Slice},
    },
    limits::{OFFSETS, READ_CHUNK_BYTES, SEGMENT_OFFSETS_MAX},
    log::producers::Producers,
    planted::{Bug, is_planted},
    types::Offset,
};

/// Header bytes under the checksum start here.
pub(crate) const CHECKED_FROM: usize = 21;

/// What an operator can do about batches that are corrupt.
pub(crate) const REMEDY: &str = "stop the broker and restore the file from a backup, or have \
    consumers seek past the corrupt records, which loses them";

/// The batch with this header, at a file position, is not what was written.
pub(crate) fn wrong_checksum(header: &Header, position: u64) -> io::Error {
    let (first, last) = (header.base_offset, header.last_offset());
    let text = format!(
        "a wrong checksum in the batch of offsets {first} to {last} at file position {position}"
    );
    io::Error::new(io::ErrorKind::InvalidData, text)
}

/// What lies at a file position is no batch that leads on to `offset`.
pub(crate) fn no_batch(offset: Offset, position: u64) -> io::Error {
    let text = format!("no valid batch at file position {position} while seeking offset {offset}");
    io::Error::new(io::ErrorKind::InvalidData, text)
}

/// The offset below which gaps are legal, in a log that Kafka wrote or that was compacted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct DenseFrom(pub(crate) Offset);

impl DenseFrom {
    /// Gaps are legal anywhere.
    pub(crate) const NEVER: Self = Self(Offset(*OFFSETS.end()));

    /// Whether a batch or segment at `next` continues what ended at `expected`.
    pub(crate) fn continues(self, expected: Offset, next: Offset) -> bool {
        next == expected || (next > expected && next <= self.0)
    }
}

/// Whether the checksum of the batch with this header fits what `file` has at `position`. The batch
/// lies within the file; one piece of it is in memory at a time.
pub(crate) async fn is_intact_at<F: DiskFile>(
    file: F,
    position: u64,
    header: &Header,
) -> io::Result<bool> {
    let end = position + header.size_bytes() as u64;
    let mut scanner = Scanner::new(file, end, header.base_offset, DenseFrom::NEVER);
    scanner.position = position;
    Ok(scanner.checksum(header).await? == header.crc)
}

/// Walks the batches of one file.
pub(crate) struct Scanner<F> {
    file: F,
    length: u64,
    position: u64,
    /// Offset behind the last one that the segment can hold.
    most: Offset,
    expected: Offset,
    dense_from: DenseFrom,
    guard: Option<RecycleGuard>,
    piece: Slice,
    piece_at: u64,
}

impl<F: DiskFile> Scanner<F> {
    /// A walk over `file` of `length` bytes whose first batch starts at or after `base`.
    pub(crate) fn new(file: F, length: u64, base: Offset, dense_from: DenseFrom) -> Self {
        let most = Offset(base.0.saturating_add(SEGMENT_OFFSETS_MAX));
        let piece = Slice::copy_of(&[]);
        Self {
            file,
            length,
            position: 0,
            most,
            expected: base,
            dense_from,
            guard: None,
            piece,
            piece_at: 0,
        }
    }

    /// The same where the segment behind this one, if there is one, begins at `next`.
    pub(crate) fn up_to(mut self, next: Option<Offset>) -> Self {
        self.most = next.map_or(self.most, |next| next.min(self.most));
        self
    }

    /// The same from file position `position` on, where the batches before `end` end.
    pub(crate) fn behind(mut self, position: u64, end: Offset) -> Self {
        assert!(position <= self.length, "a walk begins within its file");
        (self.position, self.expected) = (position, end);
        self
    }

    /// The same where the file may be a recycled one.
    pub(crate) fn within(mut self, guard: Option<RecycleGuard>) -> Self {
        self.guard = guard.filter(|_| !is_planted(Bug::BelieveRecycledBytes));
        self
    }

    /// File position behind the last batch that counted.
    pub(crate) fn position(&self) -> u64 {
        self.position
    }

    /// Offset behind the last batch that counted.
    pub(crate) fn end(&self) -> Offset {
        self.expected
    }

    /// Why [`Scanner::next`] has come to an end here.
    pub(crate) async fn flaw(&mut self) -> io::Result<io::Error> {
        Ok(match self.peek().await? {
            Some(header) if self.checksum(&header).await? != header.crc => {
                wrong_checksum(&header, self.position)
            }
            _ => no_batch(self.expected, self.position),
        })
    }

    /// The next batch that counts, checksum included; `None` at the first that does not.
    pub(crate) async fn next(&mut self) -> io::Result<Option<Header>> {
        let Some(header) = self.peek().await? else { return Ok(None) };
        if self.checksum(&header).await? != header.crc || self.is_contradicted(&header).await? {
            return Ok(None);
        }
        self.step_over(&header);
        Ok(Some(header))
    }

    /// The next header that fits the chain, and whether the checksum of its batch fits too.
    pub(crate) async fn next_judged(&mut self) -> io::Result<Option<(Header, bool)>> {
        if let Some(header) = self.next().await? {
            return Ok(Some((header, true)));
        }
        Ok(self.next_header().await?.map(|header| (header, false)))
    }

    /// The bytes after the header of the batch that the walk has just passed.
    pub(crate) async fn payload(&self, header: &Header) -> io::Result<Chain> {
        let mut payload = Chain::new();
        let start = self.position - header.payload_bytes() as u64;
        for at in (start..self.position).step_by(READ_CHUNK_BYTES) {
            let left = in_memory(self.position - at);
            payload.push(self.file.read_at(at, left.min(READ_CHUNK_BYTES)).await?);
        }
        Ok(payload)
    }

    /// Adds the batch that the walk has just passed to the state of the producers.
    pub(crate) async fn replay(
        &self,
        header: &Header,
        producers: &mut Producers,
    ) -> io::Result<()> {
        if !header.is_control() {
            producers.remember(header);
            return Ok(());
        }
        let loaded = self.loaded(self.position - header.payload_bytes() as u64);
        let marker = match loaded.len() >= header.payload_bytes() {
            true => EndMarker::parse(header, loaded),
            false => EndMarker::parse(header, &self.payload(header).await?.to_vec()),
        };
        marker.inspect(|marker| producers.remember_marker(header, *marker));
        Ok(())
    }

    /// The next header that fits the chain, without a look at the records.
    pub(crate) async fn next_header(&mut self) -> io::Result<Option<Header>> {
        let Some(header) = self.peek().await? else { return Ok(None) };
        if self.is_contradicted(&header).await? {
            return Ok(None);
        }
        self.step_over(&header);
        Ok(Some(header))
    }

    /// Whether the header behind this batch has an offset that it reaches, so that one of the two
    /// is corrupt. Asked where a gap lies before it, which its own offset alone tells of.
    async fn is_contradicted(&mut self, header: &Header) -> io::Result<bool> {
        if header.base_offset == self.expected {
            return Ok(false);
        }
        let next = self.header_at(self.position + header.size_bytes() as u64).await?;
        let next = next.filter(Header::is_plausible);
        Ok(next.is_some_and(|next| next.base_offset < header.next_offset()))
    }

    /// Whether a whole batch, checksum included, lies where the walk has ended: its offset, or the
    /// one before it, is corrupt. No torn write leaves that.
    pub(crate) async fn ends_at_misplaced(&mut self) -> io::Result<bool> {
        let Some(mut header) = self.header_at(self.position).await? else { return Ok(false) };
        header.base_offset = self.expected;
        let whole = header.is_plausible() && self.is_inside(&header);
        Ok(whole && self.checksum(&header).await? == header.crc)
    }

    fn step_over(&mut self, header: &Header) {
        self.position += header.size_bytes() as u64;
        assert!(self.position <= self.length, "a batch lies within its file");
        assert!(header.next_offset() > self.expected, "offsets ascend");
        self.expected = header.next_offset();
    }

    /// The next header, if a batch that continues the chain may be there.
    async fn peek(&mut self) -> io::Result<Option<Header>> {
        let header = self.header_at(self.position).await?;
        Ok(header.filter(|header| {
            let follows = self.dense_from.continues(self.expected, header.base_offset);
            let fits = follows && header.last_offset() < self.most;
            let is_new = self.guard.is_none_or(|guard| guard.admits(header));
            header.is_plausible() && fits && is_new && self.is_inside(header)
        }))
    }

    /// What lies where a header would at `position`.
    async fn header_at(&mut self, position: u64) -> io::Result<Option<Header>> {
        if position + HEADER_BYTES as u64 > self.length {
            return Ok(None);
        }
        if self.loaded(position).len() < HEADER_BYTES {
            self.load(position).await?;
        }
        Ok(Header::from_prefix(self.loaded(position)))
    }

    fn is_inside(&self, header: &Header) -> bool {
        self.position + header.size_bytes() as u64 <= self.length
    }

    async fn checksum(&mut self, header: &Header) -> io::Result<u32> {
        let end = self.position + header.size_bytes() as u64;
        let mut at = self.position + CHECKED_FROM as u64;
        let mut crc = 0;
        while at < end {
            if at < self.piece_at || at >= self.piece_end() {
                self.load(at).await?;
            }
            let left = in_memory(end - at);
            let bytes = self.loaded(at);
            let bytes = &bytes[..bytes.len().min(left)];
            if bytes.is_empty() {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            crc = crc32c_append(crc, bytes);
            at += bytes.len() as u64;
        }
        Ok(crc)
    }

    fn piece_end(&self) -> u64 {
        self.piece_at + self.piece.len() as u64
    }

    /// The bytes from file position `at` on that the last read has brought into memory, if any.
    pub(crate) fn loaded(&self, at: u64) -> &[u8] {
        let start = at.checked_sub(self.piece_at).and_then(|start| usize::try_from(start).ok());
        start.and_then(|start| self.piece.get(start..)).unwrap_or_default()
    }

    async fn load(&mut self, at: u64) -> io::Result<()> {
        let left = in_memory(self.length - at);
        self.piece = self.file.read_at(at, left.min(READ_CHUNK_BYTES)).await?;
        self.piece_at = at;
        Ok(())
    }
}
