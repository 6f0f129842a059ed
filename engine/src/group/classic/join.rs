//! Who joins: newcomers, members of before, and static members that come back under a new id.

use super::{
    super::{
        call::{GroupResponse, Join, Refusal},
        member::{Member, Waits},
        memory::Held,
        state::State,
    },
    Context, Gathering, GivenId, Group,
};
use crate::{coordination::Ticket, limits::GROUP_MEMBER_ID_PREFIX_BYTES};

impl Group {
    /// Joins, or refuses. The ticket is answered when the next generation is made, or at once where
    /// nothing changes.
    pub(in super::super) fn join(
        &mut self,
        join: &Join,
        ticket: Ticket,
        fresh_id: [u8; 16],
        context: &mut Context<'_>,
    ) -> Result<(), Refusal> {
        if !self.has_capacity_for(join, context.settings.max_size) {
            self.given_ids.remove(&join.member_id);
            if self.members.contains_key(&join.member_id) {
                // The others need not wait for it.
                self.remove(&join.member_id, context);
            }
            return Err(Refusal::GroupIsFull);
        }
        if !self.agrees_with(join) {
            return Err(Refusal::InconsistentProtocol);
        }
        let had_bytes = self.find_joining(join).map_or(0, Member::said_bytes);
        if !context.memory.has_capacity(had_bytes, join.said_bytes()) {
            return Err(Refusal::NoMemory);
        }
        let new_id = |prefix: &str| {
            let prefix = &prefix[..prefix.floor_char_boundary(GROUP_MEMBER_ID_PREFIX_BYTES)];
            format!("{prefix}-{}", uuid::Uuid::from_bytes(fresh_id))
        };
        match &join.instance_id {
            None if join.member_id.is_empty() => {
                let id = new_id(&join.client_id);
                if join.must_know_its_id {
                    let session_ms = u64::from(join.session_timeout_ms.unsigned_abs());
                    let until_ms = context.now.monotonic_ms + session_ms;
                    let given =
                        GivenId { until_ms, _held: Held::new(context.memory, &self.id, id.len()) };
                    self.given_ids.insert(id.clone(), given);
                    return Err(Refusal::MemberIdRequired(id));
                }
                self.admit(id, join, ticket, context);
            }
            Some(instance_id) if join.member_id.is_empty() => {
                let id = new_id(instance_id);
                match self.find_instance(instance_id).map(|member| member.id.clone()) {
                    Some(old_id) => self.take_back(&old_id, id, join, ticket, context),
                    None => self.admit(id, join, ticket, context),
                }
            }
            None if self.given_ids.remove(&join.member_id).is_some() => {
                self.admit(join.member_id.clone(), join, ticket, context);
            }
            instance_id => {
                self.check_member(&join.member_id, instance_id.as_deref())?;
                self.join_again(join, ticket, context);
            }
        }
        Ok(())
    }

    /// The member that joins again, if it is one.
    fn find_joining(&self, join: &Join) -> Option<&Member> {
        let by_instance = || self.find_instance(join.instance_id.as_deref()?);
        self.members.get(&join.member_id).or_else(by_instance)
    }

    fn has_capacity_for(&self, join: &Join, max_size: usize) -> bool {
        let known = self.find_joining(join);
        match self.state {
            State::Empty | State::Dead => true,
            // Those who came count, so that a lowered bound turns away the last to come.
            State::PreparingRebalance => {
                let came = self.members.values().filter(|member| member.waits_to_join()).count();
                known.is_some_and(Member::waits_to_join) || came < max_size
            }
            _ => known.is_some() || self.members.len() < max_size,
        }
    }

    /// Whether the joining one speaks something that all members do, and is of their kind.
    fn agrees_with(&self, join: &Join) -> bool {
        if self.members.is_empty() {
            return !join.protocol_type.is_empty() && !join.protocols.is_empty();
        }
        let is_common = |name: &str| self.members.values().all(|member| member.speaks(name));
        self.protocol_type.as_ref() == Some(&join.protocol_type)
            && join.protocols.iter().any(|(name, _)| is_common(name))
    }

    fn admit(&mut self, id: String, join: &Join, ticket: Ticket, context: &mut Context<'_>) {
        if self.members.is_empty() {
            self.protocol_type = Some(join.protocol_type.clone());
        }
        if let Some(Gathering::First { has_newcomer, .. }) = &mut self.gathering {
            *has_newcomer = true;
        }
        self.leader.get_or_insert_with(|| id.clone());
        let mut member = Member::joining(id.clone(), join, ticket, context.now.monotonic_ms);
        member.count(context.memory, &self.id);
        self.members.insert(id, member);
        self.prepare_rebalance(context);
    }

    fn join_again(&mut self, join: &Join, ticket: Ticket, context: &mut Context<'_>) {
        let (state, leads) = (self.state, self.leads(&join.member_id));
        let member = self.members.get_mut(&join.member_id).expect("was checked to be a member");
        // It may have missed the answer. A leader that joins a stable group wants a new assignment.
        let keeps = match state {
            State::CompletingRebalance => member.protocols == join.protocols,
            State::Stable => member.protocols == join.protocols && !leads,
            _ => false,
        };
        if keeps {
            member.heard_of(context.now.monotonic_ms);
            context.answer(ticket, GroupResponse::Joined(Box::new(self.joined(&join.member_id))));
            return;
        }
        member.update(join);
        member.count(context.memory, &self.id);
        // Only one of its clients is still there, and that is the later one.
        if let Waits::Join(older) | Waits::Sync(older) =
            std::mem::replace(&mut member.waits, Waits::Join(ticket))
        {
            context.refuse(older, Refusal::RebalanceInProgress);
        }
        self.prepare_rebalance(context);
    }

    /// A static member comes back, under a new id. In a stable group it takes up its part again,
    /// and nobody else is bothered.
    fn take_back(
        &mut self,
        old_id: &str,
        id: String,
        join: &Join,
        ticket: Ticket,
        context: &mut Context<'_>,
    ) {
        let led = self.leads(old_id);
        let mut member = self.members.remove(old_id).expect("was found");
        if let Waits::Join(older) | Waits::Sync(older) =
            std::mem::replace(&mut member.waits, Waits::Join(ticket))
        {
            context.refuse(older, Refusal::FencedInstance);
        }
        context.withdraw(member.answered.take(), Refusal::FencedInstance);
        member.id.clone_from(&id);
        member.update(join);
        member.count(context.memory, &self.id);
        if led {
            self.leader = Some(id.clone());
        }
        self.members.insert(id.clone(), member);
        if self.state != State::Stable || self.choose_protocol() != self.protocol {
            return self.prepare_rebalance(context);
        }
        let record = self.record();
        if record.bytes() > context.settings.record_bytes_max {
            // It says more of itself than before, and the assignment is to be made anew.
            return self.prepare_rebalance(context);
        }
        let member = self.member_mut(&id);
        member.waits = Waits::Nothing;
        member.heard_of(context.now.monotonic_ms);
        context.out.records.push(record);
        let mut joined = self.joined(&id);
        joined.skip_assignment = led && join.can_skip_assignment;
        if led && !join.can_skip_assignment {
            // Who believes that it leads would hand in an assignment, which only a new generation
            // takes.
            old_id.clone_into(&mut joined.leader);
            joined.members.clear();
        }
        context.answer(ticket, GroupResponse::Joined(Box::new(joined)));
    }
}
