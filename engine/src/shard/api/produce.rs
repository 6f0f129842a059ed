//! Produce: appends a validated batch on the shard that owns its partition, and returns the result.

use crate::{
    batch::{self, Accepted},
    io::Env,
    log::Appended,
    shard::{
        Shard,
        failure::Failure,
        messaging::{
            frame::{Header, ProducedCode, key_of},
            message::Message,
            postbox::Waiter,
        },
        partition::reply::ProduceReply,
        requests::Request,
        sync::join::Slot,
        values::produce::{ClaimedBatch, Produced},
    },
    types::{Offset, TopicPartition},
};

impl<E: Env> Shard<E> {
    /// Appends a checked batch on the owning shard. Completes when the batch has its place in the
    /// partition's order (appended here, or queued to its owner). The slot is fulfilled at the
    /// append for `acks=0`, once the batch is below the high watermark for `acks=all` on a
    /// replicated partition, and otherwise once it is below `ack_end`. The caller bounds the memory
    /// of waiting batches with [`Shard::has_credit`].
    pub async fn produce(
        &self,
        partition: TopicPartition,
        batch: Accepted,
        acks: i8,
        now_ms: i64,
        slot: Slot<Produced>,
    ) {
        let owner = self.owner(partition);
        if owner == self.id() {
            return self.take_batch(partition, batch, acks, now_ms, ProduceReply::Local(slot));
        }
        let message = |token| {
            let (partition, header) = (key_of(partition), batch.header.encode());
            let header = Header::Produce { token, partition, acks, now_ms, batch: header };
            self.postbox().frame(&header, batch.payload)
        };
        self.send_request(owner, Waiter::Produce(slot), message).await;
    }

    /// As [`Shard::produce`], for a transactional batch. If it is the first of its transaction in
    /// the partition, it is appended once the coordinator has agreed.
    pub async fn produce_claimed(&self, claimed: ClaimedBatch, slot: Slot<Produced>) {
        let owner = self.owner(claimed.partition);
        if owner == self.id() {
            return self.take_claimed(claimed, ProduceReply::Local(slot));
        }
        let (from, batch) = (self.id(), Box::new(claimed));
        let message = |token| Message::Claimed { from, token, batch };
        self.send_request(owner, Waiter::Produce(slot), message).await;
    }

    pub(in crate::shard) fn take_claimed(&self, claimed: ClaimedBatch, reply: ProduceReply) {
        let ClaimedBatch { partition, batch, claim, acks, now_ms } = claimed;
        assert!(batch.header.is_transactional(), "only a transactional batch has a claim");
        match self.find(partition) {
            Some(found) => found.produce_claimed(batch, claim, acks, now_ms, reply),
            None => self.refuse_absent(partition, &batch, reply),
        }
    }

    pub(in crate::shard) fn take_batch(
        &self,
        partition: TopicPartition,
        batch: Accepted,
        acks: i8,
        now_ms: i64,
        reply: ProduceReply,
    ) {
        match self.find(partition) {
            Some(found) => found.produce(batch, acks, now_ms, reply),
            None => self.refuse_absent(partition, &batch, reply),
        }
    }

    fn refuse_absent(&self, partition: TopicPartition, batch: &Accepted, reply: ProduceReply) {
        self.inner.partitions.note_refused(partition, &batch.header);
        reply.send(self.postbox(), Err(self.absence(partition)));
    }

    /// Tells the owner of `partition` about a batch that the caller has refused, so that no later
    /// batch of its producer overtakes it.
    pub async fn note_refused(&self, partition: TopicPartition, header: batch::Header) {
        self.ask(self.owner(partition), NoteRefused(partition, header)).await;
    }

    pub(in crate::shard) fn produced(&self, token: u64, result: ProducedCode) {
        if let Some(Waiter::Produce(slot)) = self.postbox().take_waiter(token) {
            slot.fulfil(produced_of(result));
        }
    }
}

struct NoteRefused(TopicPartition, batch::Header);

impl<E: Env> Request<E> for NoteRefused {
    type Response = ();

    fn serve(self, shard: Shard<E>) -> impl Future<Output = ()> + 'static {
        shard.inner.partitions.note_refused(self.0, &self.1);
        std::future::ready(())
    }
}

fn produced_of(result: ProducedCode) -> Produced {
    match Failure::from_code(result.failure) {
        Some(failure) => Err(failure),
        None => Ok(Appended {
            base_offset: Offset(result.base_offset),
            last_offset: Offset(result.last_offset),
            log_append_time_ms: result.log_append_time_ms,
            log_start: Offset(result.log_start),
            duplicate: result.duplicate,
        }),
    }
}
