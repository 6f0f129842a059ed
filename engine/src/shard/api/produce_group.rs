//! Sends the batches of one Produce request to their owners, in one message for each shard.
//!
//! Invariant: the batches of a partition keep their order. The caller sends the group before it
//! waits or sends anything else, so nothing overtakes a batch that is held here.

use smallvec::SmallVec;

use crate::{
    batch::Accepted,
    io::{Env, buf::Chain},
    limits::{HOP_GROUP_BYTES, HOP_GROUP_FRAMES_MAX},
    shard::{
        Shard,
        messaging::{
            frame::{Header, key_of},
            postbox::{Unsent, Waiter},
        },
        partition::reply::ProduceReply,
        requests::Stop,
        sync::join::Slot,
        values::produce::Produced,
    },
    types::{ShardId, TopicPartition},
};

struct Held {
    partition: TopicPartition,
    batch: Accepted,
    now_ms: i64,
    slot: Slot<Produced>,
}

/// The batches of a request that are still to be sent to other shards. Dropping it drops their
/// slots.
pub struct ProduceGroup<'a, E: Env> {
    shard: &'a Shard<E>,
    acks: i8,
    /// Each batch with its owner. It is `None` once it is in a message.
    held: SmallVec<[(ShardId, Option<Held>); 1]>,
    held_bytes: usize,
    capacity: usize,
}

impl<'a, E: Env> ProduceGroup<'a, E> {
    /// A group for a request with `batches` batches.
    #[must_use]
    pub fn new(shard: &'a Shard<E>, acks: i8, batches: usize) -> Self {
        let capacity = batches.clamp(1, HOP_GROUP_FRAMES_MAX);
        Self { shard, acks, held: SmallVec::new(), held_bytes: 0, capacity }
    }

    /// As [`Shard::produce`], but a batch for another shard waits for [`ProduceGroup::send`].
    /// Panics if the group [is full](ProduceGroup::is_full).
    #[inline]
    pub fn add(
        &mut self,
        partition: TopicPartition,
        batch: Accepted,
        now_ms: i64,
        slot: Slot<Produced>,
    ) {
        let owner = self.shard.owner(partition);
        if owner == self.shard.id() {
            let reply = ProduceReply::Local(slot);
            return self.shard.take_batch(partition, batch, self.acks, now_ms, reply);
        }
        assert!(!self.is_full(), "a full group is sent first");
        self.held.reserve_exact(self.capacity - self.held.len());
        self.held_bytes += batch.payload.len();
        self.held.push((owner, Some(Held { partition, batch, now_ms, slot })));
    }

    /// Whether no batch waits.
    #[must_use]
    pub fn is_empty(&self) -> bool {
        self.held.is_empty()
    }

    /// Whether the group must be sent before it takes another batch.
    #[must_use]
    pub fn is_full(&self) -> bool {
        self.held.len() == self.capacity || self.held_bytes >= HOP_GROUP_BYTES
    }

    /// Completes when each batch has its place in its partition's order.
    pub async fn send(&mut self) {
        let (shard, acks) = (self.shard, self.acks);
        for first in 0..self.held.len() {
            let (owner, Some(_)) = self.held[first] else { continue };
            let count = self.held[first..].iter().filter(|it| it.0 == owner).count();
            let mut unsent = Unsent::new(shard.postbox());
            let mut batches = self.held[first..].iter_mut().filter(|it| it.0 == owner);
            let message = shard.postbox().group(count, || {
                let held = batches.next().and_then(|it| it.1.take()).expect("they were counted");
                held.into_request(acks, &mut unsent)
            });
            if unsent.send(owner, message).await.is_err() {
                shard.begin_stop();
            }
        }
        self.held.clear();
        self.held_bytes = 0;
    }
}

impl Held {
    fn into_request<E: Env>(self, acks: i8, unsent: &mut Unsent<'_, E>) -> (Header, Chain) {
        let Self { partition, batch: Accepted { header, payload }, now_ms, slot } = self;
        let (token, partition) = (unsent.add(Waiter::Produce(slot)), key_of(partition));
        (Header::Produce { token, partition, acks, now_ms, batch: header.encode() }, payload)
    }
}
