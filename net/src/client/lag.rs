//! The timestamps of records at given offsets, from which a group's lag in time follows.

use std::{
    collections::BTreeMap,
    sync::Arc,
    time::{Duration, Instant},
};

use super::{
    config::{ClientConfig, ConsumerConfig, OffsetReset},
    consumer::Consumer,
    error::Result,
    links::Links,
    security::ClientSecurity,
};

/// Most bytes of a partition at a time: the first batch is enough, and comes whole.
const FETCH_BYTES: i32 = 4 << 10;

/// How long a poll waits, and a broker holds a fetch that finds nothing.
const WAIT_MS: u16 = 100;

/// An offset or a timestamp for each partition.
pub type ByPartition = BTreeMap<(Arc<str>, i32), i64>;

/// Fetches single records for their timestamps.
pub struct TimestampReader {
    consumer: Consumer,
}

impl TimestampReader {
    /// Connects to a bootstrap server.
    ///
    /// # Errors
    /// As [`Consumer::connect`].
    pub fn connect(client: ClientConfig) -> Result<Self> {
        Self::connect_secured(client, &ClientSecurity::default())
    }

    /// As [`TimestampReader::connect`], with TLS and SASL as `security` says.
    ///
    /// # Errors
    /// As [`TimestampReader::connect`], and `Refused` if authentication fails.
    pub fn connect_secured(client: ClientConfig, security: &ClientSecurity) -> Result<Self> {
        Self::connect_through(Links::secured(client, security))
    }

    pub(crate) fn connect_through(links: Links) -> Result<Self> {
        let mut config = ConsumerConfig::new("");
        config.client.clone_from(links.config());
        config.allow_auto_create_topics = false;
        // If its record was deleted, a group would continue with the first one that is left.
        config.auto_offset_reset = OffsetReset::Earliest;
        config.max_partition_fetch_bytes = FETCH_BYTES;
        config.fetch_max_wait_ms = WAIT_MS.into();
        Consumer::connect_through(links, config).map(|consumer| Self { consumer })
    }

    /// The timestamp in ms of the first record at or after each of `offsets`. A partition whose
    /// record does not arrive within `timeout` has no entry.
    ///
    /// # Errors
    /// As [`Consumer::poll`].
    pub fn read(&mut self, mut offsets: ByPartition, timeout: Duration) -> Result<ByPartition> {
        self.assign(&offsets);
        for ((topic, partition), offset) in &offsets {
            self.consumer.seek(topic, *partition, *offset)?;
        }
        let (deadline, mut timestamps) = (Instant::now() + timeout, ByPartition::new());
        while !offsets.is_empty() && Instant::now() < deadline {
            let left = offsets.len();
            self.consumer.poll_each(Duration::from_millis(WAIT_MS.into()), &mut |record| {
                let key = (Arc::from(record.topic), record.partition);
                if offsets.remove(&key).is_some() {
                    timestamps.insert(key, record.timestamp_ms);
                }
            })?;
            if offsets.len() < left {
                self.assign(&offsets);
            }
        }
        self.consumer.assign(&[]);
        Ok(timestamps)
    }

    fn assign(&mut self, offsets: &ByPartition) {
        let partitions: Vec<_> = offsets.keys().map(|(topic, index)| (&**topic, *index)).collect();
        self.consumer.assign(&partitions);
    }
}
