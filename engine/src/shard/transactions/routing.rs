//! Takes a request about a transaction to the shard that leads a partition.

use super::{peer::PeerRequest, serve::ToLeader};
use crate::{
    io::{Env, race},
    limits::{TRANSACTION_REQUEST_TIMEOUT, TRANSACTION_RETRY_PAUSES, TRANSACTION_VERIFY_MS},
    shard::{
        Shard,
        failure::Failure,
        routing::RemoteLeaders,
        values::produce::{Claim, Permit},
    },
    types::{ProducerIdAndEpoch, TopicPartition},
};

impl<E: Env> Shard<E> {
    /// Sends a request to the leader of `partition`, on whichever node it is. After a failure the
    /// request may still take effect.
    pub(super) async fn ask_leader(
        &self,
        partition: TopicPartition,
        request: PeerRequest,
    ) -> Result<Permit, Failure> {
        let asking = async {
            if !self.leads_here(partition) {
                let response =
                    self.call_remote_leader(partition, request.encode(partition)).await?;
                return Permit::decode(&response).ok_or(Failure::Invalid);
            }
            let response = self.ask(self.owner(partition), ToLeader(partition, request)).await;
            response.unwrap_or(Err(Failure::NotOwner))
        };
        let timeout = self.call_timeout(partition, TRANSACTION_REQUEST_TIMEOUT);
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
