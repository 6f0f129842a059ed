//! The rules of the APIs for the members and the offsets of share groups.

use std::collections::BTreeSet;

use millrace_engine::{acl::Operation, types::lean::LeanCollect};

use super::{Admitted, Check, Rule, Verdict, adding, message, split, whole};
use crate::{
    handler::shared::filled,
    wire::{
        ErrorCode,
        typed::{
            alter_share_group_offsets::{
                AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsResponse as AlterResponse,
                AlterShareGroupOffsetsResponsePartition as AlteredPartition,
                AlterShareGroupOffsetsResponseTopic as AlteredTopic,
            },
            delete_share_group_offsets::{
                DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsResponse as DeleteResponse,
                DeleteShareGroupOffsetsResponseTopic as DeletedTopic,
            },
            describe_share_group_offsets::{
                DescribeShareGroupOffsetsRequest,
                DescribeShareGroupOffsetsResponse as OffsetsResponse,
                DescribeShareGroupOffsetsResponseGroup as GroupOffsets,
                DescribeShareGroupOffsetsResponsePartition as PartitionOffset,
                DescribeShareGroupOffsetsResponseTopic as TopicOffsets,
            },
            share_group_describe::{
                DescribedGroup, ShareGroupDescribeRequest, ShareGroupDescribeResponse,
            },
            share_group_heartbeat::{ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse},
        },
    },
};

impl Rule<ShareGroupHeartbeatResponse> for ShareGroupHeartbeatRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<ShareGroupHeartbeatResponse> {
        let mut topics = self.subscribed_topic_names.iter().flatten();
        let decision = check
            .row(&self.group_id)
            .and_then(|()| topics.try_for_each(|name| check.topic(Operation::Describe, name)));
        whole(decision, |error| filled!(ShareGroupHeartbeatResponse { error_code: error }))
    }
}

impl Rule<ShareGroupDescribeResponse> for ShareGroupDescribeRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<ShareGroupDescribeResponse> {
        let denied = split(
            &mut self.group_ids,
            |id| check.row(id),
            |id, error| filled!(DescribedGroup { group_id: id.clone(), error_code: error }),
        );
        Ok(Admitted::then(|check, response: &mut ShareGroupDescribeResponse| {
            let hidden = split(
                &mut response.groups,
                |group| may_describe_topics(check, group),
                |group, error| {
                    let text = "The group is assigned topics that this client may not describe.";
                    filled!(DescribedGroup {
                        group_id: group.group_id.clone(),
                        error_code: error,
                        error_message: Some(text.into())
                    })
                },
            );
            response.groups.extend(denied.into_iter().chain(hidden));
        }))
    }
}

fn may_describe_topics(check: &Check<'_>, group: &DescribedGroup) -> Result<(), ErrorCode> {
    let mut topics = group.members.iter().flat_map(|it| &it.assignment.topic_partitions);
    topics.try_for_each(|topic| check.topic(Operation::Describe, &topic.topic_name))
}

impl Rule<OffsetsResponse> for DescribeShareGroupOffsetsRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<OffsetsResponse> {
        let denied = split(
            &mut self.groups,
            |group| check.row(&group.group_id),
            |it, error| filled!(GroupOffsets { group_id: it.group_id.clone(), error_code: error }),
        );
        let listings = self.groups.iter().filter(|group| group.topics.is_none());
        let listings: BTreeSet<_> = listings.map(|group| group.group_id.clone()).collect_set();
        Ok(Admitted::then(move |check, response: &mut OffsetsResponse| {
            for group in &mut response.groups {
                if listings.contains(&group.group_id) {
                    group.topics.retain(|topic| check.guard.sees_topic(&topic.topic_name));
                } else {
                    group.topics.iter_mut().for_each(|topic| blank_if_denied(check, topic));
                }
            }
            response.groups.extend(denied);
        }))
    }
}

fn blank_if_denied(check: &Check<'_>, topic: &mut TopicOffsets) {
    let Err(error) = check.topic(Operation::Describe, &topic.topic_name) else { return };
    topic.topic_id = Default::default();
    for partition in &mut topic.partitions {
        *partition = filled!(PartitionOffset {
            partition_index: partition.partition_index,
            start_offset: -1,
            error_code: error.code()
        });
    }
}

impl Rule<AlterResponse> for AlterShareGroupOffsetsRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<AlterResponse> {
        whole(check.row(&self.group_id), |error| {
            filled!(AlterResponse { error_code: error, error_message: Some(message()) })
        })?;
        let denied = split(
            &mut self.topics,
            |topic| check.topic(Operation::Read, &topic.topic_name),
            |topic, error| {
                let partitions = topic.partitions.iter().map(|it| {
                    let index = it.partition_index;
                    filled!(AlteredPartition { partition_index: index, error_code: error })
                });
                let name = topic.topic_name.clone();
                filled!(AlteredTopic { topic_name: name, partitions: partitions.collect() })
            },
        );
        Ok(adding(denied, |response| &mut response.responses))
    }
}

impl Rule<DeleteResponse> for DeleteShareGroupOffsetsRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<DeleteResponse> {
        whole(check.row(&self.group_id), |error| {
            filled!(DeleteResponse { error_code: error, error_message: Some(message()) })
        })?;
        let denied = split(
            &mut self.topics,
            |topic| check.topic(Operation::Read, &topic.topic_name),
            |topic, error| {
                filled!(DeletedTopic { topic_name: topic.topic_name.clone(), error_code: error })
            },
        );
        Ok(adding(denied, |response| &mut response.responses))
    }
}
