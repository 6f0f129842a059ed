//! The rules of the APIs for idempotent and transactional producers.

use millrace_engine::acl::{CLUSTER_NAME, Operation, Resource, ResourceType};

use super::{Admitted, Check, Rule, Verdict, split, whole};
use crate::{
    handler::shared::filled,
    wire::{
        EncodedList, ErrorCode,
        typed::{
            add_offsets_to_txn::{AddOffsetsToTxnRequest, AddOffsetsToTxnResponse},
            add_partitions_to_txn::{
                AddPartitionsToTxnPartitionResult, AddPartitionsToTxnRequest,
                AddPartitionsToTxnResponse, AddPartitionsToTxnTopicResult,
            },
            describe_transactions::{
                DescribeTransactionsRequest, DescribeTransactionsResponse, TransactionState,
            },
            end_txn::{EndTxnRequest, EndTxnResponse},
            init_producer_id::{InitProducerIdRequest, InitProducerIdResponse},
            list_transactions::{ListTransactionsRequest, ListTransactionsResponse},
            write_txn_markers::{
                WritableTxnMarkerPartitionResult, WritableTxnMarkerResult,
                WritableTxnMarkerTopicResult, WriteTxnMarkersRequest, WriteTxnMarkersResponse,
            },
        },
    },
};

impl Rule<InitProducerIdResponse> for InitProducerIdRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<InitProducerIdResponse> {
        let decision = match &self.transactional_id {
            Some(id) => {
                check.guard.require(Operation::Write, ResourceType::TransactionalId.named(id))
            }
            None if check.guard.allows_any(Operation::Write, ResourceType::Topic) => Ok(()),
            None => check.row(CLUSTER_NAME),
        };
        whole(decision, |error| {
            filled!(InitProducerIdResponse {
                error_code: error,
                producer_id: -1,
                producer_epoch: -1
            })
        })
    }
}

/// All partitions are added, or none.
impl Rule<AddPartitionsToTxnResponse> for AddPartitionsToTxnRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<AddPartitionsToTxnResponse> {
        let (id, topics) =
            (check.row(&self.v3_and_below_transactional_id), &self.v3_and_below_topics);
        let decide = |name: &str| id.and_then(|()| check.topic(Operation::Write, name));
        let decisions: Vec<_> = topics.iter().map(|topic| decide(&topic.name)).collect();
        if id.is_ok() && decisions.iter().all(Result::is_ok) {
            return Ok(Admitted::WHOLE);
        }
        let results = topics.iter().zip(decisions).map(|(topic, decision)| {
            let error = decision.err().unwrap_or(ErrorCode::OperationNotAttempted).code();
            let partitions = topic.partitions.iter().map(|it| {
                filled!(AddPartitionsToTxnPartitionResult {
                    partition_index: *it,
                    partition_error_code: error
                })
            });
            filled!(AddPartitionsToTxnTopicResult {
                name: topic.name.clone(),
                results_by_partition: partitions.collect()
            })
        });
        Err(Box::new(filled!(AddPartitionsToTxnResponse {
            results_by_topic_v3_and_below: results.collect()
        })))
    }
}

impl Rule<AddOffsetsToTxnResponse> for AddOffsetsToTxnRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<AddOffsetsToTxnResponse> {
        let group = ResourceType::Group.named(&self.group_id);
        let both = check
            .row(&self.transactional_id)
            .and_then(|()| check.guard.require(Operation::Read, group));
        whole(both, |error| filled!(AddOffsetsToTxnResponse { error_code: error }))
    }
}

impl Rule<EndTxnResponse> for EndTxnRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<EndTxnResponse> {
        whole(check.row(&self.transactional_id), |error| {
            filled!(EndTxnResponse { error_code: error })
        })
    }
}

impl Rule<WriteTxnMarkersResponse> for WriteTxnMarkersRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<WriteTxnMarkersResponse> {
        if check.guard.allows(Operation::ClusterAction, Resource::CLUSTER) {
            return Ok(Admitted::WHOLE);
        }
        whole(check.row(CLUSTER_NAME), |error| {
            let markers = self.markers.iter().map(|marker| {
                let topics = marker.topics.iter().map(|topic| {
                    let partitions = topic.partition_indexes.iter().map(|it| {
                        filled!(WritableTxnMarkerPartitionResult {
                            partition_index: *it,
                            error_code: error
                        })
                    });
                    filled!(WritableTxnMarkerTopicResult {
                        name: topic.name.clone(),
                        partitions: partitions.collect()
                    })
                });
                filled!(WritableTxnMarkerResult {
                    producer_id: marker.producer_id,
                    topics: topics.collect()
                })
            });
            filled!(WriteTxnMarkersResponse { markers: markers.collect() })
        })
    }
}

impl Rule<DescribeTransactionsResponse> for DescribeTransactionsRequest {
    fn screen(&mut self, check: &Check<'_>) -> Verdict<DescribeTransactionsResponse> {
        let denied = split(
            &mut self.transactional_ids,
            |id| check.row(id),
            |id, error| {
                filled!(TransactionState { transactional_id: id.clone(), error_code: error })
            },
        );
        Ok(Admitted::then(|check, response: &mut DescribeTransactionsResponse| {
            for state in &mut response.transaction_states {
                state.topics.retain(|it| check.guard.sees_topic(&it.topic));
            }
            response.transaction_states.extend(denied);
        }))
    }
}

/// The handler leaves out the IDs that the client may not describe, before it encodes them.
impl Rule<EncodedList<ListTransactionsResponse>> for ListTransactionsRequest {
    fn screen(&mut self, _: &Check<'_>) -> Verdict<EncodedList<ListTransactionsResponse>> {
        Ok(Admitted::WHOLE)
    }
}
