//! Decides how large batches become durable while the synced journal is open.
//!
//! The journal commits all logs with one request, but writes each byte twice. The segments take
//! each byte once, but need a write and often an fsync for each log. Which is faster depends on the
//! device, the file system and the load, so [`Trials`] measure it. The score is the throughput
//! divided by the cube root of the time until an acknowledgement. So throughput decides for
//! producers that send as fast as they can, and latency for those that follow a schedule.
//!
//! The journal puts segment writes off, and the route after it must catch up with them. The first
//! moments after a change therefore flatter the journal, and do not count.

use super::trials::Trials;
use crate::limits::{BULK_WRITE_BYTES, ROUTE_SETTLE_NS, ROUTE_TRIAL_NS};

/// The way of a large batch to its acknowledgement.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Route {
    /// Through the journal.
    Journal,
    /// Through the journal, whose next commit waits for the batches that replace the last one's.
    Gathered,
    /// To its segment. Writes take turns with the flushes, which makes both fewer and larger.
    Segments,
    /// To its segment, also while a flush is in flight.
    Overlapped,
}

const ROUTES: [Route; 4] = [Route::Journal, Route::Gathered, Route::Segments, Route::Overlapped];

impl Route {
    /// Whether the batch goes straight to its segment.
    pub(crate) fn skips_journal(self) -> bool {
        matches!(self, Self::Segments | Self::Overlapped)
    }
}

/// What a route has achieved since `since_ns`.
#[derive(Default)]
struct Counts {
    since_ns: u64,
    bytes: u64,
    samples: u64,
    waited_ns: u64,
}

/// The choice of one volume.
pub(crate) struct RouteChoice {
    trials: Trials<{ ROUTES.len() }>,
    counts: Counts,
    /// The route has just changed, so the counts will start again.
    is_settling: bool,
}

impl RouteChoice {
    /// Starts with the journal.
    pub(crate) fn new() -> Self {
        let trials = Trials::new(ROUTE_SETTLE_NS + ROUTE_TRIAL_NS, 0);
        Self { trials, counts: Counts::default(), is_settling: false }
    }

    /// The route to use now.
    pub(crate) fn current(&self) -> Route {
        ROUTES[self.trials.current()]
    }

    /// Counts a large batch, and returns its route.
    pub(crate) fn choose(&mut self, bytes: u64, now_ns: u64) -> Route {
        let Counts { since_ns, samples, waited_ns, .. } = self.counts;
        let (elapsed_ns, before) = (now_ns - since_ns, self.current());
        if self.is_settling && elapsed_ns >= ROUTE_SETTLE_NS {
            self.counts = Counts { since_ns: now_ns, ..Counts::default() };
            self.is_settling = false;
        } else if elapsed_ns >= ROUTE_TRIAL_NS && self.trials.elapsed_ns(now_ns).is_some() {
            let bytes_per_ns = self.counts.bytes as f64 / elapsed_ns as f64;
            // Without a sample, nothing was acknowledged in all that time.
            let wait_ns = waited_ns.checked_div(samples).unwrap_or(elapsed_ns).max(1);
            // By Little's law, this many bytes wait for the disk on average.
            let is_light = bytes_per_ns * (wait_ns as f64) < BULK_WRITE_BYTES as f64;
            self.trials.next(now_ns, bytes_per_ns / (wait_ns as f64).cbrt(), is_light);
            self.counts = Counts { since_ns: now_ns, ..Counts::default() };
            self.is_settling = self.current() != before;
        }
        self.counts.bytes += bytes;
        self.current()
    }

    /// Counts the time from the append of a large batch to its acknowledgement.
    pub(crate) fn count_wait(&mut self, waited_ns: u64) {
        self.counts.samples += 1;
        self.counts.waited_ns += waited_ns;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The percentage of 200 s that each route gets, if it commits `bytes` in so many microseconds.
    /// The next commit begins `every_us` after the previous one, or as soon as that has ended.
    fn percentages(bytes: u64, every_us: u64, takes_us: [u64; 4]) -> [u64; 4] {
        let (mut choice, mut now_ns, mut used_ns) = (RouteChoice::new(), 0, [0; 4]);
        while now_ns < 200_000_000_000 {
            let route = choice.choose(bytes, now_ns) as usize;
            choice.count_wait(takes_us[route] * 1_000);
            let cycle_ns = takes_us[route].max(every_us) * 1_000;
            now_ns += cycle_ns;
            used_ns[route] += cycle_ns;
        }
        used_ns.map(|used_ns| used_ns * 100 / now_ns)
    }

    #[test]
    fn the_fastest_route_is_taken_at_the_maximum_and_on_a_schedule() {
        for every_us in [0, 5_000] {
            for fastest in 0..ROUTES.len() {
                let mut takes_us = [4_000; 4];
                takes_us[fastest] = 2_500;
                assert!(percentages(1 << 20, every_us, takes_us)[fastest] >= 96, "{fastest}");
            }
        }
    }

    #[test]
    fn the_journal_gains_nothing_by_putting_segment_writes_off() {
        // Each MiB takes 2 ms in the journal and 4 ms in the segments, which may be 8 MiB behind.
        let (mut choice, mut now_ns, mut behind, mut best_ns) = (RouteChoice::new(), 0, 0, 0);
        while now_ns < 200_000_000_000 {
            let route = choice.choose(1 << 20, now_ns);
            let left = if route.skips_journal() { 0 } else { (behind + 1).min(8) };
            let more_ns = if route == Route::Segments { 0 } else { 2_000_000 };
            let takes_ns = (behind + 1 - left) * 4_000_000 + more_ns;
            choice.count_wait(takes_ns);
            (now_ns, behind) = (now_ns + takes_ns, left);
            best_ns += if route == Route::Segments { takes_ns } else { 0 };
        }
        assert!(best_ns * 100 / now_ns >= 95, "{best_ns} of {now_ns}");
    }

    #[test]
    fn a_load_that_leaves_the_disk_idle_stays_in_the_journal() {
        assert_eq!(percentages(16 << 10, 1_000, [500, 100, 100, 100]), [100, 0, 0, 0]);
    }
}
