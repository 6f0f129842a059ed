//! Which records still wait for their replies, and what became of the others.
//!
//! It knows no client and no clock. Invariant: each record is answered or unanswered exactly once,
//! and takes sixteen bytes and its digests from when it is sent until its timeout, however long the
//! load lasts.

use std::{collections::VecDeque, time::Duration};

use super::observed::{PartitionReplies, Replies, SecondOfReplies, entry};
use crate::{latency::nanoseconds, scenario::Scenario};

/// The bits of a due time which say that the record has its reply, and that a reply was an error.
const ANSWERED: u64 = 1 << 63;
const FAILED: u64 = 1 << 62;

/// The number of one of the load's topics, and a partition of it.
pub(crate) type Destination = (u32, u32);

/// A reply to a record of this process.
#[derive(Clone, Copy)]
pub(super) struct Reply {
    /// That of its record.
    pub(super) index: u64,
    /// The place of its topic among the reply topics.
    pub(super) topic: usize,
    pub(super) is_error: bool,
}

#[derive(Clone, Copy, Debug)]
struct Slot {
    due_and_flags: u64,
    destination: Destination,
}

impl Slot {
    fn due(self) -> Duration {
        Duration::from_nanos(self.due_and_flags & !(ANSWERED | FAILED))
    }

    /// Sets `flag`, and returns whether it is new.
    fn set(&mut self, flag: u64) -> bool {
        let is_new = self.due_and_flags & flag == 0;
        self.due_and_flags |= flag;
        is_new
    }
}

fn second_of(at: Duration) -> usize {
    usize::try_from(at.as_secs()).expect("a run is far shorter")
}

impl Replies {
    fn second(&mut self, at: Duration) -> &mut SecondOfReplies {
        if second_of(at) >= self.seconds.len() {
            self.seconds.iter_mut().rev().take(2).for_each(|it| it.latencies.shrink());
        }
        entry(&mut self.seconds, second_of(at))
    }

    fn partition(&mut self, slot: Slot) -> &mut PartitionReplies {
        let (topic, partition) = slot.destination;
        entry(entry(&mut self.partitions, topic as usize), partition as usize)
    }

    fn note_answered(&mut self, slot: Slot, now: Duration, counts: bool) {
        let latency = now.saturating_sub(slot.due());
        self.second(slot.due()).latencies.record(latency);
        self.second(now).arrived += 1;
        let partition = self.partition(slot);
        let us = u32::try_from(latency.as_micros()).unwrap_or(u32::MAX);
        let least_us = &mut entry(&mut partition.seconds, second_of(slot.due())).least_us;
        *least_us = Some(least_us.map_or(us, |it| it.min(us)));
        if counts {
            partition.latencies.record(latency);
            self.totals.latency.record(latency);
        }
    }

    fn note_unanswered(&mut self, slot: Slot, counts: bool) {
        self.second(slot.due()).unanswered += 1;
        self.totals.unanswered += u64::from(counts);
        let partition = self.partition(slot);
        entry(&mut partition.seconds, second_of(slot.due())).unanswered += 1;
        partition.unanswered += u64::from(counts);
    }
}

/// The records of one producer that have not reached their timeout.
#[derive(Clone, Debug, Default)]
struct Lane {
    /// The sequence of the first of them.
    first: u64,
    slots: VecDeque<Slot>,
    digests: VecDeque<u64>,
    warm_up_records: u64,
}

#[derive(Debug)]
pub(super) struct Pending {
    lanes: Vec<Lane>,
    /// How many digests each record has.
    digests: usize,
    /// The records that have neither a reply nor reached their timeout.
    open: u64,
    /// The unanswered records less the late replies, and when that last fell.
    owed: u64,
    repaid_at: Option<Duration>,
    timeout: Duration,
    warmup: Duration,
    pub(super) replies: Replies,
}

impl Pending {
    pub(super) fn new(load: &Scenario, digests: usize) -> Self {
        Self {
            lanes: vec![Lane::default(); load.producers as usize],
            digests,
            open: 0,
            owed: 0,
            repaid_at: None,
            timeout: load.reply_timeout(),
            warmup: load.warmup(),
            replies: Replies::default(),
        }
    }

    /// Notes the next record of `producer`.
    pub(super) fn send(&mut self, producer: u32, due: Duration, to: Destination, digests: &[u64]) {
        let lane = &mut self.lanes[producer as usize];
        lane.slots.push_back(Slot { due_and_flags: nanoseconds(due), destination: to });
        lane.digests.extend(digests);
        lane.warm_up_records += u64::from(due < self.warmup);
        self.open += 1;
    }

    /// The lane of the record with `index`, and its sequence.
    fn place_of(&self, index: u64) -> Option<(usize, u64)> {
        let producers = self.lanes.len() as u64;
        Some((usize::try_from(index % producers).ok()?, index / producers))
    }

    /// The digests of the record with `index`. It has none after its timeout.
    pub(super) fn digests_of(&self, index: u64) -> impl Iterator<Item = u64> {
        let found = self.place_of(index).and_then(|(lane, sequence)| {
            let lane = &self.lanes[lane];
            let at = usize::try_from(sequence.checked_sub(lane.first)?).ok()?;
            let range = || lane.digests.range(at * self.digests..(at + 1) * self.digests);
            (at < lane.slots.len()).then(range)
        });
        found.into_iter().flatten().copied()
    }

    /// Notes a record of a reply topic that answers none of the load, perhaps with the `cause`.
    pub(super) fn ignore(&mut self, cause: Option<String>) {
        self.replies.others += 1;
        self.replies.cause = self.replies.cause.take().or(cause);
    }

    /// Returns whether the reply counts, which it does within the timeout and after the warm-up.
    pub(super) fn receive(&mut self, reply: Reply, now: Duration) -> bool {
        let counts = self.answer(reply, now);
        match counts {
            Some(_) => self.replies.last_heard = Some(now),
            None => self.ignore(None),
        }
        counts == Some(true)
    }

    /// `None` if no such record was sent.
    fn answer(&mut self, reply: Reply, now: Duration) -> Option<bool> {
        let (lane, sequence) = self.place_of(reply.index)?;
        let lane = &mut self.lanes[lane];
        let counts = sequence >= lane.warm_up_records;
        let Some(at) = sequence.checked_sub(lane.first) else {
            self.replies.totals.late += u64::from(counts);
            if self.owed > 0 {
                self.owed -= 1;
                self.repaid_at = Some(now);
            }
            return Some(false);
        };
        let slot = lane.slots.get_mut(usize::try_from(at).ok()?)?;
        if now.saturating_sub(slot.due()) > self.timeout {
            self.replies.totals.late += u64::from(counts);
            return Some(false);
        }
        if slot.set(ANSWERED) {
            self.open -= 1;
            self.replies.note_answered(*slot, now, counts);
        } else {
            self.replies.totals.repeated += u64::from(counts);
        }
        if counts {
            let topic = entry(&mut self.replies.topics, reply.topic);
            topic.replies += 1;
            topic.errors += u64::from(reply.is_error);
            if reply.is_error && slot.set(FAILED) {
                self.replies.totals.errors += 1;
                self.replies.partition(*slot).errors += 1;
            }
        }
        Some(counts)
    }

    /// Forgets the records whose timeout has passed.
    pub(super) fn expire(&mut self, now: Duration) {
        let before = now.saturating_sub(self.timeout);
        for lane in &mut self.lanes {
            while let Some(slot) = lane.slots.pop_front_if(|it| it.due() < before) {
                lane.first += 1;
                lane.digests.drain(..self.digests);
                if slot.due_and_flags & ANSWERED == 0 {
                    self.open -= 1;
                    self.owed += 1;
                    self.replies.note_unanswered(slot, slot.due() >= self.warmup);
                }
            }
        }
    }

    /// When the application last worked off a record that had timed out. Replies that never end,
    /// such as those of a retry loop, stop counting once they outnumber those records.
    pub(super) fn repaid_at(&self) -> Option<Duration> {
        self.repaid_at
    }

    pub(super) fn open(&self) -> u64 {
        self.open
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::random::Random;

    #[test]
    fn every_reply_is_counted_once_and_memory_follows_only_the_timeout() {
        let ms = Duration::from_millis;
        for seed in 0..20 {
            let load =
                Scenario { producers: 3, warmup_s: 2, reply_timeout_s: 1, ..Scenario::default() };
            let (mut pending, mut random) = (Pending::new(&load, 1), Random::new(seed));
            let mut coming = vec![Vec::new(); 15_000];
            let (mut answered, mut unanswered, mut repeated, mut late) = (0, 0, 0, 0);
            for now in 0..coming.len() {
                let index = now as u64;
                if now < 12_000 {
                    let producer = u32::try_from(now % 3).expect("it is small");
                    pending.send(producer, ms(index), (0, producer), &[index]);
                    let delays = Vec::from_iter((0..random.below(4)).map(|_| random.below(1_500)));
                    delays.iter().for_each(|delay| coming[now + delay].push(index));
                    let in_time = delays.iter().filter(|it| **it <= 1_000).count() as u64;
                    if now >= 2_000 {
                        answered += in_time.min(1);
                        unanswered += u64::from(in_time == 0);
                        repeated += in_time.saturating_sub(1);
                        late += delays.len() as u64 - in_time;
                    }
                }
                for of in coming[now].iter().copied().chain([index + 12_000]) {
                    let digests = Vec::from_iter(pending.digests_of(of));
                    let reply = Reply { index: of, topic: 0, is_error: true };
                    assert!(!pending.receive(reply, ms(index)) || digests == [of]);
                }
                if random.below(50) == 0 || now % 100 == 0 {
                    pending.expire(ms(index));
                }
                assert!(pending.lanes.iter().map(|it| it.slots.len()).sum::<usize>() <= 1_101);
            }
            let Replies { totals: it, others, topics, partitions, .. } = &pending.replies;
            assert_eq!(
                (it.latency.count(), it.unanswered, it.repeated, it.late, *others),
                (answered, unanswered, repeated, late, 15_000),
                "seed {seed}"
            );
            assert_eq!((it.errors, topics[0].errors), (answered, answered + repeated));
            let records = partitions[0].iter().map(|it| it.latencies.count() + it.unanswered);
            assert_eq!((records.sum::<u64>(), pending.open()), (10_000, 0));
        }
    }
}
