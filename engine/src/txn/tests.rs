//! The rules of the coordinator for repeated and late requests, its limits, and its records.

use std::sync::Arc;

use super::{
    Actions, Coordinator, State,
    call::{Call, End, Outcome, ProducerCall, Refusal, Response},
    record,
    transaction::Transaction,
};
use crate::{
    batch::Marker::{self, Abort, Commit},
    config::{BrokerConfig, TransactionConfig},
    coordination::{Now, Ticket, record::Record},
    fuzz::{damage, reaching_runs},
    types::{ProducerId, ProducerIdAndEpoch},
};

const ID: &str = "orders";
const TIMEOUT_MS: i32 = 5_000;

fn producer(id: i64, epoch: i16) -> ProducerIdAndEpoch {
    ProducerIdAndEpoch { id: ProducerId(id), epoch }
}

fn is(id: i64, epoch: i16) -> Outcome {
    Ok(Response::Producer(producer(id, epoch)))
}

/// A coordinator whose markers are written at once. It is reloaded from its log before each call.
struct Rig {
    settings: TransactionConfig,
    log: Vec<Record>,
    now: Now,
    last_id: i64,
    markers: Vec<(ProducerIdAndEpoch, Marker)>,
}

impl Rig {
    /// With one producer, which has the ID 1 and this epoch.
    fn new(epoch: i16) -> Self {
        let first = Transaction {
            producer: producer(1, epoch),
            ..Transaction::new(ProducerId(1), TIMEOUT_MS)
        };
        let (settings, log) =
            (BrokerConfig::default().transactions, vec![record::encode(ID, Some(&first))]);
        Self { settings, log, now: Now::default(), last_id: 1, markers: Vec::new() }
    }

    fn load(&self) -> Coordinator {
        let mut coordinator = Coordinator::new(self.settings, 1_000);
        self.log
            .iter()
            .for_each(|it| coordinator.replay(&it.key, it.value.as_deref()).expect("ours"));
        coordinator
    }

    fn carry_out(&mut self, coordinator: &mut Coordinator, actions: Actions) -> Option<Outcome> {
        self.log.extend(actions.records);
        let mut outcome = actions.answers.into_iter().next().map(|answer| answer.1);
        for markers in actions.markers {
            self.markers.push((markers.producer, markers.outcome));
            let next = coordinator.markers_written(self.now, &markers.id);
            outcome = outcome.or(self.carry_out(coordinator, next));
        }
        outcome
    }

    fn call(&mut self, id: &str, call: ProducerCall) -> Outcome {
        let mut coordinator = self.load();
        let actions = coordinator.call(self.now, Ticket(1), Call::Producer(id.into(), call));
        self.carry_out(&mut coordinator, actions).expect("an answer")
    }

    fn fresh_id(&mut self) -> ProducerId {
        self.last_id += 1;
        ProducerId(self.last_id)
    }

    fn init(&mut self, id: &str, current: Option<ProducerIdAndEpoch>) -> Outcome {
        let fresh_id = self.fresh_id();
        self.call(id, ProducerCall::Init { timeout_ms: TIMEOUT_MS, current, fresh_id })
    }

    fn add(&mut self, caller: ProducerIdAndEpoch, partitions: i32) -> Outcome {
        self.call(ID, add(caller, partitions))
    }

    fn end(&mut self, producer: ProducerIdAndEpoch, outcome: Marker, bumps_epoch: bool) -> Outcome {
        let fresh_id = Some(self.fresh_id());
        self.call(ID, ProducerCall::End(End { producer, outcome, bumps_epoch, fresh_id }))
    }

    fn wait(&mut self, milliseconds: u32) {
        self.now.monotonic_ms += u64::from(milliseconds);
        self.now.wall_ms += i64::from(milliseconds);
        let mut coordinator = self.load();
        let actions = coordinator.wake(self.now);
        self.carry_out(&mut coordinator, actions);
    }
}

fn add(caller: ProducerIdAndEpoch, partitions: i32) -> ProducerCall {
    ProducerCall::Add(caller, (0..partitions).map(|index| (Arc::from("topic"), index)).collect())
}

#[test]
fn a_repeated_end_has_the_same_result_and_never_ends_the_next_transaction() {
    let (mut rig, first, second) = (Rig::new(0), producer(1, 0), producer(1, 1));
    assert_eq!(rig.end(first, Commit, true), Err(Refusal::InvalidState));
    assert_eq!(rig.add(first, 1), Ok(Response::Added(1)));
    assert_eq!([rig.end(first, Commit, true), rig.end(first, Commit, true)], [is(1, 1), is(1, 1)]);
    assert_eq!(rig.end(first, Abort, true), Err(Refusal::InvalidState));
    assert_eq!(rig.add(first, 1), Err(Refusal::Fenced), "a late write begins nothing");
    assert_eq!(rig.add(second, 1), Ok(Response::Added(2)));
    assert_eq!(rig.end(first, Commit, true), Err(Refusal::Fenced));
    assert_eq!(rig.markers, [(second, Commit)]);
}

#[test]
fn the_first_protocol_keeps_the_epoch_and_verifies_only_added_partitions() {
    let (mut rig, caller) = (Rig::new(0), producer(1, 0));
    let verify = |index| ProducerCall::Verify(caller, ("topic".into(), index));
    rig.add(caller, 1).expect("added");
    assert_eq!(rig.call(ID, verify(0)), Ok(Response::Added(1)));
    assert_eq!(rig.call(ID, verify(1)), Err(Refusal::InvalidState));
    assert_eq!(
        [rig.end(caller, Abort, false), rig.end(caller, Abort, false)],
        [is(1, 0), is(1, 0)]
    );
    assert_eq!(rig.end(caller, Commit, false), Err(Refusal::InvalidState));
    assert_eq!(rig.call(ID, verify(0)), Err(Refusal::InvalidState));
    assert_eq!(rig.add(producer(9, 0), 1), Err(Refusal::UnknownProducer));
}

#[test]
fn a_new_instance_aborts_and_fences_the_old_one_for_good() {
    let (mut rig, old) = (Rig::new(0), producer(1, 0));
    rig.add(old, 1).expect("added");
    assert_eq!(rig.init(ID, None), is(1, 2));
    assert_eq!(rig.markers, [(producer(1, 1), Abort)]);
    rig.add(producer(1, 2), 1).expect("added");
    assert_eq!(rig.init(ID, Some(old)), Err(Refusal::Fenced));
    assert_eq!(rig.end(old, Abort, true), Err(Refusal::Fenced));
    assert_eq!(rig.markers.len(), 1, "the zombie has aborted nothing");
}

#[test]
fn a_timed_out_transaction_cannot_commit_and_its_producer_can_recover() {
    let (mut rig, caller) = (Rig::new(0), producer(1, 0));
    rig.add(caller, 1).expect("added");
    rig.wait(5_000);
    assert_eq!(rig.markers, []);
    rig.wait(1);
    assert_eq!(rig.markers, [(producer(1, 1), Abort)]);
    assert_eq!(
        [true, false].map(|bumps| rig.end(caller, Commit, bumps)),
        [const { Err(Refusal::Fenced) }; 2]
    );
    assert_eq!([rig.init(ID, Some(caller)), rig.init(ID, Some(caller))], [is(1, 1), is(1, 1)]);
}

#[test]
fn exhausted_epochs_give_a_new_producer_id() {
    let (last, fenced) = (producer(1, i16::MAX - 1), producer(1, i16::MAX));
    let mut rig = Rig::new(last.epoch);
    rig.add(last, 1).expect("added");
    assert_eq!([rig.end(last, Commit, true), rig.end(last, Commit, true)], [is(2, 0), is(2, 0)]);
    assert_eq!(rig.markers, [(fenced, Commit)]);
    assert_eq!(rig.add(last, 1), Err(Refusal::Fenced));

    let mut rig = Rig::new(last.epoch);
    rig.add(last, 1).expect("added");
    rig.wait(6_000);
    assert_eq!(
        [rig.add(fenced, 1), rig.end(last, Abort, true)],
        [const { Err(Refusal::Fenced) }; 2]
    );
    assert_eq!(rig.init(ID, Some(last)), is(3, 0));
}

#[test]
fn a_call_waits_for_the_markers_and_a_new_coordinator_sends_them_again() {
    let (mut rig, caller) = (Rig::new(0), producer(1, 0));
    rig.add(caller, 2).expect("added");
    let end = End { producer: caller, outcome: Commit, bumps_epoch: false, fresh_id: None };
    let prepared =
        rig.load().call(rig.now, Ticket(1), Call::Producer(ID.into(), ProducerCall::End(end)));
    rig.log.extend(prepared.records);
    let mut next = rig.load();
    assert_eq!(next.begin(rig.now).markers, prepared.markers);
    let call = |ticket| (Ticket(ticket), Call::Producer(ID.into(), add(caller, 1)));
    assert!(next.call(rig.now, call(2).0, call(2).1).answers.is_empty());
    let late =
        Now { monotonic_ms: next.wake_at_ms().expect("a deadline"), wall_ms: 60_000, ..rig.now };
    assert_eq!(next.wake(late).answers, [(Ticket(2), Err(Refusal::Concurrent))]);
    assert!(next.call(late, call(3).0, call(3).1).answers.is_empty());
    assert_eq!(
        next.markers_written(late, &ID.into()).answers,
        [(Ticket(3), Ok(Response::Added(2)))]
    );
}

#[test]
fn limits_refuse_what_is_new_and_idle_ids_expire() {
    let (mut rig, caller) = (Rig::new(0), producer(1, 0));
    rig.settings = TransactionConfig {
        max_ids: 2,
        max_open: 1,
        max_partitions: 2,
        id_expiration_ms: 100,
        ..rig.settings
    };
    assert_eq!(rig.init(&"x".repeat(300), None), Err(Refusal::LimitReached));
    assert_eq!(rig.init("other", None), is(3, 0));
    assert_eq!(rig.init("third", None), Err(Refusal::LimitReached));
    rig.add(caller, 2).expect("added");
    assert_eq!(rig.add(caller, 3), Err(Refusal::LimitReached));
    assert_eq!(rig.call("other", add(producer(3, 0), 1)), Err(Refusal::Concurrent));
    rig.wait(100);
    assert_eq!(rig.load().statistics(rig.now).ids, 1, "an open transaction does not expire");
    assert_eq!(rig.end(caller, Commit, false), is(1, 0));
    assert_eq!(rig.init("third", None), is(6, 0));
}

#[test]
fn hostile_records_are_refused_or_served_without_a_panic() {
    let open = Transaction::new(ProducerId(1), TIMEOUT_MS)
        .add(&[("a".into(), 0), ("a".into(), 1), ("b".into(), 7)], 5);
    let corpus = [open.fence(true), open.fence(false).complete(), open].map(|it| {
        let stored = record::encode(ID, Some(&it));
        assert_eq!(record::parse(&stored.key, stored.value.as_deref()), Ok((ID.into(), Some(it))));
        stored
    });
    let mut rig = Rig::new(0);
    reaching_runs(|random| {
        let (mut stored, other) = (random.choose(&corpus).clone(), random.choose(&corpus));
        damage(
            random,
            stored.value.as_mut().expect("a value"),
            other.value.as_ref().expect("a value"),
        );
        let Ok((_, Some(parsed))) = record::parse(&stored.key, stored.value.as_deref()) else {
            return false;
        };
        rig.log = vec![stored];
        if !matches!(parsed.state, State::Prepare(_)) {
            let _any = (rig.add(parsed.producer, 1), rig.end(parsed.producer, Commit, true));
            assert!(rig.init(ID, None).is_ok());
        }
        true
    });
}

#[test]
fn expiry_visits_only_expired_ids_and_in_steps() {
    let mut rig = Rig::new(0);
    rig.now.wall_ms = rig.settings.id_expiration_ms + 1;
    let records = (0..2_500).map(|id| {
        let updated_ms = id % 2 * rig.now.wall_ms;
        let state = Transaction { updated_ms, ..Transaction::new(ProducerId(id), TIMEOUT_MS) };
        record::encode(&format!("{id:04}"), Some(&state))
    });
    rig.log = records.collect();
    let (mut coordinator, mut steps) = (rig.load(), Vec::new());
    while coordinator.wake_at_ms() == Some(0) {
        steps.push(coordinator.wake(rig.now).records.len());
    }
    assert_eq!(steps, [1_000, 250]);
}

#[test]
fn a_transaction_that_began_under_a_clock_that_was_ahead_times_out() {
    let mut rig = Rig::new(0);
    rig.now.wall_ms = 30 * 86_400_000;
    rig.add(producer(1, 0), 1).expect("added");
    let mut coordinator = rig.load();
    for (ms, aborts) in [(0_u64, 0), (4_000, 0), (60_000, 1)] {
        rig.now = Now { monotonic_ms: ms, wall_ms: ms.cast_signed(), jumped_ms: 0 };
        let actions = coordinator.wake(rig.now);
        rig.carry_out(&mut coordinator, actions);
        assert_eq!(rig.markers.len(), aborts);
    }
}
