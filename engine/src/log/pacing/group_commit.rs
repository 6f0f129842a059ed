//! Which of a volume's writes wait for its flush.
//!
//! Where few come, none does: each log writes as soon as it can, and the next flush covers it. That
//! is the shortest way for each.
//!
//! Where many come, their number and that of the flushes is the cost, for each costs the same up to
//! some size. So they gather behind a flush and start together when it ends: one submission for all
//! logs, and one flush that covers them all. Where such groups are small and follow one another
//! without a gap, the gate stays shut a little longer, by a share of what the disk takes.
//! Knows neither logs nor files. Invariant: the gate opens after every flush, so no write waits
//! for longer than the writes in flight, one flush and a rest take.

use std::{cell::Cell, time::Duration};

use crate::{
    limits::{
        FLUSH_RATE_WINDOW_NS, FLUSH_REST_BELOW_BYTES, FLUSH_REST_MAX_NS, FLUSH_REST_SHARE,
        GATHER_FROM_WRITES_PER_S,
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
    /// A flush is in flight, or has been and the disk rests; only large writes start, for they
    /// gain nothing by waiting.
    Shut,
}

/// The gate in front of one volume's writes; shard thread only.
#[derive(Default)]
pub(crate) struct Gate {
    phase: Cell<Phase>,
    writing: Cell<usize>,
    /// A write has been held up since the gate last opened.
    is_awaited: Cell<bool>,
    /// Of the writes that started since the last flush ended.
    group_bytes: Cell<u64>,
    rate: Rate,
    changed: Event,
}

/// Whether many writes come, by the last whole window of at least [`FLUSH_RATE_WINDOW_NS`]. Between
/// two flushes any few requests that come together look like a high rate, and a rest makes the next
/// ones come together.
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
            self.was_high.set(per_s >= GATHER_FROM_WRITES_PER_S);
            self.window_start_ns.set(now_ns);
        }
        self.was_high.get()
    }
}

/// A write in flight; counts itself off when dropped.
pub(crate) struct Pass<'a>(&'a Gate);

impl Gate {
    /// Waits until a write may start; `is_large` tells whether it need not wait for a flush.
    pub(crate) async fn wait(&self, is_large: impl Fn() -> bool) {
        let may_start = || match self.phase.get() {
            _ if !self.gathers() => Some(()),
            Phase::Open => Some(()),
            Phase::Draining => None,
            Phase::Shut => is_large().then_some(()),
        };
        if may_start().is_none() {
            self.is_awaited.set(true);
            self.changed.wait_for(may_start).await;
        }
    }

    /// Counts a write of so many new bytes in until the pass is dropped. What direct I/O writes
    /// again or adds to fill a block does not count.
    pub(crate) fn pass(&self, new_bytes: u64) -> Pass<'_> {
        self.writing.update(|writing| writing + 1);
        self.rate.writes.update(|writes| writes + 1);
        self.group_bytes.update(|before| before + new_bytes);
        Pass(self)
    }

    /// Whether writes wait for one another. Changes in [`Gate::rest`] alone, before the gate opens.
    fn gathers(&self) -> bool {
        self.rate.was_high.get()
    }

    /// Where writes gather: lets none start and waits until none is in flight.
    pub(crate) async fn drain(&self) {
        if !self.gathers() {
            return;
        }
        self.phase.set(Phase::Draining);
        self.changed.wait_for(|| (self.writing.get() == 0).then_some(())).await;
    }

    /// The flush starts.
    pub(crate) fn flush(&self) {
        self.phase.set(Phase::Shut);
        self.changed.notify();
    }

    /// How long the disk had better rest at `now_ns`, after a flush that took `busy_ns` with its
    /// writes: for `pause` at least, unless the group was large enough to be worth its flush.
    pub(crate) fn rest(&self, busy_ns: u64, now_ns: u64, pause: Duration) -> Duration {
        // Who sends one request at a time never waits here, and a rest would gather nothing.
        let pays = self.rate.is_high(now_ns) && self.is_awaited.get();
        if self.group_bytes.take() >= FLUSH_REST_BELOW_BYTES {
            return Duration::ZERO;
        }
        let rest_ns =
            busy_ns.saturating_mul(FLUSH_REST_SHARE).min(FLUSH_REST_MAX_NS.saturating_sub(busy_ns));
        if pays { pause.max(Duration::from_nanos(rest_ns)) } else { pause }
    }

    /// Whether writes gather, and whether one has been held up since the gate last opened.
    #[cfg(test)]
    pub(crate) fn holds(&self) -> (bool, bool) {
        (self.gathers(), self.is_awaited.get())
    }

    /// Lets all writes start.
    pub(crate) fn open(&self) {
        self.phase.set(Phase::Open);
        self.is_awaited.set(false);
        self.changed.notify();
    }
}

impl Drop for Pass<'_> {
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

    const MANY: u64 = GATHER_FROM_WRITES_PER_S * FLUSH_RATE_WINDOW_NS / 1_000_000_000;

    fn write(gate: &Gate, count: u64, bytes: u64) {
        (0..count).for_each(|_| drop(gate.pass(bytes)));
    }

    /// A gate that has seen many writes.
    fn busy() -> Gate {
        let gate = Gate::default();
        write(&gate, MANY, 1);
        gate.rest(1, FLUSH_RATE_WINDOW_NS, Duration::ZERO);
        gate
    }

    /// The rest behind a flush of `bytes` that took `busy_us`, during which another write came or
    /// did not.
    fn rest_us(bytes: u64, busy_us: u64, is_awaited: bool, pause_us: u64) -> u128 {
        let gate = busy();
        write(&gate, 1, bytes);
        gate.flush();
        assert!(!is_awaited || !is_ready(gate.wait(|| false)));
        gate.rest(busy_us * 1_000, FLUSH_RATE_WINDOW_NS, Duration::from_micros(pause_us))
            .as_micros()
    }

    #[test]
    fn where_few_writes_come_nothing_waits() {
        let gate = Gate::default();
        let _in_flight = gate.pass(1);
        assert!(is_ready(gate.drain()), "the flush covers what is complete");
        gate.flush();
        assert!(is_ready(gate.wait(|| false)), "the next flush covers it");
    }

    #[test]
    fn a_flush_waits_for_the_writes_in_flight_and_lets_none_start() {
        let gate = busy();
        assert!(is_ready(gate.wait(|| false)), "an open gate lets writes start");
        let (first, second) = (gate.pass(1), gate.pass(1));
        let mut drained = pin!(gate.drain());
        let mut context = Context::from_waker(Waker::noop());
        assert!(drained.as_mut().poll(&mut context).is_pending());
        assert!(!is_ready(gate.wait(|| true)), "nothing starts while the flush waits");
        drop(first);
        assert!(drained.as_mut().poll(&mut context).is_pending());
        drop(second);
        assert!(drained.as_mut().poll(&mut context).is_ready());
    }

    #[test]
    fn only_large_writes_start_during_a_flush_and_all_after_it() {
        let gate = busy();
        assert!(is_ready(gate.drain()));
        gate.flush();
        assert!(is_ready(gate.wait(|| true)));
        assert!(!is_ready(gate.wait(|| false)));
        gate.open();
        assert!(is_ready(gate.wait(|| false)));
    }

    #[test]
    fn writes_gather_where_many_come_for_a_while_and_not_after_a_burst() {
        let (gate, window) = (Gate::default(), FLUSH_RATE_WINDOW_NS);
        let gathers_after = |count, bytes, now_ns| {
            write(&gate, count, bytes);
            gate.rest(100_000, now_ns, Duration::ZERO);
            gate.gathers()
        };
        assert!(!gathers_after(0, 0, window), "nothing came");
        assert!(!gathers_after(MANY - 1, 1 << 20, window + 100_000), "a burst");
        assert!(!gathers_after(0, 0, 2 * window), "few in a window, however large");
        assert!(gathers_after(MANY, 1, 3 * window), "many in a window");
        assert!(gathers_after(0, 0, 3 * window + 1), "still");
        assert!(!gathers_after(MANY, 1, 1000 * window), "one group after a long silence");
    }

    #[test]
    fn a_rest_is_a_share_of_what_the_disk_takes_up_to_a_bound() {
        let rests = [40, 400, 5_000].map(|busy_us| rest_us(1, busy_us, true, 0));
        assert_eq!(rests, [80, 200, 0]);
        assert_eq!([true, false].map(|awaited| rest_us(1, 40, awaited, 900)), [900; 2], "a pause");
    }

    /// A producer at full rate has all its requests in one group, and waited through each rest.
    #[test]
    fn no_rest_follows_a_large_group_or_one_that_nobody_came_behind() {
        assert_eq!(rest_us(FLUSH_REST_BELOW_BYTES, 40, true, 900), 0);
        assert_eq!(rest_us(1, 40, false, 0), 0);
    }
}
