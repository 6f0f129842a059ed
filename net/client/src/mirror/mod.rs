//! The requests with which a mirror reads stored batches and appends them with their offsets.
//!
//! Each call covers many partitions of one broker, and returns a result for each, in order. Nothing
//! is retried. If a call fails as a whole, drop the connection.

mod append;
mod fetch;
mod lookups;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

pub use append::{Append, Appended, SentAppend};
pub use fetch::{Chunk, SentFetch};
use millrace_base::types::TopicId;

use super::{
    cluster::Cluster,
    config::ClientConfig,
    error::{ClientError, Kind, Result},
    link::Link,
    security::ClientSecurity,
};
use crate::wire::{ApiKey, ErrorCode};

/// Before this version of Metadata (Kafka 2.4), leader epochs can be stale during a reassignment.
const RELIABLE_EPOCHS_SINCE: i16 = 9;

/// A partition and its leader, as metadata showed them.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Leader {
    /// The topic's name.
    pub topic: Arc<str>,
    /// The topic's ID, which is zero before Kafka 2.8.
    pub topic_id: TopicId,
    /// The partition's index.
    pub partition: i32,
    /// The leader epoch, or -1.
    pub epoch: i32,
    /// The leader's `host:port`.
    pub address: Arc<str>,
}

impl Leader {
    /// `None` if the partition is unknown or has no leader.
    #[must_use]
    pub fn of(cluster: &Cluster, (topic, partition): &(Arc<str>, i32)) -> Option<Self> {
        let info = cluster.topics.get(&**topic)?;
        Some(Self {
            topic: topic.clone(),
            topic_id: info.topic_id,
            partition: *partition,
            epoch: info.partition(*partition)?.leader_epoch,
            address: cluster.leader(topic, *partition)?.address().into(),
        })
    }
}

/// A connection to one broker. Responses must be received in the order of their requests.
#[derive(Debug)]
pub struct Connection {
    link: Link,
    timeout: Duration,
    has_epochs: bool,
    throttled_until: Instant,
}

impl Connection {
    /// Connects and authenticates.
    ///
    /// # Errors
    /// As [`Link::open_secured`].
    pub fn open(address: &str, config: &ClientConfig, security: &ClientSecurity) -> Result<Self> {
        let link = Link::open_secured(address, config, security)?;
        let has_epochs = link.versions().pick(ApiKey::Metadata, i16::MAX)? >= RELIABLE_EPOCHS_SINCE;
        let timeout = Duration::from_millis(config.request_timeout_ms);
        Ok(Self { link, timeout, has_epochs, throttled_until: Instant::now() })
    }

    /// Whether all responses must be received before the next request, to renew the SASL session.
    #[must_use]
    pub fn must_drain(&self) -> bool {
        self.link.must_reauthenticate()
    }

    fn deadline(&self) -> Instant {
        Instant::now() + self.timeout
    }

    fn epoch_of(&self, leader: &Leader) -> i32 {
        if self.has_epochs { leader.epoch } else { -1 }
    }
}

fn checked(code: ErrorCode) -> Result<()> {
    if code.is_none() { Ok(()) } else { Err(ClientError::refused(code, None)) }
}

fn missing_partition() -> ClientError {
    ClientError::new(Kind::Protocol, "the broker's response is missing a partition")
}
