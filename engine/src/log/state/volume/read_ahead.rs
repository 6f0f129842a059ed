//! The read-ahead streams of a volume: where each sequential reader will read next, and the bytes
//! prefetched from there. The tasks are in `read/prefetch.rs`.
//!
//! A reader is sequential if it asks for the offset after its last response. Each read takes its
//! stream and leaves a new one, so a seek or a failure needs no cleanup.
//!
//! Invariant: a stream holds bytes of a segment that is still in the log, starting at the batch of
//! `next`. Its memory is bounded, and is freed when an append or a read needs it.

use std::{
    cell::{Cell, RefCell},
    rc::{Rc, Weak},
};

use crate::{
    batch::Header,
    io::{
        Env,
        buf::{Chain, Pool, Slice},
    },
    limits::{
        DIRECT_ALIGNMENT_BYTES, READ_AHEAD_BUDGET_SHARE, READ_AHEAD_IDLE_MS, READ_AHEAD_STREAMS,
        READ_AHEAD_WINDOW_BYTES, READ_CHUNK_BYTES,
    },
    log::{
        event::Event,
        format::in_memory,
        state::{FileOf, SeenBatch, Shared, segment::Segment},
    },
    types::Offset,
};

/// The readers in order of one volume.
pub(crate) struct ReadAhead<E: Env> {
    streams: RefCell<Vec<Stream<E>>>,
    last_id: Cell<u64>,
    budget_bytes: usize,
    expiring: Cell<bool>,
    /// A read ahead has ended.
    arrived: Event,
}

struct Stream<E: Env> {
    id: u64,
    log: Weak<Shared<E>>,
    /// Offset that the reader asks for next.
    next: Offset,
    /// The segment of the bytes.
    base: Offset,
    generation: u64,
    /// File position of the first byte ahead.
    position: u64,
    ahead: Chain,
    /// Bytes ahead, below which more are read; 0 until the reader has gone on once.
    window_bytes: usize,
    used_ns: u64,
    /// The number of pieces that are being read.
    reading: usize,
    /// Its reader is back and waits for those pieces.
    claimed: bool,
}

/// Where a read ended and the next one in order goes on.
pub(crate) struct ReadPosition {
    /// The segment.
    pub(crate) base: Offset,
    /// Which one of that base.
    pub(crate) generation: u64,
    /// File position behind the last batch of the answer.
    pub(crate) position: u64,
    /// Offset behind that batch.
    pub(crate) next: Offset,
    /// What was read from `position` on beyond the answer.
    pub(crate) rest: Chain,
}

/// What was read ahead for a reader.
pub(crate) struct Prefetched {
    /// The segment of the bytes.
    pub(crate) base: Offset,
    /// Which one of that base.
    pub(crate) generation: u64,
    /// File position of the batch asked for, and of the first of the bytes.
    pub(crate) position: u64,
    /// None, when the disk was slower than the reader.
    pub(crate) bytes: Chain,
}

/// File position up to which reading ahead makes sense: what is written and not in memory; `None`
/// when the segment is gone.
fn readable_end<E: Env>(shared: &Shared<E>, base: Offset, generation: u64) -> Option<u64> {
    let state = shared.state.borrow();
    let at = state.segments.partition_point(|segment| segment.base < base);
    let same =
        |segment: &&Segment<FileOf<E>>| (segment.base, segment.generation) == (base, generation);
    let segment = state.segments.get(at).filter(same)?;
    let written = state.written_size(segment);
    let in_tail = state.tail.first_offset().filter(|first| *first < segment.end);
    let tail = in_tail.map(|first| state.tail.locate(first).saturating_sub(segment.origin));
    Some(tail.map_or(written, |tail| tail.min(written)))
}

/// Pooled memory that the bytes keep, at most.
fn held_bytes(chain: &Chain) -> usize {
    chain.slices().len() * READ_CHUNK_BYTES
}

impl<E: Env> Stream<E> {
    fn is_of(&self, shared: &Shared<E>) -> bool {
        // The weak handle keeps the address from being another log's.
        std::ptr::eq(self.log.as_ptr(), shared)
    }

    fn end(&self) -> u64 {
        self.position + self.ahead.len() as u64
    }
}

impl<E: Env> ReadAhead<E> {
    /// No streams; their bytes will keep within a share of `tail_budget_bytes`.
    pub(crate) fn new(tail_budget_bytes: usize) -> Self {
        Self {
            streams: RefCell::default(),
            last_id: Cell::new(0),
            budget_bytes: tail_budget_bytes / READ_AHEAD_BUDGET_SHARE,
            expiring: Cell::new(false),
            arrived: Event::default(),
        }
    }

    /// Takes what was read ahead from the batch of `from` on, after any read in flight. `None` if
    /// no earlier read ended there.
    pub(crate) async fn take(&self, shared: &Shared<E>, from: Offset) -> Option<Prefetched> {
        let id = self.claim(shared, from)?;
        let stream = self.arrived.wait_for(|| self.remove_settled(id)).await?;
        let Stream { base, generation, position, ahead, .. } = stream;
        Some(Prefetched { base, generation, position, bytes: ahead })
    }

    /// The batch at `from`, if its header was read ahead. The stream stays.
    pub(crate) fn peek(&self, shared: &Shared<E>, from: Offset) -> Option<SeenBatch> {
        let streams = self.streams.borrow();
        let mut own = streams.iter().filter(|stream| stream.next == from && stream.is_of(shared));
        let header = own.find_map(|stream| Header::from_chain(&stream.ahead, 0));
        let header = header.filter(Header::is_plausible)?;
        Some(SeenBatch { from, end: header.next_offset(), bytes: header.size_bytes() })
    }

    /// Adds a stream where a read of at most `max_bytes` ended. Returns its id.
    pub(crate) fn remember(
        &self,
        shared: &Rc<Shared<E>>,
        read: ReadPosition,
        max_bytes: usize,
        is_sequential: bool,
    ) -> u64 {
        let window_bytes = max_bytes.saturating_add(READ_CHUNK_BYTES).min(READ_AHEAD_WINDOW_BYTES);
        let keeps = is_sequential && self.has_memory(&shared.pool, held_bytes(&read.rest));
        let id = self.last_id.get() + 1;
        self.last_id.set(id);
        self.add(Stream {
            id,
            log: Rc::downgrade(shared),
            next: read.next,
            base: read.base,
            generation: read.generation,
            position: read.position,
            ahead: if keeps { read.rest } else { Chain::new() },
            window_bytes: if is_sequential { window_bytes } else { 0 },
            used_ns: shared.env.monotonic_ns(),
            reading: 0,
            claimed: false,
        });
        id
    }

    /// Returns whether the caller must spawn the task that calls [`ReadAhead::expire`].
    pub(crate) fn try_start_expiry(&self) -> bool {
        !self.expiring.replace(true)
    }

    /// Drops the streams that have been idle for too long. Returns whether any is left. If not, the
    /// task must end.
    pub(crate) fn expire(&self, now_ns: u64) -> bool {
        let since_ns = now_ns.saturating_sub(READ_AHEAD_IDLE_MS * 1_000_000);
        self.streams.borrow_mut().retain(|stream| stream.used_ns > since_ns);
        // A reader that waits for a dropped stream reads for itself.
        self.arrived.notify();
        self.expiring.set(!self.streams.borrow().is_empty());
        self.expiring.get()
    }

    /// Pooled memory held, in bytes, at most.
    pub(crate) fn held_bytes(&self) -> usize {
        self.streams.borrow().iter().map(|stream| held_bytes(&stream.ahead)).sum()
    }

    /// Gives all bytes back; returns how many. Readers go on without.
    pub(crate) fn give_back(&self) -> usize {
        let held = self.held_bytes();
        for stream in self.streams.borrow_mut().iter_mut() {
            stream.ahead = Chain::new();
            stream.window_bytes = 0;
        }
        held
    }

    /// Drops what was read before `start`, the start of the log from now on.
    pub(crate) fn forget_before(&self, shared: &Shared<E>, start: Offset) {
        let gone = |stream: &Stream<E>| stream.is_of(shared) && stream.next < start;
        self.streams.borrow_mut().retain(|stream| !gone(stream));
        self.arrived.notify();
    }

    /// Drops what was read of the segments that begin in `[base, end)`: others have their place.
    pub(crate) fn forget_range(&self, shared: &Shared<E>, base: Offset, end: Offset) {
        let gone = |stream: &Stream<E>| stream.is_of(shared) && (base..end).contains(&stream.base);
        self.streams.borrow_mut().retain(|stream| !gone(stream));
        self.arrived.notify();
    }

    fn has_memory(&self, pool: &Pool, bytes: usize) -> bool {
        let reading: usize = self.streams.borrow().iter().map(|stream| stream.reading).sum();
        let bytes = bytes + reading * READ_CHUNK_BYTES;
        pool.leaves_reserve(bytes) && self.held_bytes() + bytes <= self.budget_bytes
    }

    fn add(&self, stream: Stream<E>) {
        let mut streams = self.streams.borrow_mut();
        let same =
            |other: &Stream<E>| Weak::ptr_eq(&other.log, &stream.log) && other.next == stream.next;
        // A reader that stays where it is leaves one note, not one a read.
        streams.retain(|other| other.window_bytes > 0 || other.claimed || !same(other));
        if streams.len() >= READ_AHEAD_STREAMS {
            let oldest = |stream: &Stream<E>| (stream.window_bytes > 0, stream.used_ns);
            let position = (0..streams.len()).min_by_key(|at| oldest(&streams[*at]));
            position.map(|at| streams.swap_remove(at));
        }
        streams.push(stream);
        assert!(streams.len() <= READ_AHEAD_STREAMS, "the readers in order are bounded");
    }

    /// The stream that goes on at `from`, for one reader alone.
    fn claim(&self, shared: &Shared<E>, from: Offset) -> Option<u64> {
        let mut streams = self.streams.borrow_mut();
        let fits = |stream: &&mut Stream<E>| {
            !stream.claimed && stream.next == from && stream.is_of(shared)
        };
        // Of several readers at one place, the one with the most to give.
        let stream = streams.iter_mut().filter(fits).max_by_key(|stream| stream.ahead.len())?;
        stream.claimed = true;
        Some(stream.id)
    }

    /// Takes the stream out once no piece is in flight; `Some(None)` when it is gone.
    fn remove_settled(&self, id: u64) -> Option<Option<Stream<E>>> {
        let mut streams = self.streams.borrow_mut();
        match streams.iter().position(|stream| stream.id == id) {
            None => Some(None),
            Some(at) if streams[at].reading > 0 => None,
            Some(at) => Some(Some(streams.swap_remove(at))),
        }
    }

    /// File position and length of the next piece to read, `after` those that are in flight.
    pub(crate) fn next_piece(
        &self,
        shared: &Shared<E>,
        id: u64,
        after: Option<u64>,
    ) -> Option<(u64, usize)> {
        if !self.has_memory(&shared.pool, READ_CHUNK_BYTES) {
            return None;
        }
        let mut streams = self.streams.borrow_mut();
        let stream = streams.iter_mut().find(|stream| stream.id == id)?;
        let at = after.unwrap_or(stream.end());
        if stream.claimed || at - stream.position >= stream.window_bytes as u64 {
            return None;
        }
        let left = readable_end(shared, stream.base, stream.generation)?.saturating_sub(at);
        // As other cold reads, a piece ends with its buffer.
        let chunk = READ_CHUNK_BYTES - in_memory(at % DIRECT_ALIGNMENT_BYTES as u64);
        let length = chunk.min(in_memory(left));
        stream.reading += usize::from(length > 0);
        (length > 0).then_some((at, length))
    }

    /// Adds a piece that was read at `at`, unless the one before it is missing.
    pub(crate) fn put(&self, id: u64, at: u64, piece: Option<Slice>) {
        if let Some(stream) = self.streams.borrow_mut().iter_mut().find(|stream| stream.id == id) {
            assert!(stream.reading > 0, "the piece was asked for");
            stream.reading -= 1;
            let is_next = stream.window_bytes > 0 && stream.end() == at;
            if let Some(piece) = piece.filter(|piece| is_next && !piece.is_empty()) {
                stream.ahead.push(piece);
            }
        }
        self.arrived.notify();
    }
}
