//! Administrative queries, off the hot path: open logs, active producers, and the state of the log
//! directories.
//!
//! A cross-shard query and its response can have any size, so they travel as plain values instead
//! of frames. A shard that has stopped contributes no results.

use std::path::Path;

use crate::{
    io::{Disk, Env, Space},
    log::ActiveProducer,
    metrics::DiskMetrics,
    shard::{
        PendingRequest, Shard,
        failure::Failure,
        messaging::message::Message,
        sync::join::{Join, Slot},
    },
    types::{ShardId, TopicPartition},
};

/// A query from one shard to another.
#[derive(Clone, Copy, Debug)]
pub enum Query {
    /// The logs that it has open, and the copies that are to take their place.
    Logs,
    /// The producers that the log of a partition of its knows.
    Producers(TopicPartition),
}

/// The response to a [`Query`].
#[derive(Clone, Debug)]
pub enum QueryResponse {
    /// To `Logs`.
    Logs(Vec<OpenLog>),
    /// To `Producers`, by ascending id.
    Producers(Result<Vec<ActiveProducer>, Failure>),
}

/// A partition's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenLog {
    /// The partition.
    pub partition: TopicPartition,
    /// Index of the directory of `log.dirs` that it lies in.
    pub directory: usize,
    /// Bytes of its batches, without space prepared for further ones.
    pub size_bytes: u64,
    /// Of a copy that is to take the log's place: offsets that it lacks, at most. `None` for the
    /// log itself.
    pub copy_lag: Option<i64>,
}

impl<E: Env> Shard<E> {
    /// The logs of all shards that are open, with the copies that are to take the place of some, in
    /// the order of topic ids and partitions.
    pub async fn open_logs(&self) -> Vec<OpenLog> {
        let join = Join::new(usize::from(self.count()));
        for shard in 0..self.count() {
            self.send_query(ShardId(shard), Query::Logs, join.slot(usize::from(shard))).await;
        }
        let mut logs = Vec::new();
        for answer in join.wait().await.into_iter().flatten() {
            if let QueryResponse::Logs(some) = answer {
                logs.extend(some);
            }
        }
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
        let join = Join::new(1);
        self.send_query(self.owner(partition), Query::Producers(partition), join.slot(0)).await;
        match join.wait().await.pop().flatten() {
            Some(QueryResponse::Producers(producers)) => producers,
            _ => Err(Failure::NotOwner),
        }
    }

    /// The size and free space of the file system of the `at`th directory of `log.dirs`.
    pub async fn space_of_directory(&self, at: usize) -> Result<Space, Failure> {
        let directory = self.inner.directories.get(at).ok_or(Failure::Invalid)?;
        if directory.has_failed() {
            return Err(Failure::Storage);
        }
        directory.disk.space(&directory.path).await.map_err(|_| Failure::Storage)
    }

    /// The directories of `log.dirs`, in their order.
    pub fn directories(&self) -> impl Iterator<Item = &Path> {
        self.inner.directories.iter().map(|directory| directory.path.as_path())
    }

    /// The disk metrics of this shard, for each of its log directories.
    #[must_use]
    pub fn disk_metrics(&self) -> Vec<DiskMetrics> {
        let metrics = self.inner.directories.iter().map(|directory| {
            let (meter, health) = (directory.disk.metering().meter(), directory.disk.health());
            DiskMetrics::new(&directory.path, self.id(), meter, health.clone())
        });
        metrics.collect()
    }

    async fn send_query(&self, shard: ShardId, query: Query, slot: Slot<QueryResponse>) {
        if shard == self.id() {
            return slot.fulfil(self.run_query(query));
        }
        let token = self.inner.pending_requests.borrow_mut().insert(PendingRequest::Query(slot));
        self.count_hop();
        self.send_request_message(
            shard,
            token,
            Message::Question { from: self.id(), token, question: query },
        )
        .await;
    }

    /// Responds to a query from another shard.
    pub(in crate::shard) fn handle_query(&self, to: ShardId, token: u64, query: Query) {
        assert_ne!(to, self.id(), "a shard looks up itself what it has");
        let answer = Box::new(self.run_query(query));
        self.count_hop();
        self.post_message(to, Message::Answer { token, answer });
    }

    /// Delivers the response of another shard to the task that waits for it.
    pub(in crate::shard) fn handle_query_response(&self, token: u64, answer: QueryResponse) {
        if let Some(PendingRequest::Query(slot)) =
            self.inner.pending_requests.borrow_mut().take(token)
        {
            slot.fulfil(answer);
        }
    }

    fn run_query(&self, query: Query) -> QueryResponse {
        match query {
            Query::Logs => {
                let partitions = self.inner.partitions.borrow();
                let logs = partitions.values().map(|partition| OpenLog {
                    partition: partition.id,
                    directory: partition.directory(),
                    size_bytes: partition.log().size_bytes(),
                    copy_lag: None,
                });
                QueryResponse::Logs(logs.chain(self.inner.moves.copies()).collect())
            }
            Query::Producers(id) => {
                assert_eq!(self.owner(id), self.id(), "its owner is asked");
                let found = self.find(id).ok_or_else(|| self.absence(id));
                QueryResponse::Producers(found.map(|partition| partition.log().active_producers()))
            }
        }
    }
}
