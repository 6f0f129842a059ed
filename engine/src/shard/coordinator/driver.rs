//! One coordinator on its shard: read from its log, called, woken, and its decisions appended.
//!
//! Invariant: no borrow is held while the log
//! is called, which may answer at once. Failure behaviour: where an append fails, the coordinator
//! knows what its log may not have. It is dropped, all who wait are told to look it up again, and
//! it is read anew after a pause.

use std::{
    cell::{Cell, RefCell},
    collections::VecDeque,
    rc::Rc,
};

use super::{
    Absence, Decision, Logic, Requester,
    alarm::Alarm,
    load::load,
    serving::{Reply, Serving},
};
use crate::{
    batch::Accepted,
    coordination::Now,
    error::Result,
    io::Env,
    limits::{
        GROUP_CALLS_WAITING, GROUP_LOAD_WAIT_MS, GROUP_RELOAD_PAUSE_MAX_MS,
        GROUP_RELOAD_PAUSE_MIN_MS,
    },
    shard::{Shard, partition::reply::ProduceReply, values::produce::Produced},
    types::TopicPartition,
};

/// Acknowledged by all replicas in sync.
const ACKS_ALL: i8 = -1;

/// See the module.
pub(in crate::shard) struct Driver<E: Env, L: Logic<E>> {
    logic: L,
    partition: TopicPartition,
    shard: Shard<E>,
    phase: RefCell<Phase<E, L>>,
    /// Grows with each coordinator: what one has appended is not the next one's.
    generation: Cell<u64>,
    /// How long the log is let be after the next failure.
    pause_ms: Cell<u64>,
    /// The last try to read the log has failed, of which the operator knows.
    is_unreadable: Cell<bool>,
    alarm: Alarm,
}

/// What there is of the coordinator.
enum Phase<E: Env, L: Logic<E>> {
    /// Nothing, and its log is not read before this time.
    Unread { until_ms: u64 },
    /// Its log is being read; the calls that came meanwhile, in their order.
    Reading(VecDeque<Waiting<E, L>>),
    /// All of it.
    Serving(Box<Serving<E, L>>),
    /// Nothing, ever again.
    Ended,
}

/// A call that waits for the log to be read.
struct Waiting<E: Env, L: Logic<E>> {
    call: L::Call,
    requester: Requester<E, L>,
    /// When it has waited for too long.
    until_ms: u64,
}

impl<E: Env, L: Logic<E>> Driver<E, L> {
    /// Begins to read the coordinator of `partition`, which this shard serves.
    pub(in crate::shard) fn start(
        shard: Shard<E>,
        partition: TopicPartition,
        logic: L,
    ) -> Rc<Self> {
        let driver = Rc::new(Self {
            partition,
            logic,
            shard,
            phase: RefCell::new(Phase::Unread { until_ms: 0 }),
            generation: Cell::new(0),
            pause_ms: Cell::new(GROUP_RELOAD_PAUSE_MIN_MS),
            is_unreadable: Cell::new(false),
            alarm: Alarm::default(),
        });
        driver.read_if_due(driver.now());
        driver
    }

    /// Asks the coordinator, once it is read.
    pub(in crate::shard) fn call(self: &Rc<Self>, call: L::Call, requester: Requester<E, L>) {
        let now = self.now();
        self.read_if_due(now);
        if matches!(*self.phase.borrow(), Phase::Serving(_)) {
            self.act(now, |serving| {
                let ticket = serving.admit(requester);
                L::call(self, serving.state(), now, ticket, call)
            });
        } else {
            self.wait(now, call, requester);
        }
        if self.shard.is_stopping() {
            self.dismiss();
        }
    }

    pub(in crate::shard) fn logic(&self) -> &L {
        &self.logic
    }

    pub(in crate::shard) fn shard(&self) -> &Shard<E> {
        &self.shard
    }

    pub(in crate::shard) fn partition(&self) -> TopicPartition {
        self.partition
    }

    /// Whether another replica may lead the partition without this node's knowledge. A response
    /// that must be current then waits for a record, which a replaced leader cannot commit.
    pub(in crate::shard) fn may_be_replaced(&self) -> bool {
        let image = self.shard.image();
        let topic = image.topic_by_id(self.partition.topic);
        let state = topic.and_then(|topic| topic.partition(self.partition.partition));
        state.is_some_and(|state| state.replicas.len() > 1)
    }

    /// Whether the log takes appends, and has enough in-sync replicas to commit them.
    pub(in crate::shard) fn can_commit(&self) -> bool {
        let works = self.shard.find(self.partition).is_some_and(|it| it.log().failure().is_none());
        works
            && self.shard.image().topic_by_id(self.partition.topic).is_some_and(|topic| {
                let state = topic.partition(self.partition.partition);
                state.is_some_and(|it| it.isr.len() >= it.min_isr(topic.config.min_insync_replicas))
            })
    }

    /// Changes whenever the state is dropped. What was begun for an earlier state must stop.
    pub(in crate::shard) fn generation(&self) -> u64 {
        self.generation.get()
    }

    /// Carries out a decision that no call has asked for, if the state is loaded.
    pub(in crate::shard) fn decide(
        self: &Rc<Self>,
        decide: impl FnOnce(&mut L::State, Now) -> Decision<E, L>,
    ) {
        let now = self.now();
        self.act(now, |serving| decide(serving.state(), now));
    }

    /// Reads the state, or changes it without a record. `None` if it is not loaded.
    pub(in crate::shard) fn with_state<T>(
        &self,
        work: impl FnOnce(&mut L::State, Now) -> T,
    ) -> Option<T> {
        let Phase::Serving(serving) = &mut *self.phase.borrow_mut() else { return None };
        Some(work(serving.state(), self.now()))
    }

    /// Answers all whom the coordinator has not answered: the shard is stopping. Who waits for the
    /// log alone has its answer soon.
    pub(in crate::shard) fn dismiss(&self) {
        let askers: Vec<_> = match &mut *self.phase.borrow_mut() {
            Phase::Unread { .. } | Phase::Ended => Vec::new(),
            Phase::Reading(waiting) => waiting.drain(..).map(|waiting| waiting.requester).collect(),
            Phase::Serving(serving) => serving.dismiss().collect(),
        };
        Self::refuse(askers, Absence::Gone);
        self.alarm.end();
    }

    /// Answers everyone: nothing is served here any more.
    pub(in crate::shard) fn end(&self) {
        self.give_up(Phase::Ended, Absence::Gone);
        self.alarm.end();
    }

    fn now(&self) -> Now {
        let env = self.shard.env();
        let wall_ms = env.wall_ms();
        let (context, volume) =
            (&self.shard.inner.context, &self.shard.log_directories()[0].volume);
        let own_ms = L::EXPIRY.value_in(context.image().config());
        let period_ms = context.expiry_floor().period_ms(L::EXPIRY, own_ms);
        let trusted_ms = volume.guarded_wall_ms() + volume.clock_jump().accepted_ms(period_ms);
        let jumped_ms = wall_ms - trusted_ms.saturating_sub(period_ms - own_ms).max(0);
        Now { monotonic_ms: env.monotonic_ns() / 1_000_000, wall_ms, jumped_ms }
    }

    fn refuse(askers: impl IntoIterator<Item = Requester<E, L>>, absence: Absence) {
        askers.into_iter().for_each(|requester| requester(Err(absence.into())));
    }

    /// Drops what there is of the coordinator, and refuses all who wait.
    fn give_up(&self, next: Phase<E, L>, refusal: Absence) {
        self.generation.set(self.generation.get() + 1);
        match self.phase.replace(next) {
            Phase::Unread { .. } | Phase::Ended => {}
            Phase::Reading(waiting) => {
                Self::refuse(waiting.into_iter().map(|waiting| waiting.requester), refusal);
            }
            Phase::Serving(mut serving) => {
                Self::refuse(serving.take_askers(), refusal);
                self.free(serving);
            }
        }
    }

    /// Frees a state in steps, because a shard can lose many large coordinators at once.
    fn free(&self, mut serving: Box<Serving<E, L>>) {
        if self.shard.is_stopping() {
            return;
        }
        let env = self.shard.env().clone();
        self.shard.env().spawn_background(async move {
            while L::free_some(serving.state()) {
                env.yield_now().await;
            }
        });
    }

    /// As [`Driver::give_up`], until it is reloaded after a pause, which grows until an append
    /// succeeds: reading takes as long as the log is.
    fn give_up_for_now(self: &Rc<Self>, refusal: Absence) {
        let pause_ms = self.pause_ms.get();
        self.pause_ms.set((pause_ms * 2).min(GROUP_RELOAD_PAUSE_MAX_MS));
        let until_ms = self.now().monotonic_ms + pause_ms;
        self.give_up(Phase::Unread { until_ms }, refusal);
        self.set_alarm();
    }
}

// From the log to the coordinator.
impl<E: Env, L: Logic<E>> Driver<E, L> {
    fn read_if_due(self: &Rc<Self>, now: Now) {
        let mut phase = self.phase.borrow_mut();
        let is_due = matches!(*phase, Phase::Unread { until_ms } if until_ms <= now.monotonic_ms);
        if !is_due || self.shard.is_stopping() {
            return;
        }
        *phase = Phase::Reading(VecDeque::new());
        let driver = self.clone();
        self.shard.env().spawn_background(async move {
            let loaded = load(&driver.shard, driver.partition, L::empty(&driver.shard)).await;
            if matches!(*driver.phase.borrow(), Phase::Reading(_)) {
                driver.has_read(loaded);
            }
        });
    }

    /// Has a call wait for the log to be read, or refuses it.
    fn wait(self: &Rc<Self>, now: Now, call: L::Call, requester: Requester<E, L>) {
        let mut phase = self.phase.borrow_mut();
        let refusal = match &mut *phase {
            Phase::Reading(waiting) if waiting.len() < GROUP_CALLS_WAITING => {
                let until_ms = now.monotonic_ms + GROUP_LOAD_WAIT_MS;
                waiting.push_back(Waiting { call, requester, until_ms });
                drop(phase);
                return self.set_alarm();
            }
            Phase::Ended => Absence::Gone,
            _ => self.refusal_unread(),
        };
        drop(phase);
        requester(Err(refusal.into()));
    }

    /// What is answered without a coordinator: that its log is still being read, or is read again
    /// soon, or that it cannot be.
    fn refusal_unread(&self) -> Absence {
        if self.is_unreadable.get() { Absence::Unreadable } else { Absence::Loading }
    }

    fn has_read(self: &Rc<Self>, loaded: Result<L::State>) {
        match loaded {
            Ok(loaded) => {
                self.is_unreadable.set(false);
                self.serve(loaded);
            }
            Err(error) => {
                self.give_up_for_now(Absence::Unreadable);
                if !self.shard.is_stopping() && !self.is_unreadable.replace(true) {
                    self.report(&format!(
                        "cannot load the {}, so they are unavailable until a retry succeeds: \
                         {error}",
                        L::NAMES.1
                    ));
                }
            }
        }
    }

    /// The coordinator begins, and takes the calls that wait.
    fn serve(self: &Rc<Self>, state: L::State) {
        let serving = Phase::Serving(Box::new(Serving::new(state)));
        let Phase::Reading(waiting) = self.phase.replace(serving) else {
            unreachable!("who reads the log was not told to leave it")
        };
        self.decide(|state, now| L::begin(self, state, now));
        for Waiting { call, requester, .. } in waiting {
            self.call(call, requester);
        }
    }

    /// Tells the operator about this coordinator.
    pub(in crate::shard) fn report(&self, what: &str) {
        let name = self.shard.name_of(self.partition);
        crate::notice!("millrace: {} of {name}: {what}", L::NAMES.0);
    }
}

// From the coordinator to the log.
impl<E: Env, L: Logic<E>> Driver<E, L> {
    /// Carries out what the coordinator decides, if it is there.
    fn act(self: &Rc<Self>, now: Now, decide: impl FnOnce(&mut Serving<E, L>) -> Decision<E, L>) {
        let generation = self.generation.get();
        let (batches, replies, mut then) = {
            let mut phase = self.phase.borrow_mut();
            let Phase::Serving(serving) = &mut *phase else { return };
            let Decision { batches, answers, is_immediate, withdrawn, then } = decide(serving);
            let is_whole = !batches.is_short;
            let replies = is_whole.then(|| {
                let mut replies = serving.withdraw(withdrawn);
                replies.extend(serving.hold(batches.all.len(), answers, is_immediate));
                replies
            });
            (batches, replies, then)
        };
        let Some(replies) = replies else {
            // The coordinator bounds its records. Were one too long, it would not be in the log.
            return self.give_up_for_now(Absence::Gone);
        };
        Self::answer(replies);
        let count = batches.all.len();
        for (number, batch) in (1..).zip(batches.all) {
            let then = then.take_if(|_| number == count);
            // Where one fails, the others would be of a coordinator that is gone.
            if self.generation.get() == generation {
                self.append(generation, batch, now.wall_ms, then);
            }
        }
        then.into_iter().for_each(|then| then());
        self.set_alarm();
    }

    /// Appends a batch. The last one of a decision comes with what is to follow that decision.
    fn append(
        self: &Rc<Self>,
        generation: u64,
        batch: Accepted,
        now_ms: i64,
        then: Option<Box<dyn FnOnce()>>,
    ) {
        let Some(partition) = self.shard.find(self.partition) else {
            return self.give_up_for_now(Absence::Gone);
        };
        let driver = self.clone();
        let reply =
            Box::new(move |produced: Produced| driver.appended(generation, then, &produced));
        partition.produce(batch, ACKS_ALL, now_ms, ProduceReply::Then(reply));
    }

    /// A batch of the coordinator `generation` is acknowledged, or never will be.
    fn appended(
        self: &Rc<Self>,
        generation: u64,
        then: Option<Box<dyn FnOnce()>>,
        produced: &Produced,
    ) {
        if self.generation.get() != generation {
            return;
        }
        if produced.is_err() {
            return self.give_up_for_now(Absence::Gone);
        }
        self.pause_ms.set(GROUP_RELOAD_PAUSE_MIN_MS);
        then.into_iter().for_each(|then| then());
        let replies = match &mut *self.phase.borrow_mut() {
            Phase::Serving(serving) => serving.written(),
            _ => unreachable!("a generation ends with its coordinator"),
        };
        Self::answer(replies);
    }

    fn answer(replies: Vec<Reply<E, L>>) {
        replies.into_iter().for_each(|(requester, outcome)| requester(outcome));
    }
}

// Time.
impl<E: Env, L: Logic<E>> Driver<E, L> {
    /// When something is to be done without a call, in monotonic milliseconds.
    fn due_ms(&self) -> Option<u64> {
        match &*self.phase.borrow() {
            _ if self.shard.is_stopping() => None,
            Phase::Unread { until_ms } => L::RELOADS_WITHOUT_CALLS.then_some(*until_ms),
            Phase::Ended => None,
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
        if L::RELOADS_WITHOUT_CALLS {
            self.read_if_due(now);
        }
        Self::refuse(self.overdue(now), self.refusal_unread());
        self.act(now, |serving| L::wake(self, serving.state(), now));
    }

    /// Those who have waited for too long for the log to be read.
    fn overdue(&self, now: Now) -> Vec<Requester<E, L>> {
        let mut phase = self.phase.borrow_mut();
        let Phase::Reading(waiting) = &mut *phase else { return Vec::new() };
        let count = waiting.partition_point(|waiting| waiting.until_ms <= now.monotonic_ms);
        waiting.drain(..count).map(|waiting| waiting.requester).collect()
    }
}
