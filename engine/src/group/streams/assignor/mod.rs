//! The sticky task assignor. It spreads tasks over processes, and then over each one's members.
//!
//! The members of a process are threads that share a state directory. So a process never gets a
//! task twice, and a task that stays in its process keeps its state.

mod balance;
#[cfg(test)]
mod tests;

use std::{cmp::Reverse, collections::BTreeMap, sync::Arc};

use self::balance::{Claim, Loads};
use super::{
    call::{Role, TaskOffsets, Tasks},
    layout::Layout,
};

/// A member as the assignor sees it.
#[derive(Clone, Copy, Debug)]
pub(super) struct Candidate<'a> {
    pub(super) process: &'a str,
    /// Its previous target.
    pub(super) before: &'a Tasks,
    /// The state that it has found on its disk.
    pub(super) offsets: &'a TaskOffsets,
}

/// A subtopology ID and a partition.
type Task<'a> = (&'a Arc<str>, i32);

/// The target of each member, in order.
pub(super) fn assign(layout: &Layout, members: &[Candidate<'_>], standbys: usize) -> Vec<Tasks> {
    let mut targets = vec![Tasks::new(); members.len()];
    let mut processes = BTreeMap::<&str, Vec<usize>>::new();
    for (index, member) in members.iter().enumerate() {
        processes.entry(member.process).or_default().push(index);
    }
    let processes: Vec<Vec<usize>> = processes.into_values().collect();
    if processes.is_empty() {
        return targets;
    }
    let shares = assign_to_processes(layout, members, &processes, standbys);
    for (threads, share) in processes.iter().zip(shares) {
        let mut loads = Loads::new(vec![1; threads.len()]);
        for (role, tasks) in [Role::Active, Role::Standby].into_iter().zip(share) {
            let workers = threads.iter().map(|member| members[*member]).enumerate();
            let owners = loads.place(tasks.len(), claims(&tasks, workers));
            for ((id, partition), owner) in tasks.into_iter().zip(owners) {
                targets[threads[owner]].entry((role, id.clone())).or_default().insert(partition);
            }
        }
    }
    targets
}

/// The active and the standby tasks of each process.
fn assign_to_processes<'a>(
    layout: &'a Layout,
    members: &[Candidate<'_>],
    processes: &[Vec<usize>],
    standbys: usize,
) -> Vec<[Vec<Task<'a>>; 2]> {
    let tasks_of = |is_stateful: bool| {
        let ranges = layout.subtopologies.iter().filter(move |it| it.1.is_stateful == is_stateful);
        ranges.flat_map(|(id, range)| (0..range.count).map(move |partition| (id, partition)))
    };
    // Unclaimed tasks are dealt out in this order, which spreads the stateful ones evenly.
    let tasks: Vec<Task<'_>> = tasks_of(true).chain(tasks_of(false)).collect();
    let stateful = tasks_of(true).count();
    let workers = processes.iter().enumerate().flat_map(|(process, threads)| {
        threads.iter().map(move |member| (process, members[*member]))
    });
    let claims = claims(&tasks, workers);
    let mut loads = Loads::new(processes.iter().map(Vec::len).collect());
    let owners = loads.place(tasks.len(), claims.clone());
    let copies =
        loads.place_copies(&owners[..stateful], standbys, claims.filter(|it| it.task < stateful));
    let mut shares = vec![[Vec::new(), Vec::new()]; processes.len()];
    for (task, owner) in tasks.iter().zip(owners) {
        shares[owner][0].push(*task);
    }
    for (task, holders) in tasks.iter().zip(copies) {
        holders.into_iter().for_each(|holder| shares[holder][1].push(*task));
    }
    shares
}

/// The claims on `tasks`, strongest first: active tasks, standby tasks, and then state on disk by
/// its offset. Low partitions come first, so that a worker keeps some tasks of each subtopology.
fn claims<'a>(
    tasks: &[Task<'_>],
    workers: impl Iterator<Item = (usize, Candidate<'a>)>,
) -> std::vec::IntoIter<Claim> {
    let numbers: BTreeMap<Task<'_>, usize> = tasks.iter().copied().zip(0..).collect();
    let mut ranked = Vec::new();
    for (worker, member) in workers {
        let held = member.before.iter().flat_map(|((role, id), partitions)| {
            partitions.iter().map(move |partition| (*role, 0, (id, *partition)))
        });
        let stored = member.offsets.iter().map(|(it, at)| (Role::Warmup, *at, (&it.0, it.1)));
        ranked.extend(held.chain(stored).filter_map(|(role, offset, task)| {
            Some((role, Reverse(offset), task.1, *numbers.get(&task)?, worker))
        }));
    }
    ranked.sort_unstable();
    let claims = ranked.into_iter().map(|(.., task, worker)| Claim { task, worker });
    claims.collect::<Vec<_>>().into_iter()
}
