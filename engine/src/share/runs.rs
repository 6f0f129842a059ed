//! A state and a delivery count for every offset from the start offset on.
//!
//! Equal neighbours are stored as one run, so a large gap or batch takes no more memory than one
//! record. Runs know nothing of batches.

use std::{collections::BTreeMap, ops::Range};

use super::values::{Cause, SessionId};

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum State {
    Available,
    Locked { session: SessionId, until_ms: u64 },
    DeadLetter(Cause),
    Finished,
}

/// What is known about one offset.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Entry {
    pub(super) state: State,
    pub(super) count: i16,
}

impl Entry {
    pub(super) const NEW: Self = Self { state: State::Available, count: 0 };
    pub(super) const FINISHED: Self = Self { state: State::Finished, count: 0 };

    pub(super) fn is_locked_by(self, holder: SessionId) -> bool {
        matches!(self.state, State::Locked { session, .. } if session == holder)
    }
}

/// Invariants: neighbouring runs differ, the first is not finished, and the last is new and has no
/// end.
#[derive(Debug)]
pub(super) struct Runs {
    by_first_offset: BTreeMap<i64, Entry>,
}

impl Runs {
    pub(super) fn new(start: i64) -> Self {
        Self { by_first_offset: BTreeMap::from([(start, Entry::NEW)]) }
    }

    /// The first offset that is not finished.
    pub(super) fn start(&self) -> i64 {
        *self.by_first_offset.keys().next().expect("the last run always exists")
    }

    /// All offsets from this one on are new.
    pub(super) fn end(&self) -> i64 {
        *self.by_first_offset.keys().next_back().expect("the last run always exists")
    }

    fn at(&self, offset: i64) -> Entry {
        self.by_first_offset.range(..=offset).next_back().map_or(Entry::FINISHED, |it| *it.1)
    }

    /// The runs within `offsets`, without the offsets before the start.
    pub(super) fn within(&self, offsets: Range<i64>) -> impl Iterator<Item = (Range<i64>, Entry)> {
        let (mut from, end) = (offsets.start.max(self.start()), offsets.end);
        let mut entry = self.at(from);
        let mut later = self.by_first_offset.range(from.saturating_add(1)..);
        std::iter::from_fn(move || {
            let (next, next_entry) = later.next().map_or((end, Entry::NEW), |it| (*it.0, *it.1));
            let run = (from < end).then(|| (from..next.min(end), entry))?;
            (from, entry) = (next, next_entry);
            Some(run)
        })
    }

    /// All runs but the last.
    pub(super) fn known(&self) -> impl Iterator<Item = (Range<i64>, Entry)> {
        self.within(self.start()..self.end())
    }

    pub(super) fn set(&mut self, offsets: Range<i64>, entry: Entry) {
        assert!(self.start() <= offsets.start, "a finished offset stays finished");
        assert!(!offsets.is_empty(), "a run has an offset");
        let (before, after) = (self.at(offsets.start - 1), self.at(offsets.end));
        let runs = &mut self.by_first_offset;
        while let Some((&first, _)) = runs.range(offsets.start..=offsets.end).next() {
            runs.remove(&first);
        }
        // All offsets before the start count as finished, so this also moves the start.
        if entry != before {
            runs.insert(offsets.start, entry);
        }
        if entry != after {
            runs.insert(offsets.end, after);
        }
    }

    /// Replaces the runs within `offsets` for which `change` returns an entry. It gets each run's
    /// entry and length. Returns whether any was replaced.
    pub(super) fn change(
        &mut self,
        offsets: Range<i64>,
        mut change: impl FnMut(Entry, u64) -> Option<Entry>,
    ) -> bool {
        let changed = |(run, entry): (Range<i64>, Entry)| {
            change(entry, run.end.abs_diff(run.start)).map(|entry| (run, entry))
        };
        let changes: Vec<_> = self.within(offsets).filter_map(changed).collect();
        // Backwards, so that the start moves last.
        changes.iter().rev().for_each(|(run, entry)| self.set(run.clone(), *entry));
        !changes.is_empty()
    }
}
