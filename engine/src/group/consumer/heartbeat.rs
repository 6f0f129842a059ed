//! ConsumerGroupHeartbeat (KIP-848): a member joins, stays or leaves, and receives its assignment.

use std::sync::Arc;

use super::{
    super::{
        assignor::{Assignment, Assignor},
        call::{
            Leaver, Refusal,
            consumer::{HeartbeatRequest, HeartbeatResponse, epoch},
        },
        context::Context,
        members::{Progress, Report},
        record::consumer::Profile,
    },
    Group, Member,
    protocol::ClassicDeadlines,
};
use crate::types::TopicId;

/// How the sender of a heartbeat or a join relates to the group's members.
pub(super) enum Membership {
    /// The sender is a member.
    Existing,
    /// The sender is not a member yet.
    New,
    /// The sender is a restarted static member, and replaces the member with this id.
    Replaces(Arc<str>),
}

impl Group {
    /// Handles the heartbeat of a member that joins or stays.
    pub(in super::super) fn consumer_heartbeat(
        &mut self,
        mut request: HeartbeatRequest,
        context: &mut Context<'_>,
    ) -> Result<HeartbeatResponse, Refusal> {
        let member_id = std::mem::take(&mut request.member_id);
        let (id, identity) = (member_id.as_str(), request.identity.take());
        let membership = self.membership_of(&request, id, context)?;
        let before = self.profile_at(&membership, id).cloned();
        let is_whole = request.rebalance_timeout_ms.is_some()
            && (request.topics.is_some() || request.expression.is_some())
            && request.owned.is_some();
        let asks = request.epoch == epoch::JOIN || is_whole || may_have_missed_response(&request);
        let owned = request.owned.take();
        let round_trip_ms = request.impatient.map(|client| client.round_trip_ms);
        let first = || Arc::new(Profile { rebalance_timeout_ms: -1, ..Profile::default() });
        let profile = profile_of(request, before.clone().unwrap_or_else(first));
        self.members.check_profile(id, before.as_ref(), &profile, context)?;
        // Nothing fails from here on.
        self.apply_membership(id, &membership, context);
        let has_others = self.settle(id, profile, owned.as_ref(), context);
        self.search(identity, context);
        let (now_ms, times) = (context.now.monotonic_ms, context.times_of(self.members.group()));
        self.members.update(id, |member| {
            member.heard_of(now_ms, times.session_timeout_ms);
            member.local = ClassicDeadlines::default();
        });
        let Progress { epoch, assigned, .. } = self.members.member(id).progress();
        let (epoch, assignment) = (*epoch, (asks || has_others).then(|| assigned.clone()));
        let configured = ("consumer.heartbeat.interval.ms", times.heartbeat_interval_ms);
        let heartbeat_interval_ms =
            self.members.next_interval_ms(id, configured, round_trip_ms, context);
        Ok(HeartbeatResponse { member_id, epoch, heartbeat_interval_ms, assignment })
    }

    /// Takes over what a member says of itself, with all that follows for the group, and leads the
    /// member on. Returns whether it may read other partitions now.
    pub(super) fn settle(
        &mut self,
        id: &str,
        profile: Arc<Profile>,
        owned: Option<&Assignment>,
        context: &mut Context<'_>,
    ) -> bool {
        let change = self.set_profile(id, &profile, context);
        self.follow_topics(change.is_news || self.members.epoch() == 0, context);
        self.assign(context);
        let (view, matched) = (context.view, self.matches.get(&profile.expression));
        let subscribes = &|topic: &TopicId| {
            let Some(topic) = view.by_id(*topic) else { return false };
            profile.topics.contains(&*topic.name)
                || matched.is_some_and(|matched| matched.matches.topics.contains(&*topic.name))
        };
        let report = Report { owned, subscribes, has_resubscribed: change.has_resubscribed };
        self.members.reconcile(id, &report, context)
    }

    /// The current profile of the sender, or of the member that it replaces.
    pub(super) fn profile_at(&self, membership: &Membership, id: &str) -> Option<&Arc<Profile>> {
        let member = match membership {
            Membership::Existing => self.members.get(id),
            Membership::New => None,
            Membership::Replaces(old_id) => self.members.get(old_id),
        };
        member.map(Member::profile)
    }

    fn membership_of(
        &self,
        request: &HeartbeatRequest,
        id: &str,
        context: &Context<'_>,
    ) -> Result<Membership, Refusal> {
        let settings = &context.settings.consumer;
        if let Some(name) = &request.assignor {
            let asked = Assignor::of_name(name);
            if asked.is_none() || !settings.assignors.contains(&asked) {
                return Err(Refusal::UnsupportedAssignor);
            }
        }
        self.members.check_capacity(id, settings.max_size)?;
        let joins = request.epoch == epoch::JOIN;
        let found = match &request.instance_id {
            None => self.members.find(id),
            Some(instance_id) => self.find_instance(instance_id),
        };
        match (found, &request.instance_id) {
            (None, _) if joins && self.members.contains(id) => Ok(Membership::Existing),
            (None, _) if joins => Ok(Membership::New),
            (None, _) => Err(Refusal::UnknownMember),
            (Some((old_id, member)), Some(_)) if joins => {
                let is_free = member.is_away() || member.profile().classic.is_some();
                match is_free {
                    true => Ok(Membership::Replaces(old_id.clone())),
                    // It was fenced, or the response to its join was lost.
                    false if &**old_id == id => Ok(Membership::Existing),
                    false => Err(Refusal::UnreleasedInstance),
                }
            }
            (Some((old_id, _)), Some(_)) if &**old_id != id => Err(Refusal::FencedInstance),
            (Some((_, member)), _) => {
                // An epoch advances only when its member has nothing left to revoke.
                let nothing = may_have_missed_response(request).then(Assignment::new);
                let owned = request.owned.as_ref().or(nothing.as_ref());
                member.progress().check_epoch(request.epoch, owned)?;
                Ok(Membership::Existing)
            }
        }
    }

    /// If `id` is the next process of a static member, it takes that member's place.
    pub(super) fn apply_membership(
        &mut self,
        id: &str,
        membership: &Membership,
        context: &mut Context<'_>,
    ) {
        let Membership::Replaces(old_id) = membership else { return };
        if **old_id != *id && self.members.contains(id) {
            // One id is one member: what it had as another is shared out.
            self.fence(&[id.into()], context);
        }
        self.members.replace(old_id, id, context);
        let profile = self.members.member(id).profile();
        self.tally.remove(old_id, profile);
        self.tally.add(&id.into(), profile);
    }

    /// The member that is to leave by itself or by a tool's wish, as the classic protocol has it.
    pub(in super::super) fn find(&self, leaver: &Leaver) -> Result<Arc<str>, Refusal> {
        let found = match &leaver.instance_id {
            None => self.members.find(&leaver.member_id),
            Some(instance_id) => self.find_instance(instance_id),
        };
        let (id, _) = found.ok_or(Refusal::UnknownMember)?;
        let is_it = leaver.member_id.is_empty() || **id == *leaver.member_id;
        if is_it { Ok(id.clone()) } else { Err(Refusal::FencedInstance) }
    }

    /// A member leaves, for good or, a static one, for a while. Returns whom to fence.
    pub(in super::super) fn leave(
        &mut self,
        request: &HeartbeatRequest,
        context: &mut Context<'_>,
    ) -> Result<Option<Arc<str>>, Refusal> {
        let found = match &request.instance_id {
            None => self.members.find(&request.member_id),
            Some(instance_id) => self.find_instance(instance_id),
        };
        let (id, member) = found.ok_or(Refusal::UnknownMember)?;
        if **id != *request.member_id {
            return Err(Refusal::FencedInstance);
        }
        if request.instance_id.is_none() || request.epoch != epoch::LEAVE_FOR_NOW {
            return Ok(Some(id.clone()));
        }
        // It keeps what it has, but not what it was to give up: it has nothing in its hands.
        let progress = Progress {
            epoch: epoch::LEAVE_FOR_NOW,
            revoking: Assignment::new(),
            ..member.progress().clone()
        };
        let id = id.clone();
        self.members.set_progress(&id, progress, context);
        Ok(None)
    }
}

/// Other clients send all their fields after a failure, which asks for the assignment.
fn may_have_missed_response(request: &HeartbeatRequest) -> bool {
    request.impatient.is_some_and(|client| client.has_new_connection)
}

/// Whether a heartbeat says nothing of its member but what is known: nearly all of them.
fn is_no_news(request: &HeartbeatRequest, known: &Profile) -> bool {
    let is_known = |said: &Option<String>, known: &Option<String>| said.is_none() || said == known;
    request.topics.is_none()
        && request.expression.is_none()
        && request.rebalance_timeout_ms.is_none()
        && is_known(&request.instance_id, &known.instance_id)
        && is_known(&request.rack_id, &known.rack_id)
        && is_known(&request.assignor, &known.assignor)
        && request.client_id == known.client_id
        && request.client_host == known.client_host
        && known.classic.is_none()
}

/// What a member is like that was like `before` and says what has changed.
fn profile_of(request: HeartbeatRequest, before: Arc<Profile>) -> Arc<Profile> {
    if is_no_news(&request, &before) {
        return before;
    }
    let before = Arc::unwrap_or_clone(before);
    Arc::new(Profile {
        instance_id: request.instance_id.or(before.instance_id),
        rack_id: request.rack_id.or(before.rack_id),
        client_id: request.client_id,
        client_host: request.client_host,
        topics: request.topics.map_or(before.topics, |topics| topics.into_iter().collect()),
        expression: request.expression.unwrap_or(before.expression),
        rebalance_timeout_ms: request.rebalance_timeout_ms.unwrap_or(before.rebalance_timeout_ms),
        assignor: request.assignor.or(before.assignor),
        classic: None,
    })
}
