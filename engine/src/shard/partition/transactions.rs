//! Decides whether a leader may append a transactional batch or a marker (KIP-890).
//!
//! Invariant: a batch opens a transaction in the log only if a marker will follow it. So the first
//! batch waits for a [`Permit`] from the coordinator, and the transaction's marker revokes that
//! permit. Every check is made at the moment of the append, because a batch may wait before it.

use std::collections::{BTreeMap, VecDeque};

use super::{Partition, ProduceReply, Wanted, conditional::Condition, stalled, stalled::Reserved};
use crate::{
    batch::{Accepted, EndMarker, Header},
    io::Env,
    limits::TRANSACTION_MEMORY_MS,
    planted::{Bug, is_planted},
    shard::{
        failure::Failure,
        values::produce::{Claim, Permit},
    },
    types::{LeaderEpoch, ProducerId, ProducerIdAndEpoch},
};

/// Why a mirrored or conditional batch, or one with the transactional flag, is written.
pub(super) enum Purpose {
    Records(Claim),
    /// It ends the transaction with this number. An operator's abort has no number.
    Marker(EndMarker, Option<i64>),
    /// It is copied by the mirror with this first leader epoch.
    Mirrored(LeaderEpoch),
    /// The schema registry writes it.
    Conditional(Condition),
}

/// What this leader knows of one transactional producer, beyond what the log knows.
#[derive(Default)]
struct TransactionalProducer {
    /// Transactions with lower numbers have ended.
    min_number: i64,
    /// The newest permit, with the producer epoch that it is for.
    permit: Option<(i16, Permit)>,
    /// The batches that wait for the coordinator, in order.
    waiting: VecDeque<(Wanted, Reserved)>,
    used_ms: u64,
}

/// The transactional producers of one leader.
#[derive(Default)]
pub(super) struct TransactionalProducers {
    all: BTreeMap<ProducerId, TransactionalProducer>,
    /// Changes when requests to coordinators that are in progress no longer count.
    generation: u64,
    pruned_ms: u64,
}

impl TransactionalProducers {
    fn of(&mut self, id: ProducerId, now_ms: u64) -> &mut TransactionalProducer {
        if now_ms - self.pruned_ms > TRANSACTION_MEMORY_MS {
            self.pruned_ms = now_ms;
            let is_recent =
                |it: &TransactionalProducer| now_ms - it.used_ms <= TRANSACTION_MEMORY_MS;
            self.all.retain(|_, it| is_recent(it) || !it.waiting.is_empty());
        }
        let entry = self.all.entry(id).or_default();
        entry.used_ms = now_ms;
        entry
    }

    /// Drops the entry of a producer whose batches were refused, so that invented producer IDs take
    /// no memory.
    fn forget_refused(&mut self, id: ProducerId) {
        let is_unused = |it: &TransactionalProducer| it.min_number == 0 && it.waiting.is_empty();
        if self.all.get(&id).is_some_and(is_unused) {
            self.all.remove(&id);
        }
    }

    /// Takes out all batches that wait for a coordinator.
    pub(super) fn take_waiting(&mut self) -> Vec<(Wanted, Reserved)> {
        self.generation += 1;
        self.all.values_mut().flat_map(|entry| entry.waiting.drain(..)).collect()
    }

    /// Forgets all permits: their markers may go to the next leader.
    pub(super) fn end_leadership(&mut self) {
        assert!(self.take_waiting().is_empty(), "the batches that waited have been refused");
        self.all.clear();
    }
}

fn producer_of(header: &Header) -> ProducerIdAndEpoch {
    ProducerIdAndEpoch { id: header.producer_id, epoch: header.producer_epoch }
}

impl<E: Env> Partition<E> {
    /// As [`Partition::produce`], for a batch of a transactional producer.
    pub(in crate::shard) fn produce_claimed(
        &self,
        batch: Accepted,
        claim: Claim,
        acks: i8,
        now_ms: i64,
        reply: ProduceReply,
    ) {
        let purpose = Some(Box::new(Purpose::Records(claim)));
        self.enqueue(Wanted { batch, acks, now_ms, reply, purpose });
    }

    /// Appends the marker of the transaction with this `number`, and replies when it is committed.
    pub(in crate::shard) fn produce_marker(
        &self,
        producer: ProducerIdAndEpoch,
        marker: EndMarker,
        number: Option<i64>,
        reply: ProduceReply,
    ) {
        let now_ms = self.context().env().wall_ms();
        let purpose = Some(Box::new(Purpose::Marker(marker, number)));
        self.enqueue(Wanted {
            batch: marker.batch(producer, now_ms),
            acks: -1,
            now_ms,
            reply,
            purpose,
        });
    }

    /// Gets a permit for `producer` if it needs one, so that the group coordinator can append its
    /// offsets.
    pub(in crate::shard) async fn verify(
        &self,
        producer: ProducerIdAndEpoch,
        claim: &Claim,
    ) -> Result<(), Failure> {
        let generation = self.producers.borrow().generation;
        while !self.may_write(producer)? {
            let permit = self.events.verify(self.id, producer, claim).await?;
            if self.producers.borrow().generation != generation {
                return Err(Failure::NotOwner);
            }
            self.grant(producer, permit)?;
        }
        Ok(())
    }

    fn with_producer<T>(
        &self,
        id: ProducerId,
        work: impl FnOnce(&mut TransactionalProducer) -> T,
    ) -> T {
        work(self.producers.borrow_mut().of(id, self.context().env().monotonic_ns() / 1_000_000))
    }

    /// Whether a marker is certain to follow a batch that `producer` appends now.
    fn may_write(&self, producer: ProducerIdAndEpoch) -> Result<bool, Failure> {
        let known = self.log().producer(producer.id);
        if known.is_some_and(|it| producer.epoch < it.epoch) {
            return Err(Failure::InvalidProducerEpoch);
        }
        if known.is_some_and(|it| it.epoch == producer.epoch && it.transaction_start.is_some()) {
            return Ok(true);
        }
        let producers = self.producers.borrow();
        let permit = producers.all.get(&producer.id).and_then(|entry| entry.permit);
        Ok(permit.is_some_and(|(epoch, _)| epoch == producer.epoch))
    }

    /// Keeps a permit, unless its transaction has ended or a marker has a newer coordinator epoch.
    fn grant(&self, producer: ProducerIdAndEpoch, permit: Permit) -> Result<(), Failure> {
        let newest = self.log().producer(producer.id).map_or(-1, |it| it.coordinator_epoch);
        self.with_producer(producer.id, |entry| {
            if permit.number < entry.min_number || permit.coordinator_epoch < newest {
                // The producer retries this, and the coordinator is asked again.
                return Err(Failure::NotEnoughReplicas);
            }
            (entry.min_number, entry.permit) = (permit.number, Some((producer.epoch, permit)));
            Ok(())
        })
    }

    /// As [`Partition::append`], for a batch with the transactional flag.
    pub(super) fn append_transactional(&self, wanted: Wanted) -> Option<Wanted> {
        let header = wanted.batch.header;
        let (producer, purpose) = (producer_of(&header), wanted.purpose.as_deref());
        let claim = match purpose {
            Some(&Purpose::Marker(marker, number)) => {
                return self.append_marker(wanted, marker, number);
            }
            Some(Purpose::Records(claim)) => Some(claim.clone()),
            Some(Purpose::Mirrored(_) | Purpose::Conditional(_)) | None => None,
        };
        let waits =
            self.producers.borrow().all.get(&producer.id).is_some_and(|it| !it.waiting.is_empty());
        let has_gap = claim.as_ref().is_some_and(|claim| self.skips_first_batch(&header, claim));
        let failure = match (self.may_write(producer), claim) {
            (Err(failure), _) => failure,
            (_, Some(claim)) if is_planted(Bug::SkipVerification) && !claim.adds_partition => {
                return self.append_to_log(wanted);
            }
            (Ok(may_write), Some(claim)) if waits || !may_write => {
                self.wait_for_coordinator(wanted, claim);
                return None;
            }
            (Ok(true), _) if has_gap => Failure::OutOfOrderSequence,
            (Ok(true), _) => return self.append_to_log(wanted),
            (Ok(false), _) => Failure::Transactional,
        };
        self.refuse(wanted, failure);
        None
    }

    /// In the second protocol, every transaction begins at sequence 0. The log would take any
    /// sequence number from a producer that it does not know.
    fn skips_first_batch(&self, header: &Header, claim: &Claim) -> bool {
        claim.adds_partition
            && header.base_sequence > 0
            && self.log().producer(header.producer_id).is_none()
    }

    /// Whether the group coordinator can append offsets for `producer` now. A refused append would
    /// make it reload all its groups.
    pub(in crate::shard) fn admits_offsets(&self, producer: ProducerIdAndEpoch) -> bool {
        let is_its_marker =
            |header: &Header| header.is_control() && header.producer_id == producer.id;
        self.may_write(producer) == Ok(true)
            && !self.stalled.borrow().iter().any(|(wanted, _)| is_its_marker(&wanted.batch.header))
    }

    /// Queues a batch after the others of its producer. The first one asks the coordinator.
    fn wait_for_coordinator(&self, mut wanted: Wanted, claim: Claim) {
        let producer = producer_of(&wanted.batch.header);
        wanted.batch.payload = stalled::compact(wanted.batch.payload);
        let reserved =
            self.table.stalls().memory().reserve(self.directory(), &wanted.batch.payload);
        let is_first = self.with_producer(producer.id, |entry| {
            entry.waiting.push_back((wanted, reserved));
            entry.waiting.len() == 1
        });
        let Some(partition) = self.table.find(self.id).filter(|_| is_first) else { return };
        let generation = self.producers.borrow().generation;
        self.context().env().spawn_unboxed(async move {
            let permit = partition.events.verify(partition.id, producer, &claim).await;
            if partition.producers.borrow().generation == generation {
                partition.resume(producer, permit.and_then(|it| partition.grant(producer, it)));
            }
        });
    }

    /// Appends or refuses the batches that have waited. They came before all stalled ones.
    fn resume(&self, producer: ProducerIdAndEpoch, verdict: Result<(), Failure>) {
        let waiting = self.with_producer(producer.id, |entry| std::mem::take(&mut entry.waiting));
        assert!(!waiting.is_empty(), "the batch that asked has waited");
        let is_refused = |(wanted, _): &(Wanted, Reserved)| {
            verdict.is_err() && wanted.batch.header.producer_epoch == producer.epoch
        };
        let (refused, others): (Vec<_>, Vec<_>) = waiting.into_iter().partition(is_refused);
        others.into_iter().rev().for_each(|it| self.stalled.borrow_mut().push_front(it));
        if let Err(failure) = verdict {
            self.producers.borrow_mut().forget_refused(producer.id);
            refused.into_iter().for_each(|(wanted, _)| self.refuse(wanted, failure));
        }
        self.retry_stalled();
    }

    fn append_marker(
        &self,
        wanted: Wanted,
        marker: EndMarker,
        number: Option<i64>,
    ) -> Option<Wanted> {
        let producer = producer_of(&wanted.batch.header);
        let known = self.log().producer(producer.id);
        let is_open = known.is_some_and(|it| it.transaction_start.is_some());
        let min_number = self.with_producer(producer.id, |entry| entry.min_number);
        let is_late = number.is_some_and(|number| number < min_number);
        let revoke_permit = || {
            let Some(number) = number.filter(|_| !is_late) else { return };
            self.with_producer(producer.id, |entry| {
                (entry.min_number, entry.permit) = (number + 1, None);
            });
        };
        let is_taken = self.mirroring.takes_marker(is_open, number.is_none());
        if is_taken == Ok(false) {
            revoke_permit();
            self.acknowledge_end(wanted.reply);
            return None;
        }
        let refusal = match known {
            Some(it) if marker.coordinator_epoch < it.coordinator_epoch => {
                Some(Failure::CoordinatorFenced)
            }
            // Without an open transaction, a repeated marker ends nothing. It is appended, because
            // its sender must wait until the first one is committed.
            Some(_) if is_open && is_late => Some(Failure::CoordinatorFenced),
            Some(it) if producer.epoch < it.epoch => Some(Failure::InvalidProducerEpoch),
            _ => None,
        };
        if let Some(failure) = is_taken.err().or(refusal) {
            self.refuse(wanted, failure);
            return None;
        }
        let end = self.log().offsets().log_end();
        let left = self.append_to_log(wanted);
        // A marker that must wait or has failed comes here again, and must not look late then.
        if self.log().offsets().log_end() == end {
            return left;
        }
        revoke_permit();
        if is_open {
            self.events.transaction_ended(self.id, producer.id, marker.outcome);
        }
        left
    }
}
