//! Compares the commits of one disk with those of the other nodes. It does no I/O.
//!
//! A disk is *slow* if its requests stay long in absolute terms, and many times as long as those of
//! most nodes that write about as much. Each node times only its own disk, so distance does not
//! count. Neither does a queue: a disk that looks slow first gets a short one from its scheduler.

use std::time::Duration;

use crate::{
    io::meter::Requests,
    limits::{
        DISK_IDLE, DISK_SAMPLE_INTERVAL, LIGHT_LOAD_BYTES_PER_S, SLOW_DISK_HOLD, SLOW_DISK_QUEUE,
        SLOW_DISK_RATIOS, SLOW_DISK_SAMPLES,
    },
};

/// What a disk has done since startup, for all shards.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Totals {
    pub(super) commits: u64,
    /// A commit waits for a write, an fsync or both, and either may be the slow one.
    pub(super) requests: [Requests; 2],
    pub(super) appended_bytes: u64,
    /// The age of the oldest commit in flight.
    pub(super) oldest_commit: Duration,
}

impl Totals {
    /// The mean latency of the slower kind of request, in the time `elapsed` since `before`.
    fn latency_since(&self, before: &Self, elapsed: Duration) -> Duration {
        let latencies = self.requests.iter().zip(before.requests).map(|(now, before)| {
            // Light commits pass the scheduler, so those of many shards can still form a queue.
            let time = now.time.saturating_sub(before.time).min(elapsed * SLOW_DISK_QUEUE);
            let count = now.count - before.count;
            if count == 0 { Duration::ZERO } else { time.div_f64(count as f64) }
        });
        latencies.max().unwrap_or_default()
    }
}

/// What a disk has done recently.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) struct Load {
    pub(super) commit: Duration,
    pub(super) bytes_per_s: u64,
}

/// From when on a disk is slow.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Thresholds {
    /// The least time of its commits.
    pub(super) commit: Duration,
    /// For how long they must have been so slow.
    pub(super) lasting: Duration,
}

/// A new verdict.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    /// With the time of its commits, and that of the other nodes.
    Slow(Duration, Duration),
    Recovered,
}

/// The verdict on one disk.
#[derive(Debug, Default)]
pub(super) struct DiskJudge {
    /// The totals at the end of the last sample, and their time.
    last: Option<(Totals, Duration)>,
    /// The mean commit time of the last samples, newest last.
    commits: Vec<Duration>,
    bytes_per_s: u64,
    /// When the first of the slow samples in a row began, and their number.
    streak: Option<(Duration, u32)>,
    /// While it is slow: when that was last seen.
    slow_at: Option<Duration>,
    /// For how long it must then be fast.
    hold: Duration,
    recovered_at: Option<Duration>,
}

impl DiskJudge {
    pub(super) fn is_slow(&self) -> bool {
        self.slow_at.is_some()
    }

    /// Whether its queue must be short, so that the next samples show the disk's own latency.
    pub(super) fn is_in_doubt(&self) -> bool {
        self.streak.is_some() || self.is_slow()
    }

    /// `None` if the disk is idle. One stall does not change the result.
    pub(super) fn load(&self) -> Option<Load> {
        median(self.commits.clone()).map(|commit| Load { commit, bytes_per_s: self.bytes_per_s })
    }

    /// Takes the totals at `now`, and the loads of the other nodes.
    pub(super) fn check(
        &mut self,
        now: Duration,
        totals: Totals,
        peers: &[Load],
        thresholds: Thresholds,
    ) -> Option<Change> {
        let (before, since) = *self.last.get_or_insert((totals, now));
        let (elapsed, commits) = (now - since, totals.commits - before.commits);
        if elapsed >= DISK_SAMPLE_INTERVAL && commits > 0 {
            let bytes = totals.appended_bytes - before.appended_bytes;
            self.add_sample(totals.latency_since(&before, elapsed), bytes, elapsed);
            self.last = Some((totals, now));
            if let Some(change) = self.judge(since..now, peers, thresholds) {
                return Some(change);
            }
        } else if totals.oldest_commit > DISK_SAMPLE_INTERVAL {
            self.slow_at = self.slow_at.and(Some(now));
        } else if elapsed >= DISK_IDLE {
            (self.last, self.streak, self.bytes_per_s) = (Some((totals, now)), None, 0);
            self.commits.clear();
        }
        self.slow_at.take_if(|at| now >= *at + self.hold)?;
        (self.recovered_at, self.streak) = (Some(now), None);
        Some(Change::Recovered)
    }

    fn add_sample(&mut self, commit: Duration, bytes: u64, elapsed: Duration) {
        if self.commits.len() == SLOW_DISK_SAMPLES as usize {
            self.commits.remove(0);
        }
        self.commits.push(commit);
        let bytes_per_s = u128::from(bytes) * 1_000 / elapsed.as_millis();
        self.bytes_per_s = self.bytes_per_s / 4 * 3 + u64::try_from(bytes_per_s / 4).unwrap_or(0);
    }

    fn judge(
        &mut self,
        sample: std::ops::Range<Duration>,
        peers: &[Load],
        thresholds: Thresholds,
    ) -> Option<Change> {
        let (own, newest) = self.load().zip(self.commits.last().copied())?;
        if self.is_slow() {
            // It may be catching up, so its load does not excuse it.
            let usual = median(peers.iter().map(|it| it.commit).collect());
            let is_fast = own.commit < thresholds.commit / 2
                || usual.is_none_or(|usual| own.commit / SLOW_DISK_RATIOS.1 < usual);
            self.slow_at = self.slow_at.filter(|_| is_fast).or(Some(sample.end));
            return None;
        }
        // Under a low cap even the shortest queue takes long, so the loads must be close.
        let is_light = own.bytes_per_s <= LIGHT_LOAD_BYTES_PER_S;
        let is_comparable = |it: &&Load| is_light || it.bytes_per_s >= own.bytes_per_s / 3 * 2;
        let usual = median(peers.iter().filter(is_comparable).map(|it| it.commit).collect());
        let usual =
            usual.filter(|it| newest >= thresholds.commit && newest / SLOW_DISK_RATIOS.0 >= *it);
        let (since, samples) = self.streak.unwrap_or((sample.start, 0));
        self.streak = usual.map(|_| (since, samples + 1));
        let has_lasted =
            samples + 1 >= SLOW_DISK_SAMPLES && sample.end - since >= thresholds.lasting;
        let usual = usual.filter(|_| has_lasted)?;
        let (least, most) = SLOW_DISK_HOLD;
        let is_relapse = self.recovered_at.is_some_and(|at| sample.end < at + most);
        self.hold = if is_relapse { (self.hold * 4).min(most) } else { least };
        self.slow_at = Some(sample.end);
        Some(Change::Slow(own.commit, usual))
    }
}

/// The time that more than half of these do not exceed.
fn median(mut times: Vec<Duration>) -> Option<Duration> {
    times.sort_unstable();
    times.get(times.len() / 2).copied()
}

#[cfg(test)]
mod tests {
    use super::*;

    const STEP: Duration = Duration::from_millis(100);
    const MB: u64 = 1 << 20;
    const THRESHOLDS: Thresholds =
        Thresholds { commit: Duration::from_millis(10), lasting: Duration::from_millis(2_500) };

    struct Rig {
        judge: DiskJudge,
        totals: Totals,
        now: Duration,
        /// The kind of request that takes the time, and how many of them are in flight.
        kind: usize,
        in_flight: u64,
    }

    impl Default for Rig {
        fn default() -> Self {
            let (judge, totals, now) = Default::default();
            Self { judge, totals, now, kind: 1, in_flight: 1 }
        }
    }

    fn load(commit_ms: u64, mb_per_s: u64) -> Load {
        Load { commit: Duration::from_millis(commit_ms), bytes_per_s: mb_per_s * MB }
    }

    impl Rig {
        /// The seconds until the verdict changes, if it does within `limit_s`.
        fn run(&mut self, own: Load, peers: &[Load], limit_s: u32) -> Option<f64> {
            let steps = (1..=limit_s * 10).find(|_| {
                self.now += STEP;
                self.totals.appended_bytes += own.bytes_per_s / 10;
                self.totals.oldest_commit +=
                    if own.bytes_per_s > 0 { STEP } else { Duration::ZERO };
                while self.totals.oldest_commit >= own.commit {
                    self.totals.oldest_commit -= own.commit;
                    self.totals.commits += 1;
                    self.totals.requests[self.kind].count += self.in_flight;
                    self.totals.requests[self.kind].time +=
                        own.commit.mul_f64(self.in_flight as f64);
                }
                self.judge.check(self.now, self.totals, peers, THRESHOLDS).is_some()
            });
            steps.map(|steps| f64::from(steps) / 10.0)
        }
    }

    #[test]
    fn a_disk_that_stays_ten_times_as_slow_is_found_within_four_seconds() {
        for commit_ms in [20, 200, 900] {
            let (mut rig, peers) = (Rig::default(), [load(2, 5); 2]);
            assert_eq!(rig.run(load(2, 5), &peers, 10), None);
            let found_s = rig.run(load(commit_ms, 5), &peers, 4).expect("it is slow");
            assert!(found_s >= 2.5 && rig.judge.is_slow(), "{found_s}");
        }
    }

    #[test]
    fn a_disk_is_not_slow_without_faster_peers_that_write_as_much() {
        for (own, peers) in [
            (load(200, 5), vec![load(100, 5); 2]),
            (load(200, 5), vec![load(2, 5), load(200, 5)]),
            (load(200, 100), vec![load(2, 5); 2]),
            (load(9, 5), vec![load(0, 5); 2]),
            (load(200, 5), vec![]),
        ] {
            assert_eq!(Rig::default().run(own, &peers, 60), None, "{own:?} beside {peers:?}");
        }
    }

    #[test]
    fn a_peer_needs_two_thirds_of_the_load_unless_that_is_light() {
        for (own_mb, peer_mb, is_slow) in
            [(1, 0, true), (2, 1, false), (100, 60, false), (100, 70, true)]
        {
            let (mut rig, peers) = (Rig::default(), [load(2, peer_mb); 2]);
            assert_eq!(rig.run(load(2, own_mb), &peers, 10), None);
            let found = rig.run(load(200, own_mb), &peers, 60);
            assert_eq!(found.is_some(), is_slow, "{own_mb} MB/s beside {peer_mb}");
        }
    }

    #[test]
    fn slow_writes_count_like_slow_fsyncs_and_a_queue_of_small_commits_does_not() {
        let peers = [load(1, 5); 2];
        for (kind, in_flight, commit_ms, is_slow) in
            [(0, 1, 200, true), (0, 80, 200, true), (1, 64, 21, false), (1, 256, 85, false)]
        {
            let mut rig = Rig { kind, in_flight, ..Rig::default() };
            let found = rig.run(load(commit_ms, 5), &peers, 4);
            assert_eq!(found.is_some(), is_slow, "{in_flight} requests of {commit_ms} ms");
        }
    }

    #[test]
    fn single_stalls_do_not_add_up() {
        let (mut rig, peers) = (Rig::default(), [load(2, 5); 2]);
        for _ in 0..20 {
            assert_eq!(rig.run(load(2_000, 5), &peers, 2), None);
            assert_eq!(rig.run(load(2, 5), &peers, 1), None);
        }
    }

    #[test]
    fn a_disk_returns_by_itself_and_waits_longer_after_each_relapse() {
        let (mut rig, peers) = (Rig::default(), [load(2, 5); 2]);
        for hold_s in [10.0, 40.0, 160.0, 300.0, 300.0] {
            rig.run(load(200, 5), &peers, 5).expect("it is slow");
            assert_eq!(rig.run(load(12, 50), &peers, 400), None, "it is still slow");
            let returned_s = rig.run(load(2, 5), &peers, 400).expect("it returns");
            assert!((hold_s..hold_s + 2.0).contains(&returned_s), "{returned_s}");
        }
    }

    #[test]
    fn a_slow_disk_returns_if_it_is_idle_or_all_are_slow() {
        for (own, peers) in [(load(200, 0), load(2, 0)), (load(200, 5), load(200, 5))] {
            let mut rig = Rig::default();
            rig.run(load(200, 5), &[load(2, 5); 2], 5).expect("it is slow");
            assert!(rig.run(own, &[peers; 2], 12).is_some() && !rig.judge.is_slow());
        }
    }
}
