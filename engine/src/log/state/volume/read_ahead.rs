//! The read-ahead streams of a volume: where each sequential reader will read next, and the bytes
//! prefetched from there. The tasks are in `read/prefetch.rs`.
//!
//! A reader is sequential if it asks for the offset after its last response. Each read takes its
//! stream and leaves a new one, so a seek or a failure needs no cleanup.
//!
//! A consumer with more partitions than fit into a response reads them in turns. The log that it
//! has just read comes last, so the memory goes to the logs that it has passed over instead.
//!
//! Invariant: a stream holds bytes of a segment that is still in the log, starting at the batch of
//! `next`. Its memory is bounded, and is freed when an append or a read needs it.

use std::{
    cell::{Cell, RefCell},
    ops::Range,
    rc::{Rc, Weak},
};

use super::read_jobs::ReadJobs;
use crate::{
    batch::{HEADER_BYTES, Header},
    io::{Env, buf::Chain, scheduler::IoClass},
    limits::{
        DIRECT_ALIGNMENT_BYTES, READ_AHEAD_BUDGET_SHARE, READ_AHEAD_IDLE_MS, READ_AHEAD_STREAMS,
        READ_AHEAD_WINDOW_BYTES, READ_CHUNK_BYTES,
    },
    log::{
        format::in_memory,
        state::{
            FileOf, SeenBatch, Shared,
            pieces::{PieceCount, Pieces},
        },
    },
    types::Offset,
};

/// Starts the reads of a range.
type Start<E> = fn(&Shared<E>, &Rc<FileOf<E>>, IoClass, &mut Pieces, Range<u64>);

/// The sequential readers of one volume.
pub(crate) struct ReadAhead<E: Env> {
    streams: RefCell<Vec<Stream<E>>>,
    piece_count: PieceCount,
    jobs: ReadJobs<E>,
    budget_bytes: usize,
    expiring: Cell<bool>,
}

struct Stream<E: Env> {
    log: Weak<Shared<E>>,
    ahead: Prefetched,
    read: LastRead,
    habit: Habit,
    used_ns: u64,
}

/// What was read ahead for a reader.
pub(crate) struct Prefetched {
    /// The segment of the bytes.
    pub(crate) base: Offset,
    /// Which one of that base.
    pub(crate) generation: u64,
    /// The file position of the reader's next batch.
    pub(crate) position: u64,
    /// The bytes from there that the last read has loaded.
    pub(crate) bytes: Chain,
    /// The reads after these bytes.
    pub(crate) pieces: Pieces,
}

/// The read that has left a stream.
#[derive(Clone, Copy)]
pub(crate) struct LastRead {
    /// The offset that the reader asks for next.
    pub(crate) next: Offset,
    pub(crate) bytes: usize,
    pub(crate) max_bytes: usize,
    pub(crate) class: IoClass,
    /// That of the stream which it has continued, if any.
    pub(crate) habit: Option<Habit>,
}

/// What is known of a sequential reader.
#[derive(Clone, Copy, Default)]
pub(crate) struct Habit {
    window_bytes: usize,
    has_passed_over: bool,
}

/// The file of a segment that is still open, and the end of what is written and not in the tail.
fn readable<E: Env>(shared: &Shared<E>, ahead: &Prefetched) -> Option<(Rc<FileOf<E>>, u64)> {
    let state = shared.state.borrow();
    let segment = state.segment_at(ahead.base);
    let segment =
        segment.filter(|it| (it.base, it.generation) == (ahead.base, ahead.generation))?;
    let written = state.written_size(segment);
    let in_tail = state.tail.first_offset().filter(|first| *first < segment.end);
    let tail = in_tail.map(|first| state.tail.locate(first).saturating_sub(segment.origin));
    Some((segment.file.clone()?, tail.map_or(written, |tail| tail.min(written))))
}

impl Prefetched {
    fn clear(&mut self) {
        (self.bytes, self.pieces) = (Chain::new(), Pieces::default());
    }

    /// The file position after all that is loaded or requested.
    fn end(&self) -> u64 {
        self.pieces.end().unwrap_or(self.position + self.bytes.len() as u64)
    }

    fn loaded_buffer_bytes(&self) -> usize {
        self.bytes.slices().len() * READ_CHUNK_BYTES
    }
}

impl<E: Env> Stream<E> {
    fn is_of(&self, shared: &Shared<E>) -> bool {
        // The weak handle keeps the address from being another log's.
        std::ptr::eq(self.log.as_ptr(), shared)
    }

    fn is_at(&self, shared: &Shared<E>, from: Offset) -> bool {
        self.read.next == from && self.is_of(shared)
    }

    /// Requests at most `most_bytes` more, from where the last request ended.
    fn fill(&mut self, shared: &Shared<E>, most_bytes: usize, start: Start<E>) {
        let Some((file, readable_end)) = readable(shared, &self.ahead) else { return };
        let from = self.ahead.end();
        let aligned = from - from % DIRECT_ALIGNMENT_BYTES as u64;
        let wanted = from..readable_end.min(aligned + most_bytes as u64);
        start(shared, &file, self.read.class, &mut self.ahead.pieces, wanted);
    }
}

impl<E: Env> ReadAhead<E> {
    /// No streams; their bytes will keep within a share of `tail_budget_bytes`.
    pub(crate) fn new(tail_budget_bytes: usize) -> Self {
        Self {
            streams: RefCell::default(),
            piece_count: PieceCount::default(),
            jobs: ReadJobs::new(),
            budget_bytes: tail_budget_bytes / READ_AHEAD_BUDGET_SHARE,
            expiring: Cell::new(false),
        }
    }

    pub(crate) fn piece_count(&self) -> &PieceCount {
        &self.piece_count
    }

    pub(crate) fn jobs(&self) -> &ReadJobs<E> {
        &self.jobs
    }

    /// Takes the stream of the read that ended at `from`, if there was one.
    pub(crate) fn take(&self, shared: &Shared<E>, from: Offset) -> Option<(Prefetched, Habit)> {
        let at = self.find(shared, from)?;
        let Stream { ahead, habit, .. } = self.streams.borrow_mut().swap_remove(at);
        Some((ahead, habit))
    }

    /// Of several streams at one place, the one that has the most.
    fn find(&self, shared: &Shared<E>, from: Offset) -> Option<usize> {
        let streams = self.streams.borrow();
        let own = streams.iter().enumerate().filter(|(_, stream)| stream.is_at(shared, from));
        own.max_by_key(|(_, stream)| stream.ahead.end()).map(|(at, _)| at)
    }

    /// The batch at `from`, if its header is loaded. The stream stays.
    pub(crate) fn peek(&self, shared: &Shared<E>, from: Offset) -> Option<SeenBatch> {
        let stream = &self.streams.borrow()[self.find(shared, from)?];
        let header = Header::from_chain(&stream.ahead.bytes, 0).filter(Header::is_plausible)?;
        Some(SeenBatch { from, end: header.next_offset(), bytes: header.size_bytes() })
    }

    /// Adds a stream where `read` has ended, and reads ahead if that pays.
    pub(crate) fn remember(
        &self,
        shared: &Rc<Shared<E>>,
        mut ahead: Prefetched,
        read: LastRead,
        start: Start<E>,
    ) {
        let has_waited = ahead.pieces.take_has_waited();
        let window_bytes = match read.habit {
            Some(Habit { has_passed_over: false, window_bytes }) => {
                self.next_window(shared, window_bytes << usize::from(has_waited), read.max_bytes)
            }
            _ => 0,
        };
        let loaded_bytes = ahead.loaded_buffer_bytes();
        let (has_pieces, free_bytes) = (ahead.pieces.end().is_some(), self.free_bytes());
        let is_worth_keeping = (read.habit.is_some() && has_pieces)
            || (window_bytes > 0 && loaded_bytes <= free_bytes);
        if !is_worth_keeping || !shared.pool.leaves_reserve(loaded_bytes) {
            ahead.clear();
        }
        let missing_bytes = window_bytes.saturating_sub(in_memory(ahead.end() - ahead.position));
        let free_bytes = free_bytes.saturating_sub(loaded_bytes);
        let habit = Habit { window_bytes, has_passed_over: false };
        let used_ns = shared.env.monotonic_ns();
        let mut stream = Stream { log: Rc::downgrade(shared), ahead, read, habit, used_ns };
        stream.fill(
            shared,
            missing_bytes.next_multiple_of(READ_CHUNK_BYTES).min(free_bytes),
            start,
        );
        self.add(stream);
    }

    /// Bounds a window. The next response and what keeps the device busy is all that can help.
    fn next_window(&self, shared: &Shared<E>, wanted_bytes: usize, max_bytes: usize) -> usize {
        let least = max_bytes.saturating_add(READ_CHUNK_BYTES).min(READ_AHEAD_WINDOW_BYTES);
        let others = self.streams.borrow().iter().filter(|it| it.habit.window_bytes > 0).count();
        let useful = max_bytes.saturating_add(in_memory(shared.disk().scheduler().window_bytes()));
        wanted_bytes.min(useful).min(self.budget_bytes / (others + 2)).max(least)
    }

    /// Notes that a response had no room for the reader at `from`, and reads what the next will
    /// probably take.
    pub(crate) fn pass_over(&self, shared: &Shared<E>, from: Offset, start: Start<E>) {
        let Some(at) = self.find(shared, from) else { return };
        let free_bytes = self.free_bytes();
        let stream = &mut self.streams.borrow_mut()[at];
        (stream.habit.has_passed_over, stream.used_ns) = (true, shared.env.monotonic_ns());
        let Prefetched { position, .. } = stream.ahead;
        let skipped_bytes = in_memory(position % DIRECT_ALIGNMENT_BYTES as u64);
        let bytes = skipped_bytes + stream.read.bytes + HEADER_BYTES;
        if stream.ahead.end() == position && bytes <= free_bytes {
            stream.fill(shared, bytes.next_multiple_of(DIRECT_ALIGNMENT_BYTES), start);
        }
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
        self.expiring.set(!self.streams.borrow().is_empty());
        self.expiring.get()
    }

    /// The most pooled memory that the streams and all pieces hold, in bytes.
    pub(crate) fn held_bytes(&self) -> usize {
        let streams = self.streams.borrow();
        let loaded: usize = streams.iter().map(|it| it.ahead.loaded_buffer_bytes()).sum();
        loaded + self.piece_count.get() * READ_CHUNK_BYTES
    }

    /// What is left of the budget, in whole chunks.
    fn free_bytes(&self) -> usize {
        self.budget_bytes.saturating_sub(self.held_bytes()) / READ_CHUNK_BYTES * READ_CHUNK_BYTES
    }

    /// Gives all buffers of the streams back, and returns their size. Readers go on without.
    pub(crate) fn give_back(&self) -> usize {
        let give_back = |stream: &mut Stream<E>| {
            let ahead = &mut stream.ahead;
            let bytes = ahead.loaded_buffer_bytes() + ahead.pieces.loaded_bytes();
            ahead.clear();
            stream.habit.window_bytes = 0;
            bytes
        };
        self.streams.borrow_mut().iter_mut().map(give_back).sum()
    }

    /// Drops what was read before `start`, the start of the log from now on.
    pub(crate) fn forget_before(&self, shared: &Shared<E>, start: Offset) {
        let gone = |stream: &Stream<E>| stream.is_of(shared) && stream.read.next < start;
        self.streams.borrow_mut().retain(|stream| !gone(stream));
    }

    /// Drops what was read of the segments that begin in `[base, end)`: others have their place.
    pub(crate) fn forget_range(&self, shared: &Shared<E>, base: Offset, end: Offset) {
        let gone = |it: &Stream<E>| it.is_of(shared) && (base..end).contains(&it.ahead.base);
        self.streams.borrow_mut().retain(|stream| !gone(stream));
    }

    fn add(&self, stream: Stream<E>) {
        let mut streams = self.streams.borrow_mut();
        let holds_bytes = |it: &Stream<E>| it.ahead.end() > it.ahead.position;
        let is_same = |other: &Stream<E>| {
            Weak::ptr_eq(&other.log, &stream.log) && other.read.next == stream.read.next
        };
        // A reader that repeats its read leaves only one stream.
        streams.retain(|other| holds_bytes(other) || !is_same(other));
        if streams.len() >= READ_AHEAD_STREAMS {
            let oldest = |stream: &Stream<E>| (holds_bytes(stream), stream.used_ns);
            let position = (0..streams.len()).min_by_key(|at| oldest(&streams[*at]));
            position.map(|at| streams.swap_remove(at));
        }
        streams.push(stream);
        assert!(streams.len() <= READ_AHEAD_STREAMS, "the sequential readers are bounded");
    }
}
