//! Pooled, aligned, reference-counted memory.
//!
//! A block is written by one owner ([`TailBuf`]) from front to back and read through [`Slice`]s of
//! the part already written, from any core. The last handle returns it to the pool it came from,
//! whichever core that happens on. Owns the only memory that payload bytes ever lie in.
//!
//! Invariant: the bytes a [`Slice`] covers never change. Exhaustion is an answer (`None`), never a
//! panic: the caller waits or refuses.

mod budget;
mod chain;
mod memory;
mod prefault;

use std::{
    cell::Cell,
    fmt,
    ops::{Deref, Range},
    ptr::{self, NonNull},
    sync::{
        Arc, OnceLock,
        atomic::{AtomicBool, AtomicUsize, Ordering, fence},
    },
};

use crossbeam::queue::ArrayQueue;

pub use self::chain::Chain;
pub(in crate::io) use self::prefault::Prefault;
use self::{
    budget::Budget,
    memory::{
        Growth, HUGE_PAGE_BYTES, HugePage, PageSize, discard_pages, free_block, new_block,
        new_padded_block,
    },
};
use super::{cache_budget::CacheAccount, sys};
use crate::limits::{
    BUFFER_CLASS_BYTES, DIRECT_ALIGNMENT_BYTES, HUGE_PAGES_FROM_BYTES, PREFAULT_BUDGET_SHARE,
    TAIL_BUDGET_SHARE, TAIL_CHUNK_MAX_BYTES,
};

const CLASSES: usize = BUFFER_CLASS_BYTES.len();

thread_local! {
    static COPIED_BYTES: Cell<u64> = const { Cell::new(0) };
}

/// Bytes that this thread has copied into pooled buffers so far; a test counts payload copies.
#[must_use]
pub fn copied_bytes() -> u64 {
    COPIED_BYTES.get()
}

struct Block {
    references: AtomicUsize,
    memory: NonNull<u8>,
    capacity: usize,
    class: usize,
    /// What its memory is a part of; `None` for the allocator's.
    page: Option<Arc<HugePage>>,
    /// The start of the allocation, if the block is an aligned part of a larger one.
    padded: Option<NonNull<u8>>,
    /// The pool that lent the block out; `None` for a cached or unpooled one, so that a cached
    /// block does not keep its pool alive.
    home: Option<Arc<Home>>,
    /// The cache that pays for the block instead of its pool.
    cache: OnceLock<Arc<CacheAccount>>,
    /// A socket may still refer to its pages, so they must never be written again.
    is_spliced: AtomicBool,
    /// How much of it large responses have sent since it left its pool, counting each reader.
    sent_bytes: AtomicUsize,
}

/// Where free blocks of a pool wait; shared so that any core can give one back.
struct Home {
    free: [ArrayQueue<BlockHandle>; CLASSES],
    in_use_bytes: AtomicUsize,
    /// Bytes of its blocks that caches pay for.
    cached_bytes: AtomicUsize,
    /// The free tail chunks that [`Prefault`] keeps ready. It grows each time they run out.
    reserve_bytes: AtomicUsize,
    budget: Budget,
    growth: Growth,
}

struct BlockHandle(NonNull<Block>);

// SAFETY: a handle in a queue is its block's only reference; blocks hold no thread-bound state.
unsafe impl Send for BlockHandle {}

impl Drop for Home {
    fn drop(&mut self) {
        for queue in &self.free {
            while let Some(handle) = queue.pop() {
                free_block(handle.0);
            }
        }
    }
}

/// A shard's pool of buffers, cheap to clone, with a budget over all size classes.
#[derive(Clone)]
pub struct Pool {
    home: Arc<Home>,
}

impl fmt::Debug for Pool {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Pool({} of {} bytes)", self.in_use_bytes(), self.budget_bytes())
    }
}

impl Pool {
    /// A pool that hands out at most `budget_bytes` at a time, and keeps what comes back.
    #[must_use]
    pub fn new(budget_bytes: usize) -> Self {
        Self::reduced(budget_bytes, budget_bytes)
    }

    /// As [`Pool::new`], but [`Pool::grow_for_batch`] can raise the budget up to `full_bytes`.
    pub(crate) fn reduced(budget_bytes: usize, full_bytes: usize) -> Self {
        let free = BUFFER_CLASS_BYTES.map(|class_bytes| {
            // All that the tails of logs give back in a pause of their producers: the first touch
            // of a huge page stops a shard for milliseconds in a virtual machine.
            let share = if class_bytes == TAIL_CHUNK_MAX_BYTES { TAIL_BUDGET_SHARE } else { 4 };
            ArrayQueue::new((budget_bytes / class_bytes / share).clamp(4, 4096))
        });
        let budget = Budget::new(budget_bytes, full_bytes);
        let (in_use_bytes, cached_bytes, reserve_bytes, growth) = Default::default();
        let home = Home { free, in_use_bytes, cached_bytes, reserve_bytes, budget, growth };
        Self { home: Arc::new(home) }
    }

    /// An empty buffer, of fresh or recycled memory, of the smallest class that holds `bytes` (the
    /// largest class if none does: check [`TailBuf::capacity`]). `None` when the budget is spent.
    #[must_use]
    pub fn take(&self, bytes: usize) -> Option<TailBuf> {
        self.take_with_overdraft(bytes, 0)
    }

    /// As [`Pool::take`], but the memory in use may exceed the budget by `overdraft_bytes`.
    pub fn take_with_overdraft(&self, bytes: usize, overdraft_bytes: usize) -> Option<TailBuf> {
        let class =
            BUFFER_CLASS_BYTES.iter().position(|&size| size >= bytes).unwrap_or(CLASSES - 1);
        let size = BUFFER_CLASS_BYTES[class];
        let before = self.home.in_use_bytes.fetch_add(size, Ordering::Relaxed);
        if before + size > self.budget_bytes().saturating_add(overdraft_bytes) {
            self.home.in_use_bytes.fetch_sub(size, Ordering::Relaxed);
            return None;
        }
        let is_busy = size == TAIL_CHUNK_MAX_BYTES
            && before + self.home.cached_bytes.load(Ordering::Relaxed) >= HUGE_PAGES_FROM_BYTES;
        if is_busy && self.home.free[class].is_empty() {
            let pages = self.home.growth.next_page_size(sys::monotonic_ns());
            HugePage::blocks(size, class, pages).for_each(|block| recycle(&self.home, block));
            let reserve_bytes = self.home.reserve_bytes.load(Ordering::Relaxed) + HUGE_PAGE_BYTES;
            let most_bytes =
                self.home.free[class].capacity() * size * TAIL_BUDGET_SHARE / PREFAULT_BUDGET_SHARE;
            self.home.reserve_bytes.store(reserve_bytes.min(most_bytes), Ordering::Relaxed);
        }
        let block = match self.home.free[class].pop() {
            Some(handle) => handle.0,
            None => new_block(size, class),
        };
        // SAFETY: the block is ours alone: new, or just taken out of the free queue.
        let this = unsafe { &mut *block.as_ptr() };
        this.references.store(1, Ordering::Relaxed);
        *this.sent_bytes.get_mut() = 0;
        this.home = Some(self.home.clone());
        Some(TailBuf { block, length: 0 })
    }

    /// Bytes handed out and not yet back.
    #[must_use]
    pub fn in_use_bytes(&self) -> usize {
        self.home.in_use_bytes.load(Ordering::Relaxed)
    }

    /// Whether the last quarter of the buffers, which is for what cannot do without, stays free
    /// when `bytes` more are taken.
    #[must_use]
    pub fn leaves_reserve(&self, bytes: usize) -> bool {
        self.in_use_bytes() + bytes <= self.budget_bytes() / 4 * 3
    }

    /// Gives cached free buffers back to the allocator, all but `keep` of each class.
    pub fn trim(&self, keep: usize) {
        self.home.budget.shrink(self.in_use_bytes());
        self.home
            .reserve_bytes
            .fetch_min(keep.saturating_mul(TAIL_CHUNK_MAX_BYTES), Ordering::Relaxed);
        for queue in &self.home.free {
            while queue.len() > keep {
                let Some(handle) = queue.pop() else { break };
                free_block(handle.0);
            }
        }
    }
}

#[inline]
fn retain(block: NonNull<Block>) {
    // SAFETY: the caller holds a handle, so the block is alive.
    unsafe { block.as_ref() }.references.fetch_add(1, Ordering::Relaxed);
}

fn release(block: NonNull<Block>) {
    // SAFETY: the caller gives up a handle it holds, so the block is alive.
    let (references, capacity) = unsafe { (&block.as_ref().references, block.as_ref().capacity) };
    if references.fetch_sub(1, Ordering::Release) != 1 {
        return;
    }
    fence(Ordering::Acquire);
    // SAFETY: this was the last handle, so nobody else reads or writes the block.
    let this = unsafe { &mut *block.as_ptr() };
    let cache = this.cache.take().inspect(|cache| cache.refund(capacity));
    let Some(home) = this.home.take() else { return free_block(block) };
    let counter = if cache.is_some() { &home.cached_bytes } else { &home.in_use_bytes };
    counter.fetch_sub(capacity, Ordering::Relaxed);
    if cache.is_some() && home.free[this.class].is_full() {
        discard_pages(this);
    }
    if *this.is_spliced.get_mut() { free_block(block) } else { recycle(&home, block) }
}

fn recycle(home: &Home, block: NonNull<Block>) {
    // SAFETY: this is the last handle, so nobody else reads or writes the block.
    let class = unsafe { block.as_ref() }.class;
    if let Err(handle) = home.free[class].push(BlockHandle(block)) {
        free_block(handle.0);
    }
}

/// The one writer of a block: appends at the end of what is written.
pub struct TailBuf {
    block: NonNull<Block>,
    length: usize,
}

impl TailBuf {
    /// A buffer outside any pool and budget, of at least `bytes`; for tests and rare large needs.
    #[must_use]
    pub fn unpooled(bytes: usize) -> Self {
        let capacity = bytes.max(1).next_multiple_of(DIRECT_ALIGNMENT_BYTES);
        Self { block: new_padded_block(capacity), length: 0 }
    }

    /// As [`TailBuf::unpooled`], filled with zeros.
    #[must_use]
    pub fn zeros(bytes: usize) -> Self {
        // Never written to, it is the kernel's own page of zeros: in one piece, and for nothing.
        let length = bytes.max(1).next_multiple_of(DIRECT_ALIGNMENT_BYTES);
        if let Some(block) = HugePage::blocks(length, 0, PageSize::Huge).next() {
            return Self { block, length };
        }
        let mut this = Self::unpooled(bytes);
        // SAFETY: the target is the whole of a block that nobody else knows.
        unsafe { ptr::write_bytes(this.spare_pointer(), 0, this.capacity()) };
        this.length = this.capacity();
        this
    }

    #[inline]
    fn block(&self) -> &Block {
        // SAFETY: this handle keeps the block alive.
        unsafe { self.block.as_ref() }
    }

    /// Bytes written so far.
    #[must_use]
    pub fn len(&self) -> usize {
        self.length
    }

    /// Whether nothing is written yet.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.length == 0
    }

    /// Bytes this buffer can hold.
    #[must_use]
    #[inline]
    pub fn capacity(&self) -> usize {
        self.block().capacity
    }

    /// Its capacity if it came from a pool, and otherwise 0.
    pub fn pooled_bytes(&self) -> usize {
        if self.block().home.is_some() { self.capacity() } else { 0 }
    }

    /// Bytes that still fit.
    #[must_use]
    #[inline]
    pub fn spare(&self) -> usize {
        self.capacity() - self.length
    }

    /// Copies as much of `bytes` as fits behind what is written; returns how many.
    #[inline]
    pub fn append(&mut self, bytes: &[u8]) -> usize {
        let count = bytes.len().min(self.spare());
        // SAFETY: the target lies in the block behind every slice ever made, so nothing reads it,
        // and `bytes` cannot overlap it as no reference to that part exists.
        unsafe {
            ptr::copy_nonoverlapping(bytes.as_ptr(), self.spare_pointer(), count);
        }
        self.length += count;
        // From another crate, the key's own `get` and `set` are calls through a pointer.
        COPIED_BYTES.with(|it| it.update(|copied| copied + count as u64));
        count
    }

    /// Starts again at the front. If others still hold the memory, this takes new memory instead.
    pub fn clear(&mut self) {
        // Pairs with `release`: the last reader is done before anything is overwritten.
        let is_alone = self.block().references.load(Ordering::Acquire) == 1;
        if is_alone && !self.block().is_spliced.load(Ordering::Relaxed) {
            self.length = 0;
        } else {
            *self = Self::unpooled(self.capacity());
        }
    }

    /// Copies all of `bytes` behind what is written.
    ///
    /// Panics when they do not fit: see [`TailBuf::spare`].
    pub fn append_all(&mut self, bytes: &Chain) {
        for slice in bytes.slices() {
            let count = self.append(slice);
            assert_eq!(count, slice.len(), "the buffer was chosen by the length");
        }
    }

    /// Where the kernel may put the next bytes, [`TailBuf::spare`] of them.
    #[inline]
    pub(crate) fn spare_pointer(&self) -> *mut u8 {
        // SAFETY: `length` is at most the capacity, so the pointer stays in or just past the block.
        unsafe { self.block().memory.as_ptr().add(self.length) }
    }

    /// Takes `count` bytes that the kernel put at [`TailBuf::spare_pointer`] as written.
    ///
    /// Panics when more is claimed than fits.
    pub(crate) fn advance(&mut self, count: usize) {
        assert!(count <= self.spare(), "the kernel cannot fill more than the buffer's spare");
        self.length += count;
    }

    /// Zeros from the end of what is written to the next multiple of the direct alignment, so that
    /// a direct write of the last block carries no old bytes.
    pub fn zero_to_alignment(&mut self) {
        let end = self.length.next_multiple_of(DIRECT_ALIGNMENT_BYTES).min(self.capacity());
        // SAFETY: the range lies in the block behind every slice ever made.
        unsafe { ptr::write_bytes(self.spare_pointer(), 0, end - self.length) };
    }

    /// A view of written bytes.
    ///
    /// Panics when `range` reaches beyond what is written.
    #[must_use]
    #[inline]
    pub fn slice(&self, range: Range<usize>) -> Slice {
        assert!(
            range.start <= range.end && range.end <= self.length,
            "a slice covers written bytes"
        );
        retain(self.block);
        Slice { block: self.block, start: range.start, length: range.end - range.start }
    }

    /// A range of the block for the kernel to write to a file; may reach past what is written, to
    /// the next multiple of the direct alignment: see [`TailBuf::zero_to_alignment`].
    ///
    /// Panics when `range` reaches further: fresh memory holds anything.
    #[must_use]
    pub fn io_range(&self, range: Range<usize>) -> IoRange {
        assert!(
            range.start <= range.end
                && range.end <= self.length.next_multiple_of(DIRECT_ALIGNMENT_BYTES),
            "what is written to a file was written to the buffer"
        );
        retain(self.block);
        IoRange { block: self.block, start: range.start, length: range.end - range.start }
    }

    /// Gives up writing: the bytes written so far as one slice.
    #[must_use]
    pub fn freeze(self) -> Slice {
        self.slice(0..self.length)
    }
}

impl Deref for TailBuf {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        // SAFETY: the first `length` bytes are initialised and no longer written to.
        unsafe { std::slice::from_raw_parts(self.block().memory.as_ptr(), self.length) }
    }
}

impl Drop for TailBuf {
    fn drop(&mut self) {
        release(self.block);
    }
}

impl fmt::Debug for TailBuf {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "TailBuf({} of {})", self.length, self.capacity())
    }
}

// SAFETY: the block is reached through atomic counts, and only this handle writes to it.
unsafe impl Send for TailBuf {}

/// Bytes of a block that will never change; clones share them, on any core.
pub struct Slice {
    block: NonNull<Block>,
    start: usize,
    length: usize,
}

impl Slice {
    #[inline]
    fn block(&self) -> &Block {
        // SAFETY: this handle keeps the block alive.
        unsafe { self.block.as_ref() }
    }

    /// A copy of `bytes` outside any pool; for tests and small, rare data.
    #[must_use]
    pub fn copy_of(bytes: &[u8]) -> Self {
        let mut buffer = TailBuf::unpooled(bytes.len());
        buffer.append(bytes);
        buffer.freeze()
    }

    /// Charges the whole block to a cache instead of its pool. Returns its size, or 0 if a cache
    /// pays for it already.
    pub fn move_to_cache(&self, account: &Arc<CacheAccount>) -> usize {
        let block = self.block();
        if block.cache.get().is_some() || block.cache.set(account.clone()).is_err() {
            return 0;
        }
        account.charge(block.capacity);
        if let Some(home) = &block.home {
            home.cached_bytes.fetch_add(block.capacity, Ordering::Relaxed);
            home.in_use_bytes.fetch_sub(block.capacity, Ordering::Relaxed);
        }
        block.capacity
    }

    /// Whether its memory can be unmapped instead of being reused, which the allocator's cannot.
    pub(super) fn can_be_spliced(&self) -> bool {
        self.block().page.is_some()
    }

    /// Whether a cache pays for its block.
    pub(super) fn is_cached(&self) -> bool {
        self.block().cache.get().is_some()
    }

    /// Notes that a response has sent this slice.
    pub(super) fn count_sent(&self) {
        self.block().sent_bytes.fetch_add(self.length, Ordering::Relaxed);
    }

    /// How many times responses have sent the whole block.
    pub(super) fn times_sent(&self) -> usize {
        self.block().sent_bytes.load(Ordering::Relaxed) / self.block().capacity
    }

    /// Ensures that the pages of this slice are never written again.
    pub(super) fn mark_spliced(&self) {
        assert!(self.can_be_spliced(), "the allocator would reuse the pages");
        // The release of this handle publishes the flag.
        self.block().is_spliced.store(true, Ordering::Relaxed);
    }

    /// A part of this slice.
    ///
    /// Panics when `range` reaches beyond it.
    #[must_use]
    #[inline]
    pub fn sub(&self, range: Range<usize>) -> Self {
        assert!(range.start <= range.end && range.end <= self.length, "a part stays in its slice");
        retain(self.block);
        Self { block: self.block, start: self.start + range.start, length: range.end - range.start }
    }
}

impl Deref for Slice {
    type Target = [u8];

    #[inline]
    fn deref(&self) -> &[u8] {
        // SAFETY: this handle keeps the block alive; the range was written before the slice was
        // made and is never written again.
        unsafe {
            let start = self.block.as_ref().memory.as_ptr().add(self.start);
            std::slice::from_raw_parts(start, self.length)
        }
    }
}

impl Clone for Slice {
    fn clone(&self) -> Self {
        retain(self.block);
        Self { block: self.block, start: self.start, length: self.length }
    }
}

impl Drop for Slice {
    fn drop(&mut self) {
        release(self.block);
    }
}

impl fmt::Debug for Slice {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "Slice({} bytes)", self.length)
    }
}

// SAFETY: the bytes are immutable while any slice lives, and the count is atomic.
unsafe impl Send for Slice {}
// SAFETY: as above: shared access only reads.
unsafe impl Sync for Slice {}

/// A range of a block for the kernel to read during a write. User space never reads through it, as
/// the part behind the written bytes may still be appended to.
pub struct IoRange {
    block: NonNull<Block>,
    start: usize,
    length: usize,
}

impl IoRange {
    /// Where the range starts, for the kernel.
    pub(crate) fn as_ptr(&self) -> *const u8 {
        // SAFETY: this handle keeps the block alive and the range lies in it.
        unsafe { self.block.as_ref().memory.as_ptr().add(self.start) }
    }

    /// The bytes as a device would read them now, for the fake disk: on the writer's thread only.
    #[cfg(any(test, feature = "fake-io"))]
    #[must_use]
    pub fn copy_bytes(&self) -> Vec<u8> {
        // SAFETY: the block is alive and zeroed or written from its allocation on; the fake disk
        // runs on the only thread that appends to it, so nothing writes meanwhile.
        unsafe { std::slice::from_raw_parts(self.as_ptr(), self.length) }.to_vec()
    }

    /// Length in bytes.
    #[must_use]
    #[expect(clippy::len_without_is_empty, reason = "nothing asks")]
    pub fn len(&self) -> usize {
        self.length
    }
}

impl Clone for IoRange {
    fn clone(&self) -> Self {
        retain(self.block);
        Self { block: self.block, start: self.start, length: self.length }
    }
}

impl Drop for IoRange {
    fn drop(&mut self) {
        release(self.block);
    }
}

// SAFETY: only the kernel reads through the range; the count is atomic.
unsafe impl Send for IoRange {}

#[cfg(test)]
mod tests;
