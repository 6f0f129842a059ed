//! What members ask of a group, by the protocol that they speak and the one that the group has.
//!
//! A group without members takes the protocol of whoever comes first, unless it is a share group.

use super::{
    super::{
        call::{
            Caller, GroupResponse, Join, Leaver, Refusal, Sync,
            consumer::{HeartbeatRequest, HeartbeatResponse, epoch},
        },
        classic,
        context::Context,
        state::State,
    },
    Entry, Group,
};
use crate::{coordination::Ticket, types::uuid_text};

impl Entry {
    /// Somebody joins by the classic protocol.
    pub(in super::super) fn join(
        &mut self,
        join: &Join,
        ticket: Ticket,
        fresh_id: [u8; 16],
        context: &mut Context<'_>,
    ) -> Result<(), Refusal> {
        if join.member_id.is_empty() && self.is_empty_streams_group() {
            return self.replace_streams_group(context, |entry, context| {
                entry.join(join, ticket, fresh_id, context)
            });
        }
        if let Group::Consumer(consumer) = &self.group
            && consumer.members().is_empty()
        {
            if !join.member_id.is_empty() {
                return Err(Refusal::UnknownMember);
            }
            consumer.erase(&mut context.out.records);
            self.group = Group::Classic(classic::Group::new(&self.id));
        }
        let consumer = match &mut self.group {
            Group::Classic(classic) => return classic.join(join, ticket, fresh_id, context),
            Group::Consumer(consumer) => consumer,
            Group::Share(_) | Group::Streams(_) => return Err(Refusal::InconsistentProtocol),
        };
        let before = consumer.members().epoch();
        let mut joined = consumer.join(join, &uuid_text(&fresh_id), context)?;
        if consumer.can_be_classic(&[], context.settings) {
            // It took the place of the last member that spoke the other protocol. Whoever still
            // waits for partitions would never hear of them without a rebalance.
            joined.generation = consumer.members().epoch();
            let rebalances =
                joined.generation != before || consumer.members().state() != State::Stable;
            self.downgrade(&[], rebalances, context);
        }
        context.answer(ticket, GroupResponse::Joined(Box::new(joined)));
        Ok(())
    }

    /// A member by the classic protocol hands in the assignment, or asks for its part.
    pub(in super::super) fn sync(
        &mut self,
        sync: Sync,
        ticket: Ticket,
        context: &mut Context<'_>,
    ) -> Result<(), Refusal> {
        match &mut self.group {
            Group::Classic(classic) => classic.sync(sync, ticket, context),
            Group::Consumer(consumer) => {
                let synced = consumer.sync(sync, context)?;
                context.answer(ticket, GroupResponse::Synced(synced));
                Ok(())
            }
            Group::Share(_) | Group::Streams(_) => Err(Refusal::UnknownMember),
        }
    }

    /// A member by the classic protocol is alive.
    pub(in super::super) fn heartbeat(
        &mut self,
        caller: &Caller,
        context: &mut Context<'_>,
    ) -> Result<(), Refusal> {
        match &mut self.group {
            Group::Classic(classic) => classic.heartbeat(caller, context),
            Group::Consumer(consumer) => consumer.heartbeat(caller, context),
            Group::Share(_) | Group::Streams(_) => Err(Refusal::UnknownMember),
        }
    }

    /// Members leave, or are removed by a tool; answers for each.
    pub(in super::super) fn leave(
        &mut self,
        leavers: &[Leaver],
        context: &mut Context<'_>,
    ) -> Vec<Result<(), Refusal>> {
        match &mut self.group {
            Group::Classic(classic) => {
                leavers.iter().map(|leaver| classic.leave(leaver, context)).collect()
            }
            Group::Consumer(consumer) => {
                let found: Vec<_> = leavers.iter().map(|leaver| consumer.find(leaver)).collect();
                let ids: Vec<_> = found.iter().flatten().cloned().collect();
                self.fence(&ids, context);
                found.into_iter().map(|found| found.map(drop)).collect()
            }
            Group::Share(_) => vec![Err(Refusal::UnknownMember); leavers.len()],
            Group::Streams(streams) => {
                leavers.iter().map(|leaver| streams.expel(leaver, context)).collect()
            }
        }
    }

    /// A heartbeat of the consumer protocol, by which members also come and go.
    pub(in super::super) fn consumer_heartbeat(
        &mut self,
        request: HeartbeatRequest,
        context: &mut Context<'_>,
    ) -> Result<HeartbeatResponse, Refusal> {
        if request.epoch == epoch::JOIN && self.is_empty_streams_group() {
            return self.replace_streams_group(context, |entry, context| {
                entry.consumer_heartbeat(request, context)
            });
        }
        let consumer = match &mut self.group {
            Group::Consumer(consumer) => consumer,
            Group::Classic(_) if request.epoch == epoch::JOIN => {
                return self.upgrade(request, context);
            }
            Group::Classic(_) | Group::Share(_) | Group::Streams(_) => {
                return Err(Refusal::NoSuchGroup);
            }
        };
        if request.epoch >= epoch::JOIN {
            return consumer.consumer_heartbeat(request, context);
        }
        if let Some(id) = consumer.leave(&request, context)? {
            self.fence(&[id], context);
        }
        Ok(HeartbeatResponse {
            member_id: request.member_id,
            epoch: request.epoch,
            ..HeartbeatResponse::default()
        })
    }
}
