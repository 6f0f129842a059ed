//! Takes a request to its response: catch up, decide, ask the worker, append, and decide again.

use std::{
    collections::HashMap,
    hash::{BuildHasher, RandomState},
    mem,
    sync::{Arc, Mutex, Weak},
};

use millrace_engine::{
    io::oneshot,
    shard::schema_log::{Position, Seen},
};
use tokio::time;

use super::{
    api::{self, Call, Decision},
    audit,
    caller::Caller,
    error::{Error, Result},
    jobs::{Evidence, Job, Stop, Task},
    lock,
    meters::Meters,
    request::Request,
    schema::Digest,
    topic::{Topic, View},
    worker::Worker,
};
use crate::{
    audit::{Event, Outcome, Resource},
    handler::TopicFailure,
    limits::{
        AUDIT_COMMIT_WAIT, REGISTRY_POLL, REGISTRY_RETRY, REGISTRY_TIMEOUT, REGISTRY_WRITERS,
    },
};

pub(super) struct Service {
    topic: Topic,
    worker: Worker,
    meters: Meters,
    /// One change at a time, because a second one from this node could only conflict.
    turn: tokio::sync::Mutex<()>,
    /// The changes that wait for it. Equal requests count once: the first does the work of all.
    writers: Mutex<HashMap<Digest, Weak<()>>>,
}

impl Service {
    pub(super) fn new(topic: Topic, worker: Worker) -> Self {
        let meters = Meters::new(topic.holdings());
        Self { topic, worker, meters, turn: Default::default(), writers: Mutex::default() }
    }

    pub(super) fn topic(&self) -> &Topic {
        &self.topic
    }

    pub(super) fn worker(&self) -> &Worker {
        &self.worker
    }

    pub(super) fn meters(&self) -> &Meters {
        &self.meters
    }

    /// Follows the topic, so that its IDs are known before its leader fails.
    pub(super) async fn maintain(self: Arc<Self>) {
        loop {
            self.topic.poll().await;
            self.meters.set_holdings(self.topic.holdings());
            self.worker.end_if_idle();
            time::sleep(REGISTRY_POLL).await;
        }
    }

    /// The body of the response.
    pub(super) async fn respond(&self, caller: &Caller, request: &Request) -> Result<String> {
        let evidence = Evidence::default();
        let obstacle = "The registry is busy.".to_owned();
        let mut attempt = Attempt {
            service: self,
            caller,
            request,
            evidence,
            obstacle,
            changed: None,
            appended: Vec::new(),
        };
        let result = time::timeout(REGISTRY_TIMEOUT, attempt.run()).await.unwrap_or_else(|_| {
            let (obstacle, seconds) = (&attempt.obstacle, REGISTRY_TIMEOUT.as_secs());
            let message = format!("The request has timed out after {seconds} s. {obstacle}");
            Err(Error::unavailable(message))
        });
        if let Some(committed) = attempt.record(result.as_ref().err()) {
            let _the_event_stays_queued = time::timeout(AUDIT_COMMIT_WAIT, committed).await;
        }
        result.inspect_err(|error| caller.audit(error))
    }

    /// A place among the waiting changes, which is held until it is dropped.
    fn enlist(&self, request: &Request) -> Result<Arc<()>> {
        let key = request.key();
        let mut writers = lock(&self.writers);
        writers.retain(|_, place| place.strong_count() > 0);
        if let Some(place) = writers.get(&key).and_then(Weak::upgrade) {
            return Ok(place);
        }
        if writers.len() >= REGISTRY_WRITERS {
            let message = format!("{REGISTRY_WRITERS} changes are waiting already. Try again.");
            return Err(Error::unavailable(message));
        }
        let place = Arc::new(());
        writers.insert(key, Arc::downgrade(&place));
        Ok(place)
    }
}

/// One request on its way.
struct Attempt<'a> {
    service: &'a Service,
    caller: &'a Caller,
    request: &'a Request,
    evidence: Evidence,
    /// Why it has last had to try again.
    obstacle: String,
    /// See [`Call::changed`].
    changed: Option<i32>,
    /// For the audit log: the changes of the latest append that may have been stored.
    appended: Vec<Resource>,
}

/// A client that disconnects during the append must not escape the audit log.
impl Drop for Attempt<'_> {
    fn drop(&mut self) {
        if !self.appended.is_empty() {
            self.record(Some(&Error::unavailable("The client has disconnected.")));
        }
    }
}

impl Attempt<'_> {
    /// Records a change that was stored or refused. [`Caller::audit`] records a denial.
    fn record(&mut self, error: Option<&Error>) -> Option<oneshot::Receiver<()>> {
        let mut resources = mem::take(&mut self.appended);
        let log = Some(&self.caller.log).filter(|it| it.is_on())?;
        let (operation, activity, asked) = audit::operation_of(self.request)?;
        if let Some(error) = error {
            let code = error.code().to_string();
            resources.iter_mut().for_each(|it| it.outcome = Outcome::Unknown(code.clone()));
            if resources.is_empty() && error.denial().is_none() {
                resources.push(Resource { outcome: Outcome::Failure(code), ..asked });
            }
        }
        Some(log.record(&Event { actor: self.caller.actor(), operation, activity, resources }))
    }

    async fn run(&mut self) -> Result<String> {
        let mut seen = self.service.topic.seen();
        if seen == Seen::Memory && api::needs_latest(self.request) {
            seen = self.see_more(seen).await?;
        }
        loop {
            let decision = match self.decide().0 {
                Ok(answer) if !answer.records.is_empty() => self.write().await,
                decision => decision,
            };
            match decision {
                Ok(answer) if answer.is_tentative && seen == Seen::Memory => {
                    seen = self.look_for_contexts().await?;
                }
                Ok(answer) => return Ok(answer.body),
                Err(Stop::Needs(jobs)) => self.ask_worker(jobs).await?,
                Err(Stop::Refused(error)) if error.may_be_stale() && seen != Seen::All => {
                    seen = self.see_more(seen).await?;
                }
                Err(Stop::Refused(error)) => return Err(error),
            }
        }
    }

    fn decide(&self) -> (Decision, Position) {
        let Self { service, caller, request, evidence, .. } = self;
        service.topic.view(|view| {
            let View { store, position, bytes_max } = view;
            let changed = self.changed;
            let call = Call { store, position, bytes_max, caller, request, evidence, changed };
            (call.decide(), position)
        })
    }

    async fn see_more(&mut self, seen: Seen) -> Result<Seen> {
        let topic = &self.service.topic;
        loop {
            let result = match seen {
                Seen::Memory => topic.catch_up().await.map(|()| Seen::Leader),
                Seen::Leader | Seen::All => topic.confirm().await.map(|()| Seen::All),
            };
            match result {
                Err(TopicFailure::Transient(why)) => self.obstacle = why,
                result => return Ok(result?),
            }
            time::sleep(REGISTRY_RETRY).await;
        }
    }

    /// Catches up for an [`api::Answer::is_tentative`]. A registry without contexts does not insist
    /// on that, so that it serves its IDs while the topic has no leader.
    async fn look_for_contexts(&mut self) -> Result<Seen> {
        let topic = &self.service.topic;
        if topic.view(|it| it.store.has_namesakes()) {
            return self.see_more(Seen::Memory).await;
        }
        let _what_is_known_is_served = time::timeout(REGISTRY_POLL, topic.catch_up()).await;
        Ok(Seen::Leader)
    }

    async fn ask_worker(&mut self, jobs: Vec<Job>) -> Result<()> {
        for job in jobs {
            let is_done =
                job.task == Task::Recognize && job.documents[0].schema.identity().is_some();
            if !is_done {
                self.evidence.add(&job, self.service.worker.run(&job).await?);
            }
        }
        Ok(())
    }

    /// Decides and appends until the records of a decision are committed, or it has none.
    async fn write(&mut self) -> Decision {
        let service = self.service;
        let _place = service.enlist(self.request)?;
        let _turn = service.turn.lock().await;
        let mut possibly_stored = None;
        loop {
            let (decision, position) = self.decide();
            let answer = match (decision, possibly_stored.take()) {
                // An earlier attempt has deleted it.
                (Err(Stop::Refused(error)), Some(answer)) if error.status() == 404 => {
                    return Ok(answer);
                }
                (decision, earlier) => {
                    possibly_stored = earlier;
                    decision?
                }
            };
            if answer.records.is_empty() {
                return Ok(answer);
            }
            let changes =
                self.caller.log.is_on().then(|| {
                    service.topic.view(|view| audit::changes_of(view.store, &answer.records))
                });
            let earlier = mem::replace(&mut self.appended, changes.unwrap_or_default());
            let result = service.topic.append(position, &answer.records, answer.level).await;
            if !matches!(result, Ok(()) | Err(TopicFailure::Transient(_))) {
                self.appended = earlier;
            }
            match result {
                Ok(()) => {
                    let _a_later_request_reads_it = service.topic.catch_up().await;
                    return Ok(answer);
                }
                Err(TopicFailure::Conflict) => {
                    "Other changes came first.".clone_into(&mut self.obstacle)
                }
                Err(TopicFailure::Transient(why)) => {
                    self.obstacle = format!("{why} The change may still be stored.");
                    self.changed = answer.changes;
                    possibly_stored = Some(answer);
                }
                Err(failure) => return Err(Error::from(failure).into()),
            }
            let percent = u32::try_from(RandomState::new().hash_one(()) % 100).unwrap_or(0);
            time::sleep(REGISTRY_RETRY * percent / 100).await;
            self.see_more(Seen::Memory).await?;
        }
    }
}
