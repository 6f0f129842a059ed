//! The watches of consumers on this shard's partitions, and this shard's own waiting fetches.
//!
//! A watch fires once, when anything in a fetch response for its partition may have changed. The
//! consumer's next read of that partition renews it.

use std::{
    cell::{Cell, RefCell},
    rc::Rc,
    sync::Arc,
};

use super::Partition;
use crate::{
    io::{Env, buf::Chain},
    planted::{Bug, is_planted},
    shard::{
        messaging::{frame::Header, wake_up::Changes},
        sync::signal::Signal,
    },
    types::{IdMap, IdSet, ShardId},
};

const SLOT_BITS: u32 = 24;

/// The watches on one partition, by the shard of their consumer and their ID there.
pub(super) type Watchers = IdSet<(ShardId, u64)>;

/// The ID of a watch: the token of its consumer, and its slot in that consumer's [`Changes`].
pub(in crate::shard) fn watch_id(token: u64, slot: usize) -> u64 {
    assert!(slot >> SLOT_BITS == 0, "a fetch names a bounded number of partitions");
    token << SLOT_BITS | slot as u64
}

/// The tokens of this shard's fetches, and the consumers of all shards that watch its partitions.
#[derive(Default)]
pub(in crate::shard) struct Watches {
    signals: RefCell<IdMap<u64, Rc<Signal>>>,
    last_token: Cell<u64>,
    consumers: RefCell<IdMap<(ShardId, u64), Arc<Changes>>>,
    visits: Cell<u64>,
}

impl Watches {
    /// Registers a consumer of this shard, and returns its token. Zero means "no watch".
    pub(in crate::shard) fn add(&self, signal: Rc<Signal>) -> u64 {
        let token = self.last_token.get() + 1;
        self.last_token.set(token);
        let other = self.signals.borrow_mut().insert(token, signal);
        assert!(other.is_none(), "a token is used once");
        token
    }

    pub(in crate::shard) fn remove(&self, token: u64) {
        self.signals.borrow_mut().remove(&token);
    }

    /// Wakes the consumer's fetch, if it still waits.
    pub(in crate::shard) fn wake(&self, token: u64) {
        if let Some(signal) = self.signals.borrow().get(&token) {
            signal.fire();
        }
    }

    /// Lets the consumer that `shard` calls `token` watch partitions of this shard.
    pub(in crate::shard) fn admit(&self, shard: ShardId, token: u64, changes: Arc<Changes>) {
        self.consumers.borrow_mut().insert((shard, token), changes);
    }

    pub(in crate::shard) fn dismiss(&self, shard: ShardId, token: u64) {
        self.consumers.borrow_mut().remove(&(shard, token));
    }

    /// The number of consumers that watch partitions of this shard.
    pub(in crate::shard) fn consumers(&self) -> usize {
        self.consumers.borrow().len()
    }

    pub(in crate::shard) fn count_visit(&self) {
        self.visits.update(|visits| visits + 1);
    }

    /// How often fetches have looked at a partition of this shard.
    pub(in crate::shard) fn visits(&self) -> u64 {
        self.visits.get()
    }

    /// Marks the partition as changed, and returns the token that must be woken.
    fn mark(&self, shard: ShardId, watch: u64, wakes: bool) -> Option<u64> {
        let (token, consumers) = (watch >> SLOT_BITS, self.consumers.borrow());
        let changes = consumers.get(&(shard, token))?;
        changes.mark(usize::try_from(watch % (1 << SLOT_BITS)).expect("it has few bits"));
        (wakes && changes.state().notify().is_some()).then_some(token)
    }
}

/// Frees a set that has once been much larger, because no budget counts what no watch uses.
fn shrink(watchers: &mut Watchers) {
    if watchers.capacity() > 8 * (watchers.len() + 2) {
        watchers.shrink_to(2 * watchers.len());
    }
}

impl<E: Env> Partition<E> {
    /// Counts a fetch's visit, and sets its `watch` unless that is zero. This comes before the
    /// read, so that no change between the two is missed.
    pub(in crate::shard) fn visit(&self, shard: ShardId, watch: u64) {
        self.table.watches().count_visit();
        if watch != 0 && !is_planted(Bug::SkipWatchRenewal) {
            self.watchers.borrow_mut().insert((shard, watch));
        }
    }

    pub(in crate::shard) fn unwatch(&self, shard: ShardId, watch: u64) {
        let mut watchers = self.watchers.borrow_mut();
        watchers.remove(&(shard, watch));
        shrink(&mut watchers);
    }

    /// A watch for the schema registry's thread: `token` is dropped as soon as a read could give
    /// something else, and so before a change is acknowledged. It replaces the previous one.
    pub(in crate::shard) fn hold_while_unchanged(&self, token: Arc<()>) {
        self.token.set(Some(token));
    }

    /// Fires all watches.
    pub(super) fn notify_watchers(&self) {
        self.token.set(None);
        let mut watchers = self.watchers.borrow_mut();
        if watchers.is_empty() {
            return;
        }
        shrink(&mut watchers);
        // Waking only schedules a task, so nothing else borrows the set meanwhile.
        for (shard, watch) in watchers.drain() {
            let Some(token) = self.table.watches().mark(shard, watch, true) else { continue };
            if shard == self.context().id() {
                self.table.watches().wake(token);
            } else if !is_planted(Bug::MarkWithoutWaking) {
                self.context().postbox().post(shard, &Header::Moved { watch: token }, Chain::new());
            }
        }
    }

    /// Has consumers look at the partition again before they next respond. The watches stay, and no
    /// fetch is woken unless a share group now has records to deliver.
    pub(in crate::shard) fn invalidate_watchers(&self) {
        self.token.set(None);
        for (shard, watch) in self.watchers.borrow().iter() {
            self.table.watches().mark(*shard, *watch, false);
        }
        self.listeners.log_moved();
    }
}
