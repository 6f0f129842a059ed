//! Flow control for produced batches, so that their owner need not refuse any for lack of memory.
//!
//! A shard sends a limited number of bytes to an owner, and then asks how much more could wait
//! there. The request follows the batches in the owner's queue, so the response accounts for them.
//! Only a connection that waits for a full queue can hold batches that are counted and not sent, up
//! to one [group](super::produce_group).

use crate::{
    io::Env,
    limits::DIRECT_ALIGNMENT_BYTES,
    shard::{Shard, partition::stalled::Room, requests::Request},
    types::TopicPartition,
};

struct RoomFor(TopicPartition, u64);

impl<E: Env> Request<E> for RoomFor {
    type Response = Room;

    fn serve(self, shard: Shard<E>) -> impl Future<Output = Room> + 'static {
        let directory = shard.find(self.0).map(|partition| partition.directory());
        std::future::ready(shard.inner.partitions.stalls().room(self.0, directory, self.1))
    }
}

struct DiskProgress(TopicPartition);

impl<E: Env> Request<E> for DiskProgress {
    type Response = Option<u64>;

    fn serve(self, shard: Shard<E>) -> impl Future<Output = Option<u64>> + 'static {
        let directory = shard.find(self.0).map(|partition| partition.directory());
        std::future::ready(directory.map(|it| shard.inner.partitions.stalls().progress(it)))
    }
}

/// A batch that waits takes whole blocks.
fn cost(bytes: usize) -> u64 {
    (bytes + DIRECT_ALIGNMENT_BYTES) as u64
}

impl<E: Env> Shard<E> {
    /// Whether a batch of `bytes` may be produced without [`Shard::ask_for_credit`]. If so, it is
    /// counted.
    #[must_use]
    pub fn has_credit(&self, partition: TopicPartition, bytes: usize) -> bool {
        let mut credit = self.inner.partitions.stalls().credit(self.owner(partition));
        let fits = credit.sent + cost(bytes) <= credit.limit;
        credit.sent += if fits { cost(bytes) } else { 0 };
        fits
    }

    /// A number that changes for as long as the disk of `partition` makes progress. `None` if the
    /// partition is not open.
    pub async fn disk_progress(&self, partition: TopicPartition) -> Option<u64> {
        self.ask(self.owner(partition), DiskProgress(partition)).await.flatten()
    }

    /// Whether the owner of `partition` can take a batch of `bytes` now. If so, it is counted.
    pub async fn ask_for_credit(&self, partition: TopicPartition, bytes: usize) -> bool {
        let (stalls, owner) = (self.inner.partitions.stalls(), self.owner(partition));
        let counted = stalls.credit(owner).sent;
        // A shard that has ended refuses the batch itself.
        let Some(room) = self.ask(owner, RoomFor(partition, bytes as u64)).await else {
            return true;
        };
        let mut credit = stalls.credit(owner);
        credit.limit = counted + room.unasked;
        // The size does not matter, or small batches would starve large ones.
        let fits = credit.sent < counted + room.asked;
        credit.sent += if fits { cost(bytes) } else { 0 };
        fits
    }
}
