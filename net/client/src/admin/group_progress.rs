//! How far a group of any kind has read, and changes to the start offsets of share groups.

use std::{collections::BTreeMap, sync::Arc};

use super::{
    Admin, GroupKind, PartitionErrors, checked, doubt::Doubt, group_survey::offsets_at,
    groups::retriable_first, missing, settled,
};
use crate::{
    error::{ClientError, Result},
    group::{Committed, Offsets},
    wire::{
        ErrorCode, queues,
        typed::{
            alter_share_group_offsets::{
                AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition,
                AlterShareGroupOffsetsRequestTopic,
            },
            delete_share_group_offsets::{
                DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequestTopic,
            },
            describe_share_group_offsets::{
                DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup,
            },
        },
    },
};

/// The offsets of a group, and its lag.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct GroupProgress {
    offsets: Offsets,
    /// The lag that the broker reports, if this is a share group.
    share_lags: Option<BTreeMap<(Arc<str>, i32), i64>>,
    stalls: BTreeMap<(Arc<str>, i32), String>,
    errors: PartitionErrors,
}

impl GroupProgress {
    fn of_consumers(offsets: Offsets) -> Self {
        Self { offsets, share_lags: None, stalls: BTreeMap::new(), errors: PartitionErrors::new() }
    }

    /// The committed offsets, or the start offsets of a share group.
    #[must_use]
    pub fn offsets(&self) -> &Offsets {
        &self.offsets
    }

    /// The partitions of a share group whose start offset could not be read.
    #[must_use]
    pub fn errors(&self) -> &PartitionErrors {
        &self.errors
    }

    /// The partitions in which a share group waits for an operator, each with the cause. Only
    /// Millrace 0.4.0 and later report them.
    #[must_use]
    pub fn stalls(&self) -> &BTreeMap<(Arc<str>, i32), String> {
        &self.stalls
    }

    /// The lag in a partition whose high watermark is `end`, if it is known. A share group's lag
    /// leaves out the records after its start offset that it has finished.
    #[must_use]
    pub fn lag(&self, partition: &(Arc<str>, i32), end: Option<i64>) -> Option<i64> {
        if let Some(lags) = &self.share_lags {
            return lags.get(partition).copied();
        }
        let committed = self.offsets.get(partition).filter(|it| it.offset >= 0)?;
        // A group may commit an offset beyond the end.
        Some(end?.saturating_sub(committed.offset).max(0))
    }
}

impl Admin {
    /// The progress of each of `ids`, with one request to their coordinator, or `None` for a group
    /// that it refuses. None of them may be a share group.
    pub fn progress_at(
        &mut self,
        node_id: i32,
        ids: &[&str],
    ) -> Result<Vec<Option<GroupProgress>>> {
        let found =
            self.call(|links, deadline| offsets_at(links, node_id, ids, false, deadline))?;
        Ok(found
            .into_iter()
            .map(|it| Some(GroupProgress::of_consumers(it.ok()?.offsets)))
            .collect())
    }

    /// Returns how far a group of `kind` has read. An unknown group has no offsets.
    ///
    /// # Errors
    /// The broker's error for the group. Those of partitions are in [`GroupProgress::errors`].
    pub fn group_progress(&mut self, id: &str, kind: GroupKind) -> Result<GroupProgress> {
        let mut stalls = BTreeMap::new();
        if kind != GroupKind::Share {
            return self.group_offsets(id).map(GroupProgress::of_consumers);
        }
        let mut group = DescribeShareGroupOffsetsRequestGroup::default();
        (group.group_id, group.topics) = (id.into(), None);
        let mut request = DescribeShareGroupOffsetsRequest::default();
        (request.groups, request.unknown_tagged_fields) = (vec![group], queues::TAG.empty());
        let topics = self.at_coordinator(id, |links, node_id, deadline| {
            let response = links.call_node(node_id, &request, deadline)?;
            let group = response.groups.into_iter().next().ok_or_else(|| missing("the group"))?;
            match checked(group.error_code, group.error_message.as_deref()) {
                Err(error) if !error.is_unknown_group() => Err(error),
                _ => Ok(group.topics),
            }
        })?;
        let (mut offsets, mut lags) = (Offsets::new(), BTreeMap::new());
        let mut errors = PartitionErrors::new();
        for topic in &topics {
            let name: Arc<str> = topic.topic_name.as_str().into();
            for it in &topic.partitions {
                let key = (name.clone(), it.partition_index);
                if let Err(error) = checked(it.error_code, it.error_message.as_deref()) {
                    errors.extend((!error.is_unknown_topic()).then_some((key, error)));
                    continue;
                }
                let mut start = Committed::at(it.start_offset);
                start.leader_epoch = it.leader_epoch;
                let stall = queues::decode_cause(&it.unknown_tagged_fields);
                stalls.extend(stall.map(|cause| (key.clone(), cause)));
                lags.extend((it.lag >= 0).then(|| (key.clone(), it.lag)));
                offsets.extend((it.start_offset >= 0).then_some((key, start)));
            }
        }
        Ok(GroupProgress { offsets, share_lags: Some(lags), stalls, errors })
    }

    /// Sets start offsets of an inactive share group, and creates the group if needed. The group
    /// forgets which later records it has finished.
    ///
    /// # Errors
    /// If the whole request is rejected, for example because the group has members.
    pub fn alter_share_offsets(&mut self, id: &str, offsets: &Offsets) -> Result<PartitionErrors> {
        let mut request = AlterShareGroupOffsetsRequest::default();
        request.group_id = id.into();
        for starts in Vec::from_iter(offsets).chunk_by(|(one, _), (other, _)| one.0 == other.0) {
            let mut topic = AlterShareGroupOffsetsRequestTopic::default();
            topic.topic_name = (&*starts[0].0.0).into();
            for ((_, index), start) in starts {
                let mut partition = AlterShareGroupOffsetsRequestPartition::default();
                (partition.partition_index, partition.start_offset) = (*index, start.offset);
                topic.partitions.push(partition);
            }
            request.topics.push(topic);
        }
        self.at_coordinator(id, |links, node_id, deadline| {
            let response = links.call_node(node_id, &request, deadline)?;
            checked(response.error_code, response.error_message.as_deref())?;
            let mut refused = PartitionErrors::new();
            for topic in &response.responses {
                for it in &topic.partitions {
                    let key = (topic.topic_name.as_str().into(), it.partition_index);
                    let error = checked(it.error_code, it.error_message.as_deref()).err();
                    refused.extend(error.map(|error| (key, error)));
                }
            }
            retriable_first(refused)
        })
    }

    /// Deletes an inactive share group's state for `topics`. Returns the topics that failed.
    ///
    /// # Errors
    /// If the whole request is rejected, for example because the group has members.
    pub fn delete_share_offsets(
        &mut self,
        id: &str,
        topics: &[&str],
    ) -> Result<BTreeMap<String, ClientError>> {
        let mut request = DeleteShareGroupOffsetsRequest::default();
        request.group_id = id.into();
        for name in topics {
            let mut topic = DeleteShareGroupOffsetsRequestTopic::default();
            topic.topic_name = (*name).into();
            request.topics.push(topic);
        }
        let mut doubt = Doubt::default();
        let refused = self.at_coordinator(id, |links, node_id, deadline| {
            let response = doubt.note(links.call_node(node_id, &request, deadline))?;
            doubt.note(checked(response.error_code, response.error_message.as_deref()))?;
            let mut refused = BTreeMap::new();
            for it in response.responses {
                let result = doubt.note(settled(it.error_code, it.error_message.as_deref()))?;
                if let Err(error) = doubt.settle(result, ErrorCode::UnknownTopicOrPartition) {
                    refused.insert(it.topic_name.into_string(), error);
                }
            }
            Ok(refused)
        });
        doubt.conclude(refused)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lag_is_what_is_left_to_read() {
        let key = (Arc::<str>::from("t"), 0);
        let lag = |offset: Option<i64>, end| {
            let offsets = offset.map(|it| (key.clone(), Committed::at(it))).into_iter().collect();
            GroupProgress::of_consumers(offsets).lag(&key, end)
        };
        assert_eq!((lag(Some(3), Some(10)), lag(Some(12), Some(10))), (Some(7), Some(0)));
        assert_eq!((lag(None, Some(10)), lag(Some(3), None)), (None, None));
    }
}
