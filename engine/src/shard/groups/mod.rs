//! Consumer groups on this shard: the coordinators of the partitions of `__consumer_offsets` that
//! it owns, and the way of a call to the one that it is for.
//!
//! The decisions are in `crate::group`. Invariant: every call gets exactly one response, which may
//! take minutes, and no response is sent before its records are committed. If the coordinator is
//! not on this shard, the call is refused and the client looks the coordinator up again.

pub mod group_list;
mod load;
mod log_ends;
mod logic;
pub(super) mod record_limit;
mod stored_ends;
mod topics;

use std::{
    cell::{Cell, OnceCell, RefCell},
    collections::BTreeMap,
    rc::Rc,
    sync::Arc,
    time::Duration,
};

use self::logic::{GroupDriver, Groups, Input};
use super::{
    Shard,
    coordinator::Driver,
    failure::Failure,
    requests::{Request, ask_in_order},
    sync::{join::Join, signal::Signal},
};
use crate::{
    batch::Marker,
    config::StateLimits,
    group::{
        Actions, Coordinator, GroupRequest, Memory, OFFSETS_TOPIC, Rebalance, Settings,
        call::{Call, GroupResponse, Outcome, Refusal},
        check_expression,
        pace::Pace,
        partition_of,
        share::call::LogEnds,
    },
    io::{Env, buf::Pool},
    limits::{EVENT_LINES_MAX, EVENT_LINES_PERIOD, EVENT_TEXT_CHARS, GROUP_RECORD_FRAME_BYTES},
    meta::{Image, Topic},
    notice::{Level, RateLimit},
    types::{Limit, LimitUse, PartitionIndex, ProducerId, TopicPartition},
};

/// The coordinators of one shard; sorted, so that a simulation repeats itself.
pub(super) struct Coordinators<E: Env> {
    settings: Settings,
    /// The memory that the members of all these groups use.
    memory: Memory,
    pace: Pace,
    /// The first metadata of this process.
    first_image: OnceCell<Arc<Image>>,
    drivers: RefCell<BTreeMap<TopicPartition, GroupDriver<E>>>,
    /// For each coordinator, the log ends at which it has yet to truncate its share-partitions.
    log_ends: RefCell<BTreeMap<TopicPartition, Vec<LogEnds>>>,
    stored_ends: stored_ends::StoredEnds,
    rebalance_lines: RefCell<RateLimit>,
}

impl<E: Env> Coordinators<E> {
    /// Creates an empty set.
    pub(super) fn new(settings: Settings, limits: StateLimits) -> Self {
        Self {
            settings,
            memory: Memory::with_bounds(limits.group_members_bytes, limits.group_offsets_bytes),
            pace: Pace::default(),
            first_image: OnceCell::new(),
            drivers: RefCell::default(),
            log_ends: RefCell::default(),
            stored_ends: stored_ends::StoredEnds::new(),
            rebalance_lines: RateLimit::new("rebalances", EVENT_LINES_MAX, EVENT_LINES_PERIOD)
                .into(),
        }
    }

    /// Drops them all, as a kill does.
    #[cfg(any(test, feature = "fake-io"))]
    pub(super) fn forget(&self) {
        self.drivers.take();
    }

    /// Creates a coordinator without groups.
    fn make(&self) -> Coordinator {
        Coordinator::new(self.settings).sharing(self.memory.clone()).pacing(self.pace.clone())
    }

    /// The metadata is `image` now. The first one is remembered: offsets that a log holds for
    /// topics made later were committed for others of their names.
    /// In a cluster, other nodes commit offsets for later topics, so none is remembered.
    pub(super) fn see(&self, image: &Arc<Image>) {
        if !image.is_replicated() {
            self.first_image.get_or_init(|| image.clone());
        }
    }

    /// The most bytes in the key and the value of one record.
    fn record_bytes_max(&self, image: &Image, pool: &Pool) -> usize {
        let batch_bytes = record_limit::group_batch_bytes_max(image, pool);
        let bytes = batch_bytes.saturating_sub(GROUP_RECORD_FRAME_BYTES);
        // A program that embeds the broker may have chosen a limit.
        let chosen = self.settings.record_bytes_max;
        if chosen == Settings::default().record_bytes_max { bytes } else { bytes.min(chosen) }
    }

    /// The use of the limits on groups. `place` names this shard.
    pub(super) fn limit_use(&self, shard: &Shard<E>, place: &str) -> [LimitUse; 3] {
        let drivers = self.drivers.borrow();
        let largest = drivers.values().map(|it| it.logic().largest_record_bytes()).max();
        let record_bytes_max = self.record_bytes_max(&shard.image(), shard.pool());
        [
            Limit::GROUP_MEMBERS.at(place, self.memory.usage()),
            Limit::GROUP_OFFSETS.at(place, self.memory.of_offsets().usage()),
            Limit::GROUP_RECORD.at(place, (largest.unwrap_or(0), record_bytes_max)),
        ]
    }

    fn find(&self, partition: TopicPartition) -> Option<GroupDriver<E>> {
        self.drivers.borrow().get(&partition).cloned()
    }

    pub(super) fn has(&self, partition: TopicPartition) -> bool {
        self.drivers.borrow().contains_key(&partition)
    }

    pub(super) fn end(&self, partition: TopicPartition) {
        let driver = self.drivers.borrow_mut().remove(&partition);
        driver.inspect(|driver| driver.end());
    }

    pub(super) fn end_all(&self) {
        self.drivers.take().into_values().for_each(|driver| driver.end());
    }

    /// Refuses the calls that wait for other members or for the log to be loaded.
    pub(super) fn dismiss(&self) {
        self.all().into_iter().for_each(|driver| driver.dismiss());
    }

    /// All of them. They may come and go while they are called.
    fn all(&self) -> Vec<GroupDriver<E>> {
        self.drivers.borrow().values().cloned().collect()
    }
}

/// The partition of `__consumer_offsets` that coordinates `group`, if that topic exists.
pub(super) fn coordinator_in(image: &Image, group: &str) -> Option<TopicPartition> {
    let topic = image.topic(OFFSETS_TOPIC)?;
    let partitions = i32::try_from(topic.partitions.len()).ok()?;
    let partition = PartitionIndex(partition_of(group, partitions));
    Some(TopicPartition { topic: topic.id, partition })
}

/// The regular expression by which a caller wants to subscribe, if there is one.
fn expression_of(call: &Call) -> Option<String> {
    let Call::Beat(beat) = call else { return None };
    beat.expression.clone().filter(|text| !text.is_empty())
}

/// A call to the group coordinator of a partition.
pub(super) struct GroupCall(pub(super) TopicPartition, pub(super) Call);

impl<E: Env> Request<E> for GroupCall {
    type Response = Option<Outcome>;

    /// The coordinator gets the call at once, so that calls keep their order.
    fn serve(self, shard: Shard<E>) -> impl Future<Output = Option<Outcome>> + 'static {
        let join = shard.pass_to_groups(self.0, Input::Call(self.1));
        async move { join.wait().await.pop().flatten() }
    }
}

/// A request with its own type of response, to the group coordinator of a partition.
struct Typed<R>(TopicPartition, R);

impl<E: Env, R: GroupRequest> Request<E> for Typed<R> {
    type Response = Option<Result<R::Response, Refusal>>;

    /// The response waits here, while the driver holds a placeholder until the log has committed.
    fn serve(self, shard: Shard<E>) -> impl Future<Output = Self::Response> + 'static {
        let (Self(partition, request), response) = (self, Rc::new(Cell::new(None)));
        let place = response.clone();
        let serve = move |coordinator: &mut Coordinator, now, out: &mut Actions| {
            let served = request.serve(coordinator, now, out);
            let stops_member = R::stops_member(&served);
            let outcome = served.map(|response| {
                place.set(Some(response));
                GroupResponse::Alive
            });
            (outcome, stops_member)
        };
        let join = shard.pass_to_groups(partition, Input::Request(Box::new(serve)));
        async move { join.wait().await.pop().flatten()?.map(|_| response.take()).transpose() }
    }
}

/// As [`Shard::call_group`], and fires `placed` when the call has its place in the order.
pub(super) async fn call<E: Env>(
    shard: &Shard<E>,
    coordinator: TopicPartition,
    call: Call,
    placed: &Signal,
) -> Outcome {
    if let Some(text) = expression_of(&call) {
        shard.env().run_long(move || check_expression(&text)).await?;
    }
    shard.inner.context.handovers().await_incoming(coordinator).await;
    let (owner, request) = (shard.owner(coordinator), GroupCall(coordinator, call));
    let outcome = ask_in_order(shard, owner, request, placed).await;
    outcome.flatten().unwrap_or(Err(Refusal::NotCoordinator))
}

/// The same for [`Shard::ask_groups_of`].
pub(super) async fn ask<E: Env, R: GroupRequest>(
    shard: &Shard<E>,
    coordinator: TopicPartition,
    request: R,
    placed: &Signal,
) -> Result<R::Response, Refusal> {
    shard.inner.context.handovers().await_incoming(coordinator).await;
    let (owner, request) = (shard.owner(coordinator), Typed(coordinator, request));
    let outcome = ask_in_order(shard, owner, request, placed).await;
    outcome.flatten().unwrap_or(Err(Refusal::NotCoordinator))
}

impl<E: Env> Shard<E> {
    fn pass_to_groups(&self, partition: TopicPartition, input: Input) -> Join<Outcome> {
        assert_eq!(self.owner(partition), self.id(), "a call comes to the coordinator's shard");
        let join = Join::new(1);
        let slot = join.slot(0);
        match self.inner.groups.find(partition) {
            Some(driver) => driver.call(input, Box::new(move |outcome| slot.fulfil(outcome))),
            None => slot.fulfil(Err(match self.absence(partition) {
                Failure::NotOwner => Refusal::NotCoordinator,
                // The partition is on this shard, but its log could not be opened.
                _ => Refusal::Unreadable,
            })),
        }
        join
    }

    /// Sends a request to the coordinator of `group`, on whichever shard of this node it is.
    ///
    /// # Errors
    /// As [`Shard::call_group`].
    pub async fn ask_group<R: GroupRequest>(
        &self,
        group: &str,
        request: R,
    ) -> Result<R::Response, Refusal> {
        let coordinator = self.coordinator_of(group).ok_or(Refusal::NotCoordinator)?;
        self.ask_groups_of(coordinator, request).await
    }

    /// As [`Shard::ask_group`], to the coordinator of a partition of `__consumer_offsets`.
    ///
    /// # Errors
    /// As [`Shard::call_group`].
    pub(crate) async fn ask_groups_of<R: GroupRequest>(
        &self,
        coordinator: TopicPartition,
        request: R,
    ) -> Result<R::Response, Refusal> {
        ask(self, coordinator, request, &Signal::default()).await
    }

    /// The partition of `__consumer_offsets` that coordinates `group`; `None` where the topic does
    /// not exist yet.
    #[must_use]
    pub fn coordinator_of(&self, group: &str) -> Option<TopicPartition> {
        coordinator_in(&self.image(), group)
    }

    /// Calls the group coordinator of that partition, on whichever shard it is. The response can
    /// take as long as a rebalance.
    ///
    /// # Errors
    /// The coordinator's refusal, or one of these: `InvalidExpression` for a bad subscription
    /// pattern, `NotCoordinator` if this node does not have it or the shard stops, `Unavailable`
    /// while its log is being loaded, and `Unreadable` if that fails.
    pub async fn call_group(&self, coordinator: TopicPartition, call: Call) -> Outcome {
        self::call(self, coordinator, call, &Signal::default()).await
    }

    fn report_rebalance(&self, Rebalance { group, generation, members }: &Rebalance) {
        self.inner.context.count_activity(|activity| activity.rebalances += 1);
        self.inner.groups.rebalance_lines.borrow_mut().log(
            Duration::from_nanos(self.env().monotonic_ns()),
            Level::Info,
            format_args!(
                "group {group:.EVENT_TEXT_CHARS$} rebalanced: generation {generation}, \
                 {members} member(s)"
            ),
        );
    }

    /// Begins to load a group coordinator, if `topic` is `__consumer_offsets`.
    pub(super) fn begin_groups(&self, topic: &Topic, partition: TopicPartition) {
        if &*topic.name == OFFSETS_TOPIC {
            // A restore brings offsets for topics that this process has created.
            let image = self.image();
            let is_restored = image.tier_of(topic.id).is_some_and(|it| it.first_epoch.0 > 0);
            let first_image = self.inner.groups.first_image.get().cloned();
            let first_image =
                first_image.filter(|it| !is_restored || it.topic_by_id(topic.id).is_some());
            let groups = Groups::new(first_image.unwrap_or(image));
            let driver = Driver::start(self.clone(), partition, groups);
            let other = self.inner.groups.drivers.borrow_mut().insert(partition, driver);
            assert!(other.is_none(), "a partition has one coordinator");
            self.apply_earlier_ends(partition);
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
        if let Some(driver) = self.inner.groups.find(partition) {
            driver.with_state(|loaded, _| loaded.coordinator.end_transaction(producer, outcome));
        }
    }

    /// Tells all coordinators of the topics as they are now: groups whose members read one that
    /// appears, grows or vanishes are assigned anew.
    pub(super) fn tell_groups_of_topics(&self, before: &Image, image: &Arc<Image>) {
        let drivers = self.inner.groups.all();
        if drivers.is_empty() {
            return;
        }
        let are_new =
            image.topics_changed_from(before).any(|topic| before.topic_by_id(topic.id).is_none());
        let record_bytes_max = self.inner.groups.record_bytes_max(image, self.pool());
        for driver in drivers {
            driver.with_state(|loaded, _| {
                loaded.coordinator.set_topics(image.clone(), are_new);
                loaded.coordinator.set_record_bytes_max(record_bytes_max);
            });
        }
    }

    /// The offsets that groups have committed for deleted topics go with them, as in Kafka: they
    /// mean nothing for the next topics of their names. Every image needs this call, because it
    /// may reuse the name of a topic whose offsets are still being removed.
    pub(super) fn forget_committed(&self, gone: &[Arc<Topic>]) {
        for driver in self.inner.groups.all() {
            driver.decide(|loaded, now| {
                if !gone.is_empty() {
                    loaded.coordinator.forget_later(gone.iter().map(|topic| topic.name.clone()));
                }
                logic::forget_recreated(&driver, loaded, now)
            });
        }
    }
}
