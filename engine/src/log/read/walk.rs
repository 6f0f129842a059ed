//! Walks over the batch headers of a segment file, and collects the verified batches of one read.

use std::io;

use super::{ColdRead, extent::Extent, parallel, seek::Source};
use crate::{
    batch::{HEADER_BYTES, Header, checksum},
    io::{
        DiskFile, Env,
        buf::{Chain, Slice},
        scheduler::IoClass,
    },
    limits::{
        COLD_READ_TIME_NS, DIRECT_ALIGNMENT_BYTES, PARALLEL_READ_BYTES, READ_CHUNK_BYTES,
        RESPONSE_RESERVATION_MIN_BYTES,
    },
    log::{
        format::scan,
        state::{
            FileOf, Shared,
            pieces::{Pieces, chunk_bytes},
            recent_reads::RecentRead,
            volume::read_ahead::Prefetched,
        },
    },
    types::Offset,
};

/// A seek skips small batches in reads of at least this size, so that it needs few of them.
const SKIP_READ_BYTES: usize = (64 << 10) - DIRECT_ALIGNMENT_BYTES;

/// Whether a walk has ended because buffers were short or its time was up.
pub(super) fn has_given_up(error: &io::Error) -> bool {
    error.kind() == io::ErrorKind::WouldBlock
}

/// A batch that a walk has come to.
struct WalkedBatch {
    header: Header,
    bytes: usize,
    /// Offset behind it.
    next: Offset,
}

/// Where an answer ends.
#[derive(Clone, Copy)]
struct ResponseEnd {
    /// Where in the chain its last batch ends.
    end: usize,
    /// Offset behind it.
    next: Offset,
}

/// A walk over one segment's headers that keeps the bytes it read.
pub(super) struct Walk<'a, E: Env> {
    shared: &'a Shared<E>,
    source: Source<FileOf<E>>,
    class: IoClass,
    /// Whether it may end without a batch.
    is_strict: bool,
    began_ns: u64,
    /// The reads after `chain`.
    pieces: Pieces,
    /// Offset in `chain` of the batch looked at.
    at: usize,
    /// What was read from `source.position` on.
    chain: Chain,
    from: Offset,
    /// The last batch stepped over, and its file position.
    passed: Option<(Header, u64)>,
    /// Where in `chain` the answer begins, once found.
    first: Option<usize>,
    /// Where those batches of the answer end that are in `chain` as a whole.
    whole: usize,
    /// Where the answer ends; `None` when memory was short.
    reached: Option<ResponseEnd>,
    /// The same with the last batch, while the next one may say that its offsets are corrupt.
    doubtful: Option<ResponseEnd>,
    /// The response, once its checksums are verified.
    served: Option<RecentRead>,
}

impl<'a, E: Env> Walk<'a, E> {
    /// A walk from the position of `source`, with the bytes that were read `ahead` from there.
    pub(super) fn new(
        shared: &'a Shared<E>,
        source: Source<FileOf<E>>,
        ColdRead { from, class, is_strict, .. }: ColdRead,
        ahead: Option<Prefetched>,
    ) -> Self {
        let ahead = ahead.filter(|it| (it.base, it.generation) == (source.base, source.generation));
        let (chain, pieces) = ahead.map(|it| (it.bytes, it.pieces)).unwrap_or_default();
        assert!(source.position <= source.size, "a walk starts within its segment");
        let (passed, first, whole, reached, doubtful) = (None, None, 0, None, None);
        Self {
            shared,
            source,
            class,
            is_strict,
            began_ns: shared.env.monotonic_ns(),
            pieces,
            at: 0,
            chain,
            from,
            passed,
            first,
            whole,
            reached,
            doubtful,
            served: None,
        }
    }

    /// The batches that [`Walk::collect`] has returned.
    pub(super) fn take_served(&mut self) -> Option<RecentRead> {
        self.served.take()
    }

    /// The offset at which the reader goes on, and what was read beyond the response.
    pub(super) fn into_rest(mut self) -> Option<(Offset, Prefetched)> {
        let ResponseEnd { end, next } = self.reached?;
        let Source { base, generation, position, .. } = self.source;
        self.pieces.skip_to(position + self.chain.len() as u64);
        let bytes = self.chain.sub(end.min(self.chain.len())..self.chain.len());
        let position = position + end as u64;
        Some((next, Prefetched { base, generation, position, bytes, pieces: self.pieces }))
    }

    /// If memory or time runs out or the file is corrupt, this returns the whole batches before
    /// that point. The read of the next batch gets the error.
    pub(super) async fn collect(
        &mut self,
        extent: &mut Extent,
        up_to: Offset,
    ) -> io::Result<Chain> {
        let walked = self.walk(extent, up_to).await;
        let (Some(first), Some(ResponseEnd { mut end, .. })) = (self.first, self.reached) else {
            return walked.map(|()| Chain::new());
        };
        while self.chain.len() < end {
            match self.load(end - self.chain.len()).await {
                Ok(()) => {}
                Err(_) if self.has_one() => {
                    end = self.whole;
                    self.reached = None;
                }
                Err(error) => return Err(error),
            }
        }
        assert!(self.source.position + end as u64 <= self.source.size, "within the segment");
        self.intact_part(first, end).await
    }

    /// The batches from `first` to `end` of the chain, or those before one with a wrong checksum.
    /// What was read ahead needs no wait, so this yields to keep producers from queueing behind it.
    async fn intact_part(&mut self, first: usize, end: usize) -> io::Result<Chain> {
        let (mut at, mut offsets, mut yielded_at) = (first, self.from..self.from, first);
        while at < end {
            let header = Header::from_chain(&self.chain, at).expect("it was walked over");
            let payload = self.chain.sub(at + HEADER_BYTES..at + header.size_bytes());
            let pieces = payload.slices().iter().map(|slice| &**slice);
            if header.crc != checksum(&header.encode(), pieces) {
                if at == first {
                    return Err(scan::wrong_checksum(&header, self.source.position + at as u64));
                }
                self.reached = None;
                break;
            }
            at += header.size_bytes();
            offsets = offsets.start.min(header.base_offset)..header.next_offset();
            if at - yielded_at >= READ_CHUNK_BYTES {
                yielded_at = at;
                self.shared.env.yield_now().await;
            }
        }
        assert!(at <= end, "an answer ends with a batch");
        let Source { base, generation, position, .. } = self.source;
        let positions = position + first as u64..position + at as u64;
        self.served = Some(RecentRead { segment: (base, generation), offsets, positions });
        Ok(self.chain.sub(first..at))
    }

    /// Finds the batches that `extent` takes and that end at or before `up_to`.
    async fn walk(&mut self, extent: &mut Extent, up_to: Offset) -> io::Result<()> {
        while let Some(batch) = self.next(extent).await? {
            if self.first.is_none() && batch.next <= self.from {
                self.skip(&batch);
                continue;
            }
            if self.first.is_none() && batch.header.base_offset > self.from {
                self.check_passed().await?;
            }
            let first = *self.first.get_or_insert(self.at);
            let end = self.at + batch.bytes;
            let is_full = !extent.take(batch.bytes, batch.next);
            if is_full || batch.next > up_to {
                if self.reached.is_none() && !extent.is_refused() && !self.source.order.is_certain()
                {
                    // Nothing to answer, by offsets that may be corrupt.
                    self.at = end;
                    self.next(extent).await?;
                }
                break;
            }
            if self.at == first {
                self.shared.pool.grow_for_batch(batch.bytes);
            }
            self.doubtful = Some(ResponseEnd { end, next: batch.next });
            self.at = end;
            if self.source.order.is_certain() {
                self.believe();
                if extent.is_complete() {
                    break;
                }
            }
        }
        Ok(())
    }

    /// The last batch belongs to the answer.
    fn believe(&mut self) {
        self.reached = self.doubtful.take().or(self.reached);
        self.note_whole();
    }

    fn note_whole(&mut self) {
        if let Some(reached) = self.reached.filter(|it| it.end <= self.chain.len()) {
            self.whole = reached.end;
        }
    }

    /// Steps over a batch before the one asked for, and forgets its bytes.
    fn skip(&mut self, batch: &WalkedBatch) {
        let (bytes, loaded) = (batch.bytes, self.chain.len());
        self.passed = Some((batch.header, self.source.position));
        self.chain = if bytes < loaded { self.chain.sub(bytes..loaded) } else { Chain::new() };
        self.source.position += bytes as u64;
    }

    /// Asked where the offset looked for lies in a gap. A corrupt length of the batch before it
    /// takes the next ones along, which then look like one; its checksum tells.
    async fn check_passed(&self) -> io::Result<()> {
        let Some((header, position)) = self.passed else { return Ok(()) };
        let file = self.source.file.scheduled(self.class);
        if scan::is_intact_at(file, position, &header).await? {
            return Ok(());
        }
        Err(scan::wrong_checksum(&header, position))
    }

    /// The batch at `at`; `None` at the end of the segment.
    async fn next(&mut self, extent: &Extent) -> io::Result<Option<WalkedBatch>> {
        let position = self.source.position + self.at as u64;
        if position >= self.source.size {
            if !self.source.order.is_complete() {
                return Err(scan::no_batch(self.from, position));
            }
            self.believe();
            return Ok(None);
        }
        while self.chain.len() < self.at + HEADER_BYTES {
            let wanted = extent.bytes_to_load(self.at + HEADER_BYTES - self.chain.len());
            // Before the first header, the read cannot tell how much it will take.
            let is_blind = extent.last().is_none();
            let wanted =
                if is_blind { wanted.min(chunk_bytes(&(position..u64::MAX))) } else { wanted };
            let is_skipping = self.first.is_none()
                && self.passed.is_some_and(|(header, _)| header.size_bytes() < SKIP_READ_BYTES);
            self.load(if is_skipping { wanted.max(SKIP_READ_BYTES) } else { wanted }).await?;
        }
        let header = Header::from_chain(&self.chain, self.at)
            .filter(Header::is_plausible)
            .filter(|header| position + header.size_bytes() as u64 <= self.source.size);
        if !header.is_some_and(|header| self.source.order.goes_back(&header)) {
            self.believe();
        }
        let batch = header.and_then(|header| {
            let next = self.source.order.take(&header, position)?;
            let bytes = header.size_bytes();
            // No header contradicts the last one, but where the segment ends is known.
            let is_last = position + bytes as u64 == self.source.size;
            (!is_last || self.source.order.is_complete()).then_some(WalkedBatch {
                header,
                bytes,
                next,
            })
        });
        batch.map(Some).ok_or_else(|| scan::no_batch(self.from, position))
    }

    /// The header of the response's first batch, once the walk has found it.
    pub(super) fn first_header(&self) -> Option<Header> {
        Header::from_chain(&self.chain, self.first?)
    }

    /// Whether a whole batch of the answer is there.
    fn has_one(&self) -> bool {
        self.first.is_some_and(|first| self.whole > first)
    }

    /// Requests all `wanted` bytes at once, and waits for the first chunk of them. It gives up if
    /// time or buffers are short, unless the reader needs this batch to make progress.
    async fn load(&mut self, wanted: usize) -> io::Result<()> {
        let may_give_up = self.is_strict || self.has_one();
        let is_late = self.shared.env.monotonic_ns() - self.began_ns >= COLD_READ_TIME_NS;
        if may_give_up && is_late && self.class == IoClass::Read {
            return Err(io::ErrorKind::WouldBlock.into());
        }
        let Self { shared, source, class, pieces, .. } = self;
        let at = source.position + self.chain.len() as u64;
        let wanted = at..source.size.min(at + wanted.min(PARALLEL_READ_BYTES) as u64);
        let length = chunk_bytes(&wanted);
        pieces.skip_to(at);
        // The estimate changes with each batch, and a small correction is not worth a request.
        if wanted.end > pieces.end().unwrap_or(at) + READ_CHUNK_BYTES as u64 {
            parallel::start(shared, &source.file, *class, pieces, wanted);
        }
        let piece = match pieces.take(at).await {
            Some(piece) => piece,
            None if may_give_up && !self.shared.pool.leaves_reserve(length) => {
                return Err(io::ErrorKind::WouldBlock.into());
            }
            None => {
                let piece = self.source.file.scheduled(self.class).read_at(at, length).await?;
                self.outside_reserve(piece)
            }
        };
        if piece.is_empty() {
            return Err(io::ErrorKind::UnexpectedEof.into());
        }
        self.chain.push(piece);
        self.note_whole();
        Ok(())
    }

    /// Copies a consumer's piece out of the last quarter of the buffers, which is for producers.
    /// Only the reservation of its fetch bounds such copies.
    fn outside_reserve(&self, piece: Slice) -> Slice {
        let is_covered =
            self.class == IoClass::Read && self.chain.len() < RESPONSE_RESERVATION_MIN_BYTES;
        if is_covered && !self.shared.pool.leaves_reserve(0) {
            Slice::copy_of(&piece)
        } else {
            piece
        }
    }
}
