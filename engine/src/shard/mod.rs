//! A shard: one pinned core, the partitions that it owns, and its mailbox.
//!
//! Each part imports and calls only the parts before it in this list:
//!
//! - `failure`, `sync`, `values`: refusals, synchronization between tasks, and plain values.
//! - `messaging`: the messages between shards, and how they are sent.
//! - `context`: the clock, buffers, log directories and metadata.
//! - `partition`: the table of open partitions, with the requests that wait for each.
//! - `requests`: typed requests to other shards.
//! - `routing`: the way to a partition's owner or leader, on any node.
//! - `quotas`: the usage of clients.
//! - `coordinator`: the loading, appending and fail-over that both kinds of coordinator share.
//! - `groups`, `transactions`, `coordinators`: each kind, and the starting and ending of both.
//! - `share_state`: opening and saving a share group's state at its coordinator.
//! - `delivery`: share sessions, share-partitions and dead letters.
//! - `schema_log`: reading and appending to the topic of the schema registry.
//! - `replication`: in a cluster, the roles of its replicas and its links to other nodes.
//! - `directories`: finding, placing and deleting partition directories.
//! - `lifecycle`: opening, repairing, moving and deleting partitions.
//! - `tiering`: uploads to the bucket, deletions in it, and restores from it.
//! - `background`: retention, compaction, scrubbing and retries.
//! - `api`: the operations that request handlers call, such as produce and fetch.
//! - `run`: startup, the mailbox and shutdown.
//!
//! A call in the other direction goes through a trait that the lower part defines. The parts up to
//! `partition` do not know [`Shard`]. A shard knows no Kafka API versions or error codes.
//!
//! Invariants: only the owning shard touches a partition, and no borrow is held across an await. An
//! invalid message ends the process, because only this process can have sent it.

mod api;
mod background;
mod context;
mod coordinator;
mod coordinators;
mod delivery;
mod directories;
pub mod failure;
mod groups;
mod lifecycle;
mod messaging;
mod partition;
mod quotas;
mod replication;
mod requests;
mod routing;
mod run;
pub mod schema_log;
mod share_state;
mod sync;
#[cfg(test)]
mod tests;
mod tiering;
mod transactions;
mod values;

use std::{
    cell::{Cell, OnceCell},
    rc::Rc,
    sync::Arc,
};

pub use self::{
    api::{
        calls,
        connections::{Parcel, move_connection, next_moved_connection},
        fetch_watch::{FetchStatistics, FetchWatch, Pending},
        handovers::{Handover, Handovers},
        limit_use, load,
        ordered_calls::OrderedCall,
        produce_group::ProduceGroup,
        query, reads,
        stored::until_stored,
    },
    background::{clock_record::keep_clock_record, scrubber::Scrubber},
    context::{disk_use::DiskUse, log_directory::LogDirectory},
    delivery::{
        receipt::{DownloadBudget, Receipt},
        session::ShareSession,
        values::{Delivered, DeliveryError},
    },
    groups::{group_list, record_limit::group_batch_bytes_max},
    lifecycle::recovered::Recovered,
    messaging::{frame, message},
    partition::offline::OfflinePartitions,
    replication::{ControllerRequests, History, Loss, Replication, Vitals},
    sync::{admission, join, response_budget::ResponseBudget, semaphore, signal},
    tiering::{Tiering, TieringStop},
    values::{
        activity::Activity,
        log_sample::LogSample,
        mirror::{MirrorAppend, MirrorRefusal, MirrorSample},
        produce::{Claim, ClaimedBatch, Produced},
        tier::{TierActivity, TierOffset, TierSample},
    },
};
pub use crate::{
    log::{ActiveProducer, CacheStatistics},
    types::owner::owner_in_cluster,
};

use self::{messaging::postbox::Postbox, partition::Partition};
use crate::{
    group,
    io::{Env, buf::Pool, rates::NodeRates},
    meta::{Directory, Image, Topic},
    quota,
    types::{PartitionIndex, ShardId, TopicPartition, owner::owner_of},
};

/// A handle to the shard of the calling thread; clones are the same shard.
pub struct Shard<E: Env> {
    inner: Rc<Inner<E>>,
}

impl<E: Env> Clone for Shard<E> {
    fn clone(&self) -> Self {
        Self { inner: self.inner.clone() }
    }
}

/// What a shard is made of. See [`Shard::start`].
pub struct ShardSetup<E: Env> {
    /// Which shard this is.
    pub id: ShardId,
    /// The number of shards.
    pub count: u16,
    /// The clock, tasks and randomness.
    pub env: E,
    /// The shard's buffers.
    pub pool: Pool,
    /// The log directories.
    pub directories: Vec<LogDirectory<E>>,
    /// The metadata to start from.
    pub image: Arc<Image>,
    /// The node's former log directories that are missing. A partition that is not found at
    /// startup may be in them.
    pub absent: Vec<Directory>,
    /// The offline partitions. All shards must share this set.
    pub offline: OfflinePartitions,
    /// The settings of the group coordinators.
    pub groups: group::Settings,
    /// How the rates of clients with quotas are measured. It is the same for all shards.
    pub quotas: quota::Settings,
    /// The rate limits of background transfers. All shards must share them, or each gets the whole
    /// rate.
    pub rates: NodeRates,
    /// The partitions in each log directory. All shards must share them.
    pub disk_use: DiskUse,
    /// The memory of the whole node, which the default limits on the state of clients follow. With
    /// 0 they have their lowest values.
    pub memory_bytes: u64,
}

impl<E: Env> ShardSetup<E> {
    /// A setup in which the other fields have their defaults.
    #[must_use]
    pub fn new(
        id: ShardId,
        count: u16,
        env: E,
        pool: Pool,
        directories: Vec<LogDirectory<E>>,
        image: Arc<Image>,
    ) -> Self {
        let (absent, offline, groups, quotas, rates, disk_use) = Default::default();
        Self {
            id,
            count,
            env,
            pool,
            directories,
            image,
            absent,
            offline,
            groups,
            quotas,
            rates,
            disk_use,
            memory_bytes: 0,
        }
    }
}

/// Counters of one shard since its start.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counters {
    /// Messages sent to other shards: the cost of not being on the owning core.
    pub hops: u64,
    /// What opening its partitions cut or found damaged.
    pub recovered: Recovered,
}

/// The state of each part. The path of a field's type names the part that owns it.
struct Inner<E: Env> {
    count: u16,
    context: Rc<context::Context<E>>,
    partitions: Rc<partition::table::Table<E>>,
    unopened: Rc<partition::unopened::Unopened>,
    accounts: quotas::Accounts,
    groups: groups::Coordinators<E>,
    transactions: transactions::Coordinators<E>,
    deliveries: Rc<delivery::Deliveries<E>>,
    /// Only a cluster member has one.
    replicator: OnceCell<replication::Replicator<E>>,
    directories: Rc<directories::Directories<E>>,
    leftovers: directories::leftovers::Leftovers<E>,
    applied: lifecycle::images::Applied<E>,
    moves: lifecycle::moving::Moves<E>,
    recovered: Cell<lifecycle::recovered::Recovered>,
    connections: api::connections::Connections,
    drained: run::shutdown::Drained,
}

impl<E: Env> Shard<E> {
    /// Which shard this is.
    #[must_use]
    pub fn id(&self) -> ShardId {
        self.inner.context.id()
    }

    /// How many shards there are.
    #[must_use]
    pub fn count(&self) -> u16 {
        self.inner.count
    }

    /// The world of this shard.
    #[must_use]
    pub fn env(&self) -> &E {
        self.inner.context.env()
    }

    /// The shard's buffers.
    #[must_use]
    pub fn pool(&self) -> &Pool {
        self.inner.context.pool()
    }

    /// The newest metadata this shard has applied.
    #[must_use]
    pub fn image(&self) -> Arc<Image> {
        self.inner.context.image().clone()
    }

    /// What this shard has counted so far.
    #[must_use]
    pub fn counters(&self) -> Counters {
        Counters { hops: self.postbox().hops(), recovered: self.inner.recovered.get() }
    }

    /// The shard that owns `partition`. Consecutive partitions of a topic go to consecutive
    /// shards, so that one busy topic uses every core; topics start at different ones.
    #[must_use]
    pub fn owner(&self, partition: TopicPartition) -> ShardId {
        match self.inner.replicator.get() {
            Some(_) => owner_in_cluster(partition, self.inner.count),
            None => owner_of(partition, self.inner.count),
        }
    }

    /// Completes when the shard is told to stop.
    pub async fn stopped(&self) {
        self.inner.context.stop().wait().await;
    }

    /// Whether the shard was told to stop.
    #[must_use]
    pub fn is_stopping(&self) -> bool {
        self.inner.context.stop().is_fired()
    }

    /// The partitions of `topic` that are this shard's if they have a replica on this node.
    fn owned<'a>(&'a self, topic: &'a Topic) -> impl Iterator<Item = TopicPartition> + 'a {
        let indexes = 0..i32::try_from(topic.partitions.len()).unwrap_or(i32::MAX);
        indexes
            .map(|index| TopicPartition { topic: topic.id, partition: PartitionIndex(index) })
            .filter(|partition| self.owner(*partition) == self.id())
    }

    fn postbox(&self) -> &Rc<Postbox<E>> {
        self.inner.context.postbox()
    }

    fn log_directories(&self) -> &[LogDirectory<E>] {
        self.inner.context.directories()
    }

    /// A partition's name for the operator, which is its directory's.
    fn name_of(&self, partition: TopicPartition) -> String {
        self.inner.context.name_of(partition)
    }

    fn find(&self, partition: TopicPartition) -> Option<Rc<Partition<E>>> {
        self.inner.partitions.find(partition)
    }

    /// The log of an open partition, for a simulator's checks.
    #[cfg(feature = "fake-io")]
    #[must_use]
    pub fn log_of(&self, partition: TopicPartition) -> Option<Rc<crate::log::Log<E>>> {
        self.find(partition).map(|found| found.log())
    }

    /// Whether the owner of `partition`, whichever shard it is, could not open it.
    #[must_use]
    pub fn is_offline(&self, partition: TopicPartition) -> bool {
        self.inner.unopened.offline().contains(partition)
    }

    /// Why this shard does not serve a partition that it was asked for as the owner.
    fn absence(&self, partition: TopicPartition) -> failure::Failure {
        self.inner.unopened.absence(partition)
    }
}
