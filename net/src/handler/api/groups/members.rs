//! Heartbeat (key 12) and LeaveGroup (key 13), for members of classic groups.

use millrace_engine::group::call::{Call, GroupResponse, Leave, Leaver, Refusal};

use super::{Context, ask_in_order, caller, code_for_member, code_of, text};
use crate::{
    handler::shared::filled,
    wire::{
        ErrorCode,
        typed::{
            heartbeat::{HeartbeatRequest, HeartbeatResponse},
            leave_group::{LeaveGroupRequest, LeaveGroupResponse, MemberResponse},
        },
    },
};

/// From this version on several members may leave in one request (KIP-345).
const MANY_LEAVE_SINCE: i16 = 3;

pub(in crate::handler) async fn heartbeat(
    Context { broker, peer, .. }: Context<'_>,
    request: HeartbeatRequest,
) -> HeartbeatResponse {
    let instance_id = request.group_instance_id.as_ref();
    let caller = caller(&request.group_id, request.generation_id, &request.member_id, instance_id);
    let error = match ask_in_order(broker, peer, Call::Heartbeat(caller)).await {
        // As in Kafka: where the group is still being read, its members are believed.
        Ok(GroupResponse::Alive) | Err(Refusal::Unavailable) => ErrorCode::None,
        Ok(_) => ErrorCode::UnknownServerError,
        Err(refusal) => code_for_member(&refusal),
    };
    filled!(HeartbeatResponse { error_code: error.code() })
}

pub(in crate::handler) async fn leave_group(
    Context { broker, peer, version, .. }: Context<'_>,
    request: LeaveGroupRequest,
) -> LeaveGroupResponse {
    let members: Vec<Leaver> = if version < MANY_LEAVE_SINCE {
        vec![Leaver { member_id: request.member_id.to_string(), instance_id: None }]
    } else {
        let members = request.members.iter();
        members
            .map(|member| Leaver {
                member_id: member.member_id.to_string(),
                instance_id: text(member.group_instance_id.as_ref()),
            })
            .collect()
    };
    let leave = Leave { group: request.group_id.to_string(), members: members.clone() };
    match ask_in_order(broker, peer, Call::Leave(leave)).await {
        Ok(GroupResponse::Left(each)) => left(version, members, each.iter().map(code_of)),
        Ok(_) => filled!(LeaveGroupResponse { error_code: ErrorCode::UnknownServerError.code() }),
        // As Kafka has it, that is said of each of them.
        Err(Refusal::NoSuchGroup | Refusal::UnknownMember) => {
            left(version, members, std::iter::repeat(ErrorCode::UnknownMemberId))
        }
        Err(refusal) => {
            filled!(LeaveGroupResponse { error_code: code_for_member(&refusal).code() })
        }
    }
}

/// The answer of what has become of each of `members`; where there can be only one, it is that of
/// the whole request.
fn left(
    version: i16,
    members: Vec<Leaver>,
    mut codes: impl Iterator<Item = ErrorCode>,
) -> LeaveGroupResponse {
    if version < MANY_LEAVE_SINCE {
        let error = codes.next().unwrap_or(ErrorCode::UnknownServerError);
        return filled!(LeaveGroupResponse { error_code: error.code() });
    }
    let members = members.into_iter().zip(codes).map(|(member, error)| {
        filled!(MemberResponse {
            member_id: member.member_id.into(),
            group_instance_id: member.instance_id.map(Into::into),
            error_code: error.code(),
        })
    });
    filled!(LeaveGroupResponse { members: members.collect() })
}
