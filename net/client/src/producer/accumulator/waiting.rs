//! The index of the queues that have batches, which keeps idle partitions out of every loop.

use super::Accumulator;

impl<O> Accumulator<O> {
    pub(crate) fn set_leader(&mut self, slot: usize, leader: Option<i32>) {
        let previous = std::mem::replace(&mut self.queues[slot].leader, leader);
        self.waiting.remove(&(previous, slot));
        self.update_waiting(slot);
    }

    pub(crate) fn set_leader_epoch(&mut self, slot: usize, epoch: i32) {
        self.queues[slot].leader_epoch = epoch;
    }

    /// The slots with batches for `leader`, in a circle that starts at the slot `first`.
    pub(crate) fn waiting_for(&self, leader: i32, first: usize) -> impl Iterator<Item = usize> {
        let between = |from, to| self.waiting.range((Some(leader), from)..(Some(leader), to));
        between(first, usize::MAX).chain(between(0, first)).map(|(_, slot)| *slot)
    }

    pub(super) fn waiting_slots(&self) -> impl Iterator<Item = usize> {
        self.waiting.iter().map(|(_, slot)| *slot)
    }

    /// Must follow each change of a queue's length.
    pub(super) fn update_waiting(&mut self, slot: usize) {
        let entry = (self.queues[slot].leader, slot);
        if self.has_waiting(slot) {
            self.waiting.insert(entry);
        } else {
            self.waiting.remove(&entry);
        }
    }
}
