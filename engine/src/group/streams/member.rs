//! What is specific to the members of a streams group: their metadata, and the roles of tasks.

use std::sync::Arc;

use super::{
    call::{Heartbeat, Profile, Role, TaskOffsets, Tasks},
    record::{Key, write},
    size::offsets_bytes,
};
use crate::group::{
    call::{Refusal, consumer::epoch},
    context::Context,
    members::{Member, Members, Protocol, Report},
    memory::{Held, Memory},
    record::Record,
};

/// The streams protocol, for [`Members`].
#[derive(Clone, Debug)]
pub(super) struct Streams;

impl Protocol for Streams {
    type Key = Key;
    type Profile = Profile;
    type Local = LocalState;

    fn profile_record(group: &str, id: &str, profile: Option<&Profile>) -> Record {
        write::profile(group, id, profile)
    }

    fn progress_record(group: &str, id: &str, member: Option<&Member<Self>>) -> Record {
        let epoch_of = |key: &Key, partition| {
            member.and_then(|it| it.assignment_epoch(key.clone(), partition)).unwrap_or(0)
        };
        write::progress(group, id, member.map(Member::progress), &epoch_of)
    }

    fn target_record(group: &str, id: &str, target: Option<&Tasks>) -> Record {
        write::target(group, id, target)
    }

    fn target_epoch_record(group: &str, epoch: Option<i32>) -> Record {
        write::target_epoch(group, epoch)
    }

    fn profile_bytes(profile: &Profile) -> usize {
        profile.bytes()
    }

    /// A task is active on one member, and has at most one owner in each process.
    fn is_taken(members: &Members<Self>, id: &str, key: &Key, partition: i32) -> bool {
        let process_of = |id: &str| &members.member(id).profile().process_id;
        Role::ALL.into_iter().any(|role| {
            let is_exclusive = role == Role::Active && key.0 == Role::Active;
            let held = (role, key.1.clone());
            let mut others = members.owners(&held, partition).filter(|owner| *owner != id);
            others.any(|owner| is_exclusive || process_of(owner) == process_of(id))
        })
    }

    fn revocation_timeout_ms(profile: &Profile) -> Option<i32> {
        Some(profile.rebalance_timeout_ms)
    }
}

/// What a member has reported about the state on its disk. It is only a hint, and is not stored.
#[derive(Debug, Default)]
pub(super) struct LocalState {
    pub(super) offsets: ReportedOffsets,
    pub(super) end_offsets: ReportedOffsets,
}

/// Offsets that count towards the memory of members.
#[derive(Debug, Default)]
pub(super) struct ReportedOffsets {
    offsets: Arc<TaskOffsets>,
    _held: Held,
}

impl ReportedOffsets {
    pub(super) fn get(&self) -> Arc<TaskOffsets> {
        self.offsets.clone()
    }

    /// Takes a new report, or drops it if there is no memory for it.
    pub(super) fn update(&mut self, offsets: Option<TaskOffsets>, memory: &Memory) {
        let Some(offsets) = offsets else { return };
        *self = Self::default();
        let bytes = offsets_bytes(&offsets);
        if bytes > 0 && memory.has_capacity(0, bytes) {
            *self = Self { offsets: Arc::new(offsets), _held: Held::new(memory, "", bytes) };
        }
    }
}

impl Profile {
    /// The profile after a heartbeat. A join starts from an empty one.
    pub(super) fn after(request: &Heartbeat, before: Option<&Self>) -> Self {
        let before = before.filter(|_| request.epoch != epoch::JOIN).cloned();
        let before = before.unwrap_or_else(|| Self {
            instance_id: request.instance_id.clone(),
            topology_epoch: request.topology.as_ref().map_or(0, |topology| topology.epoch),
            process_id: request.process_id.clone().unwrap_or_default(),
            ..Self::default()
        });
        let timeout_ms = request.rebalance_timeout_ms;
        Self {
            rack_id: request.rack_id.clone().or(before.rack_id),
            client_id: request.client_id.clone(),
            client_host: request.client_host.clone(),
            rebalance_timeout_ms: timeout_ms.unwrap_or(before.rebalance_timeout_ms),
            endpoint: request.endpoint.clone().or(before.endpoint),
            client_tags: request.client_tags.clone().unwrap_or(before.client_tags),
            ..before
        }
    }
}

impl Members<Streams> {
    /// The ID of the static member with this instance ID.
    pub(super) fn instance(&self, instance_id: &str) -> Option<&Arc<str>> {
        let mut all = self.iter();
        all.find(|(_, it)| it.profile().instance_id.as_deref() == Some(instance_id)).map(|it| it.0)
    }

    /// The ID of the member that a request names. A tool may give only the instance ID.
    pub(super) fn named(&self, id: &str, instance_id: Option<&str>) -> Result<Arc<str>, Refusal> {
        if let Some((id, member)) = self.find(id)
            && (instance_id.is_none() || member.profile().instance_id.as_deref() == instance_id)
        {
            return Ok(id.clone());
        }
        let owner = instance_id.and_then(|it| self.instance(it)).ok_or(Refusal::UnknownMember)?;
        if id.is_empty() { Ok(owner.clone()) } else { Err(Refusal::FencedInstance) }
    }

    /// Checks the epoch of a heartbeat. A member that has missed a response may still report a
    /// standby task that this response made active.
    pub(super) fn check_heartbeat_epoch(&self, request: &Heartbeat) -> Result<(), Refusal> {
        let progress = self.member(&request.member_id).progress();
        let owned = request.owned.clone().map(|it| without_promoted(it, &progress.assigned));
        progress.check_epoch(request.epoch, owned.as_ref())
    }

    /// Moves a member one step towards its target. Returns whether its tasks have changed.
    ///
    /// A task that only changes its role stays assigned all the time. Otherwise the member would
    /// close the task's stores, and lose those that are in memory.
    pub(super) fn reconcile_tasks(
        &mut self,
        id: &str,
        owned: Option<&Tasks>,
        context: &mut Context<'_>,
    ) -> bool {
        let progress = self.member(id).progress();
        if progress.has_reached(self.target_epoch()) {
            return false;
        }
        let target = self.target(id);
        let mut wanted = (*target).clone();
        add_standbys(&mut wanted, &progress.assigned, &target);
        let owned = owned.map(|owned| with_missed_promotions(owned, &progress.assigned));
        let report =
            Report { owned: owned.as_ref(), subscribes: &|_| true, has_resubscribed: false };
        let mut next = self.step(id, &wanted, &report);
        next.assigned = without_promoted(next.assigned.clone(), &next.assigned);
        add_standbys(&mut next.assigned, &target, &next.revoking);
        let has_changed = next.assigned != progress.assigned;
        if next != *progress {
            self.set_progress(id, next, context);
        }
        has_changed
    }
}

/// Adds each task as a standby that is a standby in `standby` and active in `active`.
fn add_standbys(tasks: &mut Tasks, standby: &Tasks, active: &Tasks) {
    for (key, partitions) in standby.iter().filter(|(key, _)| key.0 == Role::Standby) {
        let Some(active) = active.get(&(Role::Active, key.1.clone())) else { continue };
        for partition in partitions.intersection(active) {
            tasks.entry(key.clone()).or_default().insert(*partition);
        }
    }
}

/// Counts a reported standby task as active too, unless it is an assigned standby. The member may
/// have missed its promotion, and must close the task before another member gets it.
fn with_missed_promotions(owned: &Tasks, assigned: &Tasks) -> Tasks {
    let mut tasks = owned.clone();
    for (key, partitions) in owned.iter().filter(|(key, _)| key.0 == Role::Standby) {
        let standby = assigned.get(key);
        let missed = partitions.iter().filter(|it| standby.is_none_or(|all| !all.contains(*it)));
        tasks.entry((Role::Active, key.1.clone())).or_default().extend(missed);
    }
    tasks
}

/// Removes the standby tasks that are active in `assigned`.
fn without_promoted(mut tasks: Tasks, assigned: &Tasks) -> Tasks {
    tasks.retain(|(role, id), partitions| {
        if let (Role::Standby, Some(active)) = (role, assigned.get(&(Role::Active, id.clone()))) {
            partitions.retain(|partition| !active.contains(partition));
        }
        !partitions.is_empty()
    });
    tasks
}
