//! A share session, on the shard of its connection: the holder of locks in any shard's partitions.

use std::{
    collections::{BTreeMap, BTreeSet},
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use futures_util::future::join_all;

use super::{
    Deliveries,
    dead_letters::check_topic_name,
    receipt::{DownloadBudget, Receipt},
    requests::{Acknowledge, Acquire, Attach, Detach, Measure, StopWaiting, Visit},
    values::{CachedSettings, Delivered, DeliveryError},
};
use crate::{
    config::ShareSettings,
    io::{Env, race},
    limits::{SHARE_RETRY_PAUSE, SHARE_TOKEN_CHECK_INTERVAL},
    shard::{routing::Router, sync::signal::Signal},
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
    /// The partitions in which it may have locks, and whether it may fetch them without attaching.
    attached: BTreeMap<TopicPartition, bool>,
    /// The partitions in which the current fetch may be among the waiters.
    awaited: BTreeSet<TopicPartition>,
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
            attached: BTreeMap::new(),
            awaited: BTreeSet::new(),
            fetches: 0,
        }
    }

    /// Keeps a record available if this session releases its last attempt, or lets it expire.
    ///
    /// # Panics
    /// If the session has fetched already.
    pub fn spare_last_attempts(&mut self) {
        assert!(self.attached.is_empty(), "the ID of a session with locks does not change");
        self.id.spares_last_attempt = true;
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
        if self.deliveries.image().topic_by_id(partition.topic).is_none() {
            self.attached.remove(&partition);
        }
        self.attached.entry(partition).and_modify(|is_ready| *is_ready = false);
    }

    /// Applies all of the acknowledgements or none, and succeeds once they are durable.
    pub async fn acknowledge(
        &self,
        partition: TopicPartition,
        acknowledgements: Vec<Acknowledgement>,
    ) -> Result<(), DeliveryError> {
        let request = Acknowledge((partition, self.group.clone()), self.id, acknowledgements);
        let response = self.router.ask(self.router.owner(partition), request).await;
        response.unwrap_or(Err(DeliveryError::NOT_LEADER))
    }

    /// Locks records of the `wanted` partitions, and waits up to `wait` for the first. Returns the
    /// partitions that have records or an error. A caller that cancels this must drop the session.
    pub async fn fetch(
        &mut self,
        wanted: &[TopicPartition],
        limits: FetchLimits,
        wait: Duration,
    ) -> Results {
        let receipt = Receipt::new(&DownloadBudget::new(usize::MAX));
        receipt.confirm();
        self.fetch_to_send(wanted, limits, wait, &receipt).await
    }

    /// As [`ShareSession::fetch`], for records that have yet to reach their consumer. Their
    /// delivery counts as an attempt only once `receipt` is confirmed.
    pub async fn fetch_to_send(
        &mut self,
        wanted: &[TopicPartition],
        limits: FetchLimits,
        wait: Duration,
        receipt: &Receipt,
    ) -> Results {
        // Each partition comes first in turn, so that a backlog in one does not starve the others.
        let (last, first) = wanted.split_at(self.fetches % wanted.len().max(1));
        self.fetches = self.fetches.wrapping_add(1);
        let env = self.deliveries.env().clone();
        let now = || Duration::from_nanos(env.monotonic_ns());
        let until = now().saturating_add(wait);
        // A session can outlive a reset of the offsets. At the log's end, no save shows that.
        if now() - self.checked_at >= SHARE_TOKEN_CHECK_INTERVAL {
            self.checked_at = now();
            self.attached.values_mut().for_each(|is_ready| *is_ready = false);
        }
        let results = loop {
            self.woken.rearm();
            let mut results = self.attach(wanted).await;
            let waits = now() < until && !results.iter().any(|it| ends_wait(&it.1));
            let ready = first.iter().chain(last).copied().filter(|id| self.is_ready(*id));
            let visits = self.visits(ready);
            if !waits || self.has_bytes(&visits, limits.min_bytes).await {
                self.acquire(visits, limits, receipt, waits, &mut results).await;
            }
            if !waits || results.iter().any(|it| ends_wait(&it.1)) {
                break results;
            }
            let left = until.saturating_sub(now());
            let retries = !results.is_empty() || receipt.has_lacked_memory();
            let pause = if retries { left.min(SHARE_RETRY_PAUSE) } else { left };
            race(self.woken.wait(), env.sleep(pause)).await;
        };
        let awaited = std::mem::take(&mut self.awaited);
        for (owner, visit) in self.visits(awaited.into_iter()) {
            self.router.tell(owner, StopWaiting(visit)).await;
        }
        results
    }

    fn is_ready(&self, partition: TopicPartition) -> bool {
        self.attached.get(&partition) == Some(&true)
    }

    /// Attaches to all new partitions at once. Returns the failures.
    async fn attach(&mut self, wanted: &[TopicPartition]) -> Results {
        let new: Vec<_> = wanted.iter().copied().filter(|id| !self.is_ready(*id)).collect();
        self.attached.extend(new.iter().map(|id| (*id, false)));
        let outcomes = join_all(new.iter().map(|id| self.attach_one(*id))).await;
        let mut failures = Results::new();
        for (id, outcome) in new.into_iter().zip(outcomes) {
            self.attached.insert(id, outcome.is_ok());
            failures.extend(outcome.err().map(|error| (id, Err(error))));
        }
        failures
    }

    async fn attach_one(&self, id: TopicPartition) -> Result<(), DeliveryError> {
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
    fn visits(&self, partitions: impl Iterator<Item = TopicPartition>) -> Vec<(ShardId, Visit)> {
        let mut visits: Vec<(ShardId, Visit)> = Vec::new();
        for id in partitions {
            let owner = self.router.owner(id);
            if let Some((_, visit)) = visits.iter_mut().find(|it| it.0 == owner) {
                visit.partitions.push(id);
            } else {
                let (group, session) = (self.group.clone(), self.id);
                visits.push((owner, Visit { group, session, partitions: vec![id] }));
            }
        }
        visits
    }

    /// Whether `min_bytes` are available, or a partition has an error.
    async fn has_bytes(&mut self, visits: &[(ShardId, Visit)], min_bytes: usize) -> bool {
        let mut missing = if min_bytes > 1 { min_bytes } else { 0 };
        for (owner, visit) in visits {
            if missing > 0 {
                self.awaited.extend(&visit.partitions);
                let bytes = self.router.ask(*owner, Measure(visit.clone())).await;
                missing = missing.saturating_sub(bytes.and_then(Result::ok).unwrap_or(missing));
            }
        }
        missing == 0
    }

    /// Visits the shards in turn. Asking all at once would lock more than the response can hold.
    async fn acquire(
        &mut self,
        visits: Vec<(ShardId, Visit)>,
        limits: FetchLimits,
        receipt: &Receipt,
        waits: bool,
        results: &mut Results,
    ) {
        let mut acquisition = Acquisition::new(self.id, limits);
        for (owner, visit) in visits {
            if acquisition.is_full() {
                return;
            }
            let (partitions, mut is_waiting) = (visit.partitions.clone(), acquisition.is_empty());
            let request = Acquire { visit, acquisition, receipt: receipt.clone(), waits };
            let response = self.router.ask(owner, request).await;
            let Some((continued, outcomes)) = response else { return };
            assert!(outcomes.len() <= partitions.len(), "a partition is visited once");
            acquisition = continued;
            for (id, outcome) in partitions.into_iter().zip(outcomes) {
                is_waiting &= waits && !matches!(outcome, Ok(Some(_)));
                if is_waiting {
                    self.awaited.insert(id);
                } else {
                    self.awaited.remove(&id);
                }
                if matches!(outcome, Err(DeliveryError::Fenced | DeliveryError::NOT_LEADER)) {
                    self.attached.insert(id, false);
                }
                results.extend(outcome.transpose().map(|outcome| (id, outcome)));
            }
        }
    }

    /// Ends the session, and waits until its locks are released.
    pub async fn close(mut self) {
        self.detach().await;
    }

    fn detach(&mut self) -> impl Future<Output = ()> + use<E> {
        let (router, group, session) = (self.router.clone(), self.group.clone(), self.id);
        let partitions = std::mem::take(&mut self.attached).into_keys();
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
        if !self.attached.is_empty() && !self.deliveries.is_stopping() {
            let detach = self.detach();
            self.deliveries.env().spawn(detach);
        }
    }
}
