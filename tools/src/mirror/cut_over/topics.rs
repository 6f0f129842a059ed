//! A set of mirrored topics that move together.

use std::{collections::BTreeMap, sync::Arc};

use millrace_engine::types::{Offset, lean::LeanCollect};
use millrace_net::client::{
    admin::{Admin, MirrorChange, MirrorState, MirroredTopic, Mirrors, PartitionOffsets},
    group::Partitions,
};

use crate::{
    failure::Outcome,
    mirror::{
        dialog::{none_of, say, some_of},
        sync::partitions_of,
    },
};

/// The kind of note that says how far a return to Kafka has come.
pub(crate) const RETURN: &str = "back";

/// The kind of note with the time of a topic's last cancellation.
pub(crate) const CANCELLED: &str = "cancelled";

/// The kind of note with a topic's ends from before a forced cut-over aborted its transactions.
pub(crate) const FORCED: &str = "forced";

/// Topics by name, as their cluster has described them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Topics(BTreeMap<String, MirroredTopic>);

impl Topics {
    pub(crate) fn of(mirrors: &Mirrors) -> Self {
        Self(mirrors.topics.clone())
    }

    /// Describes the mirrored topics that are `wanted`.
    pub(crate) fn describe(
        admin: &mut Admin,
        wanted: impl Fn(&str, &MirroredTopic) -> bool,
    ) -> Outcome<Self> {
        Ok(Self(admin.describe_mirrors()?.topics).only(wanted))
    }

    /// Those that are `wanted`.
    pub(crate) fn only(&self, wanted: impl Fn(&str, &MirroredTopic) -> bool) -> Self {
        self.filtered(&wanted)
    }

    fn filtered(&self, wanted: &dyn Fn(&str, &MirroredTopic) -> bool) -> Self {
        let kept = self.iter().filter(|(name, topic)| wanted(name, topic));
        Self(kept.map(|(name, topic)| (name.to_owned(), topic.clone())).collect_map())
    }

    pub(crate) fn iter(&self) -> impl Iterator<Item = (&str, &MirroredTopic)> {
        self.0.iter().map(|(name, topic)| (name.as_str(), topic))
    }

    pub(crate) fn get(&self, name: &str) -> Option<&MirroredTopic> {
        self.0.get(name)
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub(crate) fn names(&self) -> Vec<&str> {
        self.iter().map(|(name, _)| name).collect()
    }

    pub(crate) fn owned_names(&self) -> Vec<String> {
        self.0.keys().cloned().collect()
    }

    pub(crate) fn partitions(&self) -> Partitions {
        partitions_of(self.iter().map(|(name, topic)| (name, topic.partitions)))
    }

    /// Prints their names after `heading`, if there are any.
    pub(crate) fn show(&self, heading: &str) {
        if !self.is_empty() {
            say(format!("{heading}: {}", some_of(self.names())));
        }
    }

    /// What to do about Kafka Streams if its saved offsets name other records, for this `reason`.
    pub(crate) fn streams_advice(&self, reason: &str) -> String {
        let changelogs = self.names().into_iter().filter(|it| it.ends_with("-changelog"));
        let changelogs = none_of(" Changelogs", changelogs).err().unwrap_or_default();
        format!(
            "{reason}, so delete the state directory of every Kafka Streams instance before you \
             start it. Otherwise its results can be wrong.{changelogs}"
        )
    }

    /// The offset at which a partition was cut over. It is 0 for one that was added later.
    pub(crate) fn cut(&self, (name, index): &(Arc<str>, i32)) -> i64 {
        let end = || self.get(name)?.mirror.ends.get(usize::try_from(*index).ok()?);
        end().map_or(0, |offset| offset.0)
    }

    /// Applies `change` to all of them or to none.
    pub(crate) fn change(&self, admin: &mut Admin, change: &MirrorChange) -> Outcome {
        self.change_each(admin, |_, _| change.clone())
    }

    /// Applies a change of its own to each of them, or none.
    pub(crate) fn change_each(
        &self,
        admin: &mut Admin,
        change: impl Fn(&str, &MirroredTopic) -> MirrorChange,
    ) -> Outcome {
        let changes =
            Vec::from_iter(self.iter().map(|(name, it)| (name.to_owned(), change(name, it))));
        if !changes.is_empty() {
            admin.change_mirrors(&changes)?;
        }
        Ok(())
    }

    /// Makes them writable, and records `ends` as the offsets of the cut-over.
    pub(crate) fn open(&self, admin: &mut Admin, ends: &PartitionOffsets) -> Outcome {
        self.change_each(admin, |name, _| {
            let own = ends.range((name.into(), 0)..=(name.into(), i32::MAX));
            MirrorChange::Open { ends: own.map(|(_, end)| Offset(*end)).collect() }
        })
    }
}

/// The key of a note that is about this copy of a topic, and about no earlier one.
pub(crate) fn note_key(kind: &str, topic: &MirroredTopic) -> String {
    format!("{kind} {} {}", topic.id, topic.mirror.first_epoch.0)
}

/// Whether the topic has yet to be opened.
pub(crate) fn is_copy(topic: &MirroredTopic) -> bool {
    matches!(topic.mirror.state, MirrorState::Copying | MirrorState::Sealed)
}
