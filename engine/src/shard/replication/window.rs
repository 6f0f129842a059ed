//! The size of a link's window, and the bytes that wait for the disk of a replica that catches up.
//!
//! The follower chooses the window, because it holds what its logs cannot take yet. It grants the
//! extra bytes as credit in its first frame. A leader up to 0.4.0 ignores such credit, so a grant
//! is never taken back.

use std::{cell::Cell, collections::VecDeque, rc::Rc, time::Duration};

use crate::{
    limits::{
        BACKLOG_TREND_NS, GROWING_BACKLOG_FACTOR, REPLICATION_GRANT_SHARE,
        REPLICATION_WINDOW_BYTES, REPLICATION_WINDOW_BYTES_MAX, REPLICATION_WINDOW_BYTES_PER_US,
    },
    types::Offset,
};

/// The extra credit for one of a shard's `links`, if the others have been `granted` so much.
pub(super) fn grant(
    round_trip: Duration,
    buffer_bytes: usize,
    links: usize,
    granted: usize,
) -> usize {
    let micros = usize::try_from(round_trip.as_micros()).unwrap_or(usize::MAX);
    let window = micros
        .saturating_mul(REPLICATION_WINDOW_BYTES_PER_US)
        .clamp(REPLICATION_WINDOW_BYTES, REPLICATION_WINDOW_BYTES_MAX);
    let budget = buffer_bytes / REPLICATION_GRANT_SHARE;
    (window - REPLICATION_WINDOW_BYTES)
        .min(budget / links.max(1))
        .min(budget.saturating_sub(granted))
}

/// Bytes that count towards a total until this is dropped.
pub(super) struct Charge(Rc<Cell<usize>>, usize);

impl Charge {
    pub(super) fn new(total: &Rc<Cell<usize>>, bytes: usize) -> Self {
        total.update(|total| total + bytes);
        Self(total.clone(), bytes)
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        assert!(self.1 <= self.0.get(), "a total holds all its charges");
        self.0.update(|total| total - self.1);
    }
}

/// What a replica that catches up was sent and has not stored yet.
#[derive(Default)]
pub(super) struct Unstored {
    /// The end offset of each message.
    messages: VecDeque<(Offset, Charge)>,
    /// When the backlog was last sampled, and its size in offsets.
    sample: Option<(u64, i64)>,
    is_growing: bool,
}

impl Unstored {
    /// Notes that `backlog` offsets are still to be sent.
    pub(super) fn observe(&mut self, backlog: i64, now_ns: u64) {
        let (then_ns, before) = *self.sample.get_or_insert((now_ns, backlog));
        if now_ns >= then_ns + BACKLOG_TREND_NS {
            (self.sample, self.is_growing) = (Some((now_ns, backlog)), backlog > before);
        }
    }

    /// Charges a message to `total`. It counts less while producers are faster than the copy,
    /// because a disk with slow flushes needs larger writes to catch up at all.
    pub(super) fn add(&mut self, end: Offset, bytes: usize, total: &Rc<Cell<usize>>) {
        assert!(bytes > 0, "a message without records is never acknowledged");
        let bytes = if self.is_growing { bytes.div_ceil(GROWING_BACKLOG_FACTOR) } else { bytes };
        self.messages.push_back((end, Charge::new(total, bytes)));
    }

    /// The replica has stored everything below `ack_end`.
    pub(super) fn release(&mut self, ack_end: Offset) {
        while self.messages.front().is_some_and(|(end, _)| *end <= ack_end) {
            self.messages.pop_front();
        }
    }
}

/// Tells a follower whether it is so far behind that no acknowledgement waits for it.
///
/// A leader waits only for a follower that has all that was committed a tick earlier, and its high
/// watermark stands still while it waits.
#[derive(Default)]
pub(super) struct CatchUpGoal {
    /// The first high watermark that the leader sent, or one that it has passed since.
    offset: Cell<Offset>,
    /// A later high watermark, and when it arrived.
    sample: Cell<Option<(Offset, u64)>>,
}

impl CatchUpGoal {
    pub(super) fn observe(&self, high_watermark: Offset, now_ns: u64) {
        match self.sample.get() {
            None => self.offset.set(high_watermark),
            Some((_, then_ns)) if now_ns < then_ns + BACKLOG_TREND_NS => return,
            Some((earlier, _)) if earlier < high_watermark => self.offset.set(earlier),
            Some(_) => {}
        }
        self.sample.set(Some((high_watermark, now_ns)));
    }

    pub(super) fn offset(&self) -> Offset {
        self.offset.get()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_window_follows_the_round_trip_within_the_budget() {
        let extra =
            |ms, links, granted| grant(Duration::from_millis(ms), 256 << 20, links, granted);
        assert_eq!([extra(0, 2, 0), extra(2, 2, 0)], [0, 0]);
        assert_eq!(REPLICATION_WINDOW_BYTES + extra(10, 2, 0), 20_000_000);
        assert_eq!(extra(30, 2, 0), 32 << 20);
        let total = (1..100).fold(0, |sum, links| sum + extra(u64::MAX, links + 1, sum));
        assert_eq!(total, 64 << 20);
    }

    #[test]
    fn bytes_count_until_they_are_stored_and_less_while_the_backlog_grows() {
        let (mut unstored, total) = (Unstored::default(), Rc::default());
        for (second, backlog, end, expected) in [(0, 50, 1, 80), (1, 60, 2, 90), (2, 40, 3, 170)] {
            unstored.observe(backlog, second * BACKLOG_TREND_NS);
            unstored.add(Offset(end), 80, &total);
            assert_eq!(total.get(), expected);
        }
        unstored.release(Offset(2));
        assert_eq!(total.get(), 80);
        drop(unstored);
        assert_eq!(total.get(), 0);
    }
}
