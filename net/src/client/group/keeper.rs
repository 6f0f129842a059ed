//! The heartbeat thread, which keeps a member in its group while the caller processes records.
//!
//! The thread has its own connections, so heartbeats go out whatever the caller waits for, and
//! commits reach the coordinator in order. Between polls it also watches a pending JoinGroup
//! request. The [`HeartbeatScheduler`] decides what is due.

use std::{
    sync::{Arc, Condvar, Mutex, MutexGuard, PoisonError},
    thread::JoinHandle,
    time::{Duration, Instant},
};

use super::{
    coordinator::Coordinator,
    desk::{Desk, Duty, Order},
    members,
    offsets::{self, Identity, Offsets},
    question::Question,
    settings::GroupConfig,
};
use crate::{
    client::{
        config::ClientConfig,
        error::{ClientError, Kind, Result},
        links::{Backoff, Links},
    },
    wire::{ErrorCode, typed::heartbeat::HeartbeatRequest},
};

/// How long to wait when checking for a response that may not have arrived.
const GLANCE: Duration = Duration::from_millis(2);

#[derive(Debug)]
struct Shared {
    desk: Mutex<Desk>,
    /// A JoinGroup that may complete between polls. Lock it before the scheduler.
    question: Mutex<Option<Question>>,
    /// Signalled when the scheduler's state changes.
    changed: Condvar,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, Desk> {
        self.desk.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn question(&self) -> MutexGuard<'_, Option<Question>> {
        self.question.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change<T>(&self, change: impl FnOnce(&mut Desk) -> T) -> T {
        let result = change(&mut self.lock());
        self.changed.notify_all();
        result
    }

    fn wait<'a>(&self, desk: MutexGuard<'a, Desk>, until: Option<Instant>) -> MutexGuard<'a, Desk> {
        let Some(until) = until else {
            return self.changed.wait(desk).unwrap_or_else(PoisonError::into_inner);
        };
        let left = until.saturating_duration_since(Instant::now());
        self.changed.wait_timeout(desk, left).unwrap_or_else(PoisonError::into_inner).0
    }
}

/// A handle to the thread, which stops on [`HeartbeatThread::close`] or on drop.
#[derive(Debug)]
pub struct Keeper {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

impl Keeper {
    /// Starts the thread; it connects when there is something to say.
    ///
    /// # Errors
    /// `Invalid` when the system has no thread left.
    pub fn start(group_id: &str, config: &GroupConfig, client: ClientConfig) -> Result<Self> {
        let desk = Mutex::new(Desk::new(config, Instant::now()));
        let (question, changed) = (Mutex::default(), Condvar::new());
        let shared = Arc::new(Shared { desk, question, changed });
        let worker = Worker {
            shared: shared.clone(),
            first_backoff_ms: client.retry_backoff_ms,
            backoff: Backoff::new(client.retry_backoff_ms),
            links: Links::new(client),
            coordinator: Coordinator::of(group_id),
            instance_id: config.group_instance_id.clone(),
        };
        let thread = std::thread::Builder::new()
            .name("millrace-group".to_owned())
            .spawn(move || worker.run())
            .map_err(|error| ClientError::invalid(format!("cannot start a thread: {error}")))?;
        Ok(Self { shared, thread: Some(thread) })
    }

    /// The caller polls; returns what has ended its membership, if anything, once.
    pub fn polled(&self) -> Option<ErrorCode> {
        let mut desk = self.shared.lock();
        desk.polled(Instant::now());
        desk.take_refusal()
    }

    /// Sends no heartbeats while it joins as `member`.
    pub fn join(&self, member: Identity) {
        self.shared.change(|desk| desk.join(member));
    }

    /// Sends heartbeats as `member` from now on.
    pub fn belong(&self, member: Identity) {
        self.shared.change(|desk| desk.belong(member, Instant::now()));
    }

    /// Watches for the JoinGroup response until [`HeartbeatThread::take_back`], and starts
    /// heartbeats when it arrives.
    pub fn watch(&self, question: Question) {
        *self.shared.question() = Some(question);
        self.shared.change(|desk| desk.watch(true, Instant::now()));
    }

    /// Takes back the request that was passed to [`HeartbeatThread::watch`], if any.
    pub fn take_back(&self) -> Option<Question> {
        let question = self.shared.question().take()?;
        self.shared.change(|desk| desk.watch(false, Instant::now()));
        Some(question)
    }

    /// Waits until all that was to be committed is, or was refused, until `until` at most. Returns
    /// whether that is so.
    #[must_use]
    pub fn has_committed(&self, until: Instant) -> bool {
        let mut desk = self.shared.lock();
        while desk.has_orders() {
            if Instant::now() >= until {
                return false;
            }
            desk = self.shared.wait(desk, Some(until));
        }
        true
    }

    /// Queues an asynchronous commit and returns its number.
    pub fn commit_later(&self, identity: Identity, offsets: Offsets, deadline: Instant) -> u64 {
        self.shared.change(|desk| desk.order(identity, offsets, deadline))
    }

    /// Commits offsets and waits for the coordinator's word.
    ///
    /// # Errors
    /// Its refusal, or that it did not answer before `deadline`.
    pub fn commit(&self, identity: Identity, offsets: Offsets, deadline: Instant) -> Result<()> {
        let number = self.commit_later(identity, offsets, deadline);
        let mut desk = self.shared.lock();
        loop {
            if let Some(result) = desk.outcome(number) {
                return result;
            }
            if Instant::now() >= deadline {
                let message = "the offset commit timed out; it may or may not have been applied";
                return Err(ClientError::new(Kind::TimedOut, message));
            }
            desk = self.shared.wait(desk, Some(deadline));
        }
    }

    /// Leaves the group, and stays for another one.
    pub fn leave(&self) {
        // First: its answer would make a member again of who leaves.
        drop(self.take_back());
        self.shared.change(Desk::leave);
    }

    /// Sends what is to be committed, leaves the group and ends.
    pub fn close(&mut self) {
        self.shared.change(Desk::close);
        if let Some(thread) = self.thread.take() {
            // One that panicked has said so on standard error.
            let _ = thread.join();
        }
    }
}

impl Drop for Keeper {
    fn drop(&mut self) {
        self.close();
    }
}

struct Worker {
    shared: Arc<Shared>,
    links: Links,
    coordinator: Coordinator,
    first_backoff_ms: u64,
    backoff: Backoff,
    instance_id: Option<String>,
}

impl Worker {
    fn run(mut self) {
        while let Some(duty) = self.next_duty() {
            let deadline = Instant::now() + self.patience();
            match duty {
                Duty::Commit(order) => self.commit(order, deadline),
                Duty::Beat(identity) => self.beat(&identity, deadline),
                Duty::Look => self.look(),
                Duty::Leave(identity) => self.leave(&identity, deadline),
                Duty::Rest(_) | Duty::End => {}
            }
        }
    }

    fn next_duty(&self) -> Option<Duty> {
        let mut desk = self.shared.lock();
        loop {
            match desk.duty(Instant::now()) {
                Duty::Rest(until) => desk = self.shared.wait(desk, until),
                Duty::End => return None,
                duty => return Some(duty),
            }
        }
    }

    /// The timeout of one request.
    fn patience(&self) -> Duration {
        Duration::from_millis(self.links.config().request_timeout_ms)
    }

    fn commit(&mut self, order: Order, deadline: Instant) {
        let group_id = self.coordinator.group_id().to_owned();
        let deadline = deadline.min(order.deadline);
        let result = self.coordinator.with(&mut self.links, deadline, |links, node_id| {
            let (identity, offsets) = (&order.identity, &order.offsets);
            let refused = offsets::commit(links, node_id, &group_id, identity, offsets, deadline)?;
            match refused.into_iter().next() {
                None => Ok(()),
                Some(((topic, partition), error)) => {
                    Err(error.during(&format!("commit of {topic}-{partition}")))
                }
            }
        });
        match result {
            Err(error) if error.is_retriable() => {
                let at = Instant::now() + self.backoff.next_wait();
                self.shared.change(|desk| desk.put_back(order, error, at));
            }
            result => {
                self.backoff = Backoff::new(self.first_backoff_ms);
                self.shared.change(|desk| {
                    if let Err(error) = &result {
                        desk.refused_as_member(&order.identity, error.code());
                    }
                    desk.finish(order.number, result);
                });
            }
        }
    }

    /// A heartbeat that does not get through is followed by the next one in its time; the session
    /// outlasts several.
    fn beat(&mut self, identity: &Identity, deadline: Instant) {
        let mut request = HeartbeatRequest::default();
        request.group_id = self.coordinator.group_id().into();
        request.generation_id = identity.generation;
        request.member_id = identity.member_id.as_str().into();
        request.group_instance_id = identity.instance_id.as_deref().map(Into::into);
        let result = self.coordinator.with(&mut self.links, deadline, |links, node_id| {
            let response = links.call_node(node_id, &request, deadline)?;
            let code = ErrorCode::from_i16(response.error_code);
            if code.is_none() { Ok(()) } else { Err(ClientError::refused(code, None)) }
        });
        if let Err(error) = result
            && !error.is_retriable()
        {
            self.shared.change(|desk| desk.refused(identity, error.code()));
        }
    }

    /// Checks for a successful JoinGroup response. The next poll handles any error.
    fn look(&self) {
        let mut place = self.shared.question();
        let Some(question) = &mut *place else { return };
        if question.wait(Instant::now() + GLANCE) == Ok(true)
            && let Some(member) = question.member(self.instance_id.as_deref())
        {
            self.shared.change(|desk| desk.let_in(member, Instant::now()));
        }
    }

    /// Where it does not get through, the session ends by itself.
    fn leave(&mut self, identity: &Identity, deadline: Instant) {
        let group_id = self.coordinator.group_id().to_owned();
        let leaving = members::Leaving::Dynamic(identity.member_id.clone());
        let _ = self.coordinator.with(&mut self.links, deadline, |links, node_id| {
            members::remove(links, node_id, &group_id, &[leaving], None, deadline)
        });
    }
}
