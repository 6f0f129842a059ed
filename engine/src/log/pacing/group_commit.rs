//! Group commit: decides which writes of a volume wait for the flush in flight.
//!
//! At a low write rate no write waits. Each log writes at once and the next flush covers it, which
//! gives the lowest latency.
//!
//! At a high rate the number of writes and flushes dominates the cost. Writes then wait for the
//! flush in flight and start together, so one submission and one flush serve all logs. If a group
//! is small and another write is waiting, a commit delay follows the flush, in proportion to the
//! group's I/O time.
//!
//! There are two exceptions. A write of 256 KiB or more does not wait for the flush or the commit
//! delay, only for the writes that drain before a flush. A log with `flush.messages` above 1 never
//! waits.
//!
//! Invariant: writes are admitted after every flush. A write waits at most for the writes in
//! flight, one flush and one commit delay.

use std::{cell::Cell, time::Duration};

use crate::{
    limits::{
        COMMIT_DELAY_BELOW_BYTES, COMMIT_DELAY_FACTOR, COMMIT_DELAY_MAX_NS, FLUSH_RATE_WINDOW_NS,
        GROUP_COMMIT_FROM_WRITES_PER_S,
    },
    log::event::Event,
};

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
enum Phase {
    /// Writes start as they come.
    #[default]
    Open,
    /// A flush waits for the writes in flight; none starts.
    Draining,
    /// A flush or its commit delay is in progress. Only large writes start, because they gain
    /// nothing by waiting.
    Closed,
}

/// The group commit state of one volume.
#[derive(Default)]
pub(crate) struct GroupCommit {
    phase: Cell<Phase>,
    writing: Cell<usize>,
    /// A write has had to wait since writes were last admitted.
    is_awaited: Cell<bool>,
    /// Of the writes that started since the last flush ended.
    group_bytes: Cell<u64>,
    rate: Rate,
    changed: Event,
}

/// Whether the write rate is high, measured over the last whole window of at least
/// [`FLUSH_RATE_WINDOW_NS`]. Over a shorter time any burst would look like a high rate, and the
/// commit delay would then cause the next burst.
#[derive(Default)]
struct Rate {
    /// Those that started in this window.
    writes: Cell<u64>,
    window_start_ns: Cell<u64>,
    was_high: Cell<bool>,
}

impl Rate {
    fn is_high(&self, now_ns: u64) -> bool {
        let window_ns = now_ns.saturating_sub(self.window_start_ns.get());
        if window_ns >= FLUSH_RATE_WINDOW_NS {
            let per_s = self.writes.take().saturating_mul(1_000_000_000) / window_ns;
            self.was_high.set(per_s >= GROUP_COMMIT_FROM_WRITES_PER_S);
            self.window_start_ns.set(now_ns);
        }
        self.was_high.get()
    }
}

/// A write in flight; counts itself off when dropped.
pub(crate) struct WriteInFlight<'a>(&'a GroupCommit);

impl GroupCommit {
    /// Waits until a write may start; `is_large` tells whether it need not wait for a flush.
    pub(crate) async fn wait(&self, is_large: impl Fn() -> bool) {
        let may_start = || match self.phase.get() {
            _ if !self.is_grouping() => Some(()),
            Phase::Open => Some(()),
            Phase::Draining => None,
            Phase::Closed => is_large().then_some(()),
        };
        if may_start().is_none() {
            self.is_awaited.set(true);
            self.changed.wait_for(may_start).await;
        }
    }

    /// Counts a write as in flight until the result is dropped. `new_bytes` excludes padding and
    /// bytes that direct I/O writes again.
    pub(crate) fn begin_write(&self, new_bytes: u64) -> WriteInFlight<'_> {
        self.writing.update(|writing| writing + 1);
        self.rate.writes.update(|writes| writes + 1);
        self.group_bytes.update(|before| before + new_bytes);
        WriteInFlight(self)
    }

    /// Whether writes wait for flushes. Only [`GroupCommit::commit_delay`] changes this.
    fn is_grouping(&self) -> bool {
        self.rate.was_high.get()
    }

    /// If writes are being grouped, admits no more and waits for those in flight.
    pub(crate) async fn drain(&self) {
        if !self.is_grouping() {
            return;
        }
        self.phase.set(Phase::Draining);
        self.changed.wait_for(|| (self.writing.get() == 0).then_some(())).await;
    }

    /// The flush starts.
    pub(crate) fn flush(&self) {
        self.phase.set(Phase::Closed);
        self.changed.notify();
    }

    /// The delay before the next group, after one whose writes and flush took `busy_ns`. It is at
    /// least `backoff`, unless the group was large.
    pub(crate) fn commit_delay(&self, busy_ns: u64, now_ns: u64, backoff: Duration) -> Duration {
        // A client with one request in flight never waits here, so a delay would gain nothing.
        let pays = self.rate.is_high(now_ns) && self.is_awaited.get();
        if self.group_bytes.take() >= COMMIT_DELAY_BELOW_BYTES {
            return Duration::ZERO;
        }
        let delay_ns = busy_ns
            .saturating_mul(COMMIT_DELAY_FACTOR)
            .min(COMMIT_DELAY_MAX_NS.saturating_sub(busy_ns));
        if pays { backoff.max(Duration::from_nanos(delay_ns)) } else { backoff }
    }

    /// Whether writes are being grouped, and whether one has had to wait for this flush.
    #[cfg(test)]
    pub(crate) fn holds(&self) -> (bool, bool) {
        (self.is_grouping(), self.is_awaited.get())
    }

    /// Lets all writes start.
    pub(crate) fn open(&self) {
        self.phase.set(Phase::Open);
        self.is_awaited.set(false);
        self.changed.notify();
    }
}

impl Drop for WriteInFlight<'_> {
    fn drop(&mut self) {
        self.0.writing.update(|writing| writing - 1);
        if self.0.writing.get() == 0 {
            self.0.changed.notify();
        }
    }
}

#[cfg(test)]
mod tests {
    use std::{
        future::Future,
        pin::pin,
        task::{Context, Poll, Waker},
    };

    use super::*;

    fn is_ready(future: impl Future<Output = ()>) -> bool {
        pin!(future).poll(&mut Context::from_waker(Waker::noop())) == Poll::Ready(())
    }

    const MANY: u64 = GROUP_COMMIT_FROM_WRITES_PER_S * FLUSH_RATE_WINDOW_NS / 1_000_000_000;

    fn write(group_commit: &GroupCommit, count: u64, bytes: u64) {
        (0..count).for_each(|_| drop(group_commit.begin_write(bytes)));
    }

    /// A group commit that has seen a high write rate.
    fn busy() -> GroupCommit {
        let group_commit = GroupCommit::default();
        write(&group_commit, MANY, 1);
        group_commit.commit_delay(1, FLUSH_RATE_WINDOW_NS, Duration::ZERO);
        group_commit
    }

    /// The delay after a flush of `bytes` that took `busy_us`, with or without a waiting write.
    fn delay_us(bytes: u64, busy_us: u64, is_awaited: bool, pause_us: u64) -> u128 {
        let group_commit = busy();
        write(&group_commit, 1, bytes);
        group_commit.flush();
        assert!(!is_awaited || !is_ready(group_commit.wait(|| false)));
        group_commit
            .commit_delay(busy_us * 1_000, FLUSH_RATE_WINDOW_NS, Duration::from_micros(pause_us))
            .as_micros()
    }

    #[test]
    fn where_few_writes_come_nothing_waits() {
        let group_commit = GroupCommit::default();
        let _in_flight = group_commit.begin_write(1);
        assert!(is_ready(group_commit.drain()), "the flush covers what is complete");
        group_commit.flush();
        assert!(is_ready(group_commit.wait(|| false)), "the next flush covers it");
    }

    #[test]
    fn a_flush_waits_for_the_writes_in_flight_and_lets_none_start() {
        let group_commit = busy();
        assert!(is_ready(group_commit.wait(|| false)), "writes start while no flush waits");
        let (first, second) = (group_commit.begin_write(1), group_commit.begin_write(1));
        let mut drained = pin!(group_commit.drain());
        let mut context = Context::from_waker(Waker::noop());
        assert!(drained.as_mut().poll(&mut context).is_pending());
        assert!(!is_ready(group_commit.wait(|| true)), "nothing starts while the flush waits");
        drop(first);
        assert!(drained.as_mut().poll(&mut context).is_pending());
        drop(second);
        assert!(drained.as_mut().poll(&mut context).is_ready());
    }

    #[test]
    fn only_large_writes_start_during_a_flush_and_all_after_it() {
        let group_commit = busy();
        assert!(is_ready(group_commit.drain()));
        group_commit.flush();
        assert!(is_ready(group_commit.wait(|| true)));
        assert!(!is_ready(group_commit.wait(|| false)));
        group_commit.open();
        assert!(is_ready(group_commit.wait(|| false)));
    }

    #[test]
    fn writes_gather_where_many_come_for_a_while_and_not_after_a_burst() {
        let (group_commit, window) = (GroupCommit::default(), FLUSH_RATE_WINDOW_NS);
        let groups_after = |count, bytes, now_ns| {
            write(&group_commit, count, bytes);
            group_commit.commit_delay(100_000, now_ns, Duration::ZERO);
            group_commit.is_grouping()
        };
        assert!(!groups_after(0, 0, window), "nothing came");
        assert!(!groups_after(MANY - 1, 1 << 20, window + 100_000), "a burst");
        assert!(!groups_after(0, 0, 2 * window), "few in a window, however large");
        assert!(groups_after(MANY, 1, 3 * window), "many in a window");
        assert!(groups_after(0, 0, 3 * window + 1), "still");
        assert!(!groups_after(MANY, 1, 1000 * window), "one group after a long silence");
    }

    #[test]
    fn a_rest_is_a_share_of_what_the_disk_takes_up_to_a_bound() {
        let delays = [40, 400, 5_000].map(|busy_us| delay_us(1, busy_us, true, 0));
        assert_eq!(delays, [80, 200, 0]);
        assert_eq!([true, false].map(|awaited| delay_us(1, 40, awaited, 900)), [900; 2], "a pause");
    }

    /// A producer at maximum throughput has all its requests in one group, so a delay only slows it
    /// down.
    #[test]
    fn no_rest_follows_a_large_group_or_one_that_nobody_came_behind() {
        assert_eq!(delay_us(COMMIT_DELAY_BELOW_BYTES, 40, true, 900), 0);
        assert_eq!(delay_us(1, 40, false, 0), 0);
    }
}
