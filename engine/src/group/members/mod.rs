//! The members of a group whose coordinator assigns: a consumer, share or streams group.
//!
//! The group epoch rises with each change that needs a new assignment. Targets are computed for an
//! epoch, and each member moves to its target at its own pace (KIP-848). Every change adds its
//! record, so a restart continues where the group was. Only the record of the group epoch is left
//! to the caller, because each type of group stores other values with it.

mod assignment_epochs;
mod member;
mod reconcile;
mod targets;
mod time;

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt::Debug,
    panic::RefUnwindSafe,
    sync::Arc,
};

use smallvec::SmallVec;

pub(super) use self::{
    member::{Member, Progress},
    reconcile::Report,
    targets::Candidate,
};
use super::{call::Refusal, context::Context, memory::Memory, record::Record, state::State};

/// Partitions or tasks: their indexes by key. No set is empty.
pub(super) type Units<K> = BTreeMap<K, BTreeSet<i32>>;

/// What differs between the types of group. A record without a value is a tombstone.
pub(super) trait Protocol: Clone + Debug + 'static {
    /// Identifies a partition or a task, together with an index.
    type Key: Clone + Debug + Ord + Send + Sync + RefUnwindSafe;
    /// The stored metadata of a member.
    type Profile: Clone + Debug + Default + PartialEq + Send + Sync + RefUnwindSafe;
    /// The state of a member that is not stored.
    type Local: Debug + Default;

    fn profile_record(group: &str, id: &str, profile: Option<&Self::Profile>) -> Record;

    fn progress_record(group: &str, id: &str, member: Option<&Member<Self>>) -> Record;

    fn target_record(group: &str, id: &str, target: Option<&Units<Self::Key>>) -> Record;

    fn target_epoch_record(group: &str, epoch: Option<i32>) -> Record;

    /// The approximate memory of a profile.
    fn profile_bytes(profile: &Self::Profile) -> usize;

    /// Whether the member `id` must wait for another one to release this partition or task.
    fn is_taken(members: &Members<Self>, id: &str, key: &Self::Key, index: i32) -> bool;

    /// How long a member may take to revoke. `None` sets no limit.
    fn revocation_timeout_ms(_profile: &Self::Profile) -> Option<i32> {
        None
    }

    /// A member's own session timeout, which replaces the group's.
    fn session_timeout_ms(_profile: &Self::Profile) -> Option<i32> {
        None
    }

    /// A further time at which a member is removed, in monotonic ms.
    fn deadline_ms(_local: &Self::Local) -> Option<u64> {
        None
    }
}

/// A record of the log. `None` and the epoch 0 stand for tombstones.
#[derive(Debug)]
pub(super) enum Replayed<P: Protocol> {
    Epoch(i32),
    Profile(String, Option<P::Profile>),
    TargetEpoch(i32),
    Target(String, Option<Units<P::Key>>),
    Progress(String, Option<Progress<P::Key>>),
}

/// The IDs of the members that own one partition or task.
type Owners = SmallVec<[Arc<str>; 1]>;

/// See the module. A method that takes a member ID and returns no `Option` panics for a stranger.
#[derive(Debug)]
pub(super) struct Members<P: Protocol> {
    group: String,
    epoch: i32,
    by_id: BTreeMap<Arc<str>, Member<P>>,
    /// No member is due before this time, in monotonic ms.
    next_due_ms: u64,
    /// The group epoch at the last heartbeat, and until when the group counts as changing.
    changing: (i32, u64),
    /// The group epoch that the targets were computed for.
    target_epoch: i32,
    /// A member with an empty target may be missing.
    targets: BTreeMap<Arc<str>, Arc<Units<P::Key>>>,
    /// Identifies the targets that the compute pool is working on, if any.
    awaited: Option<Arc<()>>,
    /// A member owns what it is assigned, and what it has not revoked yet.
    owners: BTreeMap<(P::Key, i32), Owners>,
}

impl<P: Protocol> Members<P> {
    pub(super) fn new(group: &str) -> Self {
        Self {
            group: group.to_owned(),
            epoch: 0,
            by_id: BTreeMap::new(),
            next_due_ms: u64::MAX,
            changing: (0, 0),
            target_epoch: 0,
            targets: BTreeMap::new(),
            awaited: None,
            owners: BTreeMap::new(),
        }
    }

    /// The group's ID.
    pub(super) fn group(&self) -> &str {
        &self.group
    }

    pub(super) fn epoch(&self) -> i32 {
        self.epoch
    }

    /// Begins the next group epoch and returns it. The caller writes its record.
    pub(super) fn raise_epoch(&mut self) -> i32 {
        self.epoch += 1;
        self.epoch
    }

    pub(super) fn len(&self) -> usize {
        self.by_id.len()
    }

    pub(super) fn is_empty(&self) -> bool {
        self.by_id.is_empty()
    }

    /// Whether no record is left. In a compacted log, a target may come before its member.
    pub(super) fn is_unborn(&self) -> bool {
        self.is_empty() && self.targets.is_empty() && self.epoch == 0 && self.target_epoch == 0
    }

    /// The target epoch and the number of members.
    pub(super) fn generation_and_size(&self) -> (i32, usize) {
        (self.target_epoch, self.len())
    }

    pub(super) fn state(&self) -> State {
        if self.is_empty() {
            State::Empty
        } else if self.epoch > self.target_epoch {
            State::Assigning
        } else if self.by_id.values().all(|it| it.progress().has_reached(self.target_epoch)) {
            State::Stable
        } else {
            State::Reconciling
        }
    }

    pub(super) fn iter(&self) -> impl Iterator<Item = (&Arc<str>, &Member<P>)> {
        self.by_id.iter()
    }

    pub(super) fn profiles(&self) -> impl Iterator<Item = &P::Profile> {
        self.by_id.values().map(|member| &**member.profile())
    }

    pub(super) fn contains(&self, id: &str) -> bool {
        self.by_id.contains_key(id)
    }

    pub(super) fn get(&self, id: &str) -> Option<&Member<P>> {
        self.by_id.get(id)
    }

    /// As [`Members::get`], with the shared copy of the ID.
    pub(super) fn find(&self, id: &str) -> Option<(&Arc<str>, &Member<P>)> {
        self.by_id.get_key_value(id)
    }

    pub(super) fn member(&self, id: &str) -> &Member<P> {
        self.get(id).expect("was checked to be a member")
    }

    /// The IDs of the members that own a partition or task.
    pub(super) fn owners(&self, key: &P::Key, index: i32) -> impl Iterator<Item = &str> {
        self.owners.get(&(key.clone(), index)).into_iter().flatten().map(|id| &**id)
    }
}

// The log.
impl<P: Protocol> Members<P> {
    /// Applies a record. [`Members::begin`] must follow the last one.
    pub(super) fn replay(&mut self, record: Replayed<P>) {
        match record {
            Replayed::Epoch(epoch) => self.epoch = epoch,
            Replayed::Profile(id, Some(profile)) => self.entry(&id).set_profile(Arc::new(profile)),
            Replayed::Profile(id, None) => drop(self.by_id.remove(&*id)),
            Replayed::TargetEpoch(epoch) => self.target_epoch = epoch,
            Replayed::Target(id, Some(it)) => drop(self.targets.insert(id.into(), Arc::new(it))),
            Replayed::Target(id, None) => drop(self.targets.remove(&*id)),
            Replayed::Progress(id, Some(progress)) => self.entry(&id).move_to(progress),
            Replayed::Progress(id, None) => {
                if let Some(member) = self.by_id.get_mut(&*id) {
                    member.move_to(Progress::default());
                }
            }
        }
    }

    fn entry(&mut self, id: &str) -> &mut Member<P> {
        self.by_id.entry(id.into()).or_insert_with(Member::new)
    }

    /// Starts the sessions of the replayed members. [`Members::count_all`] counts their memory.
    pub(super) fn begin(&mut self, now_ms: u64, session_timeout_ms: i32) {
        self.changing = (self.epoch, 0);
        for id in self.by_id.keys().cloned().collect::<Vec<_>>() {
            self.own(&id);
            self.update(&id, |member| {
                member.heard_of(now_ms, session_timeout_ms);
                member.watch_revocation(now_ms);
            });
        }
    }

    /// Counts the memory of all members.
    pub(super) fn count_all(&mut self, memory: &Memory) {
        self.by_id.iter_mut().for_each(|(id, member)| member.count(memory, &self.group, id));
    }

    /// Adds all records except that of the group epoch.
    pub(super) fn write_all(&self, records: &mut Vec<Record>) {
        for (id, member) in &self.by_id {
            records.push(P::profile_record(&self.group, id, Some(member.profile())));
            records.push(P::target_record(&self.group, id, Some(&self.target(id))));
            records.push(P::progress_record(&self.group, id, Some(member)));
        }
        records.push(P::target_epoch_record(&self.group, Some(self.target_epoch)));
    }

    /// Adds the tombstones of all records except that of the group epoch.
    pub(super) fn erase(&self, records: &mut Vec<Record>) {
        self.by_id.keys().for_each(|id| self.erase_member(id, records));
        records.push(P::target_epoch_record(&self.group, None));
    }

    fn erase_member(&self, id: &str, records: &mut Vec<Record>) {
        records.push(P::progress_record(&self.group, id, None));
        records.push(P::target_record(&self.group, id, None));
        records.push(P::profile_record(&self.group, id, None));
    }
}

// Joining and leaving.
impl<P: Protocol> Members<P> {
    /// Refuses a new member of a full group.
    pub(super) fn check_capacity(&self, id: &str, max_size: usize) -> Result<(), Refusal> {
        let is_full = self.len() >= max_size && !self.contains(id);
        if is_full { Err(Refusal::GroupIsFull) } else { Ok(()) }
    }

    /// Checks that `profile` fits into memory in place of `before`, and into a record.
    pub(super) fn check_profile(
        &self,
        id: &str,
        before: Option<&Arc<P::Profile>>,
        profile: &Arc<P::Profile>,
        context: &Context<'_>,
    ) -> Result<(), Refusal> {
        if before.is_some_and(|before| is_same(before, profile)) {
            return Ok(());
        }
        let had_bytes = before.map_or(0, |before| P::profile_bytes(before));
        if !context.memory.has_capacity(had_bytes, P::profile_bytes(profile)) {
            return Err(Refusal::NoMemory);
        }
        let written = P::profile_record(&self.group, id, Some(profile));
        let is_too_large = written.bytes() > context.settings.record_bytes_max;
        if is_too_large { Err(Refusal::GroupTooLarge) } else { Ok(()) }
    }

    /// Sets the profile of a member, and adds the member if it is new. If that is a change, it
    /// returns the previous profile, which is the default one for a new member.
    pub(super) fn set_profile(
        &mut self,
        id: &str,
        profile: Arc<P::Profile>,
        context: &mut Context<'_>,
    ) -> Option<Arc<P::Profile>> {
        if self.get(id).is_some_and(|member| is_same(member.profile(), &profile)) {
            return None;
        }
        context.out.records.push(P::profile_record(&self.group, id, Some(&profile)));
        let member = self.entry(id);
        let before = member.profile().clone();
        member.set_profile(profile);
        self.count(id, context.memory);
        Some(before)
    }

    /// Stores a member's progress, and restarts its time to revoke.
    pub(super) fn set_progress(
        &mut self,
        id: &str,
        progress: Progress<P::Key>,
        context: &mut Context<'_>,
    ) {
        self.disown(id);
        self.update(id, |member| {
            member.move_to(progress);
            member.watch_revocation(context.now.monotonic_ms);
        });
        self.own(id);
        self.count(id, context.memory);
        context.out.records.push(P::progress_record(&self.group, id, self.get(id)));
    }

    /// Removes a member and its records. The caller raises the epoch.
    pub(super) fn remove(&mut self, id: &str, records: &mut Vec<Record>) -> Option<Member<P>> {
        self.disown(id);
        let member = self.by_id.remove(id)?;
        self.targets.remove(id);
        self.erase_member(id, records);
        Some(member)
    }

    /// Gives all that the member `old_id` has to `id`, the next process of a static member.
    pub(super) fn replace(&mut self, old_id: &str, id: &str, context: &mut Context<'_>) {
        let target = self.target(old_id);
        let old = self.remove(old_id, &mut context.out.records).expect("was found");
        self.set_profile(id, old.profile().clone(), context);
        self.set_target(id.into(), target, &mut context.out.records);
        let progress = Progress { epoch: 0, previous_epoch: 0, ..old.progress().clone() };
        self.set_progress(id, progress, context);
    }

    fn count(&mut self, id: &str, memory: &Memory) {
        let member = self.by_id.get_mut(id).expect("was checked to be a member");
        member.count(memory, &self.group, id);
    }

    fn own(&mut self, id: &str) {
        let Some((id, member)) = self.by_id.get_key_value(id) else { return };
        for unit in member.progress().owned() {
            self.owners.entry(unit).or_default().push(id.clone());
        }
    }

    fn disown(&mut self, id: &str) {
        for unit in self.by_id.get(id).into_iter().flat_map(|it| it.progress().owned()) {
            let Some(owners) = self.owners.get_mut(&unit) else { continue };
            owners.retain(|owner| **owner != *id);
            if owners.is_empty() {
                self.owners.remove(&unit);
            }
        }
    }
}

/// Most heartbeats keep the profile itself, so that nothing needs to be compared.
fn is_same<T: PartialEq>(one: &Arc<T>, other: &Arc<T>) -> bool {
    Arc::ptr_eq(one, other) || one == other
}
