//! Retries partitions that could not be opened, for example because of a full disk, a missing
//! permission, the file descriptor limit or a corrupt `partition.metadata`.
//!
//! Requests for such a partition get a storage error instead of an unknown partition. Retries run
//! with exponential backoff, between images, until the partition opens or is deleted. A device
//! error is never retried ([`Error::is_final`]): data that a failed fsync lost may look durable the
//! next time.

use std::{
    cell::{Cell, RefCell},
    collections::{BTreeMap, HashMap, VecDeque},
    time::Duration,
};

use crate::{
    error::{Error, Kind, Result},
    io::{Env, race},
    limits::{REOPEN_PAUSE_MAX_MS, REOPEN_PAUSE_MIN_MS, REOPEN_ROUND},
    meta::Topic,
    shard::{
        OfflinePartitions, Shard, failure::Failure, lifecycle::images::Work, replication::FaultKind,
    },
    types::TopicPartition,
};

/// The partitions of one shard that exist and are not open.
pub(in crate::shard) struct Unopened {
    failures: RefCell<HashMap<TopicPartition, Reason>>,
    /// The same partitions, with those of the other shards.
    offline: OfflinePartitions,
    /// Those to be tried again; what was forgotten meanwhile is passed over.
    retry_queue: RefCell<VecDeque<TopicPartition>>,
    /// In which log directories they were begun.
    tries: RefCell<HashMap<TopicPartition, Tries>>,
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

/// How often a partition was begun that is not open, by log directory.
#[derive(Default)]
struct Tries {
    by_directory: BTreeMap<usize, u32>,
    /// The log directory of the last one.
    last: usize,
}

impl Unopened {
    /// None so far; what comes is told to all shards by way of `offline`.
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

    /// What a request about the partition is answered, if it is one of these.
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

    /// The partition is being begun in the log directory `at`.
    pub(in crate::shard) fn note_try(&self, at: usize, partition: TopicPartition) {
        let mut tries = self.tries.borrow_mut();
        let tries = tries.entry(partition).or_default();
        let count = tries.by_directory.entry(at).or_default();
        *count = count.saturating_add(1);
        tries.last = at;
    }

    /// How often that was done since the partition was open last.
    pub(in crate::shard) fn tries_in(&self, at: usize, partition: TopicPartition) -> u32 {
        let tries = self.tries.borrow();
        tries.get(&partition).and_then(|tries| tries.by_directory.get(&at)).copied().unwrap_or(0)
    }

    /// Adds to `counts`, by log directory, the partitions that were last begun there.
    pub(in crate::shard) fn count_by_directory(&self, counts: &mut [usize]) {
        for tries in self.tries.borrow().values() {
            counts[tries.last] += 1;
        }
    }

    /// Returns whether it was noted before.
    fn note(&self, partition: TopicPartition, error: &Error) -> bool {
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

    /// The next one to try; one whose last error was final is passed over.
    fn next(&self) -> Option<TopicPartition> {
        let mut retry_queue = self.retry_queue.borrow_mut();
        while let Some(partition) = retry_queue.pop_front() {
            if self.holds(partition) && !self.is_given_up(partition) {
                return Some(partition);
            }
        }
        None
    }

    /// Sets the pause before the next round by what this one brought.
    fn adjust_backoff(&self, done: usize) {
        let longer_ms = (self.pause_ms.get() * 2).min(REOPEN_PAUSE_MAX_MS);
        self.pause_ms.set(if done > 0 { REOPEN_PAUSE_MIN_MS } else { longer_ms });
    }
}

impl<E: Env> Shard<E> {
    /// Opens a partition, or notes that it could not be opened.
    pub(in crate::shard) async fn open_or_note(
        &self,
        topic: &Topic,
        partition: TopicPartition,
    ) -> Result<()> {
        let directory = self.locate(topic, partition).await;
        self.open_in_or_note(topic, partition, directory).await
    }

    /// The same for one that has been looked for: `directory` is its log directory, or why it has
    /// none.
    pub(in crate::shard) async fn open_in_or_note(
        &self,
        topic: &Topic,
        partition: TopicPartition,
        directory: Result<usize>,
    ) -> Result<()> {
        let opened = match directory {
            Ok(at) => self.open(topic, partition, at).await,
            Err(error) => Err(error),
        };
        match &opened {
            Ok(()) => self.inner.unopened.forget(partition),
            Err(error) => {
                self.raise_fault(partition, FaultKind::Offline);
                let noted_before = self.inner.unopened.note(partition, error);
                if error.kind() == Kind::Corrupt && !noted_before {
                    let name = format!("{}-{}", topic.name, partition.partition.0);
                    crate::notice!(error: "millrace: partition {name} is offline: {error}");
                    let mut recovered = self.inner.recovered.get();
                    recovered.damaged_partitions += 1;
                    self.inner.recovered.set(recovered);
                }
            }
        }
        opened
    }

    /// Tells the operator, once for all partitions of an image.
    pub(in crate::shard) fn report_unopened(&self, error: &Error) {
        let count = self.inner.unopened.failures.borrow().len();
        let next =
            if error.is_final() { "fix the cause and restart the broker" } else { "retrying" };
        crate::notice!(error: "millrace: cannot open a partition: {error}; {count} partition(s) of \
                               this shard are offline; {next}");
    }

    /// Has the partitions that could not be opened, or deleted, tried again after a pause.
    pub(in crate::shard) fn reopen_later(&self) {
        let unopened = &self.inner.unopened;
        let idle = unopened.retry_queue.borrow().is_empty() && self.has_nothing_to_delete();
        if idle || unopened.waiting.replace(true) {
            return;
        }
        let (shard, pause) = (self.clone(), Duration::from_millis(unopened.pause_ms.get()));
        self.inner.env.spawn_background(async move {
            if race(shard.stopped(), shard.inner.env.sleep(pause)).await.is_none() {
                shard.queue_work(Work::Reopen);
            }
        });
    }

    /// One round: tries each partition once, as many as a round may, behind what is to be deleted.
    pub(in crate::shard) async fn reopen(&self) {
        let unopened = &self.inner.unopened;
        unopened.waiting.set(false);
        let given_up = self.give_up_again().await + self.clear_again().await;
        let image = self.image();
        let (mut opened, mut failed) = (0, Vec::new());
        for _ in 0..REOPEN_ROUND {
            let Some(partition) = unopened.next() else { break };
            let Some(topic) = image.topic_by_id(partition.topic) else { continue };
            self.set_unopened_aside(partition).await;
            match self.open_or_note(topic, partition).await {
                Ok(()) => opened += 1,
                Err(error) if error.is_final() => self.report_unopened(&error),
                Err(_) => failed.push(partition),
            }
        }
        unopened.retry_queue.borrow_mut().extend(failed);
        unopened.adjust_backoff(opened + given_up);
        if opened > 0 && unopened.failures.borrow().is_empty() {
            crate::notice!(
                info: "millrace: all offline partitions of this shard are online again"
            );
        }
    }
}
