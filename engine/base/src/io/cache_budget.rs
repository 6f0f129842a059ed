//! The memory that the record caches of all shards may use together, and each one's part of it.
//!
//! The caches take at most half of the memory that would be free without them. The other half
//! absorbs what other programs allocate until the next measurement, and lets several brokers share
//! a host.
//!
//! Recently written batches take at most seven eighths of the limit, and everything else gets what
//! they leave. One cache may use what the others leave of either part, but each can claim an equal
//! share of both.

use std::{
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, AtomicUsize, Ordering::Relaxed},
    },
};

use super::{free_memory::FreeMemory, sys};
use crate::limits::{
    CACHE_BYTES_PER_MAPPING, CACHE_CHECK_INTERVAL_MS, CACHE_READ_SHARE, CACHE_TRIM_FROM_BYTES,
    DIRECT_ALIGNMENT_BYTES,
};

/// The totals are wrong by at most one part in this many of the limit.
const STEPS_PER_SHARE: usize = 128;

/// The limit of all record caches of a broker.
#[derive(Debug)]
pub struct CacheBudget {
    /// `None` if the limit is fixed.
    free_memory: Option<FreeMemory>,
    max_bytes: u64,
    reserved_bytes: u64,
    limit_bytes: AtomicUsize,
    used_bytes: AtomicUsize,
    written_bytes: AtomicUsize,
    accounts: AtomicUsize,
    measured_ns: AtomicU64,
    /// The highest use that was measured since the allocator was last trimmed.
    peak_bytes: AtomicUsize,
}

impl CacheBudget {
    /// A limit that follows the free memory of the host and the cgroup, up to `max_bytes`. It
    /// leaves `reserved_bytes` for buffers that are allocated on demand. This call blocks.
    #[must_use]
    pub fn of_free_memory(max_bytes: u64, reserved_bytes: u64) -> Arc<Self> {
        Self::under(Path::new("/"), max_bytes, reserved_bytes)
    }

    fn under(root: &Path, max_bytes: u64, reserved_bytes: u64) -> Arc<Self> {
        let free_memory = FreeMemory::under(root);
        let mappings = free_memory.mappings_max().unwrap_or(u64::MAX);
        let max_bytes = max_bytes.min(mappings.saturating_mul(CACHE_BYTES_PER_MAPPING));
        let free_memory = Some(free_memory);
        let budget = Self { free_memory, max_bytes, reserved_bytes, ..Self::fixed(0) };
        budget.measure();
        Arc::new(budget)
    }

    /// A limit that does not follow the free memory.
    #[must_use]
    pub fn fixed(limit_bytes: usize) -> Self {
        Self {
            free_memory: None,
            max_bytes: limit_bytes as u64,
            reserved_bytes: 0,
            limit_bytes: AtomicUsize::new(limit_bytes),
            used_bytes: AtomicUsize::new(0),
            written_bytes: AtomicUsize::new(0),
            accounts: AtomicUsize::new(0),
            measured_ns: AtomicU64::new(0),
            peak_bytes: AtomicUsize::new(0),
        }
    }

    /// Whether the caller is the one of all shards that must call [`CacheBudget::measure`] now.
    pub fn claim_measurement(&self, now_ns: u64) -> bool {
        let due_ns = |last_ns: u64| last_ns + CACHE_CHECK_INTERVAL_MS * 1_000_000;
        let claim = |last_ns| (now_ns >= due_ns(last_ns)).then_some(now_ns);
        self.free_memory.is_some() && self.measured_ns.try_update(Relaxed, Relaxed, claim).is_ok()
    }

    /// Sets the limit by the memory that is free now. This call blocks.
    pub fn measure(&self) {
        let Some(free_memory) = &self.free_memory else { return };
        // Small buffers share such pages, so only the allocator knows which of them are free.
        if sys::page_bytes() > DIRECT_ALIGNMENT_BYTES && self.has_shrunk() {
            sys::trim_allocator();
        }
        let without_caches = free_memory.bytes().saturating_add(self.used_bytes() as u64);
        let bytes = (without_caches.saturating_sub(self.reserved_bytes) / 2).min(self.max_bytes);
        self.set_limit(usize::try_from(bytes).unwrap_or(usize::MAX));
    }

    /// Whether the caches have shrunk by `CACHE_TRIM_FROM_BYTES` since this last returned true.
    fn has_shrunk(&self) -> bool {
        let used_bytes = self.used_bytes();
        let peak_bytes = self.peak_bytes.fetch_max(used_bytes, Relaxed);
        let has_shrunk = peak_bytes >= used_bytes + CACHE_TRIM_FROM_BYTES;
        if has_shrunk {
            self.peak_bytes.store(used_bytes, Relaxed);
        }
        has_shrunk
    }

    pub fn set_limit(&self, bytes: usize) {
        self.limit_bytes.store(bytes, Relaxed);
    }

    fn used_bytes(&self) -> usize {
        read_total(&self.used_bytes)
    }
}

/// The memory of one cache. A buffer counts until its last user drops it, on whichever core.
#[derive(Debug)]
pub struct CacheAccount {
    budget: Arc<CacheBudget>,
    used: Part,
    /// The part of that which holds recently written batches.
    written: Part,
}

/// One cache's part of a total. The total follows it in steps, because all shards write the total.
#[derive(Debug, Default)]
struct Part {
    bytes: AtomicUsize,
    published_bytes: AtomicUsize,
}

impl Part {
    fn bytes(&self) -> usize {
        self.bytes.load(Relaxed)
    }

    fn publish(&self, total: &AtomicUsize, step_bytes: usize) {
        let bytes = self.bytes();
        if bytes.abs_diff(self.published_bytes.load(Relaxed)) > step_bytes {
            total.fetch_add(bytes.wrapping_sub(self.published_bytes.swap(bytes, Relaxed)), Relaxed);
        }
    }

    /// The total, with the exact size of this part.
    fn total(&self, total: &AtomicUsize) -> usize {
        read_total(total).saturating_sub(self.published_bytes.load(Relaxed)) + self.bytes()
    }
}

/// A total is negative for a moment if one step overtakes another.
fn read_total(total: &AtomicUsize) -> usize {
    total.load(Relaxed).cast_signed().max(0).cast_unsigned()
}

impl Drop for CacheAccount {
    fn drop(&mut self) {
        self.used.publish(&self.budget.used_bytes, 0);
        self.written.publish(&self.budget.written_bytes, 0);
    }
}

impl CacheAccount {
    pub fn open(budget: Arc<CacheBudget>) -> Arc<Self> {
        budget.accounts.fetch_add(1, Relaxed);
        Arc::new(Self { budget, used: Part::default(), written: Part::default() })
    }

    pub fn budget(&self) -> &Arc<CacheBudget> {
        &self.budget
    }

    pub fn used_bytes(&self) -> usize {
        self.used.bytes()
    }

    /// The part of the limit that this cache can always claim.
    pub fn share_bytes(&self) -> usize {
        self.budget.limit_bytes.load(Relaxed) / self.budget.accounts.load(Relaxed)
    }

    /// Whether so many more `bytes` of recently written batches fit.
    pub fn has_room_for_written(&self, bytes: usize) -> bool {
        let part = |all: usize| all - all / CACHE_READ_SHARE;
        let CacheBudget { written_bytes, limit_bytes, .. } = &*self.budget;
        self.written.bytes() + bytes <= part(self.share_bytes())
            || self.written.total(written_bytes) + bytes <= part(limit_bytes.load(Relaxed))
    }

    /// Whether so many more `bytes` of anything else fit.
    pub fn has_room_for_rest(&self, bytes: usize) -> bool {
        let CacheBudget { used_bytes, limit_bytes, .. } = &*self.budget;
        let rest_bytes = self.used_bytes().saturating_sub(self.written.bytes());
        rest_bytes + bytes <= self.share_bytes() / CACHE_READ_SHARE
            || self.used.total(used_bytes) + bytes <= limit_bytes.load(Relaxed)
    }

    /// Counts memory that is in use as holding recently written batches.
    pub fn add_written(&self, bytes: usize) {
        self.written.bytes.fetch_add(bytes, Relaxed);
        self.written.publish(&self.budget.written_bytes, self.step_bytes());
    }

    pub fn remove_written(&self, bytes: usize) {
        self.written.bytes.fetch_sub(bytes, Relaxed);
        self.written.publish(&self.budget.written_bytes, self.step_bytes());
    }

    pub(super) fn charge(&self, bytes: usize) {
        self.used.bytes.fetch_add(bytes, Relaxed);
        self.used.publish(&self.budget.used_bytes, self.step_bytes());
    }

    pub(super) fn refund(&self, bytes: usize) {
        self.used.bytes.fetch_sub(bytes, Relaxed);
        self.used.publish(&self.budget.used_bytes, self.step_bytes());
    }

    fn step_bytes(&self) -> usize {
        self.share_bytes() / STEPS_PER_SHARE
    }
}

#[cfg(test)]
mod tests {
    #![expect(clippy::disallowed_methods, reason = "the test writes its own /proc")]

    use std::fs;

    use super::*;

    #[test]
    fn the_limit_is_half_of_what_would_be_free_without_the_caches() {
        let root = tempfile::tempdir().expect("a directory");
        fs::create_dir_all(root.path().join("proc")).expect("created");
        let set_free = |kib: usize| {
            let text = format!("MemAvailable: {kib} kB\n");
            fs::write(root.path().join("proc/meminfo"), text).expect("written");
        };
        set_free(110);
        let account = CacheAccount::open(CacheBudget::under(root.path(), 70 << 10, 10 << 10));
        assert_eq!(account.share_bytes(), 50 << 10);
        account.charge(50 << 10);
        for (free_kib, limit_kib) in [(60, 50), (0, 20), (1_000, 70)] {
            set_free(free_kib);
            account.budget().measure();
            assert_eq!(account.share_bytes(), limit_kib << 10, "{free_kib}");
        }
    }

    #[test]
    fn the_allocator_is_trimmed_once_for_each_large_decrease() {
        let account = CacheAccount::open(Arc::new(CacheBudget::fixed(0)));
        account.charge(4 * CACHE_TRIM_FROM_BYTES);
        let steps = [0, 1, 1, 0, 1, 4].map(|halves| {
            account.refund(halves * CACHE_TRIM_FROM_BYTES / 2);
            account.budget().has_shrunk()
        });
        assert_eq!(steps, [false, false, true, false, false, true]);
    }

    #[test]
    fn a_cache_borrows_what_others_leave_and_a_scan_takes_nothing_from_their_written_batches() {
        let budget = Arc::new(CacheBudget::fixed(160));
        let (busy, other) = (CacheAccount::open(budget.clone()), CacheAccount::open(budget));
        assert!(busy.has_room_for_written(140) && !busy.has_room_for_written(141));
        busy.charge(140);
        busy.add_written(140);
        assert!(other.has_room_for_rest(20) && !other.has_room_for_rest(21));
        other.charge(20);
        assert!(busy.has_room_for_written(0) && busy.has_room_for_rest(0));
        assert!(other.has_room_for_written(70) && !other.has_room_for_written(71));
        other.charge(30);
        other.add_written(30);
        assert!(!busy.has_room_for_written(0), "it returns what it has borrowed");
        assert!(!other.has_room_for_rest(0));
    }
}
