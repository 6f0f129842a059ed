//! Appends a batch only if its writer has read the whole log (rule 3 of
//! docs/design/schema-registry.md). The check is made at the moment of the append.

use std::cell::Cell;

use super::{Partition, ProduceReply, Purpose, Wanted};
use crate::{
    batch::Accepted,
    io::Env,
    planted::{Bug, is_planted},
    shard::failure::Failure,
    types::{LeaderEpoch, Offset},
};

/// When a batch may be appended.
#[derive(Clone, Copy)]
pub(in crate::shard) enum Condition {
    /// The leader has this epoch, and only barriers follow this offset.
    EndsAt(LeaderEpoch, Offset),
    /// Always. The batch changes nothing for other writers. Its commit proves that this replica
    /// still leads.
    Barrier,
}

/// The latest barriers in a row: their leader epoch, and where they start and end. They fail no
/// condition, because a stream of them would otherwise starve the writers.
#[derive(Default)]
pub(super) struct Barriers(Cell<(LeaderEpoch, Offset, Offset)>);

impl Barriers {
    /// The offset from which a log that ends at `end` has only barriers.
    fn start(&self, epoch: LeaderEpoch, end: Offset) -> Offset {
        let (own_epoch, start, own_end) = self.0.get();
        if (own_epoch, own_end) == (epoch, end) { start } else { end }
    }
}

impl<E: Env> Partition<E> {
    /// As [`Partition::produce`] with `acks=all`. A condition that does not hold fails the batch
    /// with [`Failure::OffsetOutOfRange`].
    pub(in crate::shard) fn produce_if(
        &self,
        batch: Accepted,
        condition: Condition,
        now_ms: i64,
        reply: ProduceReply,
    ) {
        let purpose = Some(Box::new(Purpose::Conditional(condition)));
        self.enqueue(Wanted { batch, acks: -1, now_ms, reply, purpose });
    }

    /// Appends or refuses a batch. Returns the batch if the log cannot take it yet.
    pub(super) fn append_if(&self, wanted: Wanted, condition: Condition) -> Option<Wanted> {
        let log = self.log();
        let end = log.offsets().log_end();
        let start = self.barriers.start(self.epoch(), end);
        let holds = match condition {
            Condition::EndsAt(epoch, read) => {
                epoch == self.epoch() && (start..=end).contains(&read)
            }
            Condition::Barrier => true,
        };
        let conflict = !holds && !is_planted(Bug::AppendSchemaAtAnyOffset);
        let fence = self.mirroring.refuses_producer(&wanted.batch.header, &log);
        if let Some(failure) = fence.or(conflict.then_some(Failure::OffsetOutOfRange)) {
            self.refuse(wanted, failure);
            return None;
        }
        let count = i64::from(wanted.batch.header.record_count);
        let left = self.append_to_log(wanted);
        if matches!(condition, Condition::Barrier) && log.offsets().log_end() == end.plus(count) {
            self.barriers.0.set((self.epoch(), start, end.plus(count)));
        }
        left
    }
}
