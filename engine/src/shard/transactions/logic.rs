//! Connects a transaction coordinator to the driver of its partition.

use std::rc::Rc;

use super::markers::MarkerWriter;
use crate::{
    batch::{Header, Record},
    config::Expiry,
    coordination::{Now, Ticket, record::RecordError},
    io::Env,
    limits::{BATCH_SHARE, EVENT_TEXT_CHARS, GROUP_RECORD_BYTES_MAX, GROUP_RECORD_FRAME_BYTES},
    shard::{
        Shard,
        coordinator::{Absence, Decision, Driver, Logic, batches::Batches, load::Replay},
    },
    txn::{
        Actions, Coordinator, Markers,
        call::{Call, Outcome, ProducerCall, Refusal, Response},
        no_op_record,
    },
};

/// The driver of a transaction coordinator.
pub(super) type TransactionDriver<E> = Rc<Driver<E, Transactions>>;

/// What outlives the reloads of a transaction coordinator.
pub(super) struct Transactions {
    /// The leader epoch of its partition.
    epoch: i32,
}

impl Transactions {
    pub(super) fn new(epoch: i32) -> Self {
        Self { epoch }
    }

    pub(super) fn epoch(&self) -> i32 {
        self.epoch
    }
}

impl From<Absence> for Refusal {
    fn from(absence: Absence) -> Self {
        match absence {
            Absence::Gone => Self::NotCoordinator,
            Absence::Loading => Self::Loading,
            Absence::Unreadable => Self::Unreadable,
        }
    }
}

impl Replay for Coordinator {
    fn replay(&mut self, _: &Header, record: &Record<'_>) -> Result<(), RecordError> {
        self.replay(record.key.ok_or(RecordError)?, record.value)
    }
}

impl<E: Env> Logic<E> for Transactions {
    type State = Coordinator;
    type Call = Call;
    type Response = Response;
    type Refusal = Refusal;

    const NAMES: (&'static str, &'static str) = ("transaction coordinator", "transactions");
    const EXPIRY: Expiry = Expiry::TransactionalIds;
    const RELOADS_WITHOUT_CALLS: bool = true;

    fn empty(shard: &Shard<E>) -> Coordinator {
        let record_bytes_max = batch_bytes_max(shard).saturating_sub(GROUP_RECORD_FRAME_BYTES);
        Coordinator::new(shard.image().config().transactions, record_bytes_max)
    }

    fn begin(
        driver: &TransactionDriver<E>,
        state: &mut Coordinator,
        now: Now,
    ) -> Decision<E, Self> {
        decision(driver, now, state.begin(now))
    }

    fn call(
        driver: &TransactionDriver<E>,
        state: &mut Coordinator,
        now: Now,
        ticket: Ticket,
        call: Call,
    ) -> Decision<E, Self> {
        let shard = driver.shard();
        state.set_limits(shard.inner.transactions.max_ids_and_open(shard));
        let adds = matches!(call, Call::Producer(_, ProducerCall::Add(..)));
        let mut actions = state.call(now, ticket, call);
        // A replaced coordinator would respond for an earlier transaction, but it cannot write.
        let must_be_current = |outcome: &Outcome| is_final(outcome) || (adds && outcome.is_ok());
        if actions.records.is_empty()
            && actions.answers.iter().any(|(_, outcome)| must_be_current(outcome))
            && driver.may_be_replaced()
        {
            actions.records.push(no_op_record());
        }
        decision(driver, now, actions)
    }

    fn wake_at_ms(state: &Coordinator) -> Option<u64> {
        state.wake_at_ms()
    }

    fn wake(driver: &TransactionDriver<E>, state: &mut Coordinator, now: Now) -> Decision<E, Self> {
        decision(driver, now, state.wake(now))
    }

    fn free_some(state: &mut Coordinator) -> bool {
        state.free_some()
    }

    fn is_immediate(refusal: &Refusal) -> bool {
        *refusal == Refusal::Concurrent
    }
}

/// The longest batch that a transaction coordinator may append.
fn batch_bytes_max<E: Env>(shard: &Shard<E>) -> usize {
    GROUP_RECORD_BYTES_MAX.min(shard.pool().full_budget_bytes() / BATCH_SHARE)
}

fn decision<E: Env>(
    driver: &TransactionDriver<E>,
    now: Now,
    actions: Actions,
) -> Decision<E, Transactions> {
    let Actions { records, answers, markers, timed_out } = actions;
    if let Some(first) = timed_out.first() {
        let count = timed_out.len();
        driver.report(&format!(
            "aborting {count} transaction(s) that exceeded transaction.timeout.ms; the first has \
             the ID {first:.EVENT_TEXT_CHARS$}"
        ));
    }
    let longest_bytes = batch_bytes_max(driver.shard());
    let then = (!markers.is_empty()).then(|| -> Box<dyn FnOnce()> {
        let (driver, generation) = (driver.clone(), driver.generation());
        Box::new(move || {
            for markers in markers {
                driver.shard().env().spawn(complete(driver.clone(), generation, markers));
            }
        })
    });
    let batches = Batches::of(&records, now.wall_ms, longest_bytes, None);
    Decision { batches, answers, is_immediate: false, withdrawn: Vec::new(), then }
}

/// Whether a producer takes this response as the last word on its transaction.
fn is_final(outcome: &Outcome) -> bool {
    matches!(
        outcome,
        Ok(Response::Producer(_))
            | Err(Refusal::UnknownProducer | Refusal::Fenced | Refusal::InvalidState)
    )
}

/// Writes the markers of a prepared transaction, and then completes it.
async fn complete<E: Env>(driver: TransactionDriver<E>, generation: u64, markers: Markers) {
    let (shard, is_current) = (driver.shard(), || driver.generation() == generation);
    let report = |text: &str| driver.report(text);
    let coordinator_epoch = driver.logic().epoch;
    let writer = MarkerWriter::new(shard, &markers, coordinator_epoch, &is_current, &report);
    writer.write_all().await;
    if is_current() {
        driver.decide(|state, now| decision(&driver, now, state.markers_written(now, &markers.id)));
    }
}
