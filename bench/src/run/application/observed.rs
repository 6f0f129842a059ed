//! What one process saw of an application, and the sum over several.
//!
//! Each process counts the replies to its own records, so those counts add up. All of them read the
//! other traffic in the reply topics, so that counts once.

use std::time::Duration;

use serde::{Deserialize, Serialize};

use crate::{latency::Distribution, recording::Sketch, result::ErrorExample};

/// The examples that are kept of one rule in one topic.
const EXAMPLES_MAX: usize = 3;

/// What was seen of the application in one load.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Observed {
    pub(crate) replies: Option<Replies>,
    pub(crate) group: Group,
    /// Why the replies or the lag are not known.
    pub(crate) failure: Option<String>,
}

/// What was seen of the watched group. One process watches it.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Group {
    /// The lag at the end of each second, where it is known.
    pub(crate) lags: Vec<Option<Lag>>,
    /// The same for each partition.
    pub(crate) partitions: Vec<PartitionLags>,
    /// Whether it reads only other topics than the load's, and those got no record.
    pub(crate) has_idle_topics: bool,
    /// Whether it has had no member and has committed nothing.
    pub(crate) is_stopped: bool,
}

/// What the group has not committed yet.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Lag {
    pub(crate) records: u64,
    /// The age of the oldest of those records; `None` if they cannot be read.
    pub(crate) seconds: Option<f64>,
    /// Whether an offset has changed since the previous sample.
    pub(crate) has_committed: bool,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct PartitionLags {
    pub(crate) topic: String,
    pub(crate) partition: i32,
    pub(crate) lags: Vec<Option<Lag>>,
}

/// What came back in one load. The counts leave out the records of the warm-up.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Replies {
    pub(crate) totals: Totals,
    /// Each second from the start, including the warm-up.
    pub(crate) seconds: Vec<SecondOfReplies>,
    /// By the number of the topic and the partition that the records were sent to.
    pub(crate) partitions: Vec<Vec<PartitionReplies>>,
    /// In the order of the load's reply topics.
    pub(crate) topics: Vec<TopicReplies>,
    pub(crate) examples: Examples,
    /// When the last reply to any record of the load came.
    pub(crate) last_heard: Option<Duration>,
    /// The seconds in which a reader of the reply topics had no time left.
    pub(crate) saturated_s: u64,
    /// Records in the reply topics that answer no record of the load.
    pub(crate) others: u64,
    /// Why the first of them that lacks the place to match by does.
    pub(crate) cause: Option<String>,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Totals {
    /// From when a record was due until its first reply.
    pub(crate) latency: Distribution,
    pub(crate) unanswered: u64,
    pub(crate) repeated: u64,
    /// Replies after their record's timeout.
    pub(crate) late: u64,
    /// The records of which any reply within the timeout was an error.
    pub(crate) errors: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SecondOfReplies {
    /// Those of the answered records that were due in it.
    pub(crate) latencies: Sketch,
    /// The other records that were due in it.
    pub(crate) unanswered: u64,
    /// The first replies that came in it.
    pub(crate) arrived: u64,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct PartitionReplies {
    pub(crate) latencies: Sketch,
    pub(crate) unanswered: u64,
    pub(crate) errors: u64,
    /// By the second in which the records were due, including the warm-up.
    pub(crate) seconds: Vec<SecondOfPartition>,
}

#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct SecondOfPartition {
    /// The shortest latency. A backlog in a partition delays all of its records.
    pub(crate) least_us: Option<u32>,
    pub(crate) unanswered: u32,
}

/// The replies in one topic that came within the timeout, including repeats.
#[derive(Clone, Copy, Debug, Default, Serialize, Deserialize)]
pub(crate) struct TopicReplies {
    pub(crate) replies: u64,
    pub(crate) errors: u64,
}

/// The first errors of each kind, so that a frequent one hides no other.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Examples(pub(crate) Vec<ErrorExample>);

/// The figures of a running load.
#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Latest {
    pub(crate) replies: Option<Totals>,
    pub(crate) lag: Option<Lag>,
}

/// The item `at`, for which `all` grows.
pub(super) fn entry<T: Default>(all: &mut Vec<T>, at: usize) -> &mut T {
    if at >= all.len() {
        all.resize_with(at + 1, T::default);
    }
    &mut all[at]
}

fn add_each<T: Default>(all: &mut Vec<T>, others: &[T], add: impl Fn(&mut T, &T)) {
    others.iter().enumerate().for_each(|(at, other)| add(entry(all, at), other));
}

impl Observed {
    /// Adds what another process saw of the same load.
    pub(crate) fn add(&mut self, other: Self) {
        if let Some(replies) = &other.replies {
            self.replies.get_or_insert_default().add(replies);
        }
        if !other.group.lags.is_empty() {
            self.group = other.group;
        }
        self.failure = self.failure.take().or(other.failure);
    }
}

impl Replies {
    pub(crate) fn add(&mut self, other: &Self) {
        self.totals.add(&other.totals);
        add_each(&mut self.seconds, &other.seconds, |sum, it| {
            sum.latencies.add(&it.latencies);
            sum.unanswered += it.unanswered;
            sum.arrived += it.arrived;
        });
        add_each(&mut self.partitions, &other.partitions, |sum, it| {
            add_each(sum, it, PartitionReplies::add);
        });
        add_each(&mut self.topics, &other.topics, |sum, it| {
            sum.replies += it.replies;
            sum.errors += it.errors;
        });
        other.examples.0.iter().for_each(|it| self.examples.offer(it.clone()));
        self.last_heard = self.last_heard.max(other.last_heard);
        self.saturated_s = self.saturated_s.max(other.saturated_s);
        self.others = self.others.max(other.others);
        self.cause = self.cause.take().or_else(|| other.cause.clone());
    }
}

impl Totals {
    fn add(&mut self, other: &Self) {
        self.latency.add(&other.latency);
        self.unanswered += other.unanswered;
        self.repeated += other.repeated;
        self.late += other.late;
        self.errors += other.errors;
    }
}

impl PartitionReplies {
    fn add(&mut self, other: &Self) {
        self.latencies.add(&other.latencies);
        self.unanswered += other.unanswered;
        self.errors += other.errors;
        add_each(&mut self.seconds, &other.seconds, |sum, it| {
            sum.least_us = sum.least_us.into_iter().chain(it.least_us).min();
            sum.unanswered += it.unanswered;
        });
    }
}

impl Examples {
    /// Whether there are too few for this `rule` in this `topic`.
    pub(super) fn lack(&self, topic: &str, rule: Option<&str>) -> bool {
        let alike = self.0.iter().filter(|it| it.topic == topic && it.rule.as_deref() == rule);
        alike.count() < EXAMPLES_MAX
    }

    pub(super) fn offer(&mut self, example: ErrorExample) {
        if self.lack(&example.topic, example.rule.as_deref()) {
            self.0.push(example);
        }
    }
}

impl Latest {
    /// Adds those of another process.
    pub(crate) fn add(&mut self, other: &Self) {
        if let Some(totals) = &other.replies {
            self.replies.get_or_insert_default().add(totals);
        }
        self.lag = self.lag.or(other.lag);
    }
}
