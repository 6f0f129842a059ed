//! The state of one streams group: its replay, its epochs and its targets.

mod heartbeat;
mod offsets;
mod view;

use std::{collections::BTreeMap, sync::Arc};

use super::{
    application::Application,
    assignor,
    call::{Profile, Tasks},
    layout::Layout,
    member::Streams,
    record::{Inputs, Part, write},
};
use crate::group::{
    call::{Leaver, Refusal},
    context::Context,
    members::{Candidate, Members, Replayed},
    record::Record,
    work::Done,
};

/// The assignor's cost for each task and reported offset, in the steps of `assign_steps_max`.
const STEPS_PER_TASK: usize = 8;

/// A period in which no targets are computed.
#[derive(Clone, Copy, Debug, Default)]
struct Delay {
    /// Its start, and the setting that gives its length, which may change meanwhile.
    period: Option<(u64, &'static str)>,
    /// The setting that causes it, in words.
    cause: &'static str,
}

/// See the module.
#[derive(Debug)]
pub(in crate::group) struct Group {
    members: Members<Streams>,
    /// It changes only when a member joins the empty group.
    application: Option<Application>,
    /// What the group epoch stands for.
    inputs: Inputs,
    delay: Delay,
    /// Changes whenever the partitions of an endpoint may have.
    endpoints_epoch: i32,
    /// The member that has asked all members to shut down.
    shutdown_by: Option<String>,
}

impl Group {
    pub(in crate::group) fn new(id: &str) -> Self {
        Self {
            members: Members::new(id),
            application: None,
            inputs: Inputs::default(),
            delay: Delay::default(),
            endpoints_epoch: 0,
            shutdown_by: None,
        }
    }

    pub(in crate::group) fn is_empty(&self) -> bool {
        self.members.is_empty()
    }

    /// Whether it has no record.
    pub(in crate::group) fn is_unborn(&self) -> bool {
        self.members.is_unborn() && self.application.is_none()
    }

    pub(in crate::group) fn replay(&mut self, part: Part) {
        let members = &mut self.members;
        match part {
            Part::Epoch(value) => {
                let (epoch, inputs) = value.unwrap_or_default();
                members.replay(Replayed::Epoch(epoch));
                self.inputs = inputs;
            }
            Part::Profile(id, profile) => members.replay(Replayed::Profile(id, profile)),
            Part::TargetEpoch(epoch) => members.replay(Replayed::TargetEpoch(epoch.unwrap_or(0))),
            Part::Target(id, target) => members.replay(Replayed::Target(id, target)),
            Part::Progress(id, None) => members.replay(Replayed::Progress(id, None)),
            Part::Progress(id, Some((progress, epochs))) => {
                members.replay(Replayed::Progress(id.clone(), Some(progress)));
                members.update(&id, |member| member.restore_assignment_epochs(&epochs));
            }
            Part::Topology(topology) => self.application = topology.map(Application::new),
        }
    }

    /// Starts to serve the replayed group.
    pub(in crate::group) fn begin(&mut self, context: &Context<'_>) {
        self.members.begin(context.now.monotonic_ms, self.session_timeout_ms(context));
        self.members.count_all(context.memory);
        if let Some(application) = &mut self.application {
            application.count(self.members.group(), context.memory);
            application.refresh(context.view);
        }
        // This epoch is not stored, and must differ from those that the last coordinator sent.
        self.endpoints_epoch = i32::try_from(context.now.wall_ms % (1 << 30)).unwrap_or(0);
    }

    /// Adds the tombstones of all its records, except those of offsets.
    pub(in crate::group) fn erase(&self, records: &mut Vec<Record>) {
        self.members.erase(records);
        records.push(write::topology(self.members.group(), None));
        records.push(write::epoch(self.members.group(), None));
    }

    pub(in crate::group) fn wake_at_ms(&self) -> Option<u64> {
        self.members.wake_at_ms()
    }

    /// Removes the members that have missed a deadline.
    pub(in crate::group) fn expire(&mut self, context: &mut Context<'_>) {
        let overdue = self.members.overdue(context.now.monotonic_ms);
        self.remove(&overdue, context);
    }

    /// Removes a member at the request of a tool.
    pub(in crate::group) fn expel(
        &mut self,
        leaver: &Leaver,
        context: &mut Context<'_>,
    ) -> Result<(), Refusal> {
        let id = self.members.named(&leaver.member_id, leaver.instance_id.as_deref())?;
        self.remove(&[id], context);
        Ok(())
    }

    /// Takes targets from the compute pool.
    pub(in crate::group) fn take(&mut self, done: Done, context: &mut Context<'_>) {
        let Done::Assigned(assigned) = done else { return };
        let instances: BTreeMap<_, _> = (self.members.iter())
            .filter_map(|(id, member)| Some((member.profile().instance_id.clone()?, id.clone())))
            .collect();
        let successor = |profile: &Profile| instances.get(profile.instance_id.as_ref()?).cloned();
        self.members.take_assigned(assigned, successor, &mut context.out.records);
    }

    fn layout(&self) -> Option<&Arc<Layout>> {
        self.application.as_ref()?.layout().ok()
    }

    fn session_timeout_ms(&self, context: &Context<'_>) -> i32 {
        context.setting(self.members.group(), "streams.session.timeout.ms")
    }

    /// The value of a setting that cannot be negative.
    fn count_setting(&self, name: &str, context: &Context<'_>) -> usize {
        usize::try_from(context.setting(self.members.group(), name)).unwrap_or(0)
    }

    fn delay_by(&mut self, setting: &'static str, cause: &'static str, context: &Context<'_>) {
        self.delay = Delay { period: Some((context.now.monotonic_ms, setting)), cause };
    }

    fn is_delayed(&self, context: &Context<'_>) -> bool {
        self.delay.period.is_some_and(|(since_ms, setting)| {
            context.now.monotonic_ms < since_ms + self.count_setting(setting, context) as u64
        })
    }

    fn change_endpoints(&mut self) {
        self.endpoints_epoch = self.endpoints_epoch.checked_add(1).unwrap_or(1);
    }

    fn remove(&mut self, ids: &[Arc<str>], context: &mut Context<'_>) {
        if ids.is_empty() {
            return;
        }
        for id in ids {
            let removed = self.members.remove(id, &mut context.out.records);
            if removed.is_some_and(|member| member.profile().endpoint.is_some()) {
                self.change_endpoints();
            }
        }
        self.raise_epoch(context);
        if self.members.is_empty() {
            self.members.assign(true, |_| Vec::new(), context);
        }
    }

    fn raise_epoch(&mut self, context: &mut Context<'_>) {
        let epoch = self.members.raise_epoch();
        context.out.records.push(write::epoch(self.members.group(), Some((epoch, self.inputs))));
        if self.members.start_with_empty_targets(&mut context.out.records) {
            self.raise_epoch(context);
        }
    }

    /// Raises the epoch if the members, the topics or the settings have changed. Then computes the
    /// targets if they are out of date, unless that is delayed.
    fn update_targets(&mut self, have_members_changed: bool, context: &mut Context<'_>) {
        let standbys = self.count_setting("streams.num.standby.replicas", context);
        let topics_hash = self.application.as_ref().map_or(0, Application::topics_hash);
        let before = std::mem::replace(&mut self.inputs, Inputs { topics_hash, standbys });
        if before != self.inputs && self.members.profiles().any(|it| it.endpoint.is_some()) {
            self.change_endpoints();
        }
        // A crash can have cut off the records of the first epochs.
        if have_members_changed || before != self.inputs || self.members.target_epoch() == 0 {
            self.raise_epoch(context);
        }
        if self.members.needs_targets() && !self.is_delayed(context) {
            self.assign(context);
            self.delay_by("streams.assignment.interval.ms", "assignment interval", context);
        }
    }

    /// A group that is not ready has no tasks.
    fn assign(&mut self, context: &mut Context<'_>) {
        let (layout, standbys) = (self.layout().cloned().unwrap_or_default(), self.inputs.standbys);
        let offsets: Vec<_> = self.members.iter().map(|(_, it)| it.local.offsets.get()).collect();
        let tasks = layout.task_count() * (1 + standbys.min(self.members.len()));
        let size = tasks + offsets.iter().map(|it| 1 + it.len()).sum::<usize>();
        let is_quick = STEPS_PER_TASK * size <= context.settings.assign_steps_max;
        let assignor = move |members: &[Candidate<Streams>]| {
            let none = Tasks::new();
            let members = members.iter().zip(&offsets).map(|(member, offsets)| {
                let before = member.before.as_deref().unwrap_or(&none);
                assignor::Candidate { process: &member.profile.process_id, before, offsets }
            });
            assignor::assign(&layout, &members.collect::<Vec<_>>(), standbys)
        };
        self.members.assign(is_quick, assignor, context);
    }
}
