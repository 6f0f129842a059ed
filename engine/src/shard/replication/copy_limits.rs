//! Pauses a follower's new copy until the set-aside log that it replaces has freed more space.
//!
//! A paused follower ends its subscription, so that it holds no credit of the link.

use std::{cell::RefCell, collections::BTreeMap};

use crate::{
    io::Env,
    shard::partition::Partition,
    types::{Offset, TopicPartition},
};

/// The offset after which each limited copy pauses.
#[derive(Default)]
pub(in crate::shard) struct CopyLimits(RefCell<BTreeMap<TopicPartition, Offset>>);

impl CopyLimits {
    pub(in crate::shard) fn set(&self, id: TopicPartition, limit: Option<Offset>) {
        match limit {
            Some(limit) => self.0.borrow_mut().insert(id, limit),
            None => self.0.borrow_mut().remove(&id),
        };
    }

    pub(in crate::shard) fn is_reached<E: Env>(&self, partition: &Partition<E>) -> bool {
        self.0
            .borrow()
            .get(&partition.id)
            .is_some_and(|it| partition.log().offsets().log_end() >= *it)
    }

    pub(in crate::shard) fn partitions(&self) -> Vec<TopicPartition> {
        self.0.borrow().keys().copied().collect()
    }
}
