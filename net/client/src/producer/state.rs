//! What the threads of a producer share: the queues, and who leads each partition.
//!
//! One mutex around all of it, held for moves between queues and never while a byte is encoded,
//! sent or waited for, nor while a callback runs.

use std::{
    collections::{BTreeMap, VecDeque},
    sync::{Arc, Condvar, Mutex, MutexGuard, OnceLock, PoisonError},
    time::{Duration, Instant},
};

use super::{
    accumulator::{Accumulator, Done, Sticky, Verdict},
    batch::{Batch, Callback},
    batching::RequestTotals,
    wall_clock::WallClock,
};
use crate::{
    cluster::Cluster,
    config::ProducerConfig,
    error::{ClientError, Kind},
    leader_hints::LeaderHint,
    links::Links,
    partitioner::Partitioner,
    security::ClientSecurity,
};

/// See [`Producer::observe`](super::Producer::observe).
pub(super) type Observer = Box<dyn Fn(usize, Option<&ClientError>) + Send + Sync>;

/// A topic that records are sent to.
#[derive(Debug)]
pub(crate) struct TopicState {
    /// Slot of each partition, by index; empty until the cluster was asked.
    pub(crate) slots: Vec<usize>,
    /// Partitions with a leader.
    pub(crate) available: Vec<i32>,
    /// Chooses among them.
    pub(crate) partitioner: Partitioner,
    /// Where records without a key go.
    pub(super) sticky: Option<Sticky>,
    /// Why the broker does not describe it, as of the last answer.
    pub(crate) failure: Option<ClientError>,
}

/// A broker and what is under way to it.
#[derive(Debug, Default)]
pub(crate) struct Node {
    /// `host:port`.
    pub(crate) address: String,
    /// Partitions it leads.
    pub(crate) slots: Vec<usize>,
    /// The index in `slots` of the partition that comes first in the next request.
    first: usize,
    /// When each unanswered request was sent, in order.
    pub(crate) sent: VecDeque<Instant>,
    /// Whether a sender runs for it.
    pub(crate) has_sender: bool,
    /// When its last throttle time ends.
    throttled_until: Option<Instant>,
}

impl Node {
    /// `at`, or the end of the throttle time if that is later.
    fn unthrottled(&self, at: Instant) -> Instant {
        self.throttled_until.map_or(at, |until| until.max(at))
    }
}

/// Everything behind the mutex.
#[derive(Debug)]
pub(crate) struct State<O = Callback> {
    /// The queues.
    pub(crate) queues: Accumulator<O>,
    /// Topics by name.
    pub(crate) topics: BTreeMap<Arc<str>, TopicState>,
    /// Brokers by node id.
    pub(crate) nodes: BTreeMap<i32, Node>,
    /// The cluster is to be asked again soon.
    pub(crate) metadata_wanted: bool,
    /// The new leaders that brokers have named, until [`State::follow_hints`].
    pub(super) hints: BTreeMap<(Arc<str>, i32), LeaderHint>,
    /// When the cluster was last asked.
    pub(crate) metadata_as_of: Option<Instant>,
    /// Set at the end: threads return.
    pub(crate) stopped: bool,
    /// What has been sent.
    pub(crate) totals: RequestTotals,
    pub(super) wall_clock: WallClock,
    /// The longest throttle time that is honoured.
    throttle_max_ms: u64,
    /// Reused memory for the slots of a request.
    candidates: Vec<usize>,
    idle_senders: usize,
    waiting_callers: usize,
    seed: u64,
}

/// What a sender is to do.
#[derive(Debug)]
pub(crate) enum Work<O = Callback> {
    /// Send these.
    Send(Vec<Batch<O>>),
    /// The oldest request was not answered in time: give the connection up.
    Overdue,
    /// Return.
    Stop,
}

/// What the Produce requests of a transactional producer need.
#[derive(Debug)]
pub(crate) struct Transactional {
    /// The `transactional.id`.
    pub(crate) id: String,
    /// The highest version of Produce, which selects the transaction protocol.
    pub(crate) produce_version_cap: i16,
}

/// Shared by all threads of a producer.
pub(crate) struct Shared {
    /// The settings.
    pub(crate) config: ProducerConfig,
    /// TLS and SASL.
    pub(crate) security: ClientSecurity,
    /// `None` for a producer without transactions.
    pub(crate) transactional: Option<Transactional>,
    pub(super) observer: OnceLock<Observer>,
    state: Mutex<State>,
    /// Senders wait here.
    work: Condvar,
    /// The control thread waits here.
    control: Condvar,
    /// Callers wait here, for memory, metadata or completion.
    progress: Condvar,
}

impl std::fmt::Debug for Shared {
    fn fmt(&self, out: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        out.debug_struct("Shared").field("config", &self.config).finish_non_exhaustive()
    }
}

impl Shared {
    /// Nothing sent yet.
    pub(crate) fn new(
        config: ProducerConfig,
        security: ClientSecurity,
        transactional: Option<Transactional>,
        seed: u64,
    ) -> Self {
        Self {
            state: Mutex::new(State::new(&config, seed)),
            config,
            security,
            transactional,
            observer: OnceLock::new(),
            work: Condvar::new(),
            control: Condvar::new(),
            progress: Condvar::new(),
        }
    }

    /// The state. A panicking callback poisons nothing: it runs outside of the lock.
    pub(crate) fn lock(&self) -> MutexGuard<'_, State> {
        self.state.lock().unwrap_or_else(PoisonError::into_inner)
    }

    /// Lets senders look again, if one waits.
    pub(crate) fn wake_senders(&self, state: &State) {
        if state.idle_senders > 0 {
            self.work.notify_all();
        }
    }

    /// Lets the control thread look again.
    pub(crate) fn wake_control(&self) {
        self.control.notify_all();
    }

    /// Lets callers look again, if one waits.
    pub(crate) fn wake_callers(&self, state: &State) {
        if state.waiting_callers > 0 {
            self.progress.notify_all();
        }
    }

    /// Waits for progress until `deadline`; false when it has passed.
    pub(crate) fn wait_as_caller<'s>(
        &self,
        mut state: MutexGuard<'s, State>,
        deadline: Instant,
    ) -> (MutexGuard<'s, State>, bool) {
        let left = deadline.saturating_duration_since(Instant::now());
        if left.is_zero() {
            return (state, false);
        }
        state.waiting_callers += 1;
        let (mut state, _) =
            self.progress.wait_timeout(state, left).unwrap_or_else(PoisonError::into_inner);
        state.waiting_callers -= 1;
        (state, true)
    }

    /// Waits as the control thread, at most `limit`.
    pub(crate) fn wait_as_control<'s>(
        &self,
        state: MutexGuard<'s, State>,
        limit: Duration,
    ) -> MutexGuard<'s, State> {
        self.control.wait_timeout(state, limit).unwrap_or_else(PoisonError::into_inner).0
    }

    /// The next thing for the sender of `node` to do; waits for it.
    pub(crate) fn next_work(&self, node: i32) -> Work {
        let request_timeout = Duration::from_millis(self.config.client.request_timeout_ms);
        let mut state = self.lock();
        loop {
            if state.stopped {
                return Work::Stop;
            }
            let now = Instant::now();
            if let Some(work) = state.work_of(node, now, self.config.max_in_flight, request_timeout)
            {
                return work;
            }
            let until = state.next_event(node, self.config.max_in_flight, request_timeout);
            state.idle_senders += 1;
            state = match until {
                None => self.work.wait(state).unwrap_or_else(PoisonError::into_inner),
                Some(until) => {
                    let left = until.saturating_duration_since(now);
                    self.work.wait_timeout(state, left).unwrap_or_else(PoisonError::into_inner).0
                }
            };
            state.idle_senders -= 1;
        }
    }

    /// Takes batches of one request back from `node`, tells owners whose batch has come to its end,
    /// and lets everybody look again.
    pub(crate) fn settle(&self, node: i32, outcomes: Vec<(Batch, Verdict)>) {
        let mut done = Vec::with_capacity(outcomes.len());
        let mut state = self.lock();
        state.settle(node, outcomes, &mut done);
        self.wake_senders(&state);
        let wanted =
            state.metadata_wanted || !state.hints.is_empty() || state.queues.wants_producer_id();
        drop(state);
        if wanted {
            self.wake_control();
        }
        self.tell(done);
    }

    /// Tells the owners of batches, outside of the lock, and counts the batches as complete.
    pub(crate) fn tell(&self, done: Vec<Done>) {
        if done.is_empty() {
            return;
        }
        if let Some(observer) = self.observer.get() {
            done.iter().for_each(|it| observer(it.unowned_records(), it.result.as_ref().err()));
        }
        let serials: Vec<u64> = done.into_iter().map(Done::tell).collect();
        let mut state = self.lock();
        serials.into_iter().for_each(|serial| state.queues.told(serial));
        self.wake_callers(&state);
    }
}

impl<O> State<O> {
    /// Knows no topic and no broker yet; `seed` is any number.
    pub(crate) fn new(config: &ProducerConfig, seed: u64) -> Self {
        Self {
            queues: Accumulator::new(config),
            topics: BTreeMap::new(),
            nodes: BTreeMap::new(),
            metadata_wanted: false,
            hints: BTreeMap::new(),
            metadata_as_of: None,
            stopped: false,
            totals: RequestTotals::default(),
            wall_clock: WallClock::new(),
            throttle_max_ms: config.client.request_timeout_ms,
            candidates: Vec::new(),
            idle_senders: 0,
            waiting_callers: 0,
            seed,
        }
    }

    /// Takes the batches of the oldest request to `node` back; adds to `done` those that have come
    /// to their end.
    pub(crate) fn settle(
        &mut self,
        node: i32,
        outcomes: impl IntoIterator<Item = (Batch<O>, Verdict)>,
        done: &mut Vec<Done<O>>,
    ) {
        let now = Instant::now();
        if let Some(node) = self.nodes.get_mut(&node) {
            node.sent.pop_front();
        }
        for (batch, verdict) in outcomes {
            if hints_at_change(&verdict) {
                let (topic, partition) = self.queues.place(batch.slot);
                self.metadata_wanted |= !self.hints.contains_key(&(topic.clone(), partition));
            }
            done.extend(self.queues.settle(now, batch, verdict));
        }
        self.queues.fail_rest_of_transaction(done);
    }

    /// Notes the throttle time of a response, during which `node` gets no request (KIP-219).
    /// librdkafka goes on sending, and the broker leaves those requests unread.
    pub(crate) fn throttle(&mut self, node: i32, throttle_time_ms: i32) {
        let Ok(ms @ 1..) = u64::try_from(throttle_time_ms) else { return };
        self.totals.throttle_total_ms = self.totals.throttle_total_ms.saturating_add(ms);
        self.totals.throttle_longest_ms = self.totals.throttle_longest_ms.max(ms);
        if let Some(node) = self.nodes.get_mut(&node)
            && !self.queues.batching.is_librdkafka()
        {
            let pause = Duration::from_millis(ms.min(self.throttle_max_ms));
            node.throttled_until = Some(node.unthrottled(Instant::now() + pause));
        }
    }

    /// Starts the timeout of the node's newest request again, because its last byte has just left.
    pub(super) fn note_written(&mut self, id: i32, now: Instant) {
        if let Some(sent) = self.nodes.get_mut(&id).and_then(|node| node.sent.back_mut()) {
            *sent = now;
        }
    }

    /// What is to be done for the node `id` at `now`, whose answers may take `request_timeout`.
    pub(crate) fn work_of(
        &mut self,
        id: i32,
        now: Instant,
        max_in_flight: usize,
        request_timeout: Duration,
    ) -> Option<Work<O>> {
        let node = self.nodes.get_mut(&id)?;
        if node.sent.front().is_some_and(|&at| now >= node.unthrottled(at) + request_timeout) {
            return Some(Work::Overdue);
        }
        if node.sent.len() >= max_in_flight || node.unthrottled(now) > now {
            return None;
        }
        let mut batches = Vec::new();
        self.candidates.clear();
        self.candidates.extend(self.queues.waiting_for(id, *node.slots.get(node.first)?));
        self.queues.drain(now, &self.candidates, &mut batches);
        if batches.is_empty() {
            return None;
        }
        node.sent.push_back(now);
        self.totals.requests += 1;
        self.totals.batches += batches.len() as u64;
        self.totals.records += batches.iter().map(|it| it.pending.len() as u64).sum::<u64>();
        // Another partition is first the next time, so that none starves when requests are full.
        // librdkafka moves on whenever its thread wakes, so it skips partitions as if by chance.
        self.seed = self.seed.wrapping_mul(0x9e37_79b9_7f4a_7c15).wrapping_add(1);
        let step =
            if self.queues.batching.is_librdkafka() { (self.seed >> 40) as usize } else { 1 };
        node.first = (node.first + step) % node.slots.len();
        Some(Work::Send(batches))
    }

    /// When [`State::work_of`] has something next, unless an answer or a record comes first.
    pub(crate) fn next_event(
        &self,
        id: i32,
        max_in_flight: usize,
        request_timeout: Duration,
    ) -> Option<Instant> {
        let node = self.nodes.get(&id)?;
        let overdue = node.sent.front().map(|&at| node.unthrottled(at) + request_timeout);
        let sendable = if node.sent.len() < max_in_flight {
            self.queues.waiting_for(id, 0).filter_map(|slot| self.queues.sendable_at(slot)).min()
        } else {
            None
        };
        [overdue, sendable.map(|at| node.unthrottled(at))].into_iter().flatten().min()
    }

    /// The topic, made known if it is not; the control thread then asks for it.
    pub(crate) fn topic(&mut self, name: &str, config: &ProducerConfig) -> &mut TopicState {
        if !self.topics.contains_key(name) {
            self.metadata_wanted = true;
            self.seed = self.seed.wrapping_mul(0x9e37_79b9_7f4a_7c15).wrapping_add(1);
            let topic = TopicState {
                slots: Vec::new(),
                available: Vec::new(),
                // The accumulator decides when to leave a partition, so each choice is a new one.
                partitioner: Partitioner::new(config.partitioner, 0, self.seed),
                sticky: None,
                failure: None,
            };
            self.topics.insert(name.into(), topic);
        }
        self.topics.get_mut(name).expect("just inserted when it was missing")
    }

    /// Moves partitions to the leaders that brokers have named, and does no I/O. Returns the nodes
    /// that need a sender.
    pub(super) fn follow_hints(&mut self, links: &mut Links) -> Vec<i32> {
        let (mut is_in_doubt, as_of) = (self.metadata_wanted, self.metadata_as_of);
        for ((topic, partition), hint) in std::mem::take(&mut self.hints) {
            is_in_doubt |= links.follow(&topic, partition, hint).is_none();
        }
        let new = self.apply(links.cluster());
        self.metadata_wanted |= is_in_doubt;
        self.metadata_as_of = as_of;
        new
    }

    /// Takes over who leads what. Returns the nodes that need a sender.
    pub(crate) fn apply(&mut self, cluster: &Cluster) -> Vec<i32> {
        for node in self.nodes.values_mut() {
            node.slots.drain(..).for_each(|slot| self.queues.set_leader(slot, None));
            node.first = 0;
        }
        for (id, broker) in &cluster.brokers {
            self.nodes.entry(*id).or_default().address = broker.address();
        }
        let mut leaderless = false;
        for (name, topic) in &mut self.topics {
            let Some(info) = cluster.topics.get(&**name) else { continue };
            topic.failure = info.failure();
            topic.available.clear();
            for partition in &info.partitions {
                let index = usize::try_from(partition.partition).unwrap_or(usize::MAX);
                if index == topic.slots.len() {
                    let slot = self.queues.add_partition(name.clone(), partition.partition);
                    topic.slots.push(slot);
                }
                let (Some(&slot), Some(node)) =
                    (topic.slots.get(index), self.nodes.get_mut(&partition.leader))
                else {
                    leaderless = true;
                    continue;
                };
                node.slots.push(slot);
                self.queues.set_leader(slot, Some(partition.leader));
                self.queues.set_leader_epoch(slot, partition.leader_epoch);
                topic.available.push(partition.partition);
            }
            leaderless |= topic.slots.is_empty();
        }
        self.metadata_wanted = leaderless;
        self.metadata_as_of = Some(Instant::now());
        let mut new = Vec::new();
        for (id, node) in &mut self.nodes {
            if !node.slots.is_empty() && !node.has_sender {
                node.has_sender = true;
                new.push(*id);
            }
        }
        new
    }
}

/// Whether an outcome says that what is known of the cluster may be out of date.
fn hints_at_change(verdict: &Verdict) -> bool {
    match verdict {
        Verdict::Appended(_) => false,
        Verdict::Lost(_) | Verdict::Unsent(_) => true,
        Verdict::Refused(error) => error.kind() == Kind::Refused && error.is_retriable(),
    }
}
