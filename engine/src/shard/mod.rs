//! A shard: one pinned core, the partitions that it owns, and its mailbox.
//!
//! - `api`: the operations that request handlers call, such as produce and fetch.
//! - `groups`: the group coordinators of this shard, and the routing of group requests to them.
//! - `transactions`: the same for transaction coordinators, and their requests to partitions.
//! - `coordinator`: the loading, appending and fail-over that both kinds of coordinator share.
//! - `partition`: one open partition, with the requests that wait for it.
//! - `replication`: in a cluster, the roles of its replicas and its links to other nodes.
//! - `lifecycle`: startup, shutdown, and opening and deleting partitions as the metadata changes.
//! - `directories`: finding, placing and moving partition directories.
//! - `background`: retention, compaction, scrubbing and retries.
//! - `messaging`: requests and responses between shards.
//! - `sync`: synchronization between the tasks of one shard.
//!
//! This file holds the state that they share. A shard knows no Kafka API versions or error codes.
//!
//! Invariants: only the owning shard touches a partition, and no borrow is held across an await. An
//! invalid message ends the process, because only this process can have sent it.

mod api;
mod background;
mod coordinator;
mod directories;
pub mod failure;
mod groups;
mod lifecycle;
mod messaging;
mod partition;
mod replication;
mod sync;
#[cfg(test)]
mod tests;
mod transactions;

use std::{
    cell::{Cell, OnceCell, RefCell},
    collections::{BTreeSet, HashMap, VecDeque},
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    path::PathBuf,
    rc::Rc,
    sync::Arc,
};

pub use self::{
    api::{
        calls,
        produce::ClaimedBatch,
        query, reads,
        statistics::{Activity, LogSample},
    },
    lifecycle::{offline::OfflinePartitions, recovered::Recovered},
    messaging::{frame, message},
    partition::{Produced, transactions::Claim},
    replication::{ControllerRequests, History, Loss, Replication, Vitals},
    sync::{join, signal},
};
pub use crate::log::ActiveProducer;

use self::{
    api::quotas,
    directories::{moving, placement::AtStart},
    frame::PartitionKey,
    join::Slot,
    lifecycle::{deletion, images, reopen},
    message::Message,
    messaging::pending::Pending,
    partition::{Partition, stalled::StalledMemory},
    replication::Replicator,
    signal::Signal,
};
use crate::{
    group::{self, call::Outcome},
    io::{Env, buf::Pool, health::DiskHealth, mesh::Mesh, sticky::StickyDisk},
    limits,
    log::{JournalOptions, Volume},
    meta::{Directory, Image},
    quota,
    types::{PartitionIndex, ShardId, TopicId, TopicPartition},
};

/// The former name of [`query`].
#[deprecated(note = "renamed to `query`")]
pub mod survey {
    pub use super::query::{OpenLog, Query as Question, QueryResponse as Answer};
}

/// A handle to the shard of the calling thread; clones are the same shard.
pub struct Shard<E: Env> {
    inner: Rc<Inner<E>>,
}

impl<E: Env> Clone for Shard<E> {
    fn clone(&self) -> Self {
        Self { inner: self.inner.clone() }
    }
}

/// A directory of `log.dirs` as this shard sees it.
pub struct LogDirectory<E: Env> {
    path: PathBuf,
    disk: StickyDisk<E::Disk>,
    /// Its flush domain on this shard.
    volume: Volume<E>,
    /// Partitions of this shard that are open in it.
    partitions: Cell<usize>,
}

impl<E: Env> LogDirectory<E> {
    /// The directory at `path` on `disk`. `health` is shared by all shards: a failed flush on one
    /// fails the disk on all.
    #[must_use]
    pub fn new(env: &E, pool: &Pool, path: PathBuf, disk: E::Disk, health: DiskHealth) -> Self {
        let tail_budget_bytes = pool.budget_bytes() / limits::TAIL_BUDGET_SHARE;
        let volume = Volume::new(env.clone(), disk, health, tail_budget_bytes);
        Self { path, disk: volume.disk().clone(), volume, partitions: Cell::new(0) }
    }

    /// Lets the shard keep journals here. [`crate::log::replay_journals`] must have run before.
    pub fn enable_journals(&self, options: JournalOptions) {
        assert_eq!(options.directory, self.path, "a journal is beside the logs that it serves");
        self.volume.enable_journals(options);
    }

    fn has_failed(&self) -> bool {
        self.disk.health().is_failed()
    }
}

/// What a shard is made of; see [`Shard::start`].
pub struct Parts<E: Env> {
    /// Which shard this is.
    pub id: ShardId,
    /// How many there are.
    pub count: u16,
    /// The world.
    pub env: E,
    /// The shard's buffers.
    pub pool: Pool,
    /// The queues to and from the other shards.
    pub mesh: Mesh<Message>,
    /// The disks.
    pub directories: Vec<LogDirectory<E>>,
    /// Data directories that the node had and that are gone: a partition that is nowhere at the
    /// start may be in them.
    pub absent: Vec<Directory>,
    /// The partitions that nobody serves, the same for all shards.
    pub offline: OfflinePartitions,
    /// The metadata to start from.
    pub image: Arc<Image>,
    /// What the coordinators of consumer groups go by.
    pub groups: group::Settings,
    /// What the rates of clients with quotas are measured with; the same for all shards.
    pub quotas: quota::Settings,
}

/// Counters of one shard since its start.
#[derive(Clone, Copy, Debug, Default)]
pub struct Counters {
    /// Messages sent to other shards: the cost of not being on the owning core.
    pub hops: u64,
    /// What opening its partitions cut or found damaged.
    pub recovered: Recovered,
}

/// A request to another shard, kept until its response arrives.
enum PendingRequest {
    Produce(Slot<Produced>),
    Read(Slot<reads::Fetched>),
    Call(Slot<Result<calls::CallResponse, failure::Failure>>),
    Group(Slot<Outcome>),
    Query(Slot<query::QueryResponse>),
    Transaction(Slot<transactions::Response>),
}

/// The open partitions. The hash has no random key, so that a simulation is repeatable.
type PartitionTable<E> =
    HashMap<TopicPartition, Rc<Partition<E>>, BuildHasherDefault<DefaultHasher>>;

struct Inner<E: Env> {
    id: ShardId,
    count: u16,
    env: E,
    pool: Pool,
    mesh: Mesh<Message>,
    directories: Vec<LogDirectory<E>>,
    at_start: AtStart,
    image: RefCell<Arc<Image>>,
    partitions: RefCell<PartitionTable<E>>,
    /// Set at the start of a cluster member.
    replicator: OnceCell<Replicator<E>>,
    pending_requests: RefCell<Pending<PendingRequest>>,
    watches: RefCell<HashMap<u64, Rc<Signal>>>,
    last_watch: Cell<u64>,
    /// Responses that found a full queue, by target shard. The outstanding requests bound it.
    outbox: RefCell<Vec<VecDeque<Message>>>,
    connections: RefCell<VecDeque<message::Arrival>>,
    connection_came: Signal,
    applied: images::Applied<E>,
    coordinators: groups::Coordinators<E>,
    transactions: transactions::Coordinators<E>,
    accounts: quotas::Accounts,
    unopened: reopen::Unopened,
    moves: moving::Moves<E>,
    /// Deleted partitions whose directories could not be given up yet.
    leftovers: RefCell<deletion::Leftovers>,
    deleted_topics: RefCell<partition::sequences::DeletedTopics>,
    /// Log directories that could not be listed at the start.
    uncleared: RefCell<BTreeSet<usize>>,
    stopping: Cell<bool>,
    stop: Signal,
    /// Fired when a log cannot take a batch yet.
    stalled: Signal,
    /// The memory of the stalled batches.
    stalled_memory: StalledMemory,
    /// The partitions with stalled batches, sorted so that a simulation is repeatable.
    stalled_partitions: RefCell<BTreeSet<TopicPartition>>,
    /// Which shards ask nothing any more.
    drained: RefCell<Vec<bool>>,
    all_drained: Signal,
    hops: Cell<u64>,
    activity: Cell<Activity>,
    recovered: Cell<Recovered>,
}

impl<E: Env> Shard<E> {
    /// Which shard this is.
    #[must_use]
    pub fn id(&self) -> ShardId {
        self.inner.id
    }

    /// How many shards there are.
    #[must_use]
    pub fn count(&self) -> u16 {
        self.inner.count
    }

    /// The world of this shard.
    #[must_use]
    pub fn env(&self) -> &E {
        &self.inner.env
    }

    /// The shard's buffers.
    #[must_use]
    pub fn pool(&self) -> &Pool {
        &self.inner.pool
    }

    /// The newest metadata this shard has applied.
    #[must_use]
    pub fn image(&self) -> Arc<Image> {
        self.inner.image.borrow().clone()
    }

    /// What this shard has counted so far.
    #[must_use]
    pub fn counters(&self) -> Counters {
        Counters { hops: self.inner.hops.get(), recovered: self.inner.recovered.get() }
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

    /// Counts partitions that open in the log directory `at`, or close.
    fn count_partition(&self, at: usize, difference: isize) {
        let count = &self.inner.directories[at].partitions;
        let changed = count.get().checked_add_signed(difference);
        count.set(changed.expect("each is counted once"));
    }

    /// A partition's name for the operator, which is its directory's.
    fn name_of(&self, partition: TopicPartition) -> String {
        self.directory_name(partition).unwrap_or_else(|| {
            let index = partition.partition.0;
            format!("partition {index} of the deleted topic {}", partition.topic)
        })
    }

    /// The name of a partition's directory, as long as there is its topic.
    fn directory_name(&self, partition: TopicPartition) -> Option<String> {
        let image = self.image();
        let topic = image.topic_by_id(partition.topic)?;
        Some(format!("{}-{}", topic.name, partition.partition.0))
    }

    fn find(&self, partition: TopicPartition) -> Option<Rc<Partition<E>>> {
        self.inner.partitions.borrow().get(&partition).cloned()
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
        let known = self.inner.unopened.failure(partition);
        known.unwrap_or(failure::Failure::NotOwner)
    }
}

fn owner_of(partition: TopicPartition, count: u16) -> ShardId {
    let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(partition.topic.0);
    let index = u64::from(partition.partition.0.unsigned_abs());
    assert!(count > 0, "there is a shard");
    let shard = (hash % u64::from(count) + index) % u64::from(count);
    ShardId(u16::try_from(shard).expect("a shard number is below the count"))
}

/// The shard that owns `partition` on a cluster member with `count` shards. Other nodes compute
/// this too, so it is part of the peer protocol. The rounds over the shards shift by one each
/// time that they come back into step with three brokers, which would otherwise each lead on only
/// a third of 6 or 12 shards.
#[must_use]
pub fn owner_in_cluster(partition: TopicPartition, count: u16) -> ShardId {
    let [low, high, ..] = partition.topic.0;
    let (first, count) = (u64::from(u16::from_le_bytes([low, high])), u64::from(count));
    let index = u64::from(partition.partition.0.unsigned_abs());
    let period = if count.is_multiple_of(3) { count } else { count * 3 };
    ShardId(u16::try_from((first + index + index / period) % count).expect("it is below the count"))
}

fn key_of(partition: TopicPartition) -> PartitionKey {
    PartitionKey { topic: partition.topic.0, partition: partition.partition.0 }
}

fn partition_of(key: PartitionKey) -> TopicPartition {
    TopicPartition { topic: TopicId(key.topic), partition: PartitionIndex(key.partition) }
}

#[cfg(test)]
mod owner_tests {
    use super::*;

    #[test]
    fn each_of_three_brokers_leads_equally_on_all_its_shards() {
        for (count, broker) in (1..=32).flat_map(|count| [0, 1, 2].map(|it| (count, it))) {
            let owner = |index| {
                let partition = PartitionIndex(i32::from(index));
                owner_in_cluster(TopicPartition { topic: TopicId([7; 16]), partition }, count).0
            };
            let mut owners: Vec<_> = (broker..count * 3).step_by(3).map(owner).collect();
            owners.sort_unstable();
            assert!(owners.into_iter().eq(0..count), "{count} shards");
        }
    }
}
