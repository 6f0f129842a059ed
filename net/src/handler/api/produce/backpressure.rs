//! Makes a Produce request wait for the compute pool or for a slow disk. Its connection starts no
//! other request meanwhile, which slows the producer down.

use millrace_engine::{
    io::{Clock, Spawn},
    types::TopicPartition,
};

use crate::{
    handler::shared::{Broker, semaphore::Permit},
    limits::VALIDATION_BYTES_MIN,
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
    !broker.disk_queues.has_queue(partition)
        && (broker.shard.has_credit(partition, bytes)
            || Box::pin(broker.shard.ask_for_credit(partition, bytes)).await)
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
