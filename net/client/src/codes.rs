//! Explains Kafka error codes and classifies them as retriable or not.

use super::error::{ClientError, Kind};
use crate::wire::ErrorCode;

/// What to do about a code, where its name alone does not say it.
fn advice(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::OffsetOutOfRange => "the offset is outside the log's range",
        ErrorCode::CorruptMessage => "the record batch is corrupt",
        ErrorCode::UnknownTopicOrPartition => "the topic or partition does not exist",
        ErrorCode::LeaderNotAvailable => "the partition currently has no leader",
        ErrorCode::NotLeaderOrFollower => "this broker is not the partition's leader",
        ErrorCode::RequestTimedOut => "the request timed out on the broker",
        ErrorCode::ReplicaNotAvailable => "the replica is not available",
        ErrorCode::MessageTooLarge => {
            "the batch is too large; raise the topic's max.message.bytes or send smaller batches"
        }
        ErrorCode::NetworkException => "the broker lost its connection to another broker",
        ErrorCode::CoordinatorLoadInProgress => "the coordinator is still loading",
        ErrorCode::CoordinatorNotAvailable => "the coordinator is not available",
        ErrorCode::NotCoordinator => "this broker is not the coordinator",
        ErrorCode::InvalidTopicException => {
            "a topic name must be 1 to 249 letters, digits, '.', '_' or '-'"
        }
        ErrorCode::RecordListTooLarge => "the batch is larger than the topic's segment.bytes",
        ErrorCode::NotEnoughReplicas => "there are fewer in-sync replicas than min.insync.replicas",
        ErrorCode::NotEnoughReplicasAfterAppend => {
            "the batch was appended, but to fewer in-sync replicas than min.insync.replicas"
        }
        ErrorCode::InvalidRequiredAcks => "acks must be 0, 1 or all",
        ErrorCode::TopicAuthorizationFailed => "not authorized to access this topic",
        ErrorCode::ClusterAuthorizationFailed => "not authorized for this cluster operation",
        ErrorCode::SaslAuthenticationFailed => "authentication failed; check the credentials",
        ErrorCode::SecurityDisabled => "the broker has no authorizer; set authorizer.class.name",
        ErrorCode::InvalidTimestamp => "the timestamp is outside the range that the topic allows",
        ErrorCode::UnsupportedVersion => "the broker does not support this API version",
        ErrorCode::TopicAlreadyExists => "the topic already exists",
        ErrorCode::InvalidPartitions => "the partition count is too low",
        ErrorCode::InvalidReplicationFactor => {
            "the replication factor must be between 1 and the number of brokers"
        }
        ErrorCode::InvalidReplicaAssignment => "the replica assignment is invalid",
        ErrorCode::InvalidConfig => "a setting is unknown or has an invalid value",
        ErrorCode::NotController => "this broker is not the controller",
        ErrorCode::InvalidRequest => "the broker rejected the request as invalid",
        ErrorCode::UnsupportedForMessageFormat => "the log's message format is too old",
        ErrorCode::PolicyViolation => "the request violates a cluster policy",
        ErrorCode::OutOfOrderSequenceNumber => "earlier batches are missing on the broker",
        ErrorCode::DuplicateSequenceNumber => "the batch is a duplicate and is already in the log",
        ErrorCode::InvalidProducerEpoch => "the producer was fenced by a newer epoch",
        ErrorCode::KafkaStorageError => "the broker has a disk error; see the broker's log",
        ErrorCode::UnknownProducerId => "the broker has no state for this producer ID",
        ErrorCode::FencedLeaderEpoch => "the leader epoch is outdated because the leader changed",
        ErrorCode::UnknownLeaderEpoch => "the broker does not know the new leader epoch yet",
        ErrorCode::UnsupportedCompressionType => "unsupported codec; change compression.type",
        ErrorCode::OffsetNotAvailable => "the new leader's high watermark has not caught up yet",
        ErrorCode::InvalidRecord => "the broker rejected a record in the batch",
        ErrorCode::ThrottlingQuotaExceeded => "a quota was exceeded; retry later",
        ErrorCode::UnknownTopicId => "the topic ID is unknown; the topic was deleted or recreated",
        ErrorCode::InconsistentTopicId => "the topic ID has changed; the topic was recreated",
        _ => advice_on_groups(code),
    }
}

/// The same for what coordinators of groups answer.
fn advice_on_groups(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::OffsetMetadataTooLarge => "the offset's metadata string is too long",
        ErrorCode::IllegalGeneration => {
            "the group has rebalanced, and this member's generation is outdated"
        }
        ErrorCode::InconsistentGroupProtocol => {
            "the members have no assignor in common, or the ID belongs to a share or streams \
             group; check partition.assignment.strategy and the type of the group"
        }
        ErrorCode::InvalidGroupId => "group.id must not be empty",
        ErrorCode::UnknownMemberId => "the member is not in the group",
        ErrorCode::InvalidSessionTimeout => {
            "session.timeout.ms must be between the broker's group.min.session.timeout.ms and \
             group.max.session.timeout.ms"
        }
        ErrorCode::RebalanceInProgress => "the group is rebalancing",
        ErrorCode::GroupAuthorizationFailed => "not authorized to access this group",
        ErrorCode::NonEmptyGroup => "the group has active members; stop them first",
        ErrorCode::GroupIdNotFound => "the group does not exist",
        ErrorCode::GroupMaxSizeReached => "the group has reached its maximum size",
        ErrorCode::FencedInstanceId => {
            "this member was fenced by another with the same group.instance.id"
        }
        ErrorCode::GroupSubscribedToTopic => "the group is still subscribed to this topic",
        ErrorCode::UnstableOffsetCommit => {
            "an open transaction has a pending commit for this offset"
        }
        ErrorCode::InvalidRecordState => {
            "the record is no longer locked for this consumer; acknowledge or renew it sooner"
        }
        ErrorCode::ShareSessionNotFound | ErrorCode::InvalidShareSessionEpoch => {
            "the share session has ended"
        }
        ErrorCode::ShareSessionLimitReached => {
            "the broker has reached group.share.max.share.sessions"
        }
        _ => advice_on_transactions(code),
    }
}

/// The same for transactions.
fn advice_on_transactions(code: ErrorCode) -> &'static str {
    match code {
        ErrorCode::InvalidTxnState => "the transaction is not open; it may have timed out",
        ErrorCode::InvalidProducerIdMapping => {
            "the transactional ID has expired or belongs to another producer ID"
        }
        ErrorCode::InvalidTransactionTimeout => {
            "transaction.timeout.ms must be between 1 and the broker's transaction.max.timeout.ms"
        }
        ErrorCode::ConcurrentTransactions => {
            "the previous transaction is still ending, or too many transactions are open"
        }
        ErrorCode::TransactionCoordinatorFenced => "the coordinator epoch is outdated",
        ErrorCode::TransactionalIdAuthorizationFailed => {
            "not authorized to use this transactional ID"
        }
        ErrorCode::ProducerFenced => {
            "the producer was fenced by another with the same transactional.id, or its \
             transaction timed out"
        }
        ErrorCode::TransactionalIdNotFound => "the transactional ID does not exist",
        ErrorCode::TransactionAbortable => "the transaction has failed; abort it",
        _ => "the broker rejected the request; see the broker's log",
    }
}

/// `Ok` for code 0, else the broker's refusal.
pub(super) fn checked(code: i16, message: Option<&str>) -> Result<(), ClientError> {
    let code = ErrorCode::from_i16(code);
    if code.is_none() { Ok(()) } else { Err(ClientError::refused(code, message)) }
}

impl ClientError {
    /// Creates the error for a response with `code`. `message` is the broker's error message, if
    /// any.
    #[must_use]
    pub fn refused(code: ErrorCode, message: Option<&str>) -> Self {
        let text = message.filter(|message| !message.is_empty()).unwrap_or(advice(code));
        let line = text.lines().next().unwrap_or_default();
        Self::coded(Kind::Refused, code, format!("{line} ({}, {})", code.name(), code.code()))
    }

    /// Whether the broker says that the topic exists already.
    #[must_use]
    pub fn is_topic_exists(&self) -> bool {
        self.code() == ErrorCode::TopicAlreadyExists
    }

    /// Whether the broker says that there is no such topic or partition.
    #[must_use]
    pub fn is_unknown_topic(&self) -> bool {
        self.code() == ErrorCode::UnknownTopicOrPartition
    }

    /// Whether the broker says that no leader election was needed.
    #[must_use]
    pub fn is_election_not_needed(&self) -> bool {
        self.code() == ErrorCode::ElectionNotNeeded
    }

    /// Whether the broker says that there is no such group.
    #[must_use]
    pub fn is_unknown_group(&self) -> bool {
        self.code() == ErrorCode::GroupIdNotFound
    }

    /// Whether the broker says that there is no such transactional ID.
    #[must_use]
    pub fn is_unknown_transactional_id(&self) -> bool {
        self.code() == ErrorCode::TransactionalIdNotFound
    }

    /// Whether the broker says that the producer's epoch is outdated.
    #[must_use]
    pub fn is_fenced(&self) -> bool {
        matches!(self.code(), ErrorCode::ProducerFenced | ErrorCode::InvalidProducerEpoch)
    }

    /// Whether the TLS handshake or the SASL exchange failed. Both have the code
    /// `SASL_AUTHENTICATION_FAILED`, because Kafka has none for TLS.
    #[must_use]
    pub fn is_authentication_failure(&self) -> bool {
        self.code() == ErrorCode::SaslAuthenticationFailed
    }

    /// Whether the broker says that the principal lacks a permission.
    #[must_use]
    pub fn is_authorization_failure(&self) -> bool {
        matches!(
            self.code(),
            ErrorCode::TopicAuthorizationFailed
                | ErrorCode::GroupAuthorizationFailed
                | ErrorCode::ClusterAuthorizationFailed
                | ErrorCode::TransactionalIdAuthorizationFailed
        )
    }

    /// Whether a policy of the cluster forbids the topic or the setting.
    #[must_use]
    pub fn is_policy_violation(&self) -> bool {
        self.code() == ErrorCode::PolicyViolation
    }

    /// Whether a change that has failed with this error may have been applied.
    #[must_use]
    pub fn is_in_doubt(&self) -> bool {
        matches!(self.kind(), Kind::TimedOut | Kind::Unreachable)
            || matches!(
                self.code(),
                ErrorCode::RequestTimedOut
                    | ErrorCode::NetworkException
                    | ErrorCode::NotController
                    | ErrorCode::CoordinatorNotAvailable
            )
    }

    /// Whether a retry may succeed. This is true for retriable error codes, timeouts and connection
    /// failures.
    #[must_use]
    pub fn is_retriable(&self) -> bool {
        match self.kind() {
            Kind::Refused => self.code().is_retriable(),
            Kind::Unreachable | Kind::TimedOut => true,
            Kind::Invalid | Kind::Protocol | Kind::Closed => false,
        }
    }
}
