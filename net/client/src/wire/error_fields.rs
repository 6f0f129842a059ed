//! Where each typed response has its error codes, so that they can be counted.

use super::{ErrorCode, typed};

/// A response with error codes.
pub trait ErrorCodes {
    /// Visits each error code other than NONE: its own, and those of its topics, partitions or
    /// other entries.
    fn each_error_code(&self, visit: &mut dyn FnMut(ErrorCode));
}

/// Follows a path of lists to its last field.
macro_rules! visit_path {
    ($visit:ident, $value:expr, $code:ident) => {
        if $value.$code != 0 {
            $visit(ErrorCode::from_i16($value.$code));
        }
    };
    ($visit:ident, $value:expr, $list:ident $($rest:ident)+) => {
        for entry in &$value.$list {
            visit_path!($visit, entry, $($rest)+);
        }
    };
}

macro_rules! error_fields {
    ($($module:ident::$response:ident: $($($field:ident).+),+;)*) => {
        $(impl ErrorCodes for typed::$module::$response {
            fn each_error_code(&self, visit: &mut dyn FnMut(ErrorCode)) {
                $(visit_path!(visit, self, $($field)+);)+
            }
        })*
    };
}

error_fields! {
    list_offsets::ListOffsetsResponse: topics.partitions.error_code;
    metadata::MetadataResponse: error_code, topics.error_code, topics.partitions.error_code;
    offset_commit::OffsetCommitResponse: topics.partitions.error_code;
    offset_fetch::OffsetFetchResponse: error_code, topics.partitions.error_code,
        groups.error_code, groups.topics.partitions.error_code;
    find_coordinator::FindCoordinatorResponse: error_code, coordinators.error_code;
    join_group::JoinGroupResponse: error_code;
    heartbeat::HeartbeatResponse: error_code;
    leave_group::LeaveGroupResponse: error_code, members.error_code;
    sync_group::SyncGroupResponse: error_code;
    describe_groups::DescribeGroupsResponse: groups.error_code;
    list_groups::ListGroupsResponse: error_code;
    sasl_handshake::SaslHandshakeResponse: error_code;
    create_topics::CreateTopicsResponse: topics.error_code;
    delete_topics::DeleteTopicsResponse: responses.error_code;
    delete_records::DeleteRecordsResponse: topics.partitions.error_code;
    init_producer_id::InitProducerIdResponse: error_code;
    offset_for_leader_epoch::OffsetForLeaderEpochResponse: topics.partitions.error_code;
    add_partitions_to_txn::AddPartitionsToTxnResponse:
        results_by_topic_v3_and_below.results_by_partition.partition_error_code;
    add_offsets_to_txn::AddOffsetsToTxnResponse: error_code;
    end_txn::EndTxnResponse: error_code;
    write_txn_markers::WriteTxnMarkersResponse: markers.topics.partitions.error_code;
    txn_offset_commit::TxnOffsetCommitResponse: topics.partitions.error_code;
    add_raft_voter::AddRaftVoterResponse: error_code;
    remove_raft_voter::RemoveRaftVoterResponse: error_code;
    describe_acls::DescribeAclsResponse: error_code;
    create_acls::CreateAclsResponse: results.error_code;
    delete_acls::DeleteAclsResponse: filter_results.error_code,
        filter_results.matching_acls.error_code;
    describe_configs::DescribeConfigsResponse: results.error_code;
    alter_configs::AlterConfigsResponse: responses.error_code;
    alter_replica_log_dirs::AlterReplicaLogDirsResponse: results.partitions.error_code;
    describe_log_dirs::DescribeLogDirsResponse: error_code, results.error_code;
    sasl_authenticate::SaslAuthenticateResponse: error_code;
    create_partitions::CreatePartitionsResponse: results.error_code;
    create_delegation_token::CreateDelegationTokenResponse: error_code;
    renew_delegation_token::RenewDelegationTokenResponse: error_code;
    expire_delegation_token::ExpireDelegationTokenResponse: error_code;
    describe_delegation_token::DescribeDelegationTokenResponse: error_code;
    delete_groups::DeleteGroupsResponse: results.error_code;
    elect_leaders::ElectLeadersResponse: error_code,
        replica_election_results.partition_result.error_code;
    incremental_alter_configs::IncrementalAlterConfigsResponse: responses.error_code;
    alter_partition_reassignments::AlterPartitionReassignmentsResponse: error_code,
        responses.partitions.error_code;
    list_partition_reassignments::ListPartitionReassignmentsResponse: error_code;
    offset_delete::OffsetDeleteResponse: error_code, topics.partitions.error_code;
    describe_client_quotas::DescribeClientQuotasResponse: error_code;
    alter_client_quotas::AlterClientQuotasResponse: entries.error_code;
    describe_user_scram_credentials::DescribeUserScramCredentialsResponse: error_code,
        results.error_code;
    alter_user_scram_credentials::AlterUserScramCredentialsResponse: results.error_code;
    describe_quorum::DescribeQuorumResponse: error_code, topics.partitions.error_code;
    update_features::UpdateFeaturesResponse: error_code, results.error_code;
    describe_cluster::DescribeClusterResponse: error_code;
    describe_producers::DescribeProducersResponse: topics.partitions.error_code;
    unregister_broker::UnregisterBrokerResponse: error_code;
    describe_transactions::DescribeTransactionsResponse: transaction_states.error_code;
    list_transactions::ListTransactionsResponse: error_code;
    consumer_group_heartbeat::ConsumerGroupHeartbeatResponse: error_code;
    consumer_group_describe::ConsumerGroupDescribeResponse: groups.error_code;
    list_config_resources::ListConfigResourcesResponse: error_code;
    describe_topic_partitions::DescribeTopicPartitionsResponse: topics.error_code,
        topics.partitions.error_code;
    get_telemetry_subscriptions::GetTelemetrySubscriptionsResponse: error_code;
    push_telemetry::PushTelemetryResponse: error_code;
    share_group_heartbeat::ShareGroupHeartbeatResponse: error_code;
    share_group_describe::ShareGroupDescribeResponse: groups.error_code;
    share_fetch::ShareFetchResponse: error_code, responses.partitions.error_code,
        responses.partitions.acknowledge_error_code;
    share_acknowledge::ShareAcknowledgeResponse: error_code, responses.partitions.error_code;
    streams_group_heartbeat::StreamsGroupHeartbeatResponse: error_code;
    streams_group_describe::StreamsGroupDescribeResponse: groups.error_code;
    describe_share_group_offsets::DescribeShareGroupOffsetsResponse: groups.error_code,
        groups.topics.partitions.error_code;
    alter_share_group_offsets::AlterShareGroupOffsetsResponse: error_code,
        responses.partitions.error_code;
    delete_share_group_offsets::DeleteShareGroupOffsetsResponse: error_code, responses.error_code;
}
