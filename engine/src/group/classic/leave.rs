//! Who goes: by itself, by a tool's wish, or because its time is up.

use super::{
    super::{
        call::{Leaver, Refusal},
        member::Waits,
        memory::Memory,
        state::State,
    },
    Context, Gathering, Group,
};

impl Group {
    /// A member leaves or is removed; one that was given an id and has not joined may as well.
    pub(in super::super) fn leave(
        &mut self,
        leaver: &Leaver,
        context: &mut Context<'_>,
    ) -> Result<(), Refusal> {
        let id = match &leaver.instance_id {
            Some(instance_id) if leaver.member_id.is_empty() => {
                self.find_instance(instance_id).ok_or(Refusal::UnknownMember)?.id.clone()
            }
            _ if self.given_ids.remove(&leaver.member_id).is_some() => return Ok(()),
            instance_id => {
                self.check_member(&leaver.member_id, instance_id.as_deref())?;
                leaver.member_id.clone()
            }
        };
        self.remove(&id, context);
        Ok(())
    }

    pub(super) fn remove(&mut self, id: &str, context: &mut Context<'_>) {
        let member = self.members.remove(id).expect("was found");
        if let Waits::Join(ticket) | Waits::Sync(ticket) = member.waits {
            // Whoever is still there comes again, as a new member.
            context.refuse(ticket, Refusal::UnknownMember);
        }
        context.withdraw(member.answered, Refusal::UnknownMember);
        if self.leads(id) {
            self.leader = self.members.keys().next().cloned();
        }
        if matches!(self.state, State::CompletingRebalance | State::Stable) {
            self.prepare_rebalance(context);
        }
    }

    /// Removes whose time is up.
    pub(in super::super) fn expire(&mut self, context: &mut Context<'_>) {
        let now_ms = context.now.monotonic_ms;
        self.given_ids.retain(|_, given| given.until_ms > now_ms);
        let is_sync_over = self.sync_until_ms.is_some_and(|until_ms| until_ms <= now_ms);
        if is_sync_over {
            self.sync_until_ms = None;
        }
        let members = self.members.values().filter(|member| {
            let is_expired = member.expires_at_ms().is_some_and(|at_ms| at_ms <= now_ms);
            is_expired || is_sync_over && member.owes_sync
        });
        let gone: Vec<String> = members.map(|member| member.id.clone()).collect();
        for id in gone {
            self.remove(&id, context);
        }
    }

    /// When [`Group::expire`] or [`Group::advance`] has something to do next, in monotonic ms.
    pub(in super::super) fn wake_at_ms(&self) -> Option<u64> {
        let gathering = self.gathering.map(|gathering| match gathering {
            Gathering::Known { until_ms } | Gathering::First { until_ms, .. } => until_ms,
        });
        let members = self.members.values().filter_map(super::Member::expires_at_ms);
        let given = self.given_ids.values().map(|given| given.until_ms);
        members.chain(given).chain(gathering).chain(self.sync_until_ms).min()
    }

    /// Members that the log held are there until their sessions end.
    pub(in super::super) fn begin_sessions(&mut self, now_ms: u64, memory: &Memory) {
        for member in self.members.values_mut() {
            member.heard_of(now_ms);
            member.count(memory, &self.id);
        }
    }
}
