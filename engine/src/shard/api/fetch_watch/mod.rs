//! The fetches of one consumer. Its watches stay at the owning shards between them, so a fetch
//! visits only the partitions that have changed, that still have records, or that it reads in
//! another way than before.
//!
//! As in Kafka, a fetch ends when `min_bytes` are readable, a partition has an error, or
//! `max_wait_ms` has passed. It also ends if waiting could add nothing. It never polls.

mod positions;
mod registration;
mod sizing;

use std::{rc::Rc, time::Duration};

use smallvec::SmallVec;

use self::{
    positions::{Position, Positions},
    registration::Registration,
    sizing::Sizing,
};
use super::reads::{FetchPartition, FetchRules, Fetched, FetchedAll, Room, Visit};
use crate::{
    io::{Env, race},
    limits::{OWNER_BYTES_PER_WATCH, SPARE_WATCH_SLOTS, SPARSE_FETCHES_MAX},
    shard::{
        Shard,
        messaging::wake_up::Intent,
        sync::{response_budget::ResponseBudget, signal::Signal},
    },
    types::TopicId,
};

type Visits = SmallVec<[Visit; 1]>;

/// One consumer's interest in partitions. Dropping it removes its watches from all shards.
pub struct FetchWatch<E: Env> {
    shard: Shard<E>,
    positions: Positions,
    registration: Registration,
    sizing: Sizing,
    /// The fetches in a row that have wanted less than half of the slots.
    sparse_fetches: usize,
    wait_end: Rc<Signal>,
}

/// A partition of which the consumer may have to be told.
pub struct Pending<'a> {
    /// The tag from [`FetchWatch::want`].
    pub tag: u32,
    /// Its priority.
    pub turn: u64,
    /// What is asked of it.
    pub wanted: &'a FetchPartition,
    /// Its offsets, if the fetch has not read it because nothing has changed. Otherwise it has the
    /// next of the fetch's results.
    pub remembered: Option<Fetched>,
}

/// Counters of the fetches that read one shard's partitions.
#[derive(Clone, Copy, Debug, Default)]
pub struct FetchStatistics {
    /// How often a Fetch or a ShareFetch has looked at a partition.
    pub visits: u64,
    /// The consumers that now have watches on this shard.
    pub watchers: usize,
}

impl<E: Env> Shard<E> {
    /// Begins the interest of a consumer, which wants no partition yet.
    #[must_use]
    pub fn fetch_watch(&self) -> FetchWatch<E> {
        let registration = Registration::new(self, 0);
        FetchWatch {
            shard: self.clone(),
            positions: Positions::default(),
            registration,
            sizing: Sizing::new(),
            sparse_fetches: 0,
            wait_end: Rc::default(),
        }
    }

    /// What fetches have cost this shard.
    #[must_use]
    pub fn fetch_statistics(&self) -> FetchStatistics {
        let watches = self.inner.partitions.watches();
        FetchStatistics { visits: watches.visits(), watchers: watches.consumers() }
    }

    /// Reads all `wanted` partitions in order of priority, and waits as `rules` say. The response
    /// has one entry per partition. Together they obey `max_bytes`, except for the first batch.
    /// A consumer that fetches again and again should keep a [`FetchWatch`] instead.
    pub async fn fetch(&self, wanted: &[FetchPartition], rules: FetchRules) -> FetchedAll {
        if rules.max_wait_ms <= 0 {
            let visit = |it: &FetchPartition| Visit::new(*it, self.owner(it.partition), 0, 0);
            let visits: Visits = wanted.iter().map(visit).collect();
            let room = Room::new(rules.max_bytes, self.env().monotonic_ns());
            return self.read_all(&visits, room).await;
        }
        let mut watch = self.fetch_watch();
        (0..).zip(wanted).for_each(|(tag, it)| watch.want(tag, tag.into(), *it));
        let mut read = Box::pin(watch.fetch(rules)).await.into_iter();
        watch.pending().filter_map(|it| it.remembered.or_else(|| read.next())).collect()
    }
}

impl<E: Env> FetchWatch<E> {
    /// Makes further fetches return less, or wait, while `budget` is short.
    pub fn set_budget(&mut self, budget: Rc<ResponseBudget>) {
        self.sizing.set_budget(budget);
    }

    /// While `signal` is fired, a fetch acts as if its `max_wait_ms` had passed.
    pub fn end_waits_with(&mut self, signal: Rc<Signal>) {
        self.wait_end = signal;
    }

    /// Whether its last fetch held its memory for long, because it waited for a disk or a bucket.
    #[must_use]
    pub fn has_slow_reads(&self) -> bool {
        self.sizing.has_slow_reads()
    }

    /// Wants no partition any more. What is known about them stays, for a later `want`.
    pub fn clear(&mut self) {
        self.positions.clear();
    }

    /// Asks for a partition under a small number of the caller's, and makes it pending. This
    /// replaces what `tag` stood for. Partitions with a lower `turn` are read first.
    pub fn want(&mut self, tag: u32, turn: u64, wanted: FetchPartition) {
        self.positions.want(tag, turn, wanted, || self.shard.owner(wanted.partition));
    }

    /// Stops asking for the partition with this tag, if there is one.
    pub fn unwant(&mut self, tag: u32) {
        self.positions.unwant(tag);
    }

    /// The wanted topics, each with the number of its wanted partitions.
    pub fn topics(&self) -> impl ExactSizeIterator<Item = (TopicId, usize)> {
        self.positions.topics().iter().map(|(topic, count)| (*topic, *count))
    }

    /// The memory that this holds on all shards, in bytes.
    #[must_use]
    pub fn held_bytes(&self) -> usize {
        let watches = self.positions.slots() + usize::from(self.shard.count());
        size_of::<Self>() + self.positions.held_bytes() + watches * OWNER_BYTES_PER_WATCH
    }

    /// After a fetch, the partitions that were wanted or have changed since the last
    /// [`FetchWatch::settle`], and those that were not at their end then, in order of priority.
    pub fn pending(&self) -> impl ExactSizeIterator<Item = Pending<'_>> {
        self.positions.pending().map(|it| Pending {
            tag: it.tag.expect("a fetch leaves only wanted partitions pending"),
            turn: it.turn,
            wanted: &it.wanted,
            remembered: it.remembered(),
        })
    }

    /// Notes that the consumer has been told of the pending partitions.
    pub fn settle(&mut self) {
        self.positions.retain_pending(|_, it| !it.is_at_end());
    }

    /// Waits as `rules` say, and returns a result for each pending partition that it had to read.
    /// Together they obey `max_bytes`, except for the first batch. It is safe to cancel.
    pub async fn fetch(&mut self, rules: FetchRules) -> FetchedAll {
        self.make_room();
        self.positions.retain_pending(|_, it| {
            it.counted = None;
            true
        });
        let wait_ns = u64::try_from(rules.max_wait_ms).unwrap_or(0) * 1_000_000;
        let deadline_ns = self.shard.env().monotonic_ns() + wait_ns;
        // Any batch is worth a single byte: then reading tells as much as counting.
        let counts = rules.min_bytes > 1;
        loop {
            let is_time_up =
                self.shard.env().monotonic_ns() >= deadline_ns || self.wait_end.is_fired();
            self.begin_round();
            if !counts
                || is_time_up
                || Box::pin(self.is_due(rules.min_bytes.min(rules.max_bytes))).await
            {
                let fetched = self.read(rules.max_bytes).await;
                let bytes: usize = fetched.iter().map(|one| one.records.len()).sum();
                // What was due by its count is not judged again: whole batches may come to less.
                let is_enough = bytes >= rules.min_bytes || (counts && bytes > 0);
                if is_enough || is_time_up || fetched.iter().any(Fetched::is_final) {
                    return fetched;
                }
                if self.sizing.has_lacked_memory() {
                    if self.shard.env().monotonic_ns() >= deadline_ns {
                        return fetched;
                    }
                    continue;
                }
            }
            if self.registration.changes().state().begin_sleep(Intent::Take) {
                let env = self.shard.env();
                let left = Duration::from_nanos(deadline_ns.saturating_sub(env.monotonic_ns()));
                let woken = race(self.registration.woken().wait(), self.wait_end.wait());
                race(woken, env.sleep(left)).await;
            }
        }
    }

    /// Slots are never reused. If they have run out, or most have long been unwanted, the wanted
    /// partitions get new watches.
    fn make_room(&mut self) {
        let (used, ample) =
            (self.positions.slots(), 2 * self.positions.wanted() + SPARE_WATCH_SLOTS);
        self.sparse_fetches = if used > ample { self.sparse_fetches + 1 } else { 0 };
        if used <= self.registration.changes().slots() && self.sparse_fetches < SPARSE_FETCHES_MAX {
            return;
        }
        self.registration.end(&self.shard, self.positions.all());
        self.positions = self.positions.compacted();
        (self.registration, self.sparse_fetches) = (Registration::new(&self.shard, ample), 0);
    }

    fn begin_round(&mut self) {
        self.registration.woken().rearm();
        self.registration.changes().state().begin_round();
        self.registration.changes().take(|slot| self.positions.fired(slot));
        self.positions.sort_pending();
    }

    /// The visits of the pending partitions that are `chosen`. Their owners admit the consumer.
    async fn visits(&mut self, chosen: impl Fn(&mut Position) -> bool) -> Visits {
        let mut visits = Visits::new();
        self.positions.retain_pending(|slot, it| {
            if chosen(it) {
                let watch = self.registration.watch_id(slot);
                visits.push(Visit::new(it.wanted, it.owner, watch, slot));
            }
            true
        });
        for visit in &visits {
            if !self.registration.is_admitted(visit.owner) {
                Box::pin(self.registration.apply_to(&self.shard, visit.owner)).await;
            }
        }
        visits
    }

    async fn read(&mut self, max_bytes: usize) -> FetchedAll {
        let chosen = |it: &mut Position| {
            it.is_read = !it.is_at_end();
            it.is_read
        };
        let mut visits = self.visits(chosen).await;
        let fetched = self.sizing.read(&self.shard, &mut visits, max_bytes).await;
        for (visit, fetched) in visits.iter().zip(&fetched) {
            self.positions.get_mut(visit.slot).learn(fetched);
        }
        fetched
    }

    /// Whether enough is readable, every partition has reached its limit, or something is wrong.
    async fn is_due(&mut self, min_bytes: usize) -> bool {
        let visits = self.visits(|it| !it.is_at_end() && it.counted.is_none()).await;
        let mut is_final = false;
        for (visit, counted) in visits.iter().zip(self.shard.count_all(&visits).await) {
            let position = self.positions.get_mut(visit.slot);
            position.learn(&counted);
            position.counted = Some(u32::try_from(counted.readable_bytes).unwrap_or(u32::MAX));
            is_final |= counted.is_final();
        }
        let counts = self.positions.pending().filter_map(|it| it.counted);
        let is_at_limit = |it: &&Position| it.counted >= Some(it.wanted.read.max_bytes.max(1));
        let is_full =
            self.positions.pending().filter(is_at_limit).count() == self.positions.wanted();
        is_final || is_full || counts.map(u64::from).sum::<u64>() >= min_bytes as u64
    }
}

impl<E: Env> Drop for FetchWatch<E> {
    fn drop(&mut self) {
        self.registration.end(&self.shard, self.positions.all());
    }
}
