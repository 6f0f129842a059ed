//! The state of idempotent producers (KIP-98): the last five batches of each.
//!
//! A batch with the sequence numbers of one of those five is a duplicate and gets its original
//! offsets. Any other batch must continue the sequence, a higher producer epoch must start at
//! sequence 0, and a lower epoch is refused.
//!
//! Invariant: the state follows from batch headers and markers, so recovery can rebuild it. An
//! unknown producer may start at any sequence, because its state may have expired. A retry from
//! such a producer is appended again, so only a long silence makes a log forget one. A producer
//! that is evicted sooner is [`Evicted`], and its retries are refused.
//!
//! Because a producer may start anywhere, a low sequence number does not prove that a batch is
//! stored. The state therefore counts the sequence numbers that the log has seen without a gap.

pub(crate) mod aborted;
pub(crate) mod cow_map;
mod evicted;
mod producer;
pub(crate) mod transactions;

use std::ops::Range;

use crate::{
    batch::{EndMarker, Header},
    limits::{PRODUCER_RETURN_MS, PRODUCERS_PER_LOG_MAX},
    types::{Offset, ProducerId},
};
use cow_map::CowMap;
pub(crate) use evicted::Evicted;
pub use producer::ActiveProducer;
pub(crate) use producer::{Producer, ProducerBatch};
use producer::{next_sequence, sequences_between};
use transactions::Transactions;

/// What an arriving batch is to the log.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum SequenceCheck {
    /// Append it.
    New,
    /// Already here: answer with the offsets it got then.
    Duplicate(ProducerBatch),
    /// Sequence number is neither the next one nor that of a remembered batch.
    OutOfOrder {
        /// The sequence number that the log waits for.
        expected: i32,
    },
    /// The producer's epoch is older than the one known.
    OldEpoch {
        /// The epoch in force.
        current: i16,
    },
    /// The batch is not transactional, and its producer has an open transaction.
    TransactionOpen,
    /// The batch would begin a transaction, and the log has too many.
    TooManyTransactions,
}

/// When a producer expires.
#[derive(Clone, Copy)]
pub(crate) struct Silence {
    pub(crate) now_ms: i64,
    pub(crate) expiration_ms: i64,
    /// Whether a replayed or copied producer is evicted if its timestamps are that old.
    pub(crate) counts_timestamps: bool,
}

/// The producers of one log. A copy costs little.
#[derive(Clone, Debug, Default)]
pub(crate) struct Producers {
    known: CowMap<Producer>,
    evicted: Option<Evicted>,
    transactions: Transactions,
    /// The time, by the broker's clock, as far as it was told.
    now_ms: i64,
    is_live: bool,
    /// When it was first looked for silent ones.
    looked_ms: Option<i64>,
}

impl Producers {
    /// Judges a batch that would be appended next. `header.base_offset` is not looked at.
    pub(crate) fn check_sequence(&self, header: &Header) -> SequenceCheck {
        if !header.is_idempotent() || header.is_control() {
            return SequenceCheck::New;
        }
        let producer = self.known.get(header.producer_id);
        let is_open = producer.is_some_and(|it| it.transaction_start.is_some());
        match producer.map_or(SequenceCheck::New, |it| Self::check_known(it, header)) {
            SequenceCheck::New if is_open && !header.is_transactional() => {
                SequenceCheck::TransactionOpen
            }
            SequenceCheck::New if self.exceeds_transactions(header) => {
                SequenceCheck::TooManyTransactions
            }
            check => check,
        }
    }

    /// Whether the batch would begin a transaction although the log has too many.
    pub(crate) fn exceeds_transactions(&self, header: &Header) -> bool {
        header.is_transactional()
            && !header.is_control()
            && !self.transactions.has_capacity()
            && self.known.get(header.producer_id).is_none_or(|it| it.transaction_start.is_none())
    }

    /// Whether a client's batch would add a producer. Markers and the broker's own batches have no
    /// sequence numbers.
    pub(crate) fn is_from_new_client(&self, header: &Header) -> bool {
        let is_own = header.is_control() || (header.is_transactional() && header.base_sequence < 0);
        header.is_idempotent() && !is_own && self.known.get(header.producer_id).is_none()
    }

    /// Whether the batch may be a retry that only an evicted producer's state would show.
    pub(crate) fn may_be_evicted_retry(
        &self,
        header: &Header,
        now_ms: i64,
        expiration_ms: i64,
    ) -> bool {
        let evicted = self.evicted.filter(|it| !it.has_expired(now_ms, expiration_ms));
        if !header.is_idempotent() || !evicted.is_some_and(|it| it.may_have_sent(header)) {
            return false;
        }
        let Some(producer) = self.known.get(header.producer_id) else { return true };
        // A follower may have evicted it between two batches. After OUT_OF_ORDER_SEQUENCE_NUMBER,
        // a client would send the earlier one again with a new epoch.
        let age = |it: &ProducerBatch| sequences_between(header.base_sequence, it.first_sequence);
        producer.epoch == header.producer_epoch
            && producer.batches().first().is_some_and(|it| (1..1 << 30).contains(&age(it)))
            && self.stored_before(header).is_none()
    }

    pub(crate) fn evicted(&self) -> Option<Evicted> {
        self.evicted
    }

    pub(crate) fn add_evicted(&mut self, evicted: Option<Evicted>) {
        self.evicted = evicted.map(|it| it.and(self.evicted)).or(self.evicted);
    }

    /// The producers, and one for all that were evicted. A snapshot has so many entries for them.
    pub(crate) fn listed(&self) -> usize {
        self.len() + usize::from(self.evicted.is_some())
    }

    fn check_known(producer: &Producer, header: &Header) -> SequenceCheck {
        if header.producer_epoch < producer.epoch {
            return SequenceCheck::OldEpoch { current: producer.epoch };
        }
        // The broker's own batches in a transaction have no sequence numbers.
        if header.is_transactional() && header.base_sequence < 0 {
            return SequenceCheck::New;
        }
        if header.producer_epoch > producer.epoch {
            return if header.base_sequence == 0 {
                SequenceCheck::New
            } else {
                SequenceCheck::OutOfOrder { expected: 0 }
            };
        }
        let (first, last) = (header.base_sequence, header.last_sequence());
        let same =
            |batch: &&ProducerBatch| batch.first_sequence == first && batch.last_sequence() == last;
        if let Some(batch) = producer.batches().iter().find(same) {
            return SequenceCheck::Duplicate(*batch);
        }
        // Without a batch, a marker has begun this epoch.
        match producer.batches().last().map_or(0, |batch| next_sequence(batch.last_sequence())) {
            expected if expected != first => SequenceCheck::OutOfOrder { expected },
            _ => SequenceCheck::New,
        }
    }

    /// An offset below which all sequence numbers of this batch are stored, if they are older than
    /// the remembered batches. `None` if that is not certain.
    pub(crate) fn stored_before(&self, header: &Header) -> Option<Offset> {
        let producer = self.known.get(header.producer_id)?;
        let oldest =
            producer.batches().first().filter(|_| producer.epoch == header.producer_epoch)?;
        let age = |sequence| sequences_between(sequence, oldest.first_sequence);
        let (first, last) = (age(header.base_sequence), age(header.last_sequence()));
        let is_stored = (1..=first).contains(&last) && first <= producer.earlier_sequences;
        is_stored.then_some(oldest.base_offset)
    }

    /// Tells the time at which the next batches come, and whether their producers just sent them.
    pub(crate) fn at(&mut self, now_ms: i64, is_live: bool) -> &mut Self {
        (self.now_ms, self.is_live) = (now_ms, is_live);
        self
    }

    /// Remembers a batch just appended (or found at recovery), its header as stored.
    pub(crate) fn remember(&mut self, header: &Header) {
        if !header.is_idempotent() || header.is_control() {
            return;
        }
        let (producer, transactions) = self.touch(header);
        if producer.epoch != header.producer_epoch {
            producer.begin_epoch(header.producer_epoch);
        }
        if header.is_transactional() && producer.transaction_start.is_none() {
            producer.transaction_start = Some(header.base_offset);
            transactions.begin(header.base_offset);
        }
        if header.is_transactional() && header.base_sequence < 0 {
            return;
        }
        producer.push(ProducerBatch {
            first_sequence: header.base_sequence,
            last_offset_delta: header.last_offset_delta,
            base_offset: header.base_offset,
            timestamp_ms: header.max_timestamp_ms,
        });
    }

    /// Remembers a transaction marker that was just appended, or found at recovery.
    pub(crate) fn remember_marker(&mut self, header: &Header, marker: EndMarker) {
        if !header.is_idempotent() {
            return;
        }
        let (producer, transactions) = self.touch(header);
        if header.producer_epoch > producer.epoch {
            producer.begin_epoch(header.producer_epoch);
        }
        producer.coordinator_epoch = producer.coordinator_epoch.max(marker.coordinator_epoch);
        if let Some(first_offset) = producer.transaction_start.take() {
            transactions.end(first_offset, header, marker.outcome);
        }
    }

    /// The producer of a batch, which is added if it is new.
    fn touch(&mut self, header: &Header) -> (&mut Producer, &mut Transactions) {
        let id = header.producer_id;
        if self.listed() >= PRODUCERS_PER_LOG_MAX && self.known.get(id).is_none() {
            // More stay than a leader admits, so the others have expired there.
            self.keep_newest(PRODUCERS_PER_LOG_MAX / 8 * 7);
        }
        let producer = self.known.entry(id, || Producer::new(header.producer_epoch));
        producer.last_timestamp_ms = header.max_timestamp_ms;
        (producer.heard_ms, producer.is_live) = (self.now_ms, self.is_live);
        (producer, &mut self.transactions)
    }

    pub(crate) fn transactions(&self) -> &Transactions {
        &self.transactions
    }

    pub(crate) fn transactions_mut(&mut self) -> &mut Transactions {
        &mut self.transactions
    }

    /// The number of parts in which [`Producers::expire`] can be called.
    pub(crate) fn buckets(&self) -> usize {
        self.known.buckets()
    }

    /// Forgets the producers of these `buckets` that have been silent for long enough and have
    /// no open transaction. Those that a startup has found count as silent since the first call.
    /// Returns when the longest silence among the others began.
    pub(crate) fn expire(&mut self, buckets: Range<usize>, silence: Silence) -> i64 {
        let Silence { now_ms, expiration_ms, counts_timestamps } = silence;
        let looked_ms = *self.looked_ms.get_or_insert(now_ms);
        let is_old = |since_ms: i64| now_ms.saturating_sub(since_ms) >= expiration_ms;
        // After a startup, the producers that are still running get time to write again.
        let has_waited = now_ms.saturating_sub(looked_ms) >= PRODUCER_RETURN_MS;
        let mut evicted = self.evicted.filter(|it| !it.has_expired(now_ms, expiration_ms));
        let mut earliest_ms = i64::MAX;
        self.known.retain(buckets, |id, producer| {
            let since_ms = if producer.heard_ms > 0 { producer.heard_ms } else { looked_ms };
            let is_open = producer.transaction_start.is_some();
            if is_old(since_ms) {
                return is_open;
            }
            let may_go = !is_open && !producer.is_live && (producer.heard_ms > 0 || has_waited);
            let looks_old =
                || producer.last_timestamp_ms > 0 && is_old(producer.largest_timestamp_ms());
            if counts_timestamps && may_go && looks_old() {
                evicted = Some(Evicted::of(id, producer, now_ms).and(evicted));
                return false;
            }
            earliest_ms = earliest_ms.min(since_ms);
            true
        });
        self.evicted = evicted;
        earliest_ms
    }

    /// Evicts the oldest producers if a snapshot would list more than `count`.
    pub(crate) fn evict_beyond(&mut self, count: usize, now_ms: i64) {
        if self.listed() <= count {
            return;
        }
        let before = self.known.clone();
        self.keep_newest(count - 1);
        let gone = before.iter().filter(|(id, _)| !self.knows(*id));
        let gone = gone.map(|(id, producer)| Evicted::of(id, producer, now_ms));
        self.evicted = gone.fold(self.evicted, |all, one| Some(one.and(all)));
    }

    /// Forgets all but `count` producers, but none with an open transaction. Their age is their
    /// place in the log, because clients choose their timestamps.
    fn keep_newest(&mut self, count: usize) {
        let Some(last) = self.len().checked_sub(count + 1) else { return };
        let idle = self.known.iter().filter(|(_, producer)| producer.transaction_start.is_none());
        let mut ranks: Vec<_> = idle.map(|(id, producer)| (producer.last_offset(), id)).collect();
        if ranks.is_empty() {
            return;
        }
        let last = last.min(ranks.len() - 1);
        let (older, newest_to_go, _) = ranks.select_nth_unstable(last);
        for (_, id) in older.iter().chain([&*newest_to_go]) {
            self.known.remove(*id);
        }
    }

    /// Forgets the producers without an open transaction that are not `known`.
    pub(crate) fn forget_idle_unless(&mut self, is_known: impl Fn(ProducerId) -> bool) {
        let idle = self.known.iter().filter(|(_, producer)| producer.transaction_start.is_none());
        let unknown: Vec<_> = idle.map(|(id, _)| id).filter(|id| !is_known(*id)).collect();
        for id in unknown {
            self.known.remove(id);
        }
    }

    /// First offsets, ascending, of the batches before `end` that are remembered.
    pub(crate) fn named_before(&self, end: Offset) -> Vec<Offset> {
        let batches = self.known.iter().flat_map(|(_, producer)| producer.batches());
        let bases = batches.map(|batch| batch.base_offset).filter(|base| *base < end);
        let mut bases: Vec<Offset> = bases.collect();
        bases.sort_unstable();
        bases
    }

    /// Number of producers known.
    pub(crate) fn len(&self) -> usize {
        self.known.len()
    }

    /// The producers and the aborted transactions, which a snapshot has an entry for.
    pub(crate) fn snapshot_entries(&self) -> usize {
        self.len() + self.transactions.aborted().count()
    }

    /// All producers, in no order.
    pub(crate) fn iter(&self) -> impl Iterator<Item = (ProducerId, &Producer)> {
        self.known.iter()
    }

    /// All producers as others are told of them, by ascending id.
    pub(crate) fn describe(&self) -> Vec<ActiveProducer> {
        let described = self.known.iter().map(|(id, producer)| producer.describe(id));
        let mut described: Vec<_> = described.collect();
        described.sort_unstable_by_key(|producer| producer.id.0);
        described
    }

    pub(crate) fn knows(&self, id: ProducerId) -> bool {
        self.known.get(id).is_some()
    }

    /// One producer, if it is known.
    pub(crate) fn describe_one(&self, id: ProducerId) -> Option<ActiveProducer> {
        self.known.get(id).map(|producer| producer.describe(id))
    }

    /// Puts a producer back as a snapshot has it.
    pub(crate) fn restore(&mut self, id: ProducerId, producer: Producer) {
        producer.transaction_start.inspect(|start| self.transactions.begin(*start));
        self.known.insert(id, producer);
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::batch::HEADER_BYTES;

    fn batch(producer: i64, offset: i64, timestamp_ms: i64) -> Header {
        let mut header = Header::parse(&[0; HEADER_BYTES]);
        header.producer_id = ProducerId(producer);
        header.base_offset = Offset(offset);
        header.max_timestamp_ms = timestamp_ms;
        header.record_count = 1;
        header
    }

    #[test]
    fn a_producer_takes_no_more_memory_than_is_counted_for_it() {
        let mut producers = Producers::default();
        for count in 1..=20_000_u16 {
            producers.remember(&batch(count.into(), count.into(), 0));
            let counted = usize::from(count.max(50)) * crate::limits::PRODUCER_STATE_BYTES;
            assert!(producers.known.allocated_bytes() <= counted, "with {count} producers");
        }
    }

    #[test]
    fn the_bound_forgets_an_eighth_by_place_in_the_log_whatever_the_timestamps() {
        let most = 8_000;
        for step_ms in [0, -1, 1] {
            let mut producers = Producers::default();
            for at in 0..most {
                producers.remember(&batch(at, at, 1_000_000 + at * step_ms));
            }
            producers.keep_newest(7_000);
            producers.remember(&batch(most, most, 1_000_000));
            let gone = most / 8;
            assert_eq!(i64::try_from(producers.len()).expect("small"), most - gone + 1);
            for at in [gone, most - 1, most] {
                let outcome = producers.check_sequence(&batch(at, 0, 0));
                assert!(matches!(outcome, SequenceCheck::Duplicate(_)), "{at}: {outcome:?}");
            }
            assert_eq!(producers.check_sequence(&batch(gone - 1, 0, 0)), SequenceCheck::New);
        }
    }

    #[test]
    fn a_limited_snapshot_covers_the_producers_that_it_leaves_out() {
        let mut producers = Producers::default();
        (0..10).for_each(|id| producers.remember(&batch(id, id, 100 + id)));
        producers.evict_beyond(10, 500);
        assert_eq!((producers.listed(), producers.evicted()), (10, None));
        producers.evict_beyond(8, 500);
        assert_eq!(producers.listed(), 8);
        let is_doubted =
            |id: &i64| producers.may_be_evicted_retry(&batch(*id, 0, 100 + id), 500, 1);
        assert!((0..12).filter(is_doubted).eq(0..3));
    }

    /// Who copies old records was taken for one that is silent for years, and a batch that came
    /// again was appended twice.
    #[test]
    fn silence_counts_by_the_clock_and_not_by_the_times_of_records() {
        const DAY_MS: i64 = 86_400_000;
        let now_ms = 20_000 * DAY_MS;
        let mut producers = Producers::default();
        // As a startup finds it.
        producers.remember(&batch(1, 0, 0));
        producers.at(now_ms, true).remember(&batch(2, 1, 0));
        producers.remember(&batch(3, 2, i64::MAX));
        for (later_ms, left) in [(0, 3), (DAY_MS - 1, 3), (DAY_MS, 0)] {
            let now_ms = now_ms + later_ms;
            producers
                .expire(0..1, Silence { now_ms, expiration_ms: DAY_MS, counts_timestamps: false });
            assert_eq!(producers.len(), left, "{later_ms} later");
        }
    }

    /// Of the `asked` sequences, those that count as stored after a batch for each of `sent`.
    fn stored(sent: &[(i16, i32)], asked: &[i32]) -> Vec<i32> {
        let numbered = |offset, (producer_epoch, base_sequence)| Header {
            producer_epoch,
            base_sequence,
            ..batch(1, offset, 0)
        };
        let mut producers = Producers::default();
        (0..).zip(sent).for_each(|(offset, it)| producers.remember(&numbered(offset, *it)));
        let epoch = sent.last().expect("a batch").0;
        let is_stored = |it: &i32| producers.stored_before(&numbered(0, (epoch, *it))).is_some();
        asked.iter().copied().filter(is_stored).collect()
    }

    #[test]
    fn only_sequences_without_a_gap_in_this_epoch_count_as_stored() {
        const MAX: i32 = i32::MAX;
        let asked = [MAX - 2, MAX - 1, MAX, 0, 1, 2, 3, 4, 5, 20];
        let of = |sequences: &[i32]| sequences.iter().map(|it| (0, *it)).collect::<Vec<_>>();
        assert_eq!(stored(&of(&[1, 2, 3, 4, 5, 6, 7]), &asked), [1, 2]);
        assert_eq!(stored(&of(&[0, 1, 3, 4, 5, 6, 7, 8]), &asked), [3]);
        assert_eq!(stored(&of(&[MAX - 1, MAX, 0, 1, 2, 3, 4, 5]), &asked), [MAX - 1, MAX, 0]);
        let next_epoch = [of(&[0, 1, 2, 3, 4, 5, 6]), vec![(1, 0)]].concat();
        assert_eq!(stored(&next_epoch, &asked), [0; 0]);
    }

    #[test]
    fn the_bound_forgets_no_open_transaction() {
        let most = i64::try_from(PRODUCERS_PER_LOG_MAX).expect("a small number");
        let mut producers = Producers::default();
        for at in 0..most {
            producers.remember(&batch(at, at, 0));
        }
        let open = producers.known.entry(ProducerId(0), || panic!("remembered"));
        open.transaction_start = Some(Offset(0));
        producers.remember(&batch(most, most, 0));
        assert!(matches!(producers.check_sequence(&batch(0, 0, 0)), SequenceCheck::Duplicate(_)));
        assert_eq!(producers.check_sequence(&batch(1, 0, 0)), SequenceCheck::New);
    }
}
