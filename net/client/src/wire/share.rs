//! Writes the responses to ShareFetch and ShareAcknowledge. Unlike the typed messages, with which
//! clients read them, it links the log's buffers instead of copying them.

use std::{collections::BTreeMap, ops::Range};

use millrace_base::{io::buf::Chain, types::TopicPartition};

use super::{ApiKey, ErrorCode, Field, LeaderIdAndEpoch, List, Message, NodeEndpoint, Sink};

/// From this version on, a ShareAcknowledge response has the lock duration (KIP-1222).
const RENEW_SINCE: i16 = 2;

/// An error code, with a message if the code alone does not say what to do.
#[derive(Clone, Copy, Debug, Default)]
pub struct Status(pub ErrorCode, pub Option<&'static str>);

impl From<ErrorCode> for Status {
    fn from(code: ErrorCode) -> Self {
        Self(code, None)
    }
}

impl Field for Status {
    fn write<S: Sink>(&self, out: &mut S, _: i16) {
        out.i16(self.0.code());
        out.nullable_string(self.1);
    }
}

/// One partition of either response.
#[derive(Debug, Default)]
pub struct PartitionResult {
    pub fetch: Status,
    pub acknowledge: Status,
    pub current_leader: Option<LeaderIdAndEpoch>,
    pub records: Chain,
    /// The locked offsets with their delivery counts.
    pub acquired: Vec<(Range<i64>, i16)>,
}

impl PartitionResult {
    fn write_acknowledged<S: Sink>(&self, out: &mut S, version: i16) {
        // Kafka leaves both fields at 0 unless the error says that the leader has moved.
        let unset = LeaderIdAndEpoch { leader_id: 0, leader_epoch: 0 };
        self.acknowledge.write(out, version);
        self.current_leader.unwrap_or(unset).write(out, version);
    }

    fn write_fetched<S: Sink>(&self, out: &mut S, version: i16) {
        self.fetch.write(out, version);
        self.write_acknowledged(out, version);
        out.records(&self.records);
        out.length(Some(self.acquired.len()));
        for (offsets, count) in &self.acquired {
            out.i64(offsets.start);
            out.i64(offsets.end - 1);
            out.i16(*count);
            out.tag_count(0);
        }
    }
}

/// The contents of either response.
#[derive(Debug, Default)]
pub struct ShareResponse<'a> {
    pub throttle_time_ms: i32,
    pub status: Status,
    pub lock_duration_ms: i32,
    pub partitions: BTreeMap<TopicPartition, PartitionResult>,
    pub endpoints: Vec<NodeEndpoint<'a>>,
}

impl ShareResponse<'_> {
    fn write<S: Sink>(
        &self,
        out: &mut S,
        version: i16,
        lock_duration_since: i16,
        write_partition: fn(&PartitionResult, &mut S, i16),
    ) {
        out.i32(self.throttle_time_ms);
        self.status.write(out, version);
        if version >= lock_duration_since {
            out.i32(self.lock_duration_ms);
        }
        let partitions: Vec<_> = self.partitions.iter().collect();
        let topics = || partitions.chunk_by(|one, next| one.0.topic == next.0.topic);
        out.length(Some(topics().count()));
        for topic in topics() {
            out.topic_id(topic[0].0.topic);
            out.length(Some(topic.len()));
            for (id, result) in topic {
                out.i32(id.partition.0);
                write_partition(result, out, version);
                out.tag_count(0);
            }
            out.tag_count(0);
        }
        List::Values(self.endpoints.as_slice()).write(out, version);
        out.tag_count(0);
    }
}

pub struct ShareFetchResponse<'a>(pub ShareResponse<'a>);

impl Message for ShareFetchResponse<'_> {
    const API: ApiKey = ApiKey::ShareFetch;

    fn write<S: Sink>(&self, out: &mut S, version: i16) {
        self.0.write(out, version, 1, PartitionResult::write_fetched);
    }
}

pub struct ShareAcknowledgeResponse<'a>(pub ShareResponse<'a>);

impl Message for ShareAcknowledgeResponse<'_> {
    const API: ApiKey = ApiKey::ShareAcknowledge;

    fn write<S: Sink>(&self, out: &mut S, version: i16) {
        self.0.write(out, version, RENEW_SINCE, PartitionResult::write_acknowledged);
    }
}
