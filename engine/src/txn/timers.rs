//! A coordinator's transactional IDs in the order of their times, so that a periodic check visits
//! only those that are due.

use std::{collections::BTreeSet, sync::Arc};

use super::{State, transaction::Transaction};
use crate::limits::TRANSACTIONAL_IDS_EXPIRED_AT_ONCE;

/// IDs by a wall time in milliseconds.
type ByTime = BTreeSet<(i64, Arc<str>)>;

#[derive(Debug, Default)]
pub(super) struct Timers {
    /// Open transactions by their start.
    open: ByTime,
    /// Those without an outcome, by the first time at which they have timed out.
    ongoing: ByTime,
    /// All other IDs by their last change.
    idle: ByTime,
}

impl Timers {
    pub(super) fn add(&mut self, id: &Arc<str>, transaction: &Transaction) {
        self.for_each_place(transaction, |ids, at_ms| _ = ids.insert((at_ms, id.clone())));
    }

    pub(super) fn remove(&mut self, id: &Arc<str>, transaction: &Transaction) {
        self.for_each_place(transaction, |ids, at_ms| {
            assert!(ids.remove(&(at_ms, id.clone())), "it is removed as it was added");
        });
    }

    fn for_each_place(&mut self, transaction: &Transaction, change: impl Fn(&mut ByTime, i64)) {
        let Transaction { state, started_ms, updated_ms, timeout_ms, .. } = *transaction;
        match state.is_open() {
            true => change(&mut self.open, started_ms),
            false => change(&mut self.idle, updated_ms),
        }
        if state == State::Ongoing {
            change(&mut self.ongoing, started_ms.saturating_add(i64::from(timeout_ms) + 1));
        }
    }

    /// The open transactions with their starts, the oldest first.
    pub(super) fn open(&self) -> &ByTime {
        &self.open
    }

    /// The first time at which a transaction has timed out.
    pub(super) fn first_timeout_ms(&self) -> Option<i64> {
        self.ongoing.first().map(|it| it.0)
    }

    /// One step's part of the transactions that have timed out at `now_ms`.
    pub(super) fn timed_out(&self, now_ms: i64) -> Vec<Arc<str>> {
        up_to(&self.ongoing, now_ms)
    }

    /// One step's part of the open transactions that have started after `at_ms`.
    pub(super) fn started_after(&self, at_ms: i64) -> Vec<Arc<str>> {
        let later = self.open.iter().rev().take_while(|it| it.0 > at_ms);
        later.take(TRANSACTIONAL_IDS_EXPIRED_AT_ONCE).map(|it| it.1.clone()).collect()
    }

    /// One step's part of the IDs that have been idle since `at_ms`.
    pub(super) fn idle_since(&self, at_ms: i64) -> Vec<Arc<str>> {
        up_to(&self.idle, at_ms)
    }
}

fn up_to(ids: &ByTime, at_ms: i64) -> Vec<Arc<str>> {
    let due = ids.iter().take_while(|it| it.0 <= at_ms);
    due.take(TRANSACTIONAL_IDS_EXPIRED_AT_ONCE).map(|it| it.1.clone()).collect()
}
