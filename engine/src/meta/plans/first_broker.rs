//! Chooses where the round over the brokers starts for new partitions.
//!
//! It starts at the brokers that lead least, and among those at random. A count alone would keep
//! every third topic on one of three brokers, and that may be the busy one of each application.

use std::{
    collections::BTreeMap,
    hash::{DefaultHasher, Hash, Hasher},
};

use crate::{
    limits::PLACEMENT_COUNTED_PARTITIONS_MAX,
    meta::{image::Image, records::partition::PartitionState},
    types::{NodeId, TopicId},
};

/// The preferred leaders and the replicas of each broker of a ring.
struct Counts(Vec<[usize; 2]>);

impl Counts {
    fn of<'a>(ring: &[NodeId], partitions: impl Iterator<Item = &'a PartitionState>) -> Self {
        let places: BTreeMap<_, usize> = ring.iter().zip(0..).collect();
        let mut counts = vec![[0; 2]; ring.len()];
        for (rank, node) in partitions.flat_map(|it| it.replicas.iter().enumerate()) {
            if let Some([leaders, replicas]) = places.get(node).map(|at| &mut counts[*at]) {
                *leaders += usize::from(rank == 0);
                *replicas += 1;
            }
        }
        Self(counts)
    }

    fn sum(&self, kind: usize, places: impl Iterator<Item = usize>) -> usize {
        places.map(|at| self.0[at % self.0.len()][kind]).sum()
    }
}

/// The number of the first of `count` new partitions of `topic` in the round over `ring`. Its
/// remainder names the leader, and its quotient the shift of the followers.
pub(super) fn first_number(
    image: &Image,
    ring: &[NodeId],
    topic: TopicId,
    count: usize,
    factor: usize,
) -> usize {
    let brokers = ring.len();
    if brokers == 1 || image.partition_count() == 0 {
        return 0;
    }
    let existing = image.topic_by_id(topic).map_or(&[][..], |it| &it.partitions);
    let is_counted = image.partition_count() <= PLACEMENT_COUNTED_PARTITIONS_MAX;
    let all = image.topics().take_while(|_| is_counted).flat_map(|it| &it.partitions);
    let counts = [Counts::of(ring, existing.iter()), Counts::of(ring, all)];
    let lot = |number: usize| {
        let mut hasher = DefaultHasher::new();
        (topic, existing.len(), number).hash(&mut hasher);
        hasher.finish()
    };
    // Whole rounds add the same to every broker.
    let rest = count % brokers;
    let leaders = |start| counts.each_ref().map(|it| it.sum(0, start..start + rest));
    let start = (0..brokers).min_by_key(|start| (leaders(*start), lot(*start))).unwrap_or(0);
    let replicas = |number: usize| {
        let followers = (number..number + rest).flat_map(|number| {
            let place = move |rank| number + 1 + (number / brokers + rank) % (brokers - 1);
            (0..factor.min(brokers) - 1).map(place)
        });
        counts.each_ref().map(|it| it.sum(1, followers.clone()))
    };
    let numbers = (0..brokers - 1).map(|shift| start + shift * brokers);
    numbers.min_by_key(|number| (replicas(*number), lot(brokers + number))).unwrap_or(start)
}
