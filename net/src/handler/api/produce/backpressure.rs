//! Makes a Produce request wait while too many batches wait for a slow disk. Its connection reads
//! nothing meanwhile, which slows the producer down.

use millrace_engine::{io::Clock, types::TopicPartition};

use super::FrameMemory;
use crate::{handler::shared::Broker, limits::BACKPRESSURE_POLL};

/// Whether the owner of `partition` can take a batch of `bytes` by the request's deadline. `None`
/// if the request must leave the receive buffers before it may wait.
pub(super) async fn wait(
    broker: &Broker,
    partition: TopicPartition,
    bytes: usize,
    memory: FrameMemory,
    deadline_ns: u64,
) -> Option<bool> {
    let shard = &broker.shard;
    while !shard.ask_for_credit(partition, bytes).await {
        let may_wait = shard.env().monotonic_ns() < deadline_ns && !shard.is_stopping();
        match memory {
            FrameMemory::Shared => return None,
            FrameMemory::Own if may_wait => shard.env().sleep(BACKPRESSURE_POLL).await,
            FrameMemory::Own | FrameMemory::Crowded => return Some(false),
        }
    }
    Some(true)
}
