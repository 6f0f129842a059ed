//! What a log remembers of one producer. A node can hold millions of these, so they are compact.

use crate::{
    limits::{PRODUCER_BATCHES_KEPT, STORED_SEQUENCES_MAX},
    types::{Offset, ProducerId},
};

/// One remembered batch of a producer.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct ProducerBatch {
    pub(crate) first_sequence: i32,
    pub(crate) last_offset_delta: i32,
    pub(crate) base_offset: Offset,
    pub(crate) timestamp_ms: i64,
}

impl ProducerBatch {
    /// It is -1 for a batch without sequence numbers.
    pub(crate) fn last_sequence(&self) -> i32 {
        match self.first_sequence {
            ..0 => -1,
            first => first.wrapping_add(self.last_offset_delta) & i32::MAX,
        }
    }

    pub(crate) fn last_offset(&self) -> Offset {
        self.base_offset.plus(self.last_offset_delta.into())
    }
}

/// What is known of one producer.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Producer {
    pub(crate) epoch: i16,
    /// Epoch of the transaction coordinator that wrote its last marker; -1 until there is one.
    pub(crate) coordinator_epoch: i32,
    /// First offset of its open transaction.
    pub(crate) transaction_start: Option<Offset>,
    /// Largest timestamp of its last batch.
    pub(crate) last_timestamp_ms: i64,
    /// When that batch arrived by the broker's clock, or 0 if that was before startup. Expiry
    /// counts from here, because records can have any timestamp.
    pub(super) heard_ms: i64,
    /// Whether that batch was new then, and not replayed or copied from a backlog.
    pub(super) is_live: bool,
    /// How many sequence numbers directly before the oldest of `batches` are known to be stored.
    pub(crate) earlier_sequences: u32,
    batch_count: u8,
    batches: [ProducerBatch; PRODUCER_BATCHES_KEPT],
}

impl Producer {
    pub(crate) fn new(epoch: i16) -> Self {
        Self {
            epoch,
            coordinator_epoch: -1,
            transaction_start: None,
            last_timestamp_ms: -1,
            heard_ms: 0,
            is_live: false,
            earlier_sequences: 0,
            batch_count: 0,
            batches: Default::default(),
        }
    }

    /// Its last batches, oldest first.
    pub(crate) fn batches(&self) -> &[ProducerBatch] {
        &self.batches[..self.batch_count.into()]
    }

    /// Remembers its next batch, in place of the oldest if necessary.
    pub(crate) fn push(&mut self, batch: ProducerBatch) {
        let is_in_order =
            self.batches().last().is_none_or(|it| it.last_offset() < batch.base_offset);
        assert!(is_in_order, "batches are remembered in the order of their offsets");
        if self.batches().len() == PRODUCER_BATCHES_KEPT {
            self.forget_oldest_batch();
        }
        self.batches[usize::from(self.batch_count)] = batch;
        self.batch_count += 1;
    }

    pub(super) fn begin_epoch(&mut self, epoch: i16) {
        self.epoch = epoch;
        (self.batches, self.batch_count, self.earlier_sequences) = Default::default();
    }

    /// Drops the oldest batch and counts its sequence numbers. A gap follows it if compaction has
    /// removed a batch or a leader had forgotten the producer. The count then starts again.
    fn forget_oldest_batch(&mut self) {
        let oldest = self.batches[0];
        self.batches.copy_within(1.., 0);
        self.batch_count -= 1;
        let next = next_sequence(oldest.last_sequence());
        self.earlier_sequences = if self.batches[0].first_sequence == next {
            let count = sequences_between(oldest.first_sequence, next);
            (self.earlier_sequences + count).min(STORED_SEQUENCES_MAX)
        } else {
            0
        };
    }

    pub(super) fn describe(&self, id: ProducerId) -> ActiveProducer {
        ActiveProducer {
            id,
            epoch: self.epoch,
            last_sequence: self.batches().last().map_or(-1, ProducerBatch::last_sequence),
            last_timestamp_ms: self.last_timestamp_ms,
            coordinator_epoch: self.coordinator_epoch,
            transaction_start: self.transaction_start,
        }
    }

    /// The largest timestamp of the batches that it may still retry.
    pub(super) fn largest_timestamp_ms(&self) -> i64 {
        self.batches().iter().map(|it| it.timestamp_ms).fold(self.last_timestamp_ms, i64::max)
    }

    /// The offset of its last record, or -1 if no batch is remembered.
    pub(crate) fn last_offset(&self) -> Offset {
        self.batches().last().map_or(Offset(-1), ProducerBatch::last_offset)
    }
}

/// What others are told of a producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ActiveProducer {
    /// Its id.
    pub id: ProducerId,
    /// Its epoch.
    pub epoch: i16,
    /// Sequence number of its last record; -1 where no batch is remembered.
    pub last_sequence: i32,
    /// Largest timestamp of its last batch, in milliseconds; -1 where there is none.
    pub last_timestamp_ms: i64,
    /// Epoch of the transaction coordinator that wrote its last marker; -1 until there is one.
    pub coordinator_epoch: i32,
    /// First offset of its open transaction.
    pub transaction_start: Option<Offset>,
}

/// The sequence after `last`. It wraps from `i32::MAX` to 0.
pub(super) fn next_sequence(last: i32) -> i32 {
    last.checked_add(1).unwrap_or(0)
}

/// The steps from sequence `from` to `to`, with the same wrap.
pub(super) fn sequences_between(from: i32, to: i32) -> u32 {
    (to.wrapping_sub(from) & i32::MAX).cast_unsigned()
}
