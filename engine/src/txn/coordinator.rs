//! The transactional IDs of one partition of `__transaction_state`, their limits and their timers.

use std::{
    collections::{BTreeMap, BTreeSet, VecDeque},
    sync::Arc,
};

use super::{
    State,
    call::{Call, Outcome, Partition, ProducerCall, Refusal, Response, Summary},
    record,
    timers::Timers,
    transaction::Transaction,
};
use crate::{
    batch::Marker,
    config::TransactionConfig,
    coordination::{
        Now, Ticket,
        record::{Record, RecordError},
    },
    limits::{
        LISTED_AT_A_TIME, TRANSACTION_CALLS_HELD, TRANSACTION_HOLD_MS, TRANSACTION_TIMEOUT_GAP_MS,
        TRANSACTIONAL_ID_BYTES, TRANSACTIONAL_IDS_EXPIRED_AT_ONCE,
    },
    planted::{Bug, is_planted},
    types::{ProducerId, ProducerIdAndEpoch},
};

/// The effects of one decision, which the driver carries out.
#[derive(Debug, Default)]
pub(crate) struct Actions {
    /// To be appended in order.
    pub(crate) records: Vec<Record>,
    /// To be released once these records and all earlier ones are committed.
    pub(crate) answers: Vec<(Ticket, Outcome)>,
    /// To be sent at the same time, and reported by [`Coordinator::markers_written`].
    pub(crate) markers: Vec<Markers>,
    /// The IDs whose transactions were aborted because they timed out, for the broker's log.
    pub(crate) timed_out: Vec<Arc<str>>,
}

/// The markers that end one transaction.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct Markers {
    /// The transactional ID.
    pub(crate) id: Arc<str>,
    /// The identity that the markers carry.
    pub(crate) producer: ProducerIdAndEpoch,
    /// The number of the transaction.
    pub(crate) number: i64,
    /// Commit or abort.
    pub(crate) outcome: Marker,
    /// Where they are written.
    pub(crate) partitions: BTreeSet<Partition>,
}

/// A coordinator's figures for the metrics.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Statistics {
    /// Transactional IDs.
    pub ids: usize,
    /// Transactions that are open, or whose markers are not all written.
    pub open: usize,
    /// The age of the oldest of those, in milliseconds.
    pub oldest_ms: i64,
}

/// A call that waits for the markers of the previous transaction.
#[derive(Debug)]
struct Held {
    id: Arc<str>,
    call: ProducerCall,
    ticket: Ticket,
    until_ms: u64,
}

/// The state machine of one partition of `__transaction_state`.
#[derive(Debug)]
pub(crate) struct Coordinator {
    settings: TransactionConfig,
    record_bytes_max: usize,
    transactions: BTreeMap<Arc<str>, Transaction>,
    /// The sum of the IDs' [`weight`].
    ids_weight: usize,
    timers: Timers,
    /// In the order of their deadlines.
    held: VecDeque<Held>,
    next_timeout_check_ms: u64,
    next_expiry_check_ms: u64,
}

/// How many times an ID counts towards `millrace.transaction.max.ids`.
fn weight(id: &str) -> usize {
    1 + id.len() / TRANSACTIONAL_ID_BYTES
}

impl Coordinator {
    /// An empty coordinator, whose records are at most `record_bytes_max` long.
    pub(crate) fn new(settings: TransactionConfig, record_bytes_max: usize) -> Self {
        Self {
            settings,
            record_bytes_max,
            transactions: BTreeMap::new(),
            ids_weight: 0,
            timers: Timers::default(),
            held: VecDeque::new(),
            next_timeout_check_ms: 0,
            next_expiry_check_ms: 0,
        }
    }

    /// Changes the limits for new IDs and transactions. Known ones keep working beyond them.
    pub(crate) fn set_limits(&mut self, (max_ids, max_open): (usize, usize)) {
        (self.settings.max_ids, self.settings.max_open) = (max_ids, max_open);
    }

    /// Takes a record of the log. All records come in order, before any other call.
    ///
    /// # Errors
    /// The record is malformed. Nothing has changed.
    pub(crate) fn replay(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<(), RecordError> {
        let (id, transaction) = record::parse(key, value)?;
        self.set(&id, transaction);
        Ok(())
    }

    /// Begins to serve. The markers of all prepared transactions are sent again.
    pub(crate) fn begin(&mut self, now: Now) -> Actions {
        self.next_timeout_check_ms = now.monotonic_ms + self.settings.timeout_check_interval_ms;
        self.next_expiry_check_ms = now.monotonic_ms + self.settings.expiry_check_interval_ms;
        self.plan_timeout_check(now);
        let markers =
            self.timers.open().iter().filter_map(|(_, id)| markers_of(id, &self.transactions[id]));
        let mut out = Actions { markers: markers.collect(), ..Actions::default() };
        if is_planted(Bug::ForgetPreparedMarkers) {
            out.markers.iter_mut().for_each(|it| drop(it.partitions.pop_first()));
        }
        if is_planted(Bug::AbortPreparedCommit) {
            out.markers.iter_mut().for_each(|it| it.outcome = Marker::Abort);
        }
        out
    }

    /// Answers a call now, or once the previous transaction has ended.
    pub(crate) fn call(&mut self, now: Now, ticket: Ticket, call: Call) -> Actions {
        let mut out = Actions::default();
        match call {
            Call::Producer(id, call) => {
                let until_ms = now.monotonic_ms + TRANSACTION_HOLD_MS;
                self.serve(now, Held { id, call, ticket, until_ms }, &mut out);
            }
            Call::Describe(id) => {
                let described = self.transactions.get(&id).map(|it| {
                    Response::Described(Box::new(summary(&id, it)), it.partitions.clone())
                });
                out.answers.push((ticket, described.ok_or(Refusal::NotFound)));
            }
            Call::List => {
                let all = self.transactions.iter().map(|(id, it)| summary(id, it));
                out.answers.push((ticket, Ok(Response::Listed(all.collect()))));
            }
        }
        out
    }

    /// Adds some IDs to `list`, beginning at `from`. Returns the next ID, if there is one.
    pub(crate) fn list_some(&self, from: Arc<str>, list: &mut Vec<Summary>) -> Option<Arc<str>> {
        let mut rest = self.transactions.range(from..);
        list.extend(rest.by_ref().take(LISTED_AT_A_TIME).map(|(id, it)| summary(id, it)));
        rest.next().map(|(id, _)| id.clone())
    }

    fn serve(&mut self, now: Now, held: Held, out: &mut Actions) {
        let outcome = match self.decide(now, &held.id, &held.call, out).transpose() {
            Some(outcome) => outcome,
            None if self.held.len() >= TRANSACTION_CALLS_HELD => Err(Refusal::Concurrent),
            None => {
                let at = self.held.partition_point(|it| it.until_ms <= held.until_ms);
                return self.held.insert(at, held);
            }
        };
        out.answers.push((held.ticket, outcome));
    }

    /// The response to a call, or `None` if the call must wait for markers.
    fn decide(
        &mut self,
        now: Now,
        id: &Arc<str>,
        call: &ProducerCall,
        out: &mut Actions,
    ) -> Result<Option<Response>, Refusal> {
        let known = self.transactions.get(id);
        if known.is_some_and(|it| matches!(it.state, State::Prepare(_))) {
            return Ok(None);
        }
        let known = known.ok_or(Refusal::UnknownProducer);
        let (next, response) = match call {
            ProducerCall::Init { timeout_ms, current, fresh_id } => {
                let next = self.init(id, *timeout_ms, *current, *fresh_id)?;
                let response = Response::Producer(next.producer);
                let response = (!next.state.is_open()).then_some(response);
                (Some(next), response)
            }
            ProducerCall::Add(producer, partitions) => {
                let known = known?;
                known.check(*producer)?;
                let next = self.add(id, known, partitions, now)?;
                let number = next.as_ref().unwrap_or(known).number;
                (next, Some(Response::Added(number)))
            }
            ProducerCall::Verify(producer, partition) => {
                let known = known?;
                known.check(*producer)?;
                known.partitions.get(partition).ok_or(Refusal::InvalidState)?;
                (None, Some(Response::Added(known.number)))
            }
            ProducerCall::End(end) => {
                let known = known?;
                let mut next = known.end(end)?;
                if let Some(next) = next.as_mut().filter(|_| known.state != State::Ongoing) {
                    // An empty transaction begins with its abort.
                    next.started_ms = now.wall_ms;
                }
                let producer = next.as_ref().unwrap_or(known).current();
                (next, Some(Response::Producer(producer)))
            }
        };
        next.into_iter().for_each(|next| self.store(now, id, next, out));
        Ok(response)
    }

    fn init(
        &self,
        id: &str,
        timeout_ms: i32,
        caller: Option<ProducerIdAndEpoch>,
        fresh_id: ProducerId,
    ) -> Result<Transaction, Refusal> {
        if !(1..=self.settings.max_timeout_ms).contains(&timeout_ms) {
            return Err(Refusal::InvalidTimeout);
        }
        let Some(known) = self.transactions.get(id) else {
            let fits = self.ids_weight + weight(id) <= self.settings.max_ids;
            return fits
                .then(|| Transaction::new(fresh_id, timeout_ms))
                .ok_or(Refusal::LimitReached);
        };
        if caller.is_some_and(|it| it != known.producer && caller != known.previous) {
            return Err(Refusal::Fenced);
        }
        Ok(match known.state {
            State::Ongoing => known.fence(caller.is_some()),
            _ => known.init(caller, fresh_id, timeout_ms),
        })
    }

    /// The transaction with these partitions, or `None` if it has them already.
    fn add(
        &self,
        id: &str,
        known: &Transaction,
        partitions: &[Partition],
        now: Now,
    ) -> Result<Option<Transaction>, Refusal> {
        let has_all = partitions.iter().all(|partition| known.partitions.contains(partition));
        if known.state == State::Ongoing && has_all {
            return Ok(None);
        }
        if !known.state.is_open() && self.timers.open().len() >= self.settings.max_open {
            return Err(Refusal::Concurrent);
        }
        let next = known.add(partitions, now.wall_ms);
        let fits = next.partitions.len() <= self.settings.max_partitions
            && record::encode(id, Some(&next)).bytes() <= self.record_bytes_max;
        fits.then_some(Some(next)).ok_or(Refusal::LimitReached)
    }

    /// Changes the state of an ID, and adds the record and the markers that follow from it.
    fn store(&mut self, now: Now, id: &Arc<str>, mut next: Transaction, out: &mut Actions) {
        next.updated_ms = now.wall_ms;
        out.records.push(record::encode(id, Some(&next)));
        out.markers.extend(markers_of(id, &next));
        self.set(id, Some(next));
        self.plan_timeout_check(now);
    }

    /// Moves the next check forward to the first timeout.
    fn plan_timeout_check(&mut self, now: Now) {
        let Some(at_ms) = self.timers.first_timeout_ms() else { return };
        let left_ms = u64::try_from(at_ms.saturating_sub(now.wall_ms)).unwrap_or(0);
        let due_ms = now.monotonic_ms.saturating_add(left_ms.max(TRANSACTION_TIMEOUT_GAP_MS));
        self.next_timeout_check_ms = self.next_timeout_check_ms.min(due_ms);
    }

    fn set(&mut self, id: &Arc<str>, next: Option<Transaction>) {
        if let Some(before) = self.transactions.remove(id) {
            self.timers.remove(id, &before);
            self.ids_weight -= weight(id);
        }
        if let Some(next) = next {
            self.timers.add(id, &next);
            self.ids_weight += weight(id);
            self.transactions.insert(id.clone(), next);
        }
    }

    /// Completes the transaction of `id`, and serves the calls that have waited for that.
    pub(crate) fn markers_written(&mut self, now: Now, id: &Arc<str>) -> Actions {
        let mut out = Actions::default();
        let complete = self.transactions[id].complete();
        self.store(now, id, complete, &mut out);
        let (waiting, others): (VecDeque<_>, _) =
            std::mem::take(&mut self.held).into_iter().partition(|held| held.id == *id);
        self.held = others;
        waiting.into_iter().for_each(|held| self.serve(now, held, &mut out));
        out
    }

    /// When [`Coordinator::wake`] has something to do, in monotonic milliseconds.
    pub(crate) fn wake_at_ms(&self) -> Option<u64> {
        let held = self.held.front().map(|held| held.until_ms);
        let timeouts = (!self.timers.open().is_empty()).then_some(self.next_timeout_check_ms);
        let expiry = (!self.transactions.is_empty()).then_some(self.next_expiry_check_ms);
        [held, timeouts, expiry].into_iter().flatten().min()
    }

    /// Refuses calls that have waited too long, aborts timed-out transactions and expires IDs.
    pub(crate) fn wake(&mut self, now: Now) -> Actions {
        let mut out = Actions::default();
        while let Some(held) = self.held.pop_front_if(|held| held.until_ms <= now.monotonic_ms) {
            out.answers.push((held.ticket, Err(Refusal::Concurrent)));
        }
        if self.next_timeout_check_ms <= now.monotonic_ms {
            self.next_timeout_check_ms = now.monotonic_ms + self.settings.timeout_check_interval_ms;
            self.abort_timed_out(now, &mut out);
            self.plan_timeout_check(now);
        }
        if self.next_expiry_check_ms <= now.monotonic_ms {
            self.next_expiry_check_ms = now.monotonic_ms + self.settings.expiry_check_interval_ms;
            self.expire(now, &mut out);
        }
        out
    }

    fn abort_timed_out(&mut self, now: Now, out: &mut Actions) {
        // A clock that was ahead must not keep a transaction open until that time has come.
        for id in self.timers.started_after(now.wall_ms + crate::limits::CLOCK_JUMP_GUARD_MS) {
            let next = Transaction { started_ms: now.wall_ms, ..self.transactions[&id].clone() };
            self.set(&id, Some(next));
        }
        for id in self.timers.timed_out(now.wall_ms) {
            self.store(now, &id, self.transactions[&id].fence(true), out);
            out.timed_out.push(id);
        }
        if out.timed_out.len() == TRANSACTIONAL_IDS_EXPIRED_AT_ONCE {
            self.next_timeout_check_ms = now.monotonic_ms;
        }
    }

    fn expire(&mut self, now: Now, out: &mut Actions) {
        let before_ms = now.wall_ms - now.jumped_ms - self.settings.id_expiration_ms;
        let expired = self.timers.idle_since(before_ms);
        if expired.len() == TRANSACTIONAL_IDS_EXPIRED_AT_ONCE {
            self.next_expiry_check_ms = now.monotonic_ms;
        }
        for id in expired {
            out.records.push(record::encode(&id, None));
            self.set(&id, None);
        }
    }

    /// Frees some IDs of a coordinator that has ended. Returns whether any are left.
    pub(crate) fn free_some(&mut self) -> bool {
        let all = std::iter::from_fn(|| self.transactions.pop_first());
        all.take(TRANSACTIONAL_IDS_EXPIRED_AT_ONCE)
            .for_each(|(id, it)| self.timers.remove(&id, &it));
        !self.transactions.is_empty()
    }

    /// What counts towards the limits on IDs and on open transactions.
    pub(crate) fn ids_and_open(&self) -> (usize, usize) {
        (self.ids_weight, self.timers.open().len())
    }

    /// The figures at `now`.
    pub(crate) fn statistics(&self, now: Now) -> Statistics {
        let started_ms = self.timers.open().first().map(|it| it.0);
        Statistics {
            ids: self.transactions.len(),
            open: self.timers.open().len(),
            oldest_ms: started_ms.map_or(0, |it| now.wall_ms.saturating_sub(it).max(0)),
        }
    }
}

fn markers_of(id: &Arc<str>, transaction: &Transaction) -> Option<Markers> {
    let State::Prepare(outcome) = transaction.state else { return None };
    let Transaction { producer, number, .. } = *transaction;
    let partitions = transaction.partitions.clone();
    Some(Markers { id: id.clone(), producer, number, outcome, partitions })
}

fn summary(id: &Arc<str>, transaction: &Transaction) -> Summary {
    let Transaction { producer, state, timeout_ms, started_ms, .. } = *transaction;
    Summary { id: id.clone(), producer, state, timeout_ms, started_ms }
}
