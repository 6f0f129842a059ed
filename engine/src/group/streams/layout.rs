//! Fits a topology to the cluster's topics: sizes its internal topics and counts its tasks.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use super::{
    call::{Status, StatusCode},
    topology::{CopartitionGroup, Counts, InternalTopic, Subtopology, Topology, select},
};

/// How many topics a status names.
const TOPICS_NAMED: usize = 3;

/// A topology whose topics all exist with the right partition counts.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct Layout {
    /// By subtopology ID.
    pub(super) subtopologies: BTreeMap<Arc<str>, TaskRange>,
}

/// The tasks of one subtopology.
#[derive(Debug, Default, PartialEq, Eq)]
pub(super) struct TaskRange {
    pub(super) count: i32,
    /// Whether the tasks have a changelog, which a standby task can follow.
    pub(super) is_stateful: bool,
    /// The input topics with their partition counts.
    pub(super) inputs: Vec<(Arc<str>, i32)>,
}

/// Why a topology cannot run yet.
#[derive(Debug, PartialEq, Eq)]
pub(super) struct NotReady {
    pub(super) status: Status,
    /// The internal topics to create, with their partition counts.
    pub(super) missing: Vec<InternalTopic>,
}

/// The partition count of a topic, if it exists.
type Existing<'a> = &'a dyn Fn(&str) -> Option<i32>;

impl Layout {
    pub(super) fn of(topology: &Topology, existing: Existing<'_>) -> Result<Self, NotReady> {
        let sources = source_counts(topology, existing)?;
        let mut counts = topology.with_repartition_counts(sources.clone());
        for subtopology in &topology.subtopologies {
            for group in &subtopology.copartition_groups {
                copartition(subtopology, group, existing, &mut counts)?;
            }
        }
        let mut layout = Self::default();
        let mut internal = BTreeMap::<&str, (&InternalTopic, i32)>::new();
        for subtopology in &topology.subtopologies {
            let count = subtopology.task_count(&counts).unwrap_or(0);
            // An optimized table uses its source topic as its changelog.
            for topic in subtopology.internal_topics().filter(|it| !sources.contains_key(&*it.name))
            {
                let (_, wanted) = internal.entry(&topic.name).or_insert((topic, 0));
                *wanted = counts.get(&*topic.name).copied().unwrap_or(count.max(*wanted));
            }
            let inputs = subtopology.inputs().filter_map(|it| Some((it.into(), *counts.get(it)?)));
            let is_stateful = !subtopology.changelogs.is_empty();
            let range = TaskRange { count, is_stateful, inputs: inputs.collect() };
            layout.subtopologies.insert(subtopology.id.clone(), range);
        }
        check_internal_topics(internal.into_values(), existing)?;
        Ok(layout)
    }

    /// The number of active tasks.
    pub(super) fn task_count(&self) -> usize {
        self.subtopologies.values().map(|it| usize::try_from(it.count).unwrap_or(0)).sum()
    }
}

impl NotReady {
    fn new(code: StatusCode, detail: String) -> Self {
        Self { status: Status { code, detail }, missing: Vec::new() }
    }
}

fn source_counts<'a>(
    topology: &'a Topology,
    existing: Existing<'_>,
) -> Result<Counts<'a>, NotReady> {
    let (mut counts, mut missing) = (Counts::new(), BTreeSet::new());
    for topic in topology.subtopologies.iter().flat_map(|it| &it.sources) {
        match existing(topic) {
            Some(count) => _ = counts.insert(topic, count),
            None => _ = missing.insert(topic.as_str()),
        }
    }
    if missing.is_empty() {
        return Ok(counts);
    }
    let detail = format!("Source topics {} are missing.", summary(missing.into_iter()));
    Err(NotReady::new(StatusCode::MissingSourceTopics, detail))
}

/// Gives the topics of a group one partition count. Source topics and repartition topics with a
/// fixed count decide it. Without any of those, the largest count wins.
fn copartition<'a>(
    subtopology: &'a Subtopology,
    group: &'a CopartitionGroup,
    existing: Existing<'_>,
    counts: &mut Counts<'a>,
) -> Result<(), NotReady> {
    let (fixed, flexible): (Vec<&InternalTopic>, Vec<_>) =
        select(&subtopology.repartition_sources, &group.repartition_sources)
            .partition(|topic| topic.partitions > 0);
    let fixed: Counts<'_> = select(&subtopology.sources, &group.sources)
        .chain(fixed.into_iter().map(|topic| &topic.name))
        .filter_map(|name| Some((name.as_str(), *counts.get(name.as_str())?)))
        .collect();
    if fixed.values().min() != fixed.values().max() {
        // One topic for each count is enough to show the conflict.
        let mut seen = BTreeSet::new();
        let examples = fixed.iter().filter(|(_, count)| seen.insert(**count)).take(TOPICS_NAMED);
        let examples: Vec<_> = examples.map(|(name, count)| format!("{name}={count}")).collect();
        let detail = format!(
            "Following topics do not have the same number of partitions: [{{{}}}]",
            examples.join(", ")
        );
        return Err(NotReady::new(StatusCode::IncorrectlyPartitionedTopics, detail));
    }
    let current = |it: &&InternalTopic| existing(&it.name).or(counts.get(&*it.name).copied());
    let largest = flexible.iter().filter_map(current).max();
    if let Some(count) = fixed.into_values().next().or(largest) {
        counts.extend(flexible.into_iter().map(|topic| (&*topic.name, count)));
    }
    Ok(())
}

fn check_internal_topics<'a>(
    wanted: impl Iterator<Item = (&'a InternalTopic, i32)>,
    existing: Existing<'_>,
) -> Result<(), NotReady> {
    let mut missing = Vec::new();
    for (topic, partitions) in wanted {
        match existing(&topic.name) {
            None => missing.push(InternalTopic { partitions, ..topic.clone() }),
            Some(found) if found == partitions => {}
            Some(found) => {
                let detail = format!(
                    "Existing topic {} has different number of partitions: expected {partitions}, \
                     found {found}",
                    topic.name
                );
                return Err(NotReady::new(StatusCode::IncorrectlyPartitionedTopics, detail));
            }
        }
    }
    if missing.is_empty() {
        return Ok(());
    }
    let names = summary(missing.iter().map(|topic| &*topic.name));
    let detail = format!("Internal topics are missing: {names}");
    Err(NotReady { missing, ..NotReady::new(StatusCode::MissingInternalTopics, detail) })
}

/// The first few names, and the number of the others.
fn summary<'a>(mut names: impl Iterator<Item = &'a str>) -> String {
    let first = names.by_ref().take(TOPICS_NAMED).collect::<Vec<_>>().join(", ");
    match names.count() {
        0 => first,
        more => format!("{first} and {more} additional topics"),
    }
}
