//! Flush backoff: spaces out flushes on a disk whose host limits its request rate.
//!
//! A virtual machine often gets a quota of requests or host time per 100 ms. When the quota is used
//! up, a few flushes take fifty times as long as usual, and clients see that as tail latency. Fewer
//! flushes cover the same writes. So stalls in close succession double the backoff between flushes,
//! and it decays slowly when they stop. An occasional slow flush causes no backoff.
//!
//! Invariant: the backoff is at most [`FLUSH_BACKOFF_MAX_NS`], which bounds the cost on a disk that
//! stalls for another reason.

use std::{cell::Cell, time::Duration};

use crate::limits::{
    FLUSH_BACKOFF_DECAY_NS, FLUSH_BACKOFF_LEAST_NS, FLUSH_BACKOFF_MAX_NS, FLUSH_BACKOFF_MIN_NS,
    FLUSH_STALL_NS, FLUSH_STALL_TIMES, FLUSH_STALLS_APART_NS,
};

/// Of one volume; shard thread only.
#[derive(Default)]
pub(crate) struct FlushBackoff {
    /// What a flush takes that is not held up, in the mean of the last ones; 0 before the first.
    usual_ns: Cell<u64>,
    backoff_ns: Cell<u64>,
    /// When the last flush ended, and the last one that was held up.
    last_ns: Cell<u64>,
    stalled_ns: Cell<u64>,
}

impl FlushBackoff {
    /// How long the next flush is to wait after one that ended at `now_ns` and took `took_ns`.
    pub(crate) fn after(&self, took_ns: u64, now_ns: u64) -> Option<Duration> {
        let since_ns =
            now_ns.saturating_sub(self.last_ns.replace(now_ns)).min(FLUSH_BACKOFF_DECAY_NS);
        let (usual_ns, backoff_ns) = (self.usual_ns.get(), self.backoff_ns.get());
        let stall_ns = usual_ns.saturating_mul(FLUSH_STALL_TIMES).max(FLUSH_STALL_NS);
        let next_ns = if usual_ns > 0 && took_ns > stall_ns {
            let apart_ns = now_ns - self.stalled_ns.replace(now_ns).min(now_ns);
            let doubled_ns = (backoff_ns * 2).clamp(FLUSH_BACKOFF_MIN_NS, FLUSH_BACKOFF_MAX_NS);
            if apart_ns < FLUSH_STALLS_APART_NS { doubled_ns } else { backoff_ns }
        } else {
            let mean_ns = usual_ns - usual_ns / 8 + took_ns / 8;
            self.usual_ns.set(if usual_ns == 0 { took_ns } else { mean_ns });
            backoff_ns - backoff_ns * since_ns / FLUSH_BACKOFF_DECAY_NS
        };
        let backoff_ns = if next_ns < FLUSH_BACKOFF_LEAST_NS { 0 } else { next_ns };
        self.backoff_ns.set(backoff_ns);
        (backoff_ns > 0).then(|| Duration::from_nanos(backoff_ns))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;
    const USUAL_NS: u64 = MS / 5;

    /// A disk that did a usual flush each millisecond of this time; the pause behind the last one.
    fn calm(flush_backoff: &FlushBackoff, ms: std::ops::Range<u64>) -> Option<Duration> {
        ms.map(|now_ms| flush_backoff.after(USUAL_NS, now_ms * MS)).last().flatten()
    }

    /// The pause after so many stalls, one each `apart_ms`, and when the last one was, in ms.
    fn stalls(flush_backoff: &FlushBackoff, count: u64, apart_ms: u64) -> (Option<Duration>, u64) {
        let mut pause = None;
        for stall in 1..=count {
            calm(flush_backoff, (stall - 1) * apart_ms + 1..stall * apart_ms);
            pause = flush_backoff.after(10 * MS, stall * apart_ms * MS);
        }
        (pause, count * apart_ms)
    }

    #[test]
    fn a_disk_that_is_slow_now_and_then_has_no_pause() {
        assert_eq!(calm(&FlushBackoff::default(), 1..1_000), None);
        assert_eq!(stalls(&FlushBackoff::default(), 20, 500).0, None);
        let slow = FlushBackoff::default();
        assert!((1..100).all(|at| slow.after(20 * MS, at * 20 * MS).is_none()), "always slow");
    }

    #[test]
    fn stalls_in_a_row_make_the_pause_longer_up_to_a_bound_and_calm_ends_it() {
        let [few, more] = [2, 3].map(|count| stalls(&FlushBackoff::default(), count, 100).0);
        assert!(few.is_some() && few < more, "{few:?} {more:?}");
        let flush_backoff = FlushBackoff::default();
        let (longest, at_ms) = stalls(&flush_backoff, 20, 100);
        assert_eq!(longest, Some(Duration::from_nanos(FLUSH_BACKOFF_MAX_NS)));
        assert!(calm(&flush_backoff, at_ms + 1..at_ms + 1_000) > longest.map(|pause| pause / 2));
        assert_eq!(calm(&flush_backoff, at_ms + 1_000..at_ms + 30_000), None);
    }

    #[test]
    fn a_pause_is_forgotten_in_silence() {
        let flush_backoff = FlushBackoff::default();
        let (pause, at_ms) = stalls(&flush_backoff, 5, 100);
        assert!(pause.is_some());
        assert_eq!(flush_backoff.after(USUAL_NS, at_ms * MS + FLUSH_BACKOFF_DECAY_NS), None);
    }
}
