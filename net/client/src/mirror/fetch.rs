//! Fetches stored bytes as a `read_uncommitted` consumer, with leader epochs and topic IDs.

use std::{
    collections::HashMap,
    ops::Range,
    sync::Arc,
    thread,
    time::{Duration, Instant},
};

use millrace_base::{io::buf::Chain, types::TopicId};

use super::{Connection, Leader, checked};
use crate::{
    error::Result,
    wire::{
        ErrorCode, Grouped, Item, Topic,
        fetch::{FetchPartition, FetchRequest, PartitionData},
    },
};

/// Since this version the client waits out a throttle. Before it, the broker delays the response.
const CLIENT_THROTTLES_SINCE: i16 = 8;

/// Later versions let a follower answer, which only the leader epoch prevents.
const LEADER_ONLY_UNTIL: i16 = 10;

const TOPIC_IDS_SINCE: i16 = 13;

/// A longer throttle is left to the broker to enforce.
const THROTTLE_MAX: Duration = Duration::from_secs(300);

/// What a fetch returned for one partition.
#[derive(Clone, Debug, Default)]
pub struct Chunk {
    /// The stored bytes. The last batch may be cut off.
    pub records: Chain,
    /// From the log start to the high watermark. `None` if throttled or out of range.
    pub offsets: Option<Range<i64>>,
    /// Whether the offset is below the log start or above the log end.
    pub is_out_of_range: bool,
}

/// A fetch whose response has not been received.
#[derive(Debug)]
pub struct SentFetch {
    id: i32,
    version: i16,
    partitions: Vec<(Arc<str>, TopicId, i32)>,
}

impl Connection {
    /// The time before which the broker's quota allows no fetch.
    #[must_use]
    pub fn throttled_until(&self) -> Instant {
        self.throttled_until
    }

    /// Waits out a throttle, and sends a fetch. `wanted` has offsets and byte limits.
    ///
    /// # Errors
    /// If the connection fails, or the broker is older than Kafka 0.11.
    pub fn send_fetch(
        &mut self,
        wanted: &[(&Leader, i64, usize)],
        max_bytes: usize,
        max_wait_ms: i32,
    ) -> Result<SentFetch> {
        thread::sleep(self.throttled_until.saturating_duration_since(Instant::now()));
        let limit = |bytes| i32::try_from(bytes).unwrap_or(i32::MAX);
        let runs = wanted.chunk_by(|a, b| a.0.topic == b.0.topic);
        let topics = Vec::from_iter(runs.map(|run| Topic {
            name: (&*run[0].0.topic).into(),
            topic_id: run[0].0.topic_id,
            partitions: run.len(),
        }));
        let partitions =
            Vec::from_iter(wanted.iter().map(|&(leader, offset, bytes)| FetchPartition {
                current_leader_epoch: self.epoch_of(leader),
                ..FetchPartition::new(leader.partition, offset, limit(bytes))
            }));
        let request = FetchRequest {
            max_wait_ms,
            min_bytes: 1,
            max_bytes: limit(max_bytes),
            topics: Grouped::Values { topics: &topics, partitions: &partitions },
            ..FetchRequest::default()
        };
        let has_ids = self.has_epochs && topics.iter().all(|it| it.topic_id != TopicId::NONE);
        let cap = if has_ids { TOPIC_IDS_SINCE } else { LEADER_ONLY_UNTIL };
        let (id, version) = self.link.send(&request, cap)?;
        let partitions =
            wanted.iter().map(|(it, ..)| (it.topic.clone(), it.topic_id, it.partition));
        Ok(SentFetch { id, version, partitions: partitions.collect() })
    }

    /// Receives the response. `admit` gets its length before it takes memory, and may wait.
    ///
    /// # Errors
    /// If the connection fails, or the whole fetch is rejected.
    pub fn receive_fetch(
        &mut self,
        sent: SentFetch,
        admit: impl FnOnce(usize),
    ) -> Result<Vec<Result<Chunk>>> {
        let frame = self.link.receive_admitted(sent.id, self.deadline(), admit)?;
        let response = self.link.read::<FetchRequest<'_>>(&frame, sent.version)?;
        checked(response.error_code)?;
        if sent.version >= CLIENT_THROTTLES_SINCE {
            let throttle = Duration::from_millis(response.throttle_time_ms.try_into().unwrap_or(0));
            self.throttled_until = Instant::now() + throttle.min(THROTTLE_MAX);
        }
        let has_ids = sent.has_topic_ids();
        let keys = sent.partitions.iter().map(|(name, id, partition)| {
            (if has_ids { &id.0[..] } else { name.as_bytes() }, *partition)
        });
        let places: HashMap<_, usize> = keys.zip(0..).collect();
        let mut chunks = vec![Ok(Chunk::default()); sent.partitions.len()];
        let mut topic = Topic::default();
        for item in response.topics.iter() {
            match item {
                Item::Topic(next) => topic = next,
                Item::Partition(data) => {
                    let topic = if has_ids { &topic.topic_id.0[..] } else { topic.name.as_bytes() };
                    if let Some(&at) = places.get(&(topic, data.index)) {
                        chunks[at] = chunk_of(data);
                    }
                }
            }
        }
        Ok(chunks)
    }
}

impl SentFetch {
    /// Whether the broker rejects the fetch of a topic that was deleted and created again.
    #[must_use]
    pub fn has_topic_ids(&self) -> bool {
        self.version >= TOPIC_IDS_SINCE
    }
}

fn chunk_of(data: PartitionData<'_>) -> Result<Chunk> {
    if data.error_code == ErrorCode::OffsetOutOfRange {
        return Ok(Chunk { is_out_of_range: true, ..Chunk::default() });
    }
    checked(data.error_code)?;
    let end = data.high_watermark;
    let offsets = (end >= 0).then(|| data.log_start_offset.clamp(0, end)..end);
    Ok(Chunk { records: data.records, offsets, is_out_of_range: false })
}
