//! One coordinator on its shard: read from its log, called, woken, and its decisions appended.
//!
//! Owns the coordinator's life. Knows nothing of groups. Invariant: no borrow is held while the log
//! is called, which may answer at once. Failure behaviour: where an append fails, the coordinator
//! knows what its log may not have. It is dropped, all who wait are told to look it up again, and
//! the next call has it read anew.

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    rc::Rc,
    sync::Arc,
};

use super::{
    Requester,
    alarm::Alarm,
    batches::Batches,
    load::{Loaded, load},
    serving::Serving,
};
use crate::{
    batch::Accepted,
    error::Result,
    group::{
        Actions, Now, Work,
        call::{Call, Outcome, Refusal},
    },
    io::Env,
    limits::{
        GROUP_CALLS_WAITING, GROUP_LOAD_WAIT_MS, GROUP_RELOAD_PAUSE_MAX_MS,
        GROUP_RELOAD_PAUSE_MIN_MS,
    },
    meta::Image,
    shard::{
        Shard,
        partition::{ProduceReply, Produced},
    },
    types::{TopicId, TopicPartition},
};

/// Acknowledged by all replicas in sync.
const ACKS_ALL: i8 = -1;

/// See the module.
pub(super) struct Driver<E: Env> {
    partition: TopicPartition,
    shard: Shard<E>,
    phase: RefCell<Phase>,
    /// Grows with each coordinator: what one has appended is not the next one's.
    life: Cell<u64>,
    /// How long the log is let be after the next failure.
    pause_ms: Cell<u64>,
    /// The last try to read the log has failed, of which the operator knows.
    is_unreadable: Cell<bool>,
    /// The metadata when the newest record was decided that is on the disk, or at the start of the
    /// process. What the log holds for topics that were not there then was committed for others of
    /// their names, whose end it may have missed.
    image_written: RefCell<Arc<Image>>,
    alarm: Alarm,
}

/// What there is of the coordinator.
enum Phase {
    /// Nothing, and its log is not read before this time.
    Unread { until_ms: u64 },
    /// Its log is being read; the calls that came meanwhile, in their order.
    Reading(VecDeque<Waiting>),
    /// All of it.
    Serving(Box<Serving>),
    /// Nothing, ever again.
    Ended,
}

/// A call that waits for the log to be read.
struct Waiting {
    call: Call,
    requester: Requester,
    /// When it has waited for too long.
    until_ms: u64,
}

impl<E: Env> Driver<E> {
    /// Begins to read the coordinator of `partition`, which this shard serves.
    pub(super) fn start(shard: Shard<E>, partition: TopicPartition) -> Rc<Self> {
        let first_image = shard.inner.coordinators.first_image.get().cloned();
        let driver = Rc::new(Self {
            partition,
            image_written: RefCell::new(first_image.unwrap_or_else(|| shard.image())),
            shard,
            phase: RefCell::new(Phase::Unread { until_ms: 0 }),
            life: Cell::new(0),
            pause_ms: Cell::new(GROUP_RELOAD_PAUSE_MIN_MS),
            is_unreadable: Cell::new(false),
            alarm: Alarm::default(),
        });
        driver.read_if_due(driver.now());
        driver
    }

    /// Asks the coordinator, once it is read.
    pub(super) fn call(self: &Rc<Self>, call: Call, requester: Requester) {
        let now = self.now();
        self.read_if_due(now);
        if matches!(*self.phase.borrow(), Phase::Serving(_)) {
            let env = self.shard.env();
            let fresh_id = u128::from(env.next_u64()) << 64 | u128::from(env.next_u64());
            self.act(now, |serving| serving.call(now, fresh_id.to_be_bytes(), call, requester));
        } else {
            self.wait(now, call, requester);
        }
        if self.shard.is_stopping() {
            self.dismiss();
        }
    }

    /// The offsets committed for deleted topics go, all by one decision.
    pub(super) fn forget_topics<'a>(
        self: &Rc<Self>,
        topics: impl IntoIterator<Item = &'a Arc<str>>,
    ) {
        self.act(self.now(), |serving| {
            let mut all = Actions::default();
            for topic in topics {
                all.records.extend(serving.coordinator().forget_topic(topic).records);
            }
            all
        });
    }

    /// The cluster's topics are others now; `are_new` says whether there are more.
    pub(super) fn set_topics(&self, image: &Arc<Image>, are_new: bool) {
        if let Phase::Serving(serving) = &mut *self.phase.borrow_mut() {
            serving.coordinator().set_topics(image.clone(), are_new);
        }
    }

    /// Answers all whom the coordinator has not answered: the shard is stopping. Who waits for the
    /// log alone has its answer soon.
    pub(super) fn dismiss(&self) {
        let askers: Vec<_> = match &mut *self.phase.borrow_mut() {
            Phase::Unread { .. } | Phase::Ended => Vec::new(),
            Phase::Reading(waiting) => waiting.drain(..).map(|waiting| waiting.requester).collect(),
            Phase::Serving(serving) => serving.dismiss().collect(),
        };
        self.refuse(askers, &Refusal::NotCoordinator);
        self.alarm.end();
    }

    /// Answers everyone: nothing is served here any more.
    pub(super) fn end(&self) {
        self.give_up(Phase::Ended, &Refusal::NotCoordinator);
        self.alarm.end();
    }

    fn now(&self) -> Now {
        let env = self.shard.env();
        let wall_ms = env.wall_ms();
        let jumped_ms = wall_ms - self.shard.inner.directories[0].volume.guarded_wall_ms();
        Now { monotonic_ms: env.monotonic_ns() / 1_000_000, wall_ms, jumped_ms }
    }

    fn refuse(&self, askers: impl IntoIterator<Item = Requester>, refusal: &Refusal) {
        for requester in askers {
            self.shard.answer_group(requester, Err(refusal.clone()));
        }
    }

    /// Drops what there is of the coordinator, and refuses all who wait.
    fn give_up(&self, next: Phase, refusal: &Refusal) {
        self.life.set(self.life.get() + 1);
        match self.phase.replace(next) {
            Phase::Unread { .. } | Phase::Ended => {}
            Phase::Reading(waiting) => {
                self.refuse(waiting.into_iter().map(|waiting| waiting.requester), refusal);
            }
            Phase::Serving(serving) => self.refuse(serving.into_askers(), refusal),
        }
    }

    /// As [`Driver::give_up`], until a call comes after a pause, which grows until an append
    /// succeeds: reading takes as long as the log is.
    fn give_up_for_now(&self, refusal: &Refusal) {
        let pause_ms = self.pause_ms.get();
        self.pause_ms.set((pause_ms * 2).min(GROUP_RELOAD_PAUSE_MAX_MS));
        let until_ms = self.now().monotonic_ms + pause_ms;
        self.give_up(Phase::Unread { until_ms }, refusal);
    }
}

// From the log to the coordinator.
impl<E: Env> Driver<E> {
    fn read_if_due(self: &Rc<Self>, now: Now) {
        let mut phase = self.phase.borrow_mut();
        let is_due = matches!(*phase, Phase::Unread { until_ms } if until_ms <= now.monotonic_ms);
        if !is_due || self.shard.is_stopping() {
            return;
        }
        *phase = Phase::Reading(VecDeque::new());
        let driver = self.clone();
        self.shard.env().spawn_background(async move {
            let loaded = load(&driver.shard, driver.partition).await;
            if matches!(*driver.phase.borrow(), Phase::Reading(_)) {
                driver.has_read(loaded);
            }
        });
    }

    /// Has a call wait for the log to be read, or refuses it.
    fn wait(self: &Rc<Self>, now: Now, call: Call, requester: Requester) {
        let mut phase = self.phase.borrow_mut();
        let refusal = match &mut *phase {
            Phase::Reading(waiting) if waiting.len() < GROUP_CALLS_WAITING => {
                let until_ms = now.monotonic_ms + GROUP_LOAD_WAIT_MS;
                waiting.push_back(Waiting { call, requester, until_ms });
                drop(phase);
                return self.set_alarm();
            }
            Phase::Ended => Refusal::NotCoordinator,
            _ => self.refusal_unread(),
        };
        drop(phase);
        self.shard.answer_group(requester, Err(refusal));
    }

    /// What is answered without a coordinator: that its log is still being read, or is read again
    /// soon, or that it cannot be.
    fn refusal_unread(&self) -> Refusal {
        if self.is_unreadable.get() { Refusal::Unreadable } else { Refusal::Unavailable }
    }

    fn has_read(self: &Rc<Self>, loaded: Result<Loaded>) {
        match loaded {
            Ok(loaded) => {
                self.is_unreadable.set(false);
                self.serve(loaded);
            }
            Err(error) => {
                self.give_up_for_now(&Refusal::Unreadable);
                if !self.shard.is_stopping() && !self.is_unreadable.replace(true) {
                    self.report(&format!(
                        "cannot load the groups, so they are unavailable until a retry succeeds: \
                         {error}"
                    ));
                }
            }
        }
    }

    /// The coordinator begins, forgets the topics that are no more, and takes the calls that wait.
    fn serve(self: &Rc<Self>, mut loaded: Loaded) {
        loaded.coordinator.set_topics(self.shard.image(), true);
        loaded.coordinator.begin(self.now());
        let serving = Phase::Serving(Box::new(Serving::new(loaded.coordinator)));
        let Phase::Reading(waiting) = self.phase.replace(serving) else {
            unreachable!("who reads the log was not told to leave it")
        };
        let (before, image) = (self.image_written.borrow().clone(), self.shard.image());
        let is_gone = |(topic, stored): &(&Arc<str>, &Option<TopicId>)| {
            let known = image.topic(topic).map(|topic| topic.id);
            known.is_none() || known != stored.or(before.topic(topic).map(|topic| topic.id))
        };
        self.forget_topics(loaded.topics.iter().filter(is_gone).map(|(topic, _)| topic));
        self.set_alarm();
        for Waiting { call, requester, .. } in waiting {
            self.call(call, requester);
        }
    }

    /// Tells the operator about the groups of this partition.
    fn report(&self, what: &str) {
        let name = self.shard.name_of(self.partition);
        crate::notice!("millrace: group coordinator of {name}: {what}");
    }
}

// From the coordinator to the log.
impl<E: Env> Driver<E> {
    /// Carries out what the coordinator decides, if it is there.
    fn act(self: &Rc<Self>, now: Now, decide: impl FnOnce(&mut Serving) -> Actions) {
        let life = self.life.get();
        let (batches, replies) = {
            let mut phase = self.phase.borrow_mut();
            let Phase::Serving(serving) = &mut *phase else { return };
            let Actions { records, answers, withdrawn, work, rebalances } = decide(serving);
            rebalances.iter().for_each(|rebalance| self.shard.report_rebalance(rebalance));
            work.into_iter().for_each(|work| self.do_elsewhere(life, work));
            let longest_bytes = self.shard.inner.coordinators.batch_bytes_max;
            let image = Some(self.shard.image()).filter(|image| image.is_replicated());
            let batches = Batches::of(&records, now.wall_ms, longest_bytes, image.as_deref());
            if answers.iter().any(|(_, outcome)| *outcome == Err(Refusal::GroupTooLarge)) {
                self.report(
                    "a group's metadata exceeds the maximum record size, so its members were \
                     refused; use fewer members or smaller subscriptions",
                );
            }
            let is_whole = !batches.is_short;
            let replies = is_whole.then(|| {
                let mut replies = serving.withdraw(withdrawn);
                replies.extend(serving.hold(batches.all.len(), answers));
                replies
            });
            (batches, replies)
        };
        let Some(replies) = replies else {
            // The coordinator bounds its records. Were one too long, it would not be in the log.
            return self.give_up_for_now(&Refusal::NotCoordinator);
        };
        self.answer(replies);
        let count = batches.all.len();
        for (number, batch) in (1..).zip(batches.all) {
            // Where one fails, the others would be of a coordinator that is gone.
            if self.life.get() == life {
                let image = (number == count).then(|| self.shard.image());
                self.append(life, batch, now.wall_ms, image);
            }
        }
        self.set_alarm();
    }

    /// Does what takes long on another thread, and tells the coordinator what came of it.
    fn do_elsewhere(self: &Rc<Self>, life: u64, work: Work) {
        let driver = self.clone();
        self.shard.env().spawn_background(async move {
            let done = driver.shard.env().run_long(move || work.run()).await;
            let now = driver.now();
            if driver.life.get() == life {
                driver.act(now, |serving| serving.coordinator().done(now, done));
            }
        });
    }

    /// Appends a batch. With the last one of a decision comes the metadata that this knew of.
    fn append(self: &Rc<Self>, life: u64, batch: Accepted, now_ms: i64, image: Option<Arc<Image>>) {
        let Some(partition) = self.shard.find(self.partition) else {
            return self.give_up_for_now(&Refusal::NotCoordinator);
        };
        let driver = self.clone();
        let then = Box::new(move |produced: Produced| driver.appended(life, image, &produced));
        partition.produce(batch, ACKS_ALL, now_ms, ProduceReply::Then(then));
    }

    /// A batch of the coordinator `life` is acknowledged, or never will be.
    fn appended(&self, life: u64, image: Option<Arc<Image>>, produced: &Produced) {
        if self.life.get() != life {
            return;
        }
        if produced.is_err() {
            return self.give_up_for_now(&Refusal::NotCoordinator);
        }
        self.pause_ms.set(GROUP_RELOAD_PAUSE_MIN_MS);
        if let Some(image) = image {
            self.image_written.replace(image);
        }
        let replies = match &mut *self.phase.borrow_mut() {
            Phase::Serving(serving) => serving.written(),
            _ => unreachable!("a life ends with its coordinator"),
        };
        self.answer(replies);
    }

    fn answer(&self, replies: Vec<(Requester, Outcome)>) {
        for (requester, outcome) in replies {
            self.shard.answer_group(requester, outcome);
        }
    }
}

// Time.
impl<E: Env> Driver<E> {
    /// When something is to be done without a call, in monotonic milliseconds.
    fn due_ms(&self) -> Option<u64> {
        match &*self.phase.borrow() {
            _ if self.shard.is_stopping() => None,
            Phase::Unread { .. } | Phase::Ended => None,
            Phase::Reading(waiting) => waiting.front().map(|waiting| waiting.until_ms),
            Phase::Serving(serving) => serving.wake_at_ms(),
        }
    }

    fn set_alarm(self: &Rc<Self>) {
        let Some(due_ms) = self.due_ms() else { return };
        if self.alarm.set(due_ms) {
            let driver = self.clone();
            self.shard.env().spawn(async move {
                while driver.alarm.sleep(driver.shard.env()).await {
                    driver.wake();
                    driver.alarm.set_next(driver.due_ms());
                }
            });
        }
    }

    fn wake(self: &Rc<Self>) {
        let now = self.now();
        self.refuse(self.overdue(now), &self.refusal_unread());
        self.act(now, |serving| serving.coordinator().wake(now));
    }

    /// Those who have waited for too long for the log to be read.
    fn overdue(&self, now: Now) -> Vec<Requester> {
        let mut phase = self.phase.borrow_mut();
        let Phase::Reading(waiting) = &mut *phase else { return Vec::new() };
        let count = waiting.partition_point(|waiting| waiting.until_ms <= now.monotonic_ms);
        waiting.drain(..count).map(|waiting| waiting.requester).collect()
    }
}
