//! Share groups (KIP-932): membership, descriptions and start offsets.

use kafka_wire::{
    AlterShareGroupOffsetsRequest, DeleteGroupsRequest, DeleteShareGroupOffsetsRequest,
    DescribeShareGroupOffsetsRequest, ListGroupsRequest, ShareGroupDescribeRequest,
    ShareGroupHeartbeatRequest, ShareGroupHeartbeatResponse,
    alter_share_group_offsets_request::{
        AlterShareGroupOffsetsRequestPartition as AlteredPartition,
        AlterShareGroupOffsetsRequestTopic as AlteredTopic,
    },
    delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic as DeletedTopic,
    describe_share_group_offsets_request::{
        DescribeShareGroupOffsetsRequestGroup as DescribedGroup,
        DescribeShareGroupOffsetsRequestTopic as DescribedTopic,
    },
};

use super::{Topic, commits, consumer_groups, groups, produce::producing};
use crate::{batches, filled::filled, session::Session};

const TOPIC: &str = "queued";

pub(super) fn run(session: &mut Session) {
    let topic = Topic::make(session, TOPIC, 2, &[]);
    for value in ["a", "b", "c"] {
        session.ask(12, &producing(&topic, 0, batches::one(value)));
    }
    groups::await_coordinator(session);
    session.ask(1, &consumer_groups::joining("no-queue", "m"));
    join_and_leave(session, &topic);
    refuse(session);
    offsets(session);
}

fn heartbeat(group: &str, member: &str, epoch: i32) -> ShareGroupHeartbeatRequest {
    filled!(ShareGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: member.into(),
        member_epoch: epoch,
    })
}

pub(super) fn joining(group: &str, member: &str, topic: &str) -> ShareGroupHeartbeatRequest {
    let mut request = heartbeat(group, member, 0);
    request.subscribed_topic_names = Some(vec![topic.into()]);
    request
}

/// Kafka assigns a partition only after it has stored the partition's first state.
pub(super) fn has_partitions(response: &ShareGroupHeartbeatResponse) -> bool {
    response.assignment.as_ref().is_some_and(|it| !it.topic_partitions.is_empty())
}

fn describing(groups: &[&str]) -> ShareGroupDescribeRequest {
    filled!(ShareGroupDescribeRequest {
        group_ids: groups.iter().map(|&group| group.into()).collect(),
        include_authorized_operations: true,
    })
}

fn deleting(group: &str) -> DeleteGroupsRequest {
    filled!(DeleteGroupsRequest { groups_names: vec![group.into()] })
}

fn join_and_leave(session: &mut Session, topic: &Topic) {
    let joined = session.call_until("join", 1, &joining("queue", "m", TOPIC), has_partitions);
    session.call("heartbeat", 1, &heartbeat("queue", "m", joined.member_epoch));
    session.call("heartbeat with a future epoch", 1, &heartbeat("queue", "m", 9999));
    session.call("heartbeat of an unknown member", 1, &heartbeat("queue", "n", 1));
    session.call("describe", 1, &describing(&["queue", "no-queue", "nobodys", ""]));
    session.call("describe as a classic group", 6, &groups::describing(&["queue"]));
    session.call("list", 5, &filled!(ListGroupsRequest { types_filter: vec!["share".into()] }));
    session.call("join as a consumer", 1, &consumer_groups::joining("queue", "c"));
    session.call("commit offsets", 9, &commits::committing("queue", topic, &[0]));
    session.call("fetch committed offsets", 9, &commits::fetching(9, &["queue"], None));
    session.call("read offsets before a fetch", 1, &reading("queue", None));
    session.call("reset offsets with a member", 0, &resetting("queue", TOPIC, 0, 1));
    session.call("delete offsets with a member", 0, &forgetting("queue", TOPIC));
    session.call("delete with a member", 2, &deleting("queue"));
    session.call("leave", 1, &heartbeat("queue", "m", -1));
    session.call("leave twice", 1, &heartbeat("queue", "m", -1));
    session.call("describe an empty group", 1, &describing(&["queue"]));
    session.call("delete", 2, &deleting("queue"));
    session.call("describe a deleted group", 1, &describing(&["queue"]));
}

fn refuse(session: &mut Session) {
    let mut with_rack = joining("refused-queue", "m", TOPIC);
    with_rack.rack_id = Some("".into());
    let mut without_topics = joining("refused-queue", "m", TOPIC);
    without_topics.subscribed_topic_names = Some(Vec::new());
    for (case, request) in [
        ("join without a group", joining("", "m", TOPIC)),
        ("join without a member ID", joining("refused-queue", "", TOPIC)),
        ("join with an empty rack", with_rack),
        ("join with an empty list of topics", without_topics),
        ("join without topics", heartbeat("refused-queue", "m", 0)),
        ("join a consumer group", joining("no-queue", "m", TOPIC)),
        ("join for an unknown topic", joining("idle-queue", "m", "nobodys")),
        ("heartbeat with epoch -2", heartbeat("idle-queue", "m", -2)),
        ("heartbeat in an unknown group", heartbeat("nobodys", "m", 1)),
        ("leave an unknown group", heartbeat("nobodys", "m", -1)),
    ] {
        session.call(case, 1, &request);
    }
}

/// Asks for the start offset of one partition, or of all that the group has.
pub(super) fn reading(group: &str, of: Option<(&str, i32)>) -> DescribeShareGroupOffsetsRequest {
    let topics = of.map(|(topic, partition)| {
        vec![filled!(DescribedTopic { topic_name: topic.into(), partitions: vec![partition] })]
    });
    let group = filled!(DescribedGroup { group_id: group.into(), topics: topics });
    filled!(DescribeShareGroupOffsetsRequest { groups: vec![group] })
}

fn resetting(group: &str, topic: &str, partition: i32, to: i64) -> AlterShareGroupOffsetsRequest {
    let partition = filled!(AlteredPartition { partition_index: partition, start_offset: to });
    let topic = filled!(AlteredTopic { topic_name: topic.into(), partitions: vec![partition] });
    filled!(AlterShareGroupOffsetsRequest { group_id: group.into(), topics: vec![topic] })
}

fn forgetting(group: &str, topic: &str) -> DeleteShareGroupOffsetsRequest {
    let topic = filled!(DeletedTopic { topic_name: topic.into() });
    filled!(DeleteShareGroupOffsetsRequest { group_id: group.into(), topics: vec![topic] })
}

fn offsets(session: &mut Session) {
    session.call("reset offsets of a new group", 0, &resetting("reset", TOPIC, 0, 1));
    for version in [0, 1] {
        session.call("read offsets", version, &reading("reset", Some((TOPIC, 0))));
        session.call("read all offsets", version, &reading("reset", None));
    }
    session.call("read offsets of an unused partition", 1, &reading("reset", Some((TOPIC, 1))));
    session.call("read offsets of an unknown partition", 1, &reading("reset", Some((TOPIC, 9))));
    session.call("reset offsets of an unknown partition", 0, &resetting("reset", TOPIC, 9, 1));
    for (case, group, topic) in [
        ("an unknown topic", "reset", "nobodys"),
        ("a consumer group", "no-queue", TOPIC),
        ("an empty group ID", "", TOPIC),
    ] {
        session.call(&format!("read offsets of {case}"), 1, &reading(group, Some((topic, 0))));
        session.call(&format!("reset offsets of {case}"), 0, &resetting(group, topic, 0, 1));
        session.call(&format!("delete offsets of {case}"), 0, &forgetting(group, topic));
    }
    session.call("read offsets of an unknown group", 1, &reading("nobodys", None));
    session.call("delete offsets of an unknown group", 0, &forgetting("nobodys", TOPIC));
    session.call("delete offsets", 0, &forgetting("reset", TOPIC));
    session.call("delete offsets twice", 0, &forgetting("reset", TOPIC));
    session.call("read deleted offsets", 1, &reading("reset", None));
}
