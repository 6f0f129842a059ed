//! What a classic group hands over when it becomes one of the consumer protocol, and takes over the
//! other way round.

use super::{
    super::{
        call::Refusal,
        member::{Member, Waits},
        state::State,
    },
    Context, Group,
};

impl Group {
    pub(in super::super) fn generation(&self) -> i32 {
        self.generation
    }

    pub(in super::super) fn members(&self) -> impl Iterator<Item = &Member> {
        self.members.values()
    }

    /// The protocol whose metadata counts: that of the generation, or that of the first one.
    pub(in super::super) fn protocol_in_use(&self) -> String {
        self.protocol.clone().or_else(|| self.choose_protocol()).unwrap_or_default()
    }

    /// Answers all who wait for others, who are to join the group anew.
    pub(in super::super) fn refuse_all(&mut self, context: &mut Context<'_>) {
        for member in self.members.values_mut() {
            if let Waits::Join(ticket) | Waits::Sync(ticket) =
                std::mem::replace(&mut member.waits, Waits::Nothing)
            {
                context.refuse(ticket, Refusal::RebalanceInProgress);
            }
        }
    }

    /// A stable group of `members`, which have their parts. Its record is still to be written.
    pub(in super::super) fn taken_over(
        id: &str,
        generation: i32,
        members: Vec<Member>,
        context: &mut Context<'_>,
    ) -> Self {
        let mut group = Self::new(id);
        group.generation = generation;
        group.protocol_type = Some(super::offsets::CONSUMER.to_owned());
        group.members = members.into_iter().map(|member| (member.id.clone(), member)).collect();
        group.leader = group.members.keys().next().cloned();
        group.protocol = group.choose_protocol();
        group.enter(State::Stable, context);
        group.begin_sessions(context.now.monotonic_ms, context.memory);
        group
    }
}
