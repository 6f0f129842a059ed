//! Consecutive reads of a file that are queued, in flight or complete. The tasks are in
//! `read/parallel.rs`.
//!
//! A piece may fail or find no memory. Its reader then reads those bytes itself.

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    mem,
    ops::Range,
    rc::{Rc, Weak},
};

use crate::{
    io::{buf::Slice, scheduler::IoClass},
    limits::{DIRECT_ALIGNMENT_BYTES, READ_CHUNK_BYTES},
    log::{event::Event, format::in_memory},
};

/// The number of pieces that a volume has.
pub(crate) type PieceCount = Rc<Cell<usize>>;

/// The length of the first read of `range`. A direct read starts at the alignment below, so this is
/// what fills one buffer.
pub(crate) fn chunk_bytes(range: &Range<u64>) -> usize {
    let chunk = READ_CHUNK_BYTES - in_memory(range.start % DIRECT_ALIGNMENT_BYTES as u64);
    chunk.min(in_memory(range.end.saturating_sub(range.start)))
}

/// Counts one piece, for as long as it may need a buffer.
struct Counted(PieceCount);

impl Drop for Counted {
    fn drop(&mut self) {
        self.0.update(|count| count - 1);
    }
}

/// The position, length and class of one read.
#[derive(Clone, Copy)]
pub(crate) struct Span {
    pub(crate) at: u64,
    pub(crate) length: usize,
    pub(crate) class: IoClass,
}

impl Span {
    fn end(self) -> u64 {
        self.at + self.length as u64
    }
}

struct Piece {
    span: Span,
    /// The read has it while it is in flight.
    counted: Option<Counted>,
    /// The inner `None` is a read that has failed.
    bytes: Option<Option<Slice>>,
}

impl Piece {
    fn is_queued(&self) -> bool {
        self.counted.is_some() && self.bytes.is_none()
    }
}

/// What a reader shares with the tasks. A sequential reader keeps it, so a piece allocates nothing.
#[derive(Default)]
struct Queue {
    pieces: RefCell<VecDeque<Piece>>,
    ended: Event,
    has_submitter: Cell<bool>,
}

impl Queue {
    fn with_piece<T>(&self, at: u64, change: impl FnOnce(&mut Piece) -> T) -> Option<T> {
        self.pieces.borrow_mut().iter_mut().find(|piece| piece.span.at == at).map(change)
    }
}

/// The right to start a reader's queued pieces. A piece that is dropped before its turn never
/// starts.
pub(crate) struct Submitter(Weak<Queue>);

impl Submitter {
    /// The first piece that has not started.
    pub(crate) fn next(&self) -> Option<Span> {
        let queue = self.0.upgrade()?;
        let pieces = queue.pieces.borrow();
        pieces.iter().rev().take_while(|piece| piece.is_queued()).last().map(|piece| piece.span)
    }

    /// Starts that piece, unless it has been dropped meanwhile.
    pub(crate) fn start(&self, span: Span) -> Option<Reading> {
        let counted = self.0.upgrade()?.with_piece(span.at, |piece| piece.counted.take())??;
        Some(Reading { queue: self.0.clone(), span, counted })
    }
}

impl Drop for Submitter {
    fn drop(&mut self) {
        self.0.upgrade().inspect(|queue| queue.has_submitter.set(false));
    }
}

/// A piece in flight.
pub(crate) struct Reading {
    queue: Weak<Queue>,
    span: Span,
    counted: Counted,
}

impl Reading {
    pub(crate) fn span(&self) -> Span {
        self.span
    }

    pub(crate) fn end(self, bytes: Option<Slice>) {
        let Some(queue) = self.queue.upgrade() else { return };
        queue.with_piece(self.span.at, |piece| {
            assert!(piece.bytes.is_none(), "a piece is read once");
            piece.bytes = Some(bytes.filter(|it| it.len() == piece.span.length));
            piece.counted = Some(self.counted);
        });
        queue.ended.notify();
    }
}

/// The pieces of one reader, in the order of the file.
#[derive(Default)]
pub(crate) struct Pieces {
    queue: Option<Rc<Queue>>,
    has_waited: bool,
}

impl Pieces {
    /// The file position after the last piece.
    pub(crate) fn end(&self) -> Option<u64> {
        self.queue.as_ref()?.pieces.borrow().back().map(|piece| piece.span.end())
    }

    /// The bytes that have arrived.
    pub(crate) fn loaded_bytes(&self) -> usize {
        let Some(queue) = &self.queue else { return 0 };
        let pieces = queue.pieces.borrow();
        pieces.iter().filter_map(|piece| Some(piece.bytes.as_ref()?.as_ref()?.len())).sum()
    }

    /// Adds at most `most` pieces for `range`. If that gives a [`Submitter`], no task starts them
    /// yet.
    pub(crate) fn extend(
        &mut self,
        mut range: Range<u64>,
        class: IoClass,
        most: usize,
        count: &PieceCount,
    ) -> Option<Submitter> {
        assert!(self.end().is_none_or(|end| end == range.start), "pieces are consecutive");
        if range.is_empty() || most == 0 {
            return None;
        }
        let queue = self.queue.get_or_insert_default();
        let pieces = std::iter::from_fn(|| {
            let span = Span { at: range.start, length: chunk_bytes(&range), class };
            range.start = span.end();
            (span.length > 0).then(|| {
                count.update(|count| count + 1);
                Piece { span, counted: Some(Counted(count.clone())), bytes: None }
            })
        });
        queue.pieces.borrow_mut().extend(pieces.take(most));
        (!queue.has_submitter.replace(true)).then(|| Submitter(Rc::downgrade(queue)))
    }

    /// Drops the pieces before `position`. Returns whether the next one holds it.
    pub(crate) fn skip_to(&mut self, position: u64) -> bool {
        let Some(queue) = &self.queue else { return false };
        let mut pieces = queue.pieces.borrow_mut();
        while pieces.pop_front_if(|piece| piece.span.end() <= position).is_some() {}
        pieces.front().is_some_and(|piece| piece.span.at <= position)
    }

    /// Waits for the piece that holds `position`, and returns its bytes from there on.
    pub(crate) async fn take(&mut self, position: u64) -> Option<Slice> {
        let queue = if self.skip_to(position) { self.queue.as_ref()? } else { return None };
        let ended = || {
            let piece = queue.pieces.borrow_mut().pop_front_if(|piece| piece.bytes.is_some());
            self.has_waited |= piece.is_none();
            piece
        };
        let piece = queue.ended.wait_for(ended).await;
        let bytes = piece.bytes??;
        Some(bytes.sub(in_memory(position - piece.span.at)..bytes.len()))
    }

    /// Whether the reader has had to wait since the last call.
    pub(crate) fn take_has_waited(&mut self) -> bool {
        mem::take(&mut self.has_waited)
    }
}
