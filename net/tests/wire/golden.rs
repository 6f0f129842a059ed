//! The golden frames of the wire module, as the corpus of tests from outside.

use millrace_net::wire::ApiKey;

/// One frame, without its length.
pub(crate) struct Frame {
    /// The version.
    pub version: i16,
    /// Header and body.
    pub bytes: Vec<u8>,
}

macro_rules! fixtures {
    ($($key:ident: $file:literal,)*) => {
        &[$((
            ApiKey::$key,
            include_str!(concat!("../../client/src/wire/fixtures/", $file, ".txt")),
        ),)*]
    };
}

const FIXTURES: &[(ApiKey, &str)] = fixtures! {
    Produce: "produce",
    Fetch: "fetch",
    ListOffsets: "list_offsets",
    Metadata: "metadata",
    OffsetCommit: "offset_commit",
    OffsetFetch: "offset_fetch",
    FindCoordinator: "find_coordinator",
    JoinGroup: "join_group",
    Heartbeat: "heartbeat",
    LeaveGroup: "leave_group",
    SyncGroup: "sync_group",
    DescribeGroups: "describe_groups",
    ListGroups: "list_groups",
    SaslHandshake: "sasl_handshake",
    ApiVersions: "api_versions",
    CreateTopics: "create_topics",
    DeleteTopics: "delete_topics",
    DeleteRecords: "delete_records",
    InitProducerId: "init_producer_id",
    OffsetForLeaderEpoch: "offset_for_leader_epoch",
    AddPartitionsToTxn: "add_partitions_to_txn",
    AddOffsetsToTxn: "add_offsets_to_txn",
    EndTxn: "end_txn",
    WriteTxnMarkers: "write_txn_markers",
    TxnOffsetCommit: "txn_offset_commit",
    DescribeAcls: "describe_acls",
    CreateAcls: "create_acls",
    DeleteAcls: "delete_acls",
    DescribeConfigs: "describe_configs",
    AlterConfigs: "alter_configs",
    AlterReplicaLogDirs: "alter_replica_log_dirs",
    DescribeLogDirs: "describe_log_dirs",
    SaslAuthenticate: "sasl_authenticate",
    CreatePartitions: "create_partitions",
    CreateDelegationToken: "create_delegation_token",
    RenewDelegationToken: "renew_delegation_token",
    ExpireDelegationToken: "expire_delegation_token",
    DescribeDelegationToken: "describe_delegation_token",
    DeleteGroups: "delete_groups",
    ElectLeaders: "elect_leaders",
    IncrementalAlterConfigs: "incremental_alter_configs",
    AlterPartitionReassignments: "alter_partition_reassignments",
    ListPartitionReassignments: "list_partition_reassignments",
    OffsetDelete: "offset_delete",
    DescribeClientQuotas: "describe_client_quotas",
    AlterClientQuotas: "alter_client_quotas",
    DescribeUserScramCredentials: "describe_user_scram_credentials",
    AlterUserScramCredentials: "alter_user_scram_credentials",
    DescribeQuorum: "describe_quorum",
    UpdateFeatures: "update_features",
    DescribeCluster: "describe_cluster",
    DescribeProducers: "describe_producers",
    UnregisterBroker: "unregister_broker",
    DescribeTransactions: "describe_transactions",
    ListTransactions: "list_transactions",
    ConsumerGroupHeartbeat: "consumer_group_heartbeat",
    ConsumerGroupDescribe: "consumer_group_describe",
    ListConfigResources: "list_config_resources",
    DescribeTopicPartitions: "describe_topic_partitions",
    AddRaftVoter: "add_raft_voter",
    RemoveRaftVoter: "remove_raft_voter",
};

/// All frames of one API and direction.
pub(crate) fn frames(key: ApiKey, is_request: bool) -> Vec<Frame> {
    let direction = if is_request { "request " } else { "response " };
    let lines = FIXTURES.iter().filter(|(of, _)| *of == key).flat_map(|(_, text)| text.lines());
    lines.filter_map(|line| line.strip_prefix(direction)).map(parse).collect()
}

/// Reads what follows the direction: version, variant and bytes.
fn parse(line: &str) -> Frame {
    let words: Vec<&str> = line.split(' ').collect();
    let [version, _variant, hex] = words[..] else { panic!("not a fixture: {line}") };
    let byte = |at: usize| u8::from_str_radix(&hex[at..at + 2], 16).expect("fixtures are hex");
    Frame {
        version: version.parse().expect("a version is a number"),
        bytes: (0..hex.len()).step_by(2).map(byte).collect(),
    }
}
