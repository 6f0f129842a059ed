//! Evens out the measured work of brokers and their shards. It does no I/O.
//!
//! The pressure on a shard is its work plus the mean work of its broker's shards. A change must
//! clearly lower the sum of the squared loads, so planning ends, and an even load gets an empty
//! plan. Leaders change first, because that copies nothing.

use std::{cmp::Reverse, collections::BTreeMap};

use millrace_engine::types::{Work, lean::LeanSort};

use super::{
    layout::{Assignment, Partition},
    rooms::Rooms,
    shard_map::ShardMap,
};

/// The share of a shard's or a broker's work that a change must gain, beyond the work that it
/// shifts. Rates vary, and a copy is expensive.
const LEADER_TOLERANCE: f64 = 0.1;
const COPY_TOLERANCE: f64 = 0.25;

/// A broker with less work than this is not worth a copy.
const BUSY: Work = Work::new(0, 1_000_000, 0);

/// The work of each partition at its leader, per second.
pub(crate) type Rates = BTreeMap<Partition, Work>;

/// A broker that may get replicas.
pub(crate) struct Candidate {
    pub rack: Option<String>,
    pub may_lead: bool,
}

/// See the module.
pub(crate) struct LoadPlanner<'a> {
    brokers: &'a BTreeMap<i32, Candidate>,
    shards: &'a ShardMap,
    rates: &'a Rates,
    assignment: Assignment,
    /// The work of a broker: of one shard, and with `None` of all.
    loads: BTreeMap<(i32, Option<u16>), f64>,
    rooms: Rooms,
}

impl<'a> LoadPlanner<'a> {
    /// `assignment` has all partitions, each with its leader first.
    pub(crate) fn new(
        brokers: &'a BTreeMap<i32, Candidate>,
        shards: &'a ShardMap,
        rates: &'a Rates,
        assignment: Assignment,
    ) -> Self {
        let mut planner = Self {
            brokers,
            shards,
            rates,
            assignment: Assignment::new(),
            loads: BTreeMap::new(),
            rooms: Rooms::default(),
        };
        for (id, replicas) in &assignment {
            for (rank, broker) in replicas.iter().enumerate() {
                planner.add(id, *broker, planner.work(id, rank, replicas.len()));
            }
        }
        Self { assignment, ..planner }
    }

    /// Lets replicas move only to brokers that have room for them.
    pub(crate) fn within(self, rooms: &Rooms) -> Self {
        Self { rooms: rooms.after(&self.assignment), ..self }
    }

    pub(crate) fn assignment(&self) -> &Assignment {
        &self.assignment
    }

    /// The shares of the cluster's work that `broker` and its busiest shard have.
    pub(crate) fn shares(&self, broker: i32) -> [f64; 2] {
        let all: f64 = self.loads.iter().filter(|it| it.0.1.is_none()).map(|it| it.1).sum();
        let shards = (0..self.shards.count(broker)).map(|it| self.load(broker, Some(it)));
        [self.load(broker, None), shards.fold(0.0, f64::max)].map(|it| it / all.max(1.0))
    }

    /// Changes the leaders of these partitions, and moves replicas if that is not enough.
    pub(crate) fn balance(&mut self, partitions: &[Partition]) {
        let cost = |id: &Partition| self.rates.get(id).map_or(0, |it| it.cost_ns());
        let mut working: Vec<_> = partitions.iter().filter(|id| cost(id) > 0).collect();
        working.lean_sort_by_key(|id| Reverse(cost(id)));
        loop {
            while working.iter().filter(|id| self.change_leader(id)).count() > 0 {}
            if working.iter().filter(|id| self.move_replica(id)).count() == 0 {
                return;
            }
        }
    }

    /// A follower appends the records, and the leader also sends them to each follower.
    fn work(&self, id: &Partition, rank: usize, replicas: usize) -> f64 {
        let rate = self.rates.get(id).copied().unwrap_or_default();
        let copy = Work::new(0, rate.bytes_in, 0).cost_ns() as f64;
        if rank == 0 { rate.cost_ns() as f64 + copy * (replicas - 1) as f64 } else { copy }
    }

    fn load(&self, broker: i32, shard: Option<u16>) -> f64 {
        self.loads.get(&(broker, shard)).copied().unwrap_or(0.0)
    }

    fn add(&mut self, id: &Partition, broker: i32, work: f64) {
        for shard in [Some(self.shards.shard(id, broker)), None] {
            *self.loads.entry((broker, shard)).or_default() += work;
        }
    }

    /// The pressure on the partition's shard of `broker`, halfway through a `change` of its work.
    fn pressure(&self, id: &Partition, broker: i32, change: f64) -> f64 {
        let of_shard = self.load(broker, Some(self.shards.shard(id, broker))) + change / 2.0;
        of_shard + (self.load(broker, None) + change / 2.0) / f64::from(self.shards.count(broker))
    }

    /// Shifts `work` to the best of `candidates` if that gains enough. Returns that broker.
    fn shift(
        &mut self,
        id: &Partition,
        from: i32,
        work: f64,
        candidates: &[i32],
        tolerance: f64,
    ) -> Option<i32> {
        let pressures = candidates.iter().map(|it| (*it, self.pressure(id, *it, work)));
        let (to, pressure) = pressures.min_by(|one, other| one.1.total_cmp(&other.1))?;
        let relieves = |shard: fn(u16) -> Option<u16>| {
            let load = |broker| self.load(broker, shard(self.shards.shard(id, broker)));
            load(to) + work < load(from) * (1.0 - tolerance)
        };
        let is_gain = work > 0.0 && pressure < self.pressure(id, from, -work);
        (is_gain && (relieves(Some) || relieves(|_| None))).then(|| {
            self.add(id, from, -work);
            self.add(id, to, work);
            to
        })
    }

    fn change_leader(&mut self, id: &Partition) -> bool {
        let mut replicas = self.assignment.get(id).cloned().unwrap_or_default();
        let Some((leader, followers)) = replicas.split_first() else { return false };
        let may_lead = |it: &i32| self.brokers.get(it).is_some_and(|it| it.may_lead);
        let candidates: Vec<_> = followers.iter().copied().filter(may_lead).collect();
        let work = self.work(id, 0, replicas.len()) - self.work(id, 1, replicas.len());
        let Some(new) = self.shift(id, *leader, work, &candidates, LEADER_TOLERANCE) else {
            return false;
        };
        let at = replicas.iter().position(|it| *it == new).unwrap_or(0);
        replicas.swap(0, at);
        self.assignment.insert(id.clone(), replicas);
        true
    }

    /// Moves one replica, but never to a rack that has more of the partition's other replicas.
    fn move_replica(&mut self, id: &Partition) -> bool {
        let mut replicas = self.assignment.get(id).cloned().unwrap_or_default();
        let brokers = self.brokers;
        for (rank, old) in replicas.clone().into_iter().enumerate() {
            if self.load(old, None) < BUSY.cost_ns() as f64 {
                continue;
            }
            let rack = |broker: &i32| brokers.get(broker).map(|it| &it.rack);
            let crowding = |broker| {
                replicas.iter().filter(|it| **it != old && rack(it) == rack(broker)).count()
            };
            let free = brokers
                .iter()
                .filter(|(id, it)| !replicas.contains(id) && (rank > 0 || it.may_lead));
            let free = free.filter(|it| self.rooms.fits(id, *it.0));
            let free: Vec<_> =
                free.filter(|it| crowding(it.0) <= crowding(&old)).map(|it| *it.0).collect();
            let work = self.work(id, rank, replicas.len());
            if let Some(new) = self.shift(id, old, work, &free, COPY_TOLERANCE) {
                self.rooms.add(id, old, -1);
                self.rooms.add(id, new, 1);
                replicas[rank] = new;
                self.assignment.insert(id.clone(), replicas);
                return true;
            }
        }
        false
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use millrace_engine::{io::fake::Random, types::TopicId};

    use super::*;

    fn brokers(count: i32, racks: i32) -> BTreeMap<i32, Candidate> {
        let candidate =
            |id: i32| Candidate { rack: Some((id % racks).to_string()), may_lead: true };
        (0..count).map(|id| (id, candidate(id))).collect()
    }

    fn balanced<'a>(
        brokers: &'a BTreeMap<i32, Candidate>,
        shards: &'a ShardMap,
        rates: &'a Rates,
        before: &Assignment,
    ) -> LoadPlanner<'a> {
        let mut planner = LoadPlanner::new(brokers, shards, rates, before.clone());
        planner.balance(&Vec::from_iter(before.keys().cloned()));
        planner
    }

    #[test]
    fn leaders_change_before_anything_is_copied_and_an_even_load_changes_nothing() {
        let (brokers, shards) = (brokers(4, 1), ShardMap::default());
        let of = |index: i32| {
            (
                ("t".into(), index),
                vec![index % 4, (index + 1) % 4, (index + 2) % 4, (index + 3) % 4],
            )
        };
        let before: Assignment = (0..16).map(of).collect();
        let rates = |step| {
            before
                .keys()
                .step_by(step)
                .map(|id| (id.clone(), Work::new(100, 9_000, 9_000)))
                .collect()
        };
        let (even, skewed): (Rates, Rates) = (rates(1), rates(4));
        assert_eq!(*balanced(&brokers, &shards, &even, &before).assignment(), before);
        let planner = balanced(&brokers, &shards, &skewed, &before);
        assert!((0..4).all(|it| (planner.shares(it)[0] - 0.25).abs() < 0.01));
    }

    #[test]
    fn a_few_busy_partitions_leave_a_broker_with_many_shards_and_quiet_ones_stay() {
        let brokers = brokers(3, 1);
        let shards = ShardMap::new((0..3).map(|id| (id, 128)).collect(), BTreeMap::new());
        let before: Assignment = (0..3).map(|it| (("t".into(), it), vec![0])).collect();
        for (bytes, used) in [(23, 1), (9_000_000, 3)] {
            let rates = before.keys().map(|id| (id.clone(), Work::new(1, bytes, 0))).collect();
            let planner = balanced(&brokers, &shards, &rates, &before);
            assert_eq!(BTreeSet::from_iter(planner.assignment().values()).len(), used);
        }
    }

    #[test]
    fn every_plan_keeps_the_racks_relieves_the_busiest_broker_and_is_final() {
        let mut random = Random::new(1);
        for count in (2..=12).cycle().take(66) {
            let (racks, cores) = (random.pick(&[1, 2]), random.pick(&[1, 4, 16]));
            let topics = [("t".into(), TopicId([random.byte(); 16]))].into();
            let shards = ShardMap::new((0..count).map(|id| (id, cores)).collect(), topics);
            let replicas = random.pick(&[&[0][..], &[0, 1]]);
            let before: Assignment =
                (0..400).map(|it| (("t".into(), it), replicas.to_vec())).collect();
            let mut rate = || random.pick(&[0, 10, 100, 200]);
            let rates =
                before.keys().map(|id| (id.clone(), Work::new(rate(), rate() << 12, 0))).collect();
            let brokers = brokers(count, racks);
            let planner = balanced(&brokers, &shards, &rates, &before);
            let shares: Vec<_> =
                (0..count).map(|it| planner.shares(it)[0] * f64::from(count)).collect();
            assert!(shares.iter().all(|it| *it < 1.4), "{cores} shards: {shares:.2?}");
            for after in planner.assignment().values() {
                let used = BTreeSet::from_iter(after.iter().map(|it| it % racks)).len();
                assert_eq!(used, if racks == 1 { 1 } else { replicas.len() });
                assert_eq!(BTreeSet::from_iter(after).len(), replicas.len());
            }
            let again = balanced(&brokers, &shards, &rates, planner.assignment());
            assert_eq!(again.assignment(), planner.assignment());
        }
    }
}
