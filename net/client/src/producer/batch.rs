//! A producer batch: the encoded records and their callbacks.
//!
//! A batch owns its bytes from the first record until the broker's response.

use std::{sync::Arc, time::Instant};

use millrace_base::{
    batch::{
        BatchBuilder, BatchOptions, BuildError, Codec, HEADER_BYTES, Header, NewRecord, Records,
        checksum, record_bytes,
    },
    io::buf::{Chain, Slice},
    limits::FRAME_CAP_BYTES,
    types::ProducerId,
};

use super::batching::ExpectedRatio;
use crate::error::{ClientError, Kind, Result};

/// When a record passed each stage of the producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Timings {
    /// When the record was queued, after any wait for memory or metadata.
    pub queued: Instant,
    /// When its batch was closed, because it was full or about to be sent.
    pub closed: Instant,
    /// When its request was written to the socket; for a retried batch, the last attempt.
    pub sent: Instant,
    /// Records in its batch.
    pub batch_records: usize,
}

/// The metadata of an acknowledged record.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RecordMetadata {
    /// Its topic.
    pub topic: Arc<str>,
    /// Its partition.
    pub partition: i32,
    /// The offset. It is -1 with `acks=0`, or if the broker reported a retry as a duplicate.
    pub offset: i64,
    /// The timestamp in ms: the create time, or the log append time if the topic uses
    /// `LogAppendTime`.
    pub timestamp_ms: i64,
    /// The timings of the producer's stages.
    pub passage: Timings,
}

/// A delivery callback. It runs once per record on a producer thread, so it must be quick.
pub type Callback = Box<dyn FnOnce(Result<RecordMetadata>) + Send>;

/// A record that has no result yet.
pub(crate) struct Pending<O> {
    /// Its timestamp in ms.
    pub(crate) timestamp_ms: i64,
    /// When the record was queued.
    pub(crate) queued: Instant,
    /// The callback or ticket that receives the result.
    pub(crate) owner: Option<O>,
}

/// The producer ID, epoch and base sequence of an idempotent batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Stamp {
    /// Producer id.
    pub(crate) producer_id: i64,
    /// Epoch of it in this partition.
    pub(crate) epoch: i16,
    /// Sequence number of the first record.
    pub(crate) base_sequence: i32,
}

/// A batch; `O` stands for the owner of a record.
pub struct Batch<O = Callback> {
    /// Index of its partition in the accumulator.
    pub(crate) slot: usize,
    /// A number that increases with each new batch and sets the send order within a partition.
    pub(crate) serial: u64,
    /// Place of its first record in the batch that it was split off from, else 0.
    pub(crate) part: usize,
    /// When its first record came.
    pub(crate) created: Instant,
    /// When it took its last record or was taken to be sent; `None` while it is open.
    pub(crate) closed: Option<Instant>,
    /// When it last went to the socket.
    pub(crate) sent: Option<Instant>,
    /// Its records, in order.
    pub(crate) pending: Vec<Pending<O>>,
    /// Bytes of `buffer.memory` it holds.
    pub(crate) charged_bytes: usize,
    /// How often it was sent.
    pub(crate) attempts: u32,
    /// The earliest time for a retry.
    pub(crate) retry_at: Option<Instant>,
    /// The leader epoch of its partition at the last attempt.
    pub(super) leader_epoch: i32,
    /// Its sequence, once it has one.
    pub(crate) stamp: Option<Stamp>,
    /// The broker's error if an attempt was appended without becoming durable.
    pub(super) possibly_stored: Option<ClientError>,
    pub(super) is_transactional: bool,
    /// The compression level; `None` is the default of the codec.
    pub(super) level: Option<i32>,
    /// `None` if `batch.size` counts uncompressed bytes.
    pub(super) ratio: Option<ExpectedRatio>,
    /// Its uncompressed size, once it is sealed.
    pub(super) sealed_from_bytes: Option<usize>,
    pub(super) builder: BatchBuilder,
    sealed: Option<Slice>,
}

impl<O> std::fmt::Debug for Batch<O> {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(out, "Batch(#{} of slot {}: {:?})", self.serial, self.slot, self.stamp)
    }
}

impl<O> Batch<O> {
    /// An empty batch that will collect records in `builder`.
    pub(crate) fn new(slot: usize, serial: u64, created: Instant, builder: BatchBuilder) -> Self {
        Self {
            slot,
            serial,
            part: 0,
            created,
            closed: None,
            sent: None,
            pending: Vec::new(),
            charged_bytes: 0,
            attempts: 0,
            retry_at: None,
            leader_epoch: -1,
            stamp: None,
            possibly_stored: None,
            is_transactional: false,
            level: None,
            ratio: None,
            sealed_from_bytes: None,
            builder,
            sealed: None,
        }
    }

    /// Its place among the batches of its partition.
    pub(crate) fn order(&self) -> (u64, usize) {
        (self.serial, self.part)
    }

    /// Records in it.
    pub(crate) fn count(&self) -> i32 {
        i32::try_from(self.pending.len()).unwrap_or(i32::MAX)
    }

    /// Bytes it takes in a request, at most (before compression, until it is sealed).
    pub(crate) fn size_bytes(&self) -> usize {
        self.sealed.as_ref().map_or(self.builder.size_bytes(), |sealed| sealed.len())
    }

    /// The size that counts against `batch.size` and `max.request.size`.
    pub(super) fn expected_bytes(&self) -> usize {
        let ratio = self.ratio.filter(|_| self.sealed.is_none());
        ratio.map_or(self.size_bytes(), |it| it.size_bytes(self.size_bytes()))
    }

    /// The bytes to send, compressed and under the present stamp. `scratch` is reused memory.
    ///
    /// # Errors
    /// `Invalid` when the records cannot be made a batch.
    pub(crate) fn seal(&mut self, codec: Codec, scratch: &mut Vec<u8>) -> Result<Chain> {
        scratch.clear();
        match self.sealed.take() {
            None => {
                let options = self.options(codec);
                self.sealed_from_bytes = Some(self.builder.size_bytes());
                let sealed = self.builder.finish_shared(&options, scratch);
                self.sealed = Some(sealed.map_err(unencodable)?);
            }
            Some(sealed) => self.sealed = Some(restamped(sealed, self.stamp, scratch)),
        }
        Ok(self.sealed.clone().map(Chain::from).unwrap_or_default())
    }

    /// Gives back the builder, whose memory serves the next batch.
    pub(crate) fn take_builder(&mut self) -> BatchBuilder {
        std::mem::take(&mut self.builder)
    }

    /// Returns each record with its timings, in order.
    pub(crate) fn into_records(self) -> impl Iterator<Item = (Timings, Pending<O>)> {
        let batch_records = self.pending.len();
        let closed = self.closed.unwrap_or(self.created);
        let sent = self.sent.unwrap_or(closed);
        let records = self.pending.into_iter();
        records.map(move |it| (Timings { queued: it.queued, closed, sent, batch_records }, it))
    }

    /// Splits a batch that is too large for its topic into two halves with consecutive sequence
    /// numbers.
    ///
    /// # Errors
    /// Returns the batch if its own bytes cannot be decoded, which is a bug.
    pub(crate) fn split(
        mut self,
        codec: Codec,
    ) -> std::result::Result<(Self, Self), (Box<Self>, ClientError)> {
        let half = self.pending.len() / 2;
        let (first, second) = match self.halves(codec, half) {
            Ok(halves) => halves,
            Err(error) => return Err((Box::new(self), error)),
        };
        let mut other = Self::new(self.slot, self.serial, self.created, BatchBuilder::new());
        other.part = self.part + half;
        other.closed = self.closed;
        other.is_transactional = self.is_transactional;
        other.level = self.level;
        other.possibly_stored.clone_from(&self.possibly_stored);
        other.pending = self.pending.split_off(half);
        other.stamp = self.stamp.map(|stamp| Stamp {
            base_sequence: super::sequences::sequence_plus(stamp.base_sequence, self.count()),
            ..stamp
        });
        other.charged_bytes = self.charged_bytes / 2;
        self.charged_bytes -= other.charged_bytes;
        self.attempts = 0;
        (self.sealed, other.sealed) = (Some(first), Some(second));
        Ok((self, other))
    }

    /// The bytes of a batch of the first `half` records, and of one of the rest.
    fn halves(&self, codec: Codec, half: usize) -> Result<(Slice, Slice)> {
        let sealed = self.sealed.as_ref().ok_or_else(own_bytes)?;
        let header = Header::from_prefix(sealed).ok_or_else(own_bytes)?;
        let payload = Chain::from(sealed.sub(HEADER_BYTES..sealed.len()));
        let plain = record_bytes(&header, &payload, FRAME_CAP_BYTES).map_err(|_| own_bytes())?;
        let mut builders = [BatchBuilder::new(), BatchBuilder::new()];
        for (index, record) in Records::new(&header, &plain).enumerate() {
            let record = record.map_err(|_| own_bytes())?;
            let headers: Vec<_> = record.headers.collect();
            let copy = NewRecord {
                timestamp_ms: record.timestamp_ms(&header),
                key: record.key,
                value: record.value,
                headers: &headers,
            };
            builders[usize::from(index >= half)].push(&copy).map_err(unencodable)?;
        }
        let [first, second] = builders.map(|mut builder| {
            builder.finish_shared(&self.options(codec), &mut Vec::new()).map_err(unencodable)
        });
        Ok((first?, second?))
    }

    fn options(&self, codec: Codec) -> BatchOptions {
        let transactional = self.is_transactional;
        let plain =
            BatchOptions { codec, level: self.level, transactional, ..BatchOptions::default() };
        self.stamp.map_or(plain, |stamp| BatchOptions {
            producer_id: ProducerId(stamp.producer_id),
            producer_epoch: stamp.epoch,
            base_sequence: stamp.base_sequence,
            ..plain
        })
    }
}

impl Batch {
    /// Runs every record's callback with `result`.
    pub(crate) fn finish(self, topic: &Arc<str>, partition: i32, result: &Result<Appended>) {
        for (index, (passage, pending)) in (0_i64..).zip(self.into_records()) {
            let Some(callback) = pending.owner else { continue };
            let offset = |appended: Appended| {
                let known = Some(appended.base_offset).filter(|base| *base >= 0);
                known.and_then(|base| base.checked_add(index)).unwrap_or(-1)
            };
            callback(result.clone().map(|appended| RecordMetadata {
                topic: topic.clone(),
                partition,
                offset: offset(appended),
                timestamp_ms: if appended.log_append_time_ms < 0 {
                    pending.timestamp_ms
                } else {
                    appended.log_append_time_ms
                },
                passage,
            }));
        }
    }
}

/// The broker's acknowledgement of a batch.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Appended {
    /// The offset of the first record, or -1 if unknown.
    pub(crate) base_offset: i64,
    /// The log append time in ms, or -1 if the topic does not use `LogAppendTime`.
    pub(crate) log_append_time_ms: i64,
}

impl Appended {
    /// An acknowledgement without an offset, for a duplicate or for `acks=0`.
    pub(crate) const UNKNOWN_OFFSET: Self = Self { base_offset: -1, log_append_time_ms: -1 };
}

/// The same batch under another stamp, or the very same when it has not changed.
fn restamped(sealed: Slice, stamp: Option<Stamp>, scratch: &mut Vec<u8>) -> Slice {
    let (Some(mut header), Some(stamp)) = (Header::from_prefix(&sealed), stamp) else {
        return sealed;
    };
    let before = header;
    header.producer_id = ProducerId(stamp.producer_id);
    header.producer_epoch = stamp.epoch;
    header.base_sequence = stamp.base_sequence;
    if header == before {
        return sealed;
    }
    let payload = &sealed[HEADER_BYTES..];
    header.crc = checksum(&header.encode(), [payload]);
    scratch.extend_from_slice(&header.encode());
    scratch.extend_from_slice(payload);
    Slice::copy_of(scratch)
}

fn unencodable(error: BuildError) -> ClientError {
    ClientError::invalid(format!("cannot encode the record batch: {error}"))
}

fn own_bytes() -> ClientError {
    ClientError::new(
        Kind::Protocol,
        "the producer cannot decode its own batch; please report this bug",
    )
}

#[cfg(test)]
mod tests {
    use super::*;

    fn batch(values: &[&str]) -> Batch {
        let mut batch = Batch::new(0, 1, Instant::now(), BatchBuilder::new());
        for value in values {
            let record = NewRecord { value: Some(value.as_bytes()), ..NewRecord::default() };
            batch.builder.push(&record).expect("small");
            let queued = batch.created;
            batch.pending.push(Pending { timestamp_ms: 0, queued, owner: None });
        }
        batch
    }

    fn header(bytes: &Chain) -> Header {
        let header = Header::from_chain(bytes, 0).expect("a batch");
        let payload = bytes.sub(HEADER_BYTES..bytes.len());
        let pieces = payload.slices().iter().map(|slice| &slice[..]);
        assert_eq!(checksum(&header.encode(), pieces), header.crc);
        header
    }

    #[test]
    fn a_new_stamp_changes_the_header_and_its_checksum() {
        let mut batch = batch(&["a", "b"]);
        let mut scratch = Vec::new();
        batch.stamp = Some(Stamp { producer_id: 9, epoch: 0, base_sequence: 17 });
        let first = header(&batch.seal(Codec::Lz4, &mut scratch).expect("sealed"));
        assert_eq!((first.producer_id.0, first.base_sequence), (9, 17));
        batch.stamp = Some(Stamp { producer_id: 9, epoch: 1, base_sequence: 0 });
        let second = header(&batch.seal(Codec::Lz4, &mut scratch).expect("sealed again"));
        assert_eq!((second.producer_epoch, second.base_sequence), (1, 0));
        assert_ne!(first.crc, second.crc);
    }

    #[test]
    fn a_split_batch_keeps_its_records_and_sequences_in_order() {
        let mut whole = batch(&["a", "b", "c"]);
        whole.stamp = Some(Stamp { producer_id: 9, epoch: 0, base_sequence: 10 });
        let mut scratch = Vec::new();
        whole.seal(Codec::Zstd, &mut scratch).expect("sealed");
        let (mut first, mut second) = whole.split(Codec::Zstd).expect("reads back");
        let one = header(&first.seal(Codec::Zstd, &mut scratch).expect("sealed"));
        let two = header(&second.seal(Codec::Zstd, &mut scratch).expect("sealed"));
        assert_eq!((one.record_count, two.record_count), (1, 2));
        assert_eq!((one.base_sequence, two.base_sequence), (10, 11));
    }
}
