//! The topics that a group's members subscribe to, counted so that no heartbeat reads all members.

use std::collections::{BTreeMap, BTreeSet};

use crate::group::topics::{TopicSummary, View};

/// See the module.
#[derive(Debug, Default)]
pub(super) struct Subscriptions {
    /// The number of subscribers of each topic.
    counts: BTreeMap<String, usize>,
    /// The summary of these topics, with the version of the metadata that it was made from.
    cached: Option<(u64, TopicSummary)>,
}

impl Subscriptions {
    pub(super) fn add(&mut self, topics: &BTreeSet<String>) {
        for name in topics {
            *self.counts.entry(name.clone()).or_insert_with(|| {
                self.cached = None;
                0
            }) += 1;
        }
    }

    pub(super) fn remove(&mut self, topics: &BTreeSet<String>) {
        for name in topics {
            let count = self.counts.get_mut(name).expect("the member was counted");
            *count -= 1;
            if *count == 0 {
                self.counts.remove(name);
                self.cached = None;
            }
        }
    }

    pub(super) fn summary(&mut self, view: &View) -> TopicSummary {
        self.cached.take_if(|(version, _)| *version != view.version());
        let names = self.counts.keys().map(String::as_str);
        self.cached.get_or_insert_with(|| (view.version(), view.summarize(names))).1
    }
}
