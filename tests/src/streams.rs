//! The requests that Kafka Streams sends to a streams group (KIP-1071).

use millrace_net::wire::typed::{
    streams_group_describe::StreamsGroupDescribeRequest,
    streams_group_heartbeat::{
        StreamsGroupHeartbeatRequest,
        request::{KeyValue, Subtopology, TaskIds, TopicInfo, Topology},
    },
};

use crate::exchange::filled;

/// A subtopology without state that reads these source topics.
#[must_use]
pub fn reading(id: &str, sources: &[&str]) -> Subtopology {
    let sources = sources.iter().map(|&topic| topic.into()).collect();
    filled!(Subtopology { subtopology_id: id.into(), source_topics: sources })
}

/// An internal topic whose partition count the broker chooses.
#[must_use]
pub fn internal(name: &str, cleanup_policy: &str) -> TopicInfo {
    let policy = filled!(KeyValue { key: "cleanup.policy".into(), value: cleanup_policy.into() });
    filled!(TopicInfo { name: name.into(), topic_configs: vec![policy] })
}

/// A word count. Subtopology 0 reads `source` and writes `GROUP-repartition`. Subtopology 1 reads
/// that, and keeps its state in `GROUP-changelog`.
#[must_use]
pub fn word_count(group: &str, source: &str) -> Vec<Subtopology> {
    let (mut split, mut count) = (reading("0", &[source]), reading("1", &[]));
    let repartition = internal(&format!("{group}-repartition"), "delete");
    split.repartition_sink_topics = vec![repartition.name.clone()];
    count.repartition_source_topics = vec![repartition];
    count.state_changelog_topics = vec![internal(&format!("{group}-changelog"), "compact")];
    vec![split, count]
}

/// A heartbeat that reports no change.
#[must_use]
pub fn heartbeat(group: &str, member: &str, epoch: i32) -> StreamsGroupHeartbeatRequest {
    filled!(StreamsGroupHeartbeatRequest {
        group_id: group.into(),
        member_id: member.into(),
        member_epoch: epoch,
    })
}

/// Adds the active and the standby tasks that the member runs.
#[must_use]
pub fn owning(
    mut request: StreamsGroupHeartbeatRequest,
    active: &[(&str, i32)],
    standby: &[(&str, i32)],
) -> StreamsGroupHeartbeatRequest {
    let ids = |tasks: &[(&str, i32)]| {
        let ids = tasks.chunk_by(|a, b| a.0 == b.0).map(|tasks| {
            let partitions = tasks.iter().map(|task| task.1).collect();
            filled!(TaskIds { subtopology_id: tasks[0].0.into(), partitions: partitions })
        });
        Some(ids.collect())
    };
    (request.active_tasks, request.standby_tasks) = (ids(active), ids(standby));
    request.warmup_tasks = Some(Vec::new());
    request
}

/// The first heartbeat of a member that has a process to itself.
#[must_use]
pub fn join(group: &str, member: &str, topology: Vec<Subtopology>) -> StreamsGroupHeartbeatRequest {
    let mut request = owning(heartbeat(group, member, 0), &[], &[]);
    request.rebalance_timeout_ms = 300_000;
    request.topology = Some(filled!(Topology { subtopologies: topology }));
    request.process_id = Some(member.into());
    request.client_tags = Some(Vec::new());
    request
}

/// A request to describe these groups.
#[must_use]
pub fn describe(groups: &[&str]) -> StreamsGroupDescribeRequest {
    filled!(StreamsGroupDescribeRequest { group_ids: groups.iter().map(|&it| it.into()).collect() })
}
