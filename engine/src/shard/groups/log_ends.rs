//! Keeps the share groups of a single node within the ends of its logs.
//!
//! A single node that loses the end of a log gives the same offsets to new records, in the same
//! leader epoch. So the coordinators learn a log's end before the log takes any record.

use std::sync::Arc;

use crate::{
    group::{
        OFFSETS_TOPIC,
        call::Refusal,
        share::call::{LogEnds, Truncate},
    },
    io::{Env, race},
    limits::{SHARE_RETRY_PAUSE, SHARE_TRUNCATION_WAIT},
    shard::{Shard, requests::Request, sync::join::Join},
    types::{Offset, PartitionIndex, ShardId, TopicPartition},
};

impl<E: Env> Shard<E> {
    /// Makes share groups forget the offsets that the logs of a single node no longer have. One
    /// shard calls this before the node accepts clients. It does nothing on a cluster member.
    pub async fn forget_lost_share_offsets(&self) {
        if self.local_coordinators().is_empty() {
            return;
        }
        let mut ends = LogEnds::default();
        for shard in (0..self.count()).map(ShardId) {
            let served = self.ask(shard, ServedEnds).await.unwrap_or_default();
            Arc::make_mut(&mut ends).extend(served);
        }
        self.announce_ends(ends).await;
    }

    /// The same for one partition that begins to serve later, and whose log ends at `end`.
    pub(in crate::shard) async fn forget_share_offsets_from(
        &self,
        id: TopicPartition,
        end: Offset,
    ) {
        if self.has_final_offsets(id) {
            Box::pin(self.announce_ends(Arc::new([(id, end)].into()))).await;
        }
    }

    /// A mirror copies the records again that its copy has lost, and coordinators have no jobs.
    fn has_final_offsets(&self, id: TopicPartition) -> bool {
        let image = self.image();
        !image.mirror_state(id.topic).awaits_cut_over()
            && image.topic(OFFSETS_TOPIC).is_none_or(|it| it.id != id.topic)
    }

    /// The partitions of `__consumer_offsets`, if this is a single node.
    fn local_coordinators(&self) -> Vec<TopicPartition> {
        let image = self.image();
        let topic = image.topic(OFFSETS_TOPIC).filter(|_| !image.is_replicated());
        let all = topic.into_iter().flat_map(|it| {
            let indexes = (0..).take(it.partitions.len()).map(PartitionIndex);
            indexes.map(|partition| TopicPartition { topic: it.id, partition })
        });
        all.collect()
    }

    /// A coordinator that fails or takes too long keeps the ends, durably, for its next
    /// share-partition.
    async fn announce_ends(&self, ends: LogEnds) {
        let coordinators = self.local_coordinators();
        for &coordinator in &coordinators {
            self.ask(self.owner(coordinator), NoteEnds(coordinator, ends.clone())).await;
        }
        let (shard, all, applied) = (self.clone(), coordinators.clone(), Join::<()>::new(1));
        let slot = applied.slot(0);
        // It goes on after the wait, so that a slow coordinator does not leave the later ones out.
        self.env().spawn(async move {
            for coordinator in all {
                shard.ask(shard.owner(coordinator), ApplyEnds(coordinator)).await;
            }
            drop(slot);
        });
        race(applied.settled(), self.env().sleep(SHARE_TRUNCATION_WAIT)).await;
        for coordinator in coordinators {
            self.ask(self.owner(coordinator), StoreEnds(coordinator)).await;
        }
    }

    /// Applies the ends that were announced before a coordinator of this shard began.
    pub(super) fn apply_earlier_ends(&self, coordinator: TopicPartition) {
        if self.inner.groups.log_ends.borrow().contains_key(&coordinator) {
            self.env().spawn(ApplyEnds(coordinator).serve(self.clone()));
        }
    }

    /// Completes when a coordinator of this shard has durably applied the ends that it was given.
    pub(in crate::shard) async fn truncate_share_states(
        &self,
        coordinator: TopicPartition,
    ) -> Result<(), Refusal> {
        let groups = &self.inner.groups;
        if !groups.log_ends.borrow().contains_key(&coordinator) {
            return Ok(());
        }
        if !groups.has(coordinator) || Box::pin(self.load_ends(coordinator)).await.is_err() {
            return Err(Refusal::NotCoordinator);
        }
        let Some(ends) = groups.log_ends.borrow().get(&coordinator).cloned() else { return Ok(()) };
        let truncated = self.ask_groups_of(coordinator, Truncate(ends.clone())).await?;
        for name in truncated.into_iter().map(|id| self.name_of(id)) {
            crate::notice!(
                "millrace: a share group had offsets beyond the end of partition {name}; it will \
                 get the new records that take these offsets"
            );
        }
        let mut left = groups.log_ends.borrow_mut().remove(&coordinator).unwrap_or_default();
        left.retain(|it| !ends.iter().any(|applied| Arc::ptr_eq(it, applied)));
        groups.log_ends.borrow_mut().extend((!left.is_empty()).then_some((coordinator, left)));
        Box::pin(self.store_ends(coordinator)).await;
        Ok(())
    }
}

/// Asks a shard for the ends of the logs that take records. A corrupt log may yet be restored.
struct ServedEnds;

impl<E: Env> Request<E> for ServedEnds {
    type Response = Vec<(TopicPartition, Offset)>;

    fn serve(self, shard: Shard<E>) -> impl Future<Output = Self::Response> + 'static {
        let served = shard.inner.partitions.all().into_iter().filter(|it| {
            it.leads() && !it.log().may_have_lost_its_end() && shard.has_final_offsets(it.id)
        });
        std::future::ready(served.map(|it| (it.id, it.log().offsets().log_end())).collect())
    }
}

struct NoteEnds(TopicPartition, LogEnds);

impl<E: Env> Request<E> for NoteEnds {
    type Response = ();

    async fn serve(self, shard: Shard<E>) {
        shard.inner.groups.log_ends.borrow_mut().entry(self.0).or_default().push(self.1);
    }
}

struct StoreEnds(TopicPartition);

impl<E: Env> Request<E> for StoreEnds {
    type Response = ();

    async fn serve(self, shard: Shard<E>) {
        shard.store_ends(self.0).await;
    }
}

struct ApplyEnds(TopicPartition);

impl<E: Env> Request<E> for ApplyEnds {
    type Response = ();

    /// It waits while the coordinator loads its log.
    async fn serve(self, shard: Shard<E>) {
        while shard.truncate_share_states(self.0).await == Err(Refusal::Unavailable)
            && !shard.is_stopping()
        {
            shard.env().sleep(SHARE_RETRY_PAUSE).await;
        }
    }
}
