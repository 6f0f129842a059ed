//! Keeps a plan within the free space of the brokers.
//!
//! A replica that leaves a broker frees nothing here, because it stays until its move has ended.

use std::collections::BTreeMap;

use indicatif::HumanBytes;

use super::{
    disks::{Disks, needed_bytes, room_bytes},
    layout::{Assignment, Layout, Partition, name, sizes_on, weights},
};
use crate::failure::{Failure, Outcome};

/// What a plan may bring to one broker, which spreads new replicas over its disks.
#[derive(Clone, Copy, Debug)]
struct Room {
    left_bytes: i128,
    /// That of its emptiest disk.
    largest_bytes: u64,
    /// Whether all of its disks are cordoned, which leaves no room.
    is_cordoned: bool,
}

/// See the module. The default has room for everything.
#[derive(Clone, Debug, Default)]
pub(crate) struct Rooms {
    brokers: BTreeMap<i32, Room>,
    /// What a new replica of each partition needs, and the brokers that have one.
    partitions: BTreeMap<Partition, (u64, Vec<i32>)>,
}

impl Rooms {
    /// The room that is left after the reassignments in progress.
    pub(crate) fn new(layout: &Layout, disks: &BTreeMap<i32, Disks>) -> Self {
        let room = |(id, disks): (&i32, &Disks)| {
            let rooms = || disks.dirs.iter().map(room_bytes);
            let left_bytes = rooms().map(i128::from).sum();
            let is_cordoned = disks.dirs.iter().all(|it| it.is_cordoned);
            (*id, Room { left_bytes, largest_bytes: rooms().max().unwrap_or(0), is_cordoned })
        };
        let mut brokers: BTreeMap<_, _> = disks.iter().map(room).collect();
        let sizes = sizes_on(disks);
        let weights = weights(&sizes);
        let weight = |id: &Partition| weights.get(id).copied().unwrap_or(0);
        for (id, moving) in &layout.moving {
            for broker in moving.adding.iter().filter(|it| !moving.removing.contains(it)) {
                let copied = sizes.get(&(id.clone(), *broker)).copied().unwrap_or(0);
                if let Some(room) = brokers.get_mut(broker) {
                    room.left_bytes -= i128::from(weight(id) - copied);
                }
            }
        }
        let partitions = layout.partitions.iter();
        let partitions = partitions
            .map(|(id, it)| (id.clone(), (needed_bytes(weight(id)), it.replicas.clone())));
        Self { brokers, partitions: partitions.collect() }
    }

    /// `None` if the broker has the replica.
    fn need(&self, id: &Partition, broker: i32) -> Option<u64> {
        self.partitions.get(id).filter(|it| !it.1.contains(&broker)).map(|it| it.0)
    }

    fn is_cordoned(&self, broker: i32) -> bool {
        self.brokers.get(&broker).is_some_and(|it| it.is_cordoned)
    }

    /// Whether the plan may give `broker` a replica of the partition.
    pub(crate) fn fits(&self, id: &Partition, broker: i32) -> bool {
        let both = self.need(id, broker).zip(self.brokers.get(&broker));
        both.is_none_or(|(bytes, it)| {
            bytes <= it.largest_bytes && it.left_bytes >= i128::from(bytes)
        })
    }

    /// Counts a replica that the plan gives to `broker` with 1, or takes from it with -1.
    pub(crate) fn add(&mut self, id: &Partition, broker: i32, count: i64) {
        if let Some((bytes, room)) = self.need(id, broker).zip(self.brokers.get_mut(&broker)) {
            room.left_bytes -= i128::from(bytes) * i128::from(count);
        }
    }

    /// The room that is left after `wanted`.
    pub(crate) fn after(&self, wanted: &Assignment) -> Self {
        let mut rooms = self.clone();
        for (id, replicas) in wanted {
            replicas.iter().for_each(|broker| rooms.add(id, *broker, 1));
        }
        rooms
    }

    /// Refuses a plan that does not fit.
    pub(crate) fn check(&self, wanted: &Assignment) -> Outcome {
        let mut rooms = self.clone();
        for (id, broker) in wanted.iter().flat_map(|(id, to)| to.iter().map(move |it| (id, *it))) {
            if self.is_cordoned(broker) && !rooms.fits(id, broker) {
                return Err(Failure::line(format!(
                    "broker {broker} cannot take {}, because all of its log directories are in \
                     cordoned.log.dirs; remove one from that setting, or use another broker",
                    name(id)
                )));
            } else if !rooms.fits(id, broker) {
                let bytes = HumanBytes(self.need(id, broker).unwrap_or(0));
                return Err(Failure::line(format!(
                    "broker {broker} has too little free space for {} ({bytes}), because moves \
                     leave a tenth of each disk free; free disk space, add a broker, or move \
                     fewer replicas to it",
                    name(id)
                )));
            }
            rooms.add(id, broker, 1);
        }
        Ok(())
    }

    /// Whether one of `partitions` that `wanted` does not give to `broker` would not fit there.
    pub(crate) fn limits(
        &self,
        wanted: &Assignment,
        partitions: &[Partition],
        broker: i32,
    ) -> bool {
        let is_there = |id: &Partition| wanted.get(id).is_some_and(|it| it.contains(&broker));
        !self.is_cordoned(broker)
            && partitions.iter().any(|id| !is_there(id) && !self.fits(id, broker))
    }
}

#[cfg(test)]
impl Rooms {
    /// Each replica that is not in `present` needs one byte.
    pub(crate) fn of_bytes(brokers: &[(i32, u64)], present: &Assignment) -> Self {
        let room = |bytes: u64| Room {
            left_bytes: bytes.into(),
            largest_bytes: bytes,
            is_cordoned: false,
        };
        Self {
            brokers: brokers.iter().map(|(id, bytes)| (*id, room(*bytes))).collect(),
            partitions: present.iter().map(|(id, it)| (id.clone(), (1, it.clone()))).collect(),
        }
    }
}
