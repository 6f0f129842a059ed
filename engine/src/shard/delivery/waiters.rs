//! The share fetches that wait for records of one share-partition.
//!
//! Only one is woken at a time, because a record goes to one consumer. A fetch that was woken
//! either visits the share-partition or says that it has stopped waiting, and both wake the next.

use std::{cell::RefCell, collections::VecDeque};

use crate::share::SessionId;

/// What a fetch does when it is woken.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Intent {
    Lock,
    /// It compares the available bytes with its `min_bytes`, so it does not take the turn.
    Measure,
}

#[derive(Default)]
pub(super) struct Waiters(RefCell<VecDeque<(SessionId, Intent)>>);

impl Waiters {
    pub(super) fn is_empty(&self) -> bool {
        self.0.borrow().is_empty()
    }

    /// A session that is waiting already keeps its place.
    pub(super) fn add(&self, session: SessionId, intent: Intent) {
        let mut waiters = self.0.borrow_mut();
        match waiters.iter_mut().find(|it| it.0 == session) {
            Some(waiter) => waiter.1 = intent,
            None => waiters.push_back((session, intent)),
        }
    }

    pub(super) fn remove(&self, session: SessionId) {
        self.0.borrow_mut().retain(|it| it.0 != session);
    }

    pub(super) fn wake_next(&self, wake: impl Fn(SessionId)) {
        while let Some((session, intent)) = self.0.borrow_mut().pop_front() {
            wake(session);
            if intent == Intent::Lock {
                return;
            }
        }
    }

    pub(super) fn wake_all(&self, wake: impl Fn(SessionId)) {
        self.0.take().into_iter().for_each(|(session, _)| wake(session));
    }
}
