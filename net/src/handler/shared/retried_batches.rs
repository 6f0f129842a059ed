//! Keeps a batch that follows a refused one from getting OUT_OF_ORDER_SEQUENCE_NUMBER.
//!
//! A partition can become writable between two pipelined requests, so that the second leaves a gap.
//! librdkafka answers that error with a new producer epoch, and then sends its unacknowledged
//! batches of all partitions again, which duplicates those that an earlier leader has stored. The
//! error of the first request makes it retry both in order instead.

use std::{cell::RefCell, collections::BTreeMap};

use millrace_engine::types::TopicPartition;

use crate::{limits::RETRIED_PARTITIONS_MAX, wire::ErrorCode};

/// An idempotent producer has at most five batches of a partition in flight.
const BATCHES_BEHIND: u8 = 4;

/// The partitions whose last batch on one connection is to be retried, each with that batch's error
/// and the number of later batches that may still get it.
#[derive(Clone, Debug, Default)]
pub(in crate::handler) struct RetriedBatches(RefCell<BTreeMap<TopicPartition, (ErrorCode, u8)>>);

impl RetriedBatches {
    /// The error to send for a batch whose own is `code`. It must be called in the order of the
    /// requests.
    pub(in crate::handler) fn error_for(&self, id: TopicPartition, code: ErrorCode) -> ErrorCode {
        let mut refused = self.0.borrow_mut();
        match refused.remove(&id) {
            Some((earlier, left @ 1..)) if code == ErrorCode::OutOfOrderSequenceNumber => {
                refused.insert(id, (earlier, left - 1));
                return earlier;
            }
            _ if code.is_retriable() => _ = refused.insert(id, (code, BATCHES_BEHIND)),
            _ => {}
        }
        if refused.len() > RETRIED_PARTITIONS_MAX {
            refused.pop_first();
        }
        code
    }
}
