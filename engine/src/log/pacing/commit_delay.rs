//! Decides whether the synced journal waits before its next write.
//!
//! A delay saves CPU if producers send many small requests: more of them share a commit, and each
//! producer collects larger batches. If producers wait for their acknowledgements before they send
//! more, it only lowers the throughput. The requests look the same in both cases, so [`Trials`]
//! compare the throughput with and without the delay.

use super::trials::Trials;
use crate::limits::{
    COMMIT_DELAY_FACTOR, COMMIT_DELAY_FROM_RECORDS_PER_S, COMMIT_DELAY_MAX_NS,
    COMMIT_DELAY_SCORE_TIMES, COMMIT_DELAY_TRIAL_NS, LARGE_WRITE_BYTES,
};

/// The number of the option that delays.
const DELAYED: usize = 1;

/// One write of the journal that has completed.
#[derive(Clone, Copy)]
pub(crate) struct Commit {
    pub(crate) began_ns: u64,
    pub(crate) ended_ns: u64,
    pub(crate) records: u64,
    pub(crate) bytes: u64,
}

/// The commit delay of one journal.
pub(crate) struct CommitDelay {
    trials: Trials<2>,
    commits: u64,
    records: u64,
    bytes: u64,
}

impl CommitDelay {
    /// Starts without a delay.
    pub(crate) fn new(now_ns: u64) -> Self {
        Self {
            trials: Trials::new(COMMIT_DELAY_TRIAL_NS, now_ns),
            commits: 0,
            records: 0,
            bytes: 0,
        }
    }

    /// Counts `commit`, and returns the delay after it in nanoseconds.
    pub(crate) fn after(&mut self, commit: Commit) -> u64 {
        assert!(commit.began_ns <= commit.ended_ns, "the clock is monotonic");
        self.commits += 1;
        self.records += commit.records;
        self.bytes += commit.bytes;
        if let Some(elapsed_ns) = self.trials.elapsed_ns(commit.ended_ns) {
            let per_s = self.records as f64 * 1e9 / elapsed_ns as f64;
            // Too few records would join, or the commits are large enough already.
            let is_light = per_s < COMMIT_DELAY_FROM_RECORDS_PER_S
                || self.bytes / self.commits >= LARGE_WRITE_BYTES;
            let times = if self.is_delayed() { COMMIT_DELAY_SCORE_TIMES } else { 1.0 };
            self.trials.next(commit.ended_ns, per_s * times, is_light);
            (self.commits, self.records, self.bytes) = (0, 0, 0);
        }
        if !self.is_delayed() {
            return 0;
        }
        let busy_ns = commit.ended_ns - commit.began_ns;
        (busy_ns * COMMIT_DELAY_FACTOR).min(COMMIT_DELAY_MAX_NS.saturating_sub(busy_ns))
    }

    fn is_delayed(&self) -> bool {
        self.trials.current() == DELAYED
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The percentage of 20 s that is spent in delayed commits, on a disk that takes 0.2 ms.
    /// `records` gives the size of a commit from the time since the previous one began.
    fn delayed_percent(record_bytes: u64, records: impl Fn(u64) -> u64) -> u64 {
        let (mut policy, mut now_ns, mut delayed_ns) = (CommitDelay::new(0), 0, 0);
        let mut cycle_ns = 200_000;
        while now_ns < 20_000_000_000 {
            let (records, ended_ns) = (records(cycle_ns), now_ns + 200_000);
            let bytes = records * record_bytes;
            let delay_ns = policy.after(Commit { began_ns: now_ns, ended_ns, records, bytes });
            cycle_ns = 200_000 + delay_ns;
            assert!(cycle_ns <= COMMIT_DELAY_MAX_NS);
            now_ns += cycle_ns;
            delayed_ns += if delay_ns > 0 { cycle_ns } else { 0 };
        }
        delayed_ns * 100 / now_ns
    }

    #[test]
    fn many_small_records_on_a_schedule_are_delayed() {
        assert!(delayed_percent(1_000, |cycle_ns| cycle_ns / 50_000) >= 98);
    }

    #[test]
    fn producers_that_wait_for_their_acknowledgements_are_delayed_only_in_trials() {
        for records in [3, 40] {
            assert!(delayed_percent(100, |_| records) <= 1, "{records}");
        }
    }

    #[test]
    fn few_records_and_large_commits_are_never_delayed() {
        assert_eq!(delayed_percent(1_000, |cycle_ns| cycle_ns / 200_000), 0);
        assert_eq!(delayed_percent(1_000, |cycle_ns| cycle_ns / 5_000), 0);
    }
}
