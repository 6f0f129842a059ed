use super::*;
use crate::io::fake::Random;

fn topic(number: u8) -> TopicId {
    TopicId([number; 16])
}

fn topics(partitions: &[i32]) -> BTreeMap<TopicId, i32> {
    (1..).map(topic).zip(partitions.iter().copied()).collect()
}

/// Members "m0", "m1" and so on, with what they read and had. Who reads the same shares it.
fn readers<'a>(
    names: &'a [String],
    reads: &[Vec<u8>],
    before: &'a [Assignment],
    topics: &BTreeMap<TopicId, i32>,
) -> Readers<'a> {
    let mut readers = Readers { topics: topics.clone(), ..Readers::default() };
    for ((name, reads), before) in names.iter().zip(reads).zip(before) {
        let reads: BTreeSet<TopicId> = reads.iter().copied().map(topic).collect();
        let known = readers.subscriptions.iter().position(|known| *known == reads);
        let subscription = known.unwrap_or_else(|| {
            readers.subscriptions.push(reads);
            readers.subscriptions.len() - 1
        });
        readers.all.push(Reader { member_id: name, instance_id: None, subscription, before });
    }
    readers
}

fn names(count: usize) -> Vec<String> {
    (0..count).map(|number| format!("m{number}")).collect()
}

fn load(assignment: &Assignment) -> usize {
    assignment.values().map(BTreeSet::len).sum()
}

/// Every partition that somebody reads is had once, by one who reads it.
fn check_whole(readers: &Readers<'_>, assignments: &[Assignment]) {
    let mut seen = Assignment::new();
    for (reader, assignment) in readers.all.iter().zip(assignments) {
        let reads = &readers.subscriptions[reader.subscription];
        for (topic, partitions) in assignment {
            assert!(reads.contains(topic), "{topic} is not read by {}", reader.member_id);
            assert!(!partitions.is_empty());
            for partition in partitions {
                let is_new = seen.entry(*topic).or_default().insert(*partition);
                assert!(is_new, "{topic}-{partition} has two owners");
            }
        }
    }
    let is_read = |topic: &TopicId| readers.subscriptions.iter().any(|reads| reads.contains(topic));
    let all = readers.topics.iter().filter(|(topic, count)| **count > 0 && is_read(topic));
    assert_eq!(seen, all.map(|(topic, count)| (*topic, (0..*count).collect())).collect());
}

#[test]
fn a_range_is_of_neighbours_and_the_same_in_equal_topics() {
    let (names, topics) = (names(3), topics(&[7, 7]));
    let (reads, before) = (vec![vec![1, 2]; 3], vec![Assignment::new(); 3]);
    let assigned = super::assign(Assignor::Range, &readers(&names, &reads, &before, &topics));
    let both = |range: std::ops::Range<i32>| {
        [1, 2].map(|number| (topic(number), range.clone().collect())).into_iter().collect()
    };
    assert_eq!(assigned, [both(0..3), both(3..5), both(5..7)]);
}

#[test]
fn static_members_have_their_range_by_their_own_names() {
    let (names, topics, before) = (names(3), topics(&[3]), vec![Assignment::new(); 3]);
    let mut readers = readers(&names, &[vec![1], vec![1], vec![1]], &before, &topics);
    readers.all[1].instance_id = Some("b");
    readers.all[2].instance_id = Some("a");
    let assigned = super::assign(Assignor::Range, &readers);
    let parts = assigned.iter().map(|assignment| assignment[&topic(1)].first().copied());
    assert_eq!(parts.collect::<Vec<_>>(), [Some(2), Some(1), Some(0)]);
}

#[test]
fn a_newcomer_takes_its_share_and_no_other_partition_moves() {
    let (names, topics) = (names(4), topics(&[10, 2]));
    let reads = vec![vec![1, 2]; 4];
    let nothing = vec![Assignment::new(); 4];
    let three = readers(&names[..3], &reads, &nothing, &topics);
    let mut before = super::assign(Assignor::Uniform, &three);
    assert!(before.iter().all(|assignment| load(assignment) == 4));
    before.push(Assignment::new());
    let after = super::assign(Assignor::Uniform, &readers(&names, &reads, &before, &topics));
    assert!(after.iter().all(|assignment| load(assignment) == 3));
    for (before, after) in before.iter().zip(&after).take(3) {
        for (topic, partitions) in after {
            assert!(partitions.is_subset(&before[topic]), "it is given nothing new");
        }
    }
}

#[test]
fn whoever_reads_whatever_all_is_shared_out_evenly() {
    let mut random = Random::new(5);
    for _ in 0..500 {
        let count = 1 + random.below(6);
        let partitions: Vec<i32> =
            (0..5).map(|_| i32::try_from(random.below(9)).expect("small")).collect();
        let (names, topics) = (names(count), topics(&partitions));
        let is_alike = random.chance(50);
        let all: Vec<u8> = (1..=5).collect();
        let some =
            |random: &mut Random| all.iter().copied().filter(|_| random.chance(50)).collect();
        let mut before = vec![Assignment::new(); count];
        for _ in 0..3 {
            let reads: Vec<Vec<u8>> = (0..count)
                .map(|_| if is_alike { all.clone() } else { some(&mut random) })
                .collect();
            let readers = readers(&names, &reads, &before, &topics);
            check_whole(&readers, &super::assign(Assignor::Range, &readers));
            let assigned = super::assign(Assignor::Uniform, &readers);
            check_whole(&readers, &assigned);
            // Nobody has two more than another who could take one of them.
            for (giver, from) in assigned.iter().enumerate() {
                for (taker, to) in assigned.iter().enumerate().filter(|(index, _)| *index != giver)
                {
                    let reads = &readers.subscriptions[readers.all[taker].subscription];
                    let could = from.keys().any(|topic| reads.contains(topic));
                    assert!(!could || load(from) < load(to) + 2, "{assigned:?}");
                }
            }
            before = assigned;
        }
    }
}
