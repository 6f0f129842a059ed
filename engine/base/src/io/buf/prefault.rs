//! Prepares the memory of a growing pool while its shard has nothing else to do.
//!
//! The kernel clears each page at its first use. While a record cache grows, that is the largest
//! cost of an append. A shard that would otherwise wait for the disk or for requests therefore
//! keeps a reserve of tail chunks whose pages exist already. It works in short steps, and looks for
//! completions between them.

use std::sync::atomic::Ordering::Relaxed;

use super::{
    BlockHandle, Pool,
    memory::{HUGE_PAGE_BYTES, HugePage, free_block, populate},
    recycle,
};
use crate::{
    io::sys,
    limits::{BUFFER_CLASS_BYTES, PREFAULT_STEP_BYTES, TAIL_CHUNK_MAX_BYTES},
};

const CLASS: usize = 3;
const _: () = assert!(BUFFER_CLASS_BYTES[CLASS] == TAIL_CHUNK_MAX_BYTES);
const _: () = assert!(TAIL_CHUNK_MAX_BYTES.is_multiple_of(PREFAULT_STEP_BYTES));

/// The preparation of one pool's memory.
pub(in crate::io) struct Prefault {
    pool: Pool,
    /// The blocks of the newest mapping that are not ready yet. The last one is next.
    blocks: Vec<BlockHandle>,
    /// How much of the next block is ready.
    ready_bytes: usize,
}

impl Prefault {
    pub(in crate::io) fn new(pool: Pool) -> Self {
        Self { pool, blocks: Vec::new(), ready_bytes: 0 }
    }

    /// Whether the reserve is short, and the budget has room for more.
    pub(in crate::io) fn is_due(&self) -> bool {
        let home = &self.pool.home;
        let wanted_bytes = home.reserve_bytes.load(Relaxed);
        if wanted_bytes == 0 {
            return false;
        }
        let free_bytes = home.free[CLASS].len() * TAIL_CHUNK_MAX_BYTES;
        free_bytes < wanted_bytes
            && self.pool.in_use_bytes() + free_bytes + HUGE_PAGE_BYTES <= self.pool.budget_bytes()
    }

    /// Prepares a few small pages, or one huge page.
    pub(in crate::io) fn step(&mut self) {
        let home = &self.pool.home;
        if self.blocks.is_empty() {
            let pages = home.growth.next_page_size(sys::monotonic_ns());
            self.blocks
                .extend(HugePage::blocks(TAIL_CHUNK_MAX_BYTES, CLASS, pages).map(BlockHandle));
        }
        let Some(block) = self.blocks.last() else {
            // The kernel has refused the mapping.
            return home.reserve_bytes.store(0, Relaxed);
        };
        populate(block.0, self.ready_bytes..self.ready_bytes + PREFAULT_STEP_BYTES);
        self.ready_bytes = (self.ready_bytes + PREFAULT_STEP_BYTES) % TAIL_CHUNK_MAX_BYTES;
        if let Some(block) = self.blocks.pop_if(|_| self.ready_bytes == 0) {
            recycle(home, block.0);
        }
    }
}

impl Drop for Prefault {
    fn drop(&mut self) {
        self.blocks.drain(..).for_each(|block| free_block(block.0));
    }
}
