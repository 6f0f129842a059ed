//! Taking members out of a group: themselves, or others by an operator.

use std::time::Instant;

use crate::{
    error::{ClientError, Result},
    links::Links,
    wire::{
        ErrorCode,
        typed::{
            StrBytes,
            leave_group::{LeaveGroupRequest, MemberIdentity},
        },
    },
};

/// Since this version several members may be named (KIP-345).
const MEMBERS_SINCE: i16 = 3;

/// Since this version one may say why (KIP-800).
const REASON_SINCE: i16 = 5;

/// A member to remove from a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Leaving {
    /// By the id that the coordinator gave it.
    Dynamic(String),
    /// By its `group.instance.id`.
    Static(String),
}

/// One attempt to take members out of a group, at its coordinator; a result for each, in order.
///
/// # Errors
/// When the coordinator does not answer, or refuses all.
pub(crate) fn remove(
    links: &mut Links,
    node_id: i32,
    group_id: &str,
    members: &[Leaving],
    reason: Option<&str>,
    deadline: Instant,
) -> Result<Vec<Result<()>>> {
    let make = |version| leave_request(version, group_id, members, reason);
    let response = links.call_node_as(node_id, i16::MAX, make, deadline)?;
    let result = |code| {
        let code = ErrorCode::from_i16(code);
        if code.is_none() { Ok(()) } else { Err(ClientError::refused(code, None)) }
    };
    result(response.error_code)?;
    if response.members.is_empty() {
        return Ok(members.iter().map(|_| Ok(())).collect());
    }
    Ok(response.members.iter().map(|member| result(member.error_code)).collect())
}

fn leave_request(
    version: i16,
    group_id: &str,
    members: &[Leaving],
    reason: Option<&str>,
) -> LeaveGroupRequest {
    let mut request = LeaveGroupRequest::default();
    request.group_id = group_id.into();
    if version < MEMBERS_SINCE {
        if let Some(Leaving::Dynamic(member_id)) = members.first() {
            request.member_id = member_id.as_str().into();
        }
        return request;
    }
    let identity = |member: &Leaving| {
        let mut identity = MemberIdentity::default();
        match member {
            Leaving::Dynamic(member_id) => identity.member_id = member_id.as_str().into(),
            Leaving::Static(instance_id) => {
                identity.group_instance_id = Some(instance_id.as_str().into());
            }
        }
        identity.reason = reason.filter(|_| version >= REASON_SINCE).map(StrBytes::from);
        identity
    };
    request.members = members.iter().map(identity).collect();
    request
}
