//! Loads a share-partition from its group's coordinator, and saves its changes there.
//!
//! Every save is a whole snapshot with a rising number, so saves may overlap. An acknowledgement
//! therefore waits for its own save only, and the coordinator's log commits several at once.

use std::{cell::Cell, rc::Rc};

use super::{Phase, SharePartition};
use crate::{
    group::share::{Opened, Opening, StateError, Token},
    io::{Env, race},
    limits::{
        SHARE_ACKNOWLEDGE_TIMEOUT_MS, SHARE_RETRY_PAUSE, SHARE_SAVES_AT_ONCE, SHARE_STATE_TIMEOUT,
    },
    shard::{
        delivery::{
            log_reads::{first_offset, history, unchanged_until},
            values::DeliveryError,
        },
        failure::Failure,
    },
    share::Records,
    types::Offset,
};

/// The progress of the saves, by versions of the records.
#[derive(Default)]
pub(super) struct Saves {
    sent: Cell<u64>,
    durable: Cell<u64>,
    tasks: Cell<usize>,
}

impl<E: Env> SharePartition<E> {
    pub(super) async fn run_open(self: Rc<Self>) {
        match self.load().await {
            Ok(token) => {
                assert!(matches!(self.phase.get(), Phase::Opening), "an end fails the load");
                self.phase.set(Phase::Open(token));
                self.changed.notify();
                self.start_tasks();
            }
            Err(error) => {
                self.deliveries.statistics().failed_saves += 1;
                self.end(error);
            }
        }
    }

    async fn load(&self) -> Result<Token, DeliveryError> {
        let partition = self.partition()?;
        if partition.log().may_have_lost_its_end() {
            return Err(Failure::Storage.into());
        }
        // Both are taken first, so that no record is skipped that arrives meanwhile.
        let log_end = partition.log().offsets().log_end();
        let first =
            first_offset(&partition, &self.settings(), self.deliveries.env().wall_ms()).await;
        let is_copy = partition.mirroring.state().awaits_cut_over();
        drop(partition);
        let opened = self.take_over().await?;
        if let Some(snapshot) = &opened.snapshot {
            let mut records = Records::restore(snapshot);
            if !is_copy {
                records.truncate(log_end.0);
            }
            self.records.replace(records);
        } else {
            self.records.replace(Records::new(first?.0));
            self.save(opened.token).await?;
        }
        self.partition().map(|_| opened.token)
    }

    /// Gets the token, and the part of the stored snapshot that still describes this log.
    async fn take_over(&self) -> Result<Opened, DeliveryError> {
        let (epoch, mut history) =
            self.partition().map(|it| (it.epoch(), history(&it, &self.deliveries.image())))?;
        loop {
            let opening = self.states.open(&self.key.1, self.key.0, epoch, history.clone());
            let check = match opening.await? {
                Opening::Done(opened) => return Ok(opened),
                Opening::Check(check) => check,
            };
            let unchecked = history.as_mut().filter(|it| it.unchanged_until.is_none());
            let (unchecked, partition) =
                (unchecked.ok_or(DeliveryError::Unavailable)?, self.partition()?);
            let until = Box::pin(unchanged_until(&partition, &check)).await;
            unchecked.unchanged_until = Some(until.map_err(|failure| match failure {
                Failure::Busy => DeliveryError::Unavailable,
                other => other.into(),
            })?);
        }
    }

    /// Completes when a new session may use the state. A leader does not hear of a reset of the
    /// group's offsets, so it asks whether a state that it had before is still valid.
    pub(in crate::shard::delivery) async fn confirmed(&self) -> Result<(), DeliveryError> {
        if let Phase::Open(token) = self.phase.get() {
            match self.states.check_token(&self.key.1, self.key.0, token).await {
                Ok(()) => {}
                Err(StateError::Unavailable) => return Err(DeliveryError::Unavailable),
                Err(error) => self.end(error.into()),
            }
        }
        let outcome = || match self.phase.get() {
            Phase::Opening => None,
            Phase::Open(_) => Some(Ok(())),
            Phase::Ended(error) => Some(Err(error)),
        };
        self.changed.wait_for(outcome).await
    }

    fn version(&self) -> u64 {
        self.records.borrow().version()
    }

    pub(super) fn is_saved(&self) -> bool {
        self.saves.durable.get() == self.version()
    }

    /// Completes when all changes so far are durable. It needs no timer, because each save has one.
    pub(in crate::shard::delivery) async fn saved(&self) -> Result<(), DeliveryError> {
        let (version, until_ms) = (self.version(), self.now_ms() + SHARE_ACKNOWLEDGE_TIMEOUT_MS);
        let outcome = || match self.phase.get() {
            _ if self.saves.durable.get() >= version => Some(Ok(())),
            Phase::Ended(error) => Some(Err(error)),
            _ => (self.now_ms() >= until_ms).then_some(Err(DeliveryError::Unavailable)),
        };
        self.changed.wait_for(outcome).await
    }

    pub(super) fn start_save(self: &Rc<Self>) {
        if self.saves.sent.get() < self.version() && self.saves.tasks.get() < SHARE_SAVES_AT_ONCE {
            self.saves.tasks.update(|tasks| tasks + 1);
            self.deliveries.env().spawn(self.clone().run_saves());
        }
    }

    async fn run_saves(self: Rc<Self>) {
        // A coordinator that has only moved is back within a few round trips.
        let mut pause = SHARE_RETRY_PAUSE / 16;
        while let Phase::Open(token) = self.phase.get()
            && self.saves.sent.get() < self.version()
        {
            let result = self.save(token).await;
            self.changed.notify();
            let Err(error) = result else { continue };
            self.deliveries.statistics().failed_saves += 1;
            if matches!(error, StateError::Unavailable) && !self.deliveries.is_stopping() {
                self.deliveries.env().sleep(pause).await;
                pause = (pause * 2).min(SHARE_RETRY_PAUSE);
                self.saves.sent.set(self.saves.durable.get());
            } else {
                self.end(error.into());
            }
        }
        assert!(self.saves.tasks.get() > 0, "this task was counted");
        self.saves.tasks.update(|tasks| tasks - 1);
        self.start_tasks();
    }

    async fn save(&self, token: Token) -> Result<(), StateError> {
        let (version, snapshot) = (self.version(), self.records.borrow().snapshot());
        assert!(self.saves.sent.replace(version) <= version, "versions only rise");
        self.flush_log().await?;
        self.states.save(&self.key.1, self.key.0, token, version + 1, snapshot).await?;
        self.saves.durable.update(|durable| durable.max(version));
        Ok(())
    }

    /// Makes the records durable that a snapshot describes. A single node that loses them in a
    /// power cut reuses their offsets in the same leader epoch, so new records would be skipped.
    async fn flush_log(&self) -> Result<(), StateError> {
        let partition = self.deliveries.partition(self.key.0).filter(|it| !it.is_replicated());
        let Some(partition) = partition else { return Ok(()) };
        let (log, offsets) = (partition.log(), partition.log().offsets());
        let end = Offset(self.records.borrow().end()).min(offsets.log_end());
        if end <= offsets.durable_end() {
            return Ok(());
        }
        let timeout = self.deliveries.env().sleep(SHARE_STATE_TIMEOUT);
        let is_durable = race(log.make_durable(end), timeout).await == Some(true);
        is_durable.then_some(()).ok_or(StateError::Unavailable)
    }
}
