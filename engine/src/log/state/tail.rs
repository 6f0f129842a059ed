//! The tail: the newest batches of a log in memory. An append copies its batch here once. Direct
//! writes and reads near the log end both use these buffers.
//!
//! Positions here count bytes across segments: file position 0 of a segment is its `origin`. Each
//! chunk starts at an aligned file position, so a direct write needs no copy.
//!
//! Invariant: the chunks are contiguous up to `end`, and the first batch that starts in each chunk
//! is indexed. If the pool has too little memory, [`Tail::reserve`] fails and changes nothing.

use std::collections::VecDeque;

use smallvec::SmallVec;

use crate::{
    batch::{HEADER_BYTES, Header},
    io::buf::{Chain, IoRange, Pool, Slice, TailBuf},
    limits::{
        BUFFER_CLASS_BYTES, DIRECT_ALIGNMENT_BYTES, TAIL_CHUNK_MAX_BYTES, TAIL_INDEX_INTERVAL_BYTES,
    },
    log::format::in_memory,
    types::Offset,
};

/// A chunk that took longer than this to fill is followed by a smaller one.
const SLOW_FILL_MS: i64 = 10_000;
/// A chunk that took less than this to fill is followed by a larger one.
const FAST_FILL_MS: i64 = 1_000;

/// The entries of the index that a search scans before it bisects.
const NEWEST_STARTS: usize = 8;

/// Whether a log may keep its last, partly filled block in the pool. A log never frees that block,
/// so the blocks of many idle logs would leave no buffer for appends and reads.
fn has_room_for_last_blocks(pool: &Pool) -> bool {
    pool.in_use_bytes() < pool.budget_bytes() / 8
}

/// Ranges of one write.
pub(crate) type Ranges = SmallVec<[IoRange; 4]>;

struct Chunk {
    start: u64,
    buffer: TailBuf,
    opened_ms: i64,
    /// A batch starts in this chunk (and its first has a point).
    has_batch_start: bool,
    /// No more bytes go in: a new segment starts behind it.
    closed: bool,
}

impl Chunk {
    fn end(&self) -> u64 {
        self.start + self.buffer.len() as u64
    }

    fn is_full(&self) -> bool {
        self.closed || self.buffer.spare() == 0
    }
}

/// Where a batch starts; kept for the first batch of each chunk and every few KiB.
#[derive(Clone, Copy)]
struct BatchStart {
    offset: Offset,
    at: u64,
}

/// A chunk that leaves the tail.
pub(crate) struct Evicted {
    pub(crate) chunk: Slice,
    /// The first offset of the batches that start in the chunk, and those batches.
    pub(crate) batches: Option<(Offset, Chain)>,
    /// The offset of the batch after them, if there is one.
    pub(crate) next: Option<Offset>,
}

/// The buffers of the end of one log.
pub(crate) struct Tail {
    chunks: VecDeque<Chunk>,
    starts: VecDeque<BatchStart>,
    /// The position of the last of `starts`, so that most appends read none of them.
    last_start: u64,
    spare: VecDeque<TailBuf>,
    end: u64,
    chunk_bytes: usize,
    /// Bytes of the chunks opened since [`Tail::take_opened`].
    opened_bytes: usize,
    /// Bytes of the chunks' memory that the pool has lent.
    held_bytes: usize,
}

impl Tail {
    /// An empty tail at `end`, whose file position must be a multiple of the alignment for
    /// anything to be appended.
    pub(crate) fn new(end: u64) -> Self {
        Self {
            chunks: VecDeque::new(),
            starts: VecDeque::new(),
            last_start: end,
            spare: VecDeque::new(),
            end,
            chunk_bytes: BUFFER_CLASS_BYTES[0],
            opened_bytes: 0,
            held_bytes: 0,
        }
    }

    /// A tail that goes on behind `bytes`, the last, partly filled block of the file.
    pub(crate) fn resumed(pool: &Pool, block_start: u64, bytes: &[u8], now_ms: i64) -> Self {
        assert!(bytes.len() < DIRECT_ALIGNMENT_BYTES, "a whole block needs no rewriting");
        let pooled = has_room_for_last_blocks(pool).then(|| pool.take(DIRECT_ALIGNMENT_BYTES));
        let mut block =
            pooled.flatten().unwrap_or_else(|| TailBuf::unpooled(DIRECT_ALIGNMENT_BYTES));
        block.append(bytes);
        let mut tail = Self::new(block_start + block.len() as u64);
        tail.held_bytes = block.pooled_bytes();
        tail.chunks.push_back(Chunk {
            start: block_start,
            buffer: block,
            opened_ms: now_ms,
            has_batch_start: false,
            closed: false,
        });
        tail
    }

    /// Virtual position behind the last byte.
    pub(crate) fn end(&self) -> u64 {
        self.end
    }

    /// Offset from which on all batches lie here in memory; `None` when none does.
    pub(crate) fn first_offset(&self) -> Option<Offset> {
        self.starts.front().map(|batch| batch.offset)
    }

    /// Whether all bytes from position `from` on are in memory.
    pub(crate) fn holds(&self, from: u64) -> bool {
        self.chunks.front().is_some_and(|chunk| chunk.start <= from)
    }

    /// Bytes of pooled memory held.
    pub(crate) fn held_bytes(&self) -> usize {
        self.held_bytes
    }

    /// Reserves memory to append `bytes`, in a chunk of their own if `fresh`. Returns `false` if
    /// that would exceed the pool's budget by more than `overdraft_bytes`.
    pub(crate) fn reserve(
        &mut self,
        pool: &Pool,
        bytes: usize,
        overdraft_bytes: usize,
        fresh: bool,
        now_ms: i64,
    ) -> bool {
        let open = self.chunks.back().filter(|chunk| !chunk.closed && !fresh);
        let mut free_bytes = open.map_or(0, |chunk| chunk.buffer.spare());
        free_bytes += self.spare.iter().map(TailBuf::spare).sum::<usize>();
        while free_bytes < bytes {
            self.adapt(pool, now_ms);
            let needed = (bytes - free_bytes).min(TAIL_CHUNK_MAX_BYTES);
            let buffer = pool
                .take(self.chunk_bytes.max(needed))
                .or_else(|| pool.take_with_overdraft(needed, overdraft_bytes));
            let Some(buffer) = buffer else {
                self.spare.clear();
                return false;
            };
            free_bytes += buffer.capacity();
            self.spare.push_back(buffer);
        }
        true
    }

    /// Chooses the next chunk's size by how fast the last one filled; small ones once half the
    /// pool is out, so that many busy logs can share it.
    fn adapt(&mut self, pool: &Pool, now_ms: i64) {
        let Some(last) = self.chunks.back() else { return };
        let fill_ms = now_ms - last.opened_ms;
        let scarce = pool.in_use_bytes() > pool.budget_bytes() / 4 * 3;
        let largest = if scarce { BUFFER_CLASS_BYTES[1] } else { TAIL_CHUNK_MAX_BYTES };
        if fill_ms < FAST_FILL_MS {
            self.chunk_bytes = (self.chunk_bytes * 4).min(largest);
        } else if fill_ms > SLOW_FILL_MS {
            self.chunk_bytes = (self.chunk_bytes / 4).max(BUFFER_CLASS_BYTES[0]);
        }
    }

    /// Notes that a batch with `offset` starts with the next byte. Memory was reserved before.
    pub(crate) fn begin_batch(&mut self, offset: Offset, now_ms: i64) {
        if self.chunks.back().is_none_or(Chunk::is_full) {
            self.open_chunk(now_ms);
        }
        let at = self.end;
        let chunk = self.chunks.back_mut().expect("a chunk is open");
        let stale = self.starts.is_empty() || at - self.last_start >= TAIL_INDEX_INTERVAL_BYTES;
        if !chunk.has_batch_start || stale {
            chunk.has_batch_start = true;
            let ascends =
                self.starts.back().is_none_or(|last| last.offset < offset && last.at < at);
            assert!(ascends, "batches are appended in the order of their offsets");
            self.starts.push_back(BatchStart { offset, at });
            self.last_start = at;
        }
    }

    /// Copies bytes of the batch begun last. Memory was reserved before.
    pub(crate) fn append(&mut self, mut bytes: &[u8], now_ms: i64) {
        self.end += bytes.len() as u64;
        loop {
            let chunk = self.chunks.back_mut().expect("a batch was begun");
            if !chunk.closed {
                let count = chunk.buffer.append(bytes);
                bytes = &bytes[count..];
            }
            if bytes.is_empty() {
                return;
            }
            self.open_chunk(now_ms);
        }
    }

    /// Bytes of the chunks opened since the last call; `None` for none.
    pub(crate) fn take_opened(&mut self) -> Option<usize> {
        let bytes = std::mem::take(&mut self.opened_bytes);
        (bytes > 0).then_some(bytes)
    }

    fn open_chunk(&mut self, now_ms: i64) {
        let buffer = self.spare.pop_front().expect("memory was reserved for this append");
        assert!(buffer.is_empty(), "a chunk starts empty");
        assert!(self.chunks.back().is_none_or(Chunk::is_full), "chunks are filled in order");
        let start = self.chunks.back().map_or(self.end, Chunk::end);
        self.opened_bytes += buffer.capacity();
        self.held_bytes += buffer.capacity();
        self.chunks.push_back(Chunk {
            start,
            buffer,
            opened_ms: now_ms,
            has_batch_start: false,
            closed: false,
        });
    }

    /// Ends the segment: the next batch starts a chunk of its own, at file position 0.
    pub(crate) fn close_chunk(&mut self) {
        if let Some(chunk) = self.chunks.back_mut() {
            chunk.closed = true;
        }
    }

    /// The memory of `[from, to)`, both of one segment, for one direct write: `from` lies at a
    /// multiple of the alignment, the end is filled up with zeros to the next one.
    pub(crate) fn io_ranges(&mut self, from: u64, to: u64) -> Ranges {
        let mut ranges = Ranges::new();
        let first = self.chunk_at(from);
        for chunk in self.chunks.iter_mut().skip(first).take_while(|chunk| chunk.start < to) {
            let start = in_memory(from.max(chunk.start) - chunk.start);
            let end = in_memory(to.min(chunk.end()) - chunk.start);
            // A split write may end earlier in the last block, whose rest holds old memory.
            if end.next_multiple_of(DIRECT_ALIGNMENT_BYTES) >= chunk.buffer.len() {
                chunk.buffer.zero_to_alignment();
            }
            assert!(start.is_multiple_of(DIRECT_ALIGNMENT_BYTES), "memory and file agree");
            let end = end.next_multiple_of(DIRECT_ALIGNMENT_BYTES);
            ranges.push(chunk.buffer.io_range(start..end));
        }
        assert!(!ranges.is_empty(), "unwritten bytes lie in memory");
        ranges
    }

    /// Index of the chunk that holds position `at`, or the number of chunks.
    fn chunk_at(&self, at: u64) -> usize {
        match self.chunks.back() {
            // Journals, followers and most consumers read the newest bytes.
            Some(last) if (last.start..last.end()).contains(&at) => self.chunks.len() - 1,
            _ => self.chunks.partition_point(|chunk| chunk.end() <= at),
        }
    }

    /// Whether the oldest chunk may go: all its bytes are with the device (`written`) and it is not
    /// the one that grows.
    pub(crate) fn front_is_evictable(&self, written: u64) -> bool {
        self.chunks.len() > 1 && self.chunks.front().is_some_and(|chunk| chunk.end() <= written)
    }

    /// Offers the oldest chunk to `keep`.
    fn offer_front(&self, keep: &dyn Fn(Evicted)) {
        let Some(chunk) = self.chunks.front() else { return };
        let next = self.starts.iter().find(|batch| batch.at >= chunk.end());
        let first = self.starts.front().filter(|batch| batch.at < chunk.end());
        let end = next.map_or(self.end, |batch| batch.at);
        keep(Evicted {
            chunk: chunk.buffer.slice(0..chunk.buffer.len()),
            batches: first.map(|batch| (batch.offset, self.chain(batch.at, end))),
            next: next.map(|batch| batch.offset),
        });
    }

    /// Gives the oldest chunk to `keep`, or back to the pool. Returns its pooled bytes.
    pub(crate) fn evict_front(&mut self, keep: &dyn Fn(Evicted)) -> usize {
        self.offer_front(keep);
        let Some(chunk) = self.chunks.pop_front() else { return 0 };
        let start = self.chunks.front().map_or(self.end, |chunk| chunk.start);
        while self.starts.front().is_some_and(|batch| batch.at < start) {
            self.starts.pop_front();
        }
        self.held_bytes -= chunk.buffer.pooled_bytes();
        chunk.buffer.pooled_bytes()
    }

    /// Gives back what lies before position `at`, where a segment begins; all of it is durable.
    pub(crate) fn evict_before(&mut self, at: u64, keep: &dyn Fn(Evicted)) {
        while self.chunks.front().is_some_and(|chunk| chunk.start < at) {
            let ended = self.chunks.front().is_some_and(|chunk| chunk.end() <= at);
            assert!(ended, "a chunk holds bytes of one segment");
            self.evict_front(keep);
        }
    }

    /// Gives back all but the last, partly filled block, which moves to a block of its own. Only
    /// when everything up to the end is with the device. Readers no longer find the rest here.
    pub(crate) fn shrink(&mut self, pool: &Pool, now_ms: i64, keep: &dyn Fn(Evicted)) {
        self.spare.clear();
        self.chunk_bytes = BUFFER_CLASS_BYTES[0];
        while self.chunks.len() > 1 {
            self.evict_front(keep);
        }
        let Some(last) = self.chunks.front() else { return };
        let rest = last.buffer.len() % DIRECT_ALIGNMENT_BYTES;
        if rest == 0 || last.closed {
            self.evict_front(keep);
            return;
        }
        if !self.can_shrink(pool) {
            return;
        }
        let mut bytes = [0; DIRECT_ALIGNMENT_BYTES];
        bytes[..rest].copy_from_slice(&last.buffer[last.buffer.len() - rest..]);
        // Its memory goes back first: the pool may have no other.
        self.offer_front(keep);
        self.chunks.clear();
        *self = Self::resumed(pool, self.end - rest as u64, &bytes[..rest], now_ms);
    }

    /// Whether [`Tail::shrink`] would give memory back.
    pub(crate) fn can_shrink(&self, pool: &Pool) -> bool {
        let kept_bytes = if has_room_for_last_blocks(pool) { BUFFER_CLASS_BYTES[0] } else { 0 };
        self.held_bytes > kept_bytes
    }

    fn copy_to(&self, at: u64, target: &mut [u8]) {
        let mut at = at;
        let mut done = 0;
        for chunk in self.chunks.iter().skip(self.chunk_at(at)) {
            let start = in_memory(at - chunk.start);
            let count = (chunk.buffer.len() - start).min(target.len() - done);
            target[done..done + count].copy_from_slice(&chunk.buffer[start..start + count]);
            done += count;
            at += count as u64;
            if done == target.len() {
                return;
            }
        }
        panic!("a batch in memory is whole");
    }

    fn header(&self, at: u64) -> Header {
        let mut bytes = [0; HEADER_BYTES];
        self.copy_to(at, &mut bytes);
        Header::parse(&bytes)
    }

    /// The number of `starts` before the first for which `holds` is false. Most reads are near the
    /// end, so the newest ones are tried first.
    fn starts_while(&self, holds: impl Fn(&BatchStart) -> bool) -> usize {
        match self.starts.iter().rev().take(NEWEST_STARTS).position(&holds) {
            Some(later) => self.starts.len() - later,
            None => self.starts.partition_point(holds),
        }
    }

    /// Position of the batch that holds `offset`, which lies in memory.
    pub(crate) fn locate(&self, offset: Offset) -> u64 {
        let next = self.starts_while(|batch| batch.offset <= offset);
        assert!(next > 0, "the caller asked for the first offset in memory");
        let mut at = self.starts[next - 1].at;
        loop {
            let header = self.header(at);
            if header.last_offset() >= offset {
                return at;
            }
            at += header.size_bytes() as u64;
        }
    }

    /// End of the whole batches from `start` on that end at or before `up_to` and fit into
    /// `max_bytes`; at least one batch, however large, if one ends there.
    pub(crate) fn limit(&self, start: u64, max_bytes: usize, up_to: Offset) -> u64 {
        assert!(start <= self.end, "a read starts inside the tail");
        let cap = start.saturating_add(max_bytes as u64);
        let next = self.starts_while(|batch| batch.at <= cap && batch.offset <= up_to);
        let mut at = next.checked_sub(1).map_or(start, |last| self.starts[last].at).max(start);
        while at < self.end {
            let header = self.header(at);
            let end = at + header.size_bytes() as u64;
            if header.next_offset() > up_to || (end > cap && at > start) {
                break;
            }
            at = end;
        }
        at
    }

    /// The position and the offset after the batches from `start` on that fit into `max_bytes`. The
    /// first batch counts whatever its size.
    pub(crate) fn end_within(&self, start: u64, max_bytes: u64) -> (u64, Offset) {
        assert!(start < self.end, "a batch starts there");
        let after = |at: u64| {
            let header = self.header(at);
            (at + header.size_bytes() as u64, header.next_offset())
        };
        let mut last = after(start);
        while last.0 < self.end {
            let next = after(last.0);
            if next.0 - start > max_bytes {
                break;
            }
            last = next;
        }
        last
    }

    /// The bytes of `[from, to)` as slices of the chunks.
    pub(crate) fn chain(&self, from: u64, to: u64) -> Chain {
        let mut chain = Chain::new();
        for chunk in self.chunks.iter().skip(self.chunk_at(from)) {
            if chunk.start >= to {
                break;
            }
            let start = in_memory(from.max(chunk.start) - chunk.start);
            let end = in_memory(to.min(chunk.end()) - chunk.start);
            chain.push(chunk.buffer.slice(start..end));
        }
        assert_eq!(chain.len() as u64, to - from, "the range lies in memory");
        chain
    }
}
