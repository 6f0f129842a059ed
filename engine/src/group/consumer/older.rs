//! Members that speak the classic protocol in a group of the consumer protocol, while their
//! application changes from one to the other.
//!
//! They are assigned like all others, and told by the requests that they know: a heartbeat says
//! that there is news, a join leads on to the next epoch, which they take for a generation, and a
//! sync fetches the partitions. None of them waits for another.

use std::sync::Arc;

use super::{
    super::{
        assignor::Assignment,
        call::{Caller, Join, Joined, Leaver, Opaque, Refusal, Sync, Synced},
        context::Context,
        members::Protocol,
        record::consumer::{Classic, Phase, Profile},
        subscription::{self, Named, Subscription},
        topics::View,
    },
    Group, Member,
    heartbeat::Membership,
    protocol::Consumer,
};

/// Protocol type of those who can be members.
const CONSUMER: &str = "consumer";

impl Member {
    /// The protocol that a classic member is told to be in use, with its metadata.
    fn first_protocol(&self) -> Option<&(String, Opaque)> {
        self.profile().classic.as_ref()?.protocols.first()
    }

    fn rebalance_timeout_ms(&self) -> u64 {
        u64::from(self.profile().rebalance_timeout_ms.max(0).unsigned_abs())
    }

    /// It is told to join again. Its time runs from the first such call.
    fn call_to_join(&mut self, now_ms: u64) {
        let by_ms = now_ms + self.rebalance_timeout_ms();
        self.local.join_by_ms.get_or_insert(by_ms);
    }
}

impl Group {
    /// Joins, or joins again to be led on. `fresh_id` is for one that has no id yet.
    pub(in super::super) fn join(
        &mut self,
        join: &Join,
        fresh_id: &str,
        context: &mut Context<'_>,
    ) -> Result<Joined, Refusal> {
        let is_unknown = join.member_id.is_empty();
        let id = if is_unknown { fresh_id } else { &join.member_id };
        self.members.check_capacity(id, context.settings.consumer.max_size)?;
        if !self.speaks_with_all(join) {
            return Err(Refusal::InconsistentProtocol);
        }
        if is_unknown && join.must_know_its_id {
            return Err(Refusal::MemberIdRequired(id.to_owned()));
        }
        let membership = self.classic_membership_of(join, id)?;
        let (_, metadata) = join.protocols.first().ok_or(Refusal::InconsistentProtocol)?;
        let subscription = Subscription::parse(metadata).ok_or(Refusal::InconsistentProtocol)?;
        let owned = known_partitions(subscription.owned, context.view);
        let before = self.profile_at(&membership, id);
        let profile = Arc::new(Profile {
            instance_id: join.instance_id.clone(),
            rack_id: subscription.rack_id.or_else(|| before?.rack_id.clone()),
            client_id: join.client_id.clone(),
            client_host: join.client_host.clone(),
            topics: subscription.topics,
            expression: String::new(),
            rebalance_timeout_ms: join.rebalance_timeout_ms,
            assignor: before.and_then(|before| before.assignor.clone()),
            classic: Some(Classic {
                session_timeout_ms: join.session_timeout_ms,
                protocols: join.protocols.clone(),
            }),
        });
        self.members.check_profile(id, before, &profile, context)?;
        // Nothing fails from here on.
        self.apply_membership(id, &membership, context);
        self.settle(id, profile, Some(&owned), context);
        let now_ms = context.now.monotonic_ms;
        self.members.update(id, |member| {
            member.heard_of(now_ms, join.session_timeout_ms);
            member.local.join_by_ms = None;
            member.local.sync_by_ms = Some(now_ms + member.rebalance_timeout_ms());
        });
        let member = self.members.member(id);
        Ok(Joined {
            generation: member.progress().epoch,
            protocol_type: Some(CONSUMER.to_owned()),
            protocol: member.first_protocol().map(|(name, _)| name.clone()),
            member_id: id.to_owned(),
            ..Joined::default()
        })
    }

    /// Whether the joining one speaks something that all classic members do.
    fn speaks_with_all(&self, join: &Join) -> bool {
        let classic = self.members.profiles().filter_map(|profile| profile.classic.as_ref());
        let others: Vec<&Classic> = classic.collect();
        let is_common = |name: &str| {
            let speaks = |other: &&Classic| other.protocols.iter().any(|(known, _)| known == name);
            others.iter().all(speaks)
        };
        join.protocol_type == CONSUMER && join.protocols.iter().any(|(name, _)| is_common(name))
    }

    fn classic_membership_of(&self, join: &Join, id: &str) -> Result<Membership, Refusal> {
        let Some(instance_id) = &join.instance_id else {
            let is_known = self.members.contains(id);
            return Ok(if is_known { Membership::Existing } else { Membership::New });
        };
        match self.find_instance(instance_id) {
            None if join.member_id.is_empty() => Ok(Membership::New),
            None => Err(Refusal::UnknownMember),
            // The next process of a static member takes the place whether the last one has left or
            // not, as classic members never say that they do.
            Some((old_id, _)) if join.member_id.is_empty() => {
                Ok(Membership::Replaces(old_id.clone()))
            }
            Some((old_id, _)) if **old_id == *id => Ok(Membership::Existing),
            Some(_) => Err(Refusal::FencedInstance),
        }
    }

    /// The member that calls, which must speak the classic protocol and believe in its epoch.
    fn check_older(&self, caller: &Caller) -> Result<&Member, Refusal> {
        let (member_id, instance_id) = (caller.member_id.clone(), caller.instance_id.clone());
        let id = self.find(&Leaver { member_id, instance_id })?;
        let member = self.members.member(&id);
        if *id != *caller.member_id || member.profile().classic.is_none() {
            return Err(Refusal::UnknownMember);
        }
        let is_current = member.progress().epoch == caller.generation;
        if is_current { Ok(member) } else { Err(Refusal::IllegalGeneration) }
    }

    /// Gives a member its part.
    pub(in super::super) fn sync(
        &mut self,
        sync: Sync,
        context: &mut Context<'_>,
    ) -> Result<Synced, Refusal> {
        let member = self.check_older(&sync.caller)?;
        let (name, metadata) = member.first_protocol().ok_or(Refusal::UnknownMember)?;
        let differs =
            |asked: &Option<String>, ours: &str| asked.as_ref().is_some_and(|asked| asked != ours);
        if differs(&sync.protocol_type, CONSUMER) || differs(&sync.protocol, name) {
            return Err(Refusal::InconsistentProtocol);
        }
        let progress = member.progress();
        // Who is giving up partitions has joined already, and will be called again afterwards.
        let is_behind =
            self.members.open_epoch() > progress.epoch && progress.phase != Phase::Unrevoked;
        let version = Subscription::parse(metadata).map_or(0, |subscription| subscription.version);
        let named = named_partitions(&progress.assigned, context.view);
        let now_ms = context.now.monotonic_ms;
        if is_behind {
            self.members.update(&sync.caller.member_id, |member| member.call_to_join(now_ms));
            return Err(Refusal::RebalanceInProgress);
        }
        self.members.update(&sync.caller.member_id, |member| {
            member.local.sync_by_ms = None;
            member.heard_of(now_ms, context.settings.consumer.session_timeout_ms);
        });
        Ok(Synced {
            protocol_type: sync.protocol_type,
            protocol: sync.protocol,
            assignment: subscription::write_assignment(version, &named).into(),
        })
    }

    /// A sign of life, which may be answered with a call to join again: there is a new epoch, it is
    /// to give something up, or what it waits for is free.
    pub(in super::super) fn heartbeat(
        &mut self,
        caller: &Caller,
        context: &Context<'_>,
    ) -> Result<(), Refusal> {
        let progress = self.check_older(caller)?.progress();
        let is_called = progress.epoch < self.members.open_epoch()
            || match progress.phase {
                Phase::Stable => false,
                Phase::Unrevoked => true,
                Phase::Unreleased => !self.waits_for_others(&caller.member_id),
            };
        let now_ms = context.now.monotonic_ms;
        self.members.update(&caller.member_id, |member| {
            member.heard_of(now_ms, context.settings.consumer.session_timeout_ms);
            if is_called {
                member.call_to_join(now_ms);
            }
        });
        if is_called { Err(Refusal::RebalanceInProgress) } else { Ok(()) }
    }

    /// Whether others own partitions that a member is to have.
    fn waits_for_others(&self, id: &str) -> bool {
        self.members.target(id).iter().any(|(topic, indexes)| {
            indexes.iter().any(|index| Consumer::is_taken(&self.members, id, topic, *index))
        })
    }
}

/// The partitions that go by the names of topics that there are.
pub(super) fn known_partitions(named: Named, view: &View) -> Assignment {
    let known = named
        .into_iter()
        .filter_map(|(name, partitions)| Some((view.by_name(&name)?.id, partitions)));
    known.collect()
}

/// The same the other way round.
pub(super) fn named_partitions(assignment: &Assignment, view: &View) -> Named {
    let known = assignment.iter().filter_map(|(id, partitions)| {
        Some((view.by_id(*id)?.name.to_string(), partitions.clone()))
    });
    known.collect()
}
