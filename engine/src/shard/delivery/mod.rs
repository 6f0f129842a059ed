//! Delivery to share groups: share sessions, and the share-partitions of the partitions that this
//! shard leads. The decisions are in `crate::share`.
//!
//! Invariants: an acknowledgement succeeds only after a snapshot that includes it is durable, and
//! a record that needs a dead letter is finished only after that letter is committed.

mod dead_letters;
mod letter_batch;
pub(super) mod letter_write;
mod log_reads;
mod requests;
pub(super) mod session;
mod share_partition;
pub(super) mod values;
mod waiters;

use std::{
    cell::{RefCell, RefMut},
    collections::BTreeMap,
    rc::{Rc, Weak},
    sync::Arc,
};

use self::share_partition::SharePartition;
use crate::{io::Env, shard::Shard, share::Statistics, types::TopicPartition};

/// A partition and a share group.
type Key = (TopicPartition, Arc<str>);

/// The share-partitions of one shard. Their partitions own them.
pub(super) struct Deliveries<E: Env> {
    by_key: RefCell<BTreeMap<Key, Weak<SharePartition<E>>>>,
    statistics: RefCell<Statistics>,
}

impl<E: Env> Deliveries<E> {
    pub(super) fn new() -> Self {
        Self { by_key: RefCell::default(), statistics: RefCell::default() }
    }

    fn get(&self, key: &Key) -> Option<Rc<SharePartition<E>>> {
        self.by_key.borrow().get(key)?.upgrade()
    }

    fn insert(&self, key: Key, share: &Rc<SharePartition<E>>) {
        let other = self.by_key.borrow_mut().insert(key, Rc::downgrade(share));
        assert!(other.is_none(), "a group has one state for a partition");
    }

    fn remove(&self, key: &Key) {
        let removed = self.by_key.borrow_mut().remove(key);
        assert!(removed.is_some(), "a share-partition ends once");
    }

    fn statistics(&self) -> RefMut<'_, Statistics> {
        self.statistics.borrow_mut()
    }
}

impl<E: Env> Shard<E> {
    /// What this shard has delivered to share groups.
    #[must_use]
    pub fn share_statistics(&self) -> Statistics {
        *self.inner.deliveries.statistics()
    }
}
