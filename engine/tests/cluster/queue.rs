//! A share group on the plain topic. Its consumers come and go on all nodes, also on stale leaders.

use std::{cell::RefCell, collections::BTreeMap, ops::Range, rc::Rc, time::Duration};

use millrace_engine::{
    group::share::call::{DescribeOffsets, ResetOffsets},
    io::{
        Clock,
        fake::{FakeEnv, Random},
    },
    shard::{Delivered, DownloadBudget, Receipt, Shard, ShareSession},
    share::{FetchLimits, Outcome},
    types::{LeaderEpoch, Offset, TopicPartition},
};

use crate::machine::Machine;

/// Begins the text of the violation in which a finished record is delivered.
pub(crate) const RETURNED: &str = "a record returned";

/// Locks are short, so that some expire.
pub(crate) const SETTINGS: [&str; 3] = [
    "group.share.delivery.count.limit=10",
    "group.share.min.record.lock.duration.ms=1000",
    "group.share.record.lock.duration.ms=2500",
];

const GROUP: &str = "workers";
const DELIVERY_LIMIT: i16 = 10;

/// What the consumers know of one record.
#[derive(Debug, Default)]
struct Fate {
    /// The highest leader epoch and the highest count of its deliveries.
    delivered: (LeaderEpoch, i16),
    /// Whether a consumer has accepted or rejected it, whatever the response was.
    is_processed: bool,
    /// The leader epoch in which that was confirmed, and the number of confirmations before.
    confirmed: Option<(LeaderEpoch, usize)>,
}

#[derive(Default)]
struct Ledger {
    fates: BTreeMap<(TopicPartition, i64), Fate>,
    confirmations: usize,
    /// The stored start offsets, as last described.
    starts: Vec<Offset>,
    violation: Option<String>,
}

impl Ledger {
    /// The fetch began after `known` confirmations. A replaced leader may deliver anything, as long
    /// as it confirms nothing.
    fn deliver(&mut self, id: TopicPartition, delivered: &Delivered, known: usize) {
        let epoch = delivered.leader_epoch;
        for acquired in &delivered.acquired {
            for offset in acquired.offsets.clone() {
                let fate = self.fates.entry((id, offset)).or_default();
                fate.delivered =
                    (fate.delivered.0.max(epoch), fate.delivered.1.max(acquired.count));
                if fate.confirmed.is_some_and(|confirmed| confirmed < (epoch, known)) {
                    self.report(id, offset, epoch);
                }
            }
        }
    }

    fn confirm(&mut self, id: TopicPartition, offset: i64, epoch: LeaderEpoch) {
        let fate = self.fates.entry((id, offset)).or_default();
        fate.confirmed.get_or_insert((epoch, self.confirmations));
        self.confirmations += 1;
        if fate.delivered.0 > epoch {
            self.report(id, offset, epoch);
        }
    }

    fn report(&mut self, id: TopicPartition, offset: i64, epoch: LeaderEpoch) {
        let (index, fate) = (id.partition.0, &self.fates[&(id, offset)]);
        let text = format!("{RETURNED}: offset {offset} of partition {index}, {epoch:?}: {fate:?}");
        self.violation.get_or_insert(text);
    }
}

/// The group's consumers, and what they have seen.
#[derive(Clone)]
pub(crate) struct Queue {
    partitions: Vec<TopicPartition>,
    ledger: Rc<RefCell<Ledger>>,
}

impl Queue {
    pub(crate) fn new(partitions: Vec<TopicPartition>) -> Self {
        Self { partitions, ledger: Rc::default() }
    }

    /// Creates the group with the start offsets 0, if `machine` coordinates it.
    pub(crate) fn create(&self, machine: &Machine) {
        let (Some(shard), mut reset) = (machine.shard(), ResetOffsets::default()) else { return };
        reset.group = GROUP.to_owned();
        reset.starts = self.partitions.iter().map(|id| (*id, Offset(0))).collect();
        machine.spawn(async move { drop(shard.ask_group(GROUP, reset).await) });
    }

    /// Now and then starts a consumer, or describes the group's offsets.
    pub(crate) fn step(&self, machines: &[Machine], random: &mut Random) -> Result<(), String> {
        let (machine, queue) = (&machines[random.below(machines.len())], self.clone());
        match (machine.shard(), random.below(20)) {
            (Some(shard), 0) => machine.spawn(Box::pin(queue.consume(shard, random.bits()))),
            (Some(shard), 1) => machine.spawn(queue.describe(shard)),
            _ => {}
        }
        self.ledger.borrow().violation.clone().map_or(Ok(()), Err)
    }

    pub(crate) fn confirmations(&self) -> usize {
        self.ledger.borrow().confirmations
    }

    pub(crate) fn start(&self, at: usize) -> Option<Offset> {
        self.ledger.borrow().starts.get(at).copied()
    }

    /// Each of these records must have been processed, or have reached the delivery limit.
    pub(crate) fn check_none_skipped(
        &self,
        at: usize,
        mut offsets: Range<i64>,
    ) -> Result<(), String> {
        let ledger = self.ledger.borrow();
        offsets.try_for_each(|offset| match ledger.fates.get(&(self.partitions[at], offset)) {
            Some(fate) if fate.is_processed || fate.delivered.1 == DELIVERY_LIMIT => Ok(()),
            fate => Err(format!("offset {offset} of partition {at} was skipped: {fate:?}")),
        })
    }

    async fn describe(self, shard: Shard<FakeEnv>) {
        let request = DescribeOffsets { group: GROUP.to_owned(), ..DescribeOffsets::default() };
        if let Ok(positions) = shard.ask_group(GROUP, request).await {
            self.ledger.borrow_mut().starts = positions.iter().map(|it| it.start()).collect();
        }
    }

    /// One session. It may be slow, and may end with records in its hands.
    async fn consume(self, shard: Shard<FakeEnv>, seed: u64) {
        let (mut session, mut random) = (shard.share_session(GROUP.into()), Random::new(seed));
        let wanted = [random.pick(&self.partitions)];
        for _ in 0..10 {
            let (known, limits) =
                (self.confirmations(), FetchLimits::new(random.pick(&[1, 4, 50])));
            let receipt = Receipt::new(&DownloadBudget::new(usize::MAX));
            receipt.confirm();
            let wait = Duration::from_millis(100);
            for (id, result) in session.fetch(&wanted, limits, wait, &receipt).await {
                let Ok(delivered) = result else { return };
                self.ledger.borrow_mut().deliver(id, &delivered, known);
                let longest_ms = if random.chance(12) { 3_000 } else { 20 };
                shard.env().sleep(Duration::from_millis(random.below(longest_ms) as u64)).await;
                if random.chance(5) {
                    return;
                }
                self.acknowledge(&session, id, &delivered, &mut random).await;
            }
        }
        session.close().await;
    }

    async fn acknowledge(
        &self,
        session: &ShareSession<FakeEnv>,
        id: TopicPartition,
        delivered: &Delivered,
        random: &mut Random,
    ) {
        let outcomes = [Outcome::Accept, Outcome::Accept, Outcome::Reject, Outcome::Release];
        let offsets = delivered.acquired.iter().flat_map(|it| it.offsets.clone());
        let all: Vec<_> = offsets.map(|it| (it..it + 1, random.pick(&outcomes))).collect();
        let finished = all.iter().filter(|it| it.1 != Outcome::Release).map(|it| it.0.start);
        for offset in finished.clone() {
            self.ledger.borrow_mut().fates.entry((id, offset)).or_default().is_processed = true;
        }
        if session.acknowledge(id, all.clone()).await.is_ok() {
            let ledger = &mut *self.ledger.borrow_mut();
            finished.for_each(|offset| ledger.confirm(id, offset, delivered.leader_epoch));
        }
    }
}
