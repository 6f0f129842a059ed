//! Takes a request about a transaction to the shard that leads a partition.

use super::{Request, Response, peer::PeerRequest};
use crate::{
    io::{Env, race},
    limits::{TRANSACTION_REQUEST_TIMEOUT, TRANSACTION_RETRY_PAUSES, TRANSACTION_VERIFY_MS},
    shard::{
        Claim, PendingRequest, Shard, failure::Failure, messaging::message::Message,
        partition::transactions::Permit, sync::join::Join,
    },
    types::{ProducerIdAndEpoch, ShardId, TopicPartition},
};

impl<E: Env> Shard<E> {
    /// Asks the shard of this node that owns `partition`. `None` if that shard has stopped.
    pub(super) async fn ask_owner(
        &self,
        partition: TopicPartition,
        request: Request,
    ) -> Option<Response> {
        let owner = self.owner(partition);
        if owner == self.id() {
            return Some(self.serve(partition, request).await);
        }
        let join = Join::new(1);
        let pending = PendingRequest::Transaction(join.slot(0));
        let token = self.inner.pending_requests.borrow_mut().insert(pending);
        let (from, request) = (self.id(), Box::new(request));
        self.count_hop();
        let message = Message::TransactionRequest { from, token, partition, request };
        self.send_request_message(owner, token, message).await;
        join.wait().await.pop().flatten()
    }

    pub(in crate::shard) fn take_transaction_request(
        &self,
        from: ShardId,
        token: u64,
        partition: TopicPartition,
        request: Request,
    ) {
        assert_eq!(self.owner(partition), self.id(), "a request comes to the partition's shard");
        let shard = self.clone();
        self.env().spawn(async move {
            let response = Box::new(shard.serve(partition, request).await);
            shard.count_hop();
            shard.post_message(from, Message::TransactionResponse { token, response });
        });
    }

    pub(in crate::shard) fn take_transaction_response(&self, token: u64, response: Response) {
        let pending = self.inner.pending_requests.borrow_mut().take(token);
        if let Some(PendingRequest::Transaction(slot)) = pending {
            slot.fulfil(response);
        }
    }

    /// Sends a request to the leader of `partition`, on whichever node it is. After a failure the
    /// request may still take effect.
    pub(super) async fn ask_leader(
        &self,
        partition: TopicPartition,
        request: PeerRequest,
    ) -> Result<Permit, Failure> {
        let asking = async {
            if !self.leads_here(partition) {
                return self.call_remote_leader(partition, request.encode(partition)).await;
            }
            let owner = self.owner(partition);
            if owner == self.id() {
                return self.serve_peer(partition, request).await;
            }
            match Box::pin(self.ask_owner(partition, Request::Peer(request))).await {
                Some(Response::Partition(outcome)) => outcome,
                _ => Err(Failure::NotOwner),
            }
        };
        let timeout = self.env().sleep(TRANSACTION_REQUEST_TIMEOUT);
        race(asking, timeout).await.unwrap_or(Err(Failure::Busy))
    }

    /// Asks the coordinator of a transaction whether `producer` may write to `partition`. It waits
    /// for a fail-over of the coordinator, and for the previous transaction to end.
    pub(in crate::shard) async fn ask_coordinator(
        &self,
        partition: TopicPartition,
        producer: ProducerIdAndEpoch,
        claim: &Claim,
    ) -> Result<Permit, Failure> {
        let until_ns = self.env().monotonic_ns() + TRANSACTION_VERIFY_MS * 1_000_000;
        let (mut pause, longest_pause) = TRANSACTION_RETRY_PAUSES;
        while self.env().monotonic_ns() < until_ns && !self.is_stopping() {
            if let Some(coordinator) = self.transaction_coordinator_of(&claim.id) {
                let request = PeerRequest::Verify { partition, producer, claim: claim.clone() };
                match self.ask_leader(coordinator, request).await {
                    Err(Failure::NotOwner | Failure::Busy) => {}
                    verdict => return verdict,
                }
            }
            self.env().sleep(pause).await;
            pause = (pause * 2).min(longest_pause);
        }
        // Kafka gives producers this error too, because all of them retry it.
        Err(Failure::NotEnoughReplicas)
    }
}
