//! The open partitions of a shard, and what they share.

use std::{
    cell::{Cell, RefCell},
    rc::{Rc, Weak},
};

use super::{
    Partition,
    active::ActiveReplicas,
    refused::{Moment, Place, RefusedBatches},
    remote::{
        Replica,
        shared::{Readers, RemoteShared},
    },
    rounds::Rounds,
    sequences::DeletedTopics,
    stalled::Stalls,
    watches::Watches,
};
use crate::{
    batch::Header,
    io::Env,
    limits::{
        LOGS_SAMPLED_AT_A_TIME, PRODUCER_STATE_BYTES, REFUSED_BATCHES_PER_SHARD,
        REFUSED_BATCHES_PER_SHARD_MAX,
    },
    shard::context::Context,
    types::{IdMap, LeaderEpoch, ProducerId, RecentWork, TopicPartition, Work},
};

/// The partition table. It is also each partition's handle to its shard.
pub(in crate::shard) struct Table<E: Env> {
    context: Rc<Context<E>>,
    open: RefCell<IdMap<TopicPartition, Rc<Partition<E>>>>,
    /// Whether shutdown has taken the partitions.
    is_closed: Cell<bool>,
    /// The logs that a repair or a move is closing, so that shutdown does not close them.
    logs_in_change: Cell<usize>,
    active: ActiveReplicas,
    rounds: Rounds,
    watches: Watches,
    stalls: Stalls,
    deleted_topics: DeletedTopics,
    refused: RefusedBatches,
    remote: Rc<RemoteShared<E>>,
    /// The work of all partitions, and the time at which it is counted.
    work: RecentWork,
    work_ns: Cell<u64>,
}

impl<E: Env> Table<E> {
    pub(in crate::shard) fn new(context: Rc<Context<E>>) -> Rc<Self> {
        let bound_bytes = context.pool().budget_bytes() / crate::limits::STALLED_SHARE;
        let stalls =
            Stalls::new(bound_bytes, context.postbox().shards(), context.directories().len());
        let (open, is_closed, logs_in_change, watches, deleted_topics) = Default::default();
        Rc::new_cyclic(|table: &Weak<Self>| {
            let remote = RemoteShared::new(context.clone(), table.clone());
            Self {
                context,
                open,
                is_closed,
                logs_in_change,
                active: ActiveReplicas::default(),
                rounds: Rounds::default(),
                watches,
                stalls,
                deleted_topics,
                refused: RefusedBatches::default(),
                remote,
                work: RecentWork::default(),
                work_ns: Cell::new(0),
            }
        })
    }

    pub(super) fn context(&self) -> &Rc<Context<E>> {
        &self.context
    }

    pub(super) fn work_ns(&self) -> u64 {
        self.work_ns.get()
    }

    /// Adds `work` to that of one `partition`, and of all.
    pub(super) fn count_work(&self, partition: &RecentWork, work: Work) {
        partition.add(self.work_ns(), work);
        self.work.add(self.work_ns(), work);
    }

    /// Sets the time, which spares each batch a reading of the clock. Returns the work per second.
    pub(in crate::shard) fn tick_work(&self, now_ns: u64) -> Work {
        self.work_ns.set(now_ns);
        self.work.rate(now_ns)
    }

    pub(in crate::shard) fn active(&self) -> &ActiveReplicas {
        &self.active
    }

    pub(in crate::shard) fn rounds(&self) -> &Rounds {
        &self.rounds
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

    /// Remembers that a batch was not stored, so that no later one of its producer overtakes it.
    pub(in crate::shard) fn note_refused(&self, id: TopicPartition, header: &Header) {
        // A second copy of a stored batch may never be retried.
        if !self.find(id).is_some_and(|it| header.is_plausible() && it.log().is_duplicate(header)) {
            self.refused.note(id, header, self.moment(id), self.refusal_capacity());
        }
    }

    /// A quarter of the producers that fit into memory may return at once after they have expired.
    fn refusal_capacity(&self) -> usize {
        let limits = self.context.directories().iter().map(|it| it.volume.producer_state_use().1);
        (limits.max().unwrap_or(0) / PRODUCER_STATE_BYTES / 4)
            .clamp(REFUSED_BATCHES_PER_SHARD, REFUSED_BATCHES_PER_SHARD_MAX)
    }

    /// See [`RefusedBatches::forget`].
    pub(super) fn forget_refused(&self, id: TopicPartition, producer: ProducerId) {
        self.refused.forget(id, producer);
    }

    /// See [`RefusedBatches::place`].
    pub(super) fn place_of(&self, id: TopicPartition, header: &Header) -> Place {
        self.refused.place(id, header, self.moment(id))
    }

    fn moment(&self, id: TopicPartition) -> Moment {
        let replica = self.find(id).filter(|it| it.is_replicated());
        Moment {
            time_ms: self.context.env().monotonic_ns() / 1_000_000,
            leader_epoch: replica.and_then(|it| it.led_epoch()).unwrap_or(LeaderEpoch(0)),
        }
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

    /// Calls `visit` for each partition that is open now. Other tasks run in between.
    pub(in crate::shard) async fn visit_all(&self, visit: impl FnMut(&Partition<E>)) {
        self.visit(&self.ids(), visit).await;
    }

    /// The same for those of `ids` that are open.
    pub(in crate::shard) async fn visit(
        &self,
        ids: &[TopicPartition],
        mut visit: impl FnMut(&Partition<E>),
    ) {
        for ids in ids.chunks(LOGS_SAMPLED_AT_A_TIME) {
            ids.iter().filter_map(|id| self.find(*id)).for_each(|it| visit(&it));
            self.context.env().yield_now().await;
        }
    }

    /// Their IDs, for a task that must not keep a partition alive while it waits.
    pub(in crate::shard) fn ids(&self) -> Vec<TopicPartition> {
        self.open.borrow().keys().copied().collect()
    }

    pub(in crate::shard) fn insert(&self, partition: Rc<Partition<E>>) {
        self.rounds.add(&partition);
        let other = self.open.borrow_mut().insert(partition.id, partition);
        assert!(other.is_none(), "a partition is opened once");
    }

    pub(in crate::shard) fn remove(&self, id: TopicPartition) -> Option<Rc<Partition<E>>> {
        let removed = self.open.borrow_mut().remove(&id)?;
        self.rounds.remove(&removed);
        removed.notify_watchers();
        Some(removed)
    }

    /// Empties the table, and returns its partitions.
    pub(in crate::shard) fn take_all(&self) -> Vec<Rc<Partition<E>>> {
        self.is_closed.set(true);
        self.all().iter().for_each(|partition| self.rounds.remove(partition));
        self.open.take().into_values().collect()
    }

    /// Runs a `change` that closes a log by itself. Shutdown waits for it.
    pub(in crate::shard) async fn change_log<T>(&self, change: impl Future<Output = T>) -> T {
        self.logs_in_change.update(|count| count + 1);
        let outcome = change.await;
        self.logs_in_change.update(|count| count - 1);
        outcome
    }

    pub(in crate::shard) fn has_logs_in_change(&self) -> bool {
        self.logs_in_change.get() > 0
    }

    /// Never completes once shutdown has taken the partitions. They then look unopened while their
    /// logs still write, and a recovery would truncate at the first unwritten batch. The next
    /// startup does the work that is left, as after a crash.
    pub(in crate::shard) async fn halt_if_closed(&self) {
        if self.is_closed.get() {
            std::future::pending::<()>().await;
        }
    }
}

impl<E: Env> Readers for Table<E> {
    fn wake(&self, id: TopicPartition) {
        self.find(id).inspect(|partition| partition.wake_readers());
    }
}
