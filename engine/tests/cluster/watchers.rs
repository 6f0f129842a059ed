//! Consumers that keep their watches on all nodes, while leaders change and logs are truncated.
//! A plain fetch, which visits every partition, is their model.

use std::{cell::RefCell, collections::BTreeMap, rc::Rc, time::Duration};

use millrace_engine::{
    io::{
        Clock,
        fake::{FakeEnv, Random},
        race,
    },
    shard::{
        FetchWatch, Shard,
        reads::{FetchPartition, FetchRules, Fetched, FetchedAll, ReadSpec},
    },
    types::TopicPartition,
};

use crate::machine::Machine;

/// Begins the text of the violation in which a fetch does not visit a partition that has changed.
pub(crate) const OUTDATED: &str = "an outdated response";

/// Begins the text of the violation in which a fetch sleeps although it has something to return.
pub(crate) const NOT_WOKEN: &str = "a lost wake-up";

/// A fetch must have returned by the time that so many plain ones in a row have found news.
const PLAIN_FETCHES_AHEAD: usize = 20;

const AT_ONCE: FetchRules = FetchRules { max_wait_ms: 0, min_bytes: 1, max_bytes: 1 << 20 };

#[derive(Default)]
struct Seen {
    remembered: usize,
    woken: usize,
    violation: Option<String>,
}

/// All such consumers of a run.
#[derive(Clone, Default)]
pub(crate) struct Watchers(Rc<RefCell<Seen>>);

impl Watchers {
    /// Now and then starts a consumer of `partitions`.
    pub(crate) fn step(
        &self,
        partitions: Vec<TopicPartition>,
        machines: &[Machine],
        random: &mut Random,
    ) -> Result<(), String> {
        let machine = &machines[random.below(machines.len())];
        if let Some(shard) = machine.shard().filter(|_| random.chance(1)) {
            let (watch, wanted, random) =
                (shard.fetch_watch(), BTreeMap::new(), Random::new(random.bits()));
            let consumer =
                Consumer { shard, watch, partitions, wanted, random, seen: self.clone() };
            machine.spawn(Box::pin(consumer.run()));
        }
        self.0.borrow().violation.clone().map_or(Ok(()), Err)
    }

    /// Whether both checks have had something to check.
    pub(crate) fn have_worked(&self) -> bool {
        self.0.borrow().remembered > 0 && self.0.borrow().woken > 0
    }

    fn report(&self, violation: String) {
        self.0.borrow_mut().violation.get_or_insert(violation);
    }
}

struct Consumer {
    shard: Shard<FakeEnv>,
    watch: FetchWatch<FakeEnv>,
    partitions: Vec<TopicPartition>,
    wanted: BTreeMap<u32, FetchPartition>,
    random: Random,
    seen: Watchers,
}

impl Consumer {
    async fn run(mut self) {
        for _ in 0..60 {
            self.seek();
            self.ask();
            let pause = Duration::from_millis(self.random.below(60) as u64);
            self.shard.env().sleep(pause).await;
            let wanted: Vec<_> = self.wanted.values().copied().collect();
            let plain = Box::pin(self.shard.fetch(&wanted, AT_ONCE)).await;
            let fetched = if self.random.chance(50) {
                let fetched = Box::pin(self.watch.fetch(AT_ONCE)).await;
                self.compare(&plain);
                fetched
            } else {
                let Some(fetched) = Box::pin(self.wait(&wanted)).await else { return };
                fetched
            };
            self.advance(fetched);
        }
    }

    /// Adds a partition, or reads one in another way.
    fn seek(&mut self) {
        let at = self.random.below(self.partitions.len());
        let (tag, partition) = (u32::try_from(at).expect("few"), self.partitions[at]);
        if self.wanted.contains_key(&tag) && self.random.chance(85) {
            return;
        }
        let image = self.shard.image();
        let state =
            image.topic_by_id(partition.topic).and_then(|it| it.partition(partition.partition));
        let epoch = state.map_or(-1, |it| it.leader_epoch.0);
        let read = ReadSpec {
            offset: self.shard.log_of(partition).map_or(0, |it| it.offsets().log_end().0),
            max_bytes: 1 << 20,
            leader_epoch: self.random.pick(&[-1, epoch]),
            last_epoch: self.random.pick(&[-1, -1, epoch, epoch - 1]),
            read_committed: self.random.chance(50),
            allows_follower: self.random.chance(70),
            preferred_replica: -1,
        };
        self.wanted.insert(tag, FetchPartition { partition, read });
    }

    /// Asks for all partitions again, as a client without a session does.
    fn ask(&mut self) {
        self.watch.clear();
        self.wanted.iter().for_each(|(tag, it)| self.watch.want(*tag, (*tag).into(), *it));
    }

    /// `plain` is from just before the fetch. A new log start fires the watches only once it is
    /// durable, so it may be ahead.
    fn compare(&self, plain: &[Fetched]) {
        for (pending, plain) in self.watch.pending().zip(plain) {
            let Some(remembered) = pending.remembered else { continue };
            self.seen.0.borrow_mut().remembered += 1;
            let is_same = !has_news(plain)
                && plain.high_watermark == remembered.high_watermark
                && plain.last_stable_offset == remembered.last_stable_offset
                && plain.log_start >= remembered.log_start;
            if !is_same {
                let wanted = pending.wanted;
                self.seen.report(format!("{OUTDATED}: {wanted:?}: {remembered:?}, not {plain:?}"));
            }
        }
    }

    /// Fetches without a time limit. A follower that loses its link wakes nobody.
    async fn wait(&mut self, wanted: &[FetchPartition]) -> Option<FetchedAll> {
        let is_due = |(it, plain): (&FetchPartition, &Fetched)| {
            !plain.records.is_empty() || (has_news(plain) && !it.read.allows_follower)
        };
        let watchdog = async {
            let mut ahead = 0;
            while ahead < PLAIN_FETCHES_AHEAD {
                self.shard.env().sleep(Duration::from_millis(50)).await;
                let plain = Box::pin(self.shard.fetch(wanted, AT_ONCE)).await;
                ahead = if wanted.iter().zip(&plain).any(is_due) { ahead + 1 } else { 0 };
            }
            self.seen.report(format!("{NOT_WOKEN}: {wanted:?}"));
        };
        let rules = FetchRules { max_wait_ms: i32::MAX, ..AT_ONCE };
        let fetched = race(Box::pin(self.watch.fetch(rules)), watchdog).await?;
        self.seen.0.borrow_mut().woken += 1;
        Some(fetched)
    }

    /// Goes to the end of what was read, and drops the partitions with errors.
    fn advance(&mut self, fetched: FetchedAll) {
        for (pending, fetched) in
            self.watch.pending().filter(|it| it.remembered.is_none()).zip(fetched)
        {
            if fetched.failure.is_some() || fetched.diverging.is_some() {
                self.wanted.remove(&pending.tag);
            } else if !fetched.records.is_empty() {
                self.wanted
                    .entry(pending.tag)
                    .and_modify(|it| it.read.offset = fetched.high_watermark);
            }
        }
        self.watch.settle();
    }
}

fn has_news(fetched: &Fetched) -> bool {
    fetched.failure.is_some() || fetched.diverging.is_some() || !fetched.records.is_empty()
}
