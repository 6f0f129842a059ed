//! A share session, on the shard of its connection: the holder of locks in any shard's partitions.

use std::{rc::Rc, sync::Arc, time::Duration};

use futures_util::future::join_all;

use super::{
    Deliveries,
    dead_letters::check_topic_name,
    interests::Interests,
    receipt::Receipt,
    requests::{Acknowledge, Acquire, Attach, Detach, Measure, StopWaiting, Visit},
    values::{CachedSettings, Delivered, DeliveryError},
    waiters::Availability,
};
use crate::{
    config::ShareSettings,
    io::{Env, race},
    limits::{
        FETCH_READ_TIME_NS, SHARE_RETRY_PAUSE, SHARE_TOKEN_CHECK_INTERVAL, SMALL_RESPONSE_BYTES,
    },
    shard::{
        messaging::wake_up::{Intent, WaitState},
        routing::Router,
        sync::{
            response_budget::{Reservation, ResponseBudget},
            signal::Signal,
        },
    },
    share::{Acknowledgement, Acquisition, FetchLimits, SessionId},
    types::{ShardId, TopicPartition},
};

/// The partitions of a fetch that have records or an error.
type Results = Vec<(TopicPartition, Result<Delivered, DeliveryError>)>;

/// One consumer's session with this node. Dropping it releases its locks.
pub struct ShareSession<E: Env> {
    deliveries: Rc<Deliveries<E>>,
    router: Router<E>,
    group: Arc<str>,
    id: SessionId,
    settings: CachedSettings,
    woken: Rc<Signal>,
    state: Arc<WaitState>,
    interests: Interests,
    budget: Rc<ResponseBudget>,
    wait_end: Rc<Signal>,
    fetches: usize,
    /// When its partitions last had to attach again, on the monotonic clock.
    checked_at: Duration,
}

impl<E: Env> ShareSession<E> {
    pub(in crate::shard) fn begin(
        deliveries: Rc<Deliveries<E>>,
        router: Router<E>,
        group: Arc<str>,
    ) -> Self {
        let woken = Rc::<Signal>::default();
        Self {
            id: deliveries.add_session(woken.clone()),
            checked_at: Duration::from_nanos(deliveries.env().monotonic_ns()),
            deliveries,
            router,
            group,
            settings: CachedSettings::default(),
            woken,
            state: Arc::default(),
            interests: Interests::default(),
            budget: ResponseBudget::new(usize::MAX),
            wait_end: Rc::default(),
            fetches: 0,
        }
    }

    /// Keeps a record available if this session releases its last attempt, or lets it expire.
    ///
    /// # Panics
    /// If the session has fetched already.
    pub fn spare_last_attempts(&mut self) {
        assert!(self.interests.is_empty(), "the ID of a session with locks does not change");
        self.id.spares_last_attempt = true;
    }

    /// Makes further fetches return less, or wait, while `budget` is short.
    pub fn set_budget(&mut self, budget: Rc<ResponseBudget>) {
        self.budget = budget;
    }

    /// While `signal` is fired, a fetch acts as if its time were up.
    pub fn end_waits_with(&mut self, signal: Rc<Signal>) {
        self.wait_end = signal;
    }

    /// The current settings of its group.
    #[must_use]
    pub fn settings(&self) -> Rc<ShareSettings> {
        self.settings.get(&self.deliveries.context().image(), &self.group)
    }

    /// The group's dead-letter topic, if it is missing and the broker should create it.
    #[must_use]
    pub fn dead_letter_topic_to_create(&self) -> Option<String> {
        let settings = self.settings();
        let name = settings.dead_letter_topic.as_ref()?;
        let is_wanted = settings.creates_dead_letter_topic
            && check_topic_name(name, &settings).is_ok()
            && self.deliveries.image().topic(name).is_none();
        is_wanted.then(|| name.clone())
    }

    /// Notes that the consumer has given up a partition. Its locks stay, but the group's offsets
    /// may be reset before it fetches the partition again.
    pub fn forget(&mut self, partition: TopicPartition) {
        let is_deleted = self.deliveries.image().topic_by_id(partition.topic).is_none();
        self.interests.forget(partition, is_deleted);
    }

    /// Applies all of the acknowledgements or none, and succeeds once they are durable.
    pub async fn acknowledge(
        &self,
        partition: TopicPartition,
        acknowledgements: Vec<Acknowledgement>,
    ) -> Result<(), DeliveryError> {
        self.begin_acknowledge(partition, acknowledgements).await.await
    }

    /// As [`ShareSession::acknowledge`], in two steps. This completes when the session's later
    /// requests cannot overtake the acknowledgements, and the returned future when those are
    /// durable.
    pub async fn begin_acknowledge(
        &self,
        partition: TopicPartition,
        acknowledgements: Vec<Acknowledgement>,
    ) -> impl Future<Output = Result<(), DeliveryError>> + use<E> {
        let request = Acknowledge((partition, self.group.clone()), self.id, acknowledgements);
        let response = self.router.begin(self.router.owner(partition), request).await;
        async move { response.await.unwrap_or(Err(DeliveryError::NOT_LEADER)) }
    }

    /// Locks records of the `wanted` partitions, and waits up to `wait` for the first. Returns the
    /// partitions that have records or an error. A caller that cancels this must drop the session.
    /// A delivery counts as an attempt only once `receipt` is confirmed.
    pub async fn fetch(
        &mut self,
        wanted: &[TopicPartition],
        limits: FetchLimits,
        wait: Duration,
        receipt: &Receipt,
    ) -> Results {
        let dropped = self.interests.want(wanted);
        self.stop_waiting(dropped).await;
        // Each partition comes first in turn, so that a backlog in one does not starve the others.
        let first = wanted.get(self.fetches % wanted.len().max(1)).copied();
        self.fetches = self.fetches.wrapping_add(1);
        let env = self.deliveries.env().clone();
        let now = || Duration::from_nanos(env.monotonic_ns());
        let until = now().saturating_add(wait);
        // A session can outlive a reset of the offsets. At the log's end, no save shows that.
        if now() - self.checked_at >= SHARE_TOKEN_CHECK_INTERVAL {
            self.checked_at = now();
            self.interests.expire_attachments();
        }
        let intent = if limits.min_bytes > 1 { Intent::Measure } else { Intent::Take };
        let mut has_slept = false;
        loop {
            self.woken.rearm();
            self.state.begin_round();
            let mut results = self.attach().await;
            let waits = now() < until
                && !self.wait_end.is_fired()
                && !results.iter().any(|it| ends_wait(&it.1));
            let (visits, mut left_out) = (self.visits(self.interests.due(first)), Vec::new());
            if !waits || self.has_bytes(&visits, limits.min_bytes).await {
                let mut reservation = self.budget.try_reserve(limits.max_bytes, 0);
                if reservation.is_none() && self.has_bytes(&visits, SMALL_RESPONSE_BYTES).await {
                    // Other sessions may have the memory for these records.
                    self.stop_waiting(self.interests.due(first)).await;
                    reservation = Box::pin(self.budget.reserve(0, &env)).await;
                    match reservation {
                        Some(_) => {}
                        None if waits && now() < until => continue,
                        None => return results,
                    }
                }
                let bytes = reservation.as_ref().map_or(SMALL_RESPONSE_BYTES, Reservation::bytes);
                let limits = FetchLimits { max_bytes: limits.max_bytes.min(bytes), ..limits };
                left_out = self.acquire(visits, limits, receipt, &mut results).await;
            }
            if !waits || results.iter().any(|it| ends_wait(&it.1)) {
                // The partition that has woken this fetch may be among those that it left out.
                if has_slept {
                    self.stop_waiting(left_out).await;
                }
                return results;
            }
            let left = until.saturating_sub(now());
            let retries = !results.is_empty() || receipt.has_lacked_memory();
            let pause = if retries { left.min(SHARE_RETRY_PAUSE) } else { left };
            if self.state.begin_sleep(intent) {
                has_slept = true;
                race(race(self.woken.wait(), self.wait_end.wait()), env.sleep(pause)).await;
            }
        }
    }

    async fn stop_waiting(&mut self, partitions: Vec<TopicPartition>) {
        partitions.iter().for_each(|id| self.interests.set_waiter(*id, false));
        for (owner, visit) in self.visits(partitions) {
            self.router.tell(owner, StopWaiting(visit)).await;
        }
    }

    /// Attaches to all new partitions at once. Returns the failures.
    async fn attach(&mut self) -> Results {
        let new = self.interests.unattached();
        let outcomes = join_all(new.iter().map(|id| self.attach_one(*id))).await;
        let mut failures = Results::new();
        for (id, outcome) in new.into_iter().zip(outcomes) {
            match outcome {
                Ok(availability) => self.interests.attach(id, availability),
                Err(error) => failures.push((id, Err(error))),
            }
        }
        failures
    }

    async fn attach_one(&self, id: TopicPartition) -> Result<Availability, DeliveryError> {
        let ask =
            || self.router.ask(self.router.owner(id), Attach((id, self.group.clone()), self.id));
        let response = match ask().await {
            // The leader has dropped a stale state, and can now load the current one.
            Some(Err(DeliveryError::Fenced)) => ask().await,
            other => other,
        };
        response.unwrap_or(Err(DeliveryError::NOT_LEADER))
    }

    /// Groups partitions by their shards. The shard of the first partition comes first.
    fn visits(&self, partitions: Vec<TopicPartition>) -> Vec<(ShardId, Visit)> {
        let mut visits: Vec<(ShardId, Visit)> = Vec::new();
        for id in partitions {
            let owner = self.router.owner(id);
            if let Some((_, visit)) = visits.iter_mut().find(|it| it.0 == owner) {
                visit.partitions.push(id);
            } else {
                let (group, session, state) = (self.group.clone(), self.id, self.state.clone());
                visits.push((owner, Visit { group, session, state, partitions: vec![id] }));
            }
        }
        visits
    }

    /// Whether `min_bytes` are available, or a partition has an error.
    async fn has_bytes(&mut self, visits: &[(ShardId, Visit)], min_bytes: usize) -> bool {
        let mut missing = if min_bytes > 1 { min_bytes } else { 0 };
        for (owner, visit) in visits {
            if missing > 0 {
                let response = self.router.ask(*owner, Measure(visit.clone())).await;
                let Some(Ok(bytes)) = response else { return true };
                visit.partitions.iter().for_each(|id| self.interests.set_waiter(*id, true));
                missing = missing.saturating_sub(bytes);
            }
        }
        missing == 0
    }

    /// Visits the shards in turn. Asking all at once would lock more than the response can hold.
    /// Returns the partitions that it has left out.
    async fn acquire(
        &mut self,
        visits: Vec<(ShardId, Visit)>,
        limits: FetchLimits,
        receipt: &Receipt,
        results: &mut Results,
    ) -> Vec<TopicPartition> {
        let deadline_ns = self.deliveries.env().monotonic_ns() + FETCH_READ_TIME_NS;
        let mut acquisition = Acquisition::new(self.id, limits).with_deadline(deadline_ns);
        let mut left_out = Vec::new();
        for (owner, visit) in visits {
            if acquisition.is_full() {
                left_out.extend(visit.partitions);
                continue;
            }
            let mut partitions = visit.partitions.clone().into_iter();
            let request = Acquire { visit, acquisition, receipt: receipt.clone() };
            let Some((continued, outcomes)) = self.router.ask(owner, request).await else { break };
            assert!(outcomes.len() <= partitions.len(), "a partition is visited once");
            acquisition = continued;
            for (visited, id) in outcomes.into_iter().zip(&mut partitions) {
                self.interests.set_waiter(id, visited.is_waiter);
                if matches!(visited.outcome, Err(DeliveryError::Fenced | DeliveryError::NOT_LEADER))
                {
                    self.interests.expire_attachment(id);
                }
                results.extend(visited.outcome.transpose().map(|outcome| (id, outcome)));
            }
            left_out.extend(partitions);
        }
        left_out
    }

    /// Ends the session, and waits until its locks are released.
    pub async fn close(mut self) {
        self.detach().await;
    }

    fn detach(&mut self) -> impl Future<Output = ()> + use<E> {
        let (router, group, session) = (self.router.clone(), self.group.clone(), self.id);
        let partitions = std::mem::take(&mut self.interests).into_partitions();
        async move {
            let ask = |id| router.ask(router.owner(id), Detach((id, group.clone()), session));
            join_all(partitions.map(ask)).await;
        }
    }
}

/// A coordinator's error does not end the wait, or clients would repeat their fetch at once.
fn ends_wait(result: &Result<Delivered, DeliveryError>) -> bool {
    matches!(result, Ok(_) | Err(DeliveryError::Partition(_)))
}

impl<E: Env> Drop for ShareSession<E> {
    fn drop(&mut self) {
        self.deliveries.remove_session(self.id);
        // A shutdown ends all locks, and must not count as a failed delivery.
        if !self.interests.is_empty() && !self.deliveries.is_stopping() {
            let detach = self.detach();
            self.deliveries.env().spawn(detach);
        }
    }
}
