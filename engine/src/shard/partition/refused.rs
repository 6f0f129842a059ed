//! Remembers the refused batches of idempotent producers, so that no later batch overtakes them.
//!
//! A log takes any sequence number from a producer that it does not know, because that producer's
//! state may have expired. If it stored the second batch after the first was refused, librdkafka
//! would report both as delivered.
//!
//! This shard cannot know what another leader has refused. If it is in doubt, it refuses the batch
//! once. Clients retry in order, so the next batch that arrives is the producer's oldest.

use std::{
    cell::{Cell, RefCell},
    collections::BTreeMap,
};

use crate::{
    batch::Header,
    limits::REFUSED_BATCH_MEMORY_MS,
    types::{LeaderEpoch, ProducerId, TopicPartition},
};

/// The earliest refused batch of each producer in each partition of a shard, open or not.
#[derive(Default)]
pub(super) struct RefusedBatches {
    /// The newer and the older refusals. A full table drops only the older ones.
    generations: RefCell<[Generation; 2]>,
    /// When the newer generation began.
    began_ms: Cell<u64>,
    /// Until this time, a refusal may be missing because the table was full.
    incomplete_until_ms: Cell<u64>,
}

type Generation = BTreeMap<(TopicPartition, ProducerId), Refused>;

#[derive(Clone, Copy)]
struct Refused {
    producer_epoch: i16,
    sequence: i32,
    at: Moment,
}

/// When a batch arrives.
#[derive(Clone, Copy)]
pub(super) struct Moment {
    /// On the monotonic clock.
    pub(super) time_ms: u64,
    /// 0 if no other node can have led the partition.
    pub(super) leader_epoch: LeaderEpoch,
}

/// The place of a batch among the unacknowledged batches of its producer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Place {
    First,
    BehindRefused,
    /// An earlier batch may have been refused without this shard knowing.
    Unknown,
}

impl Refused {
    /// Another leader may have stored the batch, and after a long time its producer has given up.
    fn is_current(&self, now: Moment) -> bool {
        self.at.leader_epoch == now.leader_epoch
            && now.time_ms < self.at.time_ms + REFUSED_BATCH_MEMORY_MS
    }

    /// Sequence numbers wrap around after 2^31 - 1.
    fn precedes(&self, header: &Header) -> bool {
        let distance = header.base_sequence.wrapping_sub(self.sequence) & i32::MAX;
        self.producer_epoch == header.producer_epoch && (1..=i32::MAX / 2).contains(&distance)
    }
}

impl RefusedBatches {
    fn find(&self, partition: TopicPartition, header: &Header, now: Moment) -> Option<Refused> {
        let key = (partition, header.producer_id);
        let refused = self.generations.borrow().iter().find_map(|it| it.get(&key).copied());
        refused.filter(|it| it.is_current(now))
    }

    /// Remembers a batch that was not stored, unless an earlier one is remembered. It stays for
    /// at least `capacity` further refusals.
    pub(super) fn note(
        &self,
        partition: TopicPartition,
        header: &Header,
        now: Moment,
        capacity: usize,
    ) {
        let stays = |it: Refused| it.precedes(header) || it.producer_epoch > header.producer_epoch;
        if !header.is_idempotent()
            || header.base_sequence < 0
            || self.find(partition, header, now).is_some_and(stays)
        {
            return;
        }
        let [newer, older] = &mut *self.generations.borrow_mut();
        let older_expire_ms = self.began_ms.get() + REFUSED_BATCH_MEMORY_MS;
        if newer.len() >= capacity || now.time_ms >= older_expire_ms {
            if !older.is_empty() {
                self.incomplete_until_ms.set(older_expire_ms);
            }
            *older = std::mem::take(newer);
            self.began_ms.set(now.time_ms);
        }
        let (producer_epoch, sequence) = (header.producer_epoch, header.base_sequence);
        let refused = Refused { producer_epoch, sequence, at: now };
        newer.insert((partition, header.producer_id), refused);
    }

    /// The log has stored a batch of this producer, and checks its order from now on.
    pub(super) fn forget(&self, partition: TopicPartition, producer: ProducerId) {
        for generation in &mut *self.generations.borrow_mut() {
            generation.remove(&(partition, producer));
        }
    }

    /// The place of a batch that continues a sequence which the log does not know.
    pub(super) fn place(&self, partition: TopicPartition, header: &Header, now: Moment) -> Place {
        let knows_all = now.leader_epoch.0 == 0 && now.time_ms >= self.incomplete_until_ms.get();
        match self.find(partition, header, now) {
            Some(refused) if refused.precedes(header) => Place::BehindRefused,
            Some(refused) if refused.producer_epoch == header.producer_epoch => Place::First,
            _ if knows_all => Place::First,
            _ => Place::Unknown,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::{Place::*, *};
    use crate::{
        batch::HEADER_BYTES,
        types::{PartitionIndex, TopicId},
    };

    const ID: TopicPartition =
        TopicPartition { topic: TopicId::NONE, partition: PartitionIndex(0) };
    const NOW: Moment = Moment { time_ms: 0, leader_epoch: LeaderEpoch(0) };

    fn batch(producer: i64, base_sequence: i32) -> Header {
        let mut header = Header::parse(&[0; HEADER_BYTES]);
        (header.producer_id, header.base_sequence) = (ProducerId(producer), base_sequence);
        header
    }

    #[test]
    fn the_earliest_refusal_counts_across_a_wrap_until_it_is_outdated() {
        let refused = RefusedBatches::default();
        for sequence in [3, i32::MAX - 1, 5] {
            refused.note(ID, &batch(7, sequence), NOW, 10);
        }
        let place = |sequence, now| refused.place(ID, &batch(7, sequence), now);
        let places = [i32::MAX - 1, i32::MAX, 3].map(|sequence| place(sequence, NOW));
        assert_eq!(places, [First, BehindRefused, BehindRefused]);
        assert_eq!(place(3, Moment { time_ms: REFUSED_BATCH_MEMORY_MS, ..NOW }), First);
        assert_eq!(place(3, Moment { leader_epoch: LeaderEpoch(2), ..NOW }), Unknown);
    }

    #[test]
    fn a_full_table_makes_unknown_producers_retry_once() {
        let refused = RefusedBatches::default();
        for producer in 0..=20 {
            refused.note(ID, &batch(producer, 4), NOW, 10);
        }
        assert!((10..=20).all(|id| refused.place(ID, &batch(id, 5), NOW) == BehindRefused));
        assert_eq!(refused.place(ID, &batch(0, 5), NOW), Unknown);
        refused.note(ID, &batch(0, 5), NOW, 10);
        assert_eq!(refused.place(ID, &batch(0, 4), NOW), First);
    }
}
