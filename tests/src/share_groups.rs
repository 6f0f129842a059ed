//! Requests to the coordinator of a share group.

use millrace_net::wire::typed::{
    alter_share_group_offsets::{
        AlterShareGroupOffsetsRequest, AlterShareGroupOffsetsRequestPartition as Start,
        AlterShareGroupOffsetsRequestTopic as Starts,
    },
    delete_share_group_offsets::{
        DeleteShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequestTopic as Deleted,
    },
    describe_share_group_offsets::{
        DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup as Group,
        DescribeShareGroupOffsetsRequestTopic as Topic,
    },
    share_group_heartbeat::ShareGroupHeartbeatRequest,
};

use crate::exchange::filled;

/// The first heartbeat of a member.
#[must_use]
pub fn joining(group: &str, member: &str, topics: &[&str]) -> ShareGroupHeartbeatRequest {
    filled!(ShareGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: member.into(),
        subscribed_topic_names: Some(topics.iter().map(|name| (*name).into()).collect()),
    })
}

/// Sets the start offsets of a topic's first partitions.
#[must_use]
pub fn resetting(group: &str, topic: &str, starts: &[i64]) -> AlterShareGroupOffsetsRequest {
    let start =
        |(index, at): (i32, &i64)| filled!(Start { partition_index: index, start_offset: *at });
    let starts = (0..).zip(starts).map(start).collect();
    let topic = filled!(Starts { topic_name: topic.into(), partitions: starts });
    filled!(AlterShareGroupOffsetsRequest { group_id: group.into(), topics: vec![topic] })
}

/// Asks for the offsets of some partitions of one topic, or for all offsets.
#[must_use]
pub fn describing_offsets(
    group: &str,
    wanted: Option<(&str, &[i32])>,
) -> DescribeShareGroupOffsetsRequest {
    let topics = wanted.map(|(name, indexes)| {
        vec![filled!(Topic { topic_name: name.into(), partitions: indexes.to_vec() })]
    });
    let group = filled!(Group { group_id: group.into(), topics: topics });
    filled!(DescribeShareGroupOffsetsRequest { groups: vec![group] })
}

/// Deletes the group's offsets in these topics.
#[must_use]
pub fn deleting(group: &str, topics: &[&str]) -> DeleteShareGroupOffsetsRequest {
    let topics = topics.iter().map(|name| filled!(Deleted { topic_name: (*name).into() }));
    filled!(DeleteShareGroupOffsetsRequest { group_id: group.into(), topics: topics.collect() })
}
