//! The deletions that this process has seen as records of the metadata log.
//!
//! Only such a record proves that a user asked for a deletion. A topic or a replica that an image
//! merely lacks may have been lost with newer metadata. Snapshots do not carry this knowledge.

use super::Image;
use crate::{
    limits::REMOVALS_KEPT,
    sorted::Sorted,
    types::{TopicId, TopicPartition},
};

/// A whole topic, or this node's replica of one partition.
type Removal = (TopicId, Option<u32>);

/// Two generations of removals. The older one is dropped when the newer one is full.
#[derive(Clone, Default)]
pub(super) struct Removals {
    newer: Sorted<Removal, ()>,
    older: Sorted<Removal, ()>,
}

impl Removals {
    pub(super) fn note(&mut self, removal: Removal) {
        if self.newer.len() == REMOVALS_KEPT {
            self.older = std::mem::take(&mut self.newer);
        }
        self.newer.insert(removal, ());
        assert!(self.newer.len() <= REMOVALS_KEPT, "a generation is bounded");
    }

    fn contains(&self, removal: Removal) -> bool {
        self.newer.get(&removal).or(self.older.get(&removal)).is_some()
    }
}

impl Image {
    /// Whether a record is known to have deleted the topic.
    pub(crate) fn has_deleted(&self, topic: TopicId) -> bool {
        self.removals.contains((topic, None)) && self.topic_by_id(topic).is_none()
    }

    /// Whether a record is known to have taken this node out of the partition's replicas.
    pub(crate) fn has_unassigned(&self, id: TopicPartition) -> bool {
        self.removals.contains((id.topic, Some(id.partition.0.cast_unsigned())))
    }
}
