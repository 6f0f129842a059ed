//! The share fetches that wait for records of one share-partition.
//!
//! Only one is woken at a time, because a record goes to one consumer. A fetch that was woken
//! either visits the share-partition or says that it has stopped waiting, and both wake the next.

use std::{cell::RefCell, collections::VecDeque};

use crate::{
    io::{Env, buf::Chain},
    shard::{Shard, messaging::frame::Header},
    share::SessionId,
};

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

    pub(super) fn wake_next<E: Env>(&self, shard: &Shard<E>) {
        while let Some((session, intent)) = self.0.borrow_mut().pop_front() {
            wake(shard, session);
            if intent == Intent::Lock {
                return;
            }
        }
    }

    pub(super) fn wake_all<E: Env>(&self, shard: &Shard<E>) {
        self.0.take().into_iter().for_each(|(session, _)| wake(shard, session));
    }
}

fn wake<E: Env>(shard: &Shard<E>, session: SessionId) {
    if session.shard == shard.id() {
        shard.inner.partitions.watches().wake(session.token);
    } else {
        shard.postbox().post(session.shard, &Header::Moved { watch: session.token }, Chain::new());
    }
}
