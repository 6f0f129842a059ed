//! Topics and their partitions, as they are made, described and moved.

use millrace_net::wire::{
    ApiKey, ErrorCode,
    typed::{
        alter_partition_reassignments::{
            AlterPartitionReassignmentsRequest, ReassignablePartition, ReassignableTopic,
        },
        create_partitions::{
            CreatePartitionsAssignment, CreatePartitionsRequest, CreatePartitionsTopic,
        },
        create_topics::{
            CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig, CreateTopicsRequest,
        },
        delete_topics::{DeleteTopicState, DeleteTopicsRequest},
        describe_topic_partitions::{DescribeTopicPartitionsRequest, TopicRequest},
        elect_leaders::{ElectLeadersRequest, TopicPartitions},
        list_partition_reassignments::{
            ListPartitionReassignmentsRequest, ListPartitionReassignmentsTopics,
        },
        metadata::{MetadataRequest, MetadataRequestTopic},
        uuid,
    },
};

use super::{Exchange, Stage, filled, read, stage::RECORDS, whole_or_parts};

/// A topic that gets more and more partitions.
pub(super) const GROWING: &str = "growing";
/// One that is made again and again, and one that is deleted so.
const MADE: &str = "made";
const DELETED: &str = "deleted";

/// How long anything here may take, in milliseconds.
const TIMEOUT_MS: i32 = 30_000;

/// From this version on topics are asked for by their ids.
const DESCRIBED_BY_ID_SINCE: i16 = 12;
/// From this version on topics to delete are named one by one, or by their ids.
const DELETED_BY_ID_SINCE: i16 = 6;
/// Before this version every topic that is asked for may be made.
const ONLY_DESCRIBES_SINCE: i16 = 4;

pub(super) const EXCHANGES: &[Exchange] = &[
    Exchange {
        key: ApiKey::Metadata,
        request: metadata,
        codes: |answer, version| {
            read::<MetadataRequest>(answer, version, |answer| {
                let topics = answer.topics.iter().flat_map(|topic| {
                    let partitions = topic.partitions.iter().map(|partition| partition.error_code);
                    whole_or_parts(topic.error_code, partitions)
                });
                whole_or_parts(answer.error_code, topics)
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::DescribeTopicPartitions,
        request: describe_topic_partitions,
        codes: |answer, version| {
            read::<DescribeTopicPartitionsRequest>(answer, version, |answer| {
                let topics = answer.topics.iter().flat_map(|topic| {
                    let partitions = topic.partitions.iter().map(|partition| partition.error_code);
                    whole_or_parts(topic.error_code, partitions)
                });
                topics.collect()
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::CreateTopics,
        request: create_topics,
        codes: |answer, version| {
            read::<CreateTopicsRequest>(answer, version, |answer| {
                answer.topics.iter().map(|topic| topic.error_code).collect()
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::DeleteTopics,
        request: delete_topics,
        codes: |answer, version| {
            read::<DeleteTopicsRequest>(answer, version, |answer| {
                answer.responses.iter().map(|topic| topic.error_code).collect()
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::CreatePartitions,
        request: create_partitions,
        codes: |answer, version| {
            read::<CreatePartitionsRequest>(answer, version, |answer| {
                answer.results.iter().map(|topic| topic.error_code).collect()
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::ElectLeaders,
        request: elect_leaders,
        codes: |answer, version| {
            read::<ElectLeadersRequest>(answer, version, |answer| {
                let topics = answer.replica_election_results.iter();
                let partitions = topics.flat_map(|topic| &topic.partition_result);
                whole_or_parts(answer.error_code, partitions.map(|it| it.error_code))
            })
        },
        // The only replica leads.
        expected: ErrorCode::ElectionNotNeeded,
    },
    Exchange {
        key: ApiKey::AlterPartitionReassignments,
        request: alter_partition_reassignments,
        codes: |answer, version| {
            read::<AlterPartitionReassignmentsRequest>(answer, version, |answer| {
                let partitions = answer.responses.iter().flat_map(|topic| &topic.partitions);
                whole_or_parts(answer.error_code, partitions.map(|it| it.error_code))
            })
        },
        expected: ErrorCode::None,
    },
    Exchange {
        key: ApiKey::ListPartitionReassignments,
        request: list_partition_reassignments,
        codes: |answer, version| {
            read::<ListPartitionReassignmentsRequest>(answer, version, |answer| {
                vec![answer.error_code]
            })
        },
        expected: ErrorCode::None,
    },
];

fn metadata(stage: &mut Stage, version: i16) -> Vec<u8> {
    let topic = if version < DESCRIBED_BY_ID_SINCE {
        filled!(MetadataRequestTopic { name: Some(RECORDS.into()) })
    } else {
        filled!(MetadataRequestTopic { name: None, topic_id: uuid(stage.topic_id) })
    };
    let request = filled!(MetadataRequest {
        topics: Some(vec![topic]),
        allow_auto_topic_creation: version < ONLY_DESCRIBES_SINCE,
    });
    stage.frame(version, &request)
}

fn describe_topic_partitions(stage: &mut Stage, version: i16) -> Vec<u8> {
    let topic = filled!(TopicRequest { name: RECORDS.into() });
    let request = filled!(DescribeTopicPartitionsRequest { topics: vec![topic] });
    stage.frame(version, &request)
}

/// It says where each partition is to be, so that no number that damage puts there makes thousands.
fn create_topics(stage: &mut Stage, version: i16) -> Vec<u8> {
    let _ = stage.link.delete_topic(MADE);
    let assignment =
        filled!(CreatableReplicaAssignment { partition_index: 0, broker_ids: vec![stage.node_id] });
    let config =
        filled!(CreatableTopicConfig { name: "retention.ms".into(), value: Some("1".into()) });
    let topic = filled!(CreatableTopic {
        name: MADE.into(),
        num_partitions: -1,
        replication_factor: -1,
        assignments: vec![assignment],
        configs: vec![config],
    });
    let request = filled!(CreateTopicsRequest { topics: vec![topic], timeout_ms: TIMEOUT_MS });
    stage.frame(version, &request)
}

fn delete_topics(stage: &mut Stage, version: i16) -> Vec<u8> {
    let _ = stage.link.create_topic(DELETED, 1);
    let request = if version < DELETED_BY_ID_SINCE {
        filled!(DeleteTopicsRequest { topic_names: vec![DELETED.into()], timeout_ms: TIMEOUT_MS })
    } else {
        let topic = filled!(DeleteTopicState { name: Some(DELETED.into()) });
        filled!(DeleteTopicsRequest { topics: vec![topic], timeout_ms: TIMEOUT_MS })
    };
    stage.frame(version, &request)
}

/// As [`create_topics`], for one more partition.
fn create_partitions(stage: &mut Stage, version: i16) -> Vec<u8> {
    let (node_id, _, partitions) = stage.describe(GROWING);
    let assignment = filled!(CreatePartitionsAssignment { broker_ids: vec![node_id] });
    let topic = filled!(CreatePartitionsTopic {
        name: GROWING.into(),
        count: i32::try_from(partitions + 1).expect("few"),
        assignments: Some(vec![assignment]),
    });
    let request = filled!(CreatePartitionsRequest { topics: vec![topic], timeout_ms: TIMEOUT_MS });
    stage.frame(version, &request)
}

fn elect_leaders(stage: &mut Stage, version: i16) -> Vec<u8> {
    let topic = filled!(TopicPartitions { topic: RECORDS.into(), partitions: vec![0, 1] });
    let request = filled!(ElectLeadersRequest {
        topic_partitions: Some(vec![topic]),
        timeout_ms: TIMEOUT_MS,
    });
    stage.frame(version, &request)
}

fn alter_partition_reassignments(stage: &mut Stage, version: i16) -> Vec<u8> {
    let partition =
        filled!(ReassignablePartition { partition_index: 0, replicas: Some(vec![stage.node_id]) });
    let topic = filled!(ReassignableTopic { name: RECORDS.into(), partitions: vec![partition] });
    let request =
        filled!(AlterPartitionReassignmentsRequest { topics: vec![topic], timeout_ms: TIMEOUT_MS });
    stage.frame(version, &request)
}

fn list_partition_reassignments(stage: &mut Stage, version: i16) -> Vec<u8> {
    let topic = filled!(ListPartitionReassignmentsTopics {
        name: RECORDS.into(),
        partition_indexes: vec![0, 1],
    });
    let request = filled!(ListPartitionReassignmentsRequest {
        topics: Some(vec![topic]),
        timeout_ms: TIMEOUT_MS,
    });
    stage.frame(version, &request)
}
