//! The broker itself, and the cluster that it is.

use millrace_net::wire::{
    ApiKey, ErrorCode,
    api_versions::ApiVersionsRequest,
    typed::{
        Uuid,
        add_raft_voter::{AddRaftVoterRequest, Listener},
        alter_replica_log_dirs::{
            AlterReplicaLogDirsRequest,
            request::{AlterReplicaLogDir, AlterReplicaLogDirTopic},
        },
        describe_acls::DescribeAclsRequest,
        describe_cluster::DescribeClusterRequest,
        describe_log_dirs::{DescribableLogDirTopic, DescribeLogDirsRequest},
        describe_quorum::{DescribeQuorumRequest, request},
        remove_raft_voter::RemoveRaftVoterRequest,
        unregister_broker::UnregisterBrokerRequest,
        update_features::{FeatureUpdateKey, UpdateFeaturesRequest},
    },
};

use super::{Exchange, Stage, filled, read, stage::RECORDS, whole_or_parts};

/// The `metadata.version` of a new cluster of Kafka 4.2, so that asking for it changes nothing.
const METADATA_VERSION: i16 = 29;

/// From this version on an answer says nothing of each feature.
const ONE_ERROR_SINCE: i16 = 2;

pub(super) const EXCHANGES: &[Exchange] = &[
    Exchange {
        key: ApiKey::ApiVersions,
        request: api_versions,
        codes: |answer, version| {
            read::<ApiVersionsRequest<'_>>(answer, version, |answer| vec![answer.error_code.code()])
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::DescribeCluster,
        request: |stage, version| stage.frame(version, &DescribeClusterRequest::default()),
        codes: |answer, version| {
            read::<DescribeClusterRequest>(answer, version, |answer| vec![answer.error_code])
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::DescribeQuorum,
        request: describe_quorum,
        codes: |answer, version| {
            read::<DescribeQuorumRequest>(answer, version, |answer| {
                let partitions = answer.topics.iter().flat_map(|topic| &topic.partitions);
                whole_or_parts(answer.error_code, partitions.map(|it| it.error_code))
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::DescribeLogDirs,
        request: describe_log_dirs,
        codes: |answer, version| {
            read::<DescribeLogDirsRequest>(answer, version, |answer| {
                let results = answer.results.iter().map(|result| result.error_code);
                whole_or_parts(answer.error_code, results)
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::AlterReplicaLogDirs,
        request: alter_replica_log_dirs,
        codes: |answer, version| {
            read::<AlterReplicaLogDirsRequest>(answer, version, |answer| {
                let partitions = answer.results.iter().flat_map(|topic| &topic.partitions);
                partitions.map(|partition| partition.error_code).collect()
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::UpdateFeatures,
        request: update_features,
        codes: |answer, version| {
            read::<UpdateFeaturesRequest>(answer, version, |answer| {
                if version >= ONE_ERROR_SINCE {
                    return vec![answer.error_code];
                }
                whole_or_parts(answer.error_code, answer.results.iter().map(|it| it.error_code))
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::DescribeAcls,
        request: describe_acls,
        codes: |answer, version| {
            read::<DescribeAclsRequest>(answer, version, |answer| vec![answer.error_code])
        },
        // There is no authorizer.
        expected: ErrorCode::SecurityDisabled,
    },
    Exchange {
        key: ApiKey::AddRaftVoter,
        request: add_raft_voter,
        codes: |answer, version| {
            read::<AddRaftVoterRequest>(answer, version, |answer| vec![answer.error_code])
        },
        // A single node has no quorum.
        expected: ErrorCode::UnsupportedVersion,
    },
    Exchange {
        key: ApiKey::RemoveRaftVoter,
        request: |stage, version| {
            let request = filled!(RemoveRaftVoterRequest {
                cluster_id: None,
                voter_id: 7,
                voter_directory_id: Uuid::from_bytes([7; 16])
            });
            stage.frame(version, &request)
        },
        codes: |answer, version| {
            read::<RemoveRaftVoterRequest>(answer, version, |answer| vec![answer.error_code])
        },
        expected: ErrorCode::UnsupportedVersion,
    },
    Exchange {
        key: ApiKey::UnregisterBroker,
        request: unregister_broker,
        codes: |answer, version| {
            read::<UnregisterBrokerRequest>(answer, version, |answer| vec![answer.error_code])
        },
        // There is only the one that is asked.
        expected: ErrorCode::BrokerIdNotRegistered,
    },
];

/// What a client says of itself when it comes, in that version.
fn api_versions(stage: &mut Stage, version: i16) -> Vec<u8> {
    let request = ApiVersionsRequest {
        client_software_name: "proof".into(),
        client_software_version: "1".into(),
        forwarded: None,
    };
    stage.frame(version, &request)
}

/// Asks for the ACLs of all topics, as MirrorMaker does.
fn describe_acls(stage: &mut Stage, version: i16) -> Vec<u8> {
    let (any, topic) = (1, 2);
    let request = filled!(DescribeAclsRequest {
        resource_type_filter: topic,
        resource_name_filter: None,
        pattern_type_filter: any,
        principal_filter: None,
        host_filter: None,
        operation: any,
        permission_type: any,
    });
    stage.frame(version, &request)
}

fn add_raft_voter(stage: &mut Stage, version: i16) -> Vec<u8> {
    let listener = filled!(Listener { name: "CONTROLLER".into(), host: "127.0.0.1".into() });
    let request = filled!(AddRaftVoterRequest {
        cluster_id: None,
        voter_id: 7,
        voter_directory_id: Uuid::from_bytes([7; 16]),
        listeners: vec![listener]
    });
    stage.frame(version, &request)
}

fn describe_quorum(stage: &mut Stage, version: i16) -> Vec<u8> {
    let partition = filled!(request::PartitionData { partition_index: 0 });
    let topic = filled!(request::TopicData {
        topic_name: "__cluster_metadata".into(),
        partitions: vec![partition],
    });
    stage.frame(version, &filled!(DescribeQuorumRequest { topics: vec![topic] }))
}

fn describe_log_dirs(stage: &mut Stage, version: i16) -> Vec<u8> {
    let topic = filled!(DescribableLogDirTopic { topic: RECORDS.into(), partitions: vec![0, 1] });
    stage.frame(version, &filled!(DescribeLogDirsRequest { topics: Some(vec![topic]) }))
}

/// Has partitions moved to where they are.
fn alter_replica_log_dirs(stage: &mut Stage, version: i16) -> Vec<u8> {
    let path = stage
        .ask(4, &DescribeLogDirsRequest::default(), |answer| answer.results[0].log_dir.to_string());
    let topic = filled!(AlterReplicaLogDirTopic { name: RECORDS.into(), partitions: vec![0, 1] });
    let dir = filled!(AlterReplicaLogDir { path: path.into(), topics: vec![topic] });
    stage.frame(version, &filled!(AlterReplicaLogDirsRequest { dirs: vec![dir] }))
}

fn update_features(stage: &mut Stage, version: i16) -> Vec<u8> {
    let update = filled!(FeatureUpdateKey {
        feature: "metadata.version".into(),
        max_version_level: METADATA_VERSION,
    });
    stage.frame(version, &filled!(UpdateFeaturesRequest { feature_updates: vec![update] }))
}

fn unregister_broker(stage: &mut Stage, version: i16) -> Vec<u8> {
    let request = filled!(UnregisterBrokerRequest { broker_id: stage.node_id + 1 });
    stage.frame(version, &request)
}
