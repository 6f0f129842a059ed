//! Completes a response with Kafka's errors, leader hints and the throttle time.

use millrace_engine::{
    io::buf::Chain,
    shard::{DeliveryError, failure::Failure},
};

use super::request::invalid;
use crate::{
    handler::shared::{
        call::Call,
        errors::code_of_failure,
        leader_hints::{endpoints_of, leader_of},
    },
    wire::{
        ApiKey, ErrorCode,
        share::{ShareAcknowledgeResponse, ShareFetchResponse, ShareResponse, Status},
    },
};

/// The Java consumer throws on any code that Fetch does not have, so a coordinator's error gets one
/// that all clients retry.
pub(super) fn fetch_status(error: DeliveryError) -> Status {
    let retry = |message| Status(ErrorCode::NotLeaderOrFollower, Some(message));
    match error {
        DeliveryError::Partition(Failure::Corrupt) => ErrorCode::CorruptMessage.into(),
        DeliveryError::Partition(failure) => code_of_failure(failure).into(),
        DeliveryError::Fenced => {
            retry("The group's offsets or the partition's leader have changed.")
        }
        DeliveryError::NoGroup => retry("The coordinator has no share group with this ID."),
        DeliveryError::Full => Status(
            ErrorCode::KafkaStorageError,
            Some(
                "The coordinator has no memory for another share-partition. Delete unused groups.",
            ),
        ),
        _ => retry("The coordinator cannot load or store the state of the share-partition now."),
    }
}

pub(super) fn acknowledge_status(error: DeliveryError) -> Status {
    match error {
        DeliveryError::NotLocked => Status(
            ErrorCode::InvalidRecordState,
            Some("The member has no lock on an acknowledged record. The lock may have expired."),
        ),
        DeliveryError::RenewDisabled => Status(
            ErrorCode::InvalidRecordState,
            Some("Renewing acquisition locks is not enabled for the group."),
        ),
        DeliveryError::Unordered => invalid("Acknowledgement batches must ascend and not overlap."),
        DeliveryError::Unavailable => Status(
            ErrorCode::RequestTimedOut,
            Some("The coordinator has not stored the acknowledgement. The records may come again."),
        ),
        other => fetch_status(other),
    }
}

pub(super) fn encode<'a>(call: &Call<'a>, mut response: ShareResponse<'a>) -> Option<Chain> {
    let (broker, header, mut bytes) = (call.broker, &call.header, 0);
    broker.recorder.error(header.key, response.status.0);
    for (id, result) in &mut response.partitions {
        let codes = [result.fetch.0, result.acknowledge.0];
        codes.iter().for_each(|code| broker.recorder.error(header.key, *code));
        if codes.contains(&ErrorCode::NotLeaderOrFollower) {
            result.current_leader = Some(leader_of(broker, call.peer, *id));
        }
        bytes += result.records.len();
    }
    let leaders = response.partitions.values().filter_map(|it| it.current_leader);
    response.endpoints = endpoints_of(broker, call.peer, leaders);
    let (version, id) = (header.version, header.correlation_id);
    if header.key == ApiKey::ShareFetch {
        response.throttle_time_ms = call.quota.delivered(broker, call.peer, bytes);
        broker.encoder.borrow_mut().response(version, id, &ShareFetchResponse(response)).ok()
    } else {
        response.throttle_time_ms = call.quota.answered(broker, call.peer);
        broker.encoder.borrow_mut().response(version, id, &ShareAcknowledgeResponse(response)).ok()
    }
}
