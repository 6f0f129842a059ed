//! The settings of transactions, and of the topic that holds their state.

use super::{reader::Reader, topic_table::SEGMENT_BYTES_MIN};

/// All of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct TransactionConfig {
    /// `transaction.max.timeout.ms`.
    pub max_timeout_ms: i32,
    /// `transaction.abort.timed.out.transaction.cleanup.interval.ms`.
    pub timeout_check_interval_ms: u64,
    /// `transactional.id.expiration.ms`.
    pub id_expiration_ms: i64,
    /// `transaction.remove.expired.transaction.cleanup.interval.ms`.
    pub expiry_check_interval_ms: u64,
    /// `millrace.transaction.max.ids`, for each coordinator.
    pub max_ids: usize,
    /// `millrace.transaction.max.open`, for each coordinator.
    pub max_open: usize,
    /// `millrace.transaction.max.partitions`.
    pub max_partitions: usize,
    /// `transaction.state.log.num.partitions`.
    pub topic_partitions: i32,
    /// `transaction.state.log.replication.factor`.
    pub topic_replication_factor: usize,
    /// `transaction.state.log.min.isr`.
    pub topic_min_isr: usize,
    /// `transaction.state.log.segment.bytes`, or the least that a topic may have if that is more.
    pub topic_segment_bytes: i64,
}

pub(super) fn read(reader: &Reader<'_>) -> TransactionConfig {
    TransactionConfig {
        max_timeout_ms: reader.number("transaction.max.timeout.ms"),
        timeout_check_interval_ms: reader
            .number("transaction.abort.timed.out.transaction.cleanup.interval.ms"),
        id_expiration_ms: reader.integer("transactional.id.expiration.ms"),
        expiry_check_interval_ms: reader
            .number("transaction.remove.expired.transaction.cleanup.interval.ms"),
        max_ids: reader.number("millrace.transaction.max.ids"),
        max_open: reader.number("millrace.transaction.max.open"),
        max_partitions: reader.number("millrace.transaction.max.partitions"),
        topic_partitions: reader.number("transaction.state.log.num.partitions"),
        topic_replication_factor: reader.number("transaction.state.log.replication.factor"),
        topic_min_isr: reader.number("transaction.state.log.min.isr"),
        topic_segment_bytes: reader
            .integer("transaction.state.log.segment.bytes")
            .max(SEGMENT_BYTES_MIN),
    }
}
