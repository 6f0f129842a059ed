//! A group as tools and the log see it.

use super::{
    super::{
        call::{Described, DescribedMember},
        member::Member,
        record::{self, Record, StoredGroup, StoredMember},
        state::State,
    },
    Group,
};

impl Group {
    pub(in super::super) fn generation_and_size(&self) -> (i32, usize) {
        (self.generation, self.members.len())
    }

    pub(in super::super) fn state(&self) -> State {
        self.state
    }

    pub(in super::super) fn protocol_type(&self) -> &str {
        self.protocol_type.as_deref().unwrap_or_default()
    }

    /// What members say of themselves, and their parts, mean something in a stable group only.
    pub(in super::super) fn described(&self) -> Described {
        let protocol = self.protocol.clone().filter(|_| self.state == State::Stable);
        let view = |member: &Member| DescribedMember {
            member_id: member.id.clone(),
            instance_id: member.instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            metadata: protocol.as_ref().map(|name| member.metadata(name)).unwrap_or_default(),
            assignment: protocol.as_ref().map(|_| member.assignment.clone()).unwrap_or_default(),
        };
        Described {
            state: self.state,
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            members: self.members.values().map(view).collect(),
            protocol: protocol.unwrap_or_default(),
        }
    }

    /// The record of this generation.
    pub(in super::super) fn record(&self) -> Record {
        let protocol = self.protocol.as_deref().unwrap_or_default();
        let view = |member: &Member| StoredMember {
            member_id: member.id.clone(),
            instance_id: member.instance_id.clone(),
            client_id: member.client_id.clone(),
            client_host: member.client_host.clone(),
            rebalance_timeout_ms: member.rebalance_timeout_ms,
            session_timeout_ms: member.session_timeout_ms,
            subscription: member.metadata(protocol),
            assignment: member.assignment.clone(),
        };
        let stored = StoredGroup {
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            state_timestamp_ms: self.state_timestamp_ms,
            members: self.members.values().map(view).collect(),
        };
        record::group(&self.id, &stored)
    }
}
