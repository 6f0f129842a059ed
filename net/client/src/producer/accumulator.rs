//! The record accumulator: per-partition queues of batches that wait to be sent. Does no I/O.
//!
//! It enforces `buffer.memory`, retries and batch order. The caller passes in the time and the
//! partitions to drain.
//!
//! Invariants: if the producer is idempotent or has one request in flight, a partition's batches
//! are sent in serial number order, including retries. Every record gets exactly one result.

mod filling;
mod transaction;
mod waiting;

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
    time::{Duration, Instant},
};

pub(super) use filling::Sticky;
use millrace_base::batch::{BatchBuilder, Codec};

use super::{
    batch::{Appended, Batch, Callback, Timings},
    batching::{Batching, ExpectedRatio},
    sequences::{OutOfOrder, Sequences},
};
use crate::{
    config::{IDEMPOTENT_IN_FLIGHT_MAX, ProducerConfig},
    error::{ClientError, Kind, Result},
    links::BACKOFF_MAX_MS,
    visits,
    wire::ErrorCode,
};

/// Builders kept for their memory.
const SPARE_BUILDERS: usize = 64;

/// The outcome of one attempt to send a batch.
#[derive(Clone, Debug)]
pub(crate) enum Verdict {
    /// The broker appended the batch.
    Appended(Appended),
    /// The broker returned an error. It does not have the batch, unless the error reports a
    /// duplicate.
    Refused(ClientError),
    /// No response arrived, so the broker may or may not have the batch.
    Lost(ClientError),
    /// It was not sent.
    Unsent(ClientError),
}

/// A completed batch, whose callbacks must be run outside any lock.
#[derive(Debug)]
pub struct Done<O = Callback> {
    batch: Batch<O>,
    topic: Arc<str>,
    partition: i32,
    pub(super) result: Result<Appended>,
}

impl<O> Done<O> {
    /// What [`Accumulator::told`] wants.
    pub(super) fn serial(&self) -> u64 {
        self.batch.serial
    }

    pub(super) fn unowned_records(&self) -> usize {
        self.batch.pending.iter().filter(|it| it.owner.is_none()).count()
    }

    /// Returns the batch's result, and each record's owner and timings.
    pub fn into_results(self) -> (Result<Appended>, impl Iterator<Item = (O, Timings)>) {
        let records = self.batch.into_records();
        (self.result, records.filter_map(|(passage, it)| Some((it.owner?, passage))))
    }
}

impl Done {
    /// Runs every record's callback. Returns the serial number to pass to [`Accumulator::told`].
    pub(crate) fn tell(self) -> u64 {
        let serial = self.batch.serial;
        self.batch.finish(&self.topic, self.partition, &self.result);
        serial
    }
}

/// The result of adding a record.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Added {
    /// The record is queued.
    Waiting {
        /// Whether to wake a sender.
        wake: bool,
    },
    /// `buffer.memory` is full.
    Full,
}

#[derive(Debug)]
struct Queue<O> {
    topic: Arc<str>,
    partition: i32,
    leader: Option<i32>,
    leader_epoch: i32,
    /// Whether the batches in flight went to a broker that leads no more. Any batch that overtook
    /// them would be out of order.
    is_moving: bool,
    /// The broker's refusal of the last attempt.
    refusal: Option<ClientError>,
    batches: VecDeque<Batch<O>>,
    in_flight: usize,
    records_in_flight: usize,
    /// The expected size of all batches so far.
    added_bytes: usize,
    sequences: Sequences,
}

/// The queues of a producer.
#[derive(Debug)]
pub(crate) struct Accumulator<O = Callback> {
    batch_size: usize,
    linger: Duration,
    memory_bytes: usize,
    max_request_size: usize,
    retries: u32,
    retry_backoff_ms: u64,
    delivery_timeout: Duration,
    codec: Codec,
    level: Option<i32>,
    pub(super) batching: Batching,
    ratios: BTreeMap<Arc<str>, ExpectedRatio>,
    idempotent: bool,
    /// One request in flight: a partition waits for its batch before the next is sent.
    strict_order: bool,
    queues: Vec<Queue<O>>,
    /// The leader and the slot of each queue that has batches.
    waiting: BTreeSet<(Option<i32>, usize)>,
    /// The slots that have used sequence numbers of the present transactional epoch.
    numbered: BTreeSet<usize>,
    used_bytes: usize,
    /// Records without a result.
    records: usize,
    /// Whether a record waits for memory.
    is_exhausted: bool,
    /// Whether Java's sender thread would be running. A record that waits for memory does not wake
    /// it, so a full buffer ends `linger.ms` only in a burst, or after a batch has become due.
    is_sender_awake: bool,
    next_serial: u64,
    /// Open batches by serial: one, or the parts it was split into.
    incomplete: BTreeMap<u64, usize>,
    flushes_in_progress: usize,
    spare: Vec<BatchBuilder>,
    /// Id and epoch that new partitions start with.
    producer: Option<(i64, i16)>,
    is_transactional: bool,
    /// Why the open transaction cannot commit.
    transaction_failure: Option<ClientError>,
}

impl<O> Accumulator<O> {
    /// Empty queues under `config`.
    pub(crate) fn new(config: &ProducerConfig) -> Self {
        Self {
            batch_size: config.batch_size,
            linger: Duration::from_millis(config.linger_ms),
            memory_bytes: config.buffer_memory,
            max_request_size: config.max_request_size,
            retries: config.retries,
            retry_backoff_ms: config.client.retry_backoff_ms,
            delivery_timeout: Duration::from_millis(config.delivery_timeout_ms),
            codec: config.compression_type,
            level: config.compression_level(),
            batching: Batching::Native,
            ratios: BTreeMap::new(),
            idempotent: config.idempotent(),
            strict_order: config.max_in_flight == 1,
            queues: Vec::new(),
            waiting: BTreeSet::new(),
            numbered: BTreeSet::new(),
            used_bytes: 0,
            records: 0,
            is_exhausted: false,
            is_sender_awake: false,
            next_serial: 0,
            incomplete: BTreeMap::new(),
            flushes_in_progress: 0,
            spare: Vec::new(),
            producer: None,
            is_transactional: false,
            transaction_failure: None,
        }
    }

    /// Adds a queue for a partition; returns its slot.
    pub(crate) fn add_partition(&mut self, topic: Arc<str>, partition: i32) -> usize {
        self.queues.push(Queue {
            topic,
            partition,
            leader: None,
            leader_epoch: -1,
            is_moving: false,
            refusal: None,
            batches: VecDeque::new(),
            in_flight: 0,
            records_in_flight: 0,
            added_bytes: 0,
            sequences: Sequences::default(),
        });
        self.queues.len() - 1
    }

    /// Topic and partition of a slot.
    pub(crate) fn place(&self, slot: usize) -> (&Arc<str>, i32) {
        (&self.queues[slot].topic, self.queues[slot].partition)
    }

    /// When the next batch of a partition may be sent; `None` when there is none or it has to wait
    /// for an answer to another.
    pub(crate) fn sendable_at(&self, slot: usize) -> Option<Instant> {
        let queue = &self.queues[slot];
        let next = queue.batches.get(self.next_of(queue)?)?;
        if let Some(retry_at) = next.retry_at {
            // The backoff was for the previous leader.
            return Some(if queue.leader_epoch > next.leader_epoch {
                next.created
            } else {
                retry_at
            });
        }
        let due = next.closed.is_some() || self.flushes_in_progress > 0 || self.is_crowded();
        Some(if due { next.created } else { next.created + self.linger })
    }

    fn is_due(&self, slot: usize, now: Instant) -> bool {
        self.sendable_at(slot).is_some_and(|at| at <= now)
    }

    /// Place of the batch that is to be sent next, if one may be.
    fn next_of(&self, queue: &Queue<O>) -> Option<usize> {
        visits::note();
        if (self.strict_order || queue.is_moving) && queue.in_flight > 0 {
            return None;
        }
        if !self.idempotent {
            return Some(0);
        }
        let (producer_id, _) = self.producer?;
        if let Some(sequence) = queue.sequences.first_of_gap() {
            return queue
                .batches
                .iter()
                .position(|it| it.stamp.is_some_and(|stamp| stamp.base_sequence == sequence));
        }
        // librdkafka holds a partition's records, not its requests, against this limit.
        if self.batching.is_librdkafka() && queue.records_in_flight >= IDEMPOTENT_IN_FLIGHT_MAX {
            return None;
        }
        let first = queue.batches.front()?;
        // The imitations of other clients take that risk, as those clients do.
        let is_native = matches!(self.batching, Batching::Native);
        if is_native && first.stamp.is_none() && queue.sequences.could_overtake(producer_id) {
            return None;
        }
        queue.sequences.may_send(first.stamp, producer_id).then_some(0)
    }

    /// Takes the first batch of each of `slots`, if any of them may be sent at `now`, up to one
    /// request's size; adds them to `out`. By librdkafka's rules, a request has one batch.
    pub(crate) fn drain(&mut self, now: Instant, slots: &[usize], out: &mut Vec<Batch<O>>) {
        if self.is_exhausted && !self.is_sender_awake {
            self.is_sender_awake = self.waiting.iter().any(|(_, slot)| self.is_due(*slot, now));
        }
        if !slots.iter().any(|&slot| self.is_due(slot, now)) {
            return;
        }
        let (mut size, takes_one) = (0, self.batching.is_librdkafka());
        for &slot in slots {
            let Some(at) = self.sendable_at(slot) else { continue };
            let Some(place) = self.next_of(&self.queues[slot]) else { continue };
            let queue = &mut self.queues[slot];
            let Some(next) = queue.batches.get(place) else { continue };
            // One that only lingers comes along: the request is going anyway.
            if (next.retry_at.is_some() || takes_one) && at > now {
                continue;
            }
            size += next.expected_bytes();
            if !out.is_empty() && size > self.max_request_size {
                return;
            }
            let Some(mut batch) = queue.batches.remove(place) else { continue };
            if let Some((producer_id, epoch)) = self.producer
                && batch.stamp.is_none()
            {
                batch.stamp = Some(queue.sequences.number(producer_id, epoch, batch.count()));
                batch.is_transactional = self.is_transactional;
                self.numbered.extend(self.is_transactional.then_some(slot));
            }
            batch.closed.get_or_insert(now);
            batch.attempts += 1;
            batch.leader_epoch = queue.leader_epoch;
            queue.in_flight += 1;
            queue.records_in_flight += batch.pending.len();
            self.update_waiting(slot);
            out.push(batch);
            if takes_one {
                return;
            }
        }
    }

    /// Handles the outcome of a drained batch. Returns the batch if it is complete and will not be
    /// retried.
    pub(crate) fn settle(
        &mut self,
        now: Instant,
        mut batch: Batch<O>,
        verdict: Verdict,
    ) -> Option<Done<O>> {
        let slot = batch.slot;
        let queue = &mut self.queues[slot];
        queue.in_flight -= 1;
        queue.records_in_flight -= batch.pending.len();
        let has_moved =
            matches!(&verdict, Verdict::Refused(it) if it.code() == ErrorCode::NotLeaderOrFollower);
        queue.is_moving = (queue.is_moving || has_moved) && queue.in_flight > 0;
        match &verdict {
            // It only follows from the refusal of an earlier batch.
            Verdict::Refused(it) if it.code() == ErrorCode::OutOfOrderSequenceNumber => {}
            Verdict::Refused(error) => queue.refusal = Some(error.clone()),
            _ => queue.refusal = None,
        }
        self.learn_ratio(&mut batch);
        let done = match verdict {
            Verdict::Appended(appended) => Some(self.succeed(batch, appended)),
            Verdict::Refused(error) => self.refused(now, batch, error),
            Verdict::Lost(error) => self.try_again(now, batch, error),
            Verdict::Unsent(error) => {
                batch.attempts -= 1;
                self.try_again(now, batch, error)
            }
        };
        self.replace_spent(slot);
        done
    }

    /// Asks for another producer id where a partition has no epoch left of the one it used.
    fn replace_spent(&mut self, slot: usize) {
        if let Some(spent) = self.queues[slot].sequences.forget_spent() {
            self.disown(spent);
        }
    }

    /// Numbers nothing any more for this producer id.
    fn disown(&mut self, producer_id: i64) {
        self.producer = self.producer.filter(|(current, _)| *current != producer_id);
    }

    fn succeed(&mut self, batch: Batch<O>, appended: Appended) -> Done<O> {
        if let Some(stamp) = batch.stamp {
            self.queues[batch.slot].sequences.settled(stamp);
        }
        self.done(batch, Ok(appended))
    }

    fn refused(
        &mut self,
        now: Instant,
        mut batch: Batch<O>,
        error: ClientError,
    ) -> Option<Done<O>> {
        let sequences = &mut self.queues[batch.slot].sequences;
        match (error.code(), batch.stamp) {
            (ErrorCode::DuplicateSequenceNumber, Some(_)) => {
                return Some(self.succeed(batch, Appended::UNKNOWN_OFFSET));
            }
            (ErrorCode::MessageTooLarge | ErrorCode::RecordListTooLarge, _)
                if batch.pending.len() > 1 =>
            {
                return self.split(batch);
            }
            (ErrorCode::OutOfOrderSequenceNumber, Some(stamp)) => {
                match sequences.out_of_order(stamp) {
                    OutOfOrder::WaitForEarlier => {}
                    OutOfOrder::Renumber => {
                        sequences.renumber(stamp);
                        batch.stamp = None;
                    }
                    OutOfOrder::Lost => return Some(self.fail(batch, error)),
                }
            }
            (ErrorCode::UnknownProducerId, Some(stamp)) if !self.is_transactional => {
                sequences.renumber(stamp);
                batch.stamp = None;
            }
            (ErrorCode::InvalidProducerEpoch, Some(stamp)) => {
                // Another producer uses this id; what it did with it cannot be known.
                self.disown(stamp.producer_id);
                return Some(self.fail(batch, error));
            }
            (ErrorCode::NotEnoughReplicasAfterAppend, _) => {
                batch.possibly_stored = Some(error.clone());
            }
            _ if error.is_retriable() => {}
            _ => return Some(self.fail(batch, error)),
        }
        self.try_again(now, batch, error)
    }

    fn try_again(
        &mut self,
        now: Instant,
        mut batch: Batch<O>,
        error: ClientError,
    ) -> Option<Done<O>> {
        let late = now >= batch.created + self.delivery_timeout;
        if late || batch.attempts > self.retries || error.is_authentication_failure() {
            return Some(self.fail(batch, error));
        }
        let doublings = batch.attempts.saturating_sub(1).min(16);
        let wait_ms = (self.retry_backoff_ms << doublings).min(BACKOFF_MAX_MS);
        batch.retry_at = Some(now + Duration::from_millis(wait_ms));
        self.requeue(batch);
        None
    }

    fn requeue(&mut self, batch: Batch<O>) {
        let slot = batch.slot;
        let batches = &mut self.queues[slot].batches;
        let at = batches.partition_point(|queued| queued.order() < batch.order());
        batches.insert(at, batch);
        self.update_waiting(slot);
    }

    fn split(&mut self, batch: Batch<O>) -> Option<Done<O>> {
        let slot = batch.slot;
        match batch.split(self.codec) {
            Ok((mut first, mut second)) => {
                if let (Some(stamp), Some(next)) = (first.stamp, second.stamp) {
                    self.queues[slot].sequences.split(stamp, next.base_sequence);
                }
                *self.incomplete.entry(first.serial).or_default() += 1;
                (first.retry_at, second.retry_at) = (Some(first.created), Some(first.created));
                self.requeue(first);
                self.requeue(second);
                None
            }
            Err((batch, error)) => Some(self.fail(*batch, error)),
        }
    }

    fn fail(&mut self, mut batch: Batch<O>, error: ClientError) -> Done<O> {
        // A later attempt that was rejected does not undo an earlier one that was appended.
        let error = match batch.possibly_stored.take() {
            Some(earlier) if earlier != error => earlier.during(&format!("{error}; before that")),
            _ => error,
        };
        if let Some(stamp) = batch.stamp {
            self.queues[batch.slot].sequences.failed(stamp);
        }
        self.fail_transaction(&error);
        self.done(batch, Err(error))
    }

    fn done(&mut self, mut batch: Batch<O>, result: Result<Appended>) -> Done<O> {
        self.used_bytes -= batch.charged_bytes;
        self.records -= batch.pending.len();
        self.is_exhausted = false;
        let queue = &self.queues[batch.slot];
        if self.spare.len() < SPARE_BUILDERS {
            let mut builder = batch.take_builder();
            builder.clear();
            self.spare.push(builder);
        }
        Done { batch, topic: queue.topic.clone(), partition: queue.partition, result }
    }

    /// Marks a batch as complete after its callbacks have run.
    pub(crate) fn told(&mut self, serial: u64) {
        if let Some(parts) = self.incomplete.get_mut(&serial) {
            *parts -= 1;
            if *parts == 0 {
                self.incomplete.remove(&serial);
            }
        }
    }

    /// Fails the waiting batches whose `delivery.timeout.ms` is over at `now`.
    pub(crate) fn expire(&mut self, now: Instant) -> Vec<Done<O>> {
        let limit = self.delivery_timeout;
        let mut done = self.fail_where(
            |batch| now >= batch.created + limit,
            |batch, refusal| {
                let message = format!(
                    "{} records were not acknowledged within delivery.timeout.ms ({} ms) and may \
                     be lost; {}",
                    batch.pending.len(),
                    limit.as_millis(),
                    refusal
                        .map_or("check that the broker is reachable".into(), ToString::to_string)
                );
                ClientError::new(Kind::TimedOut, message)
            },
        );
        self.fail_rest_of_transaction(&mut done);
        done
    }

    /// Fails everything that waits, with `error`.
    pub(crate) fn abort(&mut self, error: &ClientError) -> Vec<Done<O>> {
        self.fail_where(|_| true, |_, _| error.clone())
    }

    /// The last refusal of a partition whose batches wait to be sent again.
    pub(super) fn refusal(&self) -> Option<&ClientError> {
        let mut unfinished = self.queues.iter().filter(|it| it.in_flight + it.batches.len() > 0);
        unfinished.find_map(|it| it.refusal.as_ref())
    }

    fn fail_where(
        &mut self,
        ended: impl Fn(&Batch<O>) -> bool,
        reason: impl Fn(&Batch<O>, Option<&ClientError>) -> ClientError,
    ) -> Vec<Done<O>> {
        let mut done = Vec::new();
        for slot in Vec::from_iter(self.waiting_slots()) {
            visits::note();
            while self.queues[slot].batches.front().is_some_and(&ended) {
                let Some(batch) = self.queues[slot].batches.pop_front() else { break };
                let error = reason(&batch, self.queues[slot].refusal.as_ref());
                done.push(self.fail(batch, error));
            }
            self.update_waiting(slot);
            self.replace_spent(slot);
        }
        done
    }

    /// When the next waiting batch expires.
    #[cfg(test)]
    pub(crate) fn next_expiry(&self) -> Option<Instant> {
        let first = self.waiting_slots().filter_map(|slot| self.queues[slot].batches.front());
        first.map(|batch| batch.created + self.delivery_timeout).min()
    }

    /// Starts or ends a flush, during which batches ignore `linger.ms`. Calls may nest.
    pub(crate) fn set_flushing(&mut self, on: bool) {
        self.flushes_in_progress =
            if on { self.flushes_in_progress + 1 } else { self.flushes_in_progress - 1 };
    }

    /// Returns a serial number above all current batches, for [`Accumulator::is_complete_below`].
    pub(crate) fn mark(&self) -> u64 {
        self.next_serial
    }

    /// Whether every batch before `mark` is complete.
    pub(crate) fn is_complete_below(&self, mark: u64) -> bool {
        self.incomplete.first_key_value().is_none_or(|(&serial, _)| serial >= mark)
    }

    /// Whether records wait for a producer id.
    pub(crate) fn wants_producer_id(&self) -> bool {
        let lacks_one = self.idempotent && self.producer.is_none() && !self.is_transactional;
        lacks_one && !self.incomplete.is_empty()
    }

    /// Sets a new producer ID and epoch. Negative values are ignored, because the broker could not
    /// detect duplicates with them.
    pub(crate) fn set_producer(&mut self, producer_id: i64, epoch: i16) {
        let is_one = self.idempotent && producer_id >= 0 && epoch >= 0;
        self.producer = is_one.then_some((producer_id, epoch));
    }

    /// Bytes of `buffer.memory` in use.
    #[cfg(test)]
    pub(crate) fn used_bytes(&self) -> usize {
        self.used_bytes
    }

    /// Whether records wait in a partition.
    pub(crate) fn has_waiting(&self, slot: usize) -> bool {
        !self.queues[slot].batches.is_empty()
    }
}

#[cfg(test)]
mod tests;
