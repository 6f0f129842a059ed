//! What a member of a group says and what follows from the answers: sans-I/O.
//!
//! The classic protocol: a member joins, is told whether it leads, sends the assignment of all if
//! it does, and is told its own. Then it belongs to a generation until a heartbeat or a commit is
//! refused. Knows no socket and no time; the caller sends what [`Member::need`] asks for.

use std::{collections::BTreeSet, sync::Arc};

use super::{
    assignor::{Assignor, Candidate, TopicSizes},
    offsets::Identity,
    settings::GroupConfig,
    subscription::{Partitions, Subscription, decode_assignment, encode_assignment},
};
use crate::{
    error::{ClientError, Kind, Result},
    wire::{
        ErrorCode,
        typed::{
            StrBytes,
            join_group::{
                JoinGroupRequest, JoinGroupRequestProtocol, JoinGroupResponse,
                JoinGroupResponseMember,
            },
            sync_group::{SyncGroupRequest, SyncGroupRequestAssignment, SyncGroupResponse},
        },
    },
};

/// The type of group that consumers make.
pub(crate) const PROTOCOL_TYPE: &str = "consumer";

/// The request that a member must send next.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Need {
    /// Send [`Member::join`].
    Join,
    /// Send [`Member::sync`].
    Sync,
    /// Nothing but heartbeats.
    Nothing,
}

#[derive(Clone, Debug, PartialEq, Eq)]
enum Phase {
    /// Not in the present generation.
    Outside,
    /// In it, without an assignment yet; the leader has all members, which may have theirs: where
    /// a static one has come back to lead (KIP-814).
    Joined { members: Vec<Candidate>, are_assigned: bool },
    /// With an assignment.
    Stable,
}

/// The state machine of one group member under the classic protocol. It does no I/O.
#[derive(Debug)]
pub struct Member {
    group_id: String,
    config: GroupConfig,
    topics: BTreeSet<Arc<str>>,
    member_id: String,
    generation: i32,
    assignor: Option<Assignor>,
    phase: Phase,
    /// Partitions as assigned by this member, where it leads: others of them call for a rebalance.
    watched: Option<TopicSizes>,
}

impl Member {
    /// Creates a member that will join `group_id` and subscribe to `topics`.
    #[must_use]
    pub fn new(group_id: &str, config: GroupConfig, topics: BTreeSet<Arc<str>>) -> Self {
        Self {
            group_id: group_id.to_owned(),
            config,
            topics,
            member_id: String::new(),
            generation: -1,
            assignor: None,
            phase: Phase::Outside,
            watched: None,
        }
    }

    /// Changes the subscription, which takes effect in the next generation.
    pub(crate) fn subscribe(&mut self, topics: BTreeSet<Arc<str>>) {
        if self.topics != topics {
            self.topics = topics;
            self.rejoin();
        }
    }

    /// The topics of its own subscription.
    pub(super) fn topics(&self) -> impl Iterator<Item = &str> {
        self.topics.iter().map(|topic| &**topic)
    }

    /// Rejoins with the same member ID.
    pub(crate) fn rejoin(&mut self) {
        self.phase = Phase::Outside;
    }

    /// Returns the request to send next.
    #[must_use]
    pub fn need(&self) -> Need {
        match self.phase {
            Phase::Outside => Need::Join,
            Phase::Joined { .. } => Need::Sync,
            Phase::Stable => Need::Nothing,
        }
    }

    /// Returns the member ID and generation for heartbeats and commits.
    #[must_use]
    pub fn identity(&self) -> Identity {
        Identity {
            member_id: self.member_id.clone(),
            generation: self.generation,
            instance_id: self.config.group_instance_id.clone(),
        }
    }

    /// Builds the JoinGroup request of a member that currently owns `owned`.
    #[must_use]
    pub fn join(&self, owned: &Partitions) -> JoinGroupRequest {
        let mut request = JoinGroupRequest::default();
        request.group_id = self.group_id.as_str().into();
        request.session_timeout_ms = self.config.session_timeout_ms;
        request.rebalance_timeout_ms = self.config.max_poll_interval_ms;
        request.member_id = self.member_id.as_str().into();
        request.group_instance_id = self.instance_id();
        request.protocol_type = PROTOCOL_TYPE.into();
        request.protocols = self
            .config
            .assignors
            .iter()
            .map(|&assignor| {
                let mut protocol = JoinGroupRequestProtocol::default();
                protocol.name = assignor.name().into();
                protocol.metadata = self.subscription(assignor, owned).encode().into();
                protocol
            })
            .collect();
        request
    }

    fn subscription(&self, assignor: Assignor, owned: &Partitions) -> Subscription {
        // Leaders from before Kafka 3.5 look for the generation there.
        let user_data = (assignor == Assignor::CooperativeSticky)
            .then(|| self.generation.to_be_bytes().to_vec());
        let (topics, owned) = (self.topics.clone(), owned.clone());
        Subscription { topics, user_data, owned, generation: self.generation }
    }

    fn instance_id(&self) -> Option<StrBytes> {
        self.config.group_instance_id.as_deref().map(StrBytes::from)
    }

    /// Handles the response to [`Member::join`].
    ///
    /// # Errors
    /// The coordinator's error, which may be retriable.
    pub fn joined(&mut self, response: JoinGroupResponse) -> Result<()> {
        let code = ErrorCode::from_i16(response.error_code);
        if code == ErrorCode::MemberIdRequired {
            // KIP-394: one joins with an id, so that those who give up leave no trace.
            self.member_id = response.member_id.into_string();
            return Ok(());
        }
        if !code.is_none() {
            return self.refused(code);
        }
        let name = response.protocol_name.map(StrBytes::into_string).unwrap_or_default();
        let assignor = self.config.assignors.iter().find(|assignor| assignor.name() == name);
        let Some(&assignor) = assignor else {
            let message = format!(
                "group {} chose the assignor `{name}`, which this consumer did not offer",
                self.group_id
            );
            return Err(ClientError::new(Kind::Protocol, message));
        };
        let leads = response.leader == response.member_id;
        let members = if leads { response.members } else { Vec::new() };
        let members = members.into_iter().map(candidate).collect::<Result<_>>()?;
        self.member_id = response.member_id.into_string();
        self.generation = response.generation_id;
        self.assignor = Some(assignor);
        self.phase = Phase::Joined { members, are_assigned: response.skip_assignment };
        self.watched = None;
        Ok(())
    }

    /// Returns the topics that any member subscribes to, if this member is the leader. Otherwise
    /// the set is empty.
    pub(crate) fn topics_to_assign(&self) -> BTreeSet<Arc<str>> {
        match &self.phase {
            Phase::Joined { members, .. } => {
                let topics = members.iter().flat_map(|member| &member.subscription.topics);
                topics.cloned().collect()
            }
            _ => self.watched.iter().flat_map(|topics| topics.keys().cloned()).collect(),
        }
    }

    /// Builds the SyncGroup request. The leader includes every member's assignment, computed from
    /// the partition counts in `topics`.
    #[must_use]
    pub fn sync(&mut self, topics: TopicSizes) -> SyncGroupRequest {
        let mut request = SyncGroupRequest::default();
        request.group_id = self.group_id.as_str().into();
        request.generation_id = self.generation;
        request.member_id = self.member_id.as_str().into();
        request.group_instance_id = self.instance_id();
        request.protocol_type = Some(PROTOCOL_TYPE.into());
        request.protocol_name = self.assignor.map(|assignor| assignor.name().into());
        if let (Phase::Joined { members, are_assigned }, Some(assignor)) =
            (&self.phase, self.assignor)
            && !members.is_empty()
        {
            if !are_assigned {
                request.assignments = assignments(assignor, members, &topics);
            }
            self.watched = Some(topics);
        }
        request
    }

    /// Handles the response to [`Member::sync`]. Returns the assignment, or `None` if the member
    /// must rejoin.
    ///
    /// # Errors
    /// As [`Member::joined`].
    pub fn synced(&mut self, response: &SyncGroupResponse) -> Result<Option<Partitions>> {
        let code = ErrorCode::from_i16(response.error_code);
        if !code.is_none() {
            return self.refused(code).map(|()| None);
        }
        let partitions = decode_assignment(&response.assignment)?;
        self.phase = Phase::Stable;
        Ok(Some(partitions))
    }

    /// Handles an error code from any request of this member. Returns `Ok` if rejoining resolves
    /// it.
    ///
    /// # Errors
    /// As [`Member::joined`].
    pub fn refused(&mut self, code: ErrorCode) -> Result<()> {
        match code {
            ErrorCode::RebalanceInProgress => {}
            ErrorCode::UnknownMemberId => {
                self.member_id.clear();
                self.generation = -1;
            }
            ErrorCode::IllegalGeneration => self.generation = -1,
            _ => {
                let error = ClientError::refused(code, None);
                if !error.is_retriable() {
                    // Whoever polls on begins anew.
                    self.phase = Phase::Outside;
                }
                return Err(error.during(&format!("group {}", self.group_id)));
            }
        }
        self.phase = Phase::Outside;
        Ok(())
    }

    /// Whether the member has lost its generation, so that others may own its partitions.
    pub(crate) fn is_lost(&self) -> bool {
        self.generation < 0
    }

    /// Takes fresh partition counts for [`Member::topics_to_assign`]. The leader triggers a
    /// rebalance if they changed.
    pub(crate) fn saw(&mut self, topics: &TopicSizes) {
        if self.phase == Phase::Stable && self.watched.as_ref().is_some_and(|it| it != topics) {
            self.rejoin();
        }
    }
}

fn assignments(
    assignor: Assignor,
    members: &[Candidate],
    topics: &TopicSizes,
) -> Vec<SyncGroupRequestAssignment> {
    let assigned = assignor.assign(members, topics);
    let of_member = |(member, partitions): (&Candidate, &Partitions)| {
        let mut assignment = SyncGroupRequestAssignment::default();
        assignment.member_id = member.member_id.as_str().into();
        assignment.assignment = encode_assignment(partitions).into();
        assignment
    };
    members.iter().zip(&assigned).map(of_member).collect()
}

fn candidate(member: JoinGroupResponseMember) -> Result<Candidate> {
    Ok(Candidate {
        subscription: Subscription::decode(&member.metadata)?,
        member_id: member.member_id.into_string(),
        instance_id: member.group_instance_id.map(StrBytes::into_string),
    })
}

#[cfg(test)]
mod tests;
