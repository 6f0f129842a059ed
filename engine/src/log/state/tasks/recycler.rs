//! The files of deleted segments that a log may reuse. The I/O is in `write/recycle.rs`.

use std::collections::VecDeque;

use crate::types::Offset;

/// The file of a segment that retention has removed.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Spare {
    pub(crate) base: Offset,
    /// The length of its whole blocks.
    pub(crate) bytes: u64,
    pub(crate) max_timestamp_ms: i64,
}

/// The spare files of one log.
#[derive(Debug, Default)]
pub(crate) struct Recycler {
    /// Oldest first.
    spares: VecDeque<Spare>,
    /// The base offset of the spare that was taken last.
    taken: Option<Offset>,
    is_renaming: bool,
}

impl Recycler {
    /// Makes a file available for reuse.
    pub(crate) fn offer(&mut self, spare: Spare) {
        self.spares.push_back(spare);
    }

    /// Makes the file of the segment at `base` unavailable, because it is about to be unlinked.
    pub(crate) fn withdraw(&mut self, base: Offset) {
        self.spares.retain(|spare| spare.base != base);
    }

    /// The spare that would be taken next.
    pub(crate) fn oldest(&self) -> Option<&Spare> {
        self.spares.front()
    }

    /// The spare of the segment at `base`, and the number of spares that are taken before it.
    pub(crate) fn find(&self, base: Offset) -> Option<(Spare, usize)> {
        let at = self.spares.binary_search_by_key(&base, |spare| spare.base).ok()?;
        Some((self.spares[at], at))
    }

    /// Takes the oldest spare if it `fits`. Call [`Recycler::finish_rename`] afterwards.
    pub(crate) fn take_if(&mut self, fits: impl FnOnce(&Spare) -> bool) -> Option<Spare> {
        let spare = self.spares.pop_front_if(|spare| fits(spare))?;
        assert!(self.taken < Some(spare.base), "the oldest goes first");
        assert!(!self.is_renaming, "one file is recycled at a time");
        (self.taken, self.is_renaming) = (Some(spare.base), true);
        Some(spare)
    }

    /// Notes that the spare that was taken has its new name, or will not get it.
    pub(crate) fn finish_rename(&mut self) {
        assert!(self.is_renaming, "a spare was taken");
        self.is_renaming = false;
    }

    /// Whether a spare is being renamed.
    pub(crate) fn is_renaming(&self) -> bool {
        self.is_renaming
    }

    /// Whether the file of the removed segment at `base` may hold another segment by now.
    pub(crate) fn may_have_reused(&self, base: Offset) -> bool {
        Some(base) <= self.taken
    }
}
