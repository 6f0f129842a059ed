//! Consecutive reads of a file that are queued, in flight or complete. The tasks are in
//! `read/parallel.rs`.
//!
//! A piece may fail or find no memory. Its reader then reads those bytes itself.

use std::{
    cell::{Cell, OnceCell},
    collections::VecDeque,
    ops::Range,
    rc::{Rc, Weak},
};

use crate::{
    io::buf::Slice,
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

/// One read. It does not start if it is dropped before its turn.
pub(crate) struct Piece {
    range: Range<u64>,
    bytes: OnceCell<Option<Slice>>,
    ended: Event,
    count: PieceCount,
}

impl Piece {
    /// Its file position and length.
    pub(crate) fn span(&self) -> (u64, usize) {
        (self.range.start, chunk_bytes(&self.range))
    }

    pub(crate) fn end(&self, bytes: Option<Slice>) {
        let is_first = self.bytes.set(bytes.filter(|it| it.len() == self.span().1)).is_ok();
        assert!(is_first, "a piece is read once");
        self.ended.notify();
    }
}

impl Drop for Piece {
    fn drop(&mut self) {
        self.count.update(|count| count - 1);
    }
}

/// The pieces of one reader, in the order of the file.
#[derive(Default)]
pub(crate) struct Pieces {
    queue: VecDeque<Rc<Piece>>,
    has_waited: bool,
}

impl Pieces {
    /// The file position after the last piece.
    pub(crate) fn end(&self) -> Option<u64> {
        self.queue.back().map(|piece| piece.range.end)
    }

    /// The bytes that have arrived.
    pub(crate) fn loaded_bytes(&self) -> usize {
        self.queue.iter().filter_map(|piece| Some(piece.bytes.get()?.as_ref()?.len())).sum()
    }

    /// Adds at most `most` pieces for `range`, and returns them for the task that reads.
    pub(crate) fn extend(
        &mut self,
        mut range: Range<u64>,
        most: usize,
        count: &PieceCount,
    ) -> Vec<Weak<Piece>> {
        assert!(self.end().is_none_or(|end| end == range.start), "pieces are consecutive");
        let mut added = Vec::new();
        while !range.is_empty() && added.len() < most {
            let own = range.start..range.start + chunk_bytes(&range) as u64;
            range.start = own.end;
            count.update(|count| count + 1);
            let (bytes, ended) = Default::default();
            let piece = Rc::new(Piece { range: own, bytes, ended, count: count.clone() });
            added.push(Rc::downgrade(&piece));
            self.queue.push_back(piece);
        }
        added
    }

    /// Drops the pieces before `position`. Returns whether the next one holds it.
    pub(crate) fn skip_to(&mut self, position: u64) -> bool {
        while self.queue.pop_front_if(|piece| piece.range.end <= position).is_some() {}
        self.queue.front().is_some_and(|piece| piece.range.contains(&position))
    }

    /// Waits for the piece that holds `position`, and returns its bytes from there on.
    pub(crate) async fn take(&mut self, position: u64) -> Option<Slice> {
        let piece = if self.skip_to(position) { self.queue.pop_front()? } else { return None };
        self.has_waited |= piece.bytes.get().is_none();
        let bytes = piece.ended.wait_for(|| piece.bytes.get()).await.as_ref()?;
        Some(bytes.sub(in_memory(position - piece.range.start)..bytes.len()))
    }

    /// Whether the reader has had to wait since the last call.
    pub(crate) fn take_has_waited(&mut self) -> bool {
        std::mem::take(&mut self.has_waited)
    }
}
