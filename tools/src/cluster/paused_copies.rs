//! Finds the new replicas whose copy waits for free space, and gives them another disk.
//!
//! A broker chooses the disk of a new replica without knowing how large that will be.

use std::collections::{BTreeMap, BTreeSet};

use millrace_net::client::admin::{Admin, LogDir};

use super::{
    disks::{Disks, needed_bytes, room_bytes, space_of},
    layout::{Layout, Partition, Sizes},
};

/// Moves one paused copy of each broker to a disk that has room for all of it. Returns the brokers
/// on which copies wait and none can move.
pub(crate) fn redirect(
    admin: &mut Admin,
    layout: &Layout,
    disks: &BTreeMap<i32, Disks>,
    sizes: &Sizes,
) -> BTreeSet<i32> {
    let needed = |id: &Partition| {
        let size = layout.partitions.get(id).and_then(|it| sizes.get(&(id.clone(), it.leader)));
        size.map_or(u64::MAX, |bytes| needed_bytes(*bytes))
    };
    let mut full = BTreeSet::new();
    for (broker, disks) in disks.iter().filter(|(_, it)| !it.has_copies()) {
        let is_new = |id: &Partition| {
            layout.moving.get(id).is_some_and(|it| it.adding.contains(broker))
                && layout.partitions.get(id).is_some_and(|it| !it.isr.contains(broker))
        };
        let paused: Vec<_> = disks.dirs.iter().flat_map(without_space).filter(is_new).collect();
        let Some(emptiest) = disks.dirs.iter().max_by_key(|it| room_bytes(it)) else { continue };
        let is_moved =
            paused.iter().find(|id| needed(id) <= room_bytes(emptiest)).is_some_and(|id| {
                admin.move_replica(disks.listed_as[id], &id.0, id.1, &emptiest.path).is_ok()
            });
        if !paused.is_empty() && !is_moved {
            full.insert(*broker);
        }
    }
    full
}

/// The replicas in `dir` that could not grow as copies.
fn without_space(dir: &LogDir) -> impl Iterator<Item = Partition> + '_ {
    let space = space_of(dir);
    let logs = dir.logs.iter();
    logs.filter(move |log| space.is_some_and(|it| !it.admits_copy(log.bytes.unsigned_abs())))
        .map(|log| (log.topic.as_str().into(), log.partition))
}
