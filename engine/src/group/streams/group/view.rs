//! What members and tools are told about a streams group.

use super::Group;
use crate::group::{
    call::consumer::epoch,
    context::Context,
    state::State,
    streams::{
        DescribedGroup, DescribedMember, EndpointPartitions, Heartbeat, HeartbeatResponse, Status,
        StatusCode, Topology, layout::NotReady,
    },
    topics::View,
};

impl Group {
    pub(in crate::group) fn generation_and_size(&self) -> (i32, usize) {
        self.members.generation_and_size()
    }

    pub(in crate::group) fn state(&self) -> State {
        self.members.state()
    }

    /// Kafka's name of its state.
    pub(in crate::group) fn state_name(&self) -> &'static str {
        if self.is_empty() || self.layout().is_some() { self.state().name() } else { "NotReady" }
    }

    fn not_ready(&self) -> Option<&NotReady> {
        self.application.as_ref()?.layout().err()
    }

    pub(super) fn response(
        &mut self,
        request: &Heartbeat,
        has_new_tasks: bool,
        context: &Context<'_>,
    ) -> HeartbeatResponse {
        let name = "streams.heartbeat.interval.ms";
        let configured = (name, context.setting(self.members.group(), name));
        let paced_ms = self.members.next_interval_ms(&request.member_id, configured, None, context);
        // Kafka Streams stops if a source topic is missing for two intervals.
        let lacks_source = |it: &NotReady| it.status.code == StatusCode::MissingSourceTopics;
        let heartbeat_interval_ms =
            if self.not_ready().is_some_and(lacks_source) { configured.1 } else { paced_ms };
        let member = self.members.member(&request.member_id);
        let (group, assigned) = (self.members.group(), &member.progress().assigned);
        // A member that reports other tasks may have missed a response.
        let is_behind = request.owned.as_ref().is_some_and(|owned| owned != assigned);
        let needs_tasks = has_new_tasks || is_behind || request.epoch == epoch::JOIN;
        // A joining member's epoch, unless it is the initial 0, can be from a deleted group.
        let needs_endpoints = request.endpoints_epoch != self.endpoints_epoch
            || (request.epoch == epoch::JOIN && request.endpoints_epoch != 0);
        HeartbeatResponse {
            epoch: member.progress().epoch,
            heartbeat_interval_ms,
            task_offset_interval_ms: context.setting(group, "streams.task.offset.interval.ms"),
            acceptable_recovery_lag: context
                .setting(group, "streams.acceptable.recovery.lag")
                .into(),
            statuses: self.statuses(member.profile().topology_epoch),
            tasks: needs_tasks.then(|| assigned.clone()),
            endpoints_epoch: self.endpoints_epoch,
            endpoints: needs_endpoints.then(|| self.endpoints()),
            missing_topics: self.not_ready().map(|it| it.missing.clone()).unwrap_or_default(),
        }
    }

    /// The conditions that hold for a member with this topology epoch.
    fn statuses(&self, topology_epoch: i32) -> Vec<Status> {
        let current = self.application.as_ref().map(|it| it.topology().epoch);
        let stale = current.filter(|current| topology_epoch < *current).map(|current| Status {
            code: StatusCode::StaleTopology,
            detail: format!(
                "The member's topology epoch {topology_epoch} is behind the group's topology \
                 epoch {current}."
            ),
        });
        let delayed = self.members.needs_targets().then(|| Status {
            code: StatusCode::AssignmentDelayed,
            detail: format!("Assignment delayed due to the configured {}.", self.delay.cause),
        });
        let shutdown = self.shutdown_by.as_ref().map(|id| Status {
            code: StatusCode::ShutdownApplication,
            detail: format!(
                "Streams group member {id} encountered a fatal error and requested a shutdown for \
                 the entire application."
            ),
        });
        let topics = self.not_ready().map(|it| it.status.clone());
        [stale, delayed, topics, shutdown].into_iter().flatten().collect()
    }

    /// The endpoints have no partitions while the group is not ready.
    fn endpoints(&self) -> EndpointPartitions {
        let mut endpoints = EndpointPartitions::new();
        for (_, member) in self.members.iter() {
            let Some(endpoint) = &member.profile().endpoint else { continue };
            let topics = endpoints.entry(endpoint.clone()).or_default();
            for ((role, id), tasks) in &member.progress().assigned {
                let range = self.layout().and_then(|layout| layout.subtopologies.get(id));
                for (topic, count) in range.into_iter().flat_map(|range| &range.inputs) {
                    if tasks.first().is_some_and(|first| first < count) {
                        let partitions = topics.entry((*role, topic.clone())).or_default();
                        partitions.extend(tasks.range(..*count));
                    }
                }
            }
        }
        endpoints
    }

    pub(in crate::group) fn described(&self, view: &View) -> DescribedGroup {
        let members = self.members.iter().map(|(id, member)| DescribedMember {
            member_id: id.to_string(),
            epoch: member.progress().epoch,
            profile: member.profile().clone(),
            offsets: member.local.offsets.get(),
            end_offsets: member.local.end_offsets.get(),
            assigned: member.progress().assigned.clone(),
            target: self.members.target(id),
        });
        DescribedGroup {
            state: self.state_name(),
            epoch: self.members.epoch(),
            assignment_epoch: self.members.target_epoch(),
            topology: self.described_topology(view),
            members: members.collect(),
        }
    }

    fn described_topology(&self, view: &View) -> Option<Topology> {
        let mut topology = self.application.as_ref()?.topology().clone();
        if self.layout().is_some() {
            let all = topology.subtopologies.iter_mut();
            for topic in
                all.flat_map(|it| it.changelogs.iter_mut().chain(&mut it.repartition_sources))
            {
                let existing = view.by_name(&topic.name);
                topic.partitions = existing.map_or(topic.partitions, |it| it.partitions);
            }
        }
        Some(topology)
    }
}
