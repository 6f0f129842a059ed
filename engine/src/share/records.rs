//! The states of a share-partition's records, and everything that ends a lock.

use std::ops::Range;

use super::{
    runs::{Entry, Runs, State},
    values::{Acknowledgement, Cause, DeadLetter, Outcome, Refusal, SessionId, Statistics},
};
use crate::config::ShareSettings;

/// What a change needs from outside.
pub(crate) struct Context<'a> {
    /// Monotonic time.
    pub(crate) now_ms: u64,
    pub(crate) settings: &'a ShareSettings,
    pub(crate) statistics: &'a mut Statistics,
}

impl Context<'_> {
    pub(super) fn lock(&self, session: SessionId, count: i16) -> Entry {
        let until_ms = self.now_ms + self.settings.lock_duration_ms;
        Entry { state: State::Locked { session, until_ms }, count }
    }

    fn release(&mut self, by: SessionId, count: i16, records: u64) -> Entry {
        let limit = self.settings.delivery_count_limit;
        if count < limit || by.spares_last_attempt {
            return Entry { state: State::Available, count: count.min(limit - 1) };
        }
        self.statistics.exhausted += records;
        self.give_up(count, Cause::DeliveryLimit)
    }

    fn give_up(&self, count: i16, cause: Cause) -> Entry {
        match self.settings.dead_letter_topic {
            Some(_) => Entry { state: State::DeadLetter(cause), count },
            None => Entry::FINISHED,
        }
    }

    fn acknowledge(&mut self, by: SessionId, outcome: Outcome, count: i16, records: u64) -> Entry {
        let (entry, counter) = match outcome {
            Outcome::Gap => return Entry::FINISHED,
            Outcome::Accept => (Entry::FINISHED, &mut self.statistics.accepted),
            Outcome::Release => (self.release(by, count, records), &mut self.statistics.released),
            Outcome::Reject => {
                (self.give_up(count, Cause::Rejected), &mut self.statistics.rejected)
            }
            Outcome::Renew => (self.lock(by, count), &mut self.statistics.renewed),
        };
        *counter += records;
        entry
    }
}

/// The records of one share-partition.
#[derive(Debug)]
pub(crate) struct Records {
    pub(super) runs: Runs,
    version: u64,
}

impl Records {
    pub(crate) fn new(start: i64) -> Self {
        Self { runs: Runs::new(start), version: 0 }
    }

    /// No record from this offset on has been delivered or finished.
    pub(crate) fn end(&self) -> i64 {
        self.runs.end()
    }

    /// Rises whenever a snapshot must be saved. Locking and renewing do not raise it.
    pub(crate) fn version(&self) -> u64 {
        self.version
    }

    fn change(&mut self, offsets: Range<i64>, change: impl FnMut(Entry, u64) -> Option<Entry>) {
        self.version += u64::from(self.runs.change(offsets, change));
    }

    /// Applies all acknowledgements, or none. Offsets before the start are ignored.
    pub(crate) fn acknowledge(
        &mut self,
        session: SessionId,
        acknowledgements: &[Acknowledgement],
        context: &mut Context<'_>,
    ) -> Result<(), Refusal> {
        let mut end = i64::MIN;
        for (offsets, outcome) in acknowledgements {
            if offsets.is_empty() || offsets.start < end {
                return Err(Refusal::Unordered);
            }
            if !self.runs.within(offsets.clone()).all(|(_, entry)| entry.is_locked_by(session)) {
                return Err(Refusal::NotLocked);
            }
            if *outcome == Outcome::Renew && !context.settings.allows_renew {
                return Err(Refusal::RenewDisabled);
            }
            end = offsets.end;
        }
        for (offsets, outcome) in acknowledgements {
            let has_changed = self.runs.change(offsets.clone(), |entry, records| {
                Some(context.acknowledge(session, *outcome, entry.count, records))
            });
            self.version += u64::from(has_changed && *outcome != Outcome::Renew);
        }
        Ok(())
    }

    /// Releases the locks of a session that has ended.
    pub(crate) fn release_all(&mut self, session: SessionId, context: &mut Context<'_>) {
        self.change(0..self.runs.end(), |entry, records| {
            entry.is_locked_by(session).then(|| context.release(session, entry.count, records))
        });
    }

    /// Releases the locks whose time is over.
    pub(crate) fn expire(&mut self, context: &mut Context<'_>) {
        self.change(0..self.runs.end(), |entry, records| match entry.state {
            State::Locked { session, until_ms } if until_ms <= context.now_ms => {
                context.statistics.expired += records;
                Some(context.release(session, entry.count, records))
            }
            _ => None,
        });
    }

    /// Undoes the session's locks that expire by `due_ms`, because its consumer has not received
    /// the records. That uses no attempt, and leaves the snapshot as it is.
    pub(crate) fn take_back(&mut self, holder: SessionId, offsets: Range<i64>, due_ms: u64) {
        self.runs.change(offsets, |entry, _| match entry.state {
            State::Locked { session, until_ms } if session == holder && until_ms <= due_ms => {
                Some(Entry { state: State::Available, count: entry.count - 1 })
            }
            _ => None,
        });
    }

    /// When the next lock expires.
    pub(crate) fn next_expiry_ms(&self) -> Option<u64> {
        let expiry = |(_, entry): (_, Entry)| match entry.state {
            State::Locked { until_ms, .. } => Some(until_ms),
            _ => None,
        };
        self.runs.known().filter_map(expiry).min()
    }

    /// Finishes the available offsets of a gap, a marker, an aborted batch or deleted records.
    pub(crate) fn skip(&mut self, offsets: Range<i64>) {
        if !offsets.is_empty() {
            self.change(offsets, |it, _| (it.state == State::Available).then_some(Entry::FINISHED));
        }
    }

    /// Forgets the offsets from `log_end` on. A log that has lost its end gives them to new
    /// records, which must not be skipped.
    pub(crate) fn truncate(&mut self, log_end: i64) {
        if log_end < self.runs.start() {
            self.runs = Runs::new(log_end);
            self.version += 1;
        }
        self.change(log_end..self.runs.end(), |_, _| Some(Entry::NEW));
    }

    /// The records whose dead letters are not written yet, in order.
    pub(crate) fn dead_letters(&self) -> impl Iterator<Item = DeadLetter> {
        let letters = |(offsets, Entry { state, count }): (Range<i64>, Entry)| {
            let State::DeadLetter(cause) = state else { return None };
            Some(offsets.map(move |offset| DeadLetter { offset, count, cause }))
        };
        self.runs.known().filter_map(letters).flatten()
    }

    /// Finishes the records of these dead letters.
    pub(crate) fn finish_dead_letters(&mut self, written: &[DeadLetter]) {
        for letter in written {
            self.change(letter.offset..letter.offset + 1, |entry, _| {
                matches!(entry.state, State::DeadLetter(_)).then_some(Entry::FINISHED)
            });
        }
    }
}
