//! Administrative queries, off the hot path: open logs, active producers, and the state of the log
//! directories.
//!
//! A shard that has stopped contributes no results.

use std::path::Path;

pub use crate::shard::values::query::OpenLog;
use crate::{
    error::Kind,
    io::{Disk, Env, Space},
    log::ActiveProducer,
    metrics::DiskMetrics,
    shard::{Shard, failure::Failure, partition::Partition, requests::Request, sync::join::Join},
    types::{LogFault, ShardId, TopicPartition},
};

impl<E: Env> Shard<E> {
    /// The logs of all shards that are open, with the copies that are to take the place of some, in
    /// the order of topic ids and partitions.
    pub async fn open_logs(&self) -> Vec<OpenLog> {
        let join = Join::new(usize::from(self.count()));
        for id in 0..self.count() {
            let (shard, slot) = (self.clone(), join.slot(usize::from(id)));
            self.env().spawn(async move {
                slot.fulfil(shard.ask(ShardId(id), OpenLogs).await.unwrap_or_default());
            });
        }
        let mut logs: Vec<_> = join.wait().await.into_iter().flatten().flatten().collect();
        logs.sort_unstable_by_key(|log| log.partition);
        logs
    }

    /// What the log of a partition, on whichever shard, knows of idempotent producers, by ascending
    /// id.
    ///
    /// # Errors
    /// Why the partition is not served.
    pub async fn active_producers(
        &self,
        partition: TopicPartition,
    ) -> Result<Vec<ActiveProducer>, Failure> {
        self.ask(self.owner(partition), Producers(partition))
            .await
            .unwrap_or(Err(Failure::NotOwner))
    }

    /// The size and free space of the file system of the `at`th directory of `log.dirs`.
    pub async fn space_of_directory(&self, at: usize) -> Result<Space, Failure> {
        let directory = self.log_directories().get(at).ok_or(Failure::Invalid)?;
        if directory.has_failed() {
            return Err(Failure::Storage);
        }
        directory.disk.space(&directory.path).await.map_err(|_| Failure::Storage)
    }

    /// The directories of `log.dirs`, in their order.
    pub fn directories(&self) -> impl Iterator<Item = &Path> {
        self.log_directories().iter().map(|directory| directory.path.as_path())
    }

    /// The disk metrics of this shard, for each of its log directories.
    #[must_use]
    pub fn disk_metrics(&self) -> Vec<DiskMetrics> {
        let metrics = self.log_directories().iter().map(|directory| {
            let (meter, health) = (directory.disk.metering().meter(), directory.disk.health());
            DiskMetrics::new(&directory.path, meter, health.clone())
        });
        metrics.collect()
    }
}

/// The topics that are bulk on this shard, once for each log directory in which they are.
#[must_use]
pub fn bulk_topics<E: Env>(shard: &Shard<E>) -> Vec<String> {
    shard.log_directories().iter().flat_map(|directory| directory.volume.bulk_topics()).collect()
}

/// The faulty logs of all shards, without those in failed log directories.
pub async fn faulty_logs<E: Env>(shard: &Shard<E>) -> Vec<(TopicPartition, LogFault)> {
    let mut all = Vec::new();
    for id in (0..shard.count()).map(ShardId) {
        all.extend(shard.ask(id, FaultyLogs).await.unwrap_or_default());
    }
    all
}

struct FaultyLogs;

impl<E: Env> Request<E> for FaultyLogs {
    type Response = Vec<(TopicPartition, LogFault)>;

    async fn serve(self, shard: Shard<E>) -> Self::Response {
        let mut found = Vec::new();
        let check = |partition: &Partition<E>| {
            let (id, log) = (partition.id, partition.log());
            let fault = match log.failure().map(|it| it.kind()) {
                _ if shard.log_directories()[partition.directory()].has_failed() => return,
                // It is being deleted, moved or truncated.
                Some(Kind::NotOwner) => return,
                _ if log.is_corrupt() => LogFault::Corrupt,
                _ if log.may_have_lost_its_end() => LogFault::Failed,
                _ if partition.leads() && log.missing_start().is_some() => LogFault::StartMissing,
                _ if log.has_unreadable_batch() => LogFault::CorruptBatch,
                _ if log.has_stopped_compaction() => LogFault::CompactionStopped,
                _ => return,
            };
            found.push((id, fault));
        };
        shard.inner.partitions.visit_all(check).await;
        found
    }
}

/// Asks a shard for its open logs, and for the copies that are to replace some of them.
pub(in crate::shard) struct OpenLogs;

impl<E: Env> Request<E> for OpenLogs {
    type Response = Vec<OpenLog>;

    async fn serve(self, shard: Shard<E>) -> Vec<OpenLog> {
        let mut logs = Vec::new();
        let add = |partition: &Partition<E>| {
            logs.push(OpenLog {
                partition: partition.id,
                directory: partition.directory(),
                size_bytes: partition.log().size_bytes(),
                copy_lag: None,
            })
        };
        shard.inner.partitions.visit_all(add).await;
        logs.extend(shard.inner.moves.copies());
        logs
    }
}

/// Asks the owner of a partition for the producers that its log knows.
struct Producers(TopicPartition);

impl<E: Env> Request<E> for Producers {
    type Response = Result<Vec<ActiveProducer>, Failure>;

    async fn serve(self, shard: Shard<E>) -> Self::Response {
        assert_eq!(shard.owner(self.0), shard.id(), "a request comes to the partition's shard");
        let described = shard.find(self.0).map(|it| it.log().describe_producers());
        Ok(described.ok_or_else(|| shard.absence(self.0))?.await)
    }
}
