//! Evens out the bytes that brokers store. It does no I/O.
//!
//! A replica moves to a rack with fewer replicas of its partition, or else to an equally good
//! broker that afterwards still stores clearly less than its old one did. Each such move lowers the
//! sum of the squared loads, so planning ends, and a balanced cluster gets an empty plan.

use std::{cmp::Reverse, collections::BTreeMap};

use millrace_engine::types::lean::LeanSort;

use super::{
    layout::{Assignment, Partition, Weights},
    rooms::Rooms,
};

/// A move must gain more than the mean load divided by this, so that growing logs cause no churn.
const TOLERANCE_DIVISOR: u128 = 20;

/// The bytes of each broker that has replicas.
pub(crate) fn loads(assignment: &Assignment, weights: &Weights) -> BTreeMap<i32, u128> {
    let mut loads = BTreeMap::new();
    for (id, replicas) in assignment {
        let bytes = u128::from(*weights.get(id).unwrap_or(&0));
        replicas.iter().for_each(|broker| *loads.entry(*broker).or_default() += bytes);
    }
    loads
}

/// The moves that are allowed, in the order in which they are tried. That order keeps copies few.
#[derive(Clone, Copy, PartialEq, Eq)]
enum Stage {
    /// Replicas that do not exist yet, which cost nothing to move.
    Planned,
    /// Moves that take neither broker past the mean.
    TowardsMean,
    Any,
}

/// See the module.
pub(crate) struct BytePlanner<'a> {
    /// The rack of each broker that may get replicas.
    usable: &'a BTreeMap<i32, Option<String>>,
    weights: &'a Weights,
    assignment: Assignment,
    loads: BTreeMap<i32, u128>,
    mean: u128,
    rooms: Rooms,
}

impl<'a> BytePlanner<'a> {
    /// `assignment` has all partitions, since those that stay count towards the load too.
    pub(crate) fn new(
        usable: &'a BTreeMap<i32, Option<String>>,
        weights: &'a Weights,
        assignment: Assignment,
    ) -> Self {
        let loads = loads(&assignment, weights);
        let mean = loads.values().sum::<u128>() / usable.len().max(1) as u128;
        Self { usable, weights, assignment, loads, mean, rooms: Rooms::default() }
    }

    /// Lets replicas move only to brokers that have room for them.
    pub(crate) fn within(self, rooms: &Rooms) -> Self {
        Self { rooms: rooms.after(&self.assignment), ..self }
    }

    /// Moves replicas of these partitions. `present` is where the replicas are now.
    pub(crate) fn balance(mut self, partitions: &[Partition], present: &Assignment) -> Assignment {
        let mut largest_first: Vec<_> = partitions.iter().collect();
        largest_first.lean_sort_by_key(|id| Reverse(self.weights.get(*id)));
        for stage in [Stage::Planned, Stage::TowardsMean, Stage::Any] {
            let mut improve = |id: &Partition| self.improve(id, &present[id], stage);
            while largest_first.iter().filter(|id| improve(id)).count() > 0 {}
        }
        self.assignment
    }

    fn load(&self, broker: i32) -> u128 {
        *self.loads.get(&broker).unwrap_or(&0)
    }

    /// How bad `broker` is as the place of the replica that is now on `old`. Lower is better.
    fn crowding(&self, replicas: &[i32], old: i32, broker: i32) -> (bool, usize) {
        let rack = self.usable.get(&broker);
        let neighbours = replicas.iter().filter(|it| **it != old && self.usable.get(it) == rack);
        (rack.is_none(), neighbours.count())
    }

    /// Moves one replica of the partition, from the fullest broker that can give it away.
    fn improve(&mut self, id: &Partition, present: &[i32], stage: Stage) -> bool {
        let (replicas, bytes) = (&self.assignment[id], *self.weights.get(id).unwrap_or(&0));
        let movable = replicas.iter().filter(|it| stage != Stage::Planned || !present.contains(it));
        let moves = movable
            .filter_map(|old| Some((*old, self.destination(id, *old, bytes.into(), stage)?)));
        let Some((old, new)) = moves.max_by_key(|(old, _)| self.load(*old)) else { return false };
        *self.loads.entry(old).or_default() -= u128::from(bytes);
        *self.loads.entry(new).or_default() += u128::from(bytes);
        self.rooms.add(id, old, -1);
        self.rooms.add(id, new, 1);
        let replicas = self.assignment.get_mut(id).into_iter().flatten();
        replicas.filter(|it| **it == old).for_each(|it| *it = new);
        true
    }

    fn destination(&self, id: &Partition, old: i32, bytes: u128, stage: Stage) -> Option<i32> {
        let replicas = &self.assignment[id];
        let crowding = |broker| self.crowding(replicas, old, broker);
        let free = self.usable.keys().copied().filter(|broker| !replicas.contains(broker));
        let free = free.filter(|broker| self.rooms.fits(id, *broker));
        let new = free.min_by_key(|broker| (crowding(*broker), self.load(*broker)))?;
        let (from, to, tolerance) = (self.load(old), self.load(new), self.mean / TOLERANCE_DIVISOR);
        let is_gain = bytes > 0 && to + bytes + tolerance < from;
        let overshoots = to + bytes > self.mean + tolerance || from + tolerance < self.mean + bytes;
        let is_wanted = is_gain && !(stage == Stage::TowardsMean && overshoots);
        (crowding(new) < crowding(old) || crowding(new) == crowding(old) && is_wanted)
            .then_some(new)
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use super::*;

    type Racks = BTreeMap<i32, Option<String>>;

    fn balanced(racks: &Racks, weights: &Weights, before: &Assignment) -> Assignment {
        let chosen: Vec<_> = before.keys().filter(|id| &*id.0 == "chosen").cloned().collect();
        BytePlanner::new(racks, weights, before.clone()).balance(&chosen, before)
    }

    /// Up to 8 brokers in up to 3 racks. The replicas crowd on the first brokers, their sizes span
    /// ten orders of magnitude, and some are empty.
    fn drawn(mut seed: u64) -> (Racks, Weights, Assignment) {
        let mut below = |bound: u64| {
            seed = seed.wrapping_mul(0x5851_f42d_4c95_7f2d).wrapping_add(0x1405_7b7e_f767_814f);
            (seed >> 24) % bound
        };
        let (brokers, racks) = (1 + below(8), 1 + below(3));
        let id = |number: u64| i32::try_from(number).expect("small");
        let racks = (0..brokers).map(|it| (id(it), Some(below(racks).to_string()))).collect();
        let (crowded, mut weights, mut assignment) =
            (1 + below(brokers), Weights::new(), Assignment::new());
        for index in 0..below(60) {
            let partition: Partition =
                (if below(8) == 0 { "other" } else { "chosen" }.into(), id(index));
            let replicas: BTreeSet<_> = (0..=below(3)).map(|_| id(below(crowded))).collect();
            let scale = 1 << (below(4) * 11);
            weights.insert(partition.clone(), below(scale));
            assignment.insert(partition, replicas.into_iter().collect());
        }
        (racks, weights, assignment)
    }

    #[test]
    fn every_plan_is_safe_as_even_as_single_moves_allow_and_final() {
        let mut changed = 0;
        for seed in 0..500 {
            let (racks, weights, before) = drawn(seed);
            let after = balanced(&racks, &weights, &before);
            changed += usize::from(after != before);
            assert!(after.keys().eq(before.keys()), "seed {seed}");
            let (old, new) = (loads(&before, &weights), loads(&after, &weights));
            let load = |broker: &i32| *new.get(broker).unwrap_or(&0);
            let tolerance = new.values().sum::<u128>() / racks.len() as u128 / 20;
            let rack_count = BTreeSet::from_iter(racks.values()).len();
            for (id, replicas) in &after {
                if &*id.0 == "other" {
                    assert_eq!(*replicas, before[id], "seed {seed}");
                    continue;
                }
                assert_eq!(BTreeSet::from_iter(replicas).len(), before[id].len(), "seed {seed}");
                let used: BTreeSet<_> = replicas.iter().map(|it| &racks[it]).collect();
                assert_eq!(used.len(), rack_count.min(replicas.len()), "seed {seed}");
                for from in replicas.iter().filter(|_| weights[id] > 0) {
                    let mut free = racks.keys().filter(|it| !replicas.contains(it));
                    let is_better = |to: &i32| {
                        (racks[to] == racks[from] || !used.contains(&racks[to]))
                            && load(to) + u128::from(weights[id]) + tolerance < load(from)
                    };
                    assert!(!free.any(is_better), "seed {seed}: {id:?} should leave {from}");
                }
            }
            if rack_count == 1 {
                assert!(new.values().max() <= old.values().max(), "seed {seed}");
            }
            assert_eq!(balanced(&racks, &weights, &after), after, "seed {seed}");
        }
        assert!(changed > 250, "{changed}");
    }

    #[test]
    fn a_new_broker_gets_its_share_and_nothing_else_is_copied() {
        let racks: Racks = (0..4).map(|id| (id, None)).collect();
        let before: Assignment =
            (0..3_000).map(|it| (("chosen".into(), it), vec![it % 3, (it + 1) % 3])).collect();
        let size = |id: &Partition| 1_000 + u64::from(id.1.unsigned_abs());
        let weights = before.keys().map(|id| (id.clone(), size(id))).collect();
        let after = balanced(&racks, &weights, &before);
        assert!(after.iter().all(|(id, to)| to.iter().all(|b| *b == 3 || before[id].contains(b))));
        let loads = loads(&after, &weights);
        assert!(loads.values().all(|it| *it * 100 < loads[&3] * 106), "{loads:?}");
    }

    #[test]
    fn a_planned_replica_moves_before_one_that_exists() {
        let racks: Racks = (0..3).map(|id| (id, None)).collect();
        let ids: [Partition; 2] = [("t".into(), 0), ("t".into(), 1)];
        let of = |replicas: [Vec<i32>; 2]| ids.iter().cloned().zip(replicas).collect();
        let weights = ids.iter().map(|id| (id.clone(), 100)).collect();
        let planner = BytePlanner::new(&racks, &weights, of([vec![0, 1], vec![1, 0]]));
        let after = planner.balance(&ids, &of([vec![0], vec![1]]));
        assert_eq!(after, of([vec![0, 2], vec![1, 0]]));
    }
}
