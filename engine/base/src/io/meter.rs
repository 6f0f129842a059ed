//! What one shard has waited for at one disk, in numbers that any thread may read.
//!
//! Invariant: the shard alone writes them, so it takes no lock and waits for no reader; a reader
//! may see one number of a flush before another. Ages are kept as the instants at which they began,
//! so they grow while the shard hears nothing.

mod histogram;
pub mod turns;

use std::{
    cell::{Cell, RefCell},
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering::Relaxed},
    },
    time::Duration,
};

pub use self::histogram::{Counter, Distribution, Histogram};
use super::Clock;
use crate::{limits::FLUSH_BUDGET, types::Bypass};

/// In the place of an instant: nothing is under way. No clock gets there, so its age is zero.
const NEVER: u64 = u64::MAX;

/// The numbers, in a cache line that no other shard writes to.
#[derive(Debug)]
#[repr(align(64))]
pub struct Meter {
    flushes: AtomicU64,
    flushes_ns: AtomicU64,
    over_budget: AtomicU64,
    flush_began_ns: AtomicU64,
    unanswered_since_ns: AtomicU64,
    flush_durations: Histogram,
    writes: Writes<Counter>,
    /// For plain writes and for what makes them durable: the requests, and their nanoseconds.
    requests: [(Counter, Counter); 2],
    /// By class of the scheduler: the requests, and their waits in nanoseconds.
    waits: [(Counter, Counter); 8],
    /// By reason: the appended bytes that went straight to their segments.
    bypassed: [Counter; Bypass::NAMES.len()],
}

/// What the logs have appended, and what that has cost the disk.
#[derive(Clone, Copy, Debug, Default)]
pub struct Writes<T> {
    pub appended_bytes: T,
    /// The appended bytes that went through a journal.
    pub journaled_bytes: T,
    /// The bytes of segments, synced journals and zeros, in whole blocks.
    pub device_bytes: T,
    pub recycled_segments: T,
}

/// A [`Meter`] at one instant.
#[derive(Clone, Copy, Debug, Default)]
pub struct Reading {
    /// Flushes that have ended, well or not.
    pub flushes: u64,
    /// What they took together.
    pub in_flushes: Duration,
    /// Those of them that took longer than [`FLUSH_BUDGET`].
    pub over_budget: u64,
    /// Age of the oldest flush in flight; zero without one.
    pub flush_age: Duration,
    /// For how long changes, or the writes among them, have been pending and none has completed.
    pub unanswered: Duration,
    pub writes: Writes<u64>,
    /// The completed writes, and the completed fsyncs and synced writes.
    pub requests: [Requests; 2],
}

/// Completed requests of one kind.
#[derive(Clone, Copy, Debug, Default)]
pub struct Requests {
    pub count: u64,
    /// The sum of their latencies.
    pub time: Duration,
}

impl Meter {
    /// The durations of the flushes that have ended.
    pub fn flush_durations(&self) -> &Histogram {
        &self.flush_durations
    }

    /// Counts a request that the scheduler has let start.
    pub(super) fn count_wait(&self, class: usize, waited_ns: u64) {
        self.waits[class].0.add(1);
        self.waits[class].1.add(waited_ns);
    }

    /// The scheduled requests of a class so far, and how long they have waited in all.
    pub fn waits(&self, class: usize) -> (u64, Duration) {
        (self.waits[class].0.get(), Duration::from_nanos(self.waits[class].1.get()))
    }

    /// The bytes that went straight to their segments for the reason with this number.
    pub fn bypassed_bytes(&self, reason: usize) -> u64 {
        self.bypassed[reason].get()
    }

    /// A number that stays the same while [`Reading::unanswered`] grows. `None` if idle.
    pub fn waiting_mark(&self) -> Option<u64> {
        Some(self.unanswered_since_ns.load(Relaxed)).filter(|since_ns| *since_ns != NEVER)
    }

    /// A number that names the oldest flush in flight. `None` if there is none.
    pub fn flush_mark(&self) -> Option<u64> {
        Some(self.flush_began_ns.load(Relaxed)).filter(|began_ns| *began_ns != NEVER)
    }

    /// What it says at `now_ns` of the monotonic clock.
    pub fn read(&self, now_ns: u64) -> Reading {
        let age = |at: &AtomicU64| Duration::from_nanos(now_ns.saturating_sub(at.load(Relaxed)));
        Reading {
            flushes: self.flushes.load(Relaxed),
            in_flushes: Duration::from_nanos(self.flushes_ns.load(Relaxed)),
            over_budget: self.over_budget.load(Relaxed),
            flush_age: age(&self.flush_began_ns),
            unanswered: age(&self.unanswered_since_ns),
            writes: Writes {
                appended_bytes: self.writes.appended_bytes.get(),
                journaled_bytes: self.writes.journaled_bytes.get(),
                device_bytes: self.writes.device_bytes.get(),
                recycled_segments: self.writes.recycled_segments.get(),
            },
            requests: self.requests.each_ref().map(|(count, ns)| Requests {
                count: count.get(),
                time: Duration::from_nanos(ns.get()),
            }),
        }
    }
}

/// Counts pending operations, and knows since when none of them has completed.
struct Pending {
    count: Cell<usize>,
    since_ns: Cell<u64>,
}

impl Pending {
    fn none() -> Self {
        Self { count: Cell::new(0), since_ns: Cell::new(NEVER) }
    }

    fn begin(&self, now_ns: u64) {
        self.count.update(|count| count + 1);
        self.since_ns.update(|since_ns| since_ns.min(now_ns));
    }

    fn end(&self, now_ns: u64) {
        self.count.update(|count| count - 1);
        self.since_ns.set(if self.count.get() == 0 { NEVER } else { now_ns });
    }
}

/// What a change of the disk does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Change {
    Write,
    /// A write that is never meant to reach the device.
    CachedWrite,
    SyncedWrite,
    Sync,
    Other,
}

impl Change {
    /// Only another write's completion shows that a pending one is not hung, because a frozen file
    /// system blocks writes but still completes `open` and fsync.
    fn is_write(self) -> bool {
        matches!(self, Self::Write | Self::CachedWrite | Self::SyncedWrite)
    }

    /// Its place in [`Reading::requests`].
    fn kind(self) -> Option<usize> {
        match self {
            Self::Write => Some(0),
            Self::SyncedWrite | Self::Sync => Some(1),
            Self::CachedWrite | Self::Other => None,
        }
    }
}

/// The shard's end of a [`Meter`].
pub struct Metering {
    meter: Arc<Meter>,
    monotonic_ns: Box<dyn Fn() -> u64>,
    pending_changes: Pending,
    pending_writes: Pending,
    /// When each flush in flight began, oldest first.
    flushes_began_ns: RefCell<Vec<u64>>,
    written_bytes: Cell<u64>,
    /// What the meter said when slow flushes were last asked for, and the longest flush since.
    asked: Cell<Reading>,
    longest_ns: Cell<u64>,
}

impl Metering {
    /// Nothing so far.
    pub(crate) fn new(clock: impl Clock + 'static) -> Self {
        let meter = Arc::new(Meter {
            flushes: AtomicU64::new(0),
            flushes_ns: AtomicU64::new(0),
            over_budget: AtomicU64::new(0),
            flush_began_ns: AtomicU64::new(NEVER),
            unanswered_since_ns: AtomicU64::new(NEVER),
            flush_durations: Histogram::default(),
            writes: Writes::default(),
            requests: Default::default(),
            waits: Default::default(),
            bypassed: Default::default(),
        });
        let monotonic_ns = Box::new(move || clock.monotonic_ns());
        Self {
            meter,
            monotonic_ns,
            pending_changes: Pending::none(),
            pending_writes: Pending::none(),
            flushes_began_ns: RefCell::default(),
            written_bytes: Cell::new(0),
            asked: Cell::default(),
            longest_ns: Cell::new(0),
        }
    }

    /// The readers' end.
    pub fn meter(&self) -> Arc<Meter> {
        self.meter.clone()
    }

    /// The counters of appends and writes.
    pub fn writes(&self) -> &Writes<Counter> {
        &self.meter.writes
    }

    /// A flush is in flight until the result is dropped.
    pub fn begin_flush(&self) -> FlushInFlight<'_> {
        let began_ns = (self.monotonic_ns)();
        let mut in_flight = self.flushes_began_ns.borrow_mut();
        in_flight.push(began_ns);
        self.meter.flush_began_ns.store(in_flight[0], Relaxed);
        FlushInFlight { metering: self, began_ns }
    }

    fn end_flush(&self, began_ns: u64) {
        let (meter, took_ns) = (&*self.meter, (self.monotonic_ns)() - began_ns);
        let mut in_flight = self.flushes_began_ns.borrow_mut();
        let at = in_flight.iter().position(|other_ns| *other_ns == began_ns);
        in_flight.remove(at.expect("a flush ends after it has begun"));
        let add = |sum: &AtomicU64, more| sum.store(sum.load(Relaxed) + more, Relaxed);
        add(&meter.flushes, 1);
        add(&meter.flushes_ns, took_ns);
        meter.flush_durations.record(took_ns);
        add(&meter.over_budget, u64::from(Duration::from_nanos(took_ns) > FLUSH_BUDGET));
        meter.flush_began_ns.store(in_flight.first().copied().unwrap_or(NEVER), Relaxed);
        self.longest_ns.update(|longest_ns| longest_ns.max(took_ns));
    }

    /// What to tell the operator of the flushes since this was last asked; `None` where none took
    /// longer than [`FLUSH_BUDGET`].
    pub fn take_slow_flushes(&self) -> Option<String> {
        let now = self.meter.read((self.monotonic_ns)());
        let before = self.asked.replace(now);
        let (all, slow) = (now.flushes - before.flushes, now.over_budget - before.over_budget);
        let longest = Duration::from_nanos(self.longest_ns.take());
        (slow > 0).then(|| {
            format!("{slow} of {all} flushes took over {FLUSH_BUDGET:?}, up to {longest:.1?}")
        })
    }

    /// Bytes of records that the shard has asked to be written so far, in whole blocks.
    pub fn written_bytes(&self) -> u64 {
        self.written_bytes.get()
    }

    /// Counts appended bytes that go straight to their segments.
    pub fn count_bypass(&self, reason: Bypass, bytes: u64) {
        self.meter.bypassed[reason as usize].add(bytes);
    }

    /// Adds to [`Metering::written_bytes`].
    pub(super) fn count_written(&self, bytes: usize) {
        self.written_bytes.update(|before| before + bytes as u64);
        self.writes().device_bytes.add(bytes as u64);
    }

    /// A change of the disk is under way until the result is dropped. A disk that hangs at a write
    /// is never asked for the flush, so flushes alone would not show it.
    pub(super) fn begin_change(&self, change: Change) -> UnderWay<'_> {
        let began_ns = self.update_pending(change, Pending::begin);
        UnderWay { metering: self, change, began_ns }
    }

    /// Returns the time.
    fn update_pending(&self, change: Change, update: impl Fn(&Pending, u64)) -> u64 {
        let now_ns = (self.monotonic_ns)();
        update(&self.pending_changes, now_ns);
        if change.is_write() {
            update(&self.pending_writes, now_ns);
        }
        let since_ns = self.pending_changes.since_ns.get().min(self.pending_writes.since_ns.get());
        self.meter.unanswered_since_ns.store(since_ns, Relaxed);
        now_ns
    }
}

/// See [`Metering::begin_flush`].
pub struct FlushInFlight<'a> {
    metering: &'a Metering,
    began_ns: u64,
}

impl Drop for FlushInFlight<'_> {
    fn drop(&mut self) {
        self.metering.end_flush(self.began_ns);
    }
}

/// See [`Metering::begin_change`].
pub(super) struct UnderWay<'a> {
    metering: &'a Metering,
    change: Change,
    began_ns: u64,
}

impl Drop for UnderWay<'_> {
    fn drop(&mut self) {
        let now_ns = self.metering.update_pending(self.change, Pending::end);
        if let Some((count, ns)) = self.change.kind().map(|it| &self.metering.meter.requests[it]) {
            count.add(1);
            ns.add(now_ns - self.began_ns);
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::fake::Sim;

    #[test]
    fn only_a_completed_write_restarts_the_wait_of_a_pending_write() {
        let sim = Sim::new(0);
        let metering = Metering::new(sim.env());
        let seconds_waited_one_second_later = || {
            sim.advance(Duration::from_secs(1));
            metering.meter.read(sim.env().monotonic_ns()).unanswered.as_secs()
        };
        let complete = |change| drop(metering.begin_change(change));
        let fsync = metering.begin_change(Change::Other);
        assert_eq!(seconds_waited_one_second_later(), 1);
        complete(Change::Other);
        assert_eq!(seconds_waited_one_second_later(), 1);

        let write = metering.begin_change(Change::Write);
        assert_eq!(seconds_waited_one_second_later(), 2);
        drop(fsync);
        assert_eq!(seconds_waited_one_second_later(), 2, "the age of the write");
        let mark = metering.meter.waiting_mark();
        complete(Change::Other);
        assert_eq!((seconds_waited_one_second_later(), metering.meter.waiting_mark()), (3, mark));
        complete(Change::Write);
        assert_eq!(seconds_waited_one_second_later(), 1);
        drop(write);
        assert_eq!((seconds_waited_one_second_later(), metering.meter.waiting_mark()), (0, None));
    }

    #[test]
    fn only_flushes_beyond_the_budget_are_held_against_the_disk_and_only_once() {
        let sim = Sim::new(0);
        let metering = Metering::new(sim.env());
        let told_after = |took_ms: &[u64]| {
            for took_ms in took_ms {
                let _in_flight = metering.begin_flush();
                sim.advance(Duration::from_millis(*took_ms));
            }
            metering.take_slow_flushes().unwrap_or_default()
        };
        assert_eq!(told_after(&[1, 2_500, 500, 501]), "2 of 4 flushes took over 500ms, up to 2.5s");
        assert_eq!(told_after(&[500]), "");
        assert_eq!(told_after(&[1_000]), "1 of 1 flushes took over 500ms, up to 1.0s");
    }
}
