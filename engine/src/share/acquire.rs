//! Decides which records a fetch locks.

use std::ops::Range;

use super::{
    records::{Context, Records},
    runs::State,
    values::{Acquired, FetchLimits, SessionId},
};
use crate::{config::ShareSettings, limits::SHARE_LOCKED_SPAN_MAX};

impl Records {
    /// The first offset from `from` on that a fetch may lock, if the log has it.
    pub(crate) fn next_available(&self, from: i64, settings: &ShareSettings) -> Option<i64> {
        self.first_available(from..i64::MAX, self.window_end(settings)).map(|(run, _)| run.start)
    }

    /// The first available run with its count. A run of new records must begin within the window.
    fn first_available(&self, offsets: Range<i64>, window_end: i64) -> Option<(Range<i64>, i16)> {
        let end = offsets.end.min(self.runs.start().saturating_add(SHARE_LOCKED_SPAN_MAX));
        let runs = self.runs.within(offsets.start..end).filter(|it| it.1.state == State::Available);
        runs.map(|(run, it)| (run, it.count))
            .find(|(run, count)| *count > 0 || run.start < window_end)
    }

    fn window_end(&self, settings: &ShareSettings) -> i64 {
        self.runs.start().saturating_add_unsigned(settings.max_record_locks as u64)
    }
}

/// What one fetch has locked so far. It visits the partitions in turn.
#[derive(Clone, Debug)]
pub(crate) struct Acquisition {
    session: SessionId,
    /// `max_records` and `max_bytes` are what is left.
    limits: FetchLimits,
    is_empty: bool,
    /// When it stops looking for more records, on the monotonic clock.
    deadline_ns: u64,
    /// The locked offsets of the current partition.
    acquired: Vec<Acquired>,
}

impl Acquisition {
    pub(crate) fn new(session: SessionId, limits: FetchLimits) -> Self {
        Self { session, limits, is_empty: true, deadline_ns: u64::MAX, acquired: Vec::new() }
    }

    pub(crate) fn session(&self) -> SessionId {
        self.session
    }

    pub(crate) fn records_left(&self) -> i64 {
        self.limits.max_records
    }

    pub(crate) fn is_full(&self) -> bool {
        self.limits.max_records <= 0
    }

    pub(crate) fn with_deadline(self, deadline_ns: u64) -> Self {
        Self { deadline_ns, ..self }
    }

    /// Makes it full if it has records and its time is up.
    pub(crate) fn close_if_late(&mut self, now_ns: u64) {
        if !self.is_empty && now_ns >= self.deadline_ns {
            self.limits.max_records = 0;
        }
    }

    /// What it has locked in the current partition.
    pub(crate) fn acquired(&self) -> &[Acquired] {
        &self.acquired
    }

    /// Ends the visit of a partition, and returns what was locked there.
    pub(crate) fn take_acquired(&mut self) -> Vec<Acquired> {
        std::mem::take(&mut self.acquired)
    }

    /// Locks what it may of the batch with these offsets and this size. Returns whether it has
    /// locked anything, so that the batch must be sent.
    pub(crate) fn offer(
        &mut self,
        records: &mut Records,
        batch: Range<i64>,
        bytes: usize,
        context: &mut Context<'_>,
    ) -> bool {
        let (mut from, mut is_sent) = (batch.start, false);
        let window_end = records.window_end(context.settings);
        while !self.is_full()
            && let Some((mut offsets, count)) = records.first_available(from..batch.end, window_end)
        {
            let poison_limit = poison_limit(count, batch.end - batch.start, context.settings);
            let is_too_large = !is_sent && bytes > self.limits.max_bytes;
            let must_be_first = is_last_attempt(count, context.settings)
                || (poison_limit.is_some() && !is_sent)
                || is_too_large;
            if must_be_first && !self.is_empty {
                self.limits.max_records = 0;
                break;
            }
            if let Some(limit) = poison_limit {
                self.limits.max_records = self.limits.max_records.min(limit);
                self.limits.is_exact = true;
            }
            if self.limits.is_exact {
                let end = offsets.start.saturating_add(self.limits.max_records).min(offsets.end);
                offsets.end = if count == 0 { end.min(window_end) } else { end };
            }
            let count = count.saturating_add(1);
            records.runs.set(offsets.clone(), context.lock(self.session, count));
            context.statistics.delivered += offsets.end.abs_diff(offsets.start);
            (from, is_sent) = (offsets.end, true);
            self.add(Acquired { offsets, count });
        }
        if is_sent {
            self.limits.max_bytes = self.limits.max_bytes.saturating_sub(bytes);
        }
        is_sent
    }

    fn add(&mut self, next: Acquired) {
        self.limits.max_records -= next.offsets.end - next.offsets.start;
        self.is_empty = false;
        let is_continued = |last: &&mut Acquired| {
            (last.offsets.end, last.count) == (next.offsets.start, next.count)
                && last.offsets.end - last.offsets.start < self.limits.range_records
        };
        match self.acquired.last_mut().filter(is_continued) {
            Some(last) => last.offsets.end = next.offsets.end,
            None => self.acquired.push(next),
        }
    }
}

/// Whether a record that was delivered `count` times goes out alone. As in Kafka, a limit of 2
/// isolates nothing, because every redelivery would then need a fetch of its own.
fn is_last_attempt(count: i16, settings: &ShareSettings) -> bool {
    settings.delivery_count_limit > 2 && count >= settings.delivery_count_limit - 1
}

/// The most records that go out together with one that was delivered `count` times. From half the
/// delivery limit on it halves each time, so that a record that crashes its consumers does not
/// use up the attempts of its neighbours.
fn poison_limit(count: i16, batch_records: i64, settings: &ShareSettings) -> Option<i64> {
    if is_last_attempt(count, settings) {
        return Some(1);
    }
    let threshold = (settings.delivery_count_limit - settings.delivery_count_limit / 2).max(2);
    let halvings = u32::try_from(count - threshold).ok()? + 1;
    Some(batch_records.checked_shr(halvings).unwrap_or(0).max(1))
}
