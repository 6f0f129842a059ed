//! Maps the errors of the engine to Kafka error codes.

use std::cmp::Ordering;

use millrace_engine::{
    batch::Rejection, group::call::Refusal as GroupRefusal, meta::Refusal, shard::failure::Failure,
    types::LeaderEpoch,
};

use crate::wire::ErrorCode;

/// The error code of a shard's refusal. CORRUPT_MESSAGE says that the request's own bytes are at
/// fault, so a log that is damaged answers as a failed disk does: clients retry that with fresh
/// metadata, and nobody blames the batch. Only Fetch reports corrupt stored bytes as such.
/// What was busy is retried as well, and ListOffsets has a code of its own for it
/// (see its handler).
pub(crate) fn code_of_failure(failure: Failure) -> ErrorCode {
    match failure {
        Failure::NotOwner => ErrorCode::NotLeaderOrFollower,
        Failure::OffsetOutOfRange => ErrorCode::OffsetOutOfRange,
        Failure::FencedLeaderEpoch => ErrorCode::FencedLeaderEpoch,
        Failure::UnknownLeaderEpoch => ErrorCode::UnknownLeaderEpoch,
        Failure::OutOfOrderSequence => ErrorCode::OutOfOrderSequenceNumber,
        Failure::InvalidProducerEpoch => ErrorCode::InvalidProducerEpoch,
        Failure::Transactional | Failure::NotInTransaction => ErrorCode::InvalidTxnState,
        Failure::UnknownProducer => ErrorCode::InvalidProducerIdMapping,
        Failure::CoordinatorFenced => ErrorCode::TransactionCoordinatorFenced,
        Failure::TransactionLimit => ErrorCode::PolicyViolation,
        Failure::Full | Failure::Storage | Failure::Corrupt | Failure::Busy => {
            ErrorCode::KafkaStorageError
        }
        // Clients retry this code and report the batch as possibly persisted. librdkafka reports
        // KAFKA_STORAGE_ERROR as not persisted.
        Failure::PossiblyStored | Failure::NotEnoughReplicasAfterAppend => {
            ErrorCode::NotEnoughReplicasAfterAppend
        }
        Failure::NotEnoughReplicas => ErrorCode::NotEnoughReplicas,
        Failure::Invalid => ErrorCode::InvalidRequest,
    }
}

/// The error code of a batch that did not pass the checks.
pub(crate) fn code_of_rejection(rejection: &Rejection) -> ErrorCode {
    match rejection {
        Rejection::Corrupt => ErrorCode::CorruptMessage,
        Rejection::InvalidRecord { .. } => ErrorCode::InvalidRecord,
        Rejection::TooLarge => ErrorCode::MessageTooLarge,
        Rejection::LargerThanSegment => ErrorCode::RecordListTooLarge,
        Rejection::UnsupportedCodec => ErrorCode::UnsupportedCompressionType,
        Rejection::InvalidTimestamp { .. } => ErrorCode::InvalidTimestamp,
    }
}

/// The error code of a refused metadata change.
pub(crate) fn code_of_refusal(refusal: &Refusal) -> ErrorCode {
    match refusal {
        Refusal::InvalidTopic(_) => ErrorCode::InvalidTopicException,
        Refusal::TopicExists(_) => ErrorCode::TopicAlreadyExists,
        Refusal::UnknownTopic(_) => ErrorCode::UnknownTopicOrPartition,
        Refusal::UnknownTopicId(_) => ErrorCode::UnknownTopicId,
        Refusal::InvalidPartitions(_) => ErrorCode::InvalidPartitions,
        Refusal::InvalidReplicationFactor(_) => ErrorCode::InvalidReplicationFactor,
        Refusal::InvalidReplicaAssignment(_) => ErrorCode::InvalidReplicaAssignment,
        Refusal::InvalidConfig(_) => ErrorCode::InvalidConfig,
        Refusal::InvalidRequest(_) => ErrorCode::InvalidRequest,
        Refusal::InvalidUpdateVersion(_) => ErrorCode::InvalidUpdateVersion,
        Refusal::Unsupported(_) => ErrorCode::UnsupportedVersion,
        Refusal::TooMany(_) => ErrorCode::PolicyViolation,
        Refusal::TopicDeletionDisabled(_) => ErrorCode::TopicDeletionDisabled,
        // The next try may find the writer free, or another broker.
        Refusal::Busy(_) | Refusal::Stopping(_) => ErrorCode::RequestTimedOut,
        Refusal::Failed(_) => ErrorCode::KafkaStorageError,
    }
}

/// The error code of what the coordinator of a group refused. Some requests have codes of their own
/// for the same, see the group handlers.
pub(crate) fn code_of_group_refusal(refusal: &GroupRefusal) -> ErrorCode {
    match refusal {
        GroupRefusal::InvalidGroupId => ErrorCode::InvalidGroupId,
        GroupRefusal::NoSuchGroup => ErrorCode::GroupIdNotFound,
        GroupRefusal::UnknownMember => ErrorCode::UnknownMemberId,
        GroupRefusal::FencedInstance => ErrorCode::FencedInstanceId,
        GroupRefusal::IllegalGeneration => ErrorCode::IllegalGeneration,
        GroupRefusal::RebalanceInProgress => ErrorCode::RebalanceInProgress,
        GroupRefusal::FencedEpoch => ErrorCode::FencedMemberEpoch,
        GroupRefusal::StaleEpoch => ErrorCode::StaleMemberEpoch,
        GroupRefusal::UnreleasedInstance => ErrorCode::UnreleasedInstanceId,
        GroupRefusal::UnsupportedAssignor => ErrorCode::UnsupportedAssignor,
        GroupRefusal::InvalidExpression(_) => ErrorCode::InvalidRegularExpression,
        GroupRefusal::UnsupportedVersion => ErrorCode::UnsupportedVersion,
        GroupRefusal::InconsistentProtocol => ErrorCode::InconsistentGroupProtocol,
        GroupRefusal::InvalidSessionTimeout => ErrorCode::InvalidSessionTimeout,
        GroupRefusal::GroupIsFull | GroupRefusal::GroupTooLarge => ErrorCode::GroupMaxSizeReached,
        GroupRefusal::MemberIdRequired(_) => ErrorCode::MemberIdRequired,
        GroupRefusal::NotEmpty => ErrorCode::NonEmptyGroup,
        GroupRefusal::SubscribedToTopic => ErrorCode::GroupSubscribedToTopic,
        GroupRefusal::CommitTooLarge => ErrorCode::InvalidCommitOffsetSize,
        GroupRefusal::MetadataTooLarge => ErrorCode::OffsetMetadataTooLarge,
        // As Kafka has it of a log that failed to load: members look for another coordinator.
        GroupRefusal::NotCoordinator | GroupRefusal::Unreadable => ErrorCode::NotCoordinator,
        // Clients come again, after a pause.
        GroupRefusal::NoMemory => ErrorCode::CoordinatorNotAvailable,
        // Clients ask the same coordinator again, after a pause.
        GroupRefusal::Unavailable => ErrorCode::CoordinatorLoadInProgress,
    }
}

/// What is wrong with the leader epoch that a client takes for the current one (KIP-320); -1 claims
/// none.
pub(in crate::handler) fn epoch_error(asked: i32, ours: LeaderEpoch) -> Option<ErrorCode> {
    match asked.cmp(&ours.0) {
        _ if asked == -1 => None,
        Ordering::Less => Some(ErrorCode::FencedLeaderEpoch),
        Ordering::Equal => None,
        Ordering::Greater => Some(ErrorCode::UnknownLeaderEpoch),
    }
}
