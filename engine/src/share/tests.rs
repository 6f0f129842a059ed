//! Compares a share-partition with a model that has one plain entry for each offset.

use std::ops::Range;

use super::{runs::State, *};
use crate::{
    config::ShareSettings, fuzz::slow_runs, group::share::Snapshot, io::fake::Random,
    limits::SHARE_LOCKED_SPAN_MAX, types::ShardId,
};

const LOG_END: i64 = 120;

fn session(token: u64) -> SessionId {
    SessionId { shard: ShardId(0), token, spares_last_attempt: false }
}

fn below(random: &mut Random, bound: i64) -> i64 {
    i64::try_from(random.below(index(bound))).expect("small")
}

fn index(offset: i64) -> usize {
    usize::try_from(offset).expect("not negative")
}

struct World {
    records: Records,
    settings: ShareSettings,
    now_ms: u64,
    /// The offsets of each batch, and whether it has records for consumers.
    batches: Vec<(Range<i64>, bool)>,
    model: Vec<(State, i16)>,
    /// The snapshot from when the version last rose.
    saved: (u64, Snapshot),
}

impl World {
    fn new(random: &mut Random) -> Self {
        let settings = ShareSettings {
            lock_duration_ms: 100,
            delivery_count_limit: random.pick(&[2, 3, 5]),
            max_record_locks: random.pick(&[5, 30, 200]),
            allows_renew: random.chance(80),
            dead_letter_topic: random.chance(50).then(|| "dlq.t".to_owned()),
            ..ShareSettings::default()
        };
        let (mut batches, mut from) = (Vec::new(), 0);
        while from < LOG_END {
            let end = LOG_END.min(from + 1 + below(random, 12));
            batches.push((from..end, random.chance(85)));
            from = end;
        }
        let (records, model) = (Records::new(0), vec![(State::Available, 0); index(LOG_END)]);
        Self { saved: (0, records.snapshot()), records, settings, now_ms: 0, batches, model }
    }

    fn apply<T>(&mut self, change: impl FnOnce(&mut Records, &mut Context<'_>) -> T) -> T {
        let (now_ms, settings) = (self.now_ms, &self.settings);
        let statistics = &mut Statistics::default();
        change(&mut self.records, &mut Context { now_ms, settings, statistics })
    }

    fn state(&self, offset: i64) -> State {
        self.model.get(index(offset)).map_or(State::Available, |it| it.0)
    }

    fn start(&self) -> i64 {
        (0..LOG_END).find(|it| self.state(*it) != State::Finished).unwrap_or(LOG_END)
    }

    fn held(&self, by: SessionId) -> Vec<i64> {
        let holds =
            |it: &i64| matches!(self.state(*it), State::Locked { session, .. } if session == by);
        (0..LOG_END).filter(holds).collect()
    }

    fn settle(&mut self, offset: i64, by: SessionId, outcome: Outcome) {
        let has_topic = self.settings.dead_letter_topic.is_some();
        let (state, count) = &mut self.model[index(offset)];
        *state = match outcome {
            Outcome::Renew => State::Locked { session: by, until_ms: self.now_ms + 100 },
            Outcome::Release if *count < self.settings.delivery_count_limit => State::Available,
            Outcome::Release if has_topic => State::DeadLetter(Cause::DeliveryLimit),
            Outcome::Reject if has_topic => State::DeadLetter(Cause::Rejected),
            _ => State::Finished,
        };
    }

    fn skip(&mut self, offsets: Range<i64>) {
        let entries = self.model[index(offsets.start)..index(offsets.end)].iter_mut();
        entries.filter(|it| it.0 == State::Available).for_each(|it| it.0 = State::Finished);
        self.records.skip(offsets);
    }

    fn fetch(&mut self, by: SessionId, limits: FetchLimits) {
        let (mut acquisition, mut counts) = (Acquisition::new(by, limits), Vec::new());
        for (batch, has_records) in self.batches.clone() {
            if !has_records {
                self.skip(batch);
                continue;
            }
            let window_end = index(self.start()) + self.settings.max_record_locks;
            let is_allowed = |at: usize| at < window_end || self.model[at].1 > 0;
            let allowed = |it: &i64| self.state(*it) == State::Available && is_allowed(index(*it));
            let allowed: Vec<_> = batch.clone().filter(allowed).collect();
            let is_sent =
                self.apply(|it, context| acquisition.offer(it, batch.clone(), 1, context));
            let acquired = acquisition.take_acquired();
            assert_eq!(is_sent, !acquired.is_empty());
            if counts.is_empty() || is_sent {
                assert_eq!(acquired.first().map(|it| &it.offsets.start), allowed.first());
                assert!(counts.len() < index(limits.max_records));
            }
            for Acquired { offsets, count } in acquired {
                for offset in offsets {
                    assert!(
                        allowed.contains(&offset) || !limits.is_exact && batch.contains(&offset)
                    );
                    assert_eq!(self.model[index(offset)], (State::Available, count - 1));
                    self.model[index(offset)].1 = count;
                    self.settle(offset, by, Outcome::Renew);
                    counts.push(count);
                }
            }
        }
        let limit = self.settings.delivery_count_limit;
        assert!(counts.iter().all(|it| *it <= limit));
        assert!(limit == 2 || !counts.contains(&limit) || counts.len() == 1, "{counts:?}");
        assert!(!limits.is_exact || counts.len() <= index(limits.max_records));
    }

    fn acknowledge(&mut self, by: SessionId, list: &[Acknowledgement]) {
        let (start, held) = (self.start(), self.held(by));
        let each = || list.iter().flat_map(|it| it.0.clone().map(|offset| (offset, it.1)));
        let is_valid = list.is_sorted_by(|one, next| one.0.end <= next.0.start)
            && each().all(|it| it.0 < start || held.contains(&it.0))
            && each().all(|it| it.1 != Outcome::Renew || self.settings.allows_renew);
        let result = self.apply(|records, context| records.acknowledge(by, list, context));
        assert_eq!(result.is_ok(), is_valid, "{list:?}");
        each().filter(|it| is_valid && it.0 >= start).for_each(|it| self.settle(it.0, by, it.1));
    }

    fn pass(&mut self, ms: u64) {
        self.now_ms += ms;
        let is_due = self.records.next_expiry_ms().is_some_and(|it| it <= self.now_ms);
        self.apply(Records::expire);
        for offset in 0..LOG_END {
            if let State::Locked { session, until_ms } = self.state(offset)
                && until_ms <= self.now_ms
            {
                assert!(is_due, "the timer fires");
                self.settle(offset, session, Outcome::Release);
            }
        }
    }

    fn write_letters(&mut self, count: usize) {
        let letters: Vec<_> = self.records.dead_letters().take(count).collect();
        self.records.finish_dead_letters(&letters);
        for DeadLetter { offset, count, cause } in letters {
            assert_eq!(self.model[index(offset)], (State::DeadLetter(cause), count));
            self.model[index(offset)].0 = State::Finished;
        }
    }

    fn fail_over(&mut self) {
        (self.records, self.saved.0) = (Records::restore(&self.saved.1), 0);
        for entry in self.model.iter_mut().filter(|it| matches!(it.0, State::Locked { .. })) {
            *entry = (State::Available, entry.1 - 1);
        }
    }

    fn step(&mut self, random: &mut Random) {
        use Outcome::{Accept, Gap, Reject, Release, Renew};
        let by = session(random.bits() % 3);
        match random.below(20) {
            0..6 => {
                let limits = FetchLimits::new(1 + below(random, 20));
                self.fetch(by, FetchLimits { is_exact: random.chance(50), ..limits });
            }
            6..14 => {
                let offsets = [self.held(by), vec![below(random, LOG_END + 5)]].concat();
                let draw = |_| {
                    let (first, length) = (random.pick(&offsets), 1 + below(random, 3));
                    (first..first + length, random.pick(&[Accept, Gap, Reject, Release, Renew]))
                };
                let list: Vec<_> = (0..=offsets.len() % 2).map(draw).collect();
                self.acknowledge(by, &list);
            }
            14 | 15 => self.pass(random.pick(&[1, 50, 99])),
            16 => {
                self.apply(|records, context| records.release_all(by, context));
                self.held(by).into_iter().for_each(|offset| self.settle(offset, by, Release));
            }
            17 => self.write_letters(random.below(5)),
            18 => self.fail_over(),
            _ => {
                let log_start = LOG_END.min(below(random, self.start() + 10));
                self.skip(0..log_start);
            }
        }
    }

    fn check(&mut self) {
        assert_eq!(self.records.runs.start(), self.start());
        let runs: Vec<_> = self.records.runs.within(0..LOG_END).collect();
        assert!(runs.is_sorted_by(|one, next| one.0.end == next.0.start && one.1 != next.1));
        for (offsets, entry) in runs {
            for (state, count) in &self.model[index(offsets.start)..index(offsets.end)] {
                assert_eq!(entry.state, *state, "{offsets:?}");
                assert!(entry.count == *count || *state == State::Finished, "{offsets:?}");
            }
        }
        if self.records.version() > self.saved.0 {
            self.saved = (self.records.version(), self.records.snapshot());
        }
    }
}

#[test]
fn every_operation_agrees_with_the_model_and_all_records_finish() {
    slow_runs(300, |random| {
        let mut world = World::new(random);
        for _ in 0..300 {
            world.step(random);
            world.check();
        }
        for _ in 0..LOG_END * 5 {
            if world.start() < LOG_END {
                world.fetch(session(0), FetchLimits::new(50));
                world.pass(100);
                world.write_letters(usize::MAX);
                world.check();
            }
        }
        assert_eq!((world.saved.1.start.0, world.saved.1.runs.len()), (LOG_END, 0));
    });
}

#[test]
fn huge_batches_and_gaps_take_one_run_each() {
    let mut world = World::new(&mut Random::new(1));
    let mut acquisition = Acquisition::new(session(0), FetchLimits::new(1));
    world.apply(|records, context| acquisition.offer(records, 0..1 << 31, 1, context));
    let span = 0..SHARE_LOCKED_SPAN_MAX;
    assert_eq!(acquisition.take_acquired(), [Acquired { offsets: span, count: 1 }]);
    world.records.skip(1 << 31..1 << 60);
    assert_eq!(world.records.runs.known().count(), 3);
}

#[test]
fn offsets_that_a_log_has_lost_are_new_again() {
    let (mut records, settings) = (Records::new(10), ShareSettings::default());
    records.skip(12..20);
    records.truncate(15);
    assert_eq!(records.next_available(12, &settings), Some(15));
    records.truncate(5);
    assert_eq!((records.runs.start(), records.runs.end(), records.version()), (5, 5, 3));
}
