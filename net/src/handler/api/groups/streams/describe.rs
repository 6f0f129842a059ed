//! StreamsGroupDescribe.

use std::sync::Arc;

use millrace_engine::group::{
    call::Refusal,
    streams::{self, Describe, Role, TaskOffsets, Tasks},
};

use super::{is_served, of_role};
use crate::{
    handler::{
        api::groups::{
            admin::once,
            gather::{Weighed, gather},
            not_found,
        },
        shared::{Context, Guard, ResourceType, Steps, errors::code_of_group_refusal, filled},
    },
    wire::{
        ApiKey, ErrorCode,
        typed::streams_group_describe::{
            Assignment, DescribedGroup, Endpoint, KeyValue, Member, StreamsGroupDescribeRequest,
            StreamsGroupDescribeResponse, Subtopology, TaskIds, TaskOffset, TopicInfo, Topology,
        },
    },
};

impl Weighed for streams::DescribedGroup {
    fn bytes(&self) -> usize {
        self.held_bytes()
    }
}

pub(in crate::handler) async fn describe(
    Context { broker, peer, .. }: Context<'_>,
    request: StreamsGroupDescribeRequest,
) -> StreamsGroupDescribeResponse {
    let (ids, is_served) = (once(&request.group_ids), is_served(broker));
    let ask = async |id: &&str| match is_served {
        true => broker.shard.ask_group(id, filled!(Describe { group: (*id).to_owned() })).await,
        false => Err(Refusal::UnsupportedVersion),
    };
    let (outcomes, permit) = gather(&broker.describing, &ids, ask).await;
    let image = broker.image();
    let guard = Guard::new(&image, peer, ApiKey::StreamsGroupDescribe);
    let groups = ids.iter().zip(outcomes).map(|(&id, outcome)| {
        let mut group = match outcome {
            Some(Ok(described)) => group(described),
            Some(Err(refusal)) => failed(code_of_group_refusal(&refusal), None),
            None => failed(
                ErrorCode::InvalidRequest,
                Some("The response would be too large; request fewer groups at a time."),
            ),
        };
        let is_asked = request.include_authorized_operations && group.error_code == 0;
        group.authorized_operations = guard.operations(ResourceType::Group.named(id), is_asked);
        group.group_id = id.into();
        group
    });
    let mut described = Steps::new(broker.shard.env()).collect(groups, |it| it.members.len()).await;
    drop(permit);
    let errors = described.iter_mut().map(|it| (it.error_code, &mut it.error_message));
    not_found::explain(broker, "streams", &ids, errors).await;
    filled!(StreamsGroupDescribeResponse { groups: described })
}

fn failed(error: ErrorCode, message: Option<&str>) -> DescribedGroup {
    filled!(DescribedGroup { error_code: error.code(), error_message: message.map(Into::into) })
}

fn group(group: streams::DescribedGroup) -> DescribedGroup {
    let topology = group.topology.map(|it| {
        let subtopologies = it.subtopologies.into_iter().map(subtopology).collect();
        filled!(Topology { epoch: it.epoch, subtopologies: Some(subtopologies) })
    });
    filled!(DescribedGroup {
        group_state: group.state.into(),
        group_epoch: group.epoch,
        assignment_epoch: group.assignment_epoch,
        topology: topology,
        members: group.members.into_iter().map(member).collect(),
    })
}

fn subtopology(of: streams::Subtopology) -> Subtopology {
    let topic = |topic: streams::InternalTopic| {
        filled!(TopicInfo {
            name: topic.name.into(),
            partitions: topic.partitions,
            replication_factor: topic.replication_factor,
            topic_configs: pairs(topic.configs),
        })
    };
    filled!(Subtopology {
        subtopology_id: (&*of.id).into(),
        source_topics: of.sources.into_iter().map(Into::into).collect(),
        repartition_sink_topics: of.repartition_sinks.into_iter().map(Into::into).collect(),
        state_changelog_topics: of.changelogs.into_iter().map(topic).collect(),
        repartition_source_topics: of.repartition_sources.into_iter().map(topic).collect(),
    })
}

fn member(member: streams::DescribedMember) -> Member {
    let profile = Arc::unwrap_or_clone(member.profile);
    let endpoint = profile.endpoint.map(|it| filled!(Endpoint { host: it.0.into(), port: it.1 }));
    filled!(Member {
        member_id: member.member_id.into(),
        member_epoch: member.epoch,
        instance_id: profile.instance_id.map(Into::into),
        rack_id: profile.rack_id.map(Into::into),
        client_id: profile.client_id.into(),
        client_host: profile.client_host.into(),
        topology_epoch: profile.topology_epoch,
        process_id: profile.process_id.into(),
        user_endpoint: endpoint,
        client_tags: pairs(profile.client_tags),
        task_offsets: offsets(&member.offsets),
        task_end_offsets: offsets(&member.end_offsets),
        assignment: assignment(&member.assigned),
        target_assignment: assignment(&member.target),
    })
}

fn assignment(tasks: &Tasks) -> Assignment {
    let ids = |id, partitions| filled!(TaskIds { subtopology_id: id, partitions: partitions });
    filled!(Assignment {
        active_tasks: of_role(tasks, Role::Active, ids),
        standby_tasks: of_role(tasks, Role::Standby, ids),
        warmup_tasks: of_role(tasks, Role::Warmup, ids),
    })
}

fn offsets(offsets: &TaskOffsets) -> Vec<TaskOffset> {
    let offsets = offsets.iter().map(|((id, partition), at)| {
        filled!(TaskOffset { subtopology_id: (&**id).into(), partition: *partition, offset: *at })
    });
    offsets.collect()
}

fn pairs(pairs: Vec<(String, String)>) -> Vec<KeyValue> {
    pairs.into_iter().map(|it| filled!(KeyValue { key: it.0.into(), value: it.1.into() })).collect()
}
