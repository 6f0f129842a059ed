//! One share-partition on its partition's leader: its records, its sessions and its tasks.
//!
//! It begins with its first session. It ends with the leader epoch, when the coordinator refuses
//! its token, or when it has no session and nothing left to write. A change takes effect in memory
//! at once and is never rolled back.

mod fetch;
mod saving;

use std::{
    cell::{Cell, RefCell},
    collections::BTreeSet,
    rc::Rc,
    time::Duration,
};

use self::saving::Saves;
use super::{
    Deliveries, Key,
    dead_letters::LetterWriter,
    log_reads::readable_end,
    receipt::Unsent,
    values::{CachedSettings, DeliveryError},
    waiters::{Availability, Waiters},
};
use crate::{
    config::ShareSettings,
    group::share::Token,
    io::Env,
    limits::{DEAD_LETTERS_AT_ONCE, SHARE_LOCK_MIN_MS},
    log::Event,
    shard::{
        partition::{Partition, listeners::Listener},
        routing::Router,
        share_state::ShareStates,
    },
    share::{Acknowledgement, Context, Records, SessionId},
};

#[derive(Clone, Copy)]
enum Phase {
    Opening,
    Open(Token),
    Ended(DeliveryError),
}

pub(super) struct SharePartition<E: Env> {
    deliveries: Rc<Deliveries<E>>,
    /// Where its state is stored.
    states: ShareStates<E>,
    /// The way to the dead-letter topic.
    router: Router<E>,
    key: Key,
    settings: CachedSettings,
    phase: Cell<Phase>,
    records: RefCell<Records>,
    sessions: RefCell<BTreeSet<SessionId>>,
    waiters: Waiters,
    unsent: Unsent,
    saves: Saves,
    /// Notified when the phase changes, and when a save succeeds or fails.
    changed: Event,
    has_timer: Cell<bool>,
    has_letter_writer: Cell<bool>,
    /// Whether the next records are on their way from the bucket, so that no fetch is woken.
    is_downloading: Cell<bool>,
    /// Why its dead letters keep failing.
    letter_problem: RefCell<Option<String>>,
    /// The offset at which a fetch has found a corrupt batch.
    corrupt_at: Cell<Option<i64>>,
}

impl<E: Env> SharePartition<E> {
    /// Creates one, and begins to load its state from the coordinator.
    pub(super) fn begin(
        deliveries: &Rc<Deliveries<E>>,
        router: Router<E>,
        partition: &Partition<E>,
        key: Key,
    ) -> Rc<Self> {
        assert!(partition.leads(), "only a leader delivers");
        let share = Rc::new(Self {
            deliveries: deliveries.clone(),
            states: ShareStates::new(deliveries.context().clone(), router.clone()),
            router,
            key: key.clone(),
            settings: CachedSettings::default(),
            phase: Cell::new(Phase::Opening),
            records: RefCell::new(Records::new(0)),
            sessions: RefCell::default(),
            waiters: Waiters::default(),
            unsent: Unsent::default(),
            saves: Saves::default(),
            changed: Event::default(),
            has_timer: Cell::new(false),
            has_letter_writer: Cell::new(false),
            is_downloading: Cell::new(false),
            letter_problem: RefCell::default(),
            corrupt_at: Cell::new(None),
        });
        deliveries.insert(key, &share);
        partition.listeners.add(share.clone());
        deliveries.env().spawn(share.clone().run_open());
        share
    }

    fn end(&self, error: DeliveryError) {
        if matches!(self.phase.get(), Phase::Ended(_)) {
            return;
        }
        self.phase.set(Phase::Ended(error));
        self.deliveries.remove(&self.key);
        if let Some(partition) = self.deliveries.partition(self.key.0) {
            partition.listeners.remove(self);
        }
        self.waiters.wake_all(|session| self.deliveries.wake(session));
        self.changed.notify();
    }

    fn is_open(&self) -> bool {
        matches!(self.phase.get(), Phase::Open(_))
    }

    /// The partition, unless this has ended.
    fn partition(&self) -> Result<Rc<Partition<E>>, DeliveryError> {
        match self.phase.get() {
            Phase::Ended(error) => Err(error),
            _ => self.deliveries.partition(self.key.0).ok_or(DeliveryError::NOT_LEADER),
        }
    }

    fn settings(&self) -> Rc<ShareSettings> {
        self.settings.get(&self.deliveries.context().image(), &self.key.1)
    }

    fn now_ms(&self) -> u64 {
        self.deliveries.env().monotonic_ns() / 1_000_000
    }

    /// Why delivery has stopped, or will at the lock limit, until an operator acts.
    pub(super) fn stall(&self) -> Option<String> {
        let is_due =
            |at: &i64| self.records.borrow().next_available(*at, &self.settings()) == Some(*at);
        let corrupt = self.corrupt_at.get().filter(is_due).map(|at| {
            format!(
                "the batch at offset {at} is corrupt; the broker's log names the file or the \
                 object to repair"
            )
        });
        corrupt.or_else(|| self.letter_problem.borrow().clone())
    }

    pub(super) fn serves(&self, session: SessionId) -> bool {
        self.is_open() && self.sessions.borrow().contains(&session)
    }

    /// The session becomes a waiter with its next visit.
    pub(super) fn add_session(&self, session: SessionId) -> Availability {
        self.sessions.borrow_mut().insert(session);
        self.waiters.remove(session);
        self.waiters.availability()
    }

    /// Releases the session's locks.
    pub(super) fn remove_session(self: &Rc<Self>, session: SessionId) {
        self.sessions.borrow_mut().remove(&session);
        self.waiters.remove(session);
        self.change(|records, context| {
            self.unsent.end_session(records, session);
            records.release_all(session, context);
        });
        self.wake_if_available();
    }

    /// The caller must wait until the state is saved. That also holds for acknowledgements before
    /// the start, because the start may not be durable yet. Other repeated ones are refused.
    pub(super) fn acknowledge(
        self: &Rc<Self>,
        session: SessionId,
        acknowledgements: Vec<Acknowledgement>,
    ) -> Result<(), DeliveryError> {
        assert!(self.serves(session), "only an attached session can hold locks");
        self.change(move |records, context| {
            records.acknowledge(session, &acknowledgements, context)
        })?;
        self.wake_if_available();
        Ok(())
    }

    /// Changes the records, and starts the tasks that this makes necessary.
    fn change<T>(self: &Rc<Self>, change: impl FnOnce(&mut Records, &mut Context<'_>) -> T) -> T {
        let result = {
            let (now_ms, settings) = (self.now_ms(), &*self.settings());
            let statistics = &mut *self.deliveries.statistics();
            change(&mut self.records.borrow_mut(), &mut Context { now_ms, settings, statistics })
        };
        self.start_tasks();
        result
    }

    /// Also ends the share-partition if it has neither sessions nor work.
    fn start_tasks(self: &Rc<Self>) {
        if !self.is_open() {
            return;
        }
        self.start_save();
        if !self.has_timer.get() && self.records.borrow().next_expiry_ms().is_some() {
            self.has_timer.set(true);
            self.deliveries.env().spawn(self.clone().run_timer());
        }
        if !self.has_letter_writer.get() && self.records.borrow().dead_letters().next().is_some() {
            self.has_letter_writer.set(true);
            self.deliveries.env().spawn(self.clone().run_letter_writer());
        }
        if self.sessions.borrow().is_empty() && self.is_saved() && !self.has_letter_writer.get() {
            assert!(self.records.borrow().next_expiry_ms().is_none(), "a lock has a session");
            self.end(DeliveryError::Fenced);
        }
    }

    /// Tells the waiters whether records are available, and returns that.
    fn publish_availability(&self) -> bool {
        let (Ok(partition), settings) = (self.partition(), self.settings()) else { return false };
        let next = self.records.borrow().next_available(0, &settings);
        let is_available = !self.is_downloading.get()
            && next.is_some_and(|next| next < readable_end(&partition, &settings).0);
        self.waiters.set_available(is_available);
        is_available
    }

    fn wake_if_available(&self) {
        if !self.waiters.is_empty() && self.publish_availability() {
            self.waiters.wake_next(|session| self.deliveries.wake(session));
        }
    }

    async fn run_timer(self: Rc<Self>) {
        while self.is_open() {
            let Some(expiry_ms) = self.records.borrow().next_expiry_ms() else { break };
            // No lock that is taken during this sleep can expire before its end.
            let sleep_ms = expiry_ms.saturating_sub(self.now_ms()).min(SHARE_LOCK_MIN_MS);
            self.deliveries.env().sleep(Duration::from_millis(sleep_ms)).await;
            self.change(|records, context| {
                self.unsent.expire(records, context.now_ms);
                records.expire(context);
            });
            self.wake_if_available();
        }
        assert!(self.has_timer.replace(false), "a share-partition has one timer");
    }

    async fn run_letter_writer(self: Rc<Self>) {
        let mut writer = LetterWriter::new(&self.deliveries, &self.router, self.key.clone());
        while self.is_open() {
            let due: Vec<_> =
                self.records.borrow().dead_letters().take(DEAD_LETTERS_AT_ONCE).collect();
            if due.is_empty() {
                break;
            }
            // Otherwise the next leader could deliver a record that has a dead letter.
            if self.saved().await.is_ok() {
                let done = writer.write(&due, &self.settings()).await;
                let problem = writer.problem().inspect(|_| self.deliveries.note_trouble(&self.key));
                self.letter_problem.replace(problem);
                self.change(|records, _| records.finish_dead_letters(&due[..done]));
                self.wake_if_available();
                if done == 0 {
                    // This ends the retries if the group's offsets were reset or deleted.
                    let _ = self.confirmed().await;
                }
            }
        }
        assert!(self.has_letter_writer.replace(false), "a share-partition has one writer");
        self.start_tasks();
    }
}

impl<E: Env> Listener for SharePartition<E> {
    fn log_moved(&self) {
        self.is_downloading.set(false);
        self.wake_if_available();
    }

    fn leadership_ended(&self) {
        self.end(DeliveryError::NOT_LEADER);
    }

    fn stall_of(&self, group: &str) -> Option<String> {
        (*self.key.1 == *group).then(|| self.stall()).flatten()
    }
}
