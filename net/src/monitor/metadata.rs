//! Keeps the newest metadata image, and logs and counts what changes from one image to the next.
//!
//! Every node logs every change. A change of a partition is counted only by its leader, so that a
//! sum over all nodes counts it once.

use std::{
    collections::BTreeSet,
    fmt,
    sync::{Arc, Mutex},
    time::Instant,
};

use millrace_engine::{
    config::Overrides,
    limits::{EVENT_LINES_MAX, EVENT_LINES_PERIOD, EVENT_TEXT_CHARS},
    meta::{Image, NO_LEADER, PartitionState, Topic},
    notice::{Level, RateLimit},
    quota::{Entity, Quotas},
    text::shown_value,
    types::{NodeId, lean::LeanCollect},
};

use super::lock;
use crate::{limits::PARTITIONS_PER_LINE, security::LatestImage};

/// The replication factor that the warning about a single replica suggests.
const USUAL_REPLICAS: usize = 3;

/// Changes of the partitions that this node leads.
#[derive(Clone, Copy, Default)]
pub(super) struct ChangeCounts {
    pub(super) elections: u64,
    pub(super) unclean_elections: u64,
    pub(super) isr_shrinks: u64,
    pub(super) isr_expands: u64,
}

/// See the module.
#[derive(Default)]
pub(crate) struct MetadataWatch {
    /// Only held to copy or replace its contents.
    latest: Mutex<Latest>,
    /// Only the publishing thread takes it.
    log: Mutex<ChangeLog>,
    for_logins: LatestImage,
}

#[derive(Default)]
struct Latest {
    image: Option<Arc<Image>>,
    /// Until then the node replays old changes, which are no news.
    has_begun: bool,
    counts: ChangeCounts,
}

impl MetadataWatch {
    /// Keeps `for_logins` current too.
    pub(super) fn new(for_logins: LatestImage) -> Self {
        Self { for_logins, ..Self::default() }
    }

    /// The node has caught up with `image`. Later changes are logged and counted.
    pub(crate) fn begin(&self, image: Arc<Image>) {
        let mut latest = lock(&self.latest);
        self.for_logins.set(latest.image.get_or_insert(image).clone());
        latest.has_begun = true;
    }

    /// Takes each new image, in order.
    pub(crate) fn publish(&self, image: Arc<Image>) {
        let before = {
            let mut latest = lock(&self.latest);
            if latest.has_begun {
                self.for_logins.set(image.clone());
            }
            latest.image.replace(image.clone()).filter(|_| latest.has_begun)
        };
        if let Some(before) = before {
            let counts = lock(&self.log).compare(&before, &image);
            lock(&self.latest).counts = counts;
        }
    }

    /// The newest image; `None` until the node has caught up.
    pub(super) fn image(&self) -> Option<Arc<Image>> {
        let latest = lock(&self.latest);
        latest.image.clone().filter(|_| latest.has_begun)
    }

    pub(super) fn counts(&self) -> ChangeCounts {
        lock(&self.latest).counts
    }
}

/// Each kind of line has its own limit, so that a fail-over hides no change of a setting.
struct ChangeLog {
    started: Instant,
    counts: ChangeCounts,
    topics: RateLimit,
    single_replicas: RateLimit,
    settings: RateLimit,
    elections: RateLimit,
    replicas: RateLimit,
}

impl Default for ChangeLog {
    fn default() -> Self {
        let limit = |subject| RateLimit::new(subject, EVENT_LINES_MAX, EVENT_LINES_PERIOD);
        Self {
            started: Instant::now(),
            counts: ChangeCounts::default(),
            topics: limit("topics"),
            single_replicas: limit("topics with one replica"),
            settings: limit("settings"),
            elections: limit("elections"),
            replicas: limit("replicas and ISRs"),
        }
    }
}

impl ChangeLog {
    /// Logs the differences, and returns the counts so far.
    fn compare(&mut self, before: &Image, after: &Image) -> ChangeCounts {
        // Both lists ascend by name, and an unchanged topic is the same allocation in both.
        let mut old = before.topics().peekable();
        for topic in after.topics() {
            if old.next_if(|it| Arc::ptr_eq(it, topic)).is_some() {
                continue;
            }
            while let Some(gone) = old.next_if(|it| it.name <= topic.name && it.id != topic.id) {
                self.topic_line(format_args!("deleted topic {}", gone.name));
            }
            match old.next_if(|it| it.id == topic.id) {
                Some(earlier) => self.compare_topic(earlier, topic, after.node_id()),
                None => self.created(topic, after.brokers().count()),
            }
        }
        old.for_each(|gone| self.topic_line(format_args!("deleted topic {}", gone.name)));
        let (old, new) = (before.config().dynamic(), after.config().dynamic());
        self.compare_settings(format_args!("all brokers"), &old.all, &new.all);
        self.compare_settings(format_args!("broker {}", after.node_id().0), &old.own, &new.own);
        self.compare_groups(before, after);
        self.compare_subscriptions(before, after);
        if !Arc::ptr_eq(before.quotas(), after.quotas()) {
            self.compare_quotas(before.quotas(), after.quotas());
        }
        self.counts
    }

    fn topic_line(&mut self, line: fmt::Arguments<'_>) {
        self.topics.log(self.started.elapsed(), Level::Info, line);
    }

    fn created(&mut self, topic: &Topic, brokers: usize) {
        let (name, count) = (&topic.name, topic.partitions.len());
        let replicas = topic.partitions.first().map_or(0, |it| it.replicas.len());
        self.topic_line(format_args!(
            "created topic {name} with {count} partition(s) and replication factor {replicas}"
        ));
        if replicas == 1 && brokers > 1 {
            let factor = brokers.min(USUAL_REPLICAS);
            let line = format_args!(
                "topic {name} has one replica in a cluster of {brokers} brokers, so one failed \
                 disk loses its records; to add replicas, run `millrace cluster balance --topic \
                 {name} --replication-factor {factor}`"
            );
            self.single_replicas.log(self.started.elapsed(), Level::Warn, line);
        }
        self.compare_settings(format_args!("topic {name}"), &Overrides::new(), &topic.overrides);
    }

    fn compare_topic(&mut self, before: &Topic, after: &Topic, node: NodeId) {
        let (name, old, new) = (&after.name, before.partitions.len(), after.partitions.len());
        if new != old {
            self.topic_line(format_args!("topic {name} grew from {old} to {new} partitions"));
        }
        self.compare_settings(format_args!("topic {name}"), &before.overrides, &after.overrides);
        let [mut leaders, mut isrs, mut replicas] = [(); 3].map(|()| PartitionChanges::default());
        for (index, (old, new)) in before.partitions.iter().zip(&after.partitions).enumerate() {
            // A replica that a reassignment has removed is not missing from the ISR.
            let is_missing = |it: &NodeId| !new.isr.contains(it) && new.replicas.contains(it);
            let has_shrunk = old.isr.iter().any(is_missing);
            let has_grown = new.isr.iter().any(|it| !old.isr.contains(it));
            if old.leader != new.leader {
                leaders.add(index, &[old.leader], &[new.leader], new.leader == NO_LEADER);
            }
            if has_shrunk || has_grown {
                isrs.add(index, &old.isr, &new.isr, has_shrunk);
            }
            if old.replicas != new.replicas {
                replicas.add(index, &old.replicas, &new.replicas, false);
            }
            if new.leader == node {
                self.counts.elections += u64::from(old.leader != node);
                self.counts.unclean_elections += u64::from(is_unclean(old, new));
                self.counts.isr_shrinks += u64::from(has_shrunk);
                self.counts.isr_expands += u64::from(has_grown);
            }
        }
        leaders.log(&mut self.elections, self.started, name, "leader");
        isrs.log(&mut self.replicas, self.started, name, "ISR");
        replicas.log(&mut self.replicas, self.started, name, "replicas");
    }

    fn compare_groups(&mut self, before: &Image, after: &Image) {
        let none = Arc::<Overrides>::default();
        let removed = before.groups().filter(|(id, _)| after.group_overrides(id).is_none());
        for (id, new) in after.groups().chain(removed.map(|(id, _)| (id, &none))) {
            let old = before.group_overrides(id).unwrap_or(&none);
            if !Arc::ptr_eq(old, new) {
                self.compare_settings(format_args!("group {id:.EVENT_TEXT_CHARS$}"), old, new);
            }
        }
    }

    fn compare_subscriptions(&mut self, before: &Image, after: &Image) {
        let none = Overrides::new();
        let removed =
            before.metrics_subscriptions().filter(|it| after.metrics_subscription(it.0).is_none());
        for (name, _) in after.metrics_subscriptions().chain(removed) {
            let [old, new] = [before, after]
                .map(|it| it.metrics_subscription(name).map_or(&none, |it| it.settings()));
            self.compare_settings(format_args!("client metrics subscription {name}"), old, new);
        }
    }

    fn compare_quotas(&mut self, before: &Quotas, after: &Quotas) {
        let as_settings = |quotas: &Quotas, entity: &Entity| -> Overrides {
            let values = quotas.of(entity.as_deref());
            values
                .iter()
                .map(|(key, value)| (key.name().to_owned(), value.to_string()))
                .collect_map()
        };
        let entities: BTreeSet<_> = before.iter().chain(after.iter()).map(|it| it.0).collect_set();
        for entity in entities {
            if before.of(entity.as_deref()) != after.of(entity.as_deref()) {
                let (old, new) = (as_settings(before, entity), as_settings(after, entity));
                let owner = entity.to_string();
                self.compare_settings(format_args!("{owner:.EVENT_TEXT_CHARS$}"), &old, &new);
            }
        }
    }

    fn compare_settings(&mut self, owner: fmt::Arguments<'_>, old: &Overrides, new: &Overrides) {
        let changes = setting_changes(old, new);
        if !changes.is_empty() {
            let line = format_args!("changed the settings of {owner}: {}", changes.join(", "));
            self.settings.log(self.started.elapsed(), Level::Info, line);
        }
    }
}

fn is_unclean(old: &PartitionState, new: &PartitionState) -> bool {
    new.unclean_epoch.is_some() && new.unclean_epoch != old.unclean_epoch
}

/// Each change as text, without secrets.
fn setting_changes(old: &Overrides, new: &Overrides) -> Vec<String> {
    let set = new.iter().filter(|(name, value)| old.get(*name) != Some(value));
    let set =
        set.map(|(name, value)| format!("{name}={:.EVENT_TEXT_CHARS$}", shown_value(name, value)));
    let removed = old.keys().filter(|name| !new.contains_key(*name));
    set.chain(removed.map(|name| format!("{name} removed"))).collect()
}

/// The partitions of one topic in which one thing has changed, for one log line.
#[derive(Default)]
struct PartitionChanges {
    count: usize,
    listed: Vec<String>,
    is_bad: bool,
}

impl PartitionChanges {
    fn add(&mut self, index: usize, old: &[NodeId], new: &[NodeId], is_bad: bool) {
        self.count += 1;
        self.is_bad |= is_bad;
        if self.listed.len() < PARTITIONS_PER_LINE {
            self.listed.push(format!("{index} ({} -> {})", node_list(old), node_list(new)));
        }
    }

    fn log(&self, limit: &mut RateLimit, started: Instant, topic: &str, what: &str) {
        let more = match self.count - self.listed.len() {
            _ if self.count == 0 => return,
            0 => String::new(),
            more => format!(" and {more} more"),
        };
        let (level, listed) =
            (if self.is_bad { Level::Warn } else { Level::Info }, self.listed.join(", "));
        let line = format_args!("topic {topic}: new {what} for partition {listed}{more}");
        limit.log(started.elapsed(), level, line);
    }
}

fn node_list(nodes: &[NodeId]) -> String {
    let ids = nodes.iter().filter(|node| **node != NO_LEADER).map(|node| node.0.to_string());
    ids.reduce(|list, id| format!("{list},{id}")).unwrap_or_else(|| "none".to_owned())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changes_of_settings_hide_secrets() {
        let settings = |pairs: &[(&str, &str)]| -> Overrides {
            pairs.iter().map(|(name, value)| ((*name).to_owned(), (*value).to_owned())).collect()
        };
        let old = settings(&[("a", "1"), ("b", "2"), ("c", "3")]);
        let new = settings(&[("a", "1"), ("b", "4"), ("ssl.key.password", "hunter2")]);
        assert_eq!(setting_changes(&old, &new), ["b=4", "ssl.key.password=[hidden]", "c removed"]);
    }
}
