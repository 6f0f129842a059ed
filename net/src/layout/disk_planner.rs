//! Evens out the log directories of one broker. It does no I/O.
//!
//! Each move makes a disk strictly better off than the one that it relieves was, so planning ends,
//! and even disks get an empty plan. No plan fills a disk.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, BTreeSet},
};

use millrace_engine::types::lean::LeanSort;

use super::{
    Partition, Weights,
    disks::{needed_bytes, room_bytes},
};
use crate::client::admin::LogDir;

/// A move must gain more than this share of the mean, so that growing logs cause no churn.
const TOLERANCE: f64 = 0.1;

/// A disk that is written more slowly than this, in bytes per second, is not worth a copy.
const BUSY_RATE: f64 = 1e6;

/// What is evened out.
#[derive(Clone, Copy)]
pub enum DiskMeasure<'a> {
    /// The replicas of each topic, and then all.
    Replicas,
    /// The share of its space that each disk has used.
    Bytes,
    /// The bytes per second that are written to each partition.
    Rates(&'a Weights),
}

/// One replica that changes its log directory.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct DiskMove {
    pub id: Partition,
    pub from: String,
    pub to: String,
    pub bytes: u64,
}

struct Disk<'a> {
    path: &'a str,
    is_cordoned: bool,
    /// The bytes that moves may still bring.
    room_bytes: u64,
    /// The weight at which it counts as full.
    capacity: f64,
    weight: u64,
    topics: BTreeMap<&'a str, u64>,
}

struct Replica<'a> {
    topic: &'a str,
    index: i32,
    bytes: u64,
    weight: u64,
    from: usize,
    to: usize,
}

/// The moves of the replicas that `is_movable` accepts. Failed directories take no part, and a
/// replica that is being moved counts at its destination.
pub fn plan(
    dirs: &[LogDir],
    measure: DiskMeasure<'_>,
    is_movable: impl Fn(&Partition) -> bool,
) -> Vec<DiskMove> {
    let (mut disks, mut replicas) = read(dirs, measure);
    replicas.retain(|it| is_movable(&(it.topic.into(), it.index)));
    replicas.lean_sort_by_key(|it| (Reverse(it.weight), it.bytes));
    let sum = |of: fn(&Disk<'_>) -> f64| disks.iter().map(of).sum::<f64>();
    let mean = sum(|it| it.weight as f64) / sum(|it| it.capacity);
    // Moves that take no disk past the mean come first, which keeps the copies few.
    for most in [mean * (1.0 + TOLERANCE), f64::INFINITY] {
        let mut has_moved = true;
        while std::mem::take(&mut has_moved) {
            for replica in &mut replicas {
                has_moved |= improve(&mut disks, replica, measure, (mean, most));
            }
        }
    }
    let moved = replicas.iter().filter(|it| it.to != it.from).map(|it| DiskMove {
        id: (it.topic.into(), it.index),
        from: disks[it.from].path.to_owned(),
        to: disks[it.to].path.to_owned(),
        bytes: it.bytes,
    });
    moved.collect()
}

/// Whether a disk would have no room for one more of the movable replicas, after `moves`.
pub fn lacks_room(
    dirs: &[LogDir],
    moves: &[DiskMove],
    is_movable: impl Fn(&Partition) -> bool,
) -> bool {
    let (disks, mut replicas) = read(dirs, DiskMeasure::Replicas);
    let moved: BTreeSet<_> = moves.iter().map(|it| (&*it.id.0, it.id.1)).collect();
    replicas.retain(|it| !moved.contains(&(it.topic, it.index)));
    replicas.retain(|it| is_movable(&(it.topic.into(), it.index)));
    disks.iter().enumerate().filter(|(_, disk)| !disk.is_cordoned).any(|(at, disk)| {
        let coming = moves.iter().filter(|it| it.to == disk.path).map(|it| needed_bytes(it.bytes));
        let left_bytes = disk.room_bytes.saturating_sub(coming.sum());
        replicas.iter().any(|it| it.from != at && needed_bytes(it.bytes) > left_bytes)
    })
}

fn read<'a>(dirs: &'a [LogDir], measure: DiskMeasure<'_>) -> (Vec<Disk<'a>>, Vec<Replica<'a>>) {
    let dirs: Vec<_> = dirs.iter().filter(|it| it.failure.is_none()).collect();
    let mut replicas = BTreeMap::<_, Replica<'_>>::new();
    let mut disks = Vec::new();
    for (at, dir) in dirs.iter().enumerate() {
        let free_bytes = dir.usable_bytes.map_or(1 << 50, |it| it.max(0).unsigned_abs());
        let own_bytes: f64 = dir.logs.iter().map(|it| it.bytes.max(0) as f64).sum();
        let is_by_bytes = matches!(measure, DiskMeasure::Bytes);
        let capacity = if is_by_bytes { (own_bytes + free_bytes as f64).max(1.0) } else { 1.0 };
        disks.push(Disk {
            path: &dir.path,
            is_cordoned: dir.is_cordoned,
            room_bytes: room_bytes(dir),
            capacity,
            weight: 0,
            topics: BTreeMap::new(),
        });
        for log in &dir.logs {
            let (topic, index) = (log.topic.as_str(), log.partition);
            let new = Replica { topic, index, bytes: 0, weight: 1, from: at, to: at };
            let replica = replicas.entry((topic, index)).or_insert(new);
            replica.bytes = replica.bytes.max(log.bytes.max(0).unsigned_abs());
            if log.is_future {
                (replica.from, replica.to) = (at, at);
            }
        }
    }
    for (disk, dir) in disks.iter_mut().zip(&dirs) {
        for copy in dir.logs.iter().filter(|it| it.is_future) {
            let whole_bytes = replicas[&(copy.topic.as_str(), copy.partition)].bytes;
            let left_bytes = whole_bytes - copy.bytes.max(0).unsigned_abs();
            disk.room_bytes = disk.room_bytes.saturating_sub(left_bytes);
        }
    }
    for it in replicas.values_mut() {
        it.weight = match measure {
            DiskMeasure::Replicas => 1,
            DiskMeasure::Bytes => it.bytes,
            DiskMeasure::Rates(rates) => {
                rates.get(&(it.topic.into(), it.index)).copied().unwrap_or(0)
            }
        };
        disks[it.to].add(it);
    }
    (disks, replicas.into_values().collect())
}

impl<'a> Disk<'a> {
    fn add(&mut self, replica: &Replica<'a>) {
        self.weight = self.weight.saturating_add(replica.weight);
        *self.topics.entry(replica.topic).or_default() += 1;
    }

    fn remove(&mut self, replica: &Replica<'a>) {
        self.weight = self.weight.saturating_sub(replica.weight);
        *self.topics.entry(replica.topic).or_default() -= 1;
    }

    fn level_with(&self, replica: &Replica<'_>) -> f64 {
        (self.weight as f64 + replica.weight as f64) / self.capacity
    }
}

/// Moves the replica if there is a better disk, whose level must then be at most `most`.
fn improve<'a>(
    disks: &mut [Disk<'a>],
    it: &mut Replica<'a>,
    measure: DiskMeasure<'_>,
    (mean, most): (f64, f64),
) -> bool {
    let old = it.to;
    disks[old].remove(it);
    let needed = needed_bytes(it.bytes);
    let fitting = (0..disks.len()).filter(|at| *at == it.from || disks[*at].room_bytes >= needed);
    let better = if matches!(measure, DiskMeasure::Replicas) {
        let cost =
            |at: &usize| (disks[*at].topics.get(it.topic).copied().unwrap_or(0), disks[*at].weight);
        fitting.min_by_key(cost).filter(|new| cost(new) < cost(&old))
    } else {
        let level = |at: &usize| disks[*at].level_with(it);
        let best = fitting.min_by(|one, other| level(one).total_cmp(&level(other)));
        let is_worth_it =
            it.weight > 0 && (matches!(measure, DiskMeasure::Bytes) || level(&old) >= BUSY_RATE);
        best.filter(|new| {
            is_worth_it && level(new) <= most && level(new) + mean * TOLERANCE < level(&old)
        })
    };
    if let Some(new) = better {
        disks[old].room_bytes += if old == it.from { 0 } else { needed };
        disks[new].room_bytes -= if new == it.from { 0 } else { needed };
        it.to = new;
    }
    disks[it.to].add(it);
    better.is_some()
}

#[cfg(test)]
mod tests {
    use millrace_engine::io::fake::Random;

    use super::*;
    use crate::client::admin::LogSize;

    /// The tests give sizes in this unit.
    const GIB: i64 = 1 << 30;

    fn dir(at: usize, total_gib: i64, logs: Vec<LogSize>) -> LogDir {
        let total_bytes = total_gib * GIB;
        let usable_bytes = Some(total_bytes - logs.iter().map(|it| it.bytes).sum::<i64>());
        LogDir {
            path: at.to_string(),
            failure: None,
            total_bytes: Some(total_bytes),
            usable_bytes,
            is_cordoned: false,
            logs,
        }
    }

    fn log(topic: usize, partition: i32, gib: i64) -> LogSize {
        let bytes = gib * GIB;
        LogSize { topic: topic.to_string(), partition, bytes, offset_lag: 0, is_future: false }
    }

    fn after(dirs: &[LogDir], moves: &[DiskMove]) -> Vec<LogDir> {
        let place = |from: &LogDir, log: &LogSize| {
            let found = moves.iter().find(|it| (&*it.id.0, it.id.1) == (&log.topic, log.partition));
            found.map_or(from.path.clone(), |it| it.to.clone())
        };
        let all =
            dirs.iter().flat_map(|from| from.logs.iter().map(move |it| (place(from, it), it)));
        let logs =
            |to: &LogDir| all.clone().filter(|it| it.0 == to.path).map(|it| it.1.clone()).collect();
        let total = |it: &LogDir| it.total_bytes.expect("known") / GIB;
        dirs.iter().enumerate().map(|(at, it)| dir(at, total(it), logs(it))).collect()
    }

    #[test]
    fn every_plan_is_even_and_final() {
        let mut random = Random::new(1);
        for disks in (1..=12).cycle().take(60) {
            let (crowded, mut logs) = (1 + random.below(disks), vec![Vec::new(); disks]);
            for index in 0..200 {
                let log = log(random.below(8), index, random.pick(&[0, 10, 500, 1_000]));
                logs[random.below(crowded)].push(log);
            }
            let dirs =
                (0..).zip(logs).map(|(at, logs)| dir(at, random.pick(&[200_000, 400_000]), logs));
            let dirs: Vec<_> = dirs.collect();
            let by_count = after(&dirs, &plan(&dirs, DiskMeasure::Replicas, |_| true));
            let counts = by_count.iter().map(|it| it.logs.len());
            assert!(counts.clone().max() <= counts.min().map(|it| it + 1), "{disks} disks");
            assert_eq!(plan(&by_count, DiskMeasure::Replicas, |_| true), []);

            let by_bytes = after(&dirs, &plan(&dirs, DiskMeasure::Bytes, |_| true));
            let share = |it: &LogDir| Some(1_000 - it.usable_bytes? * 1_000 / it.total_bytes?);
            let shares: Vec<_> = by_bytes.iter().filter_map(share).collect();
            assert!(
                shares.iter().all(|it| shares.iter().all(|other| it * 4 <= other * 5)),
                "{shares:?}"
            );
            assert_eq!(plan(&by_bytes, DiskMeasure::Bytes, |_| true), []);
        }
    }

    #[test]
    fn no_plan_fills_a_disk_or_repeats_a_move_in_progress() {
        let full = dir(0, 1_000, (0..6).map(|index| log(0, index, 100)).collect());
        let moves = |other| plan(&[full.clone(), other], DiskMeasure::Replicas, |_| true).len();
        assert_eq!([moves(dir(1, 1_000, Vec::new())), moves(dir(1, 200, Vec::new()))], [3, 1]);
        let coming = (0..3).map(|index| LogSize { is_future: true, ..log(0, index, 1) });
        assert_eq!(moves(dir(1, 1_000, coming.collect())), 0);
        let coming = vec![LogSize { is_future: true, ..log(0, 0, 1) }];
        assert_eq!(moves(dir(1, 200, coming)), 0, "the first copy needs the room");
        let empty = dir(0, 1_000, (0..6).map(|index| log(0, index, 0)).collect());
        let filled = LogDir { usable_bytes: Some(128 << 20), ..dir(1, 1_000, Vec::new()) };
        let both = [empty, filled];
        assert_eq!(plan(&both, DiskMeasure::Replicas, |_| true), [], "the headroom is no room");
        assert!(lacks_room(&both, &[], |_| true));
        let trickle = (0..6).map(|index| (("0".into(), index), 23)).collect();
        assert_eq!(
            plan(&[full, dir(1, 1_000, Vec::new())], DiskMeasure::Rates(&trickle), |_| true),
            []
        );
    }
}
