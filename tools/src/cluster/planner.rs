//! Decides where replicas and preferred leaders go. It does no I/O.
//!
//! A replica moves only to a strictly better broker: one whose rack has fewer replicas of the
//! partition, or else one with fewer replicas of the topic, or else with fewer replicas in all.
//! Both are counted for the broker and for the partition's shard on it. So planning ends, and a
//! balanced cluster gets an empty plan. Replicas count equally, whatever their size.
//!
//! A replica goes to a broker without room only if it must go somewhere and no broker has room.
//! [`Rooms::check`] then refuses the plan.

use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

use millrace_engine::types::lean::LeanSort;

use super::{
    layout::{Assignment, Partition},
    rooms::Rooms,
    shard_map::ShardMap,
};

/// How many partitions are in each place: of each topic, and in all.
struct Counts<Place> {
    of_topic: BTreeMap<Arc<str>, BTreeMap<Place, i64>>,
    total: BTreeMap<Place, i64>,
}

impl<Place: Copy + Ord> Counts<Place> {
    fn new() -> Self {
        Self { of_topic: BTreeMap::new(), total: BTreeMap::new() }
    }

    fn add(&mut self, topic: &Arc<str>, place: Place, count: i64) {
        *self.of_topic.entry(topic.clone()).or_default().entry(place).or_default() += count;
        *self.total.entry(place).or_default() += count;
    }

    fn of(&self, topic: &str, place: Place) -> [i64; 2] {
        let of_topic = self.of_topic.get(topic).and_then(|it| it.get(&place));
        [of_topic, self.total.get(&place)].map(|it| it.copied().unwrap_or(0))
    }
}

/// How many replicas, or preferred leaders, each broker and each shard has.
struct Load<'a> {
    map: &'a ShardMap,
    /// With equal shard counts, even shards leave room for even brokers, but not the reverse.
    shards_come_first: bool,
    brokers: Counts<i32>,
    shards: Counts<(i32, u16)>,
}

impl<'a> Load<'a> {
    fn new(map: &'a ShardMap, usable: &BTreeMap<i32, Option<String>>) -> Self {
        let counts = || usable.keys().map(|it| map.count(*it));
        let shards_come_first = counts().min() == counts().max();
        Self { map, shards_come_first, brokers: Counts::new(), shards: Counts::new() }
    }

    fn add(&mut self, id: &Partition, broker: i32, count: i64) {
        self.brokers.add(&id.0, broker, count);
        self.shards.add(&id.0, (broker, self.map.shard(id, broker)), count);
    }

    fn of(&self, id: &Partition, broker: i32) -> [i64; 4] {
        let of_shard = self.shards.of(&id.0, (broker, self.map.shard(id, broker)));
        let mut both = [self.brokers.of(&id.0, broker), of_shard];
        both.rotate_left(self.shards_come_first.into());
        [both[0][0], both[1][0], both[0][1], both[1][1]]
    }
}

/// See the module.
pub(crate) struct Planner<'a> {
    /// The rack of each broker that may get replicas.
    usable: BTreeMap<i32, Option<String>>,
    /// Where the replicas are now.
    present: Assignment,
    assignment: Assignment,
    load: Load<'a>,
    /// How often each broker has got a replica beside each first replica.
    partners: Counts<(i32, i32)>,
    rooms: Rooms,
}

impl<'a> Planner<'a> {
    /// `assignment` has all partitions, since those that stay count towards the load too.
    pub(crate) fn new(
        usable: BTreeMap<i32, Option<String>>,
        shards: &'a ShardMap,
        assignment: Assignment,
    ) -> Self {
        let mut load = Load::new(shards, &usable);
        for (id, replicas) in &assignment {
            replicas.iter().for_each(|broker| load.add(id, *broker, 1));
        }
        Self {
            usable,
            present: assignment.clone(),
            assignment,
            load,
            partners: Counts::new(),
            rooms: Rooms::default(),
        }
    }

    /// Makes it plan with the free space of the brokers.
    pub(crate) fn within(self, rooms: &Rooms) -> Self {
        Self { rooms: rooms.after(&self.assignment), ..self }
    }

    fn count(&mut self, id: &Partition, broker: i32, count: i64) {
        self.load.add(id, broker, count);
        self.rooms.add(id, broker, count);
    }

    pub(crate) fn assignment(&self) -> &Assignment {
        &self.assignment
    }

    /// Lower is better. `others` are the partition's other replicas.
    fn cost(&self, id: &Partition, others: &[i32], broker: i32) -> (bool, usize, [i64; 4]) {
        let rack = self.usable.get(&broker);
        let neighbours = others.iter().filter(|it| **it != broker && self.usable.get(it) == rack);
        (rack.is_none(), neighbours.count(), self.load.of(id, broker))
    }

    fn best_free(&self, id: &Partition, others: &[i32]) -> Option<i32> {
        let free = self.usable.keys().copied().filter(|broker| !others.contains(broker));
        let partnered = |broker| others.first().map(|it| self.partners.of(&id.0, (*it, broker)));
        free.min_by_key(|it| {
            (!self.rooms.fits(id, *it), self.cost(id, others, *it), partnered(*it))
        })
    }

    fn edit<T>(&mut self, id: &Partition, edit: impl FnOnce(&mut Self, &mut Vec<i32>) -> T) -> T {
        let mut replicas = self.assignment.get(id).cloned().unwrap_or_default();
        let result = edit(self, &mut replicas);
        self.assignment.insert(id.clone(), replicas);
        result
    }

    /// Replaces a partition's replica on `broker`, or drops it if no other broker is free.
    pub(crate) fn evict(&mut self, id: &Partition, broker: i32) {
        self.edit(id, |planner, replicas| {
            let Some(at) = replicas.iter().position(|it| *it == broker) else { return };
            planner.count(id, replicas.remove(at), -1);
            if let Some(new) = planner.best_free(id, replicas) {
                planner.count(id, new, 1);
                replicas.insert(at, new);
            }
        });
    }

    /// Gives a partition `factor` replicas, as far as there are brokers.
    pub(crate) fn resize(&mut self, id: &Partition, factor: usize) {
        self.edit(id, |planner, replicas| {
            while let Some(new) =
                planner.best_free(id, replicas).filter(|_| replicas.len() < factor)
            {
                planner.count(id, new, 1);
                replicas.first().inspect(|it| planner.partners.add(&id.0, (**it, new), 1));
                replicas.push(new);
            }
            while replicas.len() > factor {
                let worst =
                    (0..replicas.len()).max_by_key(|at| planner.cost(id, replicas, replicas[*at]));
                planner.count(id, replicas.remove(worst.unwrap_or(0)), -1);
            }
        });
    }

    /// Evens out the replicas of these partitions, and then their preferred leaders.
    pub(crate) fn balance(&mut self, partitions: &[Partition]) {
        // A replica that is only planned costs nothing to move, so those go first.
        for may_copy in [false, true] {
            while partitions.iter().filter(|id| self.improve(id, may_copy)).count() > 0 {}
        }
        self.balance_leaders(partitions);
    }

    /// Evens out the preferred leaders of these partitions, and then their successors, which copies
    /// nothing.
    pub(crate) fn balance_leaders(&mut self, partitions: &[Partition]) {
        let mut leaders = Load::new(self.load.map, &self.usable);
        for (id, replicas) in &self.assignment {
            replicas.first().into_iter().for_each(|broker| leaders.add(id, *broker, 1));
        }
        while partitions.iter().filter(|id| self.improve_leader(id, &mut leaders)).count() > 0 {}
        let mut pairs = Counts::new();
        for (id, replicas) in self.assignment.iter().filter(|it| it.1.len() > 1) {
            pairs.add(&id.0, (replicas[0], replicas[1]), 1);
        }
        while partitions.iter().filter(|id| self.improve_successor(id, &mut pairs)).count() > 0 {}
    }

    /// The second replica leads when the first is down, so each leader's are spread.
    fn improve_successor(&mut self, id: &Partition, pairs: &mut Counts<(i32, i32)>) -> bool {
        let Some(replicas) = self.assignment.get_mut(id).filter(|it| it.len() > 2) else {
            return false;
        };
        pairs.add(&id.0, (replicas[0], replicas[1]), -1);
        let best =
            (1..replicas.len()).min_by_key(|at| pairs.of(&id.0, (replicas[0], replicas[*at])));
        replicas.swap(1, best.unwrap_or(1));
        pairs.add(&id.0, (replicas[0], replicas[1]), 1);
        best != Some(1)
    }

    /// Moves the worst replica for which there is a better broker. Returns whether there was one.
    fn improve(&mut self, id: &Partition, may_copy: bool) -> bool {
        self.edit(id, |planner, replicas| {
            let mut worst_first: Vec<_> = (0..replicas.len()).rev().collect();
            let exists = |at: &usize| planner.present[id].contains(&replicas[*at]);
            worst_first.retain(|at| may_copy || !exists(at));
            worst_first.lean_sort_by_key(|at| Reverse(planner.cost(id, replicas, replicas[*at])));
            worst_first.into_iter().any(|at| {
                let old = replicas.remove(at);
                planner.count(id, old, -1);
                let cost = |broker: &i32| planner.cost(id, replicas, *broker);
                let must_leave = !planner.usable.contains_key(&old);
                let new = planner.best_free(id, replicas).filter(|it| cost(it) < cost(&old));
                let new = new.filter(|it| must_leave || planner.rooms.fits(id, *it));
                planner.count(id, new.unwrap_or(old), 1);
                replicas.insert(at, new.unwrap_or(old));
                new.is_some()
            })
        })
    }

    fn improve_leader(&mut self, id: &Partition, leaders: &mut Load<'_>) -> bool {
        let Some(replicas) = self.assignment.get_mut(id).filter(|it| !it.is_empty()) else {
            return false;
        };
        leaders.add(id, replicas[0], -1);
        let best = (0..replicas.len()).min_by_key(|at| leaders.of(id, replicas[*at]));
        replicas.rotate_left(best.unwrap_or(0));
        leaders.add(id, replicas[0], 1);
        best != Some(0)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use millrace_engine::{io::fake::Random, types::TopicId};

    use super::*;

    fn brokers(racks: &str) -> BTreeMap<i32, Option<String>> {
        (1..).zip(racks.chars().map(|rack| Some(rack.to_string()))).collect()
    }

    fn topics(sizes: &[i32], replicas: &[i32]) -> Assignment {
        let partitions = (0..).zip(sizes).flat_map(|(topic, count): (i32, _)| {
            (0..*count).map(move |index| (topic.to_string().into(), index))
        });
        partitions.map(|partition| (partition, replicas.to_vec())).collect()
    }

    fn balanced(racks: &str, assignment: Assignment, factor: usize) -> Assignment {
        balanced_on(racks, &ShardMap::default(), assignment, factor)
    }

    fn balanced_on(
        racks: &str,
        shards: &ShardMap,
        assignment: Assignment,
        factor: usize,
    ) -> Assignment {
        let all: Vec<_> = assignment.keys().cloned().collect();
        let mut planner = Planner::new(brokers(racks), shards, assignment);
        all.iter().for_each(|partition| planner.resize(partition, factor));
        planner.balance(&all);
        planner.assignment
    }

    fn spread(racks: &str, count: impl Fn(i32) -> usize) -> usize {
        let counts: Vec<_> = brokers(racks).into_keys().map(count).collect();
        counts.iter().max().expect("a broker") - counts.iter().min().expect("a broker")
    }

    #[test]
    fn every_plan_is_even_uses_all_racks_and_needs_no_second_plan() {
        for racks in ["aaa", "aaaaa", "abc", "aabbcc", "abcabcabc", "aabb"] {
            for (factor, sizes) in (1..=3).flat_map(|it| [(it, &[1; 9][..]), (it, &[50, 7, 1, 12])])
            {
                let plan = balanced(racks, topics(sizes, &[1]), factor);
                let case = format!("{racks}, {factor} replicas, {sizes:?}");
                let wanted = BTreeSet::from_iter(racks.chars()).len().min(factor);
                for replicas in plan.values() {
                    assert_eq!(BTreeSet::from_iter(replicas).len(), factor, "{case}");
                    let used = replicas.iter().map(|id| brokers(racks)[id].clone());
                    assert_eq!(BTreeSet::from_iter(used).len(), wanted, "{case}");
                }
                let stored = |id| plan.values().filter(|it| it.contains(&id)).count();
                assert!(spread(racks, stored) <= 2, "{case}: {plan:?}");
                let led = |id| plan.values().filter(|it| it[0] == id).count();
                assert!(spread(racks, led) <= 3, "{case}: {plan:?}");
                assert_eq!(balanced(racks, plan.clone(), factor), plan, "{case}");
            }
        }
    }

    #[test]
    fn shards_and_the_successors_of_each_leader_are_even_too() {
        let mut random = Random::new(1);
        for count in (2..=12).cycle().take(44) {
            let (racks, cores) = ("a".repeat(count), random.pick(&[1, 3, 16, 128]));
            let sizes = random.pick(&[&[240][..], &[1; 120], &[64, 12, 3, 100]]);
            let factor = 1 + random.below(count.min(3));
            let ids =
                (0..sizes.len()).map(|it| (it.to_string().into(), TopicId([random.byte(); 16])));
            let counts = brokers(&racks).into_keys().map(|id| (id, cores)).collect();
            let shards = ShardMap::new(counts, ids.collect());
            let plan = balanced_on(&racks, &shards, topics(sizes, &[1]), factor);
            let case = format!("{count} x {cores}, {factor} replicas, {} topics", sizes.len());
            let led = |id| plan.values().filter(|it| it[0] == id).count();
            assert!(spread(&racks, led) <= 3, "{case}");
            for shard in 0..cores {
                let own = plan.iter().filter(|it| shards.shard(it.0, 1) == shard);
                let led = |id| own.clone().filter(|it| it.1[0] == id).count();
                // Each topic comes first, so their remainders can add up.
                assert!(spread(&racks, led) <= 2 + sizes.len().min(4), "{case}");
            }
            let inherited = |id| plan.values().filter(|it| it.starts_with(&[1, id])).count();
            let most = brokers(&racks).into_keys().map(inherited).max().expect("a broker");
            assert!(factor < 3 || most <= led(1).div_ceil(2) + 1, "{case}: {most} of {}", led(1));
            assert_eq!(balanced_on(&racks, &shards, plan.clone(), factor), plan, "{case}");
        }
    }

    #[test]
    fn a_higher_factor_keeps_the_replicas_of_an_even_topic() {
        let before: Assignment =
            (0..3).map(|index| (("t".into(), index), vec![index + 1])).collect();
        let after = balanced("aaa", before.clone(), 2);
        assert!(before.iter().all(|(id, old)| after[id].contains(&old[0])), "{after:?}");
    }

    #[test]
    fn a_new_broker_gets_its_share_and_nothing_else_is_copied() {
        let before = balanced("aaa", topics(&[12], &[1]), 2);
        let after = balanced("aaaa", before.clone(), 2);
        let copies =
            after.iter().flat_map(|(id, new)| new.iter().filter(|it| !before[id].contains(it)));
        assert_eq!(copies.collect::<Vec<_>>(), [&4; 6]);
    }

    #[test]
    fn a_broker_gets_no_more_than_it_has_room_for() {
        let before = topics(&[12], &[1]);
        let all: Vec<_> = before.keys().cloned().collect();
        let shards = ShardMap::default();
        let plan = |rooms: &Rooms, evicts: bool| {
            let mut planner = Planner::new(brokers("aaa"), &shards, before.clone()).within(rooms);
            if evicts {
                planner.usable.remove(&1);
                all.iter().for_each(|id| planner.evict(id, 1));
            }
            planner.balance(&all);
            let stored = |id| planner.assignment.values().filter(|it| it.contains(&id)).count();
            ([1, 2, 3].map(stored), rooms.check(&planner.assignment).is_ok())
        };
        let one_is_full = Rooms::of_bytes(&[(2, 2)], &before);
        assert_eq!(plan(&one_is_full, false), ([5, 2, 5], true));
        assert_eq!(plan(&one_is_full, true), ([0, 2, 10], true));
        let both_are_full = Rooms::of_bytes(&[(2, 2), (3, 0)], &before);
        assert_eq!(plan(&both_are_full, false), ([10, 2, 0], true));
        let (stored, fits) = plan(&both_are_full, true);
        assert_eq!((stored[1] + stored[2], fits), (12, false));
    }

    #[test]
    fn an_evicted_replica_keeps_its_place_and_its_rack_or_is_dropped() {
        let id: Partition = ("0".into(), 0);
        for (racks, expected) in [("abcba", vec![2, 5, 3]), ("abc", vec![2, 3])] {
            let mut usable = brokers(racks);
            usable.remove(&1);
            let shards = ShardMap::default();
            let mut planner = Planner::new(usable, &shards, topics(&[1], &[2, 1, 3]));
            planner.evict(&id, 1);
            assert_eq!(planner.assignment()[&id], expected);
        }
    }
}
