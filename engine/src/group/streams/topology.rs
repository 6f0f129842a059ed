//! An application's topology as its members send it, and the checks that need no metadata.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use crate::limits::{STREAMS_SUBTOPOLOGY_ID_BYTES_MAX, STREAMS_TOPOLOGY_ENTRIES_MAX};

/// The topics that an application reads and writes.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Topology {
    /// The version of the topology, which the application chooses.
    pub epoch: i32,
    /// The parts that run independently.
    pub subtopologies: Vec<Subtopology>,
}

/// A part of a topology. Its task N reads partition N of each of its input topics.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Subtopology {
    /// Its name in the topology.
    pub id: Arc<str>,
    /// The input topics that the user creates.
    pub sources: Vec<String>,
    /// The topics that back up its state stores.
    pub changelogs: Vec<InternalTopic>,
    /// The repartition topics that it writes.
    pub repartition_sinks: Vec<String>,
    /// The repartition topics that it reads.
    pub repartition_sources: Vec<InternalTopic>,
    /// The sets of input topics that it joins.
    pub copartition_groups: Vec<CopartitionGroup>,
}

/// A topic that the broker creates for an application.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct InternalTopic {
    /// Its name.
    pub name: String,
    /// Its partition count, or 0 if that follows from the source topics.
    pub partitions: i32,
    /// Its replication factor, or 0 for the broker's default.
    pub replication_factor: i16,
    /// Its settings.
    pub configs: Vec<(String, String)>,
}

/// Input topics that must have the same partition count.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct CopartitionGroup {
    /// Indexes into [`Subtopology::sources`].
    pub sources: Vec<i16>,
    /// Indexes into [`Subtopology::repartition_sources`].
    pub repartition_sources: Vec<i16>,
}

/// Partition counts by topic name.
pub(super) type Counts<'a> = BTreeMap<&'a str, i32>;

impl Topology {
    /// Every topic that it names.
    pub(crate) fn topics(&self) -> BTreeSet<&str> {
        self.subtopologies.iter().flat_map(Subtopology::topics).collect()
    }

    /// The number of elements in all its lists.
    pub(super) fn entries(&self) -> usize {
        let entries = |it: &Subtopology| {
            let groups = it.copartition_groups.iter();
            let indexes = groups.map(|it| 1 + it.sources.len() + it.repartition_sources.len());
            let configs = it.internal_topics().map(|topic| topic.configs.len());
            1 + it.topics().count() + indexes.chain(configs).sum::<usize>()
        };
        self.subtopologies.iter().map(entries).sum()
    }

    /// Fails with the reason if no set of topics could run this topology.
    pub(super) fn check(&self) -> Result<(), String> {
        if self.entries() > STREAMS_TOPOLOGY_ENTRIES_MAX {
            return Err(format!(
                "The topology has more than {STREAMS_TOPOLOGY_ENTRIES_MAX} subtopologies, topics \
                 and topic settings; split the application."
            ));
        }
        let (mut ids, mut inputs) = (BTreeSet::new(), BTreeSet::new());
        for subtopology in &self.subtopologies {
            subtopology.check()?;
            if !ids.insert(&subtopology.id) {
                return Err(format!("Subtopology {} is defined twice.", subtopology.id));
            }
            // The group has one offset for each partition. This also bounds the number of tasks.
            if let Some(topic) = subtopology.inputs().find(|topic| !inputs.insert(*topic)) {
                return Err(format!("Topic {topic} is an input of the topology twice."));
            }
        }
        let sources = self.subtopologies.iter().flat_map(|it| &it.sources);
        let counts = self.with_repartition_counts(sources.map(|it| (&**it, 1)).collect());
        match inputs.into_iter().find(|topic| !counts.contains_key(topic)) {
            None => Ok(()),
            Some(topic) => Err(format!(
                "The partition count of repartition topic {topic} cannot be computed, because no \
                 source topic leads to it."
            )),
        }
    }

    /// Adds the repartition topics to the counts of the source topics. A topic without a fixed
    /// count gets the largest count among the inputs of the subtopology that writes it.
    ///
    /// A foreign-key join has a cycle, so inputs whose count is not known yet are left out. As in
    /// Kafka, subtopologies are visited in rounds.
    pub(super) fn with_repartition_counts<'a>(&'a self, mut counts: Counts<'a>) -> Counts<'a> {
        let mut readers = BTreeMap::new();
        for (index, subtopology) in self.subtopologies.iter().enumerate() {
            for topic in &subtopology.repartition_sources {
                readers.insert(&topic.name, index);
                counts.extend((topic.partitions > 0).then_some((&*topic.name, topic.partitions)));
            }
        }
        let mut is_done = vec![false; self.subtopologies.len()];
        let mut visits: BTreeSet<_> = (0..is_done.len()).map(|index| (0, index)).collect();
        while let Some((round, index)) = visits.pop_first() {
            let subtopology = &self.subtopologies[index];
            let count = if is_done[index] { None } else { subtopology.task_count(&counts) };
            let Some(count) = count else { continue };
            is_done[index] = true;
            for sink in &subtopology.repartition_sinks {
                counts.entry(sink).or_insert(count);
                let visit = |&reader: &usize| (round + usize::from(reader < index), reader);
                visits.extend(readers.get(sink).map(visit));
            }
        }
        counts
    }
}

impl Subtopology {
    /// The topics that it reads.
    pub(super) fn inputs(&self) -> impl Iterator<Item = &str> {
        let repartitioned = self.repartition_sources.iter().map(|topic| &topic.name);
        self.sources.iter().chain(repartitioned).map(String::as_str)
    }

    pub(super) fn internal_topics(&self) -> impl Iterator<Item = &InternalTopic> {
        self.repartition_sources.iter().chain(&self.changelogs)
    }

    pub(super) fn topics(&self) -> impl Iterator<Item = &str> {
        let internal = self.internal_topics().map(|topic| &topic.name);
        self.sources.iter().chain(&self.repartition_sinks).chain(internal).map(String::as_str)
    }

    /// The largest known partition count among its inputs.
    pub(super) fn task_count(&self, counts: &Counts<'_>) -> Option<i32> {
        self.inputs().filter_map(|topic| counts.get(topic)).max().copied()
    }

    fn check(&self) -> Result<(), String> {
        let id = &self.id;
        if id.len() > STREAMS_SUBTOPOLOGY_ID_BYTES_MAX {
            let limit = STREAMS_SUBTOPOLOGY_ID_BYTES_MAX;
            return Err(format!("A subtopology ID is longer than {limit} bytes."));
        }
        if self.inputs().next().is_none() {
            return Err(format!("Subtopology {id} has no input topic."));
        }
        if let Some(topic) = self.changelogs.iter().find(|topic| topic.partitions != 0) {
            return Err(format!(
                "Changelog topic {} must have an undefined partition count, but it is set to {}.",
                topic.name, topic.partitions
            ));
        }
        if let Some(topic) = self.repartition_sources.iter().find(|topic| topic.partitions < 0) {
            return Err(format!("Topic {} has a negative partition count.", topic.name));
        }
        let is_valid = |group: &CopartitionGroup| {
            let found = select(&self.sources, &group.sources).count()
                + select(&self.repartition_sources, &group.repartition_sources).count();
            found == group.sources.len() + group.repartition_sources.len()
        };
        if !self.copartition_groups.iter().all(is_valid) {
            return Err(format!("A copartition group of subtopology {id} has an invalid index."));
        }
        Ok(())
    }
}

/// The elements at these indexes. It skips an index that is out of range.
pub(super) fn select<'a, T>(list: &'a [T], indexes: &'a [i16]) -> impl Iterator<Item = &'a T> {
    indexes.iter().filter_map(|index| list.get(usize::try_from(*index).ok()?))
}
