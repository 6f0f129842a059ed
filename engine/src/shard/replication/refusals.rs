//! Followers that refuse to drop committed records (rule 5).
//!
//! Without an unclean election, such a request means that the leader has lost data unnoticed. The
//! follower may have the last copy. It keeps its log and stops following until the next leader
//! epoch, so the operator decides which log counts.

use std::{
    cell::RefCell,
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
};

use super::{NewestImage, hosted};
use crate::{
    io::Env,
    meta::{Image, NO_LEADER},
    shard::{
        context::Context,
        partition::{Partition, table::Table},
    },
    types::{LeaderEpoch, Offset, TopicPartition},
};

/// The refusals of one shard's replicas.
pub(in crate::shard) struct Refusals<E: Env> {
    context: Rc<Context<E>>,
    partitions: Rc<Table<E>>,
    image: NewestImage,
    /// The leader epoch in which each replica has refused.
    current: RefCell<BTreeMap<TopicPartition, LeaderEpoch>>,
    /// The replicas that have refused since a leader last accepted their log.
    unresolved: RefCell<BTreeSet<TopicPartition>>,
}

impl<E: Env> Refusals<E> {
    pub(super) fn new(
        context: Rc<Context<E>>,
        partitions: Rc<Table<E>>,
        image: NewestImage,
    ) -> Self {
        Self {
            context,
            partitions,
            image,
            current: RefCell::default(),
            unresolved: RefCell::default(),
        }
    }

    pub(super) fn has(&self, id: TopicPartition) -> bool {
        self.current.borrow().contains_key(&id)
    }

    /// A leader has found this replica's log to match its own.
    pub(super) fn resolve(&self, id: TopicPartition) {
        self.unresolved.borrow_mut().remove(&id);
    }

    /// Lets replicas ask again whose leader epoch has ended.
    pub(super) fn expire(&self, image: &Image) {
        let lasts = |id, epoch| hosted(image, id).is_some_and(|it| it.leader_epoch == epoch);
        self.current.borrow_mut().retain(|id, epoch| lasts(*id, *epoch));
        self.unresolved.borrow_mut().retain(|id| image.topic_by_id(id.topic).is_some());
    }

    /// Whether a follower refuses to drop its records from `from` on. It has no role then.
    pub(super) fn refuses_to_drop(&self, partition: &Partition<E>, from: Offset) -> bool {
        assert!(!partition.leads(), "only a follower is asked to truncate");
        let (image, id, log) = (self.image.get(), partition.id, partition.log());
        let Some(state) = hosted(&image, id) else { return false };
        let (from, committed) =
            (from.max(log.offsets().log_start()), log.offsets().high_watermark());
        // A topic without fsync accepts that a power cut takes committed records.
        let is_flushed =
            image.topic_by_id(id.topic).is_some_and(|it| it.config.flush_messages <= 1);
        if from >= committed || !is_flushed || state.unclean_epoch > log.latest_epoch() {
            return false;
        }
        partition.resign();
        self.current.borrow_mut().insert(id, state.leader_epoch);
        self.unresolved.borrow_mut().insert(id);
        let (name, leader, last) = (self.context.name_of(id), state.leader.0, committed.plus(-1));
        crate::notice!(
            error: "millrace: {name} refuses to drop the committed offsets {from} to {last}, which \
             its leader, broker {leader}, lacks; this replica keeps its log and stops following; \
             see \"A leader lacks committed records\" in docs/recovery.md"
        );
        true
    }

    /// Whether a follower refuses to start again from empty. A leader asks for that once it has
    /// compacted past the follower's end, also if it lacks what the follower has refused to drop.
    pub(super) fn refuses_to_restart(&self, partition: &Partition<E>, start: Offset) -> bool {
        let has_refused = self.unresolved.borrow().contains(&partition.id);
        has_refused && self.refuses_to_drop(partition, start)
    }

    /// Whether a replica that a reassignment has removed may have committed records that the
    /// remaining replicas lack. An unopened log may be from before any unclean election.
    pub(in crate::shard) fn may_be_last_copy(&self, id: TopicPartition) -> bool {
        let log = self.partitions.find(id).map(|it| it.log());
        let (image, last_epoch) = (self.image.get(), log.and_then(|it| it.latest_epoch()));
        let state = image.topic_by_id(id.topic).and_then(|topic| topic.partition(id.partition));
        self.unresolved.borrow_mut().remove(&id)
            || state.is_some_and(|it| it.leader == NO_LEADER || it.unclean_epoch > last_epoch)
    }

    pub(super) fn count(&self) -> usize {
        self.current.borrow().len()
    }
}
