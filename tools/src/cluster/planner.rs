//! Decides where replicas and preferred leaders go. It does no I/O.
//!
//! A replica moves only to a strictly better broker: one whose rack has fewer replicas of the
//! partition, or else one with fewer replicas of the topic, or else with fewer replicas in all. So
//! planning ends, and a balanced cluster gets an empty plan. Replicas count equally, whatever their
//! size.

use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

use millrace_engine::types::lean::LeanSort;

use super::layout::{Assignment, Partition};

/// How many replicas, or preferred leaders, each broker has.
#[derive(Default)]
struct Load {
    of_topic: BTreeMap<(Arc<str>, i32), i64>,
    total: BTreeMap<i32, i64>,
}

impl Load {
    fn add(&mut self, topic: &Arc<str>, broker: i32, count: i64) {
        *self.of_topic.entry((topic.clone(), broker)).or_default() += count;
        *self.total.entry(broker).or_default() += count;
    }

    fn of(&self, topic: &Arc<str>, broker: i32) -> (i64, i64) {
        let of_topic = self.of_topic.get(&(topic.clone(), broker));
        (*of_topic.unwrap_or(&0), *self.total.get(&broker).unwrap_or(&0))
    }
}

/// See the module.
pub struct Planner {
    /// The rack of each broker that may get replicas.
    usable: BTreeMap<i32, Option<String>>,
    /// Where the replicas are now.
    present: Assignment,
    assignment: Assignment,
    load: Load,
}

impl Planner {
    /// `assignment` has all partitions, since those that stay count towards the load too.
    pub fn new(usable: BTreeMap<i32, Option<String>>, assignment: Assignment) -> Self {
        let mut load = Load::default();
        for ((topic, _), replicas) in &assignment {
            replicas.iter().for_each(|broker| load.add(topic, *broker, 1));
        }
        Self { usable, present: assignment.clone(), assignment, load }
    }

    pub fn assignment(&self) -> &Assignment {
        &self.assignment
    }

    /// Lower is better. `others` are the partition's other replicas.
    fn cost(&self, topic: &Arc<str>, others: &[i32], broker: i32) -> (bool, usize, (i64, i64)) {
        let rack = self.usable.get(&broker);
        let neighbours = others.iter().filter(|it| **it != broker && self.usable.get(it) == rack);
        (rack.is_none(), neighbours.count(), self.load.of(topic, broker))
    }

    fn best_free(&self, topic: &Arc<str>, others: &[i32]) -> Option<i32> {
        let free = self.usable.keys().copied().filter(|broker| !others.contains(broker));
        free.min_by_key(|broker| self.cost(topic, others, *broker))
    }

    fn edit<T>(&mut self, id: &Partition, edit: impl FnOnce(&mut Self, &mut Vec<i32>) -> T) -> T {
        let mut replicas = self.assignment.get(id).cloned().unwrap_or_default();
        let result = edit(self, &mut replicas);
        self.assignment.insert(id.clone(), replicas);
        result
    }

    /// Replaces a partition's replica on `broker`, or drops it if no other broker is free.
    pub fn evict(&mut self, id: &Partition, broker: i32) {
        self.edit(id, |planner, replicas| {
            let Some(at) = replicas.iter().position(|it| *it == broker) else { return };
            planner.load.add(&id.0, replicas.remove(at), -1);
            if let Some(new) = planner.best_free(&id.0, replicas) {
                planner.load.add(&id.0, new, 1);
                replicas.insert(at, new);
            }
        });
    }

    /// Gives a partition `factor` replicas, as far as there are brokers.
    pub fn resize(&mut self, id: &Partition, factor: usize) {
        self.edit(id, |planner, replicas| {
            while let Some(new) =
                planner.best_free(&id.0, replicas).filter(|_| replicas.len() < factor)
            {
                planner.load.add(&id.0, new, 1);
                replicas.push(new);
            }
            while replicas.len() > factor {
                let worst = (0..replicas.len())
                    .max_by_key(|at| planner.cost(&id.0, replicas, replicas[*at]));
                planner.load.add(&id.0, replicas.remove(worst.unwrap_or(0)), -1);
            }
        });
    }

    /// Evens out the replicas of these partitions, and then their preferred leaders.
    pub fn balance(&mut self, partitions: &[Partition]) {
        // A replica that is only planned costs nothing to move, so those go first.
        for may_copy in [false, true] {
            while partitions.iter().filter(|id| self.improve(id, may_copy)).count() > 0 {}
        }
        self.balance_leaders(partitions);
    }

    /// Evens out the preferred leaders of these partitions, which copies nothing.
    pub fn balance_leaders(&mut self, partitions: &[Partition]) {
        let mut leaders = Load::default();
        for ((topic, _), replicas) in &self.assignment {
            replicas.first().into_iter().for_each(|broker| leaders.add(topic, *broker, 1));
        }
        while partitions.iter().filter(|id| self.improve_leader(id, &mut leaders)).count() > 0 {}
    }

    /// Moves the worst replica for which there is a better broker. Returns whether there was one.
    fn improve(&mut self, id: &Partition, may_copy: bool) -> bool {
        self.edit(id, |planner, replicas| {
            let mut worst_first: Vec<_> = (0..replicas.len()).rev().collect();
            let exists = |at: &usize| planner.present[id].contains(&replicas[*at]);
            worst_first.retain(|at| may_copy || !exists(at));
            worst_first
                .lean_sort_by_key(|at| Reverse(planner.cost(&id.0, replicas, replicas[*at])));
            worst_first.into_iter().any(|at| {
                let old = replicas.remove(at);
                planner.load.add(&id.0, old, -1);
                let cost = |broker: &i32| planner.cost(&id.0, replicas, *broker);
                let new = planner.best_free(&id.0, replicas).filter(|it| cost(it) < cost(&old));
                planner.load.add(&id.0, new.unwrap_or(old), 1);
                replicas.insert(at, new.unwrap_or(old));
                new.is_some()
            })
        })
    }

    fn improve_leader(&mut self, id: &Partition, leaders: &mut Load) -> bool {
        let Some(replicas) = self.assignment.get_mut(id).filter(|it| !it.is_empty()) else {
            return false;
        };
        leaders.add(&id.0, replicas[0], -1);
        let best = (0..replicas.len()).min_by_key(|at| leaders.of(&id.0, replicas[*at]));
        replicas.rotate_left(best.unwrap_or(0));
        leaders.add(&id.0, replicas[0], 1);
        best != Some(0)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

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
        let all: Vec<_> = assignment.keys().cloned().collect();
        let mut planner = Planner::new(brokers(racks), assignment);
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
    fn an_evicted_replica_keeps_its_place_and_its_rack_or_is_dropped() {
        let id: Partition = ("0".into(), 0);
        for (racks, expected) in [("abcba", vec![2, 5, 3]), ("abc", vec![2, 3])] {
            let mut usable = brokers(racks);
            usable.remove(&1);
            let mut planner = Planner::new(usable, topics(&[1], &[2, 1, 3]));
            planner.evict(&id, 1);
            assert_eq!(planner.assignment()[&id], expected);
        }
    }
}
