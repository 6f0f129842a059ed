//! The rules of the APIs that need a permission on the cluster, or none.

use std::collections::BTreeSet;

use millrace_engine::{acl::CLUSTER_NAME, types::lean::LeanCollect};

use super::{Check, Rule, Verdict, message, whole};
use crate::{
    handler::shared::filled,
    wire::EncodedList,
    wire::typed::{
        self,
        alter_client_quotas::{
            AlterClientQuotasRequest, AlterClientQuotasResponse,
            response::{EntityData, EntryData},
        },
        alter_partition_reassignments::{
            AlterPartitionReassignmentsRequest, AlterPartitionReassignmentsResponse,
            ReassignablePartitionResponse, ReassignableTopicResponse,
        },
        alter_replica_log_dirs::{
            AlterReplicaLogDirPartitionResult, AlterReplicaLogDirTopicResult,
            AlterReplicaLogDirsRequest, AlterReplicaLogDirsResponse,
        },
        alter_user_scram_credentials::{
            AlterUserScramCredentialsRequest, AlterUserScramCredentialsResponse,
            AlterUserScramCredentialsResult,
        },
        create_acls::{AclCreationResult, CreateAclsRequest, CreateAclsResponse},
        delete_acls::{DeleteAclsFilterResult, DeleteAclsRequest, DeleteAclsResponse},
        describe_acls::{DescribeAclsRequest, DescribeAclsResponse},
        describe_client_quotas::{DescribeClientQuotasRequest, DescribeClientQuotasResponse},
        describe_user_scram_credentials::{
            DescribeUserScramCredentialsRequest, DescribeUserScramCredentialsResponse,
            DescribeUserScramCredentialsResult,
        },
        elect_leaders::{
            ElectLeadersRequest, ElectLeadersResponse, PartitionResult, ReplicaElectionResult,
        },
    },
};

/// The rules of APIs whose denial is one error code, and a message if the response has one.
macro_rules! one_error {
    ($($module:ident: $request:ident, $response:ident $(, $message:ident)?;)*) => {$(
        impl Rule<typed::$module::$response> for typed::$module::$request {
            fn screen(&mut self, check: &Check<'_>) -> Verdict<typed::$module::$response> {
                whole(check.row(CLUSTER_NAME), |error| {
                    filled!(typed::$module::$response {
                        error_code: error,
                        $($message: Some(message()),)?
                    })
                })
            }
        }
    )*};
}

one_error! {
    sasl_handshake: SaslHandshakeRequest, SaslHandshakeResponse;
    sasl_authenticate: SaslAuthenticateRequest, SaslAuthenticateResponse;
    create_delegation_token: CreateDelegationTokenRequest, CreateDelegationTokenResponse;
    renew_delegation_token: RenewDelegationTokenRequest, RenewDelegationTokenResponse;
    expire_delegation_token: ExpireDelegationTokenRequest, ExpireDelegationTokenResponse;
    describe_delegation_token: DescribeDelegationTokenRequest, DescribeDelegationTokenResponse;
    get_telemetry_subscriptions: GetTelemetrySubscriptionsRequest,
        GetTelemetrySubscriptionsResponse;
    push_telemetry: PushTelemetryRequest, PushTelemetryResponse;
    describe_cluster: DescribeClusterRequest, DescribeClusterResponse;
    describe_log_dirs: DescribeLogDirsRequest, DescribeLogDirsResponse;
    list_config_resources: ListConfigResourcesRequest, ListConfigResourcesResponse;
    describe_quorum: DescribeQuorumRequest, DescribeQuorumResponse, error_message;
    list_partition_reassignments: ListPartitionReassignmentsRequest,
        ListPartitionReassignmentsResponse, error_message;
    update_features: UpdateFeaturesRequest, UpdateFeaturesResponse, error_message;
    unregister_broker: UnregisterBrokerRequest, UnregisterBrokerResponse, error_message;
    add_raft_voter: AddRaftVoterRequest, AddRaftVoterResponse, error_message;
    remove_raft_voter: RemoveRaftVoterRequest, RemoveRaftVoterResponse, error_message;
}

impl Rule<EncodedList<DescribeAclsResponse>> for DescribeAclsRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<EncodedList<DescribeAclsResponse>> {
        whole(check.row(CLUSTER_NAME), |error| {
            let denial =
                filled!(DescribeAclsResponse { error_code: error, error_message: Some(message()) });
            EncodedList::new(denial, check.version)
        })
    }
}

impl Rule<CreateAclsResponse> for CreateAclsRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<CreateAclsResponse> {
        whole(check.row(CLUSTER_NAME), |error| {
            let denial =
                filled!(AclCreationResult { error_code: error, error_message: Some(message()) });
            filled!(CreateAclsResponse { results: vec![denial; self.creations.len()] })
        })
    }
}

impl Rule<DeleteAclsResponse> for DeleteAclsRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<DeleteAclsResponse> {
        whole(check.row(CLUSTER_NAME), |error| {
            let denial = filled!(DeleteAclsFilterResult {
                error_code: error,
                error_message: Some(message())
            });
            filled!(DeleteAclsResponse { filter_results: vec![denial; self.filters.len()] })
        })
    }
}

impl Rule<DescribeUserScramCredentialsResponse> for DescribeUserScramCredentialsRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<DescribeUserScramCredentialsResponse> {
        whole(check.row(CLUSTER_NAME), |error| {
            let denial = filled!(DescribeUserScramCredentialsResult {
                error_code: error,
                error_message: Some(message())
            });
            filled!(DescribeUserScramCredentialsResponse {
                error_code: error,
                error_message: Some(message()),
                results: vec![denial; self.users.as_ref().map_or(0, Vec::len)]
            })
        })
    }
}

impl Rule<AlterUserScramCredentialsResponse> for AlterUserScramCredentialsRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<AlterUserScramCredentialsResponse> {
        whole(check.row(CLUSTER_NAME), |error| {
            let deleted = self.deletions.iter().map(|it| &it.name);
            let users: BTreeSet<_> =
                self.upsertions.iter().map(|it| &it.name).chain(deleted).collect_set();
            let results = users.into_iter().map(|user| {
                filled!(AlterUserScramCredentialsResult {
                    user: user.clone(),
                    error_code: error,
                    error_message: Some(message())
                })
            });
            filled!(AlterUserScramCredentialsResponse { results: results.collect() })
        })
    }
}

impl Rule<DescribeClientQuotasResponse> for DescribeClientQuotasRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<DescribeClientQuotasResponse> {
        whole(check.row(CLUSTER_NAME), |error| {
            filled!(DescribeClientQuotasResponse {
                error_code: error,
                error_message: Some(message()),
                entries: None
            })
        })
    }
}

impl Rule<AlterClientQuotasResponse> for AlterClientQuotasRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<AlterClientQuotasResponse> {
        whole(check.row(CLUSTER_NAME), |error| {
            let entries = self.entries.iter().map(|entry| {
                let entity = entry.entity.iter().map(|it| {
                    filled!(EntityData {
                        entity_type: it.entity_type.clone(),
                        entity_name: it.entity_name.clone()
                    })
                });
                filled!(EntryData {
                    error_code: error,
                    error_message: Some(message()),
                    entity: entity.collect()
                })
            });
            filled!(AlterClientQuotasResponse { entries: entries.collect() })
        })
    }
}

impl Rule<AlterReplicaLogDirsResponse> for AlterReplicaLogDirsRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<AlterReplicaLogDirsResponse> {
        whole(check.row(CLUSTER_NAME), |error| {
            let topics = self.dirs.iter().flat_map(|dir| &dir.topics).map(|topic| {
                let partitions = topic.partitions.iter().map(|it| {
                    filled!(AlterReplicaLogDirPartitionResult {
                        partition_index: *it,
                        error_code: error
                    })
                });
                filled!(AlterReplicaLogDirTopicResult {
                    topic_name: topic.name.clone(),
                    partitions: partitions.collect()
                })
            });
            filled!(AlterReplicaLogDirsResponse { results: topics.collect() })
        })
    }
}

impl Rule<ElectLeadersResponse> for ElectLeadersRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<ElectLeadersResponse> {
        whole(check.row(CLUSTER_NAME), |error| {
            let topics = self.topic_partitions.iter().flatten().map(|topic| {
                let partitions = topic.partitions.iter().map(|it| {
                    filled!(PartitionResult {
                        partition_id: *it,
                        error_code: error,
                        error_message: None
                    })
                });
                filled!(ReplicaElectionResult {
                    topic: topic.topic.clone(),
                    partition_result: partitions.collect()
                })
            });
            filled!(ElectLeadersResponse {
                error_code: if check.version == 0 { 0 } else { error },
                replica_election_results: topics.collect()
            })
        })
    }
}

impl Rule<AlterPartitionReassignmentsResponse> for AlterPartitionReassignmentsRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<AlterPartitionReassignmentsResponse> {
        whole(check.row(CLUSTER_NAME), |error| {
            let topics = self.topics.iter().map(|topic| {
                let partitions = topic.partitions.iter().map(|it| {
                    filled!(ReassignablePartitionResponse {
                        partition_index: it.partition_index,
                        error_code: error,
                        error_message: None
                    })
                });
                filled!(ReassignableTopicResponse {
                    name: topic.name.clone(),
                    partitions: partitions.collect()
                })
            });
            filled!(AlterPartitionReassignmentsResponse {
                error_code: error,
                error_message: Some(message()),
                responses: topics.collect()
            })
        })
    }
}
