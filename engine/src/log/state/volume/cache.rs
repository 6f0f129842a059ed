//! Bounds the cached indexes and open files of sealed segments across all logs of a volume. The
//! oldest entry is evicted first.

use std::{
    cell::RefCell,
    collections::VecDeque,
    rc::{Rc, Weak},
};

use crate::{
    io::Env,
    limits::{INDEX_CACHE_BYTES, OPEN_SEALED_FILES},
    log::state::Shared,
    types::Offset,
};

/// What is kept for a sealed segment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Cached {
    /// Its indexes, with their size in bytes.
    Indexes(usize),
    /// Its open file.
    File,
}

/// What the sealed segments of one volume keep in memory.
pub(crate) struct Cache<E: Env>(RefCell<Entries<E>>);

impl<E: Env> Cache<E> {
    /// An empty cache.
    pub(super) fn new() -> Self {
        let entries = Entries { indexes: VecDeque::new(), index_bytes: 0, files: VecDeque::new() };
        Self(RefCell::new(entries))
    }

    /// Counts something that the segment at `base` has cached, and evicts the oldest entries
    /// beyond the bounds. Those may belong to any log, so the caller must not borrow its state.
    pub(crate) fn note(&self, shared: &Rc<Shared<E>>, base: Offset, what: Cached) {
        self.0.borrow_mut().push(Rc::downgrade(shared), base, what);
        loop {
            let surplus = self.0.borrow_mut().pop_surplus();
            let Some((log, base, what)) = surplus else { return };
            let Some(log) = log.upgrade() else { continue };
            let mut state = log.state.borrow_mut();
            let Some(segment) = state.segment(base) else { continue };
            match what {
                Cached::Indexes(_) => segment.evict_indexes(),
                Cached::File => segment.evict_file(),
            }
        }
    }
}

/// Oldest first.
struct Entries<E: Env> {
    indexes: VecDeque<(Weak<Shared<E>>, Offset, usize)>,
    index_bytes: usize,
    files: VecDeque<(Weak<Shared<E>>, Offset)>,
}

impl<E: Env> Entries<E> {
    /// Takes note of a newly cached thing.
    fn push(&mut self, log: Weak<Shared<E>>, base: Offset, what: Cached) {
        match what {
            Cached::Indexes(bytes) => {
                self.index_bytes += bytes;
                self.indexes.push_back((log, base, bytes));
            }
            Cached::File => self.files.push_back((log, base)),
        }
    }

    /// The oldest thing beyond the bounds.
    fn pop_surplus(&mut self) -> Option<(Weak<Shared<E>>, Offset, Cached)> {
        if self.index_bytes > INDEX_CACHE_BYTES && self.indexes.len() > 1 {
            let (log, base, bytes) = self.indexes.pop_front()?;
            self.index_bytes -= bytes;
            return Some((log, base, Cached::Indexes(bytes)));
        }
        if self.files.len() > OPEN_SEALED_FILES {
            let (log, base) = self.files.pop_front()?;
            return Some((log, base, Cached::File));
        }
        None
    }
}
