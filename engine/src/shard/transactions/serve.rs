//! Serves a request about a transaction on the shard that owns its partition.

use super::{logic::TransactionDriver, peer::PeerRequest};
use crate::{
    batch::{EndMarker, Marker},
    io::Env,
    shard::{
        Shard,
        failure::Failure,
        partition::{Partition, reply::ProduceReply},
        requests::Request,
        sync::join::Join,
        values::produce::{Claim, Permit},
    },
    txn::call::{self, Call, Outcome, ProducerCall, Refusal},
    types::{ProducerIdAndEpoch, TopicPartition},
};

/// A call to the transaction coordinator of a partition.
pub(super) struct TransactionCall(pub(super) TopicPartition, pub(super) Call);

impl<E: Env> Request<E> for TransactionCall {
    type Response = Outcome;

    async fn serve(self, shard: Shard<E>) -> Outcome {
        assert_eq!(shard.owner(self.0), shard.id(), "a request comes to the partition's shard");
        shard.call_here(self.0, self.1).await
    }
}

/// A request to a partition's leader, from a coordinator or from another partition's leader.
pub(super) struct ToLeader(pub(super) TopicPartition, pub(super) PeerRequest);

impl<E: Env> Request<E> for ToLeader {
    /// Only a verification has a meaningful permit.
    type Response = Result<Permit, Failure>;

    async fn serve(self, shard: Shard<E>) -> Self::Response {
        assert_eq!(shard.owner(self.0), shard.id(), "a request comes to the partition's shard");
        shard.serve_peer(self.0, self.1).await
    }
}

/// Gets the permit for a TxnOffsetCommit to the group coordinator of `partition`. That coordinator
/// checks the permit again when it takes the offsets.
pub(super) struct VerifyOffsets {
    pub(super) partition: TopicPartition,
    pub(super) producer: ProducerIdAndEpoch,
    pub(super) claim: Claim,
}

impl<E: Env> Request<E> for VerifyOffsets {
    type Response = Result<(), Failure>;

    async fn serve(self, shard: Shard<E>) -> Self::Response {
        let Self { partition, producer, claim } = self;
        assert_eq!(shard.owner(partition), shard.id(), "a request comes to the partition's shard");
        let found = shard.find(partition).filter(|it| it.leads()).ok_or(Failure::NotOwner)?;
        found.verify(producer, &claim).await
    }
}

/// WriteTxnMarkers from an operator, who has seen this coordinator epoch.
pub(super) struct Abort {
    pub(super) partition: TopicPartition,
    pub(super) producer: ProducerIdAndEpoch,
    pub(super) coordinator_epoch: i32,
}

impl<E: Env> Request<E> for Abort {
    type Response = Result<(), Failure>;

    async fn serve(self, shard: Shard<E>) -> Self::Response {
        let Self { partition, producer, coordinator_epoch } = self;
        assert_eq!(shard.owner(partition), shard.id(), "a request comes to the partition's shard");
        let found = shard.find(partition).filter(|it| it.leads()).ok_or(Failure::NotOwner)?;
        // An operator's marker raises no epoch, or it would fence the real producer and
        // coordinator.
        let known = found.log().producer(producer.id).filter(|it| it.epoch == producer.epoch);
        let known = known.ok_or(Failure::InvalidProducerEpoch)?;
        let coordinator_epoch = coordinator_epoch.min(known.coordinator_epoch);
        let marker = EndMarker { outcome: Marker::Abort, coordinator_epoch };
        write_marker(&found, producer, marker, None).await.map(drop)
    }
}

impl<E: Env> Shard<E> {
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
                if marker.outcome == Marker::Abort {
                    self.inner.transactions.note_abort(self, target);
                }
                write_marker(&found, producer, marker, Some(number)).await
            }
        }
    }

    async fn call_here(&self, partition: TopicPartition, call: Call) -> Outcome {
        let driver = self.inner.transactions.find(partition).ok_or(Refusal::NotCoordinator)?;
        match call {
            Call::List => list(&driver).await,
            call => driver.response_to(call).await,
        }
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
}

async fn list<E: Env>(driver: &TransactionDriver<E>) -> Outcome {
    let probe = async || match driver.response_to(Call::Describe("".into())).await {
        Ok(_) | Err(Refusal::NotFound) => Ok(()),
        Err(refusal) => Err(refusal),
    };
    let mut all = Vec::new();
    driver.scan(probe, |state, from| state.list_some(from, &mut all)).await?;
    Ok(call::Response::Listed(all))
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
