//! The host's own stalls, as a thread sees them that sleeps for 1 ms at a time.
//!
//! The kernel tells how long the thread waited for a busy CPU. The rest of its lateness is time in
//! which the CPU did not run at all, for example because a hypervisor had paused it. No broker can
//! answer in that time, so it is a floor under the tail latency.

use std::{
    fs::File,
    os::unix::fs::FileExt,
    sync::{
        Arc,
        atomic::{AtomicBool, AtomicU64, Ordering::Relaxed},
    },
    thread::{self, JoinHandle},
    time::Duration,
};

use millrace_client::keep_on;
use serde::{Deserialize, Serialize};

use crate::{
    latency::{Distribution, microseconds, nanoseconds},
    result::HostFigures,
    run::clock::{Clock, wake_on_time},
};

/// The length of a sleep, and of the shortest stall.
const PERIOD: Duration = Duration::from_millis(1);

/// Times in which nothing ran, and the delays that they would give to one record in each period.
#[derive(Clone, Debug, Serialize, Deserialize)]
struct Pauses {
    count: u64,
    total: Duration,
    delays: Distribution,
}

impl Default for Pauses {
    fn default() -> Self {
        Self { count: 0, total: Duration::ZERO, delays: Distribution::coarse() }
    }
}

impl Pauses {
    fn note(&mut self, length: Duration) {
        if length > PERIOD {
            self.count += 1;
            self.total += length;
            let delays = std::iter::successors(Some(length), |left| left.checked_sub(PERIOD));
            delays.filter(|it| !it.is_zero()).for_each(|it| self.delays.record(it));
        }
    }

    fn add(&mut self, other: &Self) {
        self.count += other.count;
        self.total += other.total;
        self.delays.add(&other.delays);
    }

    /// The delay that this `share` of the records of `watched` would exceed, in microseconds.
    fn beyond_us(&self, share: f64, watched: Duration) -> f64 {
        let of_delayed = share * watched.div_duration_f64(PERIOD) / self.delays.count() as f64;
        if of_delayed < 1.0 { microseconds(self.delays.at(1.0 - of_delayed)) } else { 0.0 }
    }
}

/// What a timer saw of one load.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Stalls {
    /// The longest stall that began in each second, including the warm-up.
    pub(crate) by_second: Vec<Duration>,
    /// The time after the warm-up, to which the other fields refer.
    watched: Duration,
    stalls: Pauses,
    cpu_waits: Pauses,
}

impl Stalls {
    /// Notes a sleep from `from` to `to`, of which `queued` was a wait for a CPU.
    fn note(&mut self, (from, to): (Duration, Duration), queued: Duration, warmup: Duration) {
        let stall = (to - from).saturating_sub(PERIOD + queued);
        self.note_second(usize::try_from(from.as_secs()).unwrap_or(0), stall);
        if from >= warmup {
            self.watched += to - from;
            self.stalls.note(stall);
            self.cpu_waits.note(queued);
        }
    }

    fn note_second(&mut self, second: usize, stall: Duration) {
        self.by_second.resize(self.by_second.len().max(second + 1), Duration::ZERO);
        if stall > PERIOD {
            self.by_second[second] = self.by_second[second].max(stall);
        }
    }

    /// Of two timers that ran at once, the one that saw more stalls, with the seconds of both.
    pub(crate) fn worse(self, other: Self) -> Self {
        let (mut worse, better) =
            if self.stalls.total > other.stalls.total { (self, other) } else { (other, self) };
        better.by_second.into_iter().enumerate().for_each(|(at, it)| worse.note_second(at, it));
        worse
    }

    /// The figures of several loads together, without the host's CPU time.
    pub(crate) fn figures<'s>(loads: impl Iterator<Item = &'s Self>) -> Option<HostFigures> {
        let mut all = Self::default();
        for load in loads {
            all.watched += load.watched;
            all.stalls.add(&load.stalls);
            all.cpu_waits.add(&load.cpu_waits);
        }
        (!all.watched.is_zero()).then(|| HostFigures {
            stalls: all.stalls.count,
            stalled_us: microseconds(all.stalls.total),
            longest_stall_us: all.stalls.delays.max_us().unwrap_or(0.0),
            stall_p99_us: all.stalls.beyond_us(0.01, all.watched),
            stall_p99_9_us: all.stalls.beyond_us(0.001, all.watched),
            cpu_wait_p99_us: all.cpu_waits.beyond_us(0.01, all.watched),
            cpu_us_per_record: None,
        })
    }
}

#[derive(Default)]
struct Shared {
    is_over: AtomicBool,
    cpu_ns: AtomicU64,
}

/// The timer threads of one load. They end with this value.
#[derive(Default)]
pub(crate) struct Timers {
    shared: Arc<Shared>,
    threads: Vec<JoinHandle<Stalls>>,
}

impl Timers {
    /// Starts one on the CPUs of this thread, and one on `broker_cpus` if there are any.
    pub(crate) fn start(clock: Clock, warmup: Duration, broker_cpus: &[usize]) -> Self {
        let shared = Arc::new(Shared::default());
        let spawn = |cpus: Option<Vec<usize>>| {
            let shared = shared.clone();
            let body = move || {
                let _stays_on_the_clients_cpus = cpus.map(|cpus| keep_on(&cpus));
                watch(&shared, clock, warmup)
            };
            thread::Builder::new().spawn(body).ok()
        };
        let beside_broker = (!broker_cpus.is_empty()).then(|| spawn(Some(broker_cpus.to_vec())));
        let threads = spawn(None).into_iter().chain(beside_broker.flatten()).collect();
        Self { shared, threads }
    }

    /// The CPU time that the timers have used, which is not the clients'.
    pub(crate) fn cpu(&self) -> Duration {
        Duration::from_nanos(self.shared.cpu_ns.load(Relaxed))
    }

    pub(crate) fn finish(mut self) -> Stalls {
        self.shared.is_over.store(true, Relaxed);
        let each = self.threads.drain(..).filter_map(|thread| thread.join().ok());
        each.reduce(Stalls::worse).unwrap_or_default()
    }
}

impl Drop for Timers {
    fn drop(&mut self) {
        self.shared.is_over.store(true, Relaxed);
    }
}

fn watch(shared: &Shared, clock: Clock, warmup: Duration) -> Stalls {
    wake_on_time();
    let file = File::open("/proc/thread-self/schedstat").ok();
    let times = || file.as_ref().and_then(running_and_queued).unwrap_or_default();
    clock.sleep_until(Duration::ZERO);
    let (mut stalls, mut from, mut before) = (Stalls::default(), clock.now(), times());
    while !shared.is_over.load(Relaxed) {
        thread::sleep(PERIOD);
        let (to, after) = (clock.now(), times());
        stalls.note((from, to), after.1.saturating_sub(before.1), warmup);
        shared.cpu_ns.fetch_add(nanoseconds(after.0.saturating_sub(before.0)), Relaxed);
        (from, before) = (to, after);
    }
    stalls
}

/// How long the thread has run, and how long it has waited on a run queue.
fn running_and_queued(schedstat: &File) -> Option<(Duration, Duration)> {
    let mut bytes = [0; 80];
    let length = schedstat.read_at(&mut bytes, 0).ok()?;
    let mut fields = str::from_utf8(&bytes[..length]).ok()?.split(' ');
    let mut next = || fields.next()?.parse().ok().map(Duration::from_nanos);
    Some((next()?, next()?))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stalls_set_a_floor_under_the_tail_and_waits_for_a_cpu_are_kept_apart() {
        let (mut stalls, mut now) = (Stalls::default(), Duration::ZERO);
        // Every 100 ms has a stall of 10 ms and a wait of 4 ms.
        for sleep in 0..8_600 {
            let (late_ms, queued_ms) = match sleep % 86 {
                0 => (10, 0),
                1 => (4, 4),
                _ => (0, 0),
            };
            let to = now + PERIOD * (1 + late_ms);
            stalls.note((now, to), PERIOD * queued_ms, Duration::from_secs(1));
            now = to;
        }
        let host = Stalls::figures([&stalls].into_iter()).expect("it watched");
        assert_eq!((host.stalls, stalls.by_second[0]), (90, PERIOD * 10));
        assert!((8_900.0..10_100.0).contains(&host.stall_p99_us), "{host:?}");
        assert!((2_900.0..4_100.0).contains(&host.cpu_wait_p99_us), "{host:?}");
        let quiet = Stalls { watched: now, ..Stalls::default() };
        assert_eq!(Stalls::figures([&quiet].into_iter()), Some(HostFigures::default()));
    }
}
