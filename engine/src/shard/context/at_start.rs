//! What existed when the process started.

use std::collections::HashMap;

use crate::{
    meta::{Directory, Image},
    types::{TopicId, TopicPartition},
};

/// The topics and producer IDs at startup. Only those partitions can be in a missing log directory.
pub(in crate::shard) struct AtStart {
    /// Data directories that the node had and that are gone.
    absent: Vec<Directory>,
    /// Topics and how many partitions each had.
    partitions: HashMap<TopicId, usize>,
    /// The first producer ID that had not been reserved.
    next_producer_id: i64,
}

impl AtStart {
    pub(in crate::shard) fn new(absent: Vec<Directory>, image: &Image) -> Self {
        let partitions = image.topics().map(|topic| (topic.id, topic.partitions.len()));
        let next_producer_id = image.next_producer_id();
        Self { absent, partitions: partitions.collect(), next_producer_id }
    }

    /// A data directory that the node had and that is gone, if there is one.
    pub(in crate::shard) fn absent(&self) -> Option<&Directory> {
        self.absent.first()
    }

    /// Whether this producer may have written to the partition before the process started.
    pub(in crate::shard) fn may_have_written(&self, producer: i64, id: TopicPartition) -> bool {
        producer < self.next_producer_id && self.had(id)
    }

    pub(in crate::shard) fn had(&self, partition: TopicPartition) -> bool {
        let count = self.partitions.get(&partition.topic);
        let index = usize::try_from(partition.partition.0).ok();
        count.zip(index).is_some_and(|(count, index)| index < *count)
    }
}
