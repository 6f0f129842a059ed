//! Adding records to batches: when a batch is full, and how much of `buffer.memory` it takes.

use std::time::{Duration, Instant};

use millrace_base::batch::{BatchBuilder, Codec, NewRecord};

use super::{Accumulator, Added, Batch, Batching};
use crate::{
    error::{ClientError, Result},
    producer::batch::Pending,
};

/// librdkafka counts about this much against `batch.size` for the request's header and for the
/// longest framing of the next record.
const LIBRDKAFKA_MARGIN_BYTES: usize = 100;

/// Java compresses records as they arrive, but here they wait uncompressed. They may take this
/// many times `buffer.memory`.
const UNCOMPRESSED_FACTOR_MAX: usize = 4;

/// About how long Java's sender thread takes to wake up, check the batches and sleep again.
const SENDER_PASS: Duration = Duration::from_micros(50);

impl<O> Accumulator<O> {
    /// Adds a record to a partition at `now`, and takes `owner` if the record is queued.
    ///
    /// # Errors
    /// `Invalid` when the record exceeds `max.request.size` or `buffer.memory`; nothing is added.
    pub(crate) fn add(
        &mut self,
        now: Instant,
        slot: usize,
        record: &NewRecord<'_>,
        owner: &mut Option<O>,
    ) -> Result<Added> {
        if let Some(error) = &self.transaction_failure {
            return Err(error.clone());
        }
        let open = self.batch_with_room(slot, record);
        let is_new = open.is_none();
        let (charged, before, plain_bytes) = match open {
            Some((batch, bytes)) => (batch.charged_bytes, batch.expected_bytes(), bytes),
            None => (0, 0, self.size_alone(record)?),
        };
        let needed = match self.batching {
            Batching::Java if is_new => plain_bytes.max(self.batch_size),
            Batching::Java => plain_bytes / UNCOMPRESSED_FACTOR_MAX,
            _ => plain_bytes,
        };
        let charge = needed.saturating_sub(charged);
        self.is_exhausted = self.used_bytes + charge > self.memory_bytes
            || matches!(self.batching, Batching::Librdkafka { queued_records, .. }
                if (1..=self.records).contains(&queued_records));
        if self.is_exhausted {
            return Ok(Added::Full);
        }
        if is_new {
            self.open_batch(now, slot);
        }
        let queue = &mut self.queues[slot];
        let batch = queue.batches.back_mut().expect("it had room or was just opened");
        batch.builder.push(record).map_err(|error| ClientError::invalid(error.to_string()))?;
        let (timestamp_ms, owner) = (record.timestamp_ms, owner.take());
        batch.pending.push(Pending { timestamp_ms, queued: now, owner });
        batch.charged_bytes += charge;
        self.used_bytes += charge;
        self.records += 1;
        let after = batch.expected_bytes();
        queue.added_bytes += after - before;
        let is_full = after >= self.batch_size
            || matches!(self.batching, Batching::Librdkafka { batch_records, .. }
                if batch.pending.len() >= batch_records);
        batch.closed = is_full.then_some(now);
        self.is_sender_awake |= is_new || is_full;
        Ok(Added::Waiting { wake: is_new || is_full })
    }

    /// The partition's open batch if `record` fits, and its uncompressed size with the record.
    fn batch_with_room(&self, slot: usize, record: &NewRecord<'_>) -> Option<(&Batch<O>, usize)> {
        let batch = self.queues[slot].batches.back().filter(|it| it.closed.is_none())?;
        let plain_bytes = batch.builder.size_with_bytes(record);
        let margin = if self.batching.is_librdkafka() { LIBRDKAFKA_MARGIN_BYTES } else { 0 };
        let expected = batch.expected_bytes() + plain_bytes - batch.builder.size_bytes() + margin;
        (expected <= self.batch_size.min(self.max_request_size)).then_some((batch, plain_bytes))
    }

    fn size_alone(&self, record: &NewRecord<'_>) -> Result<usize> {
        let bytes = BatchBuilder::new().size_with_bytes(record);
        if bytes > self.max_request_size.min(self.memory_bytes) {
            return Err(ClientError::invalid(format!(
                "a record of {bytes} bytes is too large for the producer; raise max.request.size \
                 ({}) or buffer.memory ({})",
                self.max_request_size, self.memory_bytes
            )));
        }
        Ok(bytes)
    }

    fn open_batch(&mut self, now: Instant, slot: usize) {
        self.close_last(now, slot);
        let (queue, builder) = (&mut self.queues[slot], self.spare.pop().unwrap_or_default());
        let mut batch = Batch::new(slot, self.next_serial, now, builder);
        batch.level = self.level;
        if self.batching == Batching::Java && self.codec != Codec::None {
            batch.ratio = Some(self.ratios.get(&queue.topic).copied().unwrap_or_default());
        }
        self.incomplete.insert(self.next_serial, 1);
        self.next_serial += 1;
        queue.batches.push_back(batch);
        self.update_waiting(slot);
    }

    fn close_last(&mut self, now: Instant, slot: usize) {
        if let Some(batch) = self.queues[slot].batches.back_mut() {
            batch.closed.get_or_insert(now);
        }
    }

    /// Starts to send the records without a key to the partition in `slot`.
    pub(crate) fn stick_to(&self, now: Instant, slot: usize) -> Sticky {
        Sticky { slot, since: now, added_bytes: self.queues[slot].added_bytes }
    }

    /// Returns the sticky partition's slot, unless `record` should go to a new one. Java leaves
    /// after `batch.size` at the end of a batch, or else after twice that. librdkafka goes by time.
    pub(crate) fn stay_on(
        &mut self,
        now: Instant,
        Sticky { slot, since, added_bytes }: Sticky,
        record: &NewRecord<'_>,
    ) -> Option<usize> {
        if let Batching::Librdkafka { sticky, .. } = self.batching {
            return (now.saturating_duration_since(since) < sticky).then_some(slot);
        }
        let bytes = self.queues[slot].added_bytes - added_bytes;
        if bytes >= self.batch_size && self.batch_with_room(slot, record).is_none() {
            self.close_last(now, slot);
            return None;
        }
        (bytes / 2 < self.batch_size).then_some(slot)
    }

    /// Adjusts the topic's expected compression ratio to a batch that has been sealed.
    pub(super) fn learn_ratio(&mut self, batch: &mut Batch<O>) {
        if let (Some(_), Some(plain_bytes)) = (batch.ratio, batch.sealed_from_bytes.take()) {
            let ratio = self.ratios.entry(self.queues[batch.slot].topic.clone()).or_default();
            ratio.learn(plain_bytes, batch.size_bytes());
        }
    }

    /// Notes that the caller has no record to add for the time of `pause`.
    pub(crate) fn note_pause(&mut self, pause: Duration) {
        self.is_sender_awake &= self.is_exhausted || pause < SENDER_PASS;
    }

    /// Whether batches ignore `linger.ms` because `buffer.memory` is used up.
    pub(super) fn is_crowded(&self) -> bool {
        match self.batching {
            Batching::Native => self.used_bytes + self.batch_size > self.memory_bytes,
            Batching::Java => self.is_exhausted && self.is_sender_awake,
            Batching::Librdkafka { .. } => false,
        }
    }
}

/// The partition that gets a topic's records without a key, as it was when it was chosen.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Sticky {
    slot: usize,
    since: Instant,
    added_bytes: usize,
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::config::ProducerConfig;

    const RECORD: NewRecord<'static> =
        NewRecord { timestamp_ms: 0, key: None, value: Some(&[0; 1_024]), headers: &[] };
    const LIBRDKAFKA: Batching = Batching::Librdkafka {
        batch_records: 9,
        queued_records: 0,
        sticky: Duration::from_millis(10),
    };

    /// Four partitions, and memory for three batches.
    fn queues(batching: Batching) -> Accumulator<()> {
        let mut queues = Accumulator::new(&ProducerConfig {
            buffer_memory: 3 << 14,
            ..ProducerConfig::new("a:1")
        });
        (0..4).for_each(|partition| _ = queues.add_partition("t".into(), partition));
        queues.set_producer(7, 0);
        queues.batching = batching;
        queues
    }

    fn add(queues: &mut Accumulator<()>, now: Instant, slot: usize) -> bool {
        queues.add(now, slot, &RECORD, &mut None).expect("it is small") != Added::Full
    }

    /// The records in each batch of the next request.
    fn request(queues: &mut Accumulator<()>, now: Instant) -> Vec<i32> {
        let mut batches = Vec::new();
        queues.drain(now, &[0, 1, 2, 3], &mut batches);
        batches.iter().map(Batch::count).collect()
    }

    #[test]
    fn java_reserves_whole_batches_and_sends_them_when_a_record_waits() {
        let (mut queues, now) = (queues(Batching::Java), Instant::now());
        assert!((0..3).all(|slot| add(&mut queues, now, slot)));
        assert!(request(&mut queues, now).is_empty());
        assert!(!add(&mut queues, now, 3));
        assert_eq!(request(&mut queues, now), [1; 3]);
    }

    #[test]
    fn a_record_that_waits_after_a_pause_does_not_wake_javas_sender() {
        let (mut queues, now) = (queues(Batching::Java), Instant::now());
        assert!((0..3).all(|slot| add(&mut queues, now, slot)));
        queues.note_pause(SENDER_PASS);
        assert!(!add(&mut queues, now, 3));
        let due = now + queues.linger;
        assert_eq!([now, due].map(|at| request(&mut queues, at)), [vec![], vec![1; 3]]);
    }

    #[test]
    fn java_leaves_a_partition_at_the_end_of_a_batch() {
        let (mut queues, now) = (queues(Batching::Java), Instant::now());
        let sticky = queues.stick_to(now, 0);
        while let Some(slot) = queues.stay_on(now, sticky, &RECORD) {
            assert!(add(&mut queues, now, slot));
        }
        assert_eq!([(); 3].map(|()| request(&mut queues, now)), [vec![15], vec![15], vec![]]);
    }

    #[test]
    fn librdkafka_sends_one_partition_at_a_time_and_leaves_one_by_time() {
        let (mut queues, now) = (queues(LIBRDKAFKA), Instant::now());
        let (sticky, later) = (queues.stick_to(now, 0), now + Duration::from_millis(10));
        assert_eq!([now, later].map(|at| queues.stay_on(at, sticky, &RECORD)), [Some(0), None]);
        assert!([0; 11].into_iter().chain(1..3).all(|slot| add(&mut queues, now, slot)));
        let requests = [now, now, later, later, later].map(|at| request(&mut queues, at));
        assert_eq!(requests, [vec![9], vec![], vec![1], vec![1], vec![]]);
    }
}
