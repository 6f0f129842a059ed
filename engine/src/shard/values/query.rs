//! The results of administrative queries.

use crate::{log::ActiveProducer, shard::failure::Failure, types::TopicPartition};

/// The query of the deprecated `Message::Question`.
#[derive(Clone, Copy, Debug)]
pub enum Query {
    /// The logs that it has open, and the copies that are to take their place.
    Logs,
    /// The producers that the log of a partition of its knows.
    Producers(TopicPartition),
}

/// The response to a [`Query`].
#[derive(Clone, Debug)]
pub enum QueryResponse {
    /// To `Logs`.
    Logs(Vec<OpenLog>),
    /// To `Producers`, by ascending id.
    Producers(Result<Vec<ActiveProducer>, Failure>),
}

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
