//! Consumer groups on this shard: the coordinators of the partitions of `__consumer_offsets` that
//! it owns, and the way of a call to the one that it is for.
//!
//! Owns who asks and where the answer goes. Knows nothing of members and offsets: that is
//! `crate::group`. Invariant: every call is answered exactly once, after minutes if need be, and no
//! answer is ahead of the log. Failure behaviour: a coordinator that is not here, or no more, says
//! so, and its callers look it up again.

mod load;
mod logic;
mod topics;

use std::{
    cell::{OnceCell, RefCell},
    collections::BTreeMap,
    sync::Arc,
    time::Duration,
};

use self::logic::{GroupDriver, Groups};
use super::{
    PendingRequest, Shard,
    coordinator::Driver,
    failure::Failure,
    messaging::message::Message,
    sync::join::{Join, Slot},
};
use crate::{
    batch::Marker,
    group::{
        Coordinator, Memory, OFFSETS_TOPIC, Rebalance, Settings,
        call::{Call, Outcome, Refusal},
        check_expression, partition_of,
    },
    io::Env,
    limits::{
        BATCH_SHARE, EVENT_LINES_MAX, EVENT_LINES_PERIOD, EVENT_TEXT_CHARS, GROUP_RECORD_BYTES_MAX,
        GROUP_RECORD_FRAME_BYTES,
    },
    meta::{Image, Topic},
    notice::{Level, RateLimit},
    types::{PartitionIndex, ProducerId, ShardId, TopicPartition},
};

/// The coordinators of one shard; sorted, so that a simulation repeats itself.
pub(super) struct Coordinators<E: Env> {
    settings: Settings,
    /// What a log can take and a start can read again: Kafka takes 1 MiB (`max.message.bytes`).
    batch_bytes_max: usize,
    /// What the members of all their groups take.
    memory: Memory,
    /// The first metadata of this process.
    first_image: OnceCell<Arc<Image>>,
    drivers: RefCell<BTreeMap<TopicPartition, GroupDriver<E>>>,
    rebalance_lines: RefCell<RateLimit>,
}

impl<E: Env> Coordinators<E> {
    /// None so far, on a shard with so much memory for buffers.
    pub(super) fn new(settings: Settings, buffer_bytes: usize) -> Self {
        let batch_bytes_max = GROUP_RECORD_BYTES_MAX.min(buffer_bytes / BATCH_SHARE);
        let record_bytes_max = batch_bytes_max.saturating_sub(GROUP_RECORD_FRAME_BYTES);
        let record_bytes_max = record_bytes_max.min(settings.record_bytes_max);
        Self {
            settings: Settings { record_bytes_max, ..settings },
            batch_bytes_max,
            memory: Memory::default(),
            first_image: OnceCell::new(),
            drivers: RefCell::default(),
            rebalance_lines: RateLimit::new("rebalances", EVENT_LINES_MAX, EVENT_LINES_PERIOD)
                .into(),
        }
    }

    /// Drops them all, as a kill does.
    #[cfg(any(test, feature = "fake-io"))]
    pub(super) fn forget(&self) {
        self.drivers.take();
    }

    /// One that knows of no group.
    fn make(&self) -> Coordinator {
        Coordinator::new(self.settings).sharing(self.memory.clone())
    }

    /// The metadata is `image` now. The first one is remembered: offsets that a log holds for
    /// topics made later were committed for others of their names.
    /// In a cluster, other nodes commit offsets for later topics, so none is remembered.
    pub(super) fn see(&self, image: &Arc<Image>) {
        if !image.is_replicated() {
            self.first_image.get_or_init(|| image.clone());
        }
    }

    /// The longest batch that a coordinator may append.
    pub(super) fn batch_bytes_max(&self) -> usize {
        self.batch_bytes_max
    }

    fn find(&self, partition: TopicPartition) -> Option<GroupDriver<E>> {
        self.drivers.borrow().get(&partition).cloned()
    }

    /// All of them. They may come and go while they are called.
    fn all(&self) -> Vec<GroupDriver<E>> {
        self.drivers.borrow().values().cloned().collect()
    }
}

/// The regular expression by which a caller wants to subscribe, if there is one.
fn expression_of(call: &Call) -> Option<String> {
    let Call::Beat(beat) = call else { return None };
    beat.expression.clone().filter(|text| !text.is_empty())
}

/// Where the answer to a call goes.
pub(super) enum Requester {
    /// To a task of this shard.
    Here(Slot<Outcome>),
    /// To another shard, by its token.
    There(ShardId, u64),
}

impl<E: Env> Shard<E> {
    /// The partition of `__consumer_offsets` that coordinates `group`; `None` where the topic does
    /// not exist yet.
    #[must_use]
    pub fn coordinator_of(&self, group: &str) -> Option<TopicPartition> {
        let image = self.image();
        let topic = image.topic(OFFSETS_TOPIC)?;
        let partitions = i32::try_from(topic.partitions.len()).ok()?;
        let partition = PartitionIndex(partition_of(group, partitions));
        Some(TopicPartition { topic: topic.id, partition })
    }

    /// Asks the coordinator of that partition, on whichever shard it is. The answer may take as
    /// long as the members of a group have to join it.
    ///
    /// # Errors
    /// The coordinator's refusal; `InvalidExpression` before it is asked; `NotCoordinator` where
    /// none is served there, or the shard stops before the answer is known; `Unavailable` where its
    /// log takes long to be read, `Unreadable` where that fails.
    pub async fn call_group(&self, coordinator: TopicPartition, call: Call) -> Outcome {
        if let Some(text) = expression_of(&call) {
            self.env().run_long(move || check_expression(&text)).await?;
        }
        let owner = self.owner(coordinator);
        let join = Join::new(1);
        if owner == self.id() {
            self.take_group_call(coordinator, call, Requester::Here(join.slot(0)));
        } else {
            let token = self
                .inner
                .pending_requests
                .borrow_mut()
                .insert(PendingRequest::Group(join.slot(0)));
            let (from, call) = (self.id(), Box::new(call));
            let message = Message::GroupCall { from, token, partition: coordinator, call };
            self.count_hop();
            self.send_request_message(owner, token, message).await;
        }
        join.wait().await.pop().flatten().unwrap_or(Err(Refusal::NotCoordinator))
    }

    /// Hands a call to the coordinator of `partition`, which this shard owns.
    pub(super) fn take_group_call(
        &self,
        partition: TopicPartition,
        call: Call,
        requester: Requester,
    ) {
        assert_eq!(self.owner(partition), self.id(), "a call comes to the coordinator's shard");
        if let Some(driver) = self.inner.coordinators.find(partition) {
            let shard = self.clone();
            return driver
                .call(call, Box::new(move |outcome| shard.answer_group(requester, outcome)));
        }
        let refusal = match self.absence(partition) {
            Failure::NotOwner => Refusal::NotCoordinator,
            // It is here, and its log could not be opened.
            _ => Refusal::Unreadable,
        };
        self.answer_group(requester, Err(refusal));
    }

    fn report_rebalance(&self, Rebalance { group, generation, members }: &Rebalance) {
        self.count_activity(|activity| activity.rebalances += 1);
        self.inner.coordinators.rebalance_lines.borrow_mut().log(
            Duration::from_nanos(self.env().monotonic_ns()),
            Level::Info,
            format_args!(
                "group {group:.EVENT_TEXT_CHARS$} rebalanced: generation {generation}, \
                 {members} member(s)"
            ),
        );
    }

    fn answer_group(&self, requester: Requester, outcome: Outcome) {
        match requester {
            Requester::Here(slot) => slot.fulfil(outcome),
            Requester::There(to, token) => {
                let outcome = Box::new(outcome);
                self.count_hop();
                self.post_message(to, Message::GroupAnswer { token, outcome });
            }
        }
    }

    /// The response to a call that went to another shard.
    pub(super) fn group_answered(&self, token: u64, outcome: Outcome) {
        if let Some(PendingRequest::Group(slot)) =
            self.inner.pending_requests.borrow_mut().take(token)
        {
            slot.fulfil(outcome);
        }
    }

    pub(super) fn has_coordinator(&self, partition: TopicPartition) -> bool {
        self.inner.coordinators.find(partition).is_some() || self.inner.transactions.has(partition)
    }

    /// Begins to load the group or transaction coordinator of a partition that this shard has come
    /// to lead, if it has one.
    pub(super) fn begin_coordinator(&self, topic: &Topic, partition: TopicPartition) {
        self.begin_transactions(topic, partition);
        if &*topic.name == OFFSETS_TOPIC {
            let first_image = self.inner.coordinators.first_image.get().cloned();
            let groups = Groups::new(first_image.unwrap_or_else(|| self.image()));
            let driver = Driver::start(self.clone(), partition, groups);
            let other = self.inner.coordinators.drivers.borrow_mut().insert(partition, driver);
            assert!(other.is_none(), "a partition has one coordinator");
        }
    }

    /// The partition is served here no more: all who wait for its coordinator are told.
    pub(super) fn end_coordinator(&self, partition: TopicPartition) {
        self.inner.transactions.end(partition);
        let driver = self.inner.coordinators.drivers.borrow_mut().remove(&partition);
        if let Some(driver) = driver {
            driver.end();
        }
    }

    /// The same for all partitions.
    pub(super) fn end_all_coordinators(&self) {
        self.inner.transactions.end_all();
        for driver in self.inner.coordinators.drivers.take().into_values() {
            driver.end();
        }
    }

    /// Tells the group coordinator of `partition`, if there is one, of a marker that was just
    /// appended there. A coordinator that is loading finds the marker in the log.
    pub(super) fn end_pending_offsets(
        &self,
        partition: TopicPartition,
        producer: ProducerId,
        outcome: Marker,
    ) {
        if let Some(driver) = self.inner.coordinators.find(partition) {
            driver.with_state(|loaded, _| loaded.coordinator.end_transaction(producer, outcome));
        }
    }

    /// Answers all who wait for other members, which may take minutes: the shard is stopping. What
    /// is decided already is still written and answered.
    pub(super) fn dismiss_coordinators(&self) {
        self.inner.transactions.dismiss();
        for driver in self.inner.coordinators.all() {
            driver.dismiss();
        }
    }

    /// Tells all coordinators of the topics as they are now: groups whose members read one that
    /// appears, grows or vanishes are assigned anew.
    pub(super) fn tell_groups_of_topics(&self, before: &Image, image: &Arc<Image>) {
        let drivers = self.inner.coordinators.all();
        if drivers.is_empty() {
            return;
        }
        let are_new = image.topics().any(|topic| before.topic_by_id(topic.id).is_none());
        for driver in drivers {
            driver.with_state(|loaded, _| loaded.coordinator.set_topics(image.clone(), are_new));
        }
    }

    /// The offsets that groups have committed for deleted topics go with them, as in Kafka: they
    /// mean nothing for the next topics of their names.
    pub(super) fn forget_committed(&self, gone: &[Arc<Topic>]) {
        for driver in self.inner.coordinators.all() {
            let topics = gone.iter().map(|topic| &topic.name);
            driver.decide(|loaded, now| logic::forget_topics(&driver, loaded, now, topics));
        }
    }
}
