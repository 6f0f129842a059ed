//! Adding records to batches: when a batch is full, and how much of `buffer.memory` it takes.

use std::time::Instant;

use millrace_engine::batch::{BatchBuilder, Codec, NewRecord};

use super::{Accumulator, Added, Batch, Batching};
use crate::client::{
    error::{ClientError, Result},
    producer::batch::Pending,
};

/// librdkafka counts about this much against `batch.size` for the request's header and for the
/// longest framing of the next record.
const LIBRDKAFKA_MARGIN_BYTES: usize = 100;

impl<O> Accumulator<O> {
    /// Adds a record to a partition at `now`, and takes `owner` if the record is queued.
    ///
    /// # Errors
    /// `Invalid` when the record exceeds `max.request.size` or `buffer.memory`; nothing is added.
    pub fn add(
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
        let reserved = if self.batching == Batching::Java { self.batch_size } else { 0 };
        let charge = plain_bytes.max(reserved).saturating_sub(charged);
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

    /// Whether batches ignore `linger.ms` because `buffer.memory` is used up.
    pub(super) fn is_crowded(&self) -> bool {
        match self.batching {
            Batching::Native => self.used_bytes + self.batch_size > self.memory_bytes,
            Batching::Java => self.is_exhausted,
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
