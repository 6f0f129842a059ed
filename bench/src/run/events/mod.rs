//! The events of a load, and carrying them out on schedule.
//!
//! An event is a fault of a node, or an activity that needs only Kafka's protocol. Invariant: an
//! activity changes only the load's temporary topics and those of [`topics`], so deleting these
//! undoes everything. Failure behaviour: an event that the target cannot do is skipped. One that
//! fails makes the load invalid, but the load and the other activities go on.

mod data;
mod deployment;
mod maintenance;
mod roll;
mod schedule;
mod task;
#[cfg(test)]
mod tests;
mod traffic;

use std::{ops::Range, time::Duration};

use millrace_client::error::ClientError;
pub(crate) use schedule::Schedule;
use serde::{Deserialize, Serialize};

use crate::{
    result::Activity,
    scenario::{Fault, Scenario},
    security,
};

/// What became of one entry of the schedule.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Occurrence {
    pub(crate) entry: Fault,
    /// Since the start of the load; `None` if it did not begin.
    pub(crate) span: Option<Range<Duration>>,
    pub(crate) outcome: Step<Work>,
}

/// What an event has done.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) struct Work {
    /// In the unit of the event.
    pub(crate) amount: u64,
    pub(crate) rate_per_s: Option<f64>,
    pub(crate) text: String,
}

impl Work {
    fn new(amount: u64, text: String) -> Self {
        Self { amount, rate_per_s: None, text }
    }
}

/// Why an event was not done.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub(crate) enum Stop {
    Skipped(String),
    Failed(String),
    Interrupted,
}

pub(crate) type Step<T = ()> = Result<T, Stop>;

impl From<String> for Stop {
    fn from(cause: String) -> Self {
        Self::Failed(cause)
    }
}

impl From<ClientError> for Stop {
    fn from(error: ClientError) -> Self {
        if error.is_authorization_failure()
            || error.is_unsupported_api()
            || error.is_policy_violation()
        {
            Self::Skipped(error.to_string())
        } else {
            Self::Failed(error.to_string())
        }
    }
}

/// `load` with no more replicas than `servers` has brokers, so that it runs on any cluster.
pub(crate) fn fit_replicas(load: &Scenario, servers: &str) -> Result<Scenario, ClientError> {
    let mut admin = security::admin(servers, &load.producer_security().build()?)?;
    let brokers = i16::try_from(admin.metadata(Some(&[]))?.brokers.len()).unwrap_or(i16::MAX);
    Ok(Scenario { replication_factor: load.replication_factor.min(brokers), ..load.clone() })
}

/// The topics that the events of `scenario` may create, if its first topic is called `first`.
pub(crate) fn topics(scenario: &Scenario, first: &str) -> Vec<String> {
    let has_topic = |(it, _): (Activity, u64)| it.has_data() || it == Activity::TopicChurn;
    let entries = scenario.faults.iter().enumerate();
    let entries = entries.filter(|it| it.1.activity().is_some_and(has_topic));
    entries.map(|(index, entry)| topic_name(first, index, entry)).collect()
}

fn topic_name(first: &str, index: usize, entry: &Fault) -> String {
    format!("{first}-event-{}-{}", index + 1, entry.name())
}
