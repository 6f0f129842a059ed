//! Share groups: tokens, limits, assignments and records.

use std::collections::{BTreeMap, BTreeSet};

use super::{Rig, Settings, id_of};
use crate::{
    fuzz::{damage, reaching_runs},
    group::{
        Actions, Coordinator, GroupRequest, Memory,
        call::{Call, Refusal},
        share::{
            EpochCheck, EpochStarts, History, Opening, RecordState, Run, Snapshot, StateError,
            Token,
            call::{Describe, Heartbeat, Open, ResetOffsets, Save, Truncate},
        },
    },
    types::{LeaderEpoch, Offset, PartitionIndex, TopicPartition},
};

fn partition(index: i32) -> TopicPartition {
    TopicPartition { topic: id_of("t"), partition: PartitionIndex(index) }
}

/// Two available records, three finished ones, and one that needs a dead letter.
fn snapshot(start: i64) -> Snapshot {
    let runs =
        [(2, RecordState::Available), (3, RecordState::Finished), (1, RecordState::Rejected)];
    let runs = runs.map(|(length, state)| Run { length, state, deliveries: 1 });
    Snapshot { start: Offset(start), runs: runs.into() }
}

fn history(starts: &[(i32, i64)], unclean_epoch: Option<i32>) -> History {
    History {
        epochs: EpochStarts(starts.iter().map(|it| (LeaderEpoch(it.0), Offset(it.1))).collect()),
        unclean_epoch: unclean_epoch.map(LeaderEpoch),
        unchanged_until: Some(History::UNCHANGED),
    }
}

impl Rig {
    fn sharing(partitions: i32) -> Self {
        let mut rig = Self::quick();
        rig.set_topic("t", partitions);
        rig
    }

    fn serve_share<R: GroupRequest>(&mut self, request: R) -> Result<R::Response, Refusal> {
        let mut out = Actions::default();
        let response = request.serve(&mut self.coordinator, self.now, &mut out);
        self.take(out);
        response
    }

    /// Joins, and returns the member's partitions of all topics.
    fn share(&mut self, member: i32, topics: &[&str]) -> Result<Vec<i32>, Refusal> {
        let topics = Some(topics.iter().map(ToString::to_string).collect());
        let (group, member_id) = ("g".into(), member.to_string());
        let told =
            self.serve_share(Heartbeat { group, member_id, topics, ..Default::default() })?;
        assert!(told.epoch > 0);
        Ok(told.assignment.expect("it was asked for").into_values().flatten().collect())
    }

    fn open(&mut self, index: i32, epoch: i32, token: u64) -> Result<Option<Snapshot>, StateError> {
        let (partition, leader_epoch, token) = (partition(index), LeaderEpoch(epoch), Token(token));
        let open = Open { group: "g".into(), partition, leader_epoch, token, history: None };
        self.serve_share(open).expect("served").map(|opening| match opening {
            Opening::Done(opened) => opened.snapshot,
            Opening::Check(_) => panic!("release 0.3.0 cannot check epochs"),
        })
    }

    /// Opens partition 0 with the token 1, and returns its start offset.
    fn open_with(&mut self, history: History) -> Result<i64, EpochCheck> {
        let leader_epoch = history.epochs.0.last().expect("its own").0;
        let (group, partition, token) = ("g".into(), partition(0), Token(1));
        let open = Open { group, partition, leader_epoch, token, history: Some(history) };
        match self.serve_share(open).expect("served").expect("opened") {
            Opening::Done(opened) => Ok(opened.snapshot.expect("a snapshot").start.0),
            Opening::Check(check) => Err(check),
        }
    }

    fn save(&mut self, token: u64, number: u64, start: i64) -> Result<(), StateError> {
        let (partition, token, snapshot) = (partition(0), Token(token), Some(snapshot(start)));
        let save = Save { group: "g".into(), partition, token, number, snapshot };
        self.serve_share(save).expect("served")
    }

    fn reset_share(&mut self, start: i64) {
        let starts = vec![(partition(0), Offset(start))];
        let reset = ResetOffsets { group: "g".into(), starts, ..ResetOffsets::default() };
        assert_eq!(self.serve_share(reset), Ok(()));
    }
}

#[test]
fn only_the_newest_token_saves_and_a_late_save_changes_nothing() {
    let mut rig = Rig::sharing(1);
    assert_eq!(rig.open(0, 3, 1), Err(StateError::NoGroup));
    rig.reset_share(-1);
    assert_eq!(rig.open(0, 3, 1), Ok(None));
    assert_eq!(rig.save(1, 2, 20), Ok(()));
    rig.restart();
    assert_eq!(rig.save(1, 1, 10), Ok(()));
    assert_eq!(rig.save(1, 3, i64::MAX), Err(StateError::Full), "its offsets overflow");
    assert_eq!(rig.open(0, 4, 2), Ok(Some(snapshot(20))));
    rig.restart();
    assert_eq!(rig.save(1, 3, 30), Err(StateError::Fenced));
    rig.reset_share(5);
    assert_eq!(rig.save(2, 1, 30), Err(StateError::Fenced));
    assert_eq!(rig.open(0, 3, 3), Err(StateError::Fenced));
    assert_eq!(rig.open(0, 4, 3), Ok(Some(Snapshot { start: Offset(5), runs: Vec::new() })));
    rig.ask(Call::Delete("g".into())).expect("it is empty");
    assert_eq!(rig.save(3, 1, 30), Err(StateError::Fenced));
    let last: BTreeMap<_, _> = rig.log.iter().map(|it| (&it.key, &it.value)).collect();
    assert!(last.values().all(|value| value.is_none()), "compaction leaves nothing");
}

#[test]
fn only_a_partition_that_was_added_later_starts_at_0() {
    let mut rig = Rig::sharing(2);
    rig.share(0, &["t"]).expect("it joins");
    assert_eq!(rig.open(0, 0, 1), Ok(None));
    rig.set_topic("t", 4);
    rig.restart();
    let starts = [3, 1, 2].map(|index| rig.open(index, 0, 1).map(|it| it.map(|it| it.start.0)));
    assert_eq!(starts, [Ok(Some(0)), Ok(None), Ok(Some(0))]);
}

#[test]
fn lost_offsets_are_forgotten_even_if_the_new_leader_saves_nothing() {
    let open = |rig: &mut Rig, starts: &[(i32, i64)]| rig.open_with(history(starts, None)).ok();
    let mut rig = Rig::sharing(1);
    rig.reset_share(50);
    assert_eq!(open(&mut rig, &[(0, 0), (1, 5)]), Some(50), "the reset has named no epoch");
    assert_eq!(rig.save(1, 1, 110), Ok(()));
    for _ in 0..2 {
        rig.restart();
        assert_eq!(open(&mut rig, &[(0, 0), (1, 5), (2, 10)]), Some(10));
    }
}

#[test]
fn the_state_of_release_0_3_0_loses_only_what_the_log_may_have_lost() {
    let start_after = |is_reset: bool, starts: &[(i32, i64)], unclean_epoch| {
        let mut rig = Rig::sharing(1);
        rig.reset_share(0);
        // An Open without a history stores the same bytes as that release.
        assert!(rig.open(0, 1, 7).is_ok() && rig.save(7, 1, 110).is_ok());
        if is_reset {
            rig.reset_share(110);
        }
        rig.restart();
        rig.open_with(history(starts, unclean_epoch)).expect("nothing is to be checked")
    };
    let truncated = [(0, 0), (1, 5), (2, 10)];
    assert_eq!(start_after(false, &[(0, 0), (1, 5), (2, 200)], None), 110, "an upgrade");
    assert_eq!(start_after(false, &[(0, 0), (4, 200)], Some(1)), 110, "the topic was idle");
    assert_eq!(start_after(false, &truncated, None), 10, "the only replica has lost its end");
    assert_eq!(start_after(false, &truncated, Some(2)), 10);
    assert_eq!(start_after(false, &[(0, 0), (2, 200)], Some(2)), 0, "any record may be another");
    assert_eq!(start_after(true, &truncated, None), 110, "the reset may be from epoch 2");
    assert_eq!(start_after(true, &truncated, Some(2)), 10);
}

#[test]
fn a_snapshot_that_is_older_than_the_local_log_is_opened_only_after_a_check() {
    for (until, start) in [(History::UNCHANGED, 110), (Offset(10), 10)] {
        let (mut rig, first) = (Rig::sharing(1), history(&[(0, 0)], None));
        rig.reset_share(0);
        assert_eq!((rig.open_with(first.clone()), rig.save(1, 1, 110)), (Ok(0), Ok(())));
        let later = |unchanged_until| History { unchanged_until, ..history(&[(1, 500)], None) };
        let (check, written) =
            (EpochCheck { end: Offset(116), epochs: first.epochs }, rig.log.len());
        assert_eq!((rig.open_with(later(None)), rig.log.len()), (Err(check), written));
        assert_eq!(rig.open_with(later(Some(until))), Ok(start));
        assert_eq!(rig.open_with(later(None)), Ok(start), "one check is enough");
    }
}

#[test]
fn a_truncation_is_durable_and_writes_nothing_for_a_log_that_is_whole() {
    let mut rig = Rig::sharing(1);
    rig.reset_share(0);
    assert!(rig.open(0, 0, 1).is_ok() && rig.save(1, 1, 110).is_ok());
    let truncate = |end| Truncate(vec![BTreeMap::from([(partition(0), Offset(end))]).into()]);
    let written = rig.log.len();
    assert_eq!((rig.serve_share(truncate(116)), rig.log.len()), (Ok([].into()), written));
    assert_eq!(rig.serve_share(truncate(10)), Ok([partition(0)].into()));
    rig.restart();
    assert_eq!(rig.open(0, 0, 2), Ok(Some(Snapshot { start: Offset(10), runs: Vec::new() })));
}

#[test]
fn lag_counts_the_unfinished_offsets_that_are_in_the_log() {
    let bounds = [(0, 20), (0, 13), (13, 20), (18, 20), (0, 5)];
    assert_eq!(bounds.map(|it| snapshot(10).lag(Offset(it.0), Offset(it.1))), [7, 2, 5, 2, 0]);
}

#[test]
fn full_memory_refuses_new_state_and_large_snapshots() {
    let (mut rig, memory) = (Rig::quick(), Memory::new(1_000));
    rig.coordinator = Coordinator::new(rig.settings).sharing(memory.clone());
    rig.set_topic("t", 20);
    rig.share(0, &["t"]).expect("the first member");
    assert_eq!(rig.share(1, &["t"]), Err(Refusal::NoMemory));
    assert_eq!((0..20).find_map(|at| rig.open(at, 0, 1).err()), Some(StateError::Full));
    assert_eq!(rig.save(1, 1, 10), Ok(()));
    let large = Some(Snapshot { start: Offset(10), runs: snapshot(10).runs.repeat(100) });
    let (group, partition) = ("g".into(), partition(0));
    let save = Save { group, partition, token: Token(1), number: 2, snapshot: large };
    assert_eq!(rig.serve_share(save), Ok(Err(StateError::Full)));
    assert_eq!(rig.open(0, 0, 2), Ok(Some(snapshot(10))));
    rig.set_topic("t", 0);
    rig.coordinator.forget_later(["t".into()]);
    assert!(!rig.coordinator.wake(rig.now).records.is_empty());
    rig.pass(3_600_000);
    rig.ask(Call::Delete("g".into())).expect("the member has expired, and the group has not");
    assert_eq!((memory.held_bytes(), memory.of_offsets().held_bytes()), (0, 0));
}

#[test]
fn every_partition_has_a_member_and_every_member_a_partition() {
    for partitions in 1..=7 {
        let (mut rig, mut before) = (Rig::sharing(partitions), Vec::<Vec<i32>>::new());
        for members in 1..=16 {
            rig.share(members, &["t"]).expect("it joins");
            let shares = Vec::from_iter((1..=members).map(|it| rig.share(it, &["t"]).expect("in")));
            let readers =
                (0..partitions).map(|at| shares.iter().filter(|it| it.contains(&at)).count());
            for counts in [BTreeSet::from_iter(readers), shares.iter().map(Vec::len).collect()] {
                let (least, most) = counts.first().zip(counts.last()).expect("some");
                assert!(*least >= 1 && most - least <= 1, "{shares:?}");
            }
            let only_gave = |(old, new): (&Vec<_>, &Vec<_>)| new.iter().all(|it| old.contains(it));
            assert!(members > partitions || before.iter().zip(&shares).all(only_gave));
            before = shares;
        }
    }
}

#[test]
fn unequal_subscriptions_are_assigned_on_the_compute_pool() {
    let mut rig = Rig::new(Settings { assign_steps_max: 0, ..Settings::default() });
    rig.set_topic("t", 2);
    rig.set_topic("u", 1);
    let shares = |rig: &mut Rig| [rig.share(0, &["t"]), rig.share(1, &["t", "u"])];
    assert_eq!(shares(&mut rig), [Ok(vec![]), Ok(vec![])]);
    rig.work_off();
    rig.work_off();
    assert_eq!(shares(&mut rig), [Ok(vec![0]), Ok(vec![1, 0])]);
}

#[test]
fn compacted_records_load_in_any_order_and_corrupt_ones_do_not_panic() {
    let mut rig = Rig::sharing(3);
    for member in [0, 1, 0] {
        rig.share(member, &["t"]).expect("it joins");
    }
    assert_eq!((rig.open(0, 0, 1), rig.save(1, 1, 10)), (Ok(None), Ok(())));
    let described = rig.serve_share(Describe { group: "g".into() });
    let last: BTreeMap<_, _> = rig.log.drain(..).map(|it| (it.key.clone(), it)).collect();
    rig.log = last.into_values().collect();
    for _ in 0..rig.log.len() {
        rig.log.rotate_left(1);
        rig.restart();
        assert_eq!(rig.serve_share(Describe { group: "g".into() }), described);
        assert_eq!(rig.save(1, 1, 10), Ok(()));
    }
    let log = rig.log;
    reaching_runs(|random| {
        let record = random.choose(&log);
        let mut value = record.value.clone().expect("no tombstone");
        damage(random, &mut value, &record.key);
        Coordinator::default().replay(&record.key, Some(&value)).is_ok()
    });
}
