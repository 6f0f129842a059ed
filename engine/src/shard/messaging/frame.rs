//! The headers of messages between shards: rkyv frames with a schema ID, validated when read.
//!
//! A frame holds a request or a response. The payload handle travels beside it. Frames have a fixed
//! size, so sending one allocates nothing.

#![expect(missing_docs, reason = "the derived archived types repeat the documented ones")]

use rkyv::{
    Archive, Deserialize, Serialize,
    api::low::{from_bytes, to_bytes_in_with_alloc},
    rancor::Failure,
    ser::{allocator::SubAllocator, writer::Buffer},
    util::Align,
};

use crate::{
    limits::HOP_FRAME_BYTES,
    types::{PartitionIndex, TopicId, TopicPartition},
};

/// Names the layout of [`Header`]; grows with every change to it.
pub(crate) const SCHEMA: u32 = 7;

/// A request or response between shards. It holds only integers, which the caller interprets.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub enum Header {
    /// Append a checked batch; its bytes from the 62nd on travel beside.
    Produce {
        /// The asking shard's token.
        token: u64,
        /// Whose log.
        partition: PartitionKey,
        /// Kafka's acks: 0, 1 or -1.
        acks: i8,
        /// Wall clock of the asking shard, in milliseconds.
        now_ms: i64,
        /// The first 61 bytes of the batch, as they are to be stored.
        batch: [u8; 61],
    },
    /// The response to `Produce`.
    Produced {
        /// The asking shard's token.
        token: u64,
        /// What became of it.
        result: ProducedCode,
    },
    /// Read from a log.
    Read {
        /// The asking shard's token.
        token: u64,
        /// Whose log.
        partition: PartitionKey,
        /// What to read.
        read: ReadSpec,
        /// How to read it.
        mode: ReadMode,
        /// The watch that fires when the partition changes, or zero.
        watch: u64,
    },
    /// The response to `Read`; the bytes travel beside.
    ReadDone {
        /// The asking shard's token.
        token: u64,
        /// What was found.
        result: ReadCode,
    },
    /// There is news for a sleeping fetch.
    Moved {
        /// The token of its consumer.
        watch: u64,
    },
    /// The sender asks nothing any more: its connections are closed.
    Drained {
        /// The sender.
        shard: u16,
    },
    /// The sender has given up what the metadata image of this version deletes. If the sender is
    /// the first shard, all shards have.
    Retired {
        /// The sender.
        shard: u16,
        /// The version.
        version: u64,
    },
    /// The sender has applied the metadata image of this version. If the sender is the first shard,
    /// all shards have.
    Applied {
        /// The sender.
        shard: u16,
        /// The version.
        version: u64,
    },
}

/// A partition in a frame.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct PartitionKey {
    /// Topic id.
    pub topic: [u8; 16],
    /// Partition index.
    pub partition: i32,
}

pub(crate) fn key_of(partition: TopicPartition) -> PartitionKey {
    PartitionKey { topic: partition.topic.0, partition: partition.partition.0 }
}

pub(crate) fn partition_of(key: PartitionKey) -> TopicPartition {
    TopicPartition { topic: TopicId(key.topic), partition: PartitionIndex(key.partition) }
}

/// The response to a produce, as integers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct ProducedCode {
    /// 0, or the position of the failure in its enumeration.
    pub failure: u8,
    /// Offset of the first record.
    pub base_offset: i64,
    /// Offset of the last record.
    pub last_offset: i64,
    /// Append time, or -1.
    pub log_append_time_ms: i64,
    /// Log start of the partition.
    pub log_start: i64,
    /// Whether the batch was there before.
    pub duplicate: bool,
}

/// What a fetch wants of one partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct ReadSpec {
    /// First offset wanted.
    pub offset: i64,
    /// The most bytes wanted; the first batch may exceed it.
    pub max_bytes: u32,
    /// The requester's leader epoch, or -1.
    pub leader_epoch: i32,
    /// Leader epoch of the last record before `offset` that the requester has, or -1 (KIP-595).
    pub last_epoch: i32,
    /// Whether to stop at the last stable offset.
    pub read_committed: bool,
    /// Whether an in-sync follower may serve the read (KIP-392).
    pub allows_follower: bool,
    /// The follower to which a leader sends the requester if that follower has the offset, or -1.
    pub preferred_replica: i32,
}

/// How a read treats its size limit.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub enum ReadMode {
    /// It returns the first batch whatever its size.
    AtLeastOne,
    /// It withholds a first batch that exceeds the limit, and does not read it from disk.
    Strict,
    /// It only counts the readable bytes.
    Count,
}

/// The response to a read, as integers.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Archive, Serialize, Deserialize)]
pub struct ReadCode {
    /// 0, or the position of the failure in its enumeration.
    pub(crate) failure: u8,
    /// High watermark.
    pub(crate) high_watermark: i64,
    /// Last stable offset.
    pub(crate) last_stable_offset: i64,
    /// Log start offset.
    pub(crate) log_start: i64,
    /// Bytes that could be read, where that was all that was asked.
    pub(crate) readable_bytes: u64,
    /// Where the requester's log parts from this one: epoch and end offset.
    pub(crate) diverging: Option<(i32, i64)>,
    /// Whether the requester is to read from its preferred replica.
    pub(crate) is_redirected: bool,
    /// The length of the records in the payload. Aborted transactions follow them.
    pub(crate) record_bytes: u64,
}

/// An encoded [`Header`].
#[derive(Clone)]
pub struct Frame {
    schema: u32,
    length: u32,
    bytes: Align<[u8; HOP_FRAME_BYTES]>,
}

/// A frame that does not check out: another schema, or bytes that are no header.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct BadFrame;

impl Frame {
    /// Encodes `header`, without allocating.
    #[must_use]
    pub fn encode(header: &Header) -> Self {
        let mut bytes = Align([0; HOP_FRAME_BYTES]);
        let written = to_bytes_in_with_alloc::<_, _, Failure>(
            header,
            Buffer::from(&mut bytes[..]),
            SubAllocator::new(&mut []),
        )
        .expect("every header fits a frame: a test encodes each")
        .len();
        Self { schema: SCHEMA, length: u32::try_from(written).expect("a frame is small"), bytes }
    }

    /// Checks and decodes the header.
    pub fn decode(&self) -> Result<Header, BadFrame> {
        if self.schema != SCHEMA {
            return Err(BadFrame);
        }
        let bytes = self.bytes.get(..self.length as usize).ok_or(BadFrame)?;
        from_bytes::<Header, Failure>(bytes).map_err(|_| BadFrame)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::fuzz::{damage, reaching_runs};

    const KEY: PartitionKey = PartitionKey { topic: [7; 16], partition: 3 };

    fn every_header() -> Vec<Header> {
        let read = ReadSpec {
            allows_follower: true,
            preferred_replica: 2,
            offset: 9,
            max_bytes: 1,
            leader_epoch: -1,
            last_epoch: 2,
            read_committed: true,
        };
        let diverging = Some((1, 7));
        vec![
            Header::Produce { token: 1, partition: KEY, acks: -1, now_ms: 5, batch: [9; 61] },
            Header::Produced { token: 1, result: ProducedCode::default() },
            Header::Read { token: 2, partition: KEY, read, mode: ReadMode::Count, watch: 8 },
            Header::ReadDone { token: 2, result: ReadCode { diverging, ..Default::default() } },
            Header::Moved { watch: 8 },
            Header::Retired { shard: 1, version: 4 },
            Header::Applied { shard: 1, version: 4 },
            Header::Drained { shard: 1 },
        ]
    }

    #[test]
    fn every_header_fits_and_comes_back() {
        for header in every_header() {
            assert_eq!(Frame::encode(&header).decode(), Ok(header));
        }
    }

    #[test]
    fn another_schema_or_other_bytes_are_refused() {
        let mut frame = Frame::encode(&Header::Moved { watch: 1 });
        frame.schema += 1;
        assert_eq!(frame.decode(), Err(BadFrame));
        let mut frame = Frame::encode(&Header::Moved { watch: 1 });
        frame.bytes.fill(0xff);
        assert_eq!(frame.decode(), Err(BadFrame));
        frame.length = u32::MAX;
        assert_eq!(frame.decode(), Err(BadFrame));
    }

    #[test]
    fn hostile_bytes_are_refused_or_a_header_that_comes_back() {
        let corpus: Vec<Frame> = every_header().iter().map(Frame::encode).collect();
        let content = |frame: &Frame| frame.bytes[..frame.length as usize].to_vec();
        reaching_runs(|random| {
            let (mut frame, other) = (random.choose(&corpus).clone(), random.choose(&corpus));
            let mut bytes = content(&frame);
            damage(random, &mut bytes, &content(other));
            bytes.truncate(HOP_FRAME_BYTES);
            frame.bytes[..bytes.len()].copy_from_slice(&bytes);
            if random.chance(50) {
                frame.length = u32::try_from(bytes.len()).expect("short");
            }
            let Ok(header) = frame.decode() else { return false };
            assert_eq!(Frame::encode(&header).decode(), Ok(header));
            true
        });
    }
}
