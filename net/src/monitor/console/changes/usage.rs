//! What a topic holds and who uses it, for the previews of changes that delete records.
//!
//! A figure is `None` if a partition has no leader, so that such a topic can still be changed.

use std::collections::{BTreeMap, BTreeSet};

use super::{User, sender::all_groups};
use crate::{
    client::{
        admin::{OffsetSpec, PartitionOffsets},
        cluster::TopicInfo,
        config::IsolationLevel,
        error::Result,
        group::Partitions,
    },
    layout::counted,
    limits::CONSOLE_ROWS,
    monitor::wall_ms,
};

/// The offsets of a topic's partitions.
pub(super) struct Usage {
    partitions: Partitions,
    starts: PartitionOffsets,
    pub(super) ends: PartitionOffsets,
}

impl Usage {
    pub(super) fn read(user: &mut User, topic: &TopicInfo) -> Result<Self> {
        let partitions = partitions_of(topic);
        let starts = known_offsets(user, &partitions, OffsetSpec::Earliest)?;
        let ends = known_offsets(user, &partitions, OffsetSpec::Latest)?;
        Ok(Self { partitions, starts, ends })
    }

    /// The most records that the topic can have. Not every offset is a record.
    pub(super) fn records(&self) -> Option<usize> {
        self.before(&self.ends)
    }

    /// The same for the records before the first one that is at most `age_ms` old.
    pub(super) fn older_than(&self, user: &mut User, age_ms: u64) -> Result<Option<usize>> {
        let since = OffsetSpec::Timestamp(wall_ms().saturating_sub_unsigned(age_ms).max(0));
        Ok(self.before(&known_offsets(user, &self.partitions, since)?))
    }

    /// A negative offset stands for the end.
    fn before(&self, offsets: &PartitionOffsets) -> Option<usize> {
        let count = |key| {
            let offset = Some(offsets.get(key)?).filter(|it| **it >= 0).or(self.ends.get(key))?;
            Some(between(*self.starts.get(key)?, *offset))
        };
        self.partitions.iter().map(count).sum()
    }

    /// Warnings of producers, and of groups that have not read the records before `deleted`.
    pub(super) fn warnings(
        &self,
        user: &mut User,
        deleted: &PartitionOffsets,
    ) -> Result<Vec<String>> {
        let mut warnings = Vec::new();
        let counts = self.records().zip(self.older_than(user, 60_000)?);
        if let Some(recent @ 1..) = counts.map(|(all, old)| all.saturating_sub(old)) {
            let recent = counted(recent, "record");
            warnings.push(format!("The topic is in use: it got {recent} in the last minute."));
        }
        let Ok(groups) = all_groups(&mut user.admin) else {
            warnings.push("Groups may lose unread records: they cannot be listed now.".to_owned());
            return Ok(warnings);
        };
        let mut lagging = Vec::new();
        for (id, group) in groups {
            // A group that reads the topic has not read a partition without an offset.
            if self.partitions.iter().any(|key| group.offsets.contains_key(key)) {
                let unread = deleted.iter().map(|(key, end)| {
                    let committed = group.offsets.get(key).map(|it| it.offset);
                    between(committed.max(self.starts.get(key).copied()).unwrap_or(0), *end)
                });
                lagging.extend(Some(unread.sum::<usize>()).filter(|it| *it > 0).zip(Some(id)));
            }
        }
        lagging.sort_unstable();
        warnings.extend(lagging.iter().rev().take(CONSOLE_ROWS).map(|(count, id)| {
            format!("The group {id} loses up to {}.", counted(*count, "unread record"))
        }));
        if let Some(more @ 1..) = lagging.len().checked_sub(CONSOLE_ROWS) {
            warnings.push(format!("The same applies to {}.", counted(more, "other group")));
        }
        if !user.viewer.sees_cluster() {
            warnings.push("Groups that you may not describe are not checked.".to_owned());
        }
        Ok(warnings)
    }
}

pub(super) fn partitions_of(topic: &TopicInfo) -> Partitions {
    topic.partitions.iter().map(|it| (topic.name.as_str().into(), it.partition)).collect()
}

/// The number of offsets from `start` up to `end`.
pub(super) fn between(start: i64, end: i64) -> usize {
    end.saturating_sub(start).try_into().unwrap_or(0)
}

/// It leaves out a partition whose leader does not respond.
pub(super) fn known_offsets(
    user: &mut User,
    partitions: &Partitions,
    spec: OffsetSpec,
) -> Result<PartitionOffsets> {
    let listed = user.admin.offsets_once(partitions, spec, IsolationLevel::ReadUncommitted)?;
    Ok(listed.into_iter().filter_map(|(key, it)| Some((key, it.ok()?.offset))).collect())
}

/// The bytes of each partition on its leader's disk. They need Describe on the cluster.
pub(super) fn sizes(user: &mut User, topic: &TopicInfo) -> Option<Vec<u64>> {
    let leaders = BTreeSet::from_iter(topic.partitions.iter().map(|it| it.leader));
    if !user.viewer.sees_cluster() || leaders.contains(&-1) {
        return None;
    }
    let mut sizes = BTreeMap::new();
    for leader in leaders {
        let logs = user.admin.log_dirs(leader).ok()?.into_iter().flat_map(|it| it.logs);
        let own = logs.filter(|it| it.topic == topic.name && !it.is_future);
        sizes.extend(own.map(|it| ((leader, it.partition), it.bytes.unsigned_abs())));
    }
    topic.partitions.iter().map(|it| sizes.get(&(it.leader, it.partition)).copied()).collect()
}
