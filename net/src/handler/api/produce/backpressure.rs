//! Makes a Produce request wait for the compute pool or for a slow disk. Its connection starts no
//! other request meanwhile, which slows the producer down.

use std::{any::Any, rc::Rc};

use millrace_engine::{
    io::{Clock, Spawn, race},
    shard::{semaphore::Permit, until_stored},
    types::{PartitionIndex, TopicPartition},
};

use super::{Started, topic::StartedName};
use crate::{
    handler::shared::Broker,
    limits::{UNAWAITED_REQUEST_MAX, VALIDATION_BYTES_MIN},
    recorder::Bottleneck,
};

/// Runs `work` on batches of `bytes` at the compute pool, when it is their turn.
pub(super) async fn validate<T: Send + 'static>(
    broker: &Broker,
    bytes: usize,
    work: impl FnOnce() -> T + Send + 'static,
) -> T {
    let _permit = wait_for_pool(broker, bytes).await;
    broker.shard.env().run_long(work).await
}

/// Waits until batches of `bytes` may go to the compute pool.
pub(super) async fn wait_for_pool(broker: &Broker, bytes: usize) -> Permit {
    let env = broker.shard.env();
    let since_ns = env.monotonic_ns();
    let permit = broker.long_frames.acquire_fairly(bytes.max(VALIDATION_BYTES_MIN), bytes).await;
    broker.recorder.waited(Bottleneck::Validation, env.monotonic_ns() - since_ns);
    permit
}

/// Whether the owner of `partition` takes batches of `bytes` without a wait for its disk.
pub(super) async fn is_taken_now(broker: &Broker, partition: TopicPartition, bytes: usize) -> bool {
    has_credit(broker, partition, bytes)
        || (!broker.disk_queues.has_queue(partition)
            && Box::pin(broker.shard.ask_for_credit(partition, bytes)).await)
}

/// Whether that is known without asking the owner. If so, the batch is counted.
pub(super) fn has_credit(broker: &Broker, partition: TopicPartition, bytes: usize) -> bool {
    !broker.disk_queues.has_queue(partition) && broker.shard.has_credit(partition, bytes)
}

/// Waits until the owner takes them. `false` if it hangs, or if they are not wanted any more.
pub(super) async fn wait_for_disk(
    broker: &Broker,
    partition: TopicPartition,
    bytes: usize,
    is_wanted: &dyn Fn() -> bool,
) -> bool {
    let env = broker.shard.env();
    let since_ns = env.monotonic_ns();
    let is_taken = broker.disk_queues.wait(&broker.shard, partition, bytes, is_wanted).await;
    broker.recorder.waited(Bottleneck::Disk, env.monotonic_ns() - since_ns);
    is_taken
}

impl Started {
    /// Keeps `guard` until all in-sync replicas have stored the request, whatever its `acks`.
    pub(crate) fn hold(&self, broker: &Broker, guard: Rc<dyn Any>) {
        if let Some(partition) = self.largest_unawaited() {
            let (shard, guard) = (broker.shard.clone(), guard.clone());
            broker.shard.env().spawn(async move {
                race(until_stored(&shard, partition), shard.env().sleep(UNAWAITED_REQUEST_MAX))
                    .await;
                drop(guard);
            });
        }
        self.join.hold(guard);
    }

    /// The largest batch whose result comes before it is stored everywhere. It stands for the
    /// request, which saves a message for each of the others.
    fn largest_unawaited(&self) -> Option<TopicPartition> {
        let acks = self.acks.filter(|acks| *acks >= 0)?;
        let topics = self.topics.iter().flat_map(|it| std::iter::repeat_n(&it.name, it.partitions));
        let unawaited = topics.zip(&self.partitions).filter_map(|(name, batch)| {
            let StartedName::Known(topic) = name else { return None };
            let id = TopicPartition { topic: topic.id, partition: PartitionIndex(batch.index) };
            let is_early = acks == 0 || topic.partition(id.partition)?.isr.len() > 1;
            (is_early && batch.refused.is_none()).then_some((batch.bytes, id))
        });
        unawaited.max_by_key(|(bytes, _)| *bytes).map(|(_, id)| id)
    }
}
