//! The rules of the APIs for committed offsets, which need a group and topics.

use std::collections::BTreeSet;

use millrace_engine::{
    acl::{Operation, ResourceType},
    types::lean::LeanCollect,
};

use super::{Admitted, Check, Rule, Verdict, adding, split, whole};
use crate::{
    handler::{
        api::groups::{GROUP_ERROR_SINCE, MANY_GROUPS_SINCE, TOPIC_IDS_SINCE},
        shared::filled,
    },
    wire::{
        ErrorCode,
        typed::{
            Uuid,
            offset_commit::{
                OffsetCommitRequest, OffsetCommitResponse, OffsetCommitResponsePartition,
                OffsetCommitResponseTopic,
            },
            offset_delete::{
                OffsetDeleteRequest, OffsetDeleteResponse, OffsetDeleteResponsePartition,
                OffsetDeleteResponseTopic,
            },
            offset_fetch::{
                OffsetFetchRequest, OffsetFetchRequestTopic, OffsetFetchResponse,
                OffsetFetchResponseGroup, OffsetFetchResponsePartition,
                OffsetFetchResponsePartitions, OffsetFetchResponseTopic, OffsetFetchResponseTopics,
            },
            txn_offset_commit::{
                TxnOffsetCommitRequest, TxnOffsetCommitResponse, TxnOffsetCommitResponsePartition,
                TxnOffsetCommitResponseTopic,
            },
        },
    },
};

/// The handler does nothing if no topic is left.
impl Rule<OffsetCommitResponse> for OffsetCommitRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<OffsetCommitResponse> {
        let group = check.row(&self.group_id);
        let denied = split(
            &mut self.topics,
            |topic| {
                group.and_then(|()| {
                    check.topic(Operation::Read, name_in(check, &topic.name, topic.topic_id)?)
                })
            },
            |topic, error| {
                let partitions = topic.partitions.iter().map(|it| {
                    filled!(OffsetCommitResponsePartition {
                        partition_index: it.partition_index,
                        error_code: error
                    })
                });
                filled!(OffsetCommitResponseTopic {
                    name: topic.name.clone(),
                    topic_id: topic.topic_id,
                    partitions: partitions.collect()
                })
            },
        );
        Ok(adding(denied, |response| &mut response.topics))
    }
}

/// The handler does nothing if no topic is left.
impl Rule<TxnOffsetCommitResponse> for TxnOffsetCommitRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<TxnOffsetCommitResponse> {
        let group = ResourceType::Group.named(&self.group_id);
        let both = check
            .row(&self.transactional_id)
            .and_then(|()| check.guard.require(Operation::Read, group));
        let denied = split(
            &mut self.topics,
            |topic| both.and_then(|()| check.topic(Operation::Read, &topic.name)),
            |topic, error| {
                let partitions = topic.partitions.iter().map(|it| {
                    filled!(TxnOffsetCommitResponsePartition {
                        partition_index: it.partition_index,
                        error_code: error
                    })
                });
                filled!(TxnOffsetCommitResponseTopic {
                    name: topic.name.clone(),
                    partitions: partitions.collect()
                })
            },
        );
        Ok(adding(denied, |response| &mut response.topics))
    }
}

impl Rule<OffsetDeleteResponse> for OffsetDeleteRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<OffsetDeleteResponse> {
        whole(check.row(&self.group_id), |error| {
            filled!(OffsetDeleteResponse { error_code: error })
        })?;
        let denied = split(
            &mut self.topics,
            |topic| check.topic(Operation::Read, &topic.name),
            |topic, error| {
                let partitions = topic.partitions.iter().map(|it| {
                    filled!(OffsetDeleteResponsePartition {
                        partition_index: it.partition_index,
                        error_code: error
                    })
                });
                filled!(OffsetDeleteResponseTopic {
                    name: topic.name.clone(),
                    partitions: partitions.collect()
                })
            },
        );
        Ok(adding(denied, |response| &mut response.topics))
    }
}

impl Rule<OffsetFetchResponse> for OffsetFetchRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<OffsetFetchResponse> {
        if check.version < MANY_GROUPS_SINCE {
            return screen_one_group(self, check);
        }
        let denied = split(
            &mut self.groups,
            |group| check.row(&group.group_id),
            |group, error| {
                filled!(OffsetFetchResponseGroup {
                    group_id: group.group_id.clone(),
                    error_code: error
                })
            },
        );
        let listings = self.groups.iter().filter(|group| group.topics.is_none());
        let listings: BTreeSet<_> = listings.map(|group| group.group_id.clone()).collect_set();
        Ok(Admitted::then(move |check, response: &mut OffsetFetchResponse| {
            for group in &mut response.groups {
                if listings.contains(&group.group_id) {
                    group.topics.retain(|topic| check.guard.sees_topic(&topic.name));
                } else {
                    group.topics.iter_mut().for_each(|topic| blank_if_denied(check, topic));
                }
            }
            response.groups.extend(denied);
        }))
    }
}

fn screen_one_group(
    request: &mut OffsetFetchRequest,
    check: &Check<'_>,
) -> Verdict<OffsetFetchResponse> {
    let denial = |topic: &OffsetFetchRequestTopic, error| {
        let partitions = topic.partition_indexes.iter().map(|it| {
            filled!(OffsetFetchResponsePartition {
                partition_index: *it,
                committed_offset: -1,
                error_code: error
            })
        });
        filled!(OffsetFetchResponseTopic {
            name: topic.name.clone(),
            partitions: partitions.collect()
        })
    };
    whole(check.row(&request.group_id), |error| {
        if check.version >= GROUP_ERROR_SINCE {
            return filled!(OffsetFetchResponse { error_code: error });
        }
        let topics = request.topics.iter().flatten().map(|topic| denial(topic, error));
        filled!(OffsetFetchResponse { topics: topics.collect() })
    })?;
    let Some(topics) = &mut request.topics else {
        return Ok(Admitted::then(|check, response: &mut OffsetFetchResponse| {
            response.topics.retain(|topic| check.guard.sees_topic(&topic.name));
        }));
    };
    let denied = split(topics, |topic| check.topic(Operation::Describe, &topic.name), denial);
    Ok(adding(denied, |response| &mut response.topics))
}

fn blank_if_denied(check: &Check<'_>, topic: &mut OffsetFetchResponseTopics) {
    let name = name_in(check, &topic.name, topic.topic_id);
    let Err(error) = name.and_then(|name| check.topic(Operation::Describe, name)) else { return };
    for partition in &mut topic.partitions {
        *partition = filled!(OffsetFetchResponsePartitions {
            partition_index: partition.partition_index,
            committed_offset: -1,
            error_code: error.code()
        });
    }
}

/// The name of a topic that newer versions give by its ID.
fn name_in<'a>(check: &Check<'a>, name: &'a str, id: Uuid) -> Result<&'a str, ErrorCode> {
    if check.version >= TOPIC_IDS_SINCE { check.name_of(id) } else { Ok(name) }
}
