//! Counts the partitions in each log directory for all shards, and chooses the directory of a new
//! one. It is locked only when a partition is created, opened, moved or deleted.

use std::{
    hash::{DefaultHasher, Hash, Hasher},
    sync::{Arc, Mutex, MutexGuard, PoisonError},
};

use crate::types::{IdMap, TopicId, TopicPartition};

/// The log directories of a node's partitions. Clones share them.
#[derive(Clone, Debug, Default)]
pub struct DiskUse(Arc<Mutex<Counts>>);

#[derive(Debug, Default)]
struct Counts {
    directories: IdMap<TopicPartition, usize>,
    /// The partitions in a directory: those of one topic, and with `None` all.
    counts: IdMap<(Option<TopicId>, usize), usize>,
}

impl Counts {
    fn of(&self, topic: Option<TopicId>, at: usize) -> usize {
        self.counts.get(&(topic, at)).copied().unwrap_or(0)
    }

    fn insert(&mut self, id: TopicPartition, at: usize) {
        self.remove(id);
        self.directories.insert(id, at);
        for topic in [Some(id.topic), None] {
            *self.counts.entry((topic, at)).or_default() += 1;
        }
    }

    fn remove(&mut self, id: TopicPartition) {
        let Some(at) = self.directories.remove(&id) else { return };
        for topic in [Some(id.topic), None] {
            match self.of(topic, at) - 1 {
                0 => self.counts.remove(&(topic, at)),
                left => self.counts.insert((topic, at), left),
            };
        }
    }
}

impl DiskUse {
    fn lock(&self) -> MutexGuard<'_, Counts> {
        self.0.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Chooses among `candidates`, each a directory with its drawback, and counts the partition
    /// there. After the drawback come the topic's partitions, and then all. A tie is decided at
    /// random, because every third topic may be a busy one.
    pub(in crate::shard) fn choose<Drawback: Ord>(
        &self,
        id: TopicPartition,
        candidates: impl Iterator<Item = (usize, Drawback)>,
    ) -> usize {
        let mut counts = self.lock();
        counts.remove(id);
        let lot = |at: usize| {
            let mut hasher = DefaultHasher::new();
            (id, at).hash(&mut hasher);
            // The first topic of a node starts in the first directory, as in Kafka.
            let is_only_topic = counts.counts.keys().all(|it| it.0.is_none_or(|it| it == id.topic));
            if is_only_topic { 0 } else { hasher.finish() }
        };
        let ranked = candidates.map(|(at, drawback)| {
            (drawback, counts.of(Some(id.topic), at), counts.of(None, at), lot(at), at)
        });
        let at = ranked.min().map_or(0, |it| it.4);
        counts.insert(id, at);
        at
    }

    /// Notes that the partition is in the log directory `at`.
    pub(in crate::shard) fn insert(&self, id: TopicPartition, at: usize) {
        self.lock().insert(id, at);
    }

    /// Notes that the partition has left the node.
    pub(in crate::shard) fn remove(&self, id: TopicPartition) {
        self.lock().remove(id);
    }

    #[cfg(test)]
    pub(in crate::shard) fn count(&self, at: usize) -> usize {
        self.lock().of(None, at)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{io::fake::Random, types::PartitionIndex};

    /// The topics of a node, each with whether it is busy and the disks of its partitions.
    struct Node {
        disks: usize,
        used: DiskUse,
        topics: Vec<(TopicId, bool, Vec<usize>)>,
    }

    fn id_of(topic: TopicId, index: usize) -> TopicPartition {
        TopicPartition { topic, partition: PartitionIndex(index.try_into().expect("few")) }
    }

    impl Node {
        fn grow(&mut self, at: usize, count: usize) {
            let (topic, _, disks) = &mut self.topics[at];
            for index in disks.len()..disks.len() + count {
                disks.push(
                    self.used.choose(id_of(*topic, index), (0..self.disks).map(|it| (it, ()))),
                );
            }
        }

        fn counts(&self, is_counted: impl Fn(TopicId, bool) -> bool) -> Vec<usize> {
            let disks = self.topics.iter().filter(|it| is_counted(it.0, it.1)).flat_map(|it| &it.2);
            (0..self.disks).map(|at| disks.clone().filter(|it| **it == at).count()).collect()
        }
    }

    fn spread(counts: &[usize]) -> usize {
        counts.iter().max().expect("a disk") - counts.iter().min().expect("a disk")
    }

    #[test]
    fn no_pattern_of_creating_growing_and_deleting_skews_the_disks() {
        let mut random = Random::new(1);
        for (disks, period) in (1..=12).flat_map(|disks| [1, 2, 3, disks].map(|it| (disks, it))) {
            let mut node = Node { disks, used: DiskUse::default(), topics: Vec::new() };
            let (size, added) = (random.pick(&[1, 1, 2, disks + 1, 16]), random.below(3));
            let deleted = random.below(period);
            for _ in 0..40 * disks {
                for step in 0..period {
                    let topic = TopicId(std::array::from_fn(|_| random.byte()));
                    node.topics.push((topic, step == 0, Vec::new()));
                    node.grow(node.topics.len() - 1, size);
                }
                node.grow(node.topics.len() - period, added);
                for (topic, _, disks) in node.topics.split_off(node.topics.len() - deleted) {
                    (0..disks.len()).for_each(|index| node.used.remove(id_of(topic, index)));
                }
            }
            let (all, busy) = (node.counts(|_, _| true), node.counts(|_, is_busy| is_busy));
            let case = format!("{period} topics of {size}: {all:?}, of which are busy {busy:?}");
            assert_eq!(all, Vec::from_iter((0..disks).map(|at| node.used.count(at))));
            assert!(spread(&all) <= 4, "{case}");
            let mean = busy.iter().sum::<usize>() / disks;
            assert!(busy.iter().all(|it| *it * 2 <= mean * 3), "{case}");
            for (topic, ..) in node.topics.iter().take(20) {
                assert!(spread(&node.counts(|it, _| it == *topic)) <= 1, "{case}");
            }
        }
    }
}
