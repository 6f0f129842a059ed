//! A sequence of slices that is read as one run of bytes.

use std::ops::Range;

use smallvec::SmallVec;

use super::{Block, Slice};

/// Bytes that lie in one or more slices, in order: a request frame, a record batch, a log range.
#[derive(Clone, Debug, Default)]
pub struct Chain {
    slices: SmallVec<[Slice; 4]>,
    length: usize,
}

impl Chain {
    /// An empty chain.
    #[must_use]
    #[inline]
    pub fn new() -> Self {
        Self::default()
    }

    /// Adds a slice at the end; an empty one is dropped.
    #[inline]
    pub fn push(&mut self, slice: Slice) {
        if !slice.is_empty() {
            self.length += slice.len();
            self.slices.push(slice);
        }
    }

    /// Moves all slices of `other` to the end.
    pub fn take_from(&mut self, other: &mut Self) {
        self.length += std::mem::take(&mut other.length);
        self.slices.append(&mut other.slices);
    }

    /// Length in bytes.
    #[must_use]
    #[inline]
    pub fn len(&self) -> usize {
        self.length
    }

    /// Whether the chain covers nothing.
    #[must_use]
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// The slices in order; none is empty.
    #[must_use]
    #[inline]
    pub fn slices(&self) -> &[Slice] {
        &self.slices
    }

    /// Memory that this chain keeps from being used for anything else, in bytes: whole blocks.
    /// Others may keep the same.
    #[must_use]
    pub fn pinned_bytes(&self) -> usize {
        self.blocks().map(|block| block.capacity).sum()
    }

    /// Of [`Chain::pinned_bytes`], what no pool's budget bounds.
    #[must_use]
    pub fn unpooled_bytes(&self) -> usize {
        self.blocks().filter(|block| block.home.is_none()).map(|block| block.capacity).sum()
    }

    /// Whether it holds a buffer of a pool that has less than an eighth of its budget left.
    #[must_use]
    pub fn has_scarce_buffers(&self) -> bool {
        let pooled = self.blocks().filter(|block| block.cache.get().is_none());
        pooled.filter_map(|block| block.home.as_ref()).any(|home| home.is_nearly_spent())
    }

    /// The blocks that the slices lie in. One that neighbours share comes once. So does the first,
    /// in which a response has the headers between its records.
    fn blocks(&self) -> impl Iterator<Item = &Block> {
        let (first, mut before) = (self.slices.first().map(|it| it.block), None);
        let firsts = self.slices.iter().filter(move |it| {
            before.replace(it.block).is_none_or(|last| last != it.block && first != Some(it.block))
        });
        firsts.map(Slice::block)
    }

    /// A part of this chain, sharing its memory.
    ///
    /// Panics when `range` reaches beyond it.
    #[must_use]
    pub fn sub(&self, range: Range<usize>) -> Self {
        assert!(range.start <= range.end && range.end <= self.length, "a part stays in its chain");
        let mut part = Self::new();
        let mut at = 0;
        for slice in &self.slices {
            let start = range.start.max(at);
            let end = range.end.min(at + slice.len());
            if start < end {
                part.push(slice.sub(start - at..end - at));
            }
            at += slice.len();
        }
        part
    }

    /// Copies bytes from `at` into `target`, all of it.
    ///
    /// Panics when the chain is too short. For headers, not payload: it is not counted as a copy.
    pub fn copy_to(&self, at: usize, target: &mut [u8]) {
        assert!(at + target.len() <= self.length, "a copy stays in its chain");
        let (mut skip, mut done) = (at, 0);
        for slice in &self.slices {
            if skip >= slice.len() {
                skip -= slice.len();
                continue;
            }
            let count = (slice.len() - skip).min(target.len() - done);
            target[done..done + count].copy_from_slice(&slice[skip..skip + count]);
            done += count;
            skip = 0;
            if done == target.len() {
                return;
            }
        }
    }

    /// All bytes in one vector; for slow paths and tests.
    #[must_use]
    pub fn to_vec(&self) -> Vec<u8> {
        let mut bytes = Vec::with_capacity(self.length);
        self.slices.iter().for_each(|slice| bytes.extend_from_slice(slice));
        bytes
    }
}

impl From<Slice> for Chain {
    fn from(slice: Slice) -> Self {
        let mut chain = Self::new();
        chain.push(slice);
        chain
    }
}
