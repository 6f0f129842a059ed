//! The timestamps of records at given offsets, from which a group's lag in time follows.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use millrace_base::types::lean::LeanCollect;

use super::{
    admin::OffsetSpec,
    config::{ClientConfig, ConsumerConfig, OffsetReset},
    consumer::Consumer,
    error::Result,
    links::Links,
    security::ClientSecurity,
};

/// Most bytes of a partition at a time: the first batch is enough, and comes whole.
const FETCH_BYTES: i32 = 4 << 10;

/// How long a broker holds a fetch that finds nothing.
const WAIT_MS: u16 = 100;

/// An offset or a timestamp for each partition.
pub type ByPartition = BTreeMap<(Arc<str>, i32), i64>;

/// The timestamp of each partition's next record, or `None` if no record is left.
type NextRecords = BTreeMap<(Arc<str>, i32), Option<i64>>;

/// Fetches single records for their timestamps.
pub struct TimestampReader {
    consumer: Consumer,
}

impl TimestampReader {
    /// As [`TimestampReader::connect`], with TLS and SASL as `security` says.
    ///
    /// # Errors
    /// As [`TimestampReader::connect`], and `Refused` if authentication fails.
    pub fn connect_secured(client: ClientConfig, security: &ClientSecurity) -> Result<Self> {
        Self::connect_through(Links::secured(client, security))
    }

    pub fn connect_through(links: Links) -> Result<Self> {
        let mut config = ConsumerConfig::new("");
        config.client.clone_from(links.config());
        config.allow_auto_create_topics = false;
        // If its record was deleted, a group would continue with the first one that is left.
        config.auto_offset_reset = OffsetReset::Earliest;
        config.max_partition_fetch_bytes = FETCH_BYTES;
        config.fetch_max_wait_ms = WAIT_MS.into();
        Consumer::connect_through(links, config).map(|consumer| Self { consumer })
    }

    /// The timestamp in ms of the first record at or after each of `offsets`. A partition has no
    /// entry if it has no such record, or if that does not arrive within `timeout`.
    ///
    /// # Errors
    /// As [`Consumer::poll`].
    pub fn read(&mut self, offsets: ByPartition, timeout: Duration) -> Result<ByPartition> {
        let partitions = offsets.keys().cloned().collect();
        // The ends only shorten the wait. The fetch reports an error that matters.
        let ends = self.consumer.try_offsets(&partitions, OffsetSpec::Latest).unwrap_or_default();
        let ends = ends.into_iter().filter_map(|(key, end)| Some((key, end.ok()?.offset)));
        let found = self.read_before(&offsets, &ends.collect_map(), timeout)?;
        Ok(found.into_iter().filter_map(|(key, it)| Some((key, it?))).collect_map())
    }

    /// As [`TimestampReader::read`], with known high watermarks. An entry is `None` if only
    /// transaction markers or deleted records lie before the partition's end.
    pub fn read_before(
        &mut self,
        offsets: &ByPartition,
        ends: &ByPartition,
        timeout: Duration,
    ) -> Result<NextRecords> {
        let partitions: Vec<_> = offsets.keys().map(|(topic, index)| (&**topic, *index)).collect();
        self.consumer.assign(&partitions);
        for ((topic, partition), offset) in offsets {
            self.consumer.seek(topic, *partition, *offset)?;
        }
        let found = self.consumer.first_timestamps(ends, Instant::now() + timeout);
        self.consumer.assign(&[]);
        found
    }
}
