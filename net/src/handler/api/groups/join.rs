//! JoinGroup (key 11): a member joins the next generation of a classic group.

use millrace_engine::group::call::{Call, GroupResponse, Join, Joined, JoinedMember, Refusal};

use super::{Broker, ask, bytes, code_for_member, opaque, text};
use crate::{
    handler::shared::{call, filled},
    limits::MEMBER_PROTOCOLS_MAX,
    wire::{
        ErrorCode,
        typed::{
            StrBytes,
            join_group::{JoinGroupRequest, JoinGroupResponse, JoinGroupResponseMember},
        },
    },
};

/// The first version with a time of its own for the rebalance.
const REBALANCE_TIMEOUT_SINCE: i16 = 1;

/// From this version on a member is given its id first and joins with it (KIP-394).
const KNOWN_ID_SINCE: i16 = 4;

/// From this version on a response may lack the name of the protocol (KIP-559).
const NULL_PROTOCOL_SINCE: i16 = 7;

/// From this version on a leader can be told to keep the assignment (KIP-814).
const SKIP_ASSIGNMENT_SINCE: i16 = 9;

/// A request on its way to the coordinator.
pub(in crate::handler) struct Joining {
    version: i16,
    /// As the request has it.
    member_id: String,
    join: Result<Join, Refusal>,
}

/// What the coordinator is asked. Nothing of the request is needed any more.
pub(in crate::handler) fn joining(call: &call::Call<'_>, request: JoinGroupRequest) -> Joining {
    let version = call.header.version;
    let member_id = request.member_id.to_string();
    if request.protocols.len() > MEMBER_PROTOCOLS_MAX {
        return Joining { version, member_id, join: Err(Refusal::InconsistentProtocol) };
    }
    let protocols = request.protocols.iter();
    let join = Join {
        group: request.group_id.to_string(),
        member_id: member_id.clone(),
        instance_id: text(request.group_instance_id.as_ref()),
        client_id: call.header.client_id.as_deref().unwrap_or_default().to_owned(),
        client_host: call.peer.host(),
        session_timeout_ms: request.session_timeout_ms,
        rebalance_timeout_ms: if version < REBALANCE_TIMEOUT_SINCE {
            request.session_timeout_ms
        } else {
            request.rebalance_timeout_ms
        },
        protocol_type: request.protocol_type.to_string(),
        protocols: protocols.map(|one| (one.name.to_string(), opaque(&one.metadata))).collect(),
        must_know_its_id: version >= KNOWN_ID_SINCE && request.group_instance_id.is_none(),
        can_skip_assignment: version >= SKIP_ASSIGNMENT_SINCE,
    };
    Joining { version, member_id, join: Ok(join) }
}

pub(in crate::handler) async fn join_group(broker: &Broker, joining: Joining) -> JoinGroupResponse {
    let Joining { version, member_id, join } = joining;
    let outcome = match join {
        Ok(join) => ask(broker, Call::Join(Box::new(join))).await,
        Err(refusal) => Err(refusal),
    };
    match outcome {
        Ok(GroupResponse::Joined(joined)) => accepted(version, *joined),
        Ok(_) => refused(version, member_id, ErrorCode::UnknownServerError),
        Err(Refusal::MemberIdRequired(member_id)) => {
            refused(version, member_id, ErrorCode::MemberIdRequired)
        }
        // Whoever had an id is no member any more.
        Err(Refusal::GroupIsFull) => {
            refused(version, String::new(), ErrorCode::GroupMaxSizeReached)
        }
        Err(refusal) => refused(version, member_id, code_for_member(&refusal)),
    }
}

fn accepted(version: i16, joined: Joined) -> JoinGroupResponse {
    filled!(JoinGroupResponse {
        generation_id: joined.generation,
        protocol_type: joined.protocol_type.map(Into::into),
        protocol_name: joined.protocol.map(Into::into).or_else(|| no_protocol(version)),
        leader: joined.leader.into(),
        skip_assignment: version >= SKIP_ASSIGNMENT_SINCE && joined.skip_assignment,
        member_id: joined.member_id.into(),
        members: joined.members.into_iter().map(member).collect(),
    })
}

fn member(member: JoinedMember) -> JoinGroupResponseMember {
    filled!(JoinGroupResponseMember {
        member_id: member.member_id.into(),
        group_instance_id: member.instance_id.map(Into::into),
        metadata: bytes(member.metadata),
    })
}

fn refused(version: i16, member_id: String, error: ErrorCode) -> JoinGroupResponse {
    filled!(JoinGroupResponse {
        error_code: error.code(),
        protocol_name: no_protocol(version),
        member_id: member_id.into(),
    })
}

/// What stands for no name of a protocol.
fn no_protocol(version: i16) -> Option<StrBytes> {
    (version < NULL_PROTOCOL_SINCE).then(|| "".into())
}
