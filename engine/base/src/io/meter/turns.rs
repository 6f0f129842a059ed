//! Measures the turns of a shard: the work that it does between two polls for I/O.
//!
//! A turn is measured in CPU time, so sleep and preemption do not count. Reading that clock is a
//! system call, so it happens at most once per `READING_INTERVAL_NS`. A result may therefore
//! include that much of the turns before it.

use std::sync::{
    Arc,
    atomic::{AtomicU64, Ordering::Relaxed},
};

use super::Histogram;

/// The least wall time between two readings of the CPU clock.
const READING_INTERVAL_NS: u64 = 1_000_000;

/// Turns up to this length are not recorded. A busy shard's ordinary rounds stay below it.
const LONG_TURN_NS: u64 = 2_500_000;

/// The turns of one shard that took over 2.5 ms of CPU time. Any thread may read them.
#[derive(Debug, Default)]
pub struct LongTurns {
    durations: Histogram,
    longest_ns: AtomicU64,
}

impl LongTurns {
    /// Their CPU times.
    #[must_use]
    pub fn durations(&self) -> &Histogram {
        &self.durations
    }

    /// The CPU time of the longest, or 0 if there was none.
    #[must_use]
    pub fn longest_seconds(&self) -> f64 {
        self.longest_ns.load(Relaxed) as f64 / 1e9
    }
}

/// The shard's end of [`LongTurns`], with both clocks at the last reading.
pub(in crate::io) struct TurnTimer {
    turns: Arc<LongTurns>,
    wall_ns: u64,
    cpu_ns: u64,
}

impl TurnTimer {
    /// A timer whose first turn starts at `cpu_ns` of the thread's CPU clock.
    pub(in crate::io) fn new(turns: Arc<LongTurns>, cpu_ns: u64) -> Self {
        Self { turns, wall_ns: 0, cpu_ns }
    }

    /// Ends a turn at `wall_ns` of the monotonic clock, and starts the next.
    pub(in crate::io) fn end_turn(&mut self, wall_ns: u64, cpu_clock: impl FnOnce() -> u64) {
        if wall_ns - self.wall_ns < READING_INTERVAL_NS {
            return;
        }
        let cpu_ns = cpu_clock();
        let took_ns = cpu_ns.saturating_sub(self.cpu_ns);
        (self.wall_ns, self.cpu_ns) = (wall_ns, cpu_ns);
        if took_ns > LONG_TURN_NS {
            self.turns.durations.record(took_ns);
            self.turns.longest_ns.fetch_max(took_ns, Relaxed);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::meter::Distribution;

    #[test]
    fn only_cpu_time_makes_a_turn_long_and_short_turns_rarely_read_its_clock() {
        let turns = Arc::new(LongTurns::default());
        let mut timer = TurnTimer::new(turns.clone(), 0);
        let (mut wall_ns, mut cpu_ns, mut readings) = (0, 0, 0);
        let short = std::iter::repeat_n((10, 10), 1_000);
        for (wall_us, cpu_us) in short.chain([(500_000, 10), (90_000, 30_000), (4_000, 4_000)]) {
            wall_ns += wall_us * 1_000;
            cpu_ns += cpu_us * 1_000;
            timer.end_turn(wall_ns, || {
                readings += 1;
                cpu_ns
            });
        }
        assert_eq!(readings, 13);
        assert_eq!(Distribution::of([turns.durations()]).count(), 2);
        assert_eq!(turns.longest_seconds(), 0.03);
    }
}
