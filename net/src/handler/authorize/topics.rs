//! The rules of the APIs for topics and their partitions.

use millrace_engine::acl::{Operation, Resource, ResourceType};

use super::{Admitted, Check, Rule, Verdict, adding, message, split};
use crate::{
    handler::shared::filled,
    wire::{
        EncodedList, ErrorCode,
        typed::{
            Uuid,
            create_partitions::{
                CreatePartitionsRequest, CreatePartitionsResponse, CreatePartitionsTopicResult,
            },
            create_topics::{CreatableTopicResult, CreateTopicsRequest, CreateTopicsResponse},
            delete_records::{
                DeleteRecordsPartitionResult, DeleteRecordsRequest, DeleteRecordsResponse,
                DeleteRecordsTopicResult,
            },
            delete_topics::{DeletableTopicResult, DeleteTopicsRequest, DeleteTopicsResponse},
            describe_producers::{
                DescribeProducersRequest, DescribeProducersResponse, PartitionResponse,
                TopicResponse,
            },
            describe_topic_partitions::{
                DescribeTopicPartitionsRequest, DescribeTopicPartitionsResponse,
            },
            list_offsets::{
                ListOffsetsPartitionResponse, ListOffsetsRequest, ListOffsetsResponse,
                ListOffsetsTopicResponse,
            },
            metadata::{MetadataRequest, MetadataResponse},
            offset_for_leader_epoch::{
                EpochEndOffset, OffsetForLeaderEpochRequest, OffsetForLeaderEpochResponse,
                OffsetForLeaderTopicResult,
            },
        },
    },
};

/// The handler asks the guard for each topic.
impl Rule<EncodedList<MetadataResponse>> for MetadataRequest {
    fn screen(&mut self, _: &Check<'_>) -> Verdict<EncodedList<MetadataResponse>> {
        Ok(Admitted::WHOLE)
    }
}

/// The handler asks the guard for each topic.
impl Rule<EncodedList<DescribeTopicPartitionsResponse>> for DescribeTopicPartitionsRequest {
    fn screen(&mut self, _: &Check<'_>) -> Verdict<EncodedList<DescribeTopicPartitionsResponse>> {
        Ok(Admitted::WHOLE)
    }
}

impl Rule<ListOffsetsResponse> for ListOffsetsRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<ListOffsetsResponse> {
        let denied = split(
            &mut self.topics,
            |topic| check.row(&topic.name),
            |topic, error| {
                let partitions = topic.partitions.iter().map(|it| {
                    filled!(ListOffsetsPartitionResponse {
                        partition_index: it.partition_index,
                        error_code: error
                    })
                });
                filled!(ListOffsetsTopicResponse {
                    name: topic.name.clone(),
                    partitions: partitions.collect()
                })
            },
        );
        Ok(adding(denied, |response| &mut response.topics))
    }
}

impl Rule<DeleteRecordsResponse> for DeleteRecordsRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<DeleteRecordsResponse> {
        let denied = split(
            &mut self.topics,
            |topic| check.row(&topic.name),
            |topic, error| {
                let partitions = topic.partitions.iter().map(|it| {
                    filled!(DeleteRecordsPartitionResult {
                        partition_index: it.partition_index,
                        error_code: error,
                        low_watermark: -1
                    })
                });
                filled!(DeleteRecordsTopicResult {
                    name: topic.name.clone(),
                    partitions: partitions.collect()
                })
            },
        );
        Ok(adding(denied, |response| &mut response.topics))
    }
}

impl Rule<DescribeProducersResponse> for DescribeProducersRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<DescribeProducersResponse> {
        let denied = split(
            &mut self.topics,
            |topic| check.row(&topic.name),
            |topic, error| {
                let partitions = topic.partition_indexes.iter().map(|it| {
                    filled!(PartitionResponse { partition_index: *it, error_code: error })
                });
                filled!(TopicResponse {
                    name: topic.name.clone(),
                    partitions: partitions.collect()
                })
            },
        );
        Ok(adding(denied, |response| &mut response.topics))
    }
}

impl Rule<OffsetForLeaderEpochResponse> for OffsetForLeaderEpochRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<OffsetForLeaderEpochResponse> {
        if check.guard.allows(Operation::ClusterAction, Resource::CLUSTER) {
            return Ok(Admitted::WHOLE);
        }
        let denied = split(
            &mut self.topics,
            |topic| check.row(&topic.topic),
            |topic, error| {
                let partitions = topic.partitions.iter().map(|it| {
                    filled!(EpochEndOffset { partition: it.partition, error_code: error })
                });
                filled!(OffsetForLeaderTopicResult {
                    topic: topic.topic.clone(),
                    partitions: partitions.collect()
                })
            },
        );
        Ok(adding(denied, |response| &mut response.topics))
    }
}

impl Rule<CreatePartitionsResponse> for CreatePartitionsRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<CreatePartitionsResponse> {
        let denied = split(
            &mut self.topics,
            |topic| check.row(&topic.name),
            |topic, error| {
                filled!(CreatePartitionsTopicResult { name: topic.name.clone(), error_code: error })
            },
        );
        Ok(adding(denied, |response| &mut response.results))
    }
}

impl Rule<CreateTopicsResponse> for CreateTopicsRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<CreateTopicsResponse> {
        let may_create_all = check.guard.allows(Operation::Create, Resource::CLUSTER);
        let denied = split(
            &mut self.topics,
            |topic| if may_create_all { Ok(()) } else { check.row(&topic.name) },
            |topic, error| {
                filled!(CreatableTopicResult {
                    name: topic.name.clone(),
                    error_code: error,
                    error_message: Some(message())
                })
            },
        );
        Ok(Admitted::then(|check, response: &mut CreateTopicsResponse| {
            for topic in response.topics.iter_mut().filter(|topic| topic.error_code == 0) {
                if !check
                    .guard
                    .allows(Operation::DescribeConfigs, ResourceType::Topic.named(&topic.name))
                {
                    topic.topic_config_error_code = ErrorCode::TopicAuthorizationFailed.code();
                    (topic.num_partitions, topic.replication_factor) = (-1, -1);
                    topic.configs = Some(Vec::new());
                }
            }
            response.topics.extend(denied);
        }))
    }
}

impl Rule<DeleteTopicsResponse> for DeleteTopicsRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<DeleteTopicsResponse> {
        if check.guard.allows(Operation::Delete, Resource::CLUSTER) {
            return Ok(Admitted::WHOLE);
        }
        let mut denied = split(
            &mut self.topic_names,
            |name| may_delete(check, name),
            |name, error| {
                filled!(DeletableTopicResult { name: Some(name.clone()), error_code: error })
            },
        );
        denied.extend(split(
            &mut self.topics,
            |topic| match &topic.name {
                Some(name) => may_delete(check, name),
                None if topic.topic_id == Uuid::default() => Err(ErrorCode::InvalidRequest),
                None => check.row(check.name_of(topic.topic_id)?),
            },
            |topic, error| {
                let found =
                    check.name_of(topic.topic_id).ok().filter(|it| check.guard.sees_topic(it));
                filled!(DeletableTopicResult {
                    name: topic.name.clone().or(found.map(Into::into)),
                    topic_id: topic.topic_id,
                    error_code: error
                })
            },
        ));
        Ok(adding(denied, |response| &mut response.responses))
    }
}

/// A client that may describe a topic learns that it does not exist.
fn may_delete(check: &Check<'_>, name: &str) -> Result<(), ErrorCode> {
    check.topic(Operation::Describe, name)?;
    let exists = check.image.topic(name).is_some();
    check.row(name).map_err(|error| if exists { error } else { ErrorCode::UnknownTopicOrPartition })
}
