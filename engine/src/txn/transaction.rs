//! The state of one transactional ID, and the rules by which it changes.

use std::collections::BTreeSet;

use super::call::{End, Partition, Refusal};
use crate::{
    batch::Marker,
    limits::PRODUCER_ID_RANGE,
    planted::{Bug, is_planted},
    types::{ProducerId, ProducerIdAndEpoch},
};

/// The highest epoch that a producer gets. The one above it is kept for the markers that fence it.
const LAST_EPOCH: i16 = i16::MAX - 1;

/// Whether a producer with this epoch gets a new producer ID in place of the next epoch.
#[must_use]
pub fn needs_fresh_id(epoch: i16) -> bool {
    epoch >= LAST_EPOCH
}

/// The state of a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum State {
    /// The producer has not begun one.
    Empty,
    /// It is open.
    Ongoing,
    /// Its outcome is decided, and its markers are being written.
    Prepare(Marker),
    /// All its markers are written.
    Complete(Marker),
}

impl State {
    /// All states, in the order of their numbers in Kafka's records.
    pub const ALL: [Self; 6] = [
        Self::Empty,
        Self::Ongoing,
        Self::Prepare(Marker::Commit),
        Self::Prepare(Marker::Abort),
        Self::Complete(Marker::Commit),
        Self::Complete(Marker::Abort),
    ];

    /// Kafka's name, which tools print and filter by.
    #[must_use]
    pub fn name(self) -> &'static str {
        match self {
            Self::Empty => "Empty",
            Self::Ongoing => "Ongoing",
            Self::Prepare(Marker::Commit) => "PrepareCommit",
            Self::Prepare(Marker::Abort) => "PrepareAbort",
            Self::Complete(Marker::Commit) => "CompleteCommit",
            Self::Complete(Marker::Abort) => "CompleteAbort",
        }
    }

    /// Whether the transaction holds back `read_committed` consumers.
    pub(crate) fn is_open(self) -> bool {
        matches!(self, Self::Ongoing | Self::Prepare(_))
    }
}

/// The value of one record of `__transaction_state`. Each rule returns the next value.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Transaction {
    /// While markers are written, the identity that they carry.
    pub(super) producer: ProducerIdAndEpoch,
    /// The producer ID that replaces an exhausted one once the markers are written.
    pub(super) next_id: Option<ProducerId>,
    /// The identity of the same instance before its last epoch bump. It may repeat the request that
    /// bumped the epoch, until the next transaction begins.
    pub(super) previous: Option<ProducerIdAndEpoch>,
    pub(super) state: State,
    /// Counts the transactions of the ID. Leaders use it to detect delayed messages.
    pub(super) number: i64,
    /// Whether the coordinator has aborted the last transaction, and the producer has not.
    pub(super) was_fenced: bool,
    pub(super) partitions: BTreeSet<Partition>,
    pub(super) timeout_ms: i32,
    pub(super) started_ms: i64,
    pub(super) updated_ms: i64,
}

impl Transaction {
    pub(super) fn new(id: ProducerId, timeout_ms: i32) -> Self {
        Self {
            producer: ProducerIdAndEpoch { id, epoch: 0 },
            next_id: None,
            previous: None,
            state: State::Empty,
            number: 0,
            was_fenced: false,
            partitions: BTreeSet::new(),
            timeout_ms,
            started_ms: -1,
            updated_ms: -1,
        }
    }

    /// The identity with which the producer begins its next transaction.
    pub(super) fn current(&self) -> ProducerIdAndEpoch {
        self.next_id.map_or(self.producer, |id| ProducerIdAndEpoch { id, epoch: 0 })
    }

    /// Checks that `caller` is the producer that has the ID now.
    pub(super) fn check(&self, caller: ProducerIdAndEpoch) -> Result<(), Refusal> {
        let was_producer = self.previous.is_some_and(|previous| previous.id == caller.id);
        match caller {
            _ if caller == self.producer && caller.epoch <= LAST_EPOCH => Ok(()),
            _ if caller.id == self.producer.id || was_producer => Err(Refusal::Fenced),
            _ => Err(Refusal::UnknownProducer),
        }
    }

    /// InitProducerId while no transaction is open.
    pub(super) fn init(
        &self,
        caller: Option<ProducerIdAndEpoch>,
        fresh_id: ProducerId,
        timeout_ms: i32,
    ) -> Self {
        assert!(!self.state.is_open(), "an open transaction is aborted first");
        let is_bumped = caller.is_some() && caller == self.previous;
        let step = i16::from(!is_bumped && !is_planted(Bug::KeepProducerEpoch));
        // A mirrored log may know a producer of the source with the same low ID.
        let is_outdated = self.producer.id.0 < PRODUCER_ID_RANGE && fresh_id.0 >= PRODUCER_ID_RANGE;
        let producer = match self.producer.epoch.saturating_add(step) {
            _ if is_outdated && caller.is_none() => ProducerIdAndEpoch { id: fresh_id, epoch: 0 },
            epoch if epoch <= LAST_EPOCH => ProducerIdAndEpoch { epoch, ..self.producer },
            _ => ProducerIdAndEpoch { id: fresh_id, epoch: 0 },
        };
        Self { producer, previous: caller, number: self.number, ..Self::new(fresh_id, timeout_ms) }
    }

    /// Adds partitions to the open transaction, or begins one with them.
    pub(super) fn add(&self, partitions: &[Partition], now_ms: i64) -> Self {
        let mut next = self.clone();
        if self.state != State::Ongoing {
            assert!(self.partitions.is_empty(), "the previous transaction is complete");
            (next.state, next.started_ms, next.number) = (State::Ongoing, now_ms, self.number + 1);
            (next.previous, next.was_fenced) = (None, false);
        }
        next.partitions.extend(partitions.iter().cloned());
        next
    }

    /// Aborts the open transaction with a higher epoch. If the producer `may_recover`, it gets that
    /// epoch from InitProducerId or EndTxn.
    pub(super) fn fence(&self, may_recover: bool) -> Self {
        assert_eq!(self.state, State::Ongoing, "a decided outcome never changes");
        let step = i16::from(!is_planted(Bug::KeepProducerEpoch));
        let epoch = self.producer.epoch.saturating_add(step);
        Self {
            producer: ProducerIdAndEpoch { epoch, ..self.producer },
            previous: may_recover.then_some(self.producer),
            state: State::Prepare(Marker::Abort),
            was_fenced: true,
            ..self.clone()
        }
    }

    /// EndTxn. Returns `None` for a repeated request, which changes nothing.
    pub(super) fn end(&self, end: &End) -> Result<Option<Self>, Refusal> {
        if end.bumps_epoch && self.previous == Some(end.producer) {
            return match self.state {
                State::Complete(_) if self.producer.epoch > LAST_EPOCH => Err(Refusal::Fenced),
                State::Complete(outcome) if outcome == end.outcome => Ok(None),
                State::Complete(_) if !self.was_fenced => Err(Refusal::InvalidState),
                _ => Err(Refusal::Fenced),
            };
        }
        self.check(end.producer)?;
        match self.state {
            State::Ongoing => {}
            // The second protocol lets a producer abort without knowing whether it has written.
            _ if end.bumps_epoch && end.outcome == Marker::Abort => {}
            State::Complete(outcome) if !end.bumps_epoch && outcome == end.outcome => {
                return Ok(None);
            }
            _ => return Err(Refusal::InvalidState),
        }
        let mut next =
            Self { state: State::Prepare(end.outcome), was_fenced: false, ..self.clone() };
        if end.bumps_epoch {
            if needs_fresh_id(self.producer.epoch) {
                next.next_id = Some(end.fresh_id.ok_or(Refusal::Concurrent)?);
            }
            next.previous = Some(self.producer);
            next.producer.epoch += 1;
        }
        Ok(Some(if next.partitions.is_empty() { next.complete() } else { next }))
    }

    /// The markers are written.
    pub(super) fn complete(&self) -> Self {
        let State::Prepare(outcome) = self.state else { unreachable!("markers follow a decision") };
        Self {
            producer: self.current(),
            next_id: None,
            state: State::Complete(outcome),
            partitions: BTreeSet::new(),
            ..*self
        }
    }
}
