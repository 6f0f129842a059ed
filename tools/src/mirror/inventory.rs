//! Matches the source's topics with the target's.

use std::{collections::BTreeMap, sync::Arc};

use millrace_engine::types::{TopicId, lean::LeanCollect};
use millrace_net::client::{
    admin::{Admin, MirrorState, MirrorSupport, MirroredTopic, Mirrors},
    cluster::{Cluster, TopicInfo},
    error::Result,
};

use super::{checkpoints::Key, selection::Selection};
use crate::failure::{Failure, Outcome};

/// What the operator can do about a copy that cannot continue.
pub(crate) const COPY_AGAIN: &str = "to copy the topic again, delete it on the target";

/// Why a former copy does not follow its source, and what the operator can do.
pub(crate) const MOVED_AWAY: &str = "the writes have moved back or on, so the target's topic is \
    read-only and gets no new records; after a return to Millrace, `mirror run` makes it follow \
    again; otherwise delete it on the target to copy it again, once that move is done";

/// The status of a selected topic on the target.
#[derive(Clone, Debug)]
pub(crate) enum TopicStatus<'a> {
    /// Only the source has it.
    Absent(&'a TopicInfo),
    /// It is or was copied from this source.
    Mirrored(&'a MirroredTopic),
    /// It is being copied, but the source does not list it.
    Deleted(&'a MirroredTopic),
    /// It is being copied, but the source has another topic of this name.
    Recreated(&'a MirroredTopic),
    /// It cannot be copied from this source, for this reason.
    Blocked(String),
}

impl<'a> TopicStatus<'a> {
    /// The target's topic, if it came from this source.
    pub(crate) fn copy(&self) -> Option<&'a MirroredTopic> {
        match self {
            Self::Mirrored(it) | Self::Deleted(it) | Self::Recreated(it) => Some(it),
            Self::Absent(_) | Self::Blocked(_) => None,
        }
    }

    /// Why the topic cannot be copied.
    pub(crate) fn problem(&self) -> Option<String> {
        match self {
            Self::Absent(_) | Self::Mirrored(_) => None,
            Self::Deleted(_) => Some(
                "the source no longer has this topic, or hides it from this user; the copy is kept \
                 until you delete it or force a cut-over"
                    .to_owned(),
            ),
            Self::Recreated(_) => Some(format!(
                "the source's topic was deleted and created again, with another topic ID; \
                 {COPY_AGAIN}"
            )),
            Self::Blocked(reason) => Some(reason.clone()),
        }
    }
}

/// The metadata of both clusters.
#[derive(Debug)]
pub(crate) struct Inventory {
    target: Cluster,
    mirrors: Mirrors,
    source: Option<Cluster>,
}

impl Inventory {
    /// Reads the target's part. The order keeps a topic that is being created from looking wrong.
    pub(crate) fn of_target(target: &mut Admin) -> Result<Self> {
        let cluster = target.fresh_metadata(None)?;
        Ok(Self { target: cluster, mirrors: target.describe_mirrors()?, source: None })
    }

    /// Reads both parts.
    pub(crate) fn of(source: &mut Admin, target: &mut Admin) -> Outcome<Self> {
        let mut inventory = Self::of_target(target).map_err(|it| it.during("target"))?;
        inventory.add_source(source)?;
        Ok(inventory)
    }

    /// Reads the source's part.
    pub(crate) fn add_source(&mut self, source: &mut Admin) -> Outcome {
        let cluster = source.fresh_metadata(None).map_err(|it| it.during("source"))?;
        if cluster.cluster_id == self.target.cluster_id {
            return Err(Failure::line(
                "--from and --to have the same cluster ID; name two clusters",
            ));
        }
        self.source = Some(cluster);
        Ok(())
    }

    pub(crate) fn source(&self) -> Option<&Cluster> {
        self.source.as_ref()
    }

    pub(crate) fn target(&self) -> &Cluster {
        &self.target
    }

    pub(crate) fn mirrors(&self) -> &Mirrors {
        &self.mirrors
    }

    /// The source's cluster ID, if its part was read.
    pub(crate) fn source_id(&self) -> Option<&str> {
        self.source.as_ref().map(|it| it.cluster_id.as_deref().unwrap_or_default())
    }

    /// The selected topics of the source, and the copies that came from it. Without the source's
    /// part, these are all selected copies.
    pub(crate) fn topics<'a>(
        &'a self,
        selection: &'a Selection,
    ) -> BTreeMap<&'a str, TopicStatus<'a>> {
        let originals = self.source.iter().flat_map(|it| it.topics.values());
        let originals = originals.filter(|it| !it.internal).map(|it| &it.name);
        let copies = self.mirrors.topics.iter().filter(|(_, copy)| {
            let origin = copy.mirror.source.as_ref();
            origin.is_some_and(|it| self.source_id().is_none_or(|id| id == it.cluster_id))
        });
        let names = originals.chain(copies.map(|it| it.0)).chain(selection.named());
        names.filter(|it| selection.contains(it)).map(|it| (&**it, self.status(it))).collect_map()
    }

    /// The number of partitions that `topic` has on the source.
    pub(crate) fn source_partitions(&self, topic: &str) -> i32 {
        self.original(topic).map_or(0, |it| it.partitions.len().try_into().unwrap_or(i32::MAX))
    }

    /// The partitions that `topic` has on the source or as a copy. There is at least one.
    pub(crate) fn keys(&self, topic: &str) -> impl Iterator<Item = Key> + use<> {
        let copied = self.mirrors.topics.get(topic).map_or(1, |it| it.partitions);
        let name = Arc::<str>::from(topic);
        (0..copied.max(self.source_partitions(topic))).map(move |index| (name.clone(), index))
    }

    fn original(&self, topic: &str) -> Option<&TopicInfo> {
        self.source.as_ref()?.topics.get(topic)
    }

    fn status(&self, name: &str) -> TopicStatus<'_> {
        let copy = self.mirrors.topics.get(name);
        let Some((copy, origin)) = copy.and_then(|it| Some((it, it.mirror.source.as_ref()?)))
        else {
            let reason = match self.original(name) {
                None if self.source.is_none() => "the target has no copy of this topic",
                None => "the source has no such topic, or hides it from this user",
                Some(_) if self.target.topics.contains_key(name) => {
                    "the target has a topic of this name that is not a copy; delete it there, or \
                     leave it out with --exclude"
                }
                Some(original) => return TopicStatus::Absent(original),
            };
            return TopicStatus::Blocked(reason.to_owned());
        };
        if copy.mirror.state == MirrorState::Fenced {
            return TopicStatus::Blocked(MOVED_AWAY.to_owned());
        }
        let Some(source_id) = self.source_id() else { return TopicStatus::Mirrored(copy) };
        if source_id != origin.cluster_id {
            return TopicStatus::Blocked(other_cluster(&origin.cluster_id, source_id));
        }
        match self.original(name) {
            _ if copy.mirror.state != MirrorState::Copying => TopicStatus::Mirrored(copy),
            None => TopicStatus::Deleted(copy),
            Some(original) if is_recreated(original, copy) => TopicStatus::Recreated(copy),
            Some(_) => TopicStatus::Mirrored(copy),
        }
    }
}

/// The names of those partitions of `topics` that have no leader.
pub(crate) fn leaderless(cluster: &Cluster, topics: &[&str]) -> Vec<String> {
    let topics = topics.iter().filter_map(|it| cluster.topics.get(*it));
    let partitions = topics.flat_map(|topic| topic.partitions.iter().map(|it| (&topic.name, it)));
    let unled = partitions.filter(|it| !cluster.brokers.contains_key(&it.1.leader));
    unled.map(|(topic, it)| format!("{topic}-{}", it.partition)).collect()
}

/// Whether the source's topic is not the one that was copied.
pub(crate) fn is_recreated(theirs: &TopicInfo, ours: &MirroredTopic) -> bool {
    let ids =
        [theirs.topic_id, ours.mirror.source.as_ref().map_or(TopicId::NONE, |it| it.topic_id)];
    ids[0] != ids[1] && !ids.contains(&TopicId::NONE)
}

/// Why a copy from the cluster `expected` does not continue.
pub(crate) fn other_cluster(expected: &str, found: &str) -> String {
    format!(
        "the copy is from cluster ID {expected}, but the source has cluster ID {found}; \
         check --from"
    )
}

/// Fails unless `target` can have mirrored topics.
pub(crate) fn require_support(target: &mut Admin) -> Outcome {
    Err(Failure::line(match target.mirror_support()? {
        MirrorSupport::Ready => return Ok(()),
        MirrorSupport::AfterUpgrade => {
            "the target has nodes before Millrace 0.3; upgrade them first"
        }
        _ => "the target is not Millrace 0.3 or later; check the order of --from and --to",
    }))
}

/// For each of `topics`, its `delete.retention.ms` if it is compacted.
pub(crate) fn tombstone_retentions(
    admin: &mut Admin,
    topics: &[&str],
) -> Result<BTreeMap<String, Result<Option<i64>>>> {
    let names @ [policy, retention] = ["cleanup.policy", "delete.retention.ms"];
    let topics = admin.topic_configs(topics, Some(&names), None)?.into_iter();
    let retentions = topics.map(|(topic, entries)| {
        let retention_ms = entries.map(|entries| {
            let value = |name| entries.iter().find(|it| it.name == name)?.value.as_deref();
            // A broker without this setting, or with -1, keeps tombstones for ever.
            let retention_ms =
                value(retention).and_then(|it| it.parse().ok()).filter(|it| *it >= 0);
            value(policy)?.contains("compact").then_some(retention_ms.unwrap_or(i64::MAX))
        });
        (topic, retention_ms)
    });
    Ok(retentions.collect_map())
}
