//! What zeros are written from, held once for each disk of a shard: space is prepared in small
//! pieces, and a block of its own for each cost more memory than the appends that follow.

use std::array;

use crate::io::buf::{IoRange, TailBuf};

/// Length of the block.
pub(super) const BLOCK_BYTES: usize = 64 << 10;

/// How often one write repeats it at most.
const BLOCKS: usize = 16;

/// A block of zeros, and a list that repeats it.
pub(super) struct Zeros {
    block: TailBuf,
    blocks: [IoRange; BLOCKS],
}

impl Zeros {
    /// A block of its own.
    pub(super) fn new() -> Self {
        let block = TailBuf::zeros(BLOCK_BYTES);
        let blocks = array::from_fn(|_| block.io_range(0..BLOCK_BYTES));
        Self { block, blocks }
    }

    /// Whole blocks for one write, within `bytes`, which is at least one.
    pub(super) fn blocks(&self, bytes: usize) -> &[IoRange] {
        &self.blocks[..(bytes / BLOCK_BYTES).min(BLOCKS)]
    }

    /// The `bytes` of less than a block.
    pub(super) fn part(&self, bytes: usize) -> IoRange {
        self.block.io_range(0..bytes)
    }
}
