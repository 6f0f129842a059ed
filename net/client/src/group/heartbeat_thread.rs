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
    heartbeat_scheduler::{Action, HeartbeatScheduler, PendingCommit},
    members,
    offsets::{self, Identity, Offsets},
    pending_request::PendingRequest,
    settings::GroupConfig,
};
use crate::{
    error::{ClientError, Kind, Result},
    links::{Backoff, Links},
    wire::{ErrorCode, typed::heartbeat::HeartbeatRequest},
};

/// How long to wait when checking for a response that may not have arrived.
const CHECK_TIMEOUT: Duration = Duration::from_millis(2);

#[derive(Debug)]
struct Shared {
    scheduler: Mutex<HeartbeatScheduler>,
    /// A JoinGroup that may complete between polls. Lock it before the scheduler.
    pending: Mutex<Option<PendingRequest>>,
    /// Signalled when the scheduler's state changes.
    changed: Condvar,
}

impl Shared {
    fn lock(&self) -> MutexGuard<'_, HeartbeatScheduler> {
        self.scheduler.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn pending(&self) -> MutexGuard<'_, Option<PendingRequest>> {
        self.pending.lock().unwrap_or_else(PoisonError::into_inner)
    }

    fn change<T>(&self, change: impl FnOnce(&mut HeartbeatScheduler) -> T) -> T {
        let result = change(&mut self.lock());
        self.changed.notify_all();
        result
    }

    fn wait<'a>(
        &self,
        scheduler: MutexGuard<'a, HeartbeatScheduler>,
        until: Option<Instant>,
    ) -> MutexGuard<'a, HeartbeatScheduler> {
        let Some(until) = until else {
            return self.changed.wait(scheduler).unwrap_or_else(PoisonError::into_inner);
        };
        let left = until.saturating_duration_since(Instant::now());
        self.changed.wait_timeout(scheduler, left).unwrap_or_else(PoisonError::into_inner).0
    }
}

/// A handle to the thread, which stops on [`HeartbeatThread::close`] or on drop.
#[derive(Debug)]
pub(crate) struct HeartbeatThread {
    shared: Arc<Shared>,
    thread: Option<JoinHandle<()>>,
}

impl HeartbeatThread {
    /// Starts the thread; it connects when there is something to say.
    ///
    /// # Errors
    /// `Invalid` when the system has no thread left.
    pub(crate) fn start(group_id: &str, config: &GroupConfig, links: Links) -> Result<Self> {
        let scheduler = Mutex::new(HeartbeatScheduler::new(config, Instant::now()));
        let (pending, changed) = (Mutex::default(), Condvar::new());
        let shared = Arc::new(Shared { scheduler, pending, changed });
        let worker = Worker {
            shared: shared.clone(),
            first_backoff_ms: links.config().retry_backoff_ms,
            backoff: Backoff::new(links.config().retry_backoff_ms),
            links,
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
    pub(crate) fn polled(&self) -> Option<ErrorCode> {
        let mut scheduler = self.shared.lock();
        scheduler.polled(Instant::now());
        scheduler.take_refusal()
    }

    /// Sends no heartbeats while it joins as `member`.
    pub(crate) fn join(&self, member: Identity) {
        self.shared.change(|scheduler| scheduler.join(member));
    }

    /// Sends heartbeats as `member` from now on.
    pub(crate) fn belong(&self, member: Identity) {
        self.shared.change(|scheduler| scheduler.belong(member, Instant::now()));
    }

    /// Watches for the JoinGroup response until [`HeartbeatThread::take_back`], and starts
    /// heartbeats when it arrives.
    pub(crate) fn watch(&self, pending: PendingRequest) {
        *self.shared.pending() = Some(pending);
        self.shared.change(|scheduler| scheduler.watch(true, Instant::now()));
    }

    /// Takes back the request that was passed to [`HeartbeatThread::watch`], if any.
    pub(crate) fn take_back(&self) -> Option<PendingRequest> {
        let pending = self.shared.pending().take()?;
        self.shared.change(|scheduler| scheduler.watch(false, Instant::now()));
        Some(pending)
    }

    /// Waits until all that was to be committed is, or was refused, until `until` at most. Returns
    /// whether that is so.
    pub(crate) fn has_committed(&self, until: Instant) -> bool {
        let mut scheduler = self.shared.lock();
        while scheduler.has_pending_commits() {
            if Instant::now() >= until {
                return false;
            }
            scheduler = self.shared.wait(scheduler, Some(until));
        }
        true
    }

    /// Queues an asynchronous commit and returns its number.
    pub(crate) fn commit_later(
        &self,
        identity: Identity,
        offsets: Offsets,
        deadline: Instant,
    ) -> u64 {
        self.shared.change(|scheduler| scheduler.queue_commit(identity, offsets, deadline))
    }

    /// Commits offsets and waits for the coordinator's word.
    ///
    /// # Errors
    /// Its refusal, or that it did not answer before `deadline`.
    pub(crate) fn commit(
        &self,
        identity: Identity,
        offsets: Offsets,
        deadline: Instant,
    ) -> Result<()> {
        let number = self.commit_later(identity, offsets, deadline);
        let mut scheduler = self.shared.lock();
        loop {
            if let Some(result) = scheduler.outcome(number) {
                return result;
            }
            if Instant::now() >= deadline {
                let message = "the offset commit timed out; it may or may not have been applied";
                return Err(ClientError::new(Kind::TimedOut, message));
            }
            scheduler = self.shared.wait(scheduler, Some(deadline));
        }
    }

    /// Leaves the group, and stays for another one.
    pub(crate) fn leave(&self) {
        // First: its answer would make a member again of who leaves.
        drop(self.take_back());
        self.shared.change(HeartbeatScheduler::leave);
    }

    /// Sends what is to be committed, leaves the group and ends.
    pub(crate) fn close(&mut self) {
        self.shared.change(HeartbeatScheduler::close);
        if let Some(thread) = self.thread.take() {
            // One that panicked has said so on standard error.
            let _ = thread.join();
        }
    }
}

impl Drop for HeartbeatThread {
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
        while let Some(action) = self.next_action() {
            let deadline = Instant::now() + self.request_timeout();
            match action {
                Action::Commit(commit) => self.commit(commit, deadline),
                Action::Heartbeat(identity) => self.heartbeat(&identity, deadline),
                Action::CheckJoin => self.check_join(),
                Action::Leave(identity) => self.leave(&identity, deadline),
                Action::Wait(_) | Action::Stop => {}
            }
        }
    }

    fn next_action(&self) -> Option<Action> {
        let mut scheduler = self.shared.lock();
        loop {
            match scheduler.action(Instant::now()) {
                Action::Wait(until) => scheduler = self.shared.wait(scheduler, until),
                Action::Stop => return None,
                action => return Some(action),
            }
        }
    }

    /// The timeout of one request.
    fn request_timeout(&self) -> Duration {
        Duration::from_millis(self.links.config().request_timeout_ms)
    }

    fn commit(&mut self, commit: PendingCommit, deadline: Instant) {
        let group_id = self.coordinator.key().to_owned();
        let deadline = deadline.min(commit.deadline);
        let result = self.coordinator.with(&mut self.links, deadline, |links, node_id| {
            let (identity, offsets) = (&commit.identity, &commit.offsets);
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
                self.shared.change(|scheduler| scheduler.put_back(commit, error, at));
            }
            result => {
                self.backoff = Backoff::new(self.first_backoff_ms);
                self.shared.change(|scheduler| {
                    if let Err(error) = &result {
                        scheduler.refused_as_member(&commit.identity, error.code());
                    }
                    scheduler.finish(commit.number, result);
                });
            }
        }
    }

    /// A heartbeat that does not get through is followed by the next one in its time; the session
    /// outlasts several.
    fn heartbeat(&mut self, identity: &Identity, deadline: Instant) {
        let mut request = HeartbeatRequest::default();
        request.group_id = self.coordinator.key().into();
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
            self.shared.change(|scheduler| scheduler.refused(identity, error.code()));
        }
    }

    /// Checks for a successful JoinGroup response. The next poll handles any error.
    fn check_join(&self) {
        let mut place = self.shared.pending();
        let Some(pending) = &mut *place else { return };
        if pending.wait(Instant::now() + CHECK_TIMEOUT) == Ok(true)
            && let Some(member) = pending.member(self.instance_id.as_deref())
        {
            self.shared.change(|scheduler| scheduler.let_in(member, Instant::now()));
        }
    }

    /// Where it does not get through, the session ends by itself.
    fn leave(&mut self, identity: &Identity, deadline: Instant) {
        let group_id = self.coordinator.key().to_owned();
        let leaving = members::Leaving::Dynamic(identity.member_id.clone());
        let _ = self.coordinator.with(&mut self.links, deadline, |links, node_id| {
            members::remove(links, node_id, &group_id, &[leaving], None, deadline)
        });
    }
}
