//! Backpressure: the memory budget for batches that wait because their logs cannot take them yet.
//!
//! A batch counts until it is appended or refused, even if its connection has closed. Producers
//! wait for credit before they send a batch, so the partition refuses none for lack of memory.

use std::{
    cell::{Cell, RefCell, RefMut},
    collections::BTreeMap,
    rc::Rc,
};

use crate::{
    io::buf::{Chain, TailBuf},
    limits::{DIRECT_ALIGNMENT_BYTES, QUIET_LOG_UNWRITTEN_BYTES, STALLED_COPY_BYTES_MAX},
    shard::sync::signal::Signal,
    types::{ShardId, TopicPartition},
};

/// The stalled batches of one shard: their memory, and the partitions that must retry.
pub(in crate::shard) struct Stalls {
    memory: StalledMemory,
    bound_bytes: u64,
    /// The shards that send batches to this one, including itself.
    senders: u64,
    /// Each with the number of its oldest batch.
    partitions: RefCell<BTreeMap<TopicPartition, u64>>,
    added: Signal,
    /// What this shard may send to each shard.
    credits: RefCell<Vec<Credit>>,
    /// How often the offsets of a log have moved, by log directory.
    advances: Vec<Cell<u64>>,
}

/// The bytes of batches that one shard has sent to another, and the sum at which it must ask.
#[derive(Clone, Copy)]
pub(in crate::shard) struct Credit {
    pub(in crate::shard) sent: u64,
    pub(in crate::shard) limit: u64,
}

/// How many more bytes of batches one sender may send to a shard.
pub(in crate::shard) struct Room {
    /// For the partition that was asked about. The last batch may exceed it.
    pub(in crate::shard) asked: u64,
    /// For any partition.
    pub(in crate::shard) unasked: u64,
}

impl Stalls {
    pub(super) fn new(bound_bytes: usize, shards: usize, directories: usize) -> Self {
        let advances = vec![Cell::new(0); directories];
        let memory = StalledMemory::new(directories);
        let (partitions, added, credits) = Default::default();
        let (bound_bytes, senders) = (bound_bytes as u64, shards as u64);
        Self { memory, bound_bytes, senders, partitions, added, credits, advances }
    }

    pub(super) fn note_advance(&self, directory: usize) {
        self.advances[directory].update(|count| count + 1);
    }

    /// A number that changes for as long as the logs in this directory make progress.
    pub(in crate::shard) fn progress(&self, directory: usize) -> u64 {
        self.advances[directory].get()
    }

    /// The number of partitions that must retry.
    pub(in crate::shard) fn count(&self) -> usize {
        self.partitions.borrow().len()
    }

    /// Partitions that are stalled already get half of the budget, so that they hold up no others.
    /// The last quarter is for the small batches of quiet producers. Each `directory` can also
    /// use an eighth, whatever waits for a hung disk beside it.
    pub(in crate::shard) fn room(
        &self,
        partition: TopicPartition,
        directory: Option<usize>,
        batch_bytes: u64,
    ) -> Room {
        let (bound, held) = (self.bound_bytes, self.memory.bytes() as u64);
        let is_stalled = self.partitions.borrow().contains_key(&partition);
        let asked = match is_stalled {
            true => bound / 2,
            false if batch_bytes > QUIET_LOG_UNWRITTEN_BYTES => bound / 4 * 3,
            false => bound,
        };
        let own = directory.map_or(0, |it| self.memory.sums[it].get() as u64);
        let asked = asked.saturating_sub(held).max((bound / 8).saturating_sub(own));
        Room { asked: asked / self.senders, unasked: self.unasked(held) }
    }

    fn unasked(&self, held_bytes: u64) -> u64 {
        (self.bound_bytes / 2).saturating_sub(held_bytes) / 2 / self.senders
    }

    pub(in crate::shard) fn credit(&self, owner: ShardId) -> RefMut<'_, Credit> {
        let (mut credits, at) = (self.credits.borrow_mut(), usize::from(owner.0));
        if credits.len() <= at {
            credits.resize(at + 1, Credit { sent: 0, limit: self.unasked(0) });
        }
        RefMut::map(credits, |credits| &mut credits[at])
    }

    pub(in crate::shard) fn memory(&self) -> &StalledMemory {
        &self.memory
    }

    /// Schedules a retry of the stalled batches of `partition`.
    pub(super) fn retry_later(&self, partition: TopicPartition, oldest: &Reserved) {
        self.partitions.borrow_mut().insert(partition, oldest.number);
        self.added.fire();
    }

    /// Whether other partitions may wait for the memory that `partition` frees.
    pub(super) fn has_others(&self, partition: TopicPartition) -> bool {
        self.partitions.borrow().keys().any(|other| *other != partition)
    }

    /// Completes when a retry has been scheduled since the last call.
    pub(in crate::shard) async fn wait(&self) {
        self.added.wait().await;
        self.added.rearm();
    }

    /// The partitions that must retry, starting with the one that has waited longest.
    pub(in crate::shard) fn oldest_first(&self) -> impl Iterator<Item = TopicPartition> + use<> {
        let partitions = self.partitions.borrow();
        let by_age: BTreeMap<_, _> = partitions.iter().map(|(id, oldest)| (*oldest, *id)).collect();
        by_age.into_values()
    }

    /// Takes a partition off the list before its retry.
    pub(in crate::shard) fn remove(&self, partition: TopicPartition) {
        self.partitions.borrow_mut().remove(&partition);
    }
}

/// What those batches hold together.
pub(in crate::shard) struct StalledMemory {
    /// The bytes of each log directory.
    sums: Vec<Rc<Cell<usize>>>,
    last_number: Cell<u64>,
}

/// The part of one batch, until it is dropped.
pub(in crate::shard) struct Reserved {
    sum_bytes: Rc<Cell<usize>>,
    bytes: usize,
    /// Batches are numbered in the order in which they begin to wait.
    number: u64,
}

impl StalledMemory {
    fn new(directories: usize) -> Self {
        Self { sums: (0..directories).map(|_| Rc::default()).collect(), last_number: Cell::new(0) }
    }

    /// Counts the memory that `payload` keeps from other uses, and a little for what goes with it.
    pub(in crate::shard) fn reserve(&self, directory: usize, payload: &Chain) -> Reserved {
        let bytes = payload.pinned_bytes() + BESIDE_BYTES;
        let sum_bytes = self.sums[directory].clone();
        sum_bytes.update(|sum| sum + bytes);
        self.last_number.update(|last| last + 1);
        Reserved { sum_bytes, bytes, number: self.last_number.get() }
    }

    /// Bytes held now.
    pub(in crate::shard) fn bytes(&self) -> usize {
        self.sums.iter().map(|sum| sum.get()).sum()
    }
}

/// Memory of a batch that waits beside its payload, in bytes: header, reply and place in a queue.
const BESIDE_BYTES: usize = 256;

impl Drop for Reserved {
    fn drop(&mut self) {
        let held = self.sum_bytes.get();
        assert!(held >= self.bytes, "what was reserved is in the sum");
        self.sum_bytes.set(held - self.bytes);
    }
}

/// The same bytes in memory of their own if they are few in much: a small batch would keep a whole
/// receive buffer, or a piece of a long frame, from all others for as long as it waits.
pub(in crate::shard) fn compact(payload: Chain) -> Chain {
    let length = payload.len();
    let is_dense = payload.pinned_bytes() <= 2 * length + DIRECT_ALIGNMENT_BYTES;
    if is_dense || length > STALLED_COPY_BYTES_MAX {
        return payload;
    }
    let mut own = TailBuf::unpooled(length);
    own.append_all(&payload);
    Chain::from(own.freeze())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::io::buf::Slice;

    /// Batches of a hundred bytes could each keep a block of 64 KiB, counted as a hundred bytes.
    #[test]
    fn few_bytes_of_much_memory_leave_it_and_many_stay() {
        let large = Slice::copy_of(&[7; 65_536]);
        let small = compact(Chain::from(large.sub(60_000..60_100)));
        assert_eq!((small.to_vec(), small.pinned_bytes()), (vec![7; 100], DIRECT_ALIGNMENT_BYTES));
        let dense = compact(Chain::from(large.sub(0..40_000)));
        assert_eq!(dense.slices()[0].as_ptr(), large.as_ptr());
        let again = compact(small.clone());
        assert_eq!(again.slices()[0].as_ptr(), small.slices()[0].as_ptr(), "copied once");
    }
}
