//! The request that appends batches with their offsets.

use millrace_base::{io::buf::Chain, types::TopicId};

use super::value::{Value, get_list};
use crate::wire::{Cursor, DecodeError, ErrorCode, Sink};

/// The most partitions in one request.
pub(crate) const PARTITIONS_PER_REQUEST: usize = 10_000;

/// Batches for the leader of their partitions. The requests of a connection apply in order.
#[derive(Clone, Debug, Default)]
pub struct AppendRequest {
    /// How long the broker waits for the commit.
    pub timeout_ms: i32,
    /// At most 10,000 entries.
    pub partitions: Vec<AppendPartition>,
}

/// The batches of one partition.
#[derive(Clone, Debug, Default)]
pub struct AppendPartition {
    /// The topic's ID on the target.
    pub topic_id: TopicId,
    /// The partition.
    pub partition: i32,
    /// The first leader epoch of the topic's mirror.
    pub first_epoch: i32,
    /// The source's log start, or -1. The broker deletes the committed records below it.
    pub source_start: i64,
    /// The source's end, or -1. It is used for the metrics.
    pub source_end: i64,
    /// Whether the mirror has stopped copying the partition. It is used for the metrics.
    pub is_stopped: bool,
    /// Whole batches without gaps, from the log end on. Without any, the entry asks for that end.
    pub records: Chain,
}

/// The response to an [`AppendRequest`].
#[derive(Clone, Debug, Default)]
pub struct AppendResponse {
    /// The result of each entry, in the order of the request.
    pub partitions: Vec<AppendResult>,
}

/// The result of an [`AppendPartition`]. After an error, some batches may have been appended.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct AppendResult {
    /// OFFSET_OUT_OF_RANGE if a batch did not start at the log end. POLICY_VIOLATION if the topic
    /// is not being copied. CORRUPT_MESSAGE or INVALID_RECORD if a batch cannot be stored.
    pub error_code: ErrorCode,
    /// Details of the error.
    pub error_message: Option<String>,
    /// Where the mirror continues, or -1. Without an error, all records below it are committed.
    pub log_end: i64,
}

impl Value for AppendRequest {
    fn put<S: Sink>(&self, out: &mut S) {
        self.timeout_ms.put(out);
        self.partitions.put(out);
    }

    fn get(cursor: &mut Cursor<'_>) -> Result<Self, DecodeError> {
        let timeout_ms = cursor.i32()?;
        Ok(Self { timeout_ms, partitions: get_list(cursor, PARTITIONS_PER_REQUEST)? })
    }
}

fields!(
    AppendPartition: topic_id, partition, first_epoch, source_start, source_end, is_stopped, records
);
fields!(AppendResponse: partitions);
fields!(AppendResult: error_code, error_message, log_end);
private_api!(Produce: AppendRequest => AppendResponse);
