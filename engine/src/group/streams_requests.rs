//! Takes each request about a streams group to that group.

use super::{
    actions::Actions,
    call::Refusal,
    coordinator::{Coordinator, named},
    entry::Group,
    request::GroupRequest,
    streams::{Describe, DescribedGroup, Heartbeat, HeartbeatError, HeartbeatResponse},
};
use crate::coordination::Now;

type Served<R> = Result<<R as GroupRequest>::Response, Refusal>;

impl GroupRequest for Heartbeat {
    type Response = Result<HeartbeatResponse, HeartbeatError>;

    fn serve(self, coordinator: &mut Coordinator, now: Now, out: &mut Actions) -> Served<Self> {
        let id = named(&self.group)?.to_owned();
        Ok(coordinator.with_new(&id, now, out, |it, context| it.streams_heartbeat(self, context)))
    }

    fn stops_member(result: &Served<Self>) -> bool {
        matches!(result, Ok(Err(HeartbeatError::Refused(refusal))) if refusal.stops_member())
    }
}

impl GroupRequest for Describe {
    type Response = DescribedGroup;

    fn serve(self, coordinator: &mut Coordinator, now: Now, out: &mut Actions) -> Served<Self> {
        let described = coordinator.with(named(&self.group)?, now, out, |entry, context| {
            let Group::Streams(streams) = &entry.group else { return None };
            Some(streams.described(context.view))
        });
        described.flatten().ok_or(Refusal::NoSuchGroup)
    }
}
