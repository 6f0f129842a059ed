//! The assignment and the sessions of its members.

use std::collections::BTreeMap;

use super::{
    super::{
        call::{Caller, GroupResponse, Opaque, Refusal, Sync, Synced},
        member::Waits,
        state::State,
    },
    Context, Group,
};
use crate::coordination::Ticket;

impl Group {
    /// Takes the assignment of the leader, and gives each member its part once there is one.
    pub(in super::super) fn sync(
        &mut self,
        sync: Sync,
        ticket: Ticket,
        context: &mut Context<'_>,
    ) -> Result<(), Refusal> {
        self.check_caller(&sync.caller)?;
        let differs = |asked: &Option<String>, ours| asked.is_some() && asked != ours;
        if differs(&sync.protocol_type, &self.protocol_type)
            || differs(&sync.protocol, &self.protocol)
        {
            return Err(Refusal::InconsistentProtocol);
        }
        if !matches!(self.state, State::CompletingRebalance | State::Stable) {
            return Err(Refusal::RebalanceInProgress);
        }
        let id = sync.caller.member_id;
        let assigns = self.state == State::CompletingRebalance && self.leads(&id);
        if assigns && !self.has_memory_for(&sync.assignments, context) {
            return Err(Refusal::NoMemory);
        }
        let member = self.member_mut(&id);
        member.owes_sync = false;
        member.heard_of(context.now.monotonic_ms);
        if let Waits::Sync(older) = std::mem::replace(&mut member.waits, Waits::Sync(ticket)) {
            context.refuse(older, Refusal::RebalanceInProgress);
        }
        if assigns {
            self.assign(sync.assignments, context);
        }
        if self.state == State::Stable {
            self.answer_syncs(context);
        }
        if !self.members.values().any(|member| member.owes_sync) {
            self.sync_until_ms = None;
        }
        Ok(())
    }

    fn has_memory_for(&self, assignments: &[(String, Opaque)], context: &Context<'_>) -> bool {
        let had_bytes = self.members.values().map(|member| member.assignment.len()).sum();
        let wanted_bytes = assignments.iter().map(|(_, part)| part.len()).sum();
        context.memory.has_capacity(had_bytes, wanted_bytes)
    }

    fn assign(&mut self, assignments: Vec<(String, Opaque)>, context: &mut Context<'_>) {
        let parts: BTreeMap<String, Opaque> = assignments.into_iter().collect();
        self.set_parts(parts, context);
        self.enter(State::Stable, context);
        let record = self.record();
        if record.bytes() <= context.settings.record_bytes_max {
            context.out.records.push(record);
        } else {
            self.take_back_assignment(context);
        }
    }

    fn set_parts(&mut self, mut parts: BTreeMap<String, Opaque>, context: &Context<'_>) {
        for (id, member) in &mut self.members {
            member.assignment = parts.remove(id).unwrap_or_default();
            member.count(context.memory, &self.id);
        }
    }

    /// No record can hold the assignment, so nobody may have a part of it. Who asked for one is
    /// told what ends it, as in Kafka; the others join anew.
    fn take_back_assignment(&mut self, context: &mut Context<'_>) {
        self.set_parts(BTreeMap::new(), context);
        for member in self.members.values_mut() {
            if let Waits::Sync(ticket) = member.waits {
                member.waits = Waits::Nothing;
                member.heard_of(context.now.monotonic_ms);
                context.refuse(ticket, Refusal::GroupTooLarge);
            }
        }
        self.prepare_rebalance(context);
    }

    fn answer_syncs(&mut self, context: &mut Context<'_>) {
        for member in self.members.values_mut() {
            let Waits::Sync(ticket) = member.waits else { continue };
            member.waits = Waits::Nothing;
            member.answered = Some(ticket);
            member.heard_of(context.now.monotonic_ms);
            let synced = Synced {
                protocol_type: self.protocol_type.clone(),
                protocol: self.protocol.clone(),
                assignment: member.assignment.clone(),
            };
            context.answer(ticket, GroupResponse::Synced(synced));
        }
    }

    /// A sign of life, which may be answered with news of a rebalance.
    pub(in super::super) fn heartbeat(
        &mut self,
        caller: &Caller,
        context: &Context<'_>,
    ) -> Result<(), Refusal> {
        self.check_caller(caller)?;
        self.member_mut(&caller.member_id).heard_of(context.now.monotonic_ms);
        let rebalances = self.state == State::PreparingRebalance;
        if rebalances { Err(Refusal::RebalanceInProgress) } else { Ok(()) }
    }
}
