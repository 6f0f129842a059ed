//! Reads and appends to the topic of the schema registry, on whichever shard or node leads it.
//! The audit log appends to its topic in the same way.
//!
//! It does not know what the records mean. docs/design/schema-registry.md has the safety rules.

mod cursor;
pub(super) mod peer;
mod serve;

use std::sync::{Arc, Weak};

pub use self::cursor::{Chunk, Cursor, Entry, Position, Progress, Seen};
use self::peer::{Ask, SchemaCall};
use crate::{
    batch::{BatchBuilder, BatchOptions, NewRecord},
    io::{Env, race},
    limits::{SCHEMA_BATCH_BYTES_MAX, SCHEMA_CALL_TIMEOUT},
    meta::{SCHEMAS_TOPIC, Topic},
    planted::{Bug, is_planted},
    shard::{
        Shard,
        failure::Failure,
        routing::{RemoteLeaders, Router},
    },
    types::{PartitionIndex, TopicId, TopicPartition},
};

/// The group in which Confluent's registry and Karapace elect their writer.
pub const OTHER_REGISTRY_GROUP: &str = "schema-registry";

/// The key of a record that every registry skips.
const NOOP_KEY: &[u8] = br#"{"keytype":"NOOP","magic":0}"#;

/// The records of one change, as one batch.
#[derive(Clone, Debug)]
pub struct Change(Vec<u8>);

impl Change {
    /// From keys and values, of which `None` is a tombstone. `None` if there are no records.
    pub fn new<'a>(
        records: impl IntoIterator<Item = (&'a [u8], Option<&'a [u8]>)>,
        timestamp_ms: i64,
    ) -> Option<Self> {
        let (mut builder, mut bytes) = (BatchBuilder::new(), Vec::new());
        for (key, value) in records {
            builder.push(&NewRecord { timestamp_ms, key: Some(key), value, headers: &[] }).ok()?;
        }
        builder.finish(&BatchOptions::default(), &mut bytes).ok().map(|_| Self(bytes))
    }

    /// The size of its batch.
    #[must_use]
    pub fn bytes(&self) -> usize {
        self.0.len()
    }

    /// The largest batch that the registry appends to `topic`.
    #[must_use]
    pub fn bytes_max(topic: &Topic) -> usize {
        let segment_bytes = usize::try_from(topic.config.segment_bytes).unwrap_or(usize::MAX);
        topic.config.max_message_bytes.min(segment_bytes).min(SCHEMA_BATCH_BYTES_MAX)
    }
}

/// One shard's access to the topic. Each call ends within seconds, and can be repeated.
pub struct SchemaLog<E: Env> {
    shard: Shard<E>,
}

impl<E: Env> SchemaLog<E> {
    /// It keeps `shard` alive.
    #[must_use]
    pub fn new(shard: Shard<E>) -> Self {
        Self { shard }
    }

    /// The next committed records after `position`. If the topic does not exist in this node's
    /// metadata, the chunk is empty and has no topic.
    pub async fn read(&self, position: Position) -> Result<Chunk, Failure> {
        let Some(topic) = self.shard.image().topic(SCHEMAS_TOPIC).map(|it| it.id) else {
            return Ok(Chunk::default());
        };
        let Position { offset, last_epoch, .. } = position.within(topic);
        // Until the cluster's level allows a registry, every request must get here to raise it.
        let token = self.shard.image().supports_registry().then(|| Arc::new(()));
        let unchanged = token.as_ref().map_or_else(Weak::new, Arc::downgrade);
        let ask = Ask::Read { offset, last_epoch, token };
        let response = self.call(first_partition(topic), ask).await?;
        let chunk = Chunk::decode(topic, &response).map_err(|_| Failure::Invalid)?;
        Ok(Chunk { unchanged, is_only_replica: !self.shard.image().is_replicated(), ..chunk })
    }

    /// Succeeds when `change` is committed. It fails with [`Failure::OffsetOutOfRange`] if the log
    /// has changed since `position`. After any other failure, the change may still be stored.
    pub async fn append(&self, position: Position, change: Change) -> Result<(), Failure> {
        let (end, epoch) = (position.offset, position.leader_epoch);
        let ask = Ask::Append { end, epoch, batch: change.0 };
        self.call(first_partition(position.topic), ask).await.map(drop)
    }

    /// Commits a record that changes nothing. A read that follows sees every change that was
    /// acknowledged before, even if this node knows only a leader that has been replaced.
    pub async fn barrier(&self, topic: TopicId) -> Result<(), Failure> {
        if is_planted(Bug::TrustSchemaLeader) {
            return Ok(());
        }
        self.call(first_partition(topic), Ask::Barrier).await.map(drop)
    }

    /// Succeeds when `events` are committed in the audit log, with this node's ID as their key.
    /// After a failure they may still be stored.
    pub async fn append_audit_events(
        &self,
        target: TopicPartition,
        events: &[String],
        is_retry: bool,
    ) -> Result<(), Failure> {
        let image = self.shard.image();
        // An older node would take the call for a corrupt frame.
        image.supports_audit_log().then_some(()).ok_or(Failure::NotOwner)?;
        let key = image.node_id().0.to_string();
        let records = events.iter().map(|it| (key.as_bytes(), Some(it.as_bytes())));
        let batch = Change::new(records, self.shard.env().wall_ms()).ok_or(Failure::Invalid)?.0;
        self.call(target, Ask::Audit { is_retry, batch }).await.map(drop)
    }

    /// Whether [`OTHER_REGISTRY_GROUP`] has members.
    pub async fn has_other_registry(&self) -> Result<bool, Failure> {
        match self.shard.coordinator_of(OTHER_REGISTRY_GROUP) {
            Some(coordinator) => Ok(self.call(coordinator, Ask::Members).await? == [1]),
            None => Ok(false),
        }
    }

    async fn call(&self, target: TopicPartition, ask: Ask) -> Result<Vec<u8>, Failure> {
        let (router, call) = (Router::new(self.shard.clone()), SchemaCall { target, ask });
        let leaders = router.remote_leaders();
        let calling = Box::pin(async {
            if leaders.leads_here(target) {
                let response = router.ask(router.owner(target), call).await;
                return response.unwrap_or(Err(Failure::NotOwner));
            }
            // An older node would take the call for a corrupt frame.
            match self.shard.image().supports_registry() {
                true => leaders.call_remote_leader(target, call.encode()).await,
                false => Err(Failure::NotOwner),
            }
        });
        let timeout = self.shard.env().sleep(SCHEMA_CALL_TIMEOUT);
        race(calling, timeout).await.unwrap_or(Err(Failure::Busy))
    }
}

fn first_partition(topic: TopicId) -> TopicPartition {
    TopicPartition { topic, partition: PartitionIndex(0) }
}
