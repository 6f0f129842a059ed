//! SyncGroup (key 14): the leader sends the assignment, and each member receives its part.

use millrace_engine::group::call::{Call, GroupResponse, Refusal, Sync};

use super::{Broker, ask, bytes, caller, code_for_member, opaque, text};
use crate::{
    handler::shared::{call, filled},
    wire::{
        ErrorCode,
        typed::sync_group::{SyncGroupRequest, SyncGroupResponse},
    },
};

/// From this version on a member says which protocol it believes in (KIP-559).
const PROTOCOL_SINCE: i16 = 5;

/// What the coordinator is asked. Nothing of the request is needed any more.
pub(in crate::handler) fn syncing(
    call: &call::Call<'_>,
    request: SyncGroupRequest,
) -> Result<Sync, Refusal> {
    let names_protocol = request.protocol_type.is_some() && request.protocol_name.is_some();
    if call.header.version >= PROTOCOL_SINCE && !names_protocol {
        return Err(Refusal::InconsistentProtocol);
    }
    let assignments = request.assignments.iter();
    Ok(Sync {
        caller: caller(
            &request.group_id,
            request.generation_id,
            &request.member_id,
            request.group_instance_id.as_ref(),
        ),
        protocol_type: text(request.protocol_type.as_ref()),
        protocol: text(request.protocol_name.as_ref()),
        assignments: assignments
            .map(|one| (one.member_id.to_string(), opaque(&one.assignment)))
            .collect(),
    })
}

pub(in crate::handler) async fn sync_group(
    broker: &Broker,
    syncing: Result<Sync, Refusal>,
) -> SyncGroupResponse {
    let outcome = match syncing {
        Ok(sync) => ask(broker, Call::Sync(Box::new(sync))).await,
        Err(refusal) => Err(refusal),
    };
    match outcome {
        Ok(GroupResponse::Synced(synced)) => filled!(SyncGroupResponse {
            protocol_type: synced.protocol_type.map(Into::into),
            protocol_name: synced.protocol.map(Into::into),
            assignment: bytes(synced.assignment),
        }),
        Ok(_) => refused(ErrorCode::UnknownServerError),
        // Older clients do not expect the code that this has elsewhere, and join again at this one.
        Err(Refusal::Unavailable) => refused(ErrorCode::RebalanceInProgress),
        Err(refusal) => refused(code_for_member(&refusal)),
    }
}

fn refused(error: ErrorCode) -> SyncGroupResponse {
    filled!(SyncGroupResponse { error_code: error.code() })
}
