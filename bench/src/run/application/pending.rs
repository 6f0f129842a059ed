//! Which records still wait for their replies, and what became of the others.
//!
//! It knows no client and no clock. Invariant: each record is answered or unanswered exactly once,
//! and takes eight bytes from when it is sent until its timeout, however long the load lasts.

use std::{collections::VecDeque, time::Duration};

use serde::{Deserialize, Serialize};

use crate::{
    latency::{Distribution, nanoseconds},
    recording::Sketch,
    scenario::Scenario,
};

/// The bit of a due time which says that the record has its reply.
const ANSWERED: u64 = 1 << 63;

/// What came back in one load. The counts leave out the records of the warm-up.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Replies {
    /// From when a record was due until its first reply.
    pub(crate) latency: Distribution,
    /// Each second from the start, including the warm-up.
    pub(crate) seconds: Vec<SecondOfReplies>,
    pub(crate) unanswered: u64,
    pub(crate) repeated: u64,
    /// Replies after their record's timeout.
    pub(crate) late: u64,
    /// When the last reply to any record of the load came.
    pub(crate) last_heard: Option<Duration>,
    /// The seconds in which a reader of the reply topics had no time left.
    pub(crate) saturated_s: u64,
    /// Records in the reply topics that answer no record of the load.
    pub(crate) others: u64,
    /// Those of them that lack the place to match by, and why the first one does.
    pub(crate) unreadable: u64,
    pub(crate) cause: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SecondOfReplies {
    /// Those of the answered records that were due in it.
    pub(crate) latencies: Sketch,
    /// The other records that were due in it.
    pub(crate) unanswered: u64,
    /// The first replies that came in it.
    pub(crate) arrived: u64,
}

impl Replies {
    fn second(&mut self, at: Duration) -> &mut SecondOfReplies {
        let second = usize::try_from(at.as_secs()).expect("a run is far shorter");
        if second >= self.seconds.len() {
            self.seconds.iter_mut().rev().take(2).for_each(|it| it.latencies.shrink());
            self.seconds.resize_with(second + 1, SecondOfReplies::default);
        }
        &mut self.seconds[second]
    }
}

/// The records of one producer that have not reached their timeout.
#[derive(Clone, Debug, Default)]
struct Lane {
    /// The sequence of the first of them.
    first: u64,
    dues_ns: VecDeque<u64>,
    warm_up_records: u64,
}

#[derive(Debug)]
pub(crate) struct Pending {
    lanes: Vec<Lane>,
    /// The records that have neither a reply nor reached their timeout.
    open: u64,
    /// The unanswered records less the late replies, and when that last fell.
    owed: u64,
    repaid_at: Option<Duration>,
    timeout: Duration,
    warmup: Duration,
    replies: Replies,
}

impl Pending {
    pub(crate) fn new(load: &Scenario) -> Self {
        Self {
            lanes: vec![Lane::default(); load.producers as usize],
            open: 0,
            owed: 0,
            repaid_at: None,
            timeout: load.reply_timeout(),
            warmup: load.warmup(),
            replies: Replies::default(),
        }
    }

    /// Notes the next record of `producer`.
    pub(crate) fn send(&mut self, producer: u32, due: Duration) {
        let lane = &mut self.lanes[producer as usize];
        lane.dues_ns.push_back(nanoseconds(due));
        lane.warm_up_records += u64::from(due < self.warmup);
        self.open += 1;
    }

    /// Notes a record of a reply topic, which names the record with `index` or says why not.
    pub(crate) fn receive(&mut self, found: Result<Option<u64>, String>, now: Duration) {
        match found {
            Ok(Some(index)) if self.answer(index, now).is_some() => {
                self.replies.last_heard = Some(now);
            }
            Ok(_) => self.replies.others += 1,
            Err(cause) => {
                self.replies.others += 1;
                self.replies.unreadable += 1;
                self.replies.cause.get_or_insert(cause);
            }
        }
    }

    /// `None` if no such record was sent.
    fn answer(&mut self, index: u64, now: Duration) -> Option<()> {
        let producers = self.lanes.len() as u64;
        let lane = &mut self.lanes[usize::try_from(index % producers).ok()?];
        let sequence = index / producers;
        let counted = u64::from(sequence >= lane.warm_up_records);
        let Some(at) = sequence.checked_sub(lane.first) else {
            self.replies.late += counted;
            if self.owed > 0 {
                self.owed -= 1;
                self.repaid_at = Some(now);
            }
            return Some(());
        };
        let slot = lane.dues_ns.get_mut(usize::try_from(at).ok()?)?;
        let due = Duration::from_nanos(*slot & !ANSWERED);
        let latency = now.saturating_sub(due);
        if latency > self.timeout {
            self.replies.late += counted;
        } else if *slot & ANSWERED != 0 {
            self.replies.repeated += counted;
        } else {
            *slot |= ANSWERED;
            self.open -= 1;
            self.replies.second(due).latencies.record(latency);
            self.replies.second(now).arrived += 1;
            if counted > 0 {
                self.replies.latency.record(latency);
            }
        }
        Some(())
    }

    /// Forgets the records whose timeout has passed.
    pub(crate) fn expire(&mut self, now: Duration) {
        let before_ns = nanoseconds(now.saturating_sub(self.timeout));
        for lane in &mut self.lanes {
            while let Some(slot) = lane.dues_ns.pop_front_if(|it| *it & !ANSWERED < before_ns) {
                lane.first += 1;
                if slot & ANSWERED == 0 {
                    let due = Duration::from_nanos(slot);
                    self.open -= 1;
                    self.owed += 1;
                    self.replies.second(due).unanswered += 1;
                    self.replies.unanswered += u64::from(due >= self.warmup);
                }
            }
        }
    }

    pub(crate) fn note_saturated_second(&mut self) {
        self.replies.saturated_s += 1;
    }

    /// When the application last worked off a record that had timed out. Replies that never end,
    /// such as those of a retry loop, stop counting once they outnumber those records.
    pub(crate) fn repaid_at(&self) -> Option<Duration> {
        self.repaid_at
    }

    pub(crate) fn open(&self) -> u64 {
        self.open
    }

    pub(crate) fn replies(&self) -> &Replies {
        &self.replies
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
            let (mut pending, mut random) = (Pending::new(&load), Random::new(seed));
            let mut coming = vec![Vec::new(); 15_000];
            let (mut answered, mut unanswered, mut repeated, mut late) = (0, 0, 0, 0);
            for now in 0..coming.len() {
                let index = now as u64;
                if now < 12_000 {
                    pending.send(u32::try_from(now % 3).expect("it is small"), ms(index));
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
                coming[now].iter().for_each(|it| pending.receive(Ok(Some(*it)), ms(index)));
                pending.receive(Ok(Some(index + 12_000)), ms(index));
                if random.below(50) == 0 || now % 100 == 0 {
                    pending.expire(ms(index));
                }
                assert!(pending.lanes.iter().map(|it| it.dues_ns.len()).sum::<usize>() <= 1_101);
            }
            let it = pending.replies();
            assert_eq!(
                (it.latency.count(), it.unanswered, it.repeated, it.late, it.others),
                (answered, unanswered, repeated, late, 15_000),
                "seed {seed}"
            );
            assert_eq!(pending.open(), 0);
        }
    }
}
