//! Connects a group coordinator to the driver of its partition.

use std::{cell::RefCell, rc::Rc, sync::Arc};

use super::{
    load::Loaded,
    record_limit::{LargeRecords, loadable_bytes},
};
use crate::{
    batch::BatchOptions,
    config::Expiry,
    group::{
        Actions, Coordinator, Now, Ticket, Work,
        call::{Call, GroupResponse, Outcome, Refusal},
        record::offset_deleted,
    },
    io::Env,
    meta::Image,
    shard::{
        Shard,
        coordinator::{Absence, Decision, Driver, Logic, batches::Batches},
    },
    types::{ProducerIdAndEpoch, TopicId},
};

/// The driver of a group coordinator.
pub(super) type GroupDriver<E> = Rc<Driver<E, Groups>>;

/// Serves a `GroupRequest` whose type is erased, and says whether the response stops its member.
type Serve = Box<dyn FnOnce(&mut Coordinator, Now, &mut Actions) -> (Outcome, bool)>;

/// What the driver passes to a group coordinator.
pub(in crate::shard) enum Input {
    Call(Call),
    Request(Serve),
}

/// What outlives the reloads of a group coordinator.
pub(in crate::shard) struct Groups {
    /// The metadata when the newest record was decided that is on the disk, or at the start of the
    /// process. What the log holds for topics that were not there then was committed for others of
    /// their names, whose end it may have missed.
    image_written: RefCell<Arc<Image>>,
    large_records: RefCell<LargeRecords>,
}

impl Groups {
    pub(super) fn new(image: Arc<Image>) -> Self {
        Self { image_written: RefCell::new(image), large_records: RefCell::default() }
    }

    pub(super) fn largest_record_bytes(&self) -> usize {
        self.large_records.borrow().largest_bytes()
    }
}

impl From<Absence> for Refusal {
    fn from(absence: Absence) -> Self {
        match absence {
            Absence::Gone => Self::NotCoordinator,
            Absence::Loading => Self::Unavailable,
            Absence::Unreadable => Self::Unreadable,
        }
    }
}

impl<E: Env> Logic<E> for Groups {
    type State = Loaded;
    type Call = Input;
    type Response = GroupResponse;
    type Refusal = Refusal;

    const NAMES: (&'static str, &'static str) = ("group coordinator", "groups");
    const EXPIRY: Expiry = Expiry::Offsets;
    const RELOADS_WITHOUT_CALLS: bool = false;

    fn empty(shard: &Shard<E>) -> Loaded {
        Loaded::new(shard.inner.groups.make())
    }

    /// The coordinator begins, and forgets the topics that no longer exist.
    fn begin(driver: &GroupDriver<E>, loaded: &mut Loaded, now: Now) -> Decision<E, Self> {
        let (before, image) =
            (driver.logic().image_written.borrow().clone(), driver.shard().image());
        loaded.coordinator.set_topics(image.clone(), true);
        let shard = driver.shard();
        let record_bytes_max = shard.inner.groups.record_bytes_max(&image, shard.pool());
        loaded.coordinator.set_record_bytes_max(record_bytes_max);
        loaded.coordinator.begin(now);
        driver.logic().large_records.replace(std::mem::take(&mut loaded.large_records));
        let is_gone = |(topic, stored): &(&Arc<str>, &Option<TopicId>)| {
            let known = image.topic(topic).map(|topic| topic.id);
            known.is_none() || known != stored.or(before.topic(topic).map(|topic| topic.id))
        };
        let topics = std::mem::take(&mut loaded.topics);
        loaded.coordinator.forget_later(topics.iter().filter(is_gone).map(|it| it.0.clone()));
        forget_recreated(driver, loaded, now)
    }

    fn call(
        driver: &GroupDriver<E>,
        loaded: &mut Loaded,
        now: Now,
        ticket: Ticket,
        input: Input,
    ) -> Decision<E, Self> {
        let call = match input {
            Input::Call(call) => call,
            Input::Request(serve) => {
                let mut actions = Actions::default();
                let (outcome, stops_member) = serve(&mut loaded.coordinator, now, &mut actions);
                assert!(actions.transactional_records.is_empty(), "a request has no producer");
                actions.answers.push((ticket, outcome));
                if stops_member {
                    confirm_leadership(driver, &mut actions);
                }
                return decision(driver, now, actions, None);
            }
        };
        let env = driver.shard().env();
        let fresh_id = u128::from(env.next_u64()) << 64 | u128::from(env.next_u64());
        let producer = match call {
            Call::CommitInTransaction(producer, _) => Some(producer),
            _ => None,
        };
        let admits = |producer| {
            let partition = driver.shard().find(driver.partition());
            partition.is_some_and(|partition| partition.admits_offsets(producer))
        };
        let (reads_positions, is_of_member) = match &call {
            Call::FetchOffsets(it) | Call::FetchStableOffsets(it) => {
                (it.partitions.is_some(), false)
            }
            Call::Join(_) | Call::Sync(_) | Call::Heartbeat(_) | Call::Beat(_) => (false, true),
            Call::CommitOffsets(_) | Call::CommitInTransaction(..) => (false, true),
            _ => (false, false),
        };
        let known_epoch = match &call {
            Call::Beat(heartbeat) if heartbeat.is_plain() => Some(heartbeat.epoch),
            _ => None,
        };
        let mut actions = match producer.is_none_or(admits) {
            true => loaded.coordinator.call(now, ticket, fresh_id.to_be_bytes(), call),
            // Its transaction has ended since it was verified. The retry is verified again.
            false => {
                Actions { answers: vec![(ticket, Err(Refusal::Unavailable))], ..Actions::default() }
            }
        };
        let mut refusals = actions.answers.iter().filter_map(|(_, outcome)| outcome.as_ref().err());
        if reads_positions || (is_of_member && refusals.any(Refusal::stops_member)) {
            confirm_leadership(driver, &mut actions);
        }
        let is_immediate = known_epoch.is_some_and(|epoch| changes_nothing(&actions, epoch));
        Decision { is_immediate, ..decision(driver, now, actions, producer) }
    }

    fn wake_at_ms(loaded: &Loaded) -> Option<u64> {
        loaded.coordinator.wake_at_ms()
    }

    fn wake(driver: &GroupDriver<E>, loaded: &mut Loaded, now: Now) -> Decision<E, Self> {
        decision(driver, now, loaded.coordinator.wake(now), None)
    }

    fn free_some(loaded: &mut Loaded) -> bool {
        loaded.coordinator.free_some()
    }

    fn is_immediate(refusal: &Refusal) -> bool {
        refusal.is_to_join()
    }
}

/// Removes the offsets of the deleted topics whose names are in use again, in one decision.
pub(super) fn forget_recreated<E: Env>(
    driver: &GroupDriver<E>,
    loaded: &mut Loaded,
    now: Now,
) -> Decision<E, Groups> {
    decision(driver, now, loaded.coordinator.forget_recreated(), None)
}

/// Whether the only result of a heartbeat is that its member stays at `epoch`, as it is.
fn changes_nothing(actions: &Actions, epoch: i32) -> bool {
    let [(_, Ok(GroupResponse::Beaten(response)))] = actions.answers.as_slice() else {
        return false;
    };
    actions.records.is_empty() && response.epoch == epoch && response.assignment.is_none()
}

/// Makes the responses wait for a record, so that a replaced coordinator does not send them. That
/// record deletes an offset that cannot exist. If no record can be committed, the
/// responses leave at once, as in Kafka.
fn confirm_leadership<E: Env>(driver: &GroupDriver<E>, actions: &mut Actions) {
    if actions.records.is_empty() && driver.may_be_replaced() && driver.can_commit() {
        actions.records.push(offset_deleted("", "", -1));
    }
}

/// What the driver is to do for `actions`, whose transactional records are those of `producer`.
fn decision<E: Env>(
    driver: &GroupDriver<E>,
    now: Now,
    actions: Actions,
    producer: Option<ProducerIdAndEpoch>,
) -> Decision<E, Groups> {
    let Actions { records, transactional_records, answers, withdrawn, work, rebalances } = actions;
    rebalances.iter().for_each(|rebalance| driver.shard().report_rebalance(rebalance));
    work.into_iter().for_each(|work| do_elsewhere(driver, work));
    if answers.iter().any(|(_, outcome)| *outcome == Err(Refusal::GroupTooLarge)) {
        driver.report(
            "a group's metadata exceeds the maximum record size, so its members were refused; use \
             fewer members or smaller subscriptions, or raise max.message.bytes of \
             __consumer_offsets",
        );
    }
    let (shard, image) = (driver.shard(), driver.shard().image());
    let longest_bytes = loadable_bytes(shard.pool());
    for record in &records {
        driver.logic().large_records.borrow_mut().note(&record.key, record.value.as_deref());
    }
    let with_ids = Some(&*image);
    let mut batches = Batches::of(&records, now.wall_ms, longest_bytes, with_ids);
    if let Some(options) = producer.map(BatchOptions::in_transaction) {
        batches.add(&transactional_records, &options, now.wall_ms, longest_bytes, with_ids);
    }
    let then = (!batches.all.is_empty()).then(|| -> Box<dyn FnOnce()> {
        let driver = driver.clone();
        Box::new(move || drop(driver.logic().image_written.replace(image)))
    });
    Decision { batches, answers, is_immediate: false, withdrawn, then }
}

/// Does what takes long on another thread, and gives the result to the coordinator.
fn do_elsewhere<E: Env>(driver: &GroupDriver<E>, work: Work) {
    let (env, driver, generation) = (driver.shard().env(), driver.clone(), driver.generation());
    env.spawn_background(async move {
        let done = driver.shard().env().run_long(move || work.run()).await;
        if driver.generation() == generation {
            driver.decide(|loaded, now| {
                decision(&driver, now, loaded.coordinator.done(now, done), None)
            });
        }
    });
}
