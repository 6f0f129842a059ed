//! Connects an open partition to replication and to the coordinators.

use crate::{
    batch::Marker,
    error::Error,
    io::Env,
    shard::{
        Shard,
        partition::{
            Partition,
            events::{Events, FaultKind, Verification},
        },
        values::produce::Claim,
    },
    types::{ProducerId, ProducerIdAndEpoch, TopicPartition},
};

impl<E: Env> Events<E> for Shard<E> {
    fn found_fault(&self, id: TopicPartition, kind: FaultKind) {
        self.faults().inspect(|faults| faults.raise(id, kind));
    }

    fn found_corruption(&self, partition: &Partition<E>, error: &Error) {
        self.faults().inspect(|faults| faults.report_damage(partition, error));
    }

    fn leadership_ended(&self, id: TopicPartition) {
        self.end_coordinator(id);
    }

    fn transaction_ended(&self, id: TopicPartition, producer: ProducerId, outcome: Marker) {
        self.end_pending_offsets(id, producer, outcome);
    }

    fn verify<'a>(
        &'a self,
        id: TopicPartition,
        producer: ProducerIdAndEpoch,
        claim: &'a Claim,
    ) -> Verification<'a> {
        Box::pin(self.ask_coordinator(id, producer, claim))
    }

    fn is_in_isr(&self, id: TopicPartition) -> bool {
        self.is_in_sync(id)
    }

    fn has_follower_fetching(&self) -> bool {
        self.serves_from_followers()
    }
}
