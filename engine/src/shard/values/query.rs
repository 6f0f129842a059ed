//! The results of administrative queries.

use crate::types::TopicPartition;

/// A partition's log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct OpenLog {
    /// The partition.
    pub partition: TopicPartition,
    /// The index of its directory in `log.dirs`.
    pub directory: usize,
    /// Bytes of its batches, without space prepared for further ones.
    pub size_bytes: u64,
    /// Of a copy that is to take the log's place: offsets that it lacks, at most. `None` for the
    /// log itself.
    pub copy_lag: Option<i64>,
}
