//! Tunes the allocator for clients that read as fast as they can.

/// Makes glibc keep the memory of a large response for the next one. By default it returns that
/// memory to the kernel, and the page faults more than double a consumer's CPU time. After a large
/// block of at most 32 MiB is freed, it keeps twice that size (mallopt(3), `M_MMAP_THRESHOLD`).
pub(crate) fn keep_freed_memory() {
    drop(std::hint::black_box(Vec::<u8>::with_capacity(31 << 20)));
}
