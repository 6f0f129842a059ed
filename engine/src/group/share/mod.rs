//! A share group (KIP-932) at its coordinator: the members, and the stored share-partitions.
//!
//! An assignment only tells a member where to fetch. Locks at the partition's leader keep members
//! apart, so nothing is revoked, and a member reaches its target with one heartbeat.

mod assignor;
pub mod call;
mod epochs;
pub(super) mod record;
mod snapshot;
mod states;
mod subscriptions;

use std::sync::Arc;

pub(super) use self::record::lowered_state;
use self::{
    call::{Described, DescribedMember, Heartbeat, Profile, ResetOffsets},
    record::{Part, Share, epoch_record},
    states::States,
    subscriptions::Subscriptions,
};
pub(crate) use self::{
    epochs::{EpochCheck, EpochStarts, History},
    snapshot::*,
};
use super::{
    assignor::Assignment,
    call::{
        Refusal,
        consumer::{HeartbeatResponse, epoch},
    },
    context::Context,
    members::{Member, Members, Replayed, Report},
    record::{Record, consumer::Epoch},
    state::State,
    work::Done,
};
use crate::types::TopicId;

const HEARTBEAT_INTERVAL: &str = "share.heartbeat.interval.ms";
const SESSION_TIMEOUT: &str = "share.session.timeout.ms";

/// See the module.
#[derive(Debug)]
pub(super) struct Group {
    members: Members<Share>,
    /// The hash of the subscribed topics at the start of the group epoch.
    metadata_hash: i64,
    subscriptions: Subscriptions,
    pub(super) states: States,
}

impl Group {
    pub(super) fn new(id: &str) -> Self {
        let (members, states) = (Members::new(id), States::new(id));
        Self { members, metadata_hash: 0, subscriptions: Subscriptions::default(), states }
    }

    pub(super) fn members(&self) -> &Members<Share> {
        &self.members
    }

    pub(super) fn is_unborn(&self) -> bool {
        self.members.is_unborn() && self.states.bytes() == 0
    }

    /// Kafka's tools know no other states of a share group.
    pub(super) fn state(&self) -> State {
        if self.members.is_empty() { State::Empty } else { State::Stable }
    }

    pub(super) fn replay(&mut self, part: Part) {
        match part {
            Part::Epoch(epoch) => {
                let Epoch { epoch, metadata_hash } = epoch.unwrap_or_default();
                self.metadata_hash = metadata_hash;
                self.members.replay(Replayed::Epoch(epoch));
            }
            Part::Members(record) => self.members.replay(record),
            Part::State(partition, state) => self.states.set(partition, state),
        }
    }

    /// Starts the sessions of the replayed members.
    pub(super) fn begin(&mut self, context: &Context<'_>) {
        let timeout_ms = context.setting(self.members.group(), SESSION_TIMEOUT);
        self.members.begin(context.now.monotonic_ms, timeout_ms);
        self.members.count_all(context.memory);
        self.members.profiles().for_each(|profile| self.subscriptions.add(&profile.topics));
    }

    /// Adds the tombstones of all records except those of share-partitions.
    pub(super) fn erase(&self, records: &mut Vec<Record>) {
        self.members.erase(records);
        records.push(epoch_record(self.members.group(), None));
    }

    /// A member joins, stays or leaves.
    pub(super) fn heartbeat(
        &mut self,
        mut request: Heartbeat,
        context: &mut Context<'_>,
    ) -> Result<HeartbeatResponse, Refusal> {
        let (member_id, sent) = (std::mem::take(&mut request.member_id), request.epoch);
        let (id, group, nothing) = (&*member_id, self.members.group(), Assignment::new());
        match self.members.get(id) {
            None if sent != epoch::JOIN => return Err(Refusal::UnknownMember),
            None => {
                let max_size = context.setting(group, "group.share.max.size");
                self.members.check_capacity(id, usize::try_from(max_size).unwrap_or(0))?;
            }
            Some(_) if sent == epoch::LEAVE => {
                self.remove(&[id.into()], context);
                return Ok(HeartbeatResponse { member_id, epoch: sent, ..Default::default() });
            }
            Some(member) => member.progress().check_epoch(sent, Some(&nothing))?,
        }
        let timeout_ms = context.setting(group, SESSION_TIMEOUT);
        let configured = (HEARTBEAT_INTERVAL, context.setting(group, HEARTBEAT_INTERVAL));
        let (asks, before) = (request.topics.is_some(), self.members.get(id).map(Member::profile));
        let profile = profile_of(request, before.cloned().unwrap_or_default());
        self.members.check_profile(id, before, &profile, context)?;
        // Nothing fails from here on.
        let before = self.members.set_profile(id, profile.clone(), context);
        let before = before.filter(|before| before.topics != profile.topics);
        if let Some(before) = &before {
            self.subscriptions.add(&profile.topics);
            self.subscriptions.remove(&before.topics);
        }
        let has_resubscribed = before.is_some();
        let has_new_topics = self.subscriptions.summary(context.view).hash != self.metadata_hash;
        if has_resubscribed || has_new_topics || self.members.epoch() == 0 {
            self.next_epoch(context);
        }
        self.assign(context);
        let view = context.view;
        let subscribes =
            &|id: &TopicId| view.by_id(*id).is_some_and(|it| profile.topics.contains(&*it.name));
        let report = Report { owned: Some(&nothing), subscribes, has_resubscribed };
        let has_missed_response = sent != self.members.member(id).progress().epoch;
        let has_changed = self.members.reconcile(id, &report, context);
        self.members.update(id, |member| member.heard_of(context.now.monotonic_ms, timeout_ms));
        let heartbeat_interval_ms = self.members.next_interval_ms(id, configured, None, context);
        let progress = self.members.member(id).progress();
        let is_told = asks || has_changed || has_missed_response;
        let (epoch, assignment) = (progress.epoch, is_told.then(|| progress.assigned.clone()));
        Ok(HeartbeatResponse { member_id, epoch, heartbeat_interval_ms, assignment })
    }

    /// Removes the members whose sessions have ended.
    pub(super) fn expire(&mut self, context: &mut Context<'_>) {
        let overdue = self.members.overdue(context.now.monotonic_ms);
        if !overdue.is_empty() {
            self.remove(&overdue, context);
        }
    }

    fn remove(&mut self, ids: &[Arc<str>], context: &mut Context<'_>) {
        for id in ids {
            let member = self.members.remove(id, &mut context.out.records).expect("a member");
            self.subscriptions.remove(&member.profile().topics);
        }
        self.next_epoch(context);
    }

    fn next_epoch(&mut self, context: &mut Context<'_>) {
        self.metadata_hash = self.subscriptions.summary(context.view).hash;
        let epoch = Epoch { epoch: self.members.raise_epoch(), metadata_hash: self.metadata_hash };
        context.out.records.push(epoch_record(self.members.group(), Some(epoch)));
    }

    fn assign(&mut self, context: &mut Context<'_>) {
        if !self.members.needs_targets() {
            return;
        }
        let names: usize = self.members.profiles().map(|profile| profile.topics.len()).sum();
        let steps =
            self.members.len() + names + self.subscriptions.summary(context.view).partitions;
        let is_quick = steps <= context.settings.assign_steps_max;
        if !is_quick && self.members.start_with_empty_targets(&mut context.out.records) {
            self.next_epoch(context);
        }
        let view = context.view.clone();
        self.members.assign(is_quick, move |members| assignor::assign(members, &view), context);
    }

    /// Takes targets from the compute pool.
    pub(super) fn take(&mut self, done: Done, context: &mut Context<'_>) {
        if let Done::Assigned(assigned) = done
            && self.members.take_assigned(assigned, |_| None, &mut context.out.records)
        {
            self.assign(context);
        }
    }

    /// Refuses to change offsets under members, which may hold locks.
    pub(super) fn check_empty(&self) -> Result<(), Refusal> {
        if self.members.is_empty() { Ok(()) } else { Err(Refusal::NotEmpty) }
    }

    pub(super) fn reset(
        &mut self,
        request: &ResetOffsets,
        context: &mut Context<'_>,
    ) -> Result<(), Refusal> {
        self.check_empty()?;
        self.states.reset(request, context)?;
        if !request.starts.is_empty() {
            self.next_epoch(context);
        }
        Ok(())
    }

    pub(super) fn described(&self) -> Described {
        let members = self.members.iter().map(|(id, member)| DescribedMember {
            member_id: id.to_string(),
            epoch: member.progress().epoch,
            profile: (**member.profile()).clone(),
            assigned: member.progress().assigned.clone(),
        });
        Described {
            state: self.state(),
            epoch: self.members.epoch(),
            assignment_epoch: self.members.target_epoch(),
            members: members.collect(),
        }
    }
}

/// `before` with the changes of a heartbeat. Most have none, and copy nothing.
fn profile_of(request: Heartbeat, before: Arc<Profile>) -> Arc<Profile> {
    let Heartbeat { rack_id, client_id, client_host, topics, .. } = request;
    let rack_id = rack_id.or_else(|| before.rack_id.clone());
    let is_same_client = client_id == before.client_id && client_host == before.client_host;
    if topics.is_none() && is_same_client && rack_id == before.rack_id {
        return before;
    }
    let topics = topics.unwrap_or_else(|| before.topics.clone());
    Arc::new(Profile { rack_id, client_id, client_host, topics })
}
