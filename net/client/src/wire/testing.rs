//! Test support: every decoder of untrusted bytes, in one list for the fuzz and allocation tests.
//! The broker never calls it. It is public because tests in other crates use it.
//!
//! Each entry decodes a whole frame (header and body, without the length) and encodes it again.

use millrace_base::io::buf::Chain;

use super::{
    ApiKey, Cursor, Decode, DecodeError, EncodeError, Encoder, Message, Request, RequestHeader,
    api_versions::ApiVersionsRequest,
    fetch::FetchRequest,
    produce::ProduceRequest,
    typed::{
        add_offsets_to_txn::AddOffsetsToTxnRequest,
        add_partitions_to_txn::AddPartitionsToTxnRequest, add_raft_voter::AddRaftVoterRequest,
        alter_client_quotas::AlterClientQuotasRequest, alter_configs::AlterConfigsRequest,
        alter_partition_reassignments::AlterPartitionReassignmentsRequest,
        alter_replica_log_dirs::AlterReplicaLogDirsRequest,
        alter_share_group_offsets::AlterShareGroupOffsetsRequest,
        alter_user_scram_credentials::AlterUserScramCredentialsRequest,
        consumer_group_describe::ConsumerGroupDescribeRequest,
        consumer_group_heartbeat::ConsumerGroupHeartbeatRequest, create_acls::CreateAclsRequest,
        create_delegation_token::CreateDelegationTokenRequest,
        create_partitions::CreatePartitionsRequest, create_topics::CreateTopicsRequest,
        delete_acls::DeleteAclsRequest, delete_groups::DeleteGroupsRequest,
        delete_records::DeleteRecordsRequest,
        delete_share_group_offsets::DeleteShareGroupOffsetsRequest,
        delete_topics::DeleteTopicsRequest, describe_acls::DescribeAclsRequest,
        describe_client_quotas::DescribeClientQuotasRequest,
        describe_cluster::DescribeClusterRequest, describe_configs::DescribeConfigsRequest,
        describe_delegation_token::DescribeDelegationTokenRequest,
        describe_groups::DescribeGroupsRequest, describe_log_dirs::DescribeLogDirsRequest,
        describe_producers::DescribeProducersRequest, describe_quorum::DescribeQuorumRequest,
        describe_share_group_offsets::DescribeShareGroupOffsetsRequest,
        describe_topic_partitions::DescribeTopicPartitionsRequest,
        describe_transactions::DescribeTransactionsRequest,
        describe_user_scram_credentials::DescribeUserScramCredentialsRequest,
        elect_leaders::ElectLeadersRequest, end_txn::EndTxnRequest,
        expire_delegation_token::ExpireDelegationTokenRequest,
        find_coordinator::FindCoordinatorRequest,
        get_telemetry_subscriptions::GetTelemetrySubscriptionsRequest, heartbeat::HeartbeatRequest,
        incremental_alter_configs::IncrementalAlterConfigsRequest,
        init_producer_id::InitProducerIdRequest, join_group::JoinGroupRequest,
        leave_group::LeaveGroupRequest, list_config_resources::ListConfigResourcesRequest,
        list_groups::ListGroupsRequest, list_offsets::ListOffsetsRequest,
        list_partition_reassignments::ListPartitionReassignmentsRequest,
        list_transactions::ListTransactionsRequest, metadata::MetadataRequest,
        offset_commit::OffsetCommitRequest, offset_delete::OffsetDeleteRequest,
        offset_fetch::OffsetFetchRequest, offset_for_leader_epoch::OffsetForLeaderEpochRequest,
        push_telemetry::PushTelemetryRequest, remove_raft_voter::RemoveRaftVoterRequest,
        renew_delegation_token::RenewDelegationTokenRequest,
        sasl_authenticate::SaslAuthenticateRequest, sasl_handshake::SaslHandshakeRequest,
        share_acknowledge::ShareAcknowledgeRequest, share_fetch::ShareFetchRequest,
        share_group_describe::ShareGroupDescribeRequest,
        share_group_heartbeat::ShareGroupHeartbeatRequest,
        streams_group_describe::StreamsGroupDescribeRequest,
        streams_group_heartbeat::StreamsGroupHeartbeatRequest, sync_group::SyncGroupRequest,
        txn_offset_commit::TxnOffsetCommitRequest, unregister_broker::UnregisterBrokerRequest,
        update_features::UpdateFeaturesRequest, write_txn_markers::WriteTxnMarkersRequest,
    },
};

/// What became of a frame.
#[derive(Debug)]
pub enum Outcome {
    /// It was refused.
    Refused(DecodeError),
    /// It was understood, but cannot be written again.
    Unwritable(EncodeError),
    /// It was understood; here it is again, with its length.
    Written(Chain),
}

impl From<DecodeError> for Outcome {
    fn from(error: DecodeError) -> Self {
        Self::Refused(error)
    }
}

impl From<EncodeError> for Outcome {
    fn from(error: EncodeError) -> Self {
        Self::Unwritable(error)
    }
}

/// One kind of frame, and how to read and rewrite it.
#[derive(Clone, Copy, Debug)]
pub struct Entrance {
    /// The API.
    pub key: ApiKey,
    /// Whether it takes requests, as a broker does, or responses, as a client does.
    pub is_request: bool,
    /// Reads a frame and writes it again. Requests name their version in the frame; for responses
    /// it is given.
    pub pass: fn(&mut Encoder, &Chain, i16) -> Outcome,
}

macro_rules! entrances {
    ($($request:ident,)*) => {
        /// The entrances of all APIs.
        pub const ENTRANCES: &[Entrance] = &[$(
            Entrance { key: $request::API, is_request: true, pass: |encoder, frame, _| {
                outcome(|| {
                    let mut cursor = Cursor::new(frame);
                    let header = served_header(&mut cursor, $request::API)?;
                    let body = $request::read(cursor, header.version)?;
                    Ok(encoder.request(&header, &body)?)
                })
            } },
            Entrance { key: $request::API, is_request: false, pass: |encoder, frame, version| {
                outcome(|| {
                    let (id, body) = $request::read_response(frame, version)?;
                    Ok(encoder.response(version, id, &body)?)
                })
            } },
        )*];
    };
}

entrances! {
    ProduceRequest,
    FetchRequest,
    ListOffsetsRequest,
    MetadataRequest,
    OffsetCommitRequest,
    OffsetFetchRequest,
    FindCoordinatorRequest,
    JoinGroupRequest,
    HeartbeatRequest,
    LeaveGroupRequest,
    SyncGroupRequest,
    DescribeGroupsRequest,
    ListGroupsRequest,
    SaslHandshakeRequest,
    ApiVersionsRequest,
    CreateTopicsRequest,
    DeleteTopicsRequest,
    DeleteRecordsRequest,
    InitProducerIdRequest,
    OffsetForLeaderEpochRequest,
    AddPartitionsToTxnRequest,
    AddOffsetsToTxnRequest,
    EndTxnRequest,
    WriteTxnMarkersRequest,
    TxnOffsetCommitRequest,
    DescribeAclsRequest,
    CreateAclsRequest,
    DeleteAclsRequest,
    DescribeConfigsRequest,
    AlterConfigsRequest,
    AlterReplicaLogDirsRequest,
    DescribeLogDirsRequest,
    SaslAuthenticateRequest,
    CreatePartitionsRequest,
    CreateDelegationTokenRequest,
    RenewDelegationTokenRequest,
    ExpireDelegationTokenRequest,
    DescribeDelegationTokenRequest,
    DeleteGroupsRequest,
    ElectLeadersRequest,
    IncrementalAlterConfigsRequest,
    AlterPartitionReassignmentsRequest,
    ListPartitionReassignmentsRequest,
    OffsetDeleteRequest,
    DescribeClientQuotasRequest,
    AlterClientQuotasRequest,
    DescribeUserScramCredentialsRequest,
    AlterUserScramCredentialsRequest,
    DescribeQuorumRequest,
    UpdateFeaturesRequest,
    DescribeClusterRequest,
    DescribeProducersRequest,
    UnregisterBrokerRequest,
    DescribeTransactionsRequest,
    ListTransactionsRequest,
    ConsumerGroupHeartbeatRequest,
    ConsumerGroupDescribeRequest,
    ListConfigResourcesRequest,
    DescribeTopicPartitionsRequest,
    AddRaftVoterRequest,
    RemoveRaftVoterRequest,
    GetTelemetrySubscriptionsRequest,
    PushTelemetryRequest,
    ShareGroupHeartbeatRequest,
    ShareGroupDescribeRequest,
    ShareFetchRequest,
    ShareAcknowledgeRequest,
    StreamsGroupHeartbeatRequest,
    StreamsGroupDescribeRequest,
    DescribeShareGroupOffsetsRequest,
    AlterShareGroupOffsetsRequest,
    DeleteShareGroupOffsetsRequest,
}

fn outcome(pass: impl FnOnce() -> Result<Chain, Outcome>) -> Outcome {
    match pass() {
        Ok(chain) => Outcome::Written(chain),
        Err(outcome) => outcome,
    }
}

/// The header of a request to `key` that is served.
fn served_header<'a>(
    cursor: &mut Cursor<'a>,
    key: ApiKey,
) -> Result<RequestHeader<'a>, DecodeError> {
    let header = RequestHeader::read(cursor)?;
    if header.key != key || !key.serves(header.version) {
        return Err(DecodeError::UnsupportedVersion(header.key, header.version));
    }
    Ok(header)
}
