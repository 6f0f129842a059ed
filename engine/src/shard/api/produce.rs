//! Produce: appends a validated batch on the shard that owns its partition, and returns the result.

use crate::{
    batch::Accepted,
    io::{Env, buf::Chain},
    log::Appended,
    shard::{
        Claim, PendingRequest, Shard,
        failure::Failure,
        key_of,
        messaging::{
            frame::{Header, ProducedCode},
            message::Message,
        },
        partition::{ProduceReply, Produced},
        sync::join::Slot,
    },
    types::{Offset, ShardId, TopicPartition},
};

/// The arguments of [`Shard::produce`] for a transactional batch, with the producer's claim.
pub struct ClaimedBatch {
    /// Where it is appended.
    pub partition: TopicPartition,
    /// The checked batch.
    pub batch: Accepted,
    /// The transaction that it belongs to.
    pub claim: Claim,
    /// Kafka's acks: 0, 1 or -1.
    pub acks: i8,
    /// The wall clock, in milliseconds.
    pub now_ms: i64,
}

impl<E: Env> Shard<E> {
    /// Appends a checked batch on the owning shard. Completes when the batch has its place in the
    /// partition's order (appended here, or queued to its owner). The slot is fulfilled at the
    /// append for `acks=0`, once the batch is below the high watermark for `acks=all` on a
    /// replicated partition, and otherwise once it is below `ack_end`.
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
            match self.find(partition) {
                Some(found) => found.produce(batch, acks, now_ms, ProduceReply::Local(slot)),
                None => slot.fulfil(Err(self.absence(partition))),
            }
            return;
        }
        let token = self.inner.pending_requests.borrow_mut().insert(PendingRequest::Produce(slot));
        let partition = key_of(partition);
        let header =
            Header::Produce { token, partition, acks, now_ms, batch: batch.header.encode() };
        self.send_request(owner, token, &header, batch.payload).await;
    }

    /// As [`Shard::produce`], for a transactional batch. If it is the first of its transaction in
    /// the partition, it is appended once the coordinator has agreed.
    pub async fn produce_claimed(&self, claimed: ClaimedBatch, slot: Slot<Produced>) {
        let owner = self.owner(claimed.partition);
        if owner == self.id() {
            return self.take_claimed(claimed, ProduceReply::Local(slot));
        }
        let token = self.inner.pending_requests.borrow_mut().insert(PendingRequest::Produce(slot));
        let message = Message::Claimed { from: self.id(), token, batch: Box::new(claimed) };
        self.count_hop();
        self.send_request_message(owner, token, message).await;
    }

    pub(in crate::shard) fn take_claimed(&self, claimed: ClaimedBatch, reply: ProduceReply) {
        let ClaimedBatch { partition, batch, claim, acks, now_ms } = claimed;
        assert!(batch.header.is_transactional(), "only a transactional batch has a claim");
        match self.find(partition) {
            Some(found) => found.produce_claimed(batch, claim, acks, now_ms, reply),
            None => self.reply_to_produce(reply, Err(self.absence(partition))),
        }
    }

    pub(in crate::shard) fn reply_to_produce(&self, reply: ProduceReply, produced: Produced) {
        match reply {
            ProduceReply::Local(slot) => slot.fulfil(produced),
            ProduceReply::Remote(to, token) => self.post_produced(to, token, &produced),
            ProduceReply::Then(then) => then(produced),
        }
    }

    pub(in crate::shard) fn post_produced(&self, to: ShardId, token: u64, produced: &Produced) {
        let mut result = ProducedCode { failure: Failure::code_of(produced), ..Default::default() };
        if let Ok(appended) = produced {
            result.base_offset = appended.base_offset.0;
            result.last_offset = appended.last_offset.0;
            result.log_append_time_ms = appended.log_append_time_ms;
            result.log_start = appended.log_start.0;
            result.duplicate = appended.duplicate;
        }
        self.post(to, &Header::Produced { token, result }, Chain::new());
    }

    pub(in crate::shard) fn produced(&self, token: u64, result: ProducedCode) {
        if let Some(PendingRequest::Produce(slot)) =
            self.inner.pending_requests.borrow_mut().take(token)
        {
            slot.fulfil(produced_of(result));
        }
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
