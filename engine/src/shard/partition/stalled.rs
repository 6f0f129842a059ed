//! Backpressure: the memory budget for batches that wait because their logs cannot take them yet.
//!
//! A batch counts until it is appended or refused, even if its connection has closed. Invariant:
//! batches beyond the budget are refused, so a slow disk delays producers but does not exhaust the
//! broker's memory.

use std::{
    cell::{Cell, RefCell, RefMut},
    collections::BTreeSet,
    rc::Rc,
};

use crate::{
    io::buf::{Chain, TailBuf},
    limits::{DIRECT_ALIGNMENT_BYTES, STALLED_COPY_BYTES_MAX},
    shard::sync::signal::Signal,
    types::{ShardId, TopicPartition},
};

/// The stalled batches of one shard: their memory, and the partitions that must retry.
pub(in crate::shard) struct Stalls {
    memory: StalledMemory,
    /// They are sorted, so that a simulation is repeatable.
    partitions: RefCell<BTreeSet<TopicPartition>>,
    added: Signal,
    /// What this shard may send to each shard.
    credits: RefCell<Vec<Credit>>,
}

/// The bytes of batches that one shard has sent to another, and the sum at which it must ask.
#[derive(Clone, Copy)]
pub(in crate::shard) struct Credit {
    pub(in crate::shard) sent: u64,
    pub(in crate::shard) limit: u64,
}

/// How many more bytes of batches a shard can take.
pub(in crate::shard) struct Room {
    /// For the partition that was asked about.
    pub(in crate::shard) asked: u64,
    /// For any partition. Other shards get the same, so it is only a part of the free memory.
    pub(in crate::shard) unasked: u64,
    /// Whether no batch waits, so that one of any size fits.
    pub(in crate::shard) is_empty: bool,
}

impl Stalls {
    pub(super) fn new(bound_bytes: usize) -> Self {
        let (partitions, added, credits) = Default::default();
        Self { memory: StalledMemory::new(bound_bytes), partitions, added, credits }
    }

    /// Partitions that are stalled already get half of the budget, so that they hold up no others.
    pub(in crate::shard) fn room(&self, partition: TopicPartition) -> Room {
        let (bound, held) = (self.memory.bound_bytes as u64, self.memory.sum_bytes.get() as u64);
        let is_stalled = self.partitions.borrow().contains(&partition);
        let asked = if is_stalled { bound / 2 } else { bound / 4 * 3 }.saturating_sub(held);
        Room { asked, unasked: (bound / 2).saturating_sub(held) / 2, is_empty: held == 0 }
    }

    pub(in crate::shard) fn credit(&self, owner: ShardId) -> RefMut<'_, Credit> {
        let (mut credits, at) = (self.credits.borrow_mut(), usize::from(owner.0));
        if credits.len() <= at {
            credits.resize(at + 1, Credit { sent: 0, limit: self.memory.bound_bytes as u64 / 4 });
        }
        RefMut::map(credits, |credits| &mut credits[at])
    }

    pub(in crate::shard) fn memory(&self) -> &StalledMemory {
        &self.memory
    }

    /// Schedules a retry of the stalled batches of `partition`.
    pub(super) fn retry_later(&self, partition: TopicPartition) {
        self.partitions.borrow_mut().insert(partition);
        self.added.fire();
    }

    /// Completes when a retry has been scheduled since the last call.
    pub(in crate::shard) async fn wait(&self) {
        self.added.wait().await;
        self.added.rearm();
    }

    /// Takes the partitions that must retry.
    pub(in crate::shard) fn take(&self) -> BTreeSet<TopicPartition> {
        self.partitions.take()
    }
}

/// What those batches hold together.
pub(in crate::shard) struct StalledMemory {
    sum_bytes: Rc<Cell<usize>>,
    bound_bytes: usize,
}

/// The part of one batch, until it is dropped.
pub(in crate::shard) struct Reserved {
    sum_bytes: Rc<Cell<usize>>,
    bytes: usize,
}

impl StalledMemory {
    /// Batches of up to `bound_bytes` together, or one alone of any size.
    pub(in crate::shard) fn new(bound_bytes: usize) -> Self {
        Self { sum_bytes: Rc::default(), bound_bytes }
    }

    /// Reserves the memory that `payload` keeps from other uses, and a little for what goes with
    /// it; `None` where others hold too much. A batch alone may be of any size: it was accepted.
    pub(in crate::shard) fn reserve(&self, payload: &Chain) -> Option<Reserved> {
        let bytes = payload.pinned_bytes() + BESIDE_BYTES;
        let held = self.sum_bytes.get();
        (held == 0 || held + bytes <= self.bound_bytes).then(|| {
            self.sum_bytes.set(held + bytes);
            Reserved { sum_bytes: self.sum_bytes.clone(), bytes }
        })
    }

    /// Bytes held now.
    #[cfg(test)]
    pub(in crate::shard) fn bytes(&self) -> usize {
        self.sum_bytes.get()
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

    fn payload(bytes: usize) -> Chain {
        Chain::from(Slice::copy_of(&vec![7; bytes]))
    }

    #[test]
    fn one_batch_always_fits_and_many_only_within_the_bound() {
        let memory = StalledMemory::new(100_000);
        drop(memory.reserve(&payload(1_000_000)).expect("it is alone"));
        let first = memory.reserve(&payload(40_000)).expect("within the bound");
        let second = memory.reserve(&payload(40_000)).expect("within the bound");
        assert!(memory.reserve(&payload(40_000)).is_none());
        drop(first);
        drop(memory.reserve(&payload(40_000)).expect("there is room again"));
        drop(second);
        assert_eq!(memory.bytes(), 0);
    }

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
