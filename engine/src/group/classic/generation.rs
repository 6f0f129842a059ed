//! How one generation follows the other: members gather, one protocol is chosen, one leads.

use std::collections::BTreeMap;

use super::{
    super::{
        call::{GroupResponse, Joined, JoinedMember, Refusal},
        member::{Member, Waits},
        state::State,
    },
    Context, Gathering, Group,
};
use crate::limits::GROUP_RECHECK_MIN_MS;

impl Group {
    /// The longest time that a member asks for to join again.
    fn rebalance_timeout_ms(&self) -> u64 {
        let timeouts = self.members.values().map(|member| member.rebalance_timeout_ms);
        u64::from(timeouts.max().unwrap_or(0).unsigned_abs())
    }

    pub(super) fn enter(&mut self, state: State, context: &Context<'_>) {
        self.state = state;
        self.state_timestamp_ms = context.now.wall_ms;
    }

    /// Has all members join anew, unless they do so already.
    pub(in super::super) fn prepare_rebalance(&mut self, context: &mut Context<'_>) {
        if self.state == State::PreparingRebalance {
            return;
        }
        self.refuse_syncs(context);
        let (now_ms, timeout_ms) = (context.now.monotonic_ms, self.rebalance_timeout_ms());
        self.gathering = Some(if self.state == State::Empty {
            let delay_ms = context.settings.initial_rebalance_delay_ms.min(timeout_ms);
            let (until_ms, rest_ms) = (now_ms + delay_ms, timeout_ms - delay_ms);
            Gathering::First { until_ms, rest_ms, has_newcomer: false }
        } else {
            Gathering::Known { until_ms: now_ms + timeout_ms }
        });
        self.sync_until_ms = None;
        self.enter(State::PreparingRebalance, context);
    }

    /// Whoever is not told yet of its part is not to begin with it: it would hear of the rebalance
    /// by its next heartbeat only, which is seconds away, and the others wait for it.
    fn refuse_syncs(&mut self, context: &mut Context<'_>) {
        for member in self.members.values_mut() {
            member.owes_sync = false;
            context.withdraw(member.answered.take(), Refusal::RebalanceInProgress);
            if let Waits::Sync(ticket) = member.waits {
                member.waits = Waits::Nothing;
                member.heard_of(context.now.monotonic_ms);
                context.refuse(ticket, Refusal::RebalanceInProgress);
            }
        }
    }

    /// Makes the next generation if all are there that are waited for, or the time is up.
    pub(in super::super) fn advance(&mut self, context: &mut Context<'_>) {
        let all_wait = self.members.values().all(Member::waits_to_join);
        let are_all_there = all_wait && self.given_ids.is_empty();
        let now_ms = context.now.monotonic_ms;
        let is_over = match &mut self.gathering {
            None => false,
            Some(Gathering::Known { until_ms }) => are_all_there || now_ms >= *until_ms,
            Some(Gathering::First { until_ms, .. }) if now_ms < *until_ms => false,
            Some(Gathering::First { until_ms, rest_ms, has_newcomer }) => {
                let delay_ms = context.settings.initial_rebalance_delay_ms;
                let longer_ms = if *has_newcomer { delay_ms.min(*rest_ms) } else { 0 };
                *has_newcomer = false;
                *rest_ms -= longer_ms;
                *until_ms = now_ms + longer_ms;
                longer_ms == 0
            }
        };
        if is_over {
            self.begin_generation(context);
        }
    }

    fn begin_generation(&mut self, context: &mut Context<'_>) {
        // A static member that is away keeps its place until its session ends.
        self.members.retain(|_, member| member.waits_to_join() || member.instance_id.is_some());
        if self.members.is_empty() {
            return self.become_empty(context);
        }
        let timeout_ms = self.rebalance_timeout_ms();
        if !self.elect_leader() {
            let until_ms = context.now.monotonic_ms + timeout_ms.max(GROUP_RECHECK_MIN_MS);
            self.gathering = Some(Gathering::Known { until_ms });
            return;
        }
        self.gathering = None;
        self.generation += 1;
        self.protocol = self.choose_protocol();
        self.sync_until_ms = Some(context.now.monotonic_ms + timeout_ms);
        self.enter(State::CompletingRebalance, context);
        let ids: Vec<String> = self.members.keys().cloned().collect();
        for id in ids {
            let member = self.member_mut(&id);
            let waits = std::mem::replace(&mut member.waits, Waits::Nothing);
            member.is_new = false;
            member.owes_sync = true;
            member.heard_of(context.now.monotonic_ms);
            if let Waits::Join(ticket) = waits {
                context.answer(ticket, GroupResponse::Joined(Box::new(self.joined(&id))));
            }
        }
    }

    fn become_empty(&mut self, context: &mut Context<'_>) {
        self.gathering = None;
        self.generation += 1;
        self.protocol = None;
        self.leader = None;
        self.enter(State::Empty, context);
        context.out.records.push(self.record());
    }

    /// Sees to it that the leader is one that came; false if nobody did.
    fn elect_leader(&mut self) -> bool {
        let leader = self.leader.as_ref().and_then(|leader| self.members.get(leader));
        if leader.is_some_and(Member::waits_to_join) {
            return true;
        }
        let elected = self.members.values().find(|member| member.waits_to_join());
        let elected = elected.map(|member| member.id.clone());
        let found = elected.is_some();
        self.leader = elected.or(self.leader.take());
        found
    }

    /// Of the protocols that all members speak the one that most of them like best; where several
    /// are, the one that the leader prefers.
    pub(super) fn choose_protocol(&self) -> Option<String> {
        let leader = self.leader.as_ref().and_then(|leader| self.members.get(leader))?;
        let names = leader.protocols.iter().map(|(name, _)| name.as_str());
        let common: Vec<&str> =
            names.filter(|name| self.members.values().all(|member| member.speaks(name))).collect();
        let mut votes = BTreeMap::<&str, usize>::new();
        for member in self.members.values() {
            let names = member.protocols.iter().map(|(name, _)| name.as_str());
            if let Some(best) = names.into_iter().find(|name| common.contains(name)) {
                *votes.entry(best).or_default() += 1;
            }
        }
        let votes = |name: &&&str| votes.get(**name).copied();
        // The last of several largest is taken, so the best liked one comes last.
        common.iter().rev().max_by_key(votes).map(|name| (*name).to_owned())
    }

    /// The generation as this member is told of it.
    pub(super) fn joined(&self, member_id: &str) -> Joined {
        let leads = self.leads(member_id);
        Joined {
            generation: self.generation,
            protocol_type: self.protocol_type.clone(),
            protocol: self.protocol.clone(),
            leader: self.leader.clone().unwrap_or_default(),
            member_id: member_id.to_owned(),
            skip_assignment: false,
            members: if leads { self.joined_members() } else { Vec::new() },
        }
    }

    fn joined_members(&self) -> Vec<JoinedMember> {
        let protocol = self.protocol.as_deref().unwrap_or_default();
        let view = |member: &Member| JoinedMember {
            member_id: member.id.clone(),
            instance_id: member.instance_id.clone(),
            metadata: member.metadata(protocol),
        };
        self.members.values().map(view).collect()
    }
}
