//! Where blocks get their memory: from the allocator, or as parts of a transparent huge page.
//!
//! Direct I/O pins each page of a buffer and names each piece of it to the device; within a huge
//! page that is one. Where the kernel gives none, the same memory consists of small pages.

use std::{
    alloc::{Layout, alloc, dealloc, handle_alloc_error},
    ops::Range,
    ptr::{self, NonNull},
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
};

use super::Block;
use crate::{
    io::sys,
    limits::{
        DIRECT_ALIGNMENT_BYTES, HUGE_PAGES_FROM_BYTES, HUGE_PAGES_FROM_BYTES_PER_S,
        TAIL_CHUNK_MAX_BYTES,
    },
};

pub(super) const HUGE_PAGE_BYTES: usize = 2 << 20;
/// A mapping of this size holds an aligned huge page, wherever it begins.
const MAPPED_BYTES: usize = 2 * HUGE_PAGE_BYTES;

// `free_block` discards whole pages, so no two blocks may share one. Pages are 64 KiB at most.
const _: () = assert!(TAIL_CHUNK_MAX_BYTES.is_multiple_of(64 << 10));

/// The pages that the kernel should use for a mapping.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum PageSize {
    Small,
    Huge,
}

/// Chooses the page size by how fast a pool takes new memory.
///
/// The first touch of a huge page stalls the shard while the kernel compacts memory and clears
/// 2 MiB. Small pages cost more CPU in total, but spread it evenly over the appends.
#[derive(Default)]
pub(super) struct Growth {
    /// When a pool that grows at the threshold rate would have taken the mappings so far.
    due_ns: AtomicU64,
}

impl Growth {
    /// Counts a new mapping. The logs of a shard fill their chunks at about the same time, so a
    /// short burst is no sign of fast growth.
    pub(super) fn next_page_size(&self, now_ns: u64) -> PageSize {
        let time_ns = |bytes: usize| bytes as u64 * 1_000_000_000 / HUGE_PAGES_FROM_BYTES_PER_S;
        let burst_ns = time_ns(HUGE_PAGES_FROM_BYTES);
        let ahead_ns = self.due_ns.load(Relaxed).saturating_sub(now_ns).min(2 * burst_ns);
        self.due_ns.store(now_ns + ahead_ns + time_ns(HUGE_PAGE_BYTES), Relaxed);
        if ahead_ns > burst_ns { PageSize::Huge } else { PageSize::Small }
    }
}

/// A mapping that lasts as long as any block in it.
pub(super) struct HugePage(NonNull<u8>);

// SAFETY: a mapping belongs to no thread.
unsafe impl Send for HugePage {}
// SAFETY: nothing is read or written through it, only through its blocks.
unsafe impl Sync for HugePage {}

impl HugePage {
    /// The blocks of a new mapping, all zeros. There are none if the kernel refuses the mapping.
    pub(super) fn blocks(
        capacity: usize,
        class: usize,
        pages: PageSize,
    ) -> impl Iterator<Item = NonNull<Block>> {
        let page = Self::map(pages).map(Arc::new);
        (0..HUGE_PAGE_BYTES / capacity).map_while(move |at| {
            let mapping = page.as_ref()?.0;
            // SAFETY: the block lies in the mapping.
            let memory = unsafe { mapping.add(at * capacity) };
            Some(block_at(memory, capacity, class, page.clone(), None))
        })
    }

    fn map(pages: PageSize) -> Option<Self> {
        let (access, kind) =
            (libc::PROT_READ | libc::PROT_WRITE, libc::MAP_PRIVATE | libc::MAP_ANONYMOUS);
        // SAFETY: new memory, at an address of the kernel's choice.
        let mapped = unsafe { libc::mmap(ptr::null_mut(), MAPPED_BYTES, access, kind, -1, 0) };
        let start = NonNull::new(mapped.cast::<u8>()).filter(|_| mapped != libc::MAP_FAILED)?;
        // The rest would count against `ulimit -v` and the commit limit. Mappings grow downwards,
        // so keeping the last aligned page leaves no hole before the previous one.
        let after = start.addr().get() % HUGE_PAGE_BYTES;
        let before = HUGE_PAGE_BYTES - after;
        // SAFETY: all three parts are whole pages of the new mapping, which nothing else uses.
        let page = unsafe {
            libc::munmap(mapped, before);
            if after > 0 {
                libc::munmap(mapped.byte_add(before + HUGE_PAGE_BYTES), after);
            }
            Self(start.add(before))
        };
        page.advise(match pages {
            PageSize::Small => libc::MADV_NOHUGEPAGE,
            PageSize::Huge => libc::MADV_HUGEPAGE,
        });
        Some(page)
    }

    /// Says whether it is to be huge; a kernel may ignore that.
    fn advise(&self, advice: libc::c_int) {
        // SAFETY: the mapping is ours, and neither advice changes what it holds.
        unsafe { libc::madvise(self.0.as_ptr().cast(), HUGE_PAGE_BYTES, advice) };
    }
}

impl Drop for HugePage {
    fn drop(&mut self) {
        // SAFETY: each block keeps its page, so none is left.
        unsafe { libc::munmap(self.0.as_ptr().cast(), HUGE_PAGE_BYTES) };
    }
}

fn block_layout(capacity: usize) -> Layout {
    Layout::from_size_align(capacity, DIRECT_ALIGNMENT_BYTES).expect("class sizes make a layout")
}

/// A block of the allocator's memory, with one reference.
pub(super) fn new_block(capacity: usize, class: usize) -> NonNull<Block> {
    block_at(allocate(block_layout(capacity)), capacity, class, None, None)
}

/// As [`new_block`], for a block that no pool reuses. glibc needs more than a freed aligned
/// allocation to serve the next one, so frequent ones fragment its heap.
pub(super) fn new_padded_block(capacity: usize) -> NonNull<Block> {
    let start = allocate(padded_layout(capacity));
    let address = start.addr().get();
    // SAFETY: the allocation is one alignment unit longer than the block.
    let memory = unsafe { start.add(address.next_multiple_of(DIRECT_ALIGNMENT_BYTES) - address) };
    block_at(memory, capacity, 0, None, Some(start))
}

fn padded_layout(capacity: usize) -> Layout {
    let bytes = capacity.saturating_add(DIRECT_ALIGNMENT_BYTES);
    Layout::array::<u8>(bytes).expect("a block fits into the address space")
}

fn allocate(layout: Layout) -> NonNull<u8> {
    // SAFETY: the layout is not empty: callers round zero up to one alignment unit.
    NonNull::new(unsafe { alloc(layout) }).unwrap_or_else(|| handle_alloc_error(layout))
}

fn block_at(
    memory: NonNull<u8>,
    capacity: usize,
    class: usize,
    page: Option<Arc<HugePage>>,
    padded: Option<NonNull<u8>>,
) -> NonNull<Block> {
    let references = AtomicUsize::new(1);
    let (home, cache, is_spliced, sent_bytes) = Default::default();
    let block = Block {
        references,
        memory,
        capacity,
        class,
        page,
        padded,
        home,
        cache,
        is_spliced,
        sent_bytes,
    };
    NonNull::from(Box::leak(Box::new(block)))
}

/// Returns the pages of an allocator's block that is about to be freed. The allocator would keep
/// them unless they lie at the end of its heap, so a cache that shrinks would free no memory.
pub(super) fn discard_pages(block: &mut Block) {
    let pages = whole_pages(block.memory.addr().get(), block.capacity, sys::page_bytes());
    if block.page.is_none() && !pages.is_empty() {
        // SAFETY: whole pages that belong to this block alone, to which no handle is left.
        unsafe {
            let start = block.memory.add(pages.start);
            libc::madvise(start.as_ptr().cast(), pages.len(), libc::MADV_DONTNEED);
        }
    }
}

/// The offsets of the whole pages in a block. A block is aligned to 4 KiB, so it shares its first
/// and last page with other allocations if pages are larger.
pub(super) fn whole_pages(address: usize, capacity: usize, page_bytes: usize) -> Range<usize> {
    let start = (address.next_multiple_of(page_bytes) - address).min(capacity);
    start..start + (capacity - start) / page_bytes * page_bytes
}

/// Has the kernel provide the pages of `range` in a block of a mapping. Before Linux 5.14 this does
/// nothing, and the pages come at their first use.
pub(super) fn populate(block: NonNull<Block>, range: Range<usize>) {
    // SAFETY: the caller holds a handle, so the block is alive.
    let block = unsafe { block.as_ref() };
    assert!(block.page.is_some() && range.end <= block.capacity, "the range is in a mapping");
    // SAFETY: the range lies in the block, and the advice does not change what it holds.
    unsafe {
        let start = block.memory.as_ptr().add(range.start);
        libc::madvise(start.cast(), range.len(), libc::MADV_POPULATE_WRITE);
    }
}

/// Gives up a block to which no other handle is left.
pub(super) fn free_block(block: NonNull<Block>) {
    // SAFETY: the caller holds the only handle, and the block came from `Box::leak`.
    let block = unsafe { Box::from_raw(block.as_ptr()) };
    if let Some(page) = &block.page {
        // Else one block that stays would keep all of the page, or have it filled again.
        page.advise(libc::MADV_NOHUGEPAGE);
        // SAFETY: whole pages of a live mapping, to which no handle is left.
        unsafe { libc::madvise(block.memory.as_ptr().cast(), block.capacity, libc::MADV_DONTNEED) };
        return;
    }
    let (start, layout) = match block.padded {
        Some(start) => (start, padded_layout(block.capacity)),
        None => (block.memory, block_layout(block.capacity)),
    };
    // SAFETY: the memory was allocated with this layout and no handle to it is left.
    unsafe { dealloc(start.as_ptr(), layout) };
}
