//! The share sessions that have an interest in one share-partition, also between their fetches.
//!
//! They see in a flag whether records are available, so they visit only then. Only one sleeping
//! fetch is woken at a time, because a record goes to one consumer. A fetch that was woken either
//! visits the share-partition or leaves the waiters, and both wake the next.

use std::{
    cell::RefCell,
    collections::VecDeque,
    sync::{
        Arc,
        atomic::{AtomicBool, Ordering::SeqCst},
    },
};

use crate::{
    shard::messaging::wake_up::{Intent, WaitState},
    share::SessionId,
};

/// Whether a visit of a share-partition is worthwhile. It is current only while it has waiters.
#[derive(Clone, Default)]
pub(super) struct Availability(Arc<AtomicBool>);

impl Availability {
    pub(super) fn get(&self) -> bool {
        self.0.load(SeqCst)
    }
}

#[derive(Default)]
pub(super) struct Waiters {
    /// The one that was woken last comes last.
    sessions: RefCell<VecDeque<(SessionId, Arc<WaitState>)>>,
    availability: Availability,
}

impl Waiters {
    pub(super) fn is_empty(&self) -> bool {
        self.sessions.borrow().is_empty()
    }

    pub(super) fn availability(&self) -> Availability {
        self.availability.clone()
    }

    pub(super) fn set_available(&self, is_available: bool) {
        if self.availability.get() != is_available {
            self.availability.0.store(is_available, SeqCst);
        }
    }

    /// A session that is a waiter already keeps its place.
    pub(super) fn add(&self, session: SessionId, state: &Arc<WaitState>) {
        let mut sessions = self.sessions.borrow_mut();
        if !sessions.iter().any(|it| it.0 == session) {
            sessions.push_back((session, state.clone()));
        }
    }

    pub(super) fn remove(&self, session: SessionId) {
        self.sessions.borrow_mut().retain(|it| it.0 != session);
    }

    /// Notifies sessions until one is found asleep that will take the records.
    pub(super) fn wake_next(&self, wake: impl Fn(SessionId)) {
        let mut sessions = self.sessions.borrow_mut();
        let takes = |(session, state): &(SessionId, Arc<WaitState>)| {
            state.notify().inspect(|_| wake(*session)) == Some(Intent::Take)
        };
        if let Some(woken) = sessions.iter().position(takes).and_then(|at| sessions.remove(at)) {
            sessions.push_back(woken);
        }
    }

    /// Has all sessions visit, so that they learn that the share-partition has ended.
    pub(super) fn wake_all(&self, wake: impl Fn(SessionId)) {
        self.set_available(true);
        for (session, state) in self.sessions.take() {
            state.notify().inspect(|_| wake(session));
        }
    }
}
