//! StreamsGroupHeartbeat: a member joins, stays or leaves, and receives its tasks.

use std::sync::Arc;

use super::Group;
use crate::group::{
    call::{Refusal, consumer::epoch},
    context::Context,
    members::Progress,
    streams::{
        Heartbeat, HeartbeatError, HeartbeatResponse, Profile, Tasks, Topology,
        application::Application, record::write,
    },
};

impl Group {
    pub(in crate::group) fn heartbeat(
        &mut self,
        mut request: Heartbeat,
        context: &mut Context<'_>,
    ) -> Result<HeartbeatResponse, HeartbeatError> {
        if request.epoch < epoch::JOIN {
            return Ok(self.leave(&request, context)?);
        }
        if let Some(application) = &mut self.application {
            application.refresh(context.view);
        }
        let known_as = self.check_heartbeat(&request, context)?;
        let before = known_as.as_ref().map(|id| self.members.member(id).profile());
        let profile = Arc::new(Profile::after(&request, before.map(|it| &**it)));
        self.members.check_profile(&request.member_id, before, &profile, context)?;

        // Nothing fails from here on.
        if let Some(topology) = request.topology.take() {
            self.prepare_join(topology, context);
        }
        let id = &*request.member_id;
        let has_changed = self.admit(id, known_as.as_deref(), profile, context);
        let session_timeout_ms = self.session_timeout_ms(context);
        self.members.update(id, |member| {
            member.heard_of(context.now.monotonic_ms, session_timeout_ms);
            member.local.offsets.update(request.offsets.take(), context.memory);
            member.local.end_offsets.update(request.end_offsets.take(), context.memory);
        });
        self.note_shutdown(&request);
        self.update_targets(has_changed, context);
        let has_new_tasks = self.members.reconcile_tasks(id, request.owned.as_ref(), context);
        if has_new_tasks && self.members.member(id).profile().endpoint.is_some() {
            self.change_endpoints();
        }
        Ok(self.response(&request, has_new_tasks, context))
    }

    /// Returns the ID that the sender has had so far. A restarted static member had another one.
    fn check_heartbeat(
        &self,
        request: &Heartbeat,
        context: &Context<'_>,
    ) -> Result<Option<Arc<str>>, HeartbeatError> {
        let (id, instance_id) = (&*request.member_id, request.instance_id.as_deref());
        if id.is_empty() || (request.epoch == epoch::JOIN) != request.topology.is_some() {
            let reason = "A heartbeat needs a member ID, and has a topology only if it joins.";
            return Err(HeartbeatError::InvalidRequest(reason.to_owned()));
        }
        let Some(topology) = &request.topology else {
            let id = self.members.named(id, instance_id)?;
            self.members.check_heartbeat_epoch(request)?;
            self.check_owned(request).map_err(HeartbeatError::InvalidRequest)?;
            return Ok(Some(id));
        };
        self.check_topology(topology, context)?;
        if let Some(old_id) = instance_id.and_then(|it| self.members.instance(it))
            && **old_id != *id
        {
            let is_free = self.members.member(old_id).is_away() && !self.members.contains(id);
            return is_free.then(|| Some(old_id.clone())).ok_or(Refusal::UnreleasedInstance.into());
        }
        self.members.check_capacity(id, self.count_setting("group.streams.max.size", context))?;
        Ok(self.members.find(id).map(|(id, _)| id.clone()))
    }

    fn check_topology(&self, new: &Topology, context: &Context<'_>) -> Result<(), HeartbeatError> {
        let known = self.application.as_ref().map(Application::topology);
        let in_use = known.filter(|_| !self.is_empty());
        // A member learns the group's topics, and was authorized only for those that it has named.
        let is_stale =
            |known: &Topology| new.epoch < known.epoch && known.topics().is_subset(&new.topics());
        if known == Some(new) || in_use.is_some_and(is_stale) {
            return Ok(());
        }
        new.check().map_err(HeartbeatError::InvalidTopology)?;
        if in_use.is_some() {
            let reason = "Topology updates are not supported while the group has members. Stop \
                          all instances, and wait until the group is empty.";
            return Err(HeartbeatError::InvalidRequest(reason.to_owned()));
        }
        let record = write::topology(self.members.group(), Some(new));
        if record.bytes() > context.settings.record_bytes_max {
            return Err(Refusal::GroupTooLarge.into());
        }
        if Application::fits(new, context.memory) { Ok(()) } else { Err(Refusal::NoMemory.into()) }
    }

    /// A member may report the topology's tasks, and those that it got before a topic was replaced.
    fn check_owned(&self, request: &Heartbeat) -> Result<(), String> {
        let (Some(layout), Some(owned)) = (self.layout(), &request.owned) else { return Ok(()) };
        let member = self.members.member(&request.member_id);
        for (key @ (_, id), partitions) in owned {
            let Some(count) = layout.subtopologies.get(id).map(|range| range.count) else {
                return Err(format!("Subtopology {id} does not exist in the topology."));
            };
            let mut outside = partitions.iter().filter(|it| !(0..count).contains(*it));
            let is_foreign = |it: &&i32| member.assignment_epoch(key.clone(), **it).is_none();
            if let Some(partition) = outside.find(is_foreign) {
                return Err(format!(
                    "Task {partition} for subtopology {id} is invalid. Number of tasks for this \
                     subtopology: {count}"
                ));
            }
        }
        Ok(())
    }

    /// The first member of an empty group sets its topology, and starts the initial delay.
    fn prepare_join(&mut self, topology: Topology, context: &mut Context<'_>) {
        let known = self.application.as_ref().map(Application::topology);
        if known.is_none_or(|known| self.is_empty() && *known != topology) {
            context.out.records.push(write::topology(self.members.group(), Some(&topology)));
            let application = self.application.insert(Application::new(topology));
            application.count(self.members.group(), context.memory);
            application.refresh(context.view);
        }
        if self.members.is_empty() {
            self.delay_by("streams.initial.rebalance.delay.ms", "initial rebalance delay", context);
        }
        if self.members.iter().all(|(_, member)| member.is_away()) {
            self.shutdown_by = None;
        }
    }

    /// Stores the sender's profile. Returns whether the group needs new targets for it.
    fn admit(
        &mut self,
        id: &str,
        known_as: Option<&str>,
        profile: Arc<Profile>,
        context: &mut Context<'_>,
    ) -> bool {
        if let Some(old_id) = known_as.filter(|it| self.members.member(it).is_away()) {
            self.members.replace(old_id, id, context);
        }
        let Some(before) = self.members.set_profile(id, profile.clone(), context) else {
            return false;
        };
        if before.endpoint != profile.endpoint {
            self.change_endpoints();
        }
        let has_moved = known_as.is_some() && before.process_id != profile.process_id;
        if has_moved {
            // Its new process may own some of its tasks. It is joining, so it runs none of them.
            self.members.set_progress(id, Progress::default(), context);
        }
        known_as.is_none() || has_moved
    }

    fn note_shutdown(&mut self, request: &Heartbeat) {
        if request.requests_shutdown {
            self.shutdown_by.get_or_insert_with(|| request.member_id.clone());
        }
    }

    fn leave(
        &mut self,
        request: &Heartbeat,
        context: &mut Context<'_>,
    ) -> Result<HeartbeatResponse, Refusal> {
        let id = self.members.named(&request.member_id, request.instance_id.as_deref())?;
        self.note_shutdown(request);
        if request.epoch == epoch::LEAVE_FOR_NOW && request.instance_id.is_some() {
            let progress = self.members.member(&id).progress().clone();
            let away = Progress { epoch: request.epoch, revoking: Tasks::new(), ..progress };
            self.members.set_progress(&id, away, context);
        } else {
            self.remove(&[id], context);
        }
        Ok(HeartbeatResponse { epoch: request.epoch, ..HeartbeatResponse::default() })
    }
}
