//! How soon one flush may follow another where requests to the disk are rationed.
//!
//! A virtual machine is often allowed so many requests, or so much time of its host for them, in a
//! tenth of a second. Once that is used up, all stands still until the next tenth: a few flushes
//! take fifty times as long as the others, which is what a client notices. Fewer of them cover the
//! same writes. So stalls that follow one another that closely make the pause between two flushes
//! longer, and calm makes it shorter again, slowly, as the way back leads to the next ones. A disk
//! that is slow now and then has no pause.
//! Knows neither logs nor files. Invariant: a pause is at most [`FLUSH_PAUSE_MAX_NS`], so a disk
//! that stalls for another reason costs no more than that.

use std::{cell::Cell, time::Duration};

use crate::limits::{
    FLUSH_CALM_NS, FLUSH_PAUSE_LEAST_NS, FLUSH_PAUSE_MAX_NS, FLUSH_PAUSE_MIN_NS, FLUSH_STALL_NS,
    FLUSH_STALL_TIMES, FLUSH_STALLS_APART_NS,
};

/// Of one volume; shard thread only.
#[derive(Default)]
pub(crate) struct Ration {
    /// What a flush takes that is not held up, in the mean of the last ones; 0 before the first.
    usual_ns: Cell<u64>,
    pause_ns: Cell<u64>,
    /// When the last flush ended, and the last one that was held up.
    last_ns: Cell<u64>,
    stalled_ns: Cell<u64>,
}

impl Ration {
    /// How long the next flush is to wait after one that ended at `now_ns` and took `took_ns`.
    pub(crate) fn after(&self, took_ns: u64, now_ns: u64) -> Option<Duration> {
        let since_ns = now_ns.saturating_sub(self.last_ns.replace(now_ns)).min(FLUSH_CALM_NS);
        let (usual_ns, pause_ns) = (self.usual_ns.get(), self.pause_ns.get());
        let stall_ns = usual_ns.saturating_mul(FLUSH_STALL_TIMES).max(FLUSH_STALL_NS);
        let next_ns = if usual_ns > 0 && took_ns > stall_ns {
            let apart_ns = now_ns - self.stalled_ns.replace(now_ns).min(now_ns);
            let doubled_ns = (pause_ns * 2).clamp(FLUSH_PAUSE_MIN_NS, FLUSH_PAUSE_MAX_NS);
            if apart_ns < FLUSH_STALLS_APART_NS { doubled_ns } else { pause_ns }
        } else {
            let mean_ns = usual_ns - usual_ns / 8 + took_ns / 8;
            self.usual_ns.set(if usual_ns == 0 { took_ns } else { mean_ns });
            pause_ns - pause_ns * since_ns / FLUSH_CALM_NS
        };
        let pause_ns = if next_ns < FLUSH_PAUSE_LEAST_NS { 0 } else { next_ns };
        self.pause_ns.set(pause_ns);
        (pause_ns > 0).then(|| Duration::from_nanos(pause_ns))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const MS: u64 = 1_000_000;
    const USUAL_NS: u64 = MS / 5;

    /// A disk that did a usual flush each millisecond of this time; the pause behind the last one.
    fn calm(ration: &Ration, ms: std::ops::Range<u64>) -> Option<Duration> {
        ms.map(|now_ms| ration.after(USUAL_NS, now_ms * MS)).last().flatten()
    }

    /// The pause after so many stalls, one each `apart_ms`, and when the last one was, in ms.
    fn stalls(ration: &Ration, count: u64, apart_ms: u64) -> (Option<Duration>, u64) {
        let mut pause = None;
        for stall in 1..=count {
            calm(ration, (stall - 1) * apart_ms + 1..stall * apart_ms);
            pause = ration.after(10 * MS, stall * apart_ms * MS);
        }
        (pause, count * apart_ms)
    }

    #[test]
    fn a_disk_that_is_slow_now_and_then_has_no_pause() {
        assert_eq!(calm(&Ration::default(), 1..1_000), None);
        assert_eq!(stalls(&Ration::default(), 20, 500).0, None);
        let slow = Ration::default();
        assert!((1..100).all(|at| slow.after(20 * MS, at * 20 * MS).is_none()), "always slow");
    }

    #[test]
    fn stalls_in_a_row_make_the_pause_longer_up_to_a_bound_and_calm_ends_it() {
        let [few, more] = [2, 3].map(|count| stalls(&Ration::default(), count, 100).0);
        assert!(few.is_some() && few < more, "{few:?} {more:?}");
        let ration = Ration::default();
        let (longest, at_ms) = stalls(&ration, 20, 100);
        assert_eq!(longest, Some(Duration::from_nanos(FLUSH_PAUSE_MAX_NS)));
        assert!(calm(&ration, at_ms + 1..at_ms + 1_000) > longest.map(|pause| pause / 2));
        assert_eq!(calm(&ration, at_ms + 1_000..at_ms + 30_000), None);
    }

    #[test]
    fn a_pause_is_forgotten_in_silence() {
        let ration = Ration::default();
        let (pause, at_ms) = stalls(&ration, 5, 100);
        assert!(pause.is_some());
        assert_eq!(ration.after(USUAL_NS, at_ms * MS + FLUSH_CALM_NS), None);
    }
}
