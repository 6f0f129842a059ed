//! The hot path of the wire module allocates nothing in steady state, and a count that a frame
//! merely claims costs nothing anywhere.

#[path = "../../engine/tests/memory/counting.rs"]
mod counting;
#[path = "wire/golden.rs"]
mod golden;
#[path = "wire/worst.rs"]
mod worst;

use std::hint::black_box;

use counting::{Counts, counted};
use millrace_engine::{
    io::buf::{Chain, Pool, Slice},
    types::TopicId,
};
use millrace_net::{
    handler::{ROWS, Row},
    limits::DECODED_AT_ONCE_BYTES,
    wire::{
        ApiKey, Cursor, Decode, Encoder, ErrorCode, Grouped, Item, RequestHeader, Topic,
        fetch::{FetchPartition, FetchRequest, FetchResponse, PartitionData},
        produce::{
            PartitionProduceData, PartitionProduceResponse, ProduceRequest, ProduceResponse,
        },
        testing::{ENTRANCES, Outcome},
        typed::{
            Decoded, REQUEST_BODY_CAP_BYTES, add_offsets_to_txn::AddOffsetsToTxnRequest,
            add_partitions_to_txn::AddPartitionsToTxnRequest, add_raft_voter::AddRaftVoterRequest,
            alter_client_quotas::AlterClientQuotasRequest, alter_configs::AlterConfigsRequest,
            alter_partition_reassignments::AlterPartitionReassignmentsRequest,
            alter_replica_log_dirs::AlterReplicaLogDirsRequest,
            alter_share_group_offsets::AlterShareGroupOffsetsRequest,
            alter_user_scram_credentials::AlterUserScramCredentialsRequest,
            consumer_group_describe::ConsumerGroupDescribeRequest,
            consumer_group_heartbeat::ConsumerGroupHeartbeatRequest,
            create_acls::CreateAclsRequest, create_delegation_token::CreateDelegationTokenRequest,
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
            get_telemetry_subscriptions::GetTelemetrySubscriptionsRequest,
            heartbeat::HeartbeatRequest, incremental_alter_configs::IncrementalAlterConfigsRequest,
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
    },
};

const PRODUCE_VERSIONS: [i16; 5] = [3, 7, 9, 11, 13];
const FETCH_VERSIONS: [i16; 5] = [4, 11, 12, 16, 18];

fn topics(count: usize, partitions: usize) -> Vec<Topic<'static>> {
    let topic = Topic { name: "orders".into(), topic_id: TopicId([3; 16]), partitions };
    vec![topic; count]
}

fn header(key: ApiKey, version: i16) -> RequestHeader<'static> {
    RequestHeader { key, version, correlation_id: 1, client_id: Some("client".into()) }
}

fn without_length(frame: &Chain) -> Chain {
    frame.sub(4..frame.len())
}

/// Asserts that `work` allocates nothing once the encoder has gone from buffer to buffer, so that
/// its pool holds all it needs.
fn assert_steady(what: &str, mut work: impl FnMut()) {
    (0..200).for_each(|_| work());
    let ((), counts) = counted(|| (0..200).for_each(|_| work()));
    assert_eq!(counts.calls, 0, "{what}: {counts:?}");
}

/// A request as it was received: two slices, cut inside the records of the first partition.
fn produce_frame(version: i16, topic_count: usize) -> Chain {
    let records = Chain::from(Slice::copy_of(&[1; 1024]));
    let partitions: Vec<_> = (0..3)
        .cycle()
        .take(topic_count * 3)
        .map(|index| PartitionProduceData { index, records: records.clone() })
        .collect();
    let topics = topics(topic_count, 3);
    let request = ProduceRequest {
        transactional_id: Some("transaction".into()),
        acks: -1,
        timeout_ms: 30_000,
        topics: Grouped::Values { topics: &topics, partitions: &partitions },
    };
    let frame = Encoder::new(Pool::new(16 << 20))
        .request(&header(ApiKey::Produce, version), &request)
        .expect("fits");
    let bytes = without_length(&frame).to_vec();
    let (front, back) = bytes.split_at(500);
    let mut chain = Chain::from(Slice::copy_of(front));
    chain.push(Slice::copy_of(back));
    chain
}

#[test]
fn reading_a_produce_request_allocates_nothing() {
    for version in PRODUCE_VERSIONS {
        for topic_count in [1, 50] {
            let frame = produce_frame(version, topic_count);
            let mut bytes = 0;
            assert_steady(&format!("Produce {version} with {topic_count} topics"), || {
                let mut cursor = Cursor::new(&frame);
                let header = RequestHeader::read(&mut cursor).expect("well formed");
                let request = ProduceRequest::read(cursor, header.version).expect("well formed");
                bytes = 0;
                for item in request.topics.iter() {
                    if let Item::Partition(partition) = item {
                        bytes += partition.records.len();
                    }
                }
            });
            assert_eq!(bytes, topic_count * 3 * 1024);
        }
    }
}

#[test]
fn reading_a_fetch_request_allocates_nothing() {
    for version in FETCH_VERSIONS {
        let partitions: Vec<_> =
            (0..100).map(|index| FetchPartition::new(index, 5, 1 << 20)).collect();
        let topics = topics(1, 100);
        let request = FetchRequest {
            topics: Grouped::Values { topics: &topics, partitions: &partitions },
            rack_id: if version < 11 { "".into() } else { "rack".into() },
            ..FetchRequest::default()
        };
        let frame = Encoder::new(Pool::new(1 << 20))
            .request(&header(ApiKey::Fetch, version), &request)
            .expect("fits");
        let frame = without_length(&frame);
        assert_steady(&format!("Fetch {version}"), || {
            let mut cursor = Cursor::new(&frame);
            let header = RequestHeader::read(&mut cursor).expect("well formed");
            let request = FetchRequest::read(cursor, header.version).expect("well formed");
            assert_eq!(request.topics.iter().count(), 101);
        });
    }
}

#[test]
fn writing_a_produce_response_allocates_nothing() {
    let mut encoder = Encoder::new(Pool::new(1 << 20));
    for version in PRODUCE_VERSIONS {
        let partitions: Vec<_> =
            (0..100).map(|index| PartitionProduceResponse::appended(index, 9, -1, 0)).collect();
        let topics = topics(1, 100);
        let response = ProduceResponse {
            topics: Grouped::Values { topics: &topics, partitions: &partitions },
            ..ProduceResponse::default()
        };
        assert_steady(&format!("Produce {version}"), || {
            black_box(encoder.response(version, 1, &response).expect("fits"));
        });
    }
}

fn read_partitions(count: i32) -> Vec<PartitionData<'static>> {
    let records = Chain::from(Slice::copy_of(&[7; 4096]));
    let read = |index| PartitionData {
        records: records.clone(),
        ..PartitionData::refused(index, ErrorCode::None)
    };
    (0..count).map(read).collect()
}

fn write_fetch(
    encoder: &mut Encoder,
    version: i16,
    topics: &[Topic<'_>],
    partitions: &[PartitionData<'_>],
) {
    let topics = Grouped::Values { topics, partitions };
    let response = FetchResponse { topics, ..FetchResponse::default() };
    black_box(encoder.response(version, 1, &response).expect("fits"));
}

#[test]
fn writing_a_fetch_response_allocates_nothing() {
    let mut encoder = Encoder::new(Pool::new(1 << 20));
    for version in FETCH_VERSIONS {
        let (topics, partitions) = (topics(1, 1), read_partitions(1));
        assert_steady(&format!("Fetch {version}"), || {
            write_fetch(&mut encoder, version, &topics, &partitions);
        });
    }
}

/// A chain keeps four slices in place and doubles from there: a response of many partitions costs
/// the logarithm of its pieces.
#[test]
fn a_fetch_response_of_many_partitions_costs_few_allocations() {
    let mut encoder = Encoder::new(Pool::new(1 << 20));
    let partitions = read_partitions(100);
    let topics = topics(1, partitions.len());
    let mut write = || write_fetch(&mut encoder, 16, &topics, &partitions);
    (0..200).for_each(|_| write());
    let ((), counts) = counted(write);
    assert!(counts.calls <= 6, "{counts:?}");
}

/// Every golden frame is cut behind every byte and followed by the largest count that an array or
/// a string can claim, in both encodings.
#[test]
fn a_claimed_count_costs_nothing() {
    let claims: [&[u8]; 4] = [
        &[0x7f, 0xff, 0xff, 0xff],
        &[0xff, 0xff, 0xff, 0xff, 0x0f],
        &[0x7f, 0xff],
        &[0xff, 0xff, 0xff, 0xff, 0x07],
    ];
    let mut encoder = Encoder::new(Pool::new(1 << 20));
    for entrance in ENTRANCES {
        for golden in golden::frames(entrance.key, entrance.is_request) {
            for cut in 0..golden.bytes.len() {
                for claim in claims {
                    let hostile = [&golden.bytes[..cut], claim].concat();
                    let frame = Chain::from(Slice::copy_of(&hostile));
                    let (outcome, counts) =
                        counted(|| (entrance.pass)(&mut encoder, &frame, golden.version));
                    assert!(counts.peak < 32 << 10, "{:?} {counts:?}", entrance.key);
                    drop::<Outcome>(outcome);
                }
            }
        }
    }
}

/// What decoding a body took.
struct Decoding {
    counts: Counts,
    /// What its request says that it holds, in bytes.
    told: usize,
    /// Of the request itself, which lies in its task and not on the heap.
    own: usize,
}

fn decoding<Q: for<'a> Decode<'a> + Decoded>(body: &Chain, version: i16) -> Decoding {
    let (request, counts) = counted(|| Q::read(Cursor::new(body), version).expect("well formed"));
    Decoding { counts, told: request.held_bytes(), own: size_of::<Q>() }
}

type Decoder = fn(&Chain, i16) -> Decoding;

const DECODERS: &[(ApiKey, Decoder)] = &[
    (ApiKey::ListOffsets, decoding::<ListOffsetsRequest>),
    (ApiKey::Metadata, decoding::<MetadataRequest>),
    (ApiKey::OffsetCommit, decoding::<OffsetCommitRequest>),
    (ApiKey::OffsetFetch, decoding::<OffsetFetchRequest>),
    (ApiKey::FindCoordinator, decoding::<FindCoordinatorRequest>),
    (ApiKey::JoinGroup, decoding::<JoinGroupRequest>),
    (ApiKey::Heartbeat, decoding::<HeartbeatRequest>),
    (ApiKey::LeaveGroup, decoding::<LeaveGroupRequest>),
    (ApiKey::SyncGroup, decoding::<SyncGroupRequest>),
    (ApiKey::DescribeGroups, decoding::<DescribeGroupsRequest>),
    (ApiKey::ListGroups, decoding::<ListGroupsRequest>),
    (ApiKey::CreateTopics, decoding::<CreateTopicsRequest>),
    (ApiKey::DeleteTopics, decoding::<DeleteTopicsRequest>),
    (ApiKey::DeleteRecords, decoding::<DeleteRecordsRequest>),
    (ApiKey::InitProducerId, decoding::<InitProducerIdRequest>),
    (ApiKey::OffsetForLeaderEpoch, decoding::<OffsetForLeaderEpochRequest>),
    (ApiKey::AddPartitionsToTxn, decoding::<AddPartitionsToTxnRequest>),
    (ApiKey::AddOffsetsToTxn, decoding::<AddOffsetsToTxnRequest>),
    (ApiKey::EndTxn, decoding::<EndTxnRequest>),
    (ApiKey::WriteTxnMarkers, decoding::<WriteTxnMarkersRequest>),
    (ApiKey::TxnOffsetCommit, decoding::<TxnOffsetCommitRequest>),
    (ApiKey::DescribeAcls, decoding::<DescribeAclsRequest>),
    (ApiKey::SaslHandshake, decoding::<SaslHandshakeRequest>),
    (ApiKey::CreateAcls, decoding::<CreateAclsRequest>),
    (ApiKey::DeleteAcls, decoding::<DeleteAclsRequest>),
    (ApiKey::SaslAuthenticate, decoding::<SaslAuthenticateRequest>),
    (ApiKey::CreateDelegationToken, decoding::<CreateDelegationTokenRequest>),
    (ApiKey::RenewDelegationToken, decoding::<RenewDelegationTokenRequest>),
    (ApiKey::ExpireDelegationToken, decoding::<ExpireDelegationTokenRequest>),
    (ApiKey::DescribeDelegationToken, decoding::<DescribeDelegationTokenRequest>),
    (ApiKey::DescribeUserScramCredentials, decoding::<DescribeUserScramCredentialsRequest>),
    (ApiKey::AlterUserScramCredentials, decoding::<AlterUserScramCredentialsRequest>),
    (ApiKey::DescribeConfigs, decoding::<DescribeConfigsRequest>),
    (ApiKey::AlterConfigs, decoding::<AlterConfigsRequest>),
    (ApiKey::AlterReplicaLogDirs, decoding::<AlterReplicaLogDirsRequest>),
    (ApiKey::DescribeLogDirs, decoding::<DescribeLogDirsRequest>),
    (ApiKey::CreatePartitions, decoding::<CreatePartitionsRequest>),
    (ApiKey::DeleteGroups, decoding::<DeleteGroupsRequest>),
    (ApiKey::ElectLeaders, decoding::<ElectLeadersRequest>),
    (ApiKey::IncrementalAlterConfigs, decoding::<IncrementalAlterConfigsRequest>),
    (ApiKey::AlterPartitionReassignments, decoding::<AlterPartitionReassignmentsRequest>),
    (ApiKey::ListPartitionReassignments, decoding::<ListPartitionReassignmentsRequest>),
    (ApiKey::OffsetDelete, decoding::<OffsetDeleteRequest>),
    (ApiKey::DescribeClientQuotas, decoding::<DescribeClientQuotasRequest>),
    (ApiKey::AlterClientQuotas, decoding::<AlterClientQuotasRequest>),
    (ApiKey::DescribeQuorum, decoding::<DescribeQuorumRequest>),
    (ApiKey::UpdateFeatures, decoding::<UpdateFeaturesRequest>),
    (ApiKey::DescribeCluster, decoding::<DescribeClusterRequest>),
    (ApiKey::DescribeProducers, decoding::<DescribeProducersRequest>),
    (ApiKey::UnregisterBroker, decoding::<UnregisterBrokerRequest>),
    (ApiKey::DescribeTransactions, decoding::<DescribeTransactionsRequest>),
    (ApiKey::ListTransactions, decoding::<ListTransactionsRequest>),
    (ApiKey::ConsumerGroupHeartbeat, decoding::<ConsumerGroupHeartbeatRequest>),
    (ApiKey::ConsumerGroupDescribe, decoding::<ConsumerGroupDescribeRequest>),
    (ApiKey::ListConfigResources, decoding::<ListConfigResourcesRequest>),
    (ApiKey::DescribeTopicPartitions, decoding::<DescribeTopicPartitionsRequest>),
    (ApiKey::AddRaftVoter, decoding::<AddRaftVoterRequest>),
    (ApiKey::RemoveRaftVoter, decoding::<RemoveRaftVoterRequest>),
    (ApiKey::GetTelemetrySubscriptions, decoding::<GetTelemetrySubscriptionsRequest>),
    (ApiKey::PushTelemetry, decoding::<PushTelemetryRequest>),
    (ApiKey::ShareGroupHeartbeat, decoding::<ShareGroupHeartbeatRequest>),
    (ApiKey::ShareGroupDescribe, decoding::<ShareGroupDescribeRequest>),
    (ApiKey::ShareFetch, decoding::<ShareFetchRequest>),
    (ApiKey::ShareAcknowledge, decoding::<ShareAcknowledgeRequest>),
    (ApiKey::StreamsGroupHeartbeat, decoding::<StreamsGroupHeartbeatRequest>),
    (ApiKey::StreamsGroupDescribe, decoding::<StreamsGroupDescribeRequest>),
    (ApiKey::DescribeShareGroupOffsets, decoding::<DescribeShareGroupOffsetsRequest>),
    (ApiKey::AlterShareGroupOffsets, decoding::<AlterShareGroupOffsetsRequest>),
    (ApiKey::DeleteShareGroupOffsets, decoding::<DeleteShareGroupOffsetsRequest>),
];

/// The most that a body of `key` decodes to, in units of its length, rounded up.
fn worst_factor(key: ApiKey, decoder: Decoder) -> usize {
    let mut worst = 0;
    for body in worst::bodies().iter().filter(|body| body.key == key) {
        let length = body.bytes.len();
        assert!((DECODED_AT_ONCE_BYTES..=REQUEST_BODY_CAP_BYTES).contains(&length), "{key:?}");
        let Decoding { counts, told, own } =
            decoder(&Chain::from(Slice::copy_of(&body.bytes)), body.version);
        let bytes = |count: i64| usize::try_from(count).expect("more is taken than given back");
        let (peak, live) = (bytes(counts.peak), bytes(counts.live));
        assert!(live <= length + told, "{key:?} holds {live} and tells of {told}");
        assert!(told <= peak + own, "{key:?} tells of {told}, which is more than {peak}");
        worst = worst.max(peak.div_ceil(length));
    }
    worst
}

/// A request is given that memory before it is decoded. One factor for all stood in a comment, and
/// was too low for AlterConfigs.
#[test]
fn every_row_states_what_its_requests_decode_to() {
    let measured = |row: &Row| {
        let decoder = DECODERS.iter().find(|(key, _)| *key == row.api_key);
        (row.api_key, decoder.map_or(0, |(key, decoder)| worst_factor(*key, *decoder)))
    };
    let stated: Vec<_> = ROWS.iter().map(|row| (row.api_key, row.decoded_factor)).collect();
    assert_eq!(stated, ROWS.iter().map(measured).collect::<Vec<_>>());
}
