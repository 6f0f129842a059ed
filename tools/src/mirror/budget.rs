//! The memory and the byte rate that all threads of a mirror command share.

use std::{
    num::NonZeroUsize,
    sync::{Condvar, Mutex, MutexGuard, PoisonError},
    time::{Duration, Instant},
};

/// The size of all fetch responses in memory. A larger response is read while no other is held.
const MEMORY_BYTES: usize = 64 << 20;

const FETCH_BYTES_MIN: usize = 16 << 10;
const FETCH_BYTES_MAX: usize = 4 << 20;

/// Unused rate is saved for this long, so that the time of a fetch does not lower the rate.
const BURST: Duration = Duration::from_millis(250);

/// Locks `mutex`. A panic ends a release build, so poisoning needs no handling.
pub(crate) fn lock<T>(mutex: &Mutex<T>) -> MutexGuard<'_, T> {
    mutex.lock().unwrap_or_else(PoisonError::into_inner)
}

/// Lets one thread at a time decompress a batch that may be large.
pub(crate) fn lock_decompression() -> MutexGuard<'static, ()> {
    static DECOMPRESSION: Mutex<()> = Mutex::new(());
    lock(&DECOMPRESSION)
}

#[derive(Debug)]
pub(crate) struct Budget {
    /// Held by the thread that waits for memory, so that small responses cannot starve a large one.
    turn: Mutex<()>,
    used_bytes: Mutex<usize>,
    freed: Condvar,
    bytes_per_second: Option<NonZeroUsize>,
    /// When the bytes read so far are within the rate.
    paid_at: Mutex<Instant>,
}

/// Memory that is in use until this is dropped.
#[derive(Debug)]
pub(crate) struct Reservation<'a> {
    budget: &'a Budget,
    bytes: usize,
}

impl Budget {
    pub(crate) fn new(bytes_per_second: Option<NonZeroUsize>) -> Self {
        let (turn, used_bytes, freed) = Default::default();
        Self { turn, used_bytes, freed, bytes_per_second, paid_at: Mutex::new(Instant::now()) }
    }

    /// The size of a fetch at which a stuck thread leaves the other `threads` their memory.
    pub(crate) fn fetch_bytes(&self, threads: usize) -> usize {
        let of_rate = self.bytes_per_second.map_or(usize::MAX, |rate| rate.get() / 4);
        (MEMORY_BYTES.min(of_rate) / threads.max(1)).clamp(FETCH_BYTES_MIN, FETCH_BYTES_MAX)
    }

    /// Waits for memory. A thread must not hold another reservation.
    pub(crate) fn reserve(&self, bytes: usize) -> Reservation<'_> {
        let _turn = lock(&self.turn);
        let is_full = |used: &mut usize| *used > 0 && *used + bytes > MEMORY_BYTES;
        let used = self.freed.wait_while(lock(&self.used_bytes), is_full);
        *used.unwrap_or_else(PoisonError::into_inner) += bytes;
        Reservation { budget: self, bytes }
    }

    /// Counts bytes from the source, and returns when the caller may fetch again.
    pub(crate) fn charge(&self, bytes: usize, now: Instant) -> Instant {
        let Some(rate) = self.bytes_per_second.filter(|_| bytes > 0) else { return now };
        let mut paid_at = lock(&self.paid_at);
        let cost = Duration::from_secs_f64(bytes as f64 / rate.get() as f64);
        *paid_at = now.checked_sub(BURST).unwrap_or(now).max(*paid_at) + cost;
        *paid_at
    }
}

impl Drop for Reservation<'_> {
    fn drop(&mut self) {
        *lock(&self.budget.used_bytes) -= self.bytes;
        self.budget.freed.notify_one();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn idle_time_buys_only_a_short_burst() {
        let budget = Budget::new(NonZeroUsize::new(1_000));
        let now = Instant::now() + Duration::from_secs(3_600);
        assert_eq!(budget.charge(2_000, now) - now, Duration::from_secs(2) - BURST);
        assert_eq!(budget.charge(1_000, now) - now, Duration::from_secs(3) - BURST);
        assert_eq!(budget.charge(0, now), now);
    }

    #[test]
    fn many_threads_stay_within_the_memory_and_an_oversized_response_is_alone() {
        let budget = &Budget::new(None);
        std::thread::scope(|scope| {
            for bytes in (1..=20).map(|it| it * (4 << 20)) {
                scope.spawn(move || {
                    for _ in 0..20 {
                        let _held = budget.reserve(bytes);
                        std::thread::yield_now();
                        assert!(*lock(&budget.used_bytes) <= MEMORY_BYTES.max(bytes));
                    }
                });
            }
        });
        assert_eq!(*lock(&budget.used_bytes), 0);
    }
}
