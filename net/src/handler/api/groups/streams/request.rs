//! Checks a StreamsGroupHeartbeat request, and translates it for the coordinator.

use std::sync::Arc;

use millrace_engine::{
    group::{
        call::consumer::epoch,
        streams::{self, Heartbeat, HeartbeatError, Role, TaskOffsets, Tasks},
    },
    limits::STREAMS_ENDPOINT_HOST_BYTES_MAX,
    meta::{CLUSTER_METADATA, check_topic_name},
    types::lean::{LeanCollect, LeanSort},
};

use crate::{
    handler::{
        api::groups::text,
        shared::{call::Call, filled, internal_topics::is_internal},
    },
    wire::typed::{
        StrBytes,
        streams_group_heartbeat::request::{
            KeyValue, StreamsGroupHeartbeatRequest as Request, Subtopology, TaskIds, TaskOffset,
            TopicInfo,
        },
    },
};

pub(super) fn translate(call: &Call<'_>, request: &Request) -> Result<Heartbeat, HeartbeatError> {
    topic_names(request).try_for_each(check_topic).map_err(HeartbeatError::InvalidTopology)?;
    check(request).map_err(|reason| HeartbeatError::InvalidRequest(reason.to_owned()))?;
    let topology = request.topology.as_ref().map(|it| {
        let subtopologies = it.subtopologies.iter().map(subtopology);
        let mut subtopologies: Vec<_> = subtopologies.collect();
        // Partition counts can depend on this order. Numbers are sorted by their value.
        subtopologies.lean_sort_by(|a, b| (a.id.len(), &a.id).cmp(&(b.id.len(), &b.id)));
        filled!(streams::Topology { epoch: it.epoch, subtopologies: subtopologies })
    });
    Ok(filled!(Heartbeat {
        group: request.group_id.to_string(),
        member_id: request.member_id.to_string(),
        epoch: request.member_epoch,
        endpoints_epoch: request.endpoint_information_epoch,
        instance_id: text(request.instance_id.as_ref()),
        rack_id: text(request.rack_id.as_ref()),
        client_id: call.header.client_id.as_deref().unwrap_or_default().to_owned(),
        client_host: call.peer.host(),
        rebalance_timeout_ms: Some(request.rebalance_timeout_ms).filter(|it| *it != -1),
        topology: topology,
        owned: owned(request),
        process_id: text(request.process_id.as_ref()),
        endpoint: request.user_endpoint.as_ref().map(|it| (it.host.to_string(), it.port)),
        client_tags: request.client_tags.as_deref().map(pairs),
        offsets: request.task_offsets.as_deref().map(offsets),
        end_offsets: request.task_end_offsets.as_deref().map(offsets),
        requests_shutdown: request.shutdown_application,
    }))
}

/// Every topic that the request's topology names.
pub(in crate::handler) fn topic_names(request: &Request) -> impl Iterator<Item = &str> {
    request.topology.iter().flat_map(|it| &it.subtopologies).flat_map(|it| {
        let internal = it.repartition_source_topics.iter().chain(&it.state_changelog_topics);
        let named = it.source_topics.iter().chain(&it.repartition_sink_topics);
        named.chain(internal.map(|topic| &topic.name)).map(|name| &**name)
    })
}

fn check_topic(name: &str) -> Result<(), String> {
    if is_internal(name) || name == CLUSTER_METADATA {
        return Err(format!(
            "Use of Kafka internal topics {name} in a Kafka Streams topology is prohibited."
        ));
    }
    check_topic_name(name)
}

/// The lists of tasks, in the order of [`Role::ALL`].
fn task_lists(request: &Request) -> [Option<&[TaskIds]>; 3] {
    [&request.active_tasks, &request.standby_tasks, &request.warmup_tasks].map(Option::as_deref)
}

fn check(request: &Request) -> Result<(), &'static str> {
    let is_blank = |text: &str| text.trim().is_empty();
    let (member_epoch, lists) = (request.member_epoch, task_lists(request));
    let joins = member_epoch == epoch::JOIN;
    let [active, standby, warmup] = lists.map(|it| joins && it.is_none_or(|it| !it.is_empty()));
    let mut subtopologies = request.topology.iter().flat_map(|it| &it.subtopologies);
    let has_pattern = subtopologies.any(|it| !it.source_topic_regex.is_empty());
    let has_some_lists = !matches!(lists.iter().flatten().count(), 0 | 3);
    let has_no_timeout = joins && request.rebalance_timeout_ms == -1;
    let will_return = member_epoch == epoch::LEAVE_FOR_NOW;
    let host_bytes = request.user_endpoint.as_ref().map_or(0, |endpoint| endpoint.host.len());
    let faults = [
        (has_pattern, "Regular expressions for source topics are not supported yet."),
        (is_blank(&request.member_id), "MemberId can't be empty."),
        (is_blank(&request.group_id), "GroupId can't be empty."),
        (request.instance_id.as_deref().is_some_and(is_blank), "InstanceId can't be empty."),
        (request.rack_id.as_deref().is_some_and(is_blank), "RackId can't be empty."),
        (has_no_timeout, "RebalanceTimeoutMs must be provided in first request."),
        (active, "ActiveTasks must be empty when (re-)joining."),
        (standby, "StandbyTasks must be empty when (re-)joining."),
        (warmup, "WarmupTasks must be empty when (re-)joining."),
        (joins && request.topology.is_none(), "Topology must be non-null when (re-)joining."),
        (will_return && request.instance_id.is_none(), "InstanceId can't be null."),
        (member_epoch < epoch::LEAVE_FOR_NOW, "MemberEpoch must be greater than or equal to -2."),
        (has_some_lists, "If one task-type is non-null, all must be non-null."),
        (!joins && request.topology.is_some(), "Topology can only be provided when (re-)joining."),
        (host_bytes > STREAMS_ENDPOINT_HOST_BYTES_MAX, "The host of UserEndpoint is too long."),
    ];
    faults.into_iter().find(|(applies, _)| *applies).map_or(Ok(()), |(_, reason)| Err(reason))
}

fn owned(request: &Request) -> Option<Tasks> {
    let mut tasks = Tasks::new();
    for (role, list) in Role::ALL.into_iter().zip(task_lists(request)) {
        for ids in list?.iter().filter(|ids| !ids.partitions.is_empty()) {
            let key = (role, Arc::from(&*ids.subtopology_id));
            tasks.entry(key).or_default().extend(&ids.partitions);
        }
    }
    Some(tasks)
}

fn offsets(offsets: &[TaskOffset]) -> TaskOffsets {
    offsets
        .iter()
        .map(|it| ((Arc::from(&*it.subtopology_id), it.partition), it.offset))
        .collect_map()
}

fn pairs(pairs: &[KeyValue]) -> Vec<(String, String)> {
    pairs.iter().map(|pair| (pair.key.to_string(), pair.value.to_string())).collect()
}

fn subtopology(subtopology: &Subtopology) -> streams::Subtopology {
    let names = |names: &[StrBytes]| names.iter().map(ToString::to_string).collect();
    let internal = |topic: &TopicInfo| {
        filled!(streams::InternalTopic {
            name: topic.name.to_string(),
            partitions: topic.partitions,
            replication_factor: topic.replication_factor,
            configs: pairs(&topic.topic_configs),
        })
    };
    let groups = subtopology.copartition_groups.iter().map(|group| {
        filled!(streams::CopartitionGroup {
            sources: group.source_topics.clone(),
            repartition_sources: group.repartition_source_topics.clone(),
        })
    });
    filled!(streams::Subtopology {
        id: Arc::from(&*subtopology.subtopology_id),
        sources: names(&subtopology.source_topics),
        changelogs: subtopology.state_changelog_topics.iter().map(internal).collect(),
        repartition_sinks: names(&subtopology.repartition_sink_topics),
        repartition_sources: subtopology.repartition_source_topics.iter().map(internal).collect(),
        copartition_groups: groups.collect(),
    })
}
