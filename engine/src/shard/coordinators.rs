//! Starts and ends the coordinator of a partition, whichever kind it is.

use crate::{io::Env, meta::Topic, shard::Shard, types::TopicPartition};

impl<E: Env> Shard<E> {
    pub(super) fn has_coordinator(&self, partition: TopicPartition) -> bool {
        self.inner.groups.has(partition) || self.inner.transactions.has(partition)
    }

    /// Begins to load the group or transaction coordinator of a partition that this shard has come
    /// to lead, if the partition has one.
    pub(super) fn begin_coordinator(&self, topic: &Topic, partition: TopicPartition) {
        self.begin_transactions(topic, partition);
        self.begin_groups(topic, partition);
    }

    /// Ends the coordinator of a partition that this shard no longer leads, and refuses its calls.
    pub(super) fn end_coordinator(&self, partition: TopicPartition) {
        self.inner.transactions.end(partition);
        self.inner.groups.end(partition);
    }

    pub(super) fn end_all_coordinators(&self) {
        self.inner.transactions.end_all();
        self.inner.groups.end_all();
    }

    /// Refuses the calls that could wait for minutes, because the shard is stopping. What a
    /// coordinator has decided already is still written and gets its response.
    pub(super) fn dismiss_coordinators(&self) {
        self.inner.transactions.dismiss();
        self.inner.groups.dismiss();
    }
}
