//! What all threads of one load share, in whichever process: the scenario and the topics.

pub(super) mod groups;
pub(super) mod layout;

use std::sync::Arc;

use millrace_client::error::Result;
use serde::{Deserialize, Serialize};

use self::layout::TopicPart;
use super::{
    application::{Recipe, Watch},
    live::LiveFigures,
};
use crate::{
    partition_counts::PartitionCounts,
    payload::{Stamp, new_run},
    recording::Partition,
    records::Records,
    scenario::{Driver, Scenario, Timetable},
};

/// One load on one target.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Job {
    /// The load.
    pub(crate) scenario: Scenario,
    /// When its records are due.
    pub(crate) arrivals: Timetable,
    /// The values, if they come from a file or a topic.
    pub(crate) samples: Vec<Vec<u8>>,
    /// Addresses to ask first.
    pub(crate) servers: String,
    /// Where the records go.
    pub(crate) topics: Vec<TopicPart>,
    /// Number that its records bear.
    pub(crate) run: u32,
    /// Whether the consumers keep their latencies where a checkpoint finds them.
    pub(crate) is_live: bool,
    pub(crate) extras: Extras,
}

/// What the runner adds to some loads.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Extras {
    /// For a load with records of its own.
    pub(crate) recipe: Option<Recipe>,
    /// No worker gets these.
    #[serde(skip)]
    pub(crate) live: Option<Arc<LiveFigures>>,
}

/// The position of one client set among all. Producers, then consumers, are assigned round-robin.
#[derive(Clone, Copy, Debug, Serialize, Deserialize)]
pub(crate) struct SetPosition {
    /// From 0.
    pub(crate) number: usize,
    /// The number of client sets.
    pub(crate) count: usize,
}

impl SetPosition {
    fn has(self, client: usize) -> bool {
        client.checked_rem(self.count) == Some(self.number)
    }
}

impl Job {
    /// With a number of its own; fails when the scenario's trace cannot be read.
    pub(crate) fn new(scenario: &Scenario, servers: &str, topics: Vec<TopicPart>) -> Result<Self> {
        Ok(Self {
            scenario: scenario.clone(),
            arrivals: scenario.timetable()?,
            samples: Vec::new(),
            servers: servers.to_owned(),
            topics,
            run: new_run(),
            is_live: false,
            extras: Extras::default(),
        })
    }

    /// The same for a load with one topic, which is read from `starts` on.
    pub(crate) fn on_topic(
        scenario: &Scenario,
        servers: &str,
        name: &str,
        starts: Vec<(i32, i64)>,
    ) -> Result<Self> {
        Self::new(scenario, servers, vec![TopicPart { number: 0, name: name.to_owned(), starts }])
    }

    /// The number of partitions to read.
    pub(crate) fn partitions(&self) -> usize {
        self.topics.iter().map(|topic| topic.starts.len()).sum()
    }

    /// The partition of a record with a key, by the hash of the load's client. `None` without a key
    /// or for a null sink.
    pub(crate) fn partition_of(&self, stamp: Stamp, records: &Records) -> Option<Partition> {
        let topic = usize::try_from(layout::topic_of(stamp, &self.scenario)).ok()?;
        let partitions = u32::try_from(self.topics.get(topic)?.starts.len()).ok()?;
        let key = records.key(stamp)?.to_be_bytes();
        let hash = self.scenario.default_partitioner().hash(Some(&key))?;
        Some((topic, i32::try_from(hash.checked_rem(partitions)?).ok()?))
    }

    /// The names of the topics that producer `number` sends to in turn.
    pub(crate) fn topics_of(&self, number: u32) -> Vec<&str> {
        let own =
            layout::topics_of(&self.topics, number as usize, self.scenario.producers as usize);
        own.map(|topic| topic.name.as_str()).collect()
    }

    /// How often every record is read: once, afterwards, where nobody asked for consumers.
    pub(crate) fn subscriptions(&self) -> usize {
        match self.scenario.consumers {
            _ if self.partitions() == 0 || self.scenario.has_own_records() => 0,
            0 => usize::from(self.scenario.subscriptions > 0),
            _ => self.scenario.subscriptions as usize,
        }
    }

    /// The numbers of a client set's producers.
    pub(crate) fn producers(&self, place: SetPosition) -> impl Iterator<Item = u32> {
        (0..self.scenario.producers).filter(move |number| place.has(*number as usize))
    }

    /// Starts to watch the application for a client set, if that sends records of the user's own.
    pub(crate) fn watch_application(&self, place: SetPosition) -> Result<Option<Watch>> {
        let own = Vec::from_iter(self.producers(place));
        let recipe = self.extras.recipe.as_ref().filter(|_| !own.is_empty());
        recipe.map(|it| Watch::connect((&self.scenario, &self.servers), it, &own)).transpose()
    }

    /// Starts to count the partitions for a client set's native consumers without a group. Nobody
    /// adds any to a temporary topic.
    pub(crate) fn watch_partitions(
        &self,
        place: SetPosition,
    ) -> Result<Option<Arc<PartitionCounts>>> {
        let load = &self.scenario;
        let is_manual = load.driver == Driver::Native && !load.joins_groups() && !load.is_queue();
        if !is_manual || load.topic.is_empty() || self.consumers(place).next().is_none() {
            return Ok(None);
        }
        let topics = self.topics.iter().map(|it| (it.name.clone(), it.starts.len())).collect();
        PartitionCounts::watch(&self.servers, load.consumer_security().build()?, topics).map(Some)
    }

    /// Says how many of `count` workers get no client, if any.
    pub(crate) fn idle_workers(&self, count: usize) -> Option<String> {
        let places = (0..count).map(|number| SetPosition { number, count });
        let idle =
            places.filter(|it| self.producers(*it).count() + self.consumers(*it).count() == 0);
        let idle = Some(idle.count()).filter(|it| *it > 0)?;
        Some(format!(
            "{idle} of the {count} workers had no producer and no consumer; raise --producers or \
             --consumers, or use fewer workers"
        ))
    }

    /// Whether the members of consumer groups get their partitions before the load starts.
    pub(crate) fn joins_first(&self) -> bool {
        self.scenario.joins_groups() && self.scenario.consumer_delay_s == 0
    }

    /// What consumer `number` of `count` reads. A member of a group may get any part of its topics.
    fn parts_of(&self, number: usize, count: usize) -> Vec<TopicPart> {
        if self.scenario.joins_groups() {
            return layout::topics_of(&self.topics, number, count).cloned().collect();
        }
        layout::parts_of(&self.topics, number, count)
    }

    /// Subscription and partitions of each of a client set's consumers; there is none without a
    /// partition, unless a share group assigns them.
    pub(crate) fn consumers(
        &self,
        place: SetPosition,
    ) -> impl Iterator<Item = (usize, Vec<TopicPart>)> {
        // A consumer of another client library reads only one topic.
        let least = if self.scenario.driver == Driver::Native { 1 } else { self.topics.len() };
        let is_queue = self.scenario.is_queue();
        let most = if is_queue { usize::MAX } else { self.partitions() };
        let each = (self.scenario.consumers as usize).max(least).min(most);
        (0..self.subscriptions() * each)
            .filter(move |number| place.has(self.scenario.producers as usize + number))
            .map(move |number| (number / each, self.parts_of(number % each, each)))
            .filter(move |(_, parts)| is_queue || !parts.is_empty())
    }
}
