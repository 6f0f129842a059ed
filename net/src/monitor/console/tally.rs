//! The audit event for records that the console has read or sent. It has only topics, offsets and
//! counts, and never contents or the text of a search.

use std::{collections::BTreeMap, ops::Range};

use millrace_engine::io::oneshot;
use serde_json::json;

use super::Viewer;
use crate::audit::{Activity, Actor, Event, Outcome, Resource};

/// By topic: the number of records, and the first and the last offset in each partition.
#[derive(Default)]
pub(super) struct Tally {
    topics: BTreeMap<String, (usize, BTreeMap<i32, [i64; 2]>)>,
    /// The topic of a record that was not sent, or may not have been.
    pub(super) failure: Option<(String, Outcome)>,
}

impl Tally {
    /// Adds `count` records that lie within `offsets`.
    pub(super) fn add(&mut self, (topic, index): (&str, i32), offsets: Range<i64>, count: usize) {
        if !offsets.is_empty() {
            let (sum, partitions) = self.topics.entry(topic.to_owned()).or_default();
            let [first, last] = partitions.entry(index).or_insert([i64::MAX, i64::MIN]);
            *first = offsets.start.min(*first);
            *last = (offsets.end - 1).max(*last);
            *sum += count;
        }
    }

    /// The number of all records.
    pub(super) fn count(&self) -> usize {
        self.topics.values().map(|it| it.0).sum()
    }

    /// Records the event, unless it is empty. The result completes when that is committed.
    pub(super) fn record(
        self,
        viewer: &Viewer,
        (operation, activity): (&str, Activity),
        action: Option<&str>,
    ) -> Option<oneshot::Receiver<()>> {
        let done = self.topics.into_iter().map(|(topic, (count, offsets))| {
            (topic, json!({ "count": count, "offsets": offsets }), Outcome::Success)
        });
        let failed = self.failure.map(|(topic, outcome)| (topic, json!({ "count": 1 }), outcome));
        let resource = |(name, data, outcome)| Resource { kind: "Topic", name, data, outcome };
        let resources = done.chain(failed).map(resource).collect();
        let event =
            Event { actor: Actor { action, ..viewer.actor() }, operation, activity, resources };
        viewer.audit().is_on().then(|| viewer.audit().record(&event))
    }
}
