//! Takes each request about a share group to that group.

use std::collections::BTreeSet;

use super::{
    actions::Actions,
    call::{
        Refusal,
        consumer::{HeartbeatResponse, epoch},
    },
    context::Context,
    coordinator::{Coordinator, named},
    entry::Group,
    request::GroupRequest,
    share::{
        self, Opening, StateError,
        call::{
            DeleteOffsets, Describe, DescribeOffsets, Described, Heartbeat, Open, Position,
            ResetOffsets, Save, Truncate,
        },
    },
};
use crate::{
    coordination::Now,
    types::{TopicId, TopicPartition},
};

type Served<R> = Result<<R as GroupRequest>::Response, Refusal>;

impl Coordinator {
    /// Runs `work` on a share group. With `creates`, an unused ID becomes one. As in Kafka, a group
    /// of another type never does, even if it is empty.
    fn with_share<T>(
        &mut self,
        id: &str,
        creates: bool,
        now: Now,
        out: &mut Actions,
        work: impl FnOnce(&mut share::Group, &mut Context<'_>) -> T,
    ) -> Result<T, Refusal> {
        self.with_new(named(id)?, now, out, |entry, context| {
            if creates && entry.is_unborn() {
                if !context.memory.of_offsets().has_capacity(0, id.len()) {
                    return Err(Refusal::NoMemory);
                }
                entry.group = Group::Share(share::Group::new(id));
            }
            let Group::Share(share) = &mut entry.group else { return Err(Refusal::NoSuchGroup) };
            Ok(work(share, context))
        })
    }
}

impl GroupRequest for Heartbeat {
    type Response = HeartbeatResponse;

    fn serve(self, coordinator: &mut Coordinator, now: Now, out: &mut Actions) -> Served<Self> {
        let (id, joins) = (self.group.clone(), self.epoch == epoch::JOIN);
        coordinator.with_share(&id, joins, now, out, |it, context| it.heartbeat(self, context))?
    }

    fn stops_member(result: &Served<Self>) -> bool {
        result.as_ref().is_err_and(Refusal::stops_member)
    }
}

impl GroupRequest for Describe {
    type Response = Described;

    fn serve(self, coordinator: &mut Coordinator, now: Now, out: &mut Actions) -> Served<Self> {
        coordinator.with_share(&self.group, false, now, out, |share, _| share.described())
    }
}

impl GroupRequest for DescribeOffsets {
    type Response = Vec<Position>;

    fn serve(self, coordinator: &mut Coordinator, _: Now, _: &mut Actions) -> Served<Self> {
        Ok(match coordinator.group(&self.group) {
            Some(Group::Share(share)) => {
                share.states.positions(self.partitions.as_ref(), coordinator.view())
            }
            _ => Vec::new(),
        })
    }
}

impl GroupRequest for ResetOffsets {
    type Response = ();

    fn serve(self, coordinator: &mut Coordinator, now: Now, out: &mut Actions) -> Served<Self> {
        coordinator
            .with_share(&self.group, true, now, out, |it, context| it.reset(&self, context))?
    }
}

impl GroupRequest for DeleteOffsets {
    type Response = BTreeSet<TopicId>;

    fn serve(self, coordinator: &mut Coordinator, now: Now, out: &mut Actions) -> Served<Self> {
        coordinator.with_share(&self.group, false, now, out, |share, context| {
            share.check_empty()?;
            Ok(share.states.remove_topics(|id| self.topics.contains(&id), &mut context.out.records))
        })?
    }
}

impl GroupRequest for Open {
    type Response = Result<Opening, StateError>;

    fn serve(self, coordinator: &mut Coordinator, now: Now, out: &mut Actions) -> Served<Self> {
        let opened = coordinator.with_share(&self.group, false, now, out, |share, context| {
            share.states.open(&self, context)
        });
        Ok(opened.unwrap_or(Err(StateError::NoGroup)))
    }
}

impl GroupRequest for Save {
    type Response = Result<(), StateError>;

    fn serve(self, coordinator: &mut Coordinator, now: Now, out: &mut Actions) -> Served<Self> {
        let id = self.group.clone();
        let saved = coordinator
            .with_share(&id, false, now, out, |share, context| share.states.save(self, context));
        Ok(saved.unwrap_or(Err(StateError::Fenced)))
    }
}

impl GroupRequest for Truncate {
    type Response = BTreeSet<TopicPartition>;

    fn serve(self, coordinator: &mut Coordinator, _: Now, out: &mut Actions) -> Served<Self> {
        let mut truncated = BTreeSet::new();
        coordinator.for_each_share(|it| {
            truncated.extend(it.states.truncate(&self.0, &mut out.records));
        });
        Ok(truncated)
    }
}
