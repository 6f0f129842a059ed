//! The recent work of a shard's partitions.

use crate::{
    io::Env,
    shard::{Shard, partition::Partition, requests::Request},
    types::{ShardId, TopicPartition, Work},
};

/// One open replica.
#[derive(Clone, Copy, Debug)]
pub struct PartitionLoad {
    /// The partition.
    pub partition: TopicPartition,
    /// The index of its log directory.
    pub directory: usize,
    /// Its work per second.
    pub rate: Work,
}

/// Returns the work per second of all partitions of `shard`. They count their work at the time of
/// the last call, so it must be called several times a second.
pub fn tick<E: Env>(shard: &Shard<E>, now_ns: u64) -> Work {
    shard.inner.partitions.tick_work(now_ns)
}

/// The open replicas of the shard `of`, in no order. A shard that has stopped has none.
pub async fn partitions<E: Env>(shard: &Shard<E>, of: ShardId) -> Vec<PartitionLoad> {
    shard.ask(of, PartitionLoads).await.unwrap_or_default()
}

struct PartitionLoads;

impl<E: Env> Request<E> for PartitionLoads {
    type Response = Vec<PartitionLoad>;

    async fn serve(self, shard: Shard<E>) -> Vec<PartitionLoad> {
        let mut loads = Vec::new();
        let add = |it: &Partition<E>| {
            loads.push(PartitionLoad {
                partition: it.id,
                directory: it.directory(),
                rate: it.rate(),
            });
        };
        shard.inner.partitions.visit_all(add).await;
        loads
    }
}
