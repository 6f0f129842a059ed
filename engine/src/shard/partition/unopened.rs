//! The partitions of a shard that could not be opened, and the schedule of their retries.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, HashMap, VecDeque},
    time::Duration,
};

use super::offline::OfflinePartitions;
use crate::{
    error::{Error, Kind},
    limits::{REOPEN_PAUSE_MAX_MS, REOPEN_PAUSE_MIN_MS},
    shard::failure::Failure,
    types::TopicPartition,
};

/// The partitions of one shard that exist and are not open.
pub(in crate::shard) struct Unopened {
    failures: RefCell<HashMap<TopicPartition, Reason>>,
    /// The same partitions, with those of the other shards.
    offline: OfflinePartitions,
    /// Those to be tried again; what was forgotten meanwhile is passed over.
    retry_queue: RefCell<VecDeque<TopicPartition>>,
    /// The attempts to create them, by log directory.
    tries: RefCell<HashMap<TopicPartition, BTreeMap<usize, u32>>>,
    /// A round is due or queued.
    waiting: Cell<bool>,
    pause_ms: Cell<u64>,
}

/// Why a partition is not open.
#[derive(Clone, Copy)]
struct Reason {
    failure: Failure,
    /// It is not tried again in this process.
    is_final: bool,
}

impl Unopened {
    /// Creates an empty set, which publishes its changes to all shards through `offline`.
    pub(in crate::shard) fn new(offline: OfflinePartitions) -> Self {
        Self {
            failures: RefCell::default(),
            offline,
            retry_queue: RefCell::default(),
            tries: RefCell::default(),
            waiting: Cell::new(false),
            pause_ms: Cell::new(REOPEN_PAUSE_MIN_MS),
        }
    }

    /// The partitions that no shard has open.
    pub(in crate::shard) fn offline(&self) -> &OfflinePartitions {
        &self.offline
    }

    /// The error for a request about the partition, if it is offline.
    pub(in crate::shard) fn failure(&self, partition: TopicPartition) -> Option<Failure> {
        self.failures.borrow().get(&partition).map(|reason| reason.failure)
    }

    /// Whether an earlier try to open the partition has failed.
    pub(in crate::shard) fn holds(&self, partition: TopicPartition) -> bool {
        self.failures.borrow().contains_key(&partition)
    }

    /// Whether opening the partition is not to be tried in this process.
    pub(in crate::shard) fn is_given_up(&self, partition: TopicPartition) -> bool {
        self.failures.borrow().get(&partition).is_some_and(|reason| reason.is_final)
    }

    /// The partition is open or deleted.
    pub(in crate::shard) fn forget(&self, partition: TopicPartition) {
        if self.failures.borrow_mut().remove(&partition).is_some() {
            self.offline.remove(partition);
        }
        self.tries.borrow_mut().remove(&partition);
    }

    /// Counts an attempt to create the partition in the log directory `at`.
    pub(in crate::shard) fn note_try(&self, at: usize, partition: TopicPartition) {
        let mut tries = self.tries.borrow_mut();
        let count = tries.entry(partition).or_default().entry(at).or_default();
        *count = count.saturating_add(1);
    }

    /// The number of those attempts since the partition was last open.
    pub(in crate::shard) fn tries_in(&self, at: usize, partition: TopicPartition) -> u32 {
        let tries = self.tries.borrow();
        tries.get(&partition).and_then(|tries| tries.get(&at)).copied().unwrap_or(0)
    }

    /// Returns whether it was noted before.
    pub(in crate::shard) fn note(&self, partition: TopicPartition, error: &Error) -> bool {
        let failure = match error.kind() {
            Kind::Full => Failure::Full,
            Kind::Corrupt => Failure::Corrupt,
            _ => Failure::Storage,
        };
        let reason = Reason { failure, is_final: error.is_final() };
        let known = self.failures.borrow_mut().insert(partition, reason);
        if known.is_none() {
            self.offline.insert(partition);
            self.retry_queue.borrow_mut().push_back(partition);
        }
        known.is_some()
    }

    /// Why the shard does not serve a partition that it was asked for as the owner.
    pub(in crate::shard) fn absence(&self, partition: TopicPartition) -> Failure {
        self.failure(partition).unwrap_or(Failure::NotOwner)
    }

    /// The next one to try; one whose last error was final is passed over.
    pub(in crate::shard) fn next(&self) -> Option<TopicPartition> {
        let mut retry_queue = self.retry_queue.borrow_mut();
        while let Some(partition) = retry_queue.pop_front() {
            if self.holds(partition) && !self.is_given_up(partition) {
                return Some(partition);
            }
        }
        None
    }

    /// Resets the backoff if this round has completed anything, and otherwise doubles it.
    pub(in crate::shard) fn adjust_backoff(&self, done: usize) {
        let longer_ms = (self.pause_ms.get() * 2).min(REOPEN_PAUSE_MAX_MS);
        self.pause_ms.set(if done > 0 { REOPEN_PAUSE_MIN_MS } else { longer_ms });
    }

    /// The number of this shard's partitions that are offline.
    pub(in crate::shard) fn count(&self) -> usize {
        self.failures.borrow().len()
    }

    /// Whether a partition waits for a retry.
    pub(in crate::shard) fn has_retries(&self) -> bool {
        !self.retry_queue.borrow().is_empty()
    }

    /// Returns the pause before the next round of retries, unless one is scheduled already.
    pub(in crate::shard) fn schedule_round(&self) -> Option<Duration> {
        (!self.waiting.replace(true)).then(|| Duration::from_millis(self.pause_ms.get()))
    }

    pub(in crate::shard) fn begin_round(&self) {
        self.waiting.set(false);
    }

    /// Queues the partitions that have failed again for the next round.
    pub(in crate::shard) fn retry_later(&self, failed: Vec<TopicPartition>) {
        self.retry_queue.borrow_mut().extend(failed);
    }
}
