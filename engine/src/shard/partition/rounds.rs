//! Which partitions the periodic rounds of a shard must visit, so that idle ones cost nothing.
//!
//! A round visits the partitions that have changed since its last visit, and those for which that
//! visit has set a time. It also visits a few others in turn, to notice what no event announces,
//! such as a file that another program has removed.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
};

use super::{Partition, table::Table};
use crate::{
    config::ExpiryFloor,
    io::Env,
    limits::{IDLE_PARTITIONS_PER_ROUND, LOGS_SAMPLED_AT_A_TIME},
    shard::{sync::signal::Signal, values::log_sample::LogSample},
    types::TopicPartition,
};

/// A periodic job on the partitions.
#[derive(Clone, Copy)]
pub(in crate::shard) enum Round {
    Retention,
    Compaction,
    Metrics,
}

const ROUNDS: usize = 3;

/// A time that makes the next round visit a partition.
pub(in crate::shard) const AT_ONCE: i64 = i64::MIN;

/// Each open partition has a slot, which is its index in both lists.
#[derive(Default)]
pub(in crate::shard) struct Rounds {
    /// The wall time from which each round must visit the partition.
    due_ms: RefCell<Vec<[i64; ROUNDS]>>,
    samples: RefCell<Vec<LogSample>>,
    next_idle_slot: [Cell<usize>; ROUNDS],
    /// The expiry floor and the number of failed log directories, which affect every partition.
    conditions: Cell<(ExpiryFloor, usize)>,
    /// The logs of coordinators that are due for an early roll.
    outgrown: RefCell<BTreeSet<TopicPartition>>,
    has_outgrown: Signal,
}

impl Rounds {
    pub(super) fn add<E: Env>(&self, partition: &Partition<E>) {
        let before = partition.slot.replace(Some(self.due_ms.borrow().len()));
        assert!(before.is_none(), "a partition has one slot");
        self.due_ms.borrow_mut().push([AT_ONCE; ROUNDS]);
        self.samples.borrow_mut().push(partition.sample());
        partition.note_growth();
    }

    /// Frees the partition's slot, which the last partition then takes.
    pub(super) fn remove<E: Env>(&self, partition: &Partition<E>) {
        let slot = partition.slot.take().expect("an open partition has a slot");
        let mut samples = self.samples.borrow_mut();
        assert_eq!(samples.swap_remove(slot).partition, partition.id, "the slot was its own");
        self.due_ms.borrow_mut().swap_remove(slot);
        if let Some(moved) = samples.get(slot).and_then(|it| partition.table.find(it.partition)) {
            moved.slot.set(Some(slot));
        }
    }

    /// Has each round visit every partition.
    pub(in crate::shard) fn mark_all(&self) {
        self.due_ms.borrow_mut().fill([AT_ONCE; ROUNDS]);
    }

    /// Waits until logs of coordinators are due for an early roll, and takes them.
    pub(in crate::shard) async fn next_outgrown(&self) -> BTreeSet<TopicPartition> {
        self.has_outgrown.wait().await;
        self.has_outgrown.rearm();
        self.outgrown.take()
    }

    fn take_due(&self, round: Round, now_ms: i64) -> Vec<TopicPartition> {
        let (mut due_ms, samples) = (self.due_ms.borrow_mut(), self.samples.borrow());
        let (count, next_idle) = (due_ms.len(), &self.next_idle_slot[round as usize]);
        assert_eq!(count, samples.len(), "both lists have every slot");
        for _ in 0..count.min(IDLE_PARTITIONS_PER_ROUND) {
            next_idle.update(|slot| (slot + 1) % count);
            due_ms[next_idle.get()][round as usize] = AT_ONCE;
        }
        let mut due = Vec::new();
        for (times, sample) in due_ms.iter_mut().zip(&*samples) {
            if times[round as usize] <= now_ms {
                times[round as usize] = i64::MAX;
                due.push(sample.partition);
            }
        }
        due
    }
}

impl<E: Env> Table<E> {
    /// The partitions that `round` must visit now. Each rests afterwards, until it changes or the
    /// caller uses [`Partition::visit_from`].
    pub(in crate::shard) fn begin_round(&self, round: Round) -> Vec<TopicPartition> {
        let (context, rounds) = (self.context(), self.rounds());
        let failed = context.directories().iter().filter(|it| it.has_failed()).count();
        let conditions = (context.expiry_floor(), failed);
        if rounds.conditions.replace(conditions) != conditions {
            rounds.mark_all();
        }
        // The time by which logs expire is never ahead of this clock.
        rounds.take_due(round, context.env().wall_ms())
    }

    /// Samples the open logs, in no order. Other tasks run in between.
    pub(in crate::shard) async fn sample_logs(&self) -> Vec<LogSample> {
        for ids in self.begin_round(Round::Metrics).chunks(LOGS_SAMPLED_AT_A_TIME) {
            for partition in ids.iter().filter_map(|id| self.find(*id)) {
                let slot = partition.slot.get().expect("an open partition has a slot");
                let sample = partition.sample();
                self.rounds().samples.borrow_mut()[slot] = sample;
                // A log that was out of space recovers without an event.
                if sample.has_failed || sample.is_damaged {
                    partition.visit_from(Round::Metrics, AT_ONCE);
                }
            }
            self.context().env().yield_now().await;
        }
        self.rounds().samples.borrow().clone()
    }
}

impl<E: Env> Partition<E> {
    /// Has each round visit this partition, because its log or its settings have changed.
    pub(in crate::shard) fn mark_changed(&self) {
        if let Some(slot) = self.slot.get() {
            self.table.rounds().due_ms.borrow_mut()[slot] = [AT_ONCE; ROUNDS];
        }
    }

    /// Tells the cleaner if this is a coordinator's log that is due for an early roll.
    pub(in crate::shard) fn note_growth(&self) {
        if self.is_of_coordinator && self.log().is_due_for_early_roll() {
            let rounds = self.table.rounds();
            rounds.outgrown.borrow_mut().insert(self.id);
            rounds.has_outgrown.fire();
        }
    }

    /// Has `round` visit this partition from the wall time `due_ms` at the latest.
    pub(in crate::shard) fn visit_from(&self, round: Round, due_ms: i64) {
        if let Some(slot) = self.slot.get() {
            let planned = &mut self.table.rounds().due_ms.borrow_mut()[slot][round as usize];
            *planned = due_ms.min(*planned);
        }
    }

    fn sample(&self) -> LogSample {
        let (log, offsets) = (self.log(), self.log().offsets());
        LogSample {
            partition: self.id,
            size_bytes: log.size_bytes(),
            start: offsets.log_start(),
            end: offsets.log_end(),
            open_transactions: log.open_transactions(),
            stable_lag: offsets.high_watermark().distance_from(offsets.last_stable_offset()),
            last_stable_offset: offsets.last_stable_offset(),
            has_failed: log.failure().is_some() || log.is_corrupt(),
            is_damaged: log.is_corrupt()
                || log.has_unreadable_batch()
                || log.missing_start().is_some(),
            has_stopped_compaction: log.has_stopped_compaction(),
        }
    }
}
