//! Serves a request about a transaction on the shard that owns its partition.

use super::peer::PeerRequest;
use crate::{
    batch::{EndMarker, Marker},
    group::{self, call::CommitOffsets},
    io::Env,
    shard::{
        Claim, Shard,
        failure::Failure,
        groups::Requester,
        partition::{Partition, ProduceReply, transactions::Permit},
        sync::join::Join,
    },
    txn::call::{self, Call, Outcome, ProducerCall, Refusal},
    types::{ProducerIdAndEpoch, TopicPartition},
};

/// A request to the shard that owns a partition.
pub enum Request {
    /// To the transaction coordinator of the partition.
    Coordinator(Call),
    /// From a coordinator or from another partition's leader.
    Peer(PeerRequest),
    /// To the group coordinator of the partition: TxnOffsetCommit.
    Offsets(ProducerIdAndEpoch, Claim, CommitOffsets),
    /// From an operator, who has seen this coordinator epoch: WriteTxnMarkers.
    Abort(ProducerIdAndEpoch, i32),
}

/// The response to a [`Request`].
pub enum Response {
    /// To `Coordinator`.
    Coordinator(Outcome),
    /// To `Peer` and `Abort`. Only a verification has a meaningful permit.
    Partition(Result<Permit, Failure>),
    /// To `Offsets`.
    Offsets(Result<group::call::Outcome, Failure>),
}

impl<E: Env> Shard<E> {
    pub(super) async fn serve(&self, partition: TopicPartition, request: Request) -> Response {
        match request {
            Request::Coordinator(call) => {
                Response::Coordinator(self.call_here(partition, call).await)
            }
            Request::Peer(request) => {
                Response::Partition(self.serve_peer(partition, request).await)
            }
            Request::Offsets(producer, claim, offsets) => {
                Response::Offsets(self.commit_here(partition, producer, &claim, offsets).await)
            }
            Request::Abort(producer, epoch) => {
                Response::Partition(self.abort_here(partition, producer, epoch).await)
            }
        }
    }

    /// Serves a request of a coordinator or of a partition's leader, from this node or another.
    pub(in crate::shard) async fn serve_peer(
        &self,
        target: TopicPartition,
        request: PeerRequest,
    ) -> Result<Permit, Failure> {
        match request {
            PeerRequest::Verify { partition, producer, claim } => {
                self.verify_here(target, partition, producer, claim).await
            }
            PeerRequest::Marker { producer, marker, number, leader_epoch } => {
                let found = self.find(target).ok_or_else(|| self.absence(target))?;
                if found.is_replicated() {
                    found.check_epoch(leader_epoch.0)?;
                }
                write_marker(&found, producer, marker, Some(number)).await
            }
        }
    }

    async fn call_here(&self, partition: TopicPartition, call: Call) -> Outcome {
        let driver = self.inner.transactions.find(partition).ok_or(Refusal::NotCoordinator)?;
        let join = Join::new(1);
        let slot = join.slot(0);
        driver.call(call, Box::new(move |outcome| slot.fulfil(outcome)));
        join.wait().await.pop().flatten().unwrap_or(Err(Refusal::NotCoordinator))
    }

    async fn verify_here(
        &self,
        coordinator: TopicPartition,
        partition: TopicPartition,
        producer: ProducerIdAndEpoch,
        claim: Claim,
    ) -> Result<Permit, Failure> {
        let driver = self.inner.transactions.find(coordinator).ok_or(Failure::NotOwner)?;
        // A coordinator sends no marker to a partition that its own metadata lacks.
        let image = self.image();
        let topic = image.topic_by_id(partition.topic);
        let topic = topic.filter(|it| it.partition(partition.partition).is_some());
        let named = (topic.ok_or(Failure::Busy)?.name.clone(), partition.partition.0);
        let call = match claim.adds_partition {
            true => ProducerCall::Add(producer, vec![named]),
            false => ProducerCall::Verify(producer, named),
        };
        match self.call_here(coordinator, Call::Producer(claim.id, call)).await {
            Ok(call::Response::Added(number)) => {
                Ok(Permit { number, coordinator_epoch: driver.logic().epoch() })
            }
            Err(Refusal::Fenced) => Err(Failure::InvalidProducerEpoch),
            Err(Refusal::UnknownProducer) => Err(Failure::UnknownProducer),
            Err(Refusal::InvalidState) => Err(Failure::NotInTransaction),
            Err(Refusal::LimitReached) => Err(Failure::TransactionLimit),
            _ => Err(Failure::Busy),
        }
    }

    async fn commit_here(
        &self,
        partition: TopicPartition,
        producer: ProducerIdAndEpoch,
        claim: &Claim,
        offsets: CommitOffsets,
    ) -> Result<group::call::Outcome, Failure> {
        let found = self.find(partition).filter(|it| it.leads()).ok_or(Failure::NotOwner)?;
        // Boxed, because a verification is a request too.
        Box::pin(found.verify(producer, claim)).await?;
        let (join, call) =
            (Join::new(1), group::call::Call::CommitInTransaction(producer, offsets));
        self.take_group_call(partition, call, Requester::Here(join.slot(0)));
        join.wait().await.pop().flatten().ok_or(Failure::NotOwner)
    }

    async fn abort_here(
        &self,
        partition: TopicPartition,
        producer: ProducerIdAndEpoch,
        coordinator_epoch: i32,
    ) -> Result<Permit, Failure> {
        let found = self.find(partition).filter(|it| it.leads()).ok_or(Failure::NotOwner)?;
        // An operator's marker raises no epoch, or it would fence the real producer and
        // coordinator.
        let known = found.log().producer(producer.id).filter(|it| it.epoch == producer.epoch);
        let known = known.ok_or(Failure::InvalidProducerEpoch)?;
        let coordinator_epoch = coordinator_epoch.min(known.coordinator_epoch);
        write_marker(
            &found,
            producer,
            EndMarker { outcome: Marker::Abort, coordinator_epoch },
            None,
        )
        .await
    }
}

/// Completes when the marker is committed, and is durable on this leader. A marker that a power cut
/// lost after its transaction was completed would leave that transaction hanging.
async fn write_marker<E: Env>(
    partition: &Partition<E>,
    producer: ProducerIdAndEpoch,
    marker: EndMarker,
    number: Option<i64>,
) -> Result<Permit, Failure> {
    let join = Join::new(1);
    partition.produce_marker(producer, marker, number, ProduceReply::Local(join.slot(0)));
    let appended = join.wait().await.pop().flatten().ok_or(Failure::NotOwner)??;
    assert!(!appended.duplicate, "a marker has no sequence number");
    let is_durable = partition.log().make_durable(appended.last_offset.plus(1)).await;
    is_durable.then(Permit::default).ok_or(Failure::Storage)
}
