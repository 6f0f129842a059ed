//! An empty group changes to the streams protocol and back. It keeps its offsets.

use super::{Entry, Group};
use crate::group::{
    call::{Refusal, consumer::epoch},
    classic,
    context::Context,
    streams::{self, Heartbeat, HeartbeatError, HeartbeatResponse, record::Part},
};

impl Entry {
    pub(in crate::group) fn streams_heartbeat(
        &mut self,
        request: Heartbeat,
        context: &mut Context<'_>,
    ) -> Result<HeartbeatResponse, HeartbeatError> {
        let may_change = request.epoch == epoch::JOIN && self.is_empty();
        match &mut self.group {
            Group::Streams(streams) => return streams.heartbeat(request, context),
            Group::Classic(_) | Group::Consumer(_) if may_change => {}
            _ => return Err(Refusal::NoSuchGroup.into()),
        }
        let (mut streams, first) = (streams::Group::new(&self.id), context.out.records.len());
        let response = streams.heartbeat(request, context)?;
        // In the log, the old group ends before the new one begins.
        let mut tombstones = Vec::new();
        self.erase_members(&mut tombstones);
        context.out.records.splice(first..first, tombstones);
        self.group = Group::Streams(Box::new(streams));
        Ok(response)
    }

    pub(super) fn is_empty_streams_group(&self) -> bool {
        matches!(&self.group, Group::Streams(streams) if streams.is_empty())
    }

    /// Serves another protocol's `join` on a new classic group. If the join is refused, the empty
    /// streams group stays as it was.
    pub(super) fn replace_streams_group<T>(
        &mut self,
        context: &mut Context<'_>,
        join: impl FnOnce(&mut Self, &mut Context<'_>) -> Result<T, Refusal>,
    ) -> Result<T, Refusal> {
        let first = context.out.records.len();
        self.erase_members(&mut context.out.records);
        let classic = Group::Classic(classic::Group::new(&self.id));
        let streams = std::mem::replace(&mut self.group, classic);
        let joined = join(self, context);
        // A classic member comes back with the ID that the new group has just given it.
        if !matches!(joined, Ok(_) | Err(Refusal::MemberIdRequired(_))) {
            context.out.records.truncate(first);
            self.group = streams;
        }
        joined
    }

    pub(in crate::group) fn replay_streams(&mut self, part: Part, is_tombstone: bool) {
        if !is_tombstone && !matches!(self.group, Group::Streams(_)) {
            self.group = Group::Streams(Box::new(streams::Group::new(&self.id)));
        }
        let Group::Streams(streams) = &mut self.group else { return };
        streams.replay(part);
        if streams.is_unborn() {
            self.group = Group::Classic(classic::Group::new(&self.id));
        }
    }
}
