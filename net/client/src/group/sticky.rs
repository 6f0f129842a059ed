//! The cooperative sticky way to assign partitions (KIP-429): as equal as can be, and everybody
//! keeps what they have where that allows it.
//!
//! A partition that changes hands is given to nobody at first: its old reader gives it up and joins
//! again, and only then does the new one get it. So no partition ever has two readers, though
//! nobody stops reading the others.

use std::{collections::BTreeMap, sync::Arc};

use millrace_base::types::lean::LeanCollect;

use super::{
    assignor::{Candidate, TopicSizes},
    subscription::Partitions,
};

type Partition = (Arc<str>, i32);

/// The partitions of each of `members`, in their order.
pub(crate) fn assign(members: &[Candidate], topics: &TopicSizes) -> Vec<Partitions> {
    let mut owners = claims(members, topics);
    let mut loads = vec![0_usize; members.len()];
    owners.values().flatten().for_each(|&owner| loads[owner] += 1);
    let readers = |topic: &Arc<str>| -> Vec<usize> {
        (0..members.len()).filter(|&at| members[at].subscription.topics.contains(topic)).collect()
    };
    let readers: BTreeMap<&Arc<str>, Vec<usize>> =
        topics.keys().map(|topic| (topic, readers(topic))).collect_map();
    for ((topic, _), owner) in owners.iter_mut().filter(|(_, owner)| owner.is_none()) {
        *owner = idlest(&readers[topic], &loads);
        owner.iter().for_each(|&owner| loads[owner] += 1);
    }
    // Each move brings two loads nearer to each other, so there is a last one.
    let mut is_moving = true;
    while is_moving {
        is_moving = false;
        for ((topic, _), owner) in &mut owners {
            let (Some(from), Some(to)) = (*owner, idlest(&readers[topic], &loads)) else {
                continue;
            };
            if loads[to] + 1 < loads[from] {
                *owner = Some(to);
                loads[from] -= 1;
                loads[to] += 1;
                is_moving = true;
            }
        }
    }
    hand_out(members, owners)
}

/// Who of `readers` has least; the first of several.
fn idlest(readers: &[usize], loads: &[usize]) -> Option<usize> {
    readers.iter().copied().min_by_key(|&reader| loads[reader])
}

/// Every partition, with the member that has it and may keep it. Where two say that they have it,
/// the one of the later generation is right, and of the same one neither.
fn claims(members: &[Candidate], topics: &TopicSizes) -> BTreeMap<Partition, Option<usize>> {
    let all = topics
        .iter()
        .flat_map(|(topic, &count)| (0..count).map(move |index| ((topic.clone(), index), None)));
    let mut owners: BTreeMap<Partition, Option<usize>> = all.collect_map();
    let mut latest: BTreeMap<&Partition, i32> = BTreeMap::new();
    for (at, member) in members.iter().enumerate() {
        let subscription = &member.subscription;
        for partition in &subscription.owned {
            let Some(owner) = owners.get_mut(partition) else { continue };
            if !subscription.topics.contains(&partition.0) {
                continue;
            }
            let before = latest.get(partition).copied();
            if before.is_none_or(|before| subscription.generation > before) {
                *owner = Some(at);
                latest.insert(partition, subscription.generation);
            } else if before == Some(subscription.generation) {
                *owner = None;
            }
        }
    }
    owners
}

/// The partitions of each member, without those that another one has to give up first.
fn hand_out(members: &[Candidate], owners: BTreeMap<Partition, Option<usize>>) -> Vec<Partitions> {
    let mut holders: BTreeMap<&Partition, usize> = BTreeMap::new();
    for member in members {
        for partition in &member.subscription.owned {
            *holders.entry(partition).or_default() += 1;
        }
    }
    let mut assigned = vec![Partitions::new(); members.len()];
    for (partition, owner) in owners {
        let Some(owner) = owner else { continue };
        let has_it = members[owner].subscription.owned.contains(&partition);
        let others = holders.get(&partition).copied().unwrap_or(0) - usize::from(has_it);
        if has_it || others == 0 {
            assigned[owner].insert(partition);
        }
    }
    assigned
}

#[cfg(test)]
mod tests {
    use super::{super::assignor::tests::*, *};

    /// Members join again with what they got until nothing changes; how often that took.
    fn settle(members: &mut [Candidate], topics: &TopicSizes) -> usize {
        for round in 0..10 {
            let assigned = assign(members, topics);
            let mut all: Vec<_> = assigned.iter().flatten().collect();
            let count = all.len();
            all.sort();
            all.dedup();
            assert_eq!(all.len(), count, "no partition has two readers");
            let is_settled =
                members.iter().zip(&assigned).all(|(one, new)| one.subscription.owned == *new);
            for (member, partitions) in members.iter_mut().zip(assigned) {
                member.subscription.owned = partitions;
                member.subscription.generation = i32::try_from(round).expect("few");
            }
            if is_settled {
                return round;
            }
        }
        panic!("it never settles: {members:?}");
    }

    fn loads(members: &[Candidate]) -> Vec<usize> {
        members.iter().map(|member| member.subscription.owned.len()).collect()
    }

    #[test]
    fn a_newcomer_gets_its_share_and_nobody_else_loses_more() {
        let topics = sizes(&[("a", 4), ("b", 5)]);
        let mut members = vec![member("1", None, &["a", "b"]), member("2", None, &["a", "b"])];
        assert_eq!(settle(&mut members, &topics), 1);
        assert_eq!(loads(&members), [5, 4]);
        let before = members.clone();
        members.push(member("3", None, &["a", "b"]));
        // Given up first, then handed over.
        let first = assign(&members, &topics);
        assert_eq!(first.iter().map(Partitions::len).collect::<Vec<_>>(), [3, 3, 0]);
        assert_eq!(settle(&mut members, &topics), 2);
        assert_eq!(loads(&members), [3, 3, 3]);
        for (before, now) in before.iter().zip(&members) {
            assert!(now.subscription.owned.is_subset(&before.subscription.owned));
        }
        members.remove(0);
        settle(&mut members, &topics);
        assert_eq!(loads(&members), [5, 4]);
    }

    #[test]
    fn members_with_topics_of_their_own_are_balanced_as_far_as_it_goes() {
        let topics = sizes(&[("a", 2), ("b", 6), ("gone", 0)]);
        let mut members = vec![
            member("1", None, &["a", "b"]),
            member("2", None, &["a"]),
            member("3", None, &["b", "missing"]),
        ];
        settle(&mut members, &topics);
        assert_eq!(loads(&members), [3, 2, 3]);
    }

    #[test]
    fn a_claim_of_an_old_generation_does_not_count() {
        let topics = sizes(&[("a", 2)]);
        let mut members = [member("1", None, &["a"]), member("2", None, &["a"])];
        let both: Partitions = [("a".into(), 0), ("a".into(), 1)].into();
        for (member, generation) in members.iter_mut().zip([3, 4]) {
            member.subscription.owned = both.clone();
            member.subscription.generation = generation;
        }
        let owners = claims(&members, &topics);
        assert!(owners.values().all(|owner| *owner == Some(1)), "{owners:?}");
        members[0].subscription.generation = 4;
        assert!(claims(&members, &topics).values().all(Option::is_none));
        settle(&mut members, &topics);
        assert_eq!(loads(&members), [1, 1]);
    }
}
