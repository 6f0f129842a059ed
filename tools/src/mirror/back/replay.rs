//! Produces the committed records of one partition to Kafka, each exactly once.
//!
//! Every attempt uses the same producer ID, and the sequence number of a record is its position
//! among the records to send. Kafka's log therefore tells how far an earlier attempt came, and
//! Kafka itself rejects a request of that attempt which arrives late.

use std::{
    collections::{BTreeMap, BTreeSet},
    hash::{BuildHasher, BuildHasherDefault, DefaultHasher},
    ops::Range,
    sync::Arc,
};

use millrace_engine::{
    batch::{BatchBuilder, BatchOptions, Codec, NewRecord},
    types::{ProducerId, lean::LeanCollect},
};
use millrace_net::client::{
    admin::Admin,
    config::IsolationLevel,
    consumer::RecordView,
    error::{ClientError, Result},
};

/// Sequence numbers start again at zero after this many.
const SEQUENCES: i64 = 1 << 31;

/// What is to be sent of one partition.
#[derive(Debug)]
pub(crate) struct Replay<'a> {
    pub partition: (&'a Arc<str>, i32),
    /// The offset up to which both logs are the same.
    pub cut: i64,
    /// The offsets to send.
    pub ours: Range<i64>,
    /// The offsets that Kafka's log spans.
    pub theirs: Range<i64>,
    pub producer_id: i64,
    pub batch_bytes: usize,
}

/// The result of a replay.
#[derive(Debug)]
pub(crate) struct Replayed {
    /// The records that Kafka has received, in this and in earlier attempts.
    pub records: i64,
    /// The offsets after the cut that other producers have written on Kafka.
    pub foreign: i64,
    /// Kafka's offset for each of ours that was asked for.
    pub translated: BTreeMap<i64, i64>,
}

/// Where Kafka has stored the records that were sent.
#[derive(Debug)]
struct Placement {
    cut: i64,
    count: i64,
    /// From the record at each position on, this many offsets of other producers come before it.
    foreign: BTreeMap<i64, i64>,
}

impl Placement {
    fn foreign_before(&self, position: i64) -> i64 {
        self.foreign.range(..=position).next_back().map_or(0, |(_, count)| *count)
    }

    /// Notes a batch of ours in Kafka's log.
    fn add(&mut self, base_offset: i64, base_sequence: i32, records: i64) {
        let distance = base_offset.saturating_sub(self.cut);
        let foreign = distance.saturating_sub(base_sequence.into()).rem_euclid(SEQUENCES);
        let position = distance.saturating_sub(foreign);
        if foreign != self.foreign_before(position) {
            self.foreign.insert(position, foreign);
        }
        self.count = position.saturating_add(records);
    }

    /// The offset of a group that has read the first `count` records.
    fn offset_after(&self, count: i64) -> i64 {
        self.cut + count + self.foreign_before(count - 1)
    }
}

impl Replay<'_> {
    /// Sends what Kafka lacks, and translates `offsets`.
    pub(crate) fn run(
        &self,
        millrace: &mut Admin,
        kafka: &mut Admin,
        offsets: &BTreeSet<i64>,
    ) -> Result<Replayed> {
        let (placement, last_sent) = self.find_sent(kafka)?;
        let sent_before = placement.count;
        let mut sender = Sender {
            replay: self,
            kafka,
            placement,
            batch: BatchBuilder::new(),
            codec: Codec::None,
        };
        let (mut offsets, mut counts, mut count) = (offsets.iter().peekable(), Vec::new(), 0);
        let level = IsolationLevel::ReadCommitted;
        millrace.read_records(self.partition, self.ours.clone(), level, |header, record| {
            while let Some(offset) = offsets.next_if(|it| **it <= record.offset) {
                counts.push((*offset, count));
            }
            count += 1;
            if count == sent_before && last_sent.is_some_and(|it| it != digest(record)) {
                return Err(self.mismatch());
            }
            if count > sent_before {
                sender.push(record, header.codec().unwrap_or_default())?;
            }
            Ok(())
        })?;
        sender.flush()?;
        counts.extend(offsets.map(|offset| (*offset, count)));
        let placement = sender.placement;
        if placement.count != count {
            return Err(self.mismatch());
        }
        let translate = |(offset, count)| {
            (offset, if offset <= self.cut { offset } else { placement.offset_after(count) })
        };
        let foreign = placement.offset_after(count).max(self.theirs.end) - self.cut - count;
        Ok(Replayed {
            records: count,
            foreign,
            translated: counts.into_iter().map(translate).collect_map(),
        })
    }

    /// Replicas are compacted at different times, so another leader can have other positions.
    fn mismatch(&self) -> ClientError {
        let (topic, index) = self.partition;
        ClientError::invalid(format!(
            "{topic}-{index}: the records that an earlier attempt sent do not match this log; if \
             its leader has changed, elect the earlier one"
        ))
    }

    /// What earlier attempts have sent, and the digest of their last record.
    fn find_sent(&self, kafka: &mut Admin) -> Result<(Placement, Option<u64>)> {
        let mut last = None;
        let mut placement = Placement { cut: self.cut, count: 0, foreign: BTreeMap::new() };
        let offsets = self.cut.max(self.theirs.start)..self.theirs.end;
        kafka.read_records(
            self.partition,
            offsets,
            IsolationLevel::ReadUncommitted,
            |batch, record| {
                if batch.producer_id.0 == self.producer_id {
                    let records = i64::from(batch.last_offset_delta) + 1;
                    placement.add(batch.base_offset.0, batch.base_sequence, records);
                    last = (record.offset == batch.last_offset().0).then(|| digest(record));
                }
                Ok(())
            },
        )?;
        if placement.count == 0 && self.theirs.start > self.cut {
            // Retention may have deleted all that was sent. Kafka then still knows the producer.
            let key = (self.partition.0.clone(), self.partition.1);
            let producers = kafka.describe_producers(&[key].into(), None).unwrap_or_default();
            if let Some(ours) =
                producers.values().flatten().find(|it| it.producer_id == self.producer_id)
            {
                placement.add(self.theirs.start - 1, ours.last_sequence, 1);
            }
        }
        Ok((placement, last))
    }
}

fn digest(record: &RecordView<'_>) -> u64 {
    BuildHasherDefault::<DefaultHasher>::default().hash_one((record.key, record.value))
}

/// Collects records into batches, and sends one at a time.
struct Sender<'a> {
    replay: &'a Replay<'a>,
    kafka: &'a mut Admin,
    placement: Placement,
    batch: BatchBuilder,
    codec: Codec,
}

impl Sender<'_> {
    fn push(&mut self, view: &RecordView<'_>, codec: Codec) -> Result<()> {
        let (RecordView { timestamp_ms, key, value, .. }, headers) =
            (*view, Vec::from_iter(view.headers));
        let record = NewRecord { timestamp_ms, key, value, headers: &headers };
        if self.batch.size_with_bytes(&record) > self.replay.batch_bytes {
            self.flush()?;
        }
        self.codec = codec;
        self.batch.push(&record).map(drop).map_err(|error| ClientError::invalid(error.to_string()))
    }

    fn flush(&mut self) -> Result<()> {
        if self.batch.is_empty() {
            return Ok(());
        }
        let options = BatchOptions {
            codec: self.codec,
            producer_id: ProducerId(self.replay.producer_id),
            producer_epoch: 0,
            base_sequence: i32::try_from(self.placement.count % SEQUENCES).expect("31 bits"),
            ..BatchOptions::default()
        };
        let (records, mut bytes) = (self.batch.count().into(), Vec::new());
        self.batch
            .finish(&options, &mut bytes)
            .map_err(|it| ClientError::invalid(it.to_string()))?;
        let (topic, index) = self.replay.partition;
        let base_offset = self.kafka.produce_batch((topic, index), &bytes)?;
        self.placement.add(base_offset, options.base_sequence, records);
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn offsets_are_exact_around_foreign_records_and_after_sequences_wrap() {
        let mut placement = Placement { cut: 100, count: 0, foreign: BTreeMap::new() };
        placement.add(102, 0, 5);
        placement.add(110, 5, 5);
        assert_eq!(
            [0, 1, 5, 6, 10].map(|it| placement.offset_after(it)),
            [100, 103, 107, 111, 115]
        );
        placement.add(105 + SEQUENCES + 7, 7, 1);
        assert_eq!(placement.count, SEQUENCES + 8);
    }
}
