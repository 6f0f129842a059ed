//! A group of the classic protocol: its members, and the rebalance from one generation to the next.
//!
//! The state machine is that of Apache Kafka's group coordinator. A member that joins, leaves or
//! times out starts a rebalance (`PreparingRebalance`). After all members have rejoined, or the
//! rebalance timeout has passed, a new generation begins (`CompletingRebalance`). The leader's
//! SyncGroup request delivers the assignment (`Stable`). A group without members is `Empty`.
//!
//! Invariant: every waiting request gets exactly one response, even if its member has been removed.
//! State that must survive a restart is written as a record before that response.

mod convert;
mod generation;
mod join;
mod leave;
mod offsets;
mod sync;
mod view;

use std::collections::BTreeMap;

use super::{
    call::{Caller, Refusal},
    context::Context,
    member::Member,
    memory::Held,
    record::StoredGroup,
    state::State,
};

/// An id that was given to a client which has not joined with it yet.
#[derive(Debug)]
struct GivenId {
    /// Until when it may.
    until_ms: u64,
    _held: Held,
}

/// Until when members are waited for.
#[derive(Clone, Copy, Debug)]
enum Gathering {
    /// Those of an earlier generation: until all are there, or so long.
    Known { until_ms: u64 },
    /// The first ones. Nobody knows how many will come, so that the time alone decides; each one
    /// that does come makes it longer, within the rest of their rebalance timeout.
    First { until_ms: u64, rest_ms: u64, has_newcomer: bool },
}

#[derive(Debug, Default)]
pub(super) struct Group {
    id: String,
    state: State,
    /// Since when, in ms since the Unix epoch, or -1 where that is not known.
    state_timestamp_ms: i64,
    generation: i32,
    protocol_type: Option<String>,
    protocol: Option<String>,
    leader: Option<String>,
    /// By member id, so that their order is the same for each generation.
    members: BTreeMap<String, Member>,
    given_ids: BTreeMap<String, GivenId>,
    /// While a rebalance is prepared.
    gathering: Option<Gathering>,
    /// When members count as gone that did not ask for their part of the assignment.
    sync_until_ms: Option<u64>,
}

impl Group {
    pub(super) fn new(id: &str) -> Self {
        Self { id: id.to_owned(), state_timestamp_ms: -1, ..Self::default() }
    }

    /// Takes over what the log holds of the group, instead of what was known.
    pub(super) fn restore(&mut self, stored: StoredGroup) {
        let protocol = stored.protocol.as_deref();
        let members = stored.members.into_iter().map(|member| Member::stored(member, protocol));
        self.members = members.map(|member| (member.id.clone(), member)).collect();
        self.state = if self.members.is_empty() { State::Empty } else { State::Stable };
        self.state_timestamp_ms = stored.state_timestamp_ms;
        self.generation = stored.generation;
        self.protocol_type = Some(stored.protocol_type).filter(|kind| !kind.is_empty());
        self.protocol = stored.protocol;
        self.leader = stored.leader;
    }

    /// Whether it never had a generation, nor anybody who is expected.
    pub(super) fn is_unborn(&self) -> bool {
        self.generation == 0 && self.members.is_empty() && self.given_ids.is_empty()
    }

    /// Whether it has neither members, present or expected, nor a rebalance.
    pub(super) fn is_empty(&self) -> bool {
        self.state == State::Empty && self.given_ids.is_empty()
    }

    /// Checks that the caller is the member that it claims to be.
    fn check_member(&self, member_id: &str, instance_id: Option<&str>) -> Result<(), Refusal> {
        match instance_id {
            None if self.members.contains_key(member_id) => Ok(()),
            None => Err(Refusal::UnknownMember),
            Some(instance_id) => match self.find_instance(instance_id) {
                Some(member) if member.id == member_id => Ok(()),
                Some(_) => Err(Refusal::FencedInstance),
                None => Err(Refusal::UnknownMember),
            },
        }
    }

    /// The same of a caller, who must also believe in this generation.
    fn check_caller(&self, caller: &Caller) -> Result<(), Refusal> {
        self.check_member(&caller.member_id, caller.instance_id.as_deref())?;
        let is_current = caller.generation == self.generation;
        if is_current { Ok(()) } else { Err(Refusal::IllegalGeneration) }
    }

    fn find_instance(&self, instance_id: &str) -> Option<&Member> {
        self.members.values().find(|member| member.instance_id.as_deref() == Some(instance_id))
    }

    fn leads(&self, member_id: &str) -> bool {
        self.leader.as_deref() == Some(member_id)
    }

    fn member_mut(&mut self, member_id: &str) -> &mut Member {
        self.members.get_mut(member_id).expect("was checked to be a member")
    }
}
