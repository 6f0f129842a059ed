//! The open partitions of a shard, and what they share.

use std::{
    cell::{Cell, RefCell},
    collections::HashMap,
    hash::{BuildHasherDefault, DefaultHasher},
    rc::{Rc, Weak},
};

use super::{
    Partition,
    remote::{
        Replica,
        shared::{Readers, RemoteShared},
    },
    sequences::DeletedTopics,
    stalled::Stalls,
};
use crate::{
    io::Env,
    shard::{context::Context, sync::signal::Signal},
    types::TopicPartition,
};

/// The hash has no random key, so that a simulation is repeatable.
type Open<E> = HashMap<TopicPartition, Rc<Partition<E>>, BuildHasherDefault<DefaultHasher>>;

/// The partition table. It is also each partition's handle to its shard.
pub(in crate::shard) struct Table<E: Env> {
    context: Rc<Context<E>>,
    open: RefCell<Open<E>>,
    watches: Watches,
    stalls: Stalls,
    deleted_topics: DeletedTopics,
    remote: Rc<RemoteShared<E>>,
}

impl<E: Env> Table<E> {
    pub(in crate::shard) fn new(context: Rc<Context<E>>) -> Rc<Self> {
        // Batches beyond this bound are refused, so a memory limit does not lower it.
        let stalls = Stalls::new(context.pool().full_budget_bytes() / crate::limits::STALLED_SHARE);
        let (open, watches, deleted_topics) = Default::default();
        Rc::new_cyclic(|table: &Weak<Self>| {
            let remote = RemoteShared::new(context.clone(), table.clone());
            Self { context, open, watches, stalls, deleted_topics, remote }
        })
    }

    pub(super) fn context(&self) -> &Rc<Context<E>> {
        &self.context
    }

    pub(in crate::shard) fn watches(&self) -> &Watches {
        &self.watches
    }

    pub(in crate::shard) fn stalls(&self) -> &Stalls {
        &self.stalls
    }

    pub(in crate::shard) fn deleted_topics(&self) -> &DeletedTopics {
        &self.deleted_topics
    }

    pub(in crate::shard) fn remote(&self) -> &Rc<RemoteShared<E>> {
        &self.remote
    }

    pub(in crate::shard) fn find(&self, id: TopicPartition) -> Option<Rc<Partition<E>>> {
        self.open.borrow().get(&id).cloned()
    }

    /// The partitions that are open now, in no particular order.
    pub(in crate::shard) fn all(&self) -> Vec<Rc<Partition<E>>> {
        self.open.borrow().values().cloned().collect()
    }

    /// Their IDs, for a task that must not keep a partition alive while it waits.
    pub(in crate::shard) fn ids(&self) -> Vec<TopicPartition> {
        self.open.borrow().keys().copied().collect()
    }

    pub(in crate::shard) fn insert(&self, partition: Rc<Partition<E>>) {
        let other = self.open.borrow_mut().insert(partition.id, partition);
        assert!(other.is_none(), "a partition is opened once");
    }

    pub(in crate::shard) fn remove(&self, id: TopicPartition) -> Option<Rc<Partition<E>>> {
        self.open.borrow_mut().remove(&id)
    }

    /// Empties the table, and returns its partitions.
    pub(in crate::shard) fn take_all(&self) -> Vec<Rc<Partition<E>>> {
        self.open.take().into_values().collect()
    }
}

impl<E: Env> Readers for Table<E> {
    fn wake(&self, id: TopicPartition) {
        self.find(id).inspect(|partition| partition.wake_readers());
    }
}

/// The fetches of this shard's connections that wait for records, by token.
#[derive(Default)]
pub(in crate::shard) struct Watches {
    signals: RefCell<HashMap<u64, Rc<Signal>>>,
    last_token: Cell<u64>,
}

impl Watches {
    /// Registers a fetch, and returns its token. Zero is never used: it means "no watch".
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

    /// Wakes the fetch, if it still waits.
    pub(in crate::shard) fn wake(&self, token: u64) {
        if let Some(signal) = self.signals.borrow().get(&token) {
            signal.fire();
        }
    }
}
