//! Properties of the assignor, over seeded histories of groups.

use std::collections::BTreeSet;

use super::*;
use crate::{
    fuzz::{Random, slow_runs},
    group::streams::layout::TaskRange,
};

#[derive(Clone, Debug, Default, PartialEq)]
struct Member {
    process: String,
    tasks: Tasks,
    offsets: TaskOffsets,
}

fn layout(ranges: &[(usize, bool)]) -> Layout {
    let range = |(id, &(count, is_stateful)): (usize, &(usize, bool))| {
        let count = i32::try_from(count).expect("few tasks");
        (id.to_string().into(), TaskRange { count, is_stateful, inputs: Vec::new() })
    };
    Layout { subtopologies: ranges.iter().enumerate().map(range).collect() }
}

fn random_layout(random: &mut Random) -> Layout {
    let ranges = (0..=random.below(4)).map(|_| (1 + random.below(12), random.chance(60)));
    layout(&ranges.collect::<Vec<_>>())
}

fn member(process: usize) -> Member {
    Member { process: format!("p{process}"), ..Member::default() }
}

fn reassign(layout: &Layout, members: &mut [Member], standbys: usize) {
    let candidates: Vec<_> = members
        .iter()
        .map(|it| Candidate { process: &it.process, before: &it.tasks, offsets: &it.offsets })
        .collect();
    let targets = assign(layout, &candidates, standbys);
    members.iter_mut().zip(targets).for_each(|(member, tasks)| member.tasks = tasks);
}

fn held(member: &Member, role: Role) -> BTreeSet<Task<'_>> {
    let of_role = member.tasks.iter().filter(|(key, _)| key.0 == role);
    of_role.flat_map(|(key, partitions)| partitions.iter().map(|it| (&key.1, *it))).collect()
}

fn assert_complete(layout: &Layout, members: &[Member], standbys: usize) {
    let processes = members.iter().map(|it| &it.process).collect::<BTreeSet<_>>().len();
    let (mut found, mut in_process) = (BTreeMap::new(), BTreeSet::new());
    for member in members {
        for (index, role) in [Role::Active, Role::Standby, Role::Warmup].into_iter().enumerate() {
            for task in held(member, role) {
                found.entry(task).or_insert([0; 3])[index] += 1;
                assert!(in_process.insert((&member.process, task)), "{task:?} twice in a process");
            }
        }
    }
    let expected = layout.subtopologies.iter().flat_map(|(id, range)| {
        let copies = if range.is_stateful { standbys.min(processes - 1) } else { 0 };
        (0..range.count).map(move |partition| ((id, partition), [1, copies, 0]))
    });
    assert_eq!(found, expected.collect());
}

fn assert_balanced(members: &[Member]) {
    let active = |member: &Member| held(member, Role::Active).len();
    let total = |member: &Member| active(member) + held(member, Role::Standby).len();
    let of_process = |member: &Member| {
        let threads = members.iter().filter(|it| it.process == member.process);
        (threads.clone().map(active).sum::<usize>(), threads.count())
    };
    for (a, b) in members.iter().flat_map(|a| members.iter().map(move |b| (a, b))) {
        assert!(active(a) <= active(b) + 1, "{a:?} and {b:?}");
        assert!(a.process != b.process || total(a) <= total(b) + 1, "{a:?} and {b:?}");
        let ((a_tasks, a_threads), (b_tasks, b_threads)) = (of_process(a), of_process(b));
        assert!(a_tasks * b_threads <= (b_tasks + 1) * a_threads, "{a:?} and {b:?}");
    }
}

#[test]
fn every_assignment_is_complete_balanced_and_stable() {
    slow_runs(300, |random| {
        let (mut layout, mut standbys) = (random_layout(random), random.below(3));
        let mut members = vec![member(0)];
        for _ in 0..12 {
            let any = random.below(members.len());
            match random.below(10) {
                0 => layout = random_layout(random),
                1 => standbys = random.below(4),
                2 => members[any].process = member(random.below(5)).process,
                3 | 4 if members.len() > 1 => drop(members.remove(any)),
                _ => members.insert(any, member(random.below(5))),
            }
            reassign(&layout, &mut members, standbys);
            assert_complete(&layout, &members, standbys);
            assert_balanced(&members);
            let before = members.clone();
            reassign(&layout, &mut members, standbys);
            assert_eq!(members, before, "nothing changed, so nothing moves");
        }
    });
}

#[test]
fn active_tasks_move_only_to_a_new_process_or_from_a_lost_one() {
    slow_runs(300, |random| {
        let (layout, standbys) = (random_layout(random), random.below(3));
        let mut members: Vec<_> = (0..=random.below(6)).map(member).collect();
        reassign(&layout, &mut members, standbys);
        let before = members.clone();
        members.push(member(9));
        reassign(&layout, &mut members, standbys);
        for (old, new) in before.iter().zip(&members) {
            assert!(held(new, Role::Active).is_subset(&held(old, Role::Active)));
        }
        let moved = held(&members[before.len()], Role::Active).len();
        assert_eq!(moved, layout.task_count() / members.len());
        members.remove(random.below(members.len()));
        let before = members.clone();
        reassign(&layout, &mut members, standbys);
        for (old, new) in before.iter().zip(&members) {
            assert!(held(old, Role::Active).is_subset(&held(new, Role::Active)));
        }
    });
}

#[test]
fn a_lost_task_goes_to_its_standby() {
    for lost in 0..4 {
        let (layout, mut members) = (layout(&[(4, true)]), Vec::from([0, 1, 2, 3].map(member)));
        reassign(&layout, &mut members, 1);
        let lost = members.remove(lost);
        let tasks = held(&lost, Role::Active);
        let standby = members.iter().position(|it| tasks.is_subset(&held(it, Role::Standby)));
        reassign(&layout, &mut members, 1);
        assert!(tasks.is_subset(&held(&members[standby.expect("a standby")], Role::Active)));
    }
}

#[test]
fn a_new_process_gets_standbys_and_a_part_of_each_subtopology() {
    let (layout, mut members) = (layout(&[(6, true), (6, true)]), vec![member(0)]);
    for process in 1..3 {
        reassign(&layout, &mut members, 1);
        members.push(member(process));
    }
    reassign(&layout, &mut members, 1);
    for member in &members {
        assert_eq!(member.tasks[&(Role::Active, "0".into())].len(), 2);
        assert_eq!(held(member, Role::Standby).len(), 4);
    }
}

#[test]
fn after_a_restart_a_task_goes_to_its_newest_state() {
    let mut members = [0, 1, 2].map(member);
    members[0].offsets.insert(("0".into(), 0), 5);
    members[1].offsets.insert(("unknown".into(), 0), 99);
    members[2].offsets.insert(("0".into(), 0), 9);
    reassign(&layout(&[(1, true)]), &mut members, 1);
    let roles = members.map(|it| it.tasks.into_keys().next().map(|key| key.0));
    assert_eq!(roles, [Some(Role::Standby), None, Some(Role::Active)]);
}
