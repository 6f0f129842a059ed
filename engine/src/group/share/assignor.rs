//! The `simple` assignor of share groups.
//!
//! Topics with the same subscribers form a pool. Within a pool, every partition gets a member and
//! every member a partition. Partitions are shared only if the members outnumber them.

use std::{
    cmp::Reverse,
    collections::{BTreeMap, VecDeque},
};

use super::record::Share;
use crate::{
    group::{
        assignor::Assignment,
        members::Candidate,
        topics::{KnownTopic, View},
    },
    types::TopicId,
};

type Partition = (TopicId, i32);

/// The target of each member, in their order.
pub(super) fn assign(members: &[Candidate<Share>], view: &View) -> Vec<Assignment> {
    let mut subscribers = BTreeMap::<&str, Vec<usize>>::new();
    for (at, member) in members.iter().enumerate() {
        member.profile.topics.iter().for_each(|it| subscribers.entry(it).or_default().push(at));
    }
    let mut pools = BTreeMap::<Vec<usize>, Vec<KnownTopic>>::new();
    for (name, subscribers) in subscribers {
        pools.entry(subscribers).or_default().extend(view.by_name(name));
    }
    let mut targets = vec![Assignment::new(); members.len()];
    for (subscribers, topics) in pools {
        let mut shares: Vec<_> =
            subscribers.iter().map(|at| held(&members[*at], &topics)).collect();
        let partitions = topics.iter().flat_map(|it| (0..it.partitions).map(|at| (it.id, at)));
        balance(&mut shares, &partitions.collect::<Vec<_>>());
        for (at, share) in subscribers.into_iter().zip(shares) {
            for (topic, index) in share {
                targets[at].entry(topic).or_default().insert(index);
            }
        }
    }
    targets
}

/// The partitions of `topics` in a member's previous target.
fn held(member: &Candidate<Share>, topics: &[KnownTopic]) -> Vec<Partition> {
    let held = topics.iter().filter_map(|it| member.before.as_ref()?.get_key_value(&it.id));
    held.flat_map(|(topic, indexes)| indexes.iter().map(|index| (*topic, *index))).collect()
}

/// Spreads `partitions` evenly over the members' `shares`, which keep as much as they can.
fn balance(shares: &mut [Vec<Partition>], partitions: &[Partition]) {
    let (members, sharing) = (shares.len(), shares.len().div_ceil(partitions.len().max(1)));
    let places = partitions.len() * sharing;
    let quota = |rank: usize| places / members + usize::from(rank < places % members);
    let mut free: BTreeMap<_, _> = partitions.iter().map(|it| (*it, sharing)).collect();
    let mut shares: Vec<_> = shares.iter_mut().collect();
    shares.sort_by_key(|share| Reverse(share.len()));
    for (rank, share) in shares.iter_mut().enumerate() {
        share.truncate(quota(rank));
        share.retain(|it| free.get_mut(it).filter(|free| **free > 0).map(|it| *it -= 1).is_some());
    }
    let mut free: VecDeque<_> = free.into_iter().filter(|(_, free)| *free > 0).collect();
    for (rank, share) in shares.into_iter().enumerate() {
        // With sharing, a quota is at most 2. A member stays below it if only its own is left.
        while share.len() < quota(rank)
            && let Some(at) = free.iter().position(|(it, _)| share.first() != Some(it))
            && let Some((partition, places)) = free.remove(at)
        {
            share.push(partition);
            free.extend((places > 1).then_some((partition, places - 1)));
        }
    }
}
