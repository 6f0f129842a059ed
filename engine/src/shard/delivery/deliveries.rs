//! The share-partitions of one shard, and what they and the sessions may use of that shard.

use std::{
    cell::{RefCell, RefMut},
    collections::{BTreeMap, BTreeSet},
    rc::{Rc, Weak},
    sync::Arc,
};

use super::{Key, share_partition::SharePartition};
use crate::{
    io::{Env, buf::Chain},
    meta::Image,
    shard::{
        context::Context,
        failure::Failure,
        messaging::frame::Header,
        partition::{Partition, table::Table, unopened::Unopened},
        sync::signal::Signal,
    },
    share::{SessionId, Statistics},
    types::{StalledQueue, TopicPartition},
};

/// Share delivery on one shard.
pub(in crate::shard) struct Deliveries<E: Env> {
    context: Rc<Context<E>>,
    partitions: Rc<Table<E>>,
    unopened: Rc<Unopened>,
    /// The share-partitions. Their partitions own them.
    by_key: RefCell<BTreeMap<Key, Weak<SharePartition<E>>>>,
    /// Those that have met a corrupt batch or a failed dead letter. No other can be stalled.
    troubled: RefCell<BTreeSet<Key>>,
    statistics: RefCell<Statistics>,
}

impl<E: Env> Deliveries<E> {
    pub(in crate::shard) fn new(
        context: Rc<Context<E>>,
        partitions: Rc<Table<E>>,
        unopened: Rc<Unopened>,
    ) -> Rc<Self> {
        let (by_key, troubled, statistics) = Default::default();
        Rc::new(Self { context, partitions, unopened, by_key, troubled, statistics })
    }

    pub(super) fn context(&self) -> &Rc<Context<E>> {
        &self.context
    }

    pub(super) fn env(&self) -> &E {
        self.context.env()
    }

    /// The current metadata, which the caller may hold across an await.
    pub(super) fn image(&self) -> Arc<Image> {
        self.context.image().clone()
    }

    pub(super) fn is_stopping(&self) -> bool {
        self.context.stop().is_fired()
    }

    pub(in crate::shard) fn statistics(&self) -> RefMut<'_, Statistics> {
        self.statistics.borrow_mut()
    }

    /// The share-partitions that wait for an operator.
    pub(in crate::shard) fn stalled(&self) -> Vec<StalledQueue> {
        let stalled = |key @ (id, group): &Key| {
            let cause = self.get(key)?.stall()?;
            let topic = self.context.image().topic_by_id(id.topic)?.name.to_string();
            Some(StalledQueue {
                group: group.to_string(),
                partition: (topic, id.partition.0),
                cause,
            })
        };
        self.troubled.borrow().iter().filter_map(stalled).collect()
    }

    /// Notes that a share-partition may be stalled, unless it has ended.
    pub(super) fn note_trouble(&self, key: &Key) {
        self.troubled.borrow_mut().extend(self.get(key).map(|_| key.clone()));
    }

    pub(super) fn partition(&self, id: TopicPartition) -> Option<Rc<Partition<E>>> {
        self.partitions.find(id)
    }

    /// The partition, if this shard leads it.
    pub(super) fn led(&self, id: TopicPartition) -> Result<Rc<Partition<E>>, Failure> {
        self.partition(id).filter(|it| it.leads()).ok_or_else(|| self.unopened.absence(id))
    }

    pub(super) fn get(&self, key: &Key) -> Option<Rc<SharePartition<E>>> {
        self.by_key.borrow().get(key)?.upgrade()
    }

    pub(super) fn insert(&self, key: Key, share: &Rc<SharePartition<E>>) {
        let other = self.by_key.borrow_mut().insert(key, Rc::downgrade(share));
        assert!(other.is_none(), "a group has one state for a partition");
    }

    pub(super) fn remove(&self, key: &Key) {
        self.troubled.borrow_mut().remove(key);
        let removed = self.by_key.borrow_mut().remove(key);
        assert!(removed.is_some(), "a share-partition ends once");
    }

    /// Registers a session of this shard. [`Deliveries::wake`] on any shard fires its signal.
    pub(super) fn add_session(&self, woken: Rc<Signal>) -> SessionId {
        let token = self.partitions.watches().add(woken);
        self.statistics().sessions += 1;
        SessionId { shard: self.context.id(), token, spares_last_attempt: false }
    }

    pub(super) fn remove_session(&self, session: SessionId) {
        self.partitions.watches().remove(session.token);
        self.statistics().sessions -= 1;
    }

    /// Wakes the waiting fetch of a session of any shard.
    pub(super) fn wake(&self, session: SessionId) {
        if session.shard == self.context.id() {
            self.partitions.watches().wake(session.token);
        } else {
            let moved = Header::Moved { watch: session.token };
            self.context.postbox().post(session.shard, &moved, Chain::new());
        }
    }
}
