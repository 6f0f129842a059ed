//! Byte equality with Apache Kafka: the fixtures were written by its own classes.

use millrace_base::io::buf::{Chain, Pool, Slice};

use super::{
    ApiKey, Cursor, Decode, DecodeError, Encoder, Item, RequestHeader, SERVED_APIS,
    produce::ProduceRequest,
    testing::{ENTRANCES, Entrance, Outcome},
};

/// One golden frame.
pub(crate) struct Golden {
    pub(crate) key: ApiKey,
    pub(crate) is_request: bool,
    pub(crate) version: i16,
    label: String,
    /// Header and body, without the length.
    pub(crate) bytes: Vec<u8>,
}

const FIXTURES: &[(ApiKey, &str)] = &[
    (ApiKey::Produce, include_str!("fixtures/produce.txt")),
    (ApiKey::Fetch, include_str!("fixtures/fetch.txt")),
    (ApiKey::ListOffsets, include_str!("fixtures/list_offsets.txt")),
    (ApiKey::Metadata, include_str!("fixtures/metadata.txt")),
    (ApiKey::OffsetCommit, include_str!("fixtures/offset_commit.txt")),
    (ApiKey::OffsetFetch, include_str!("fixtures/offset_fetch.txt")),
    (ApiKey::FindCoordinator, include_str!("fixtures/find_coordinator.txt")),
    (ApiKey::JoinGroup, include_str!("fixtures/join_group.txt")),
    (ApiKey::Heartbeat, include_str!("fixtures/heartbeat.txt")),
    (ApiKey::LeaveGroup, include_str!("fixtures/leave_group.txt")),
    (ApiKey::SyncGroup, include_str!("fixtures/sync_group.txt")),
    (ApiKey::DescribeGroups, include_str!("fixtures/describe_groups.txt")),
    (ApiKey::ListGroups, include_str!("fixtures/list_groups.txt")),
    (ApiKey::SaslHandshake, include_str!("fixtures/sasl_handshake.txt")),
    (ApiKey::ApiVersions, include_str!("fixtures/api_versions.txt")),
    (ApiKey::CreateTopics, include_str!("fixtures/create_topics.txt")),
    (ApiKey::DeleteTopics, include_str!("fixtures/delete_topics.txt")),
    (ApiKey::DeleteRecords, include_str!("fixtures/delete_records.txt")),
    (ApiKey::InitProducerId, include_str!("fixtures/init_producer_id.txt")),
    (ApiKey::OffsetForLeaderEpoch, include_str!("fixtures/offset_for_leader_epoch.txt")),
    (ApiKey::AddPartitionsToTxn, include_str!("fixtures/add_partitions_to_txn.txt")),
    (ApiKey::AddOffsetsToTxn, include_str!("fixtures/add_offsets_to_txn.txt")),
    (ApiKey::EndTxn, include_str!("fixtures/end_txn.txt")),
    (ApiKey::WriteTxnMarkers, include_str!("fixtures/write_txn_markers.txt")),
    (ApiKey::TxnOffsetCommit, include_str!("fixtures/txn_offset_commit.txt")),
    (ApiKey::DescribeAcls, include_str!("fixtures/describe_acls.txt")),
    (ApiKey::CreateAcls, include_str!("fixtures/create_acls.txt")),
    (ApiKey::DeleteAcls, include_str!("fixtures/delete_acls.txt")),
    (ApiKey::DescribeConfigs, include_str!("fixtures/describe_configs.txt")),
    (ApiKey::AlterConfigs, include_str!("fixtures/alter_configs.txt")),
    (ApiKey::AlterReplicaLogDirs, include_str!("fixtures/alter_replica_log_dirs.txt")),
    (ApiKey::DescribeLogDirs, include_str!("fixtures/describe_log_dirs.txt")),
    (ApiKey::SaslAuthenticate, include_str!("fixtures/sasl_authenticate.txt")),
    (ApiKey::CreatePartitions, include_str!("fixtures/create_partitions.txt")),
    (ApiKey::CreateDelegationToken, include_str!("fixtures/create_delegation_token.txt")),
    (ApiKey::RenewDelegationToken, include_str!("fixtures/renew_delegation_token.txt")),
    (ApiKey::ExpireDelegationToken, include_str!("fixtures/expire_delegation_token.txt")),
    (ApiKey::DescribeDelegationToken, include_str!("fixtures/describe_delegation_token.txt")),
    (ApiKey::DeleteGroups, include_str!("fixtures/delete_groups.txt")),
    (ApiKey::ElectLeaders, include_str!("fixtures/elect_leaders.txt")),
    (ApiKey::IncrementalAlterConfigs, include_str!("fixtures/incremental_alter_configs.txt")),
    (
        ApiKey::AlterPartitionReassignments,
        include_str!("fixtures/alter_partition_reassignments.txt"),
    ),
    (ApiKey::ListPartitionReassignments, include_str!("fixtures/list_partition_reassignments.txt")),
    (ApiKey::OffsetDelete, include_str!("fixtures/offset_delete.txt")),
    (ApiKey::DescribeClientQuotas, include_str!("fixtures/describe_client_quotas.txt")),
    (ApiKey::AlterClientQuotas, include_str!("fixtures/alter_client_quotas.txt")),
    (
        ApiKey::DescribeUserScramCredentials,
        include_str!("fixtures/describe_user_scram_credentials.txt"),
    ),
    (ApiKey::AlterUserScramCredentials, include_str!("fixtures/alter_user_scram_credentials.txt")),
    (ApiKey::DescribeQuorum, include_str!("fixtures/describe_quorum.txt")),
    (ApiKey::UpdateFeatures, include_str!("fixtures/update_features.txt")),
    (ApiKey::DescribeCluster, include_str!("fixtures/describe_cluster.txt")),
    (ApiKey::DescribeProducers, include_str!("fixtures/describe_producers.txt")),
    (ApiKey::UnregisterBroker, include_str!("fixtures/unregister_broker.txt")),
    (ApiKey::DescribeTransactions, include_str!("fixtures/describe_transactions.txt")),
    (ApiKey::ListTransactions, include_str!("fixtures/list_transactions.txt")),
    (ApiKey::ConsumerGroupHeartbeat, include_str!("fixtures/consumer_group_heartbeat.txt")),
    (ApiKey::ConsumerGroupDescribe, include_str!("fixtures/consumer_group_describe.txt")),
    (ApiKey::ListConfigResources, include_str!("fixtures/list_config_resources.txt")),
    (ApiKey::DescribeTopicPartitions, include_str!("fixtures/describe_topic_partitions.txt")),
    (ApiKey::AddRaftVoter, include_str!("fixtures/add_raft_voter.txt")),
    (ApiKey::RemoveRaftVoter, include_str!("fixtures/remove_raft_voter.txt")),
];

pub(crate) fn golden() -> Vec<Golden> {
    let lines = FIXTURES.iter().flat_map(|(key, text)| text.lines().map(|line| (*key, line)));
    lines.map(|(key, line)| parse(key, line)).collect()
}

fn parse(key: ApiKey, line: &str) -> Golden {
    let mut words = line.split(' ');
    let mut word = || words.next().expect("a fixture has four words");
    let (direction, version, variant, hex) = (word(), word(), word(), word());
    let bytes = hex.as_bytes().chunks(2).map(|pair| {
        let pair = std::str::from_utf8(pair).expect("hex is ASCII");
        u8::from_str_radix(pair, 16).expect("fixtures are hex")
    });
    Golden {
        key,
        is_request: direction == "request",
        version: version.parse().expect("a version is a number"),
        label: format!("{key:?} {direction} {version} {variant}"),
        bytes: bytes.collect(),
    }
}

fn chain_of(parts: &[&[u8]]) -> Chain {
    let mut chain = Chain::new();
    parts.iter().for_each(|part| chain.push(Slice::copy_of(part)));
    chain
}

fn entrance(key: ApiKey, is_request: bool) -> &'static Entrance {
    let mut entrances = ENTRANCES.iter();
    entrances
        .find(|entrance| entrance.key == key && entrance.is_request == is_request)
        .expect("every API has both entrances")
}

fn pass(encoder: &mut Encoder, golden: &Golden, frame: &Chain) -> Outcome {
    (entrance(golden.key, golden.is_request).pass)(encoder, frame, golden.version)
}

fn expect_same(golden: &Golden, outcome: Outcome, how: &str) {
    let Outcome::Written(chain) = outcome else {
        panic!("{} {how}: {outcome:?}", golden.label);
    };
    let written = chain.to_vec();
    let (length, body) = written.split_at(4);
    assert_eq!(body, golden.bytes, "{} {how}", golden.label);
    assert_eq!(length, u32::try_from(body.len()).expect("small").to_be_bytes());
}

#[test]
fn every_golden_frame_comes_out_as_it_went_in() {
    let mut encoder = Encoder::new(Pool::new(1 << 20));
    for golden in golden() {
        let outcome = pass(&mut encoder, &golden, &chain_of(&[&golden.bytes]));
        expect_same(&golden, outcome, "whole");
    }
}

#[test]
fn a_frame_cut_in_two_anywhere_reads_the_same() {
    let mut encoder = Encoder::new(Pool::new(1 << 20));
    for golden in golden() {
        for cut in 1..golden.bytes.len() {
            let (front, back) = golden.bytes.split_at(cut);
            let outcome = pass(&mut encoder, &golden, &chain_of(&[front, back]));
            expect_same(&golden, outcome, &format!("cut at {cut}"));
        }
    }
}

#[test]
fn a_frame_in_single_bytes_reads_the_same() {
    let mut encoder = Encoder::new(Pool::new(1 << 20));
    for golden in golden() {
        let parts: Vec<&[u8]> = golden.bytes.chunks(1).collect();
        let outcome = pass(&mut encoder, &golden, &chain_of(&parts));
        expect_same(&golden, outcome, "in bytes");
    }
}

#[test]
fn a_frame_that_ends_early_is_refused() {
    let mut encoder = Encoder::new(Pool::new(1 << 20));
    for golden in golden() {
        for length in 0..golden.bytes.len() {
            let (front, _) = golden.bytes.split_at(length);
            let outcome = pass(&mut encoder, &golden, &chain_of(&[front]));
            let refused = matches!(outcome, Outcome::Refused(_));
            assert!(refused, "{} ends at {length}: {outcome:?}", golden.label);
        }
    }
}

#[test]
fn every_served_version_of_an_api_with_fixtures_is_golden() {
    let golden = golden();
    let lacking = SERVED_APIS.len() - FIXTURES.len();
    assert_eq!(lacking, 11, "only the APIs of telemetry, share groups and streams have none");
    for api in FIXTURES.iter().map(|(key, _)| key.api()) {
        for version in (api.min..=api.max).filter(|version| api.key.serves(*version)) {
            for is_request in [true, false] {
                let frames = golden.iter().filter(|golden| {
                    (golden.key, golden.version, golden.is_request)
                        == (api.key, version, is_request)
                });
                assert_eq!(frames.count(), 3, "{:?} {version}", api.key);
            }
        }
    }
}

fn golden_of(key: ApiKey, version: i16, label_end: &str) -> Golden {
    let mut golden = golden().into_iter();
    golden
        .find(|golden| {
            golden.key == key && golden.version == version && golden.label.ends_with(label_end)
        })
        .expect("a fixture of that name")
}

#[test]
fn bytes_behind_a_request_are_ignored_and_behind_a_response_refused() {
    let mut encoder = Encoder::new(Pool::new(1 << 20));
    for key in [ApiKey::Produce, ApiKey::Metadata] {
        for version in [8, 9] {
            let request = golden_of(key, version, &format!("request {version} filled"));
            let outcome = pass(&mut encoder, &request, &chain_of(&[&request.bytes, b"more"]));
            expect_same(&request, outcome, "with more behind it");
            let response = golden_of(key, version, &format!("response {version} filled"));
            let outcome = pass(&mut encoder, &response, &chain_of(&[&response.bytes, b"more"]));
            assert!(matches!(outcome, Outcome::Refused(DecodeError::TrailingBytes(4))));
        }
    }
}

#[test]
fn tagged_fields_that_nobody_knows_are_stepped_over() {
    let mut encoder = Encoder::new(Pool::new(1 << 20));
    for (key, version) in [(ApiKey::Produce, 9), (ApiKey::Fetch, 12), (ApiKey::ApiVersions, 4)] {
        let golden = golden_of(key, version, "default");
        let (end, front) = golden.bytes.split_last().expect("not empty");
        assert_eq!(*end, 0, "a default request ends without tagged fields");
        let outcome = pass(&mut encoder, &golden, &chain_of(&[front, &[1, 0x63, 2, 0xaa, 0xbb]]));
        expect_same(&golden, outcome, "with a tag");
    }
}

#[test]
fn null_records_read_as_none() {
    let golden = golden_of(ApiKey::Produce, 3, "request 3 null");
    let (front, _) = golden.bytes.split_at(golden.bytes.len() - 16);
    let frame = chain_of(&[front, &(-1_i32).to_be_bytes()]);
    let mut cursor = Cursor::new(&frame);
    let header = RequestHeader::read(&mut cursor).expect("well formed");
    let request = ProduceRequest::read(cursor, header.version).expect("well formed");
    let Some(Item::Partition(partition)) = request.topics.iter().nth(1) else {
        panic!("one topic, one partition");
    };
    assert!(partition.records.is_empty());
}

/// 100 MiB of empty partitions were 17 million entries, each with an answer.
#[test]
fn more_partitions_than_there_may_be_are_refused() {
    use super::{Grouped, Topic, produce::PartitionProduceData};
    use millrace_base::limits::PARTITIONS_MAX;

    let read = |topics: &[Topic<'_>]| {
        let count = topics.iter().map(|topic| topic.partitions).sum::<usize>();
        let partitions = vec![PartitionProduceData::default(); count];
        let topics = Grouped::Values { topics, partitions: &partitions };
        let request = ProduceRequest { topics, ..ProduceRequest::default() };
        let header =
            RequestHeader { key: ApiKey::Produce, version: 12, correlation_id: 1, client_id: None };
        let frame = Encoder::new(Pool::new(4 << 20)).request(&header, &request).expect("fits");
        let frame = frame.sub(4..frame.len());
        let mut cursor = Cursor::new(&frame);
        RequestHeader::read(&mut cursor).expect("well formed");
        ProduceRequest::read(cursor, 12).map(drop)
    };
    let topic = |partitions| Topic { partitions, ..Topic::default() };
    assert_eq!(read(&[topic(PARTITIONS_MAX - 1), topic(1)]), Ok(()));
    assert_eq!(read(&[topic(PARTITIONS_MAX), topic(1)]), Err(DecodeError::Length));
    assert_eq!(read(&vec![topic(0); PARTITIONS_MAX]), Ok(()));
    assert_eq!(read(&vec![topic(0); PARTITIONS_MAX + 1]), Err(DecodeError::Length));
}
