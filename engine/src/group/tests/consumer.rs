//! Groups of the consumer protocol (KIP-848): the coordinator assigns.

use super::{
    super::{
        assignor::Assignment,
        call::{
            CommitOffsets, Committed, FetchOffsets, GroupType, State,
            consumer::{DescribedConsumers, HeartbeatRequest, HeartbeatResponse, epoch},
        },
        check_expression,
    },
    *,
};

const SESSION_MS: u64 = 45_000;

/// A consumer of the topic "t" that has yet to join.
pub(super) fn joining(member_id: &str) -> HeartbeatRequest {
    HeartbeatRequest {
        group: "g".to_owned(),
        member_id: member_id.to_owned(),
        client_id: "app".to_owned(),
        client_host: "/127.0.0.1".to_owned(),
        rebalance_timeout_ms: Some(60_000),
        topics: Some(vec!["t".to_owned()]),
        owned: Some(Assignment::new()),
        ..HeartbeatRequest::default()
    }
}

/// A sign of life without news.
pub(super) fn alive(member_id: &str, epoch: i32) -> HeartbeatRequest {
    let (group, member_id) = ("g".to_owned(), member_id.to_owned());
    let (client_id, client_host) = ("app".to_owned(), "/127.0.0.1".to_owned());
    HeartbeatRequest {
        group,
        member_id,
        epoch,
        client_id,
        client_host,
        ..HeartbeatRequest::default()
    }
}

pub(super) fn of_t(partitions: impl IntoIterator<Item = i32>) -> Assignment {
    [(id_of("t"), partitions.into_iter().collect())].into_iter().collect()
}

impl Rig {
    /// One with the topic "t" of four partitions.
    fn with_t() -> Self {
        let mut rig = Self::quick();
        rig.set_topic("t", 4);
        rig
    }

    /// As a shard passes on a heartbeat.
    pub(super) fn beat(&mut self, beat: HeartbeatRequest) -> Result<HeartbeatResponse, Refusal> {
        if let Some(text) = &beat.expression {
            check_expression(text)?;
        }
        self.ask(Call::Beat(Box::new(beat))).map(|answer| match answer {
            GroupResponse::Beaten(beaten) => *beaten,
            other => panic!("{other:?}"),
        })
    }

    /// The epoch and what the member is told to have, if anything.
    pub(super) fn told(&mut self, beat: HeartbeatRequest) -> (i32, Option<Assignment>) {
        let beaten = self.beat(beat).expect("accepted");
        (beaten.epoch, beaten.assignment)
    }

    pub(super) fn described(&mut self) -> DescribedConsumers {
        match self.ask(Call::DescribeConsumers("g".to_owned())) {
            Ok(GroupResponse::ConsumersDescribed(described)) => *described,
            other => panic!("{other:?}"),
        }
    }

    /// The members "a" and "b" with two partitions each, at epoch 2.
    fn settled_pair(&mut self) -> [Assignment; 2] {
        assert_eq!(self.told(joining("a")), (1, Some(of_t(0..4))));
        assert_eq!(self.told(joining("b")), (2, Some(Assignment::new())));
        let (epoch, kept) = self.told(alive("a", 1));
        let kept = kept.expect("it is to give up two");
        assert_eq!((epoch, kept[&id_of("t")].len()), (1, 2));
        let gave_up = HeartbeatRequest { owned: Some(kept.clone()), ..alive("a", 1) };
        assert_eq!(self.told(gave_up), (2, None));
        let (epoch, rest) = self.told(alive("b", 2));
        let rest = rest.expect("they are free");
        assert_eq!((epoch, rest[&id_of("t")].len()), (2, 2));
        assert!(kept[&id_of("t")].is_disjoint(&rest[&id_of("t")]));
        assert_eq!(self.described().state, State::Stable);
        [kept, rest]
    }
}

#[test]
fn a_partition_is_given_up_before_another_has_it() {
    let mut rig = Rig::with_t();
    assert_eq!(rig.told(joining("a")), (1, Some(of_t(0..4))));
    assert_eq!(rig.told(alive("a", 1)), (1, None), "nothing is new");
    assert_eq!(rig.told(joining("b")), (2, Some(Assignment::new())), "all are taken");
    assert_eq!(rig.described().state, State::Reconciling);
    let (_, kept) = rig.told(alive("a", 1));
    let kept = kept.expect("it is to give up two");
    for _ in 0..3 {
        // It still has all in its hands, or does not say.
        let holds = HeartbeatRequest { owned: Some(of_t(0..4)), ..alive("a", 1) };
        assert_eq!(rig.told(holds), (1, None));
        assert_eq!(rig.told(alive("a", 1)), (1, None));
        assert_eq!(rig.told(alive("b", 2)), (2, None));
    }
    assert_eq!(rig.told(HeartbeatRequest { owned: Some(kept), ..alive("a", 1) }), (2, None));
    assert!(rig.told(alive("b", 2)).1.is_some());
}

#[test]
fn a_restart_changes_nothing_for_anybody() {
    let mut rig = Rig::with_t();
    rig.settled_pair();
    let (before, records) = (rig.described(), rig.log.len());
    rig.restart();
    assert_eq!(rig.described(), before);
    assert_eq!([rig.told(alive("a", 2)), rig.told(alive("b", 2))], [(2, None), (2, None)]);
    assert_eq!(rig.log.len(), records, "there was nothing to write");
    // Who is not heard of goes, as before.
    rig.pass(SESSION_MS - 1);
    assert_eq!(rig.told(alive("a", 2)), (2, None));
    rig.pass(1);
    assert_eq!(rig.beat(alive("b", 2)), Err(Refusal::UnknownMember));
    assert_eq!(rig.told(alive("a", 2)), (3, Some(of_t(0..4))));
}

#[test]
fn who_has_another_epoch_is_fenced_unless_it_missed_an_answer() {
    let mut rig = Rig::with_t();
    assert_eq!(rig.beat(alive("a", 1)), Err(Refusal::NoSuchGroup));
    assert_eq!(rig.beat(joining("")).map(|beaten| beaten.member_id.len()), Ok(22), "as version 0");
    let mut rig = Rig::with_t();
    let [kept, _] = rig.settled_pair();
    assert_eq!(rig.beat(alive("c", 2)), Err(Refusal::UnknownMember));
    assert_eq!(rig.beat(alive("a", 3)), Err(Refusal::FencedEpoch));
    assert_eq!(rig.beat(alive("a", 1)), Err(Refusal::FencedEpoch), "it may hold anything");
    let again = |owned| HeartbeatRequest { owned: Some(owned), ..alive("a", 1) };
    assert_eq!(rig.beat(again(of_t(0..4))), Err(Refusal::FencedEpoch));
    assert_eq!(rig.told(again(kept.clone())), (2, None));
    // Who was fenced joins again with its old id and has what it had.
    assert_eq!(rig.told(joining("a")), (2, Some(kept)));
}

#[test]
fn who_does_not_give_up_in_time_is_removed() {
    let mut rig = Rig::with_t();
    rig.told(joining("a"));
    rig.told(joining("b"));
    assert_eq!(rig.told(alive("a", 1)).0, 1);
    for _ in 0..5 {
        rig.pass(10_000);
        assert_eq!((rig.told(alive("a", 1)), rig.told(alive("b", 2))), ((1, None), (2, None)));
    }
    rig.pass(10_000);
    assert_eq!(rig.beat(alive("a", 1)), Err(Refusal::UnknownMember));
    assert_eq!(rig.told(alive("b", 2)), (3, Some(of_t(0..4))));
}

#[test]
fn a_static_member_that_says_it_will_be_back_keeps_its_part() {
    let mut rig = Rig::with_t();
    let named = |beat| HeartbeatRequest { instance_id: Some("one".to_owned()), ..beat };
    rig.told(named(joining("a")));
    assert_eq!(rig.beat(named(joining("a2"))), Err(Refusal::UnreleasedInstance));
    assert_eq!(rig.beat(named(alive("a2", 1))), Err(Refusal::FencedInstance));
    let away = rig.beat(named(alive("a", epoch::LEAVE_FOR_NOW))).map(|beaten| beaten.epoch);
    assert_eq!(away, Ok(epoch::LEAVE_FOR_NOW));
    rig.restart();
    assert_eq!(rig.told(named(joining("a2"))), (1, Some(of_t(0..4))), "nobody is disturbed");
    assert_eq!(rig.beat(named(alive("a", 1))), Err(Refusal::FencedInstance));
    rig.beat(named(alive("a2", epoch::LEAVE_FOR_NOW))).expect("a member");
    rig.pass(SESSION_MS);
    assert_eq!(rig.described().state, State::Empty, "it did not come back");
}

#[test]
fn members_follow_topics_that_appear_grow_and_vanish() {
    let mut rig = Rig::quick();
    assert_eq!(rig.told(joining("a")), (1, Some(Assignment::new())));
    rig.set_topic("other", 3);
    assert_eq!(rig.told(alive("a", 1)), (1, None));
    rig.set_topic("t", 2);
    assert_eq!(rig.told(alive("a", 1)), (2, Some(of_t(0..2))));
    rig.set_topic("t", 5);
    assert_eq!(rig.told(alive("a", 2)), (3, Some(of_t(0..5))));
    rig.set_topic("t", 0);
    assert_eq!(rig.told(alive("a", 3)), (3, Some(Assignment::new())));
    assert_eq!(
        rig.told(HeartbeatRequest { owned: Some(Assignment::new()), ..alive("a", 3) }),
        (4, None)
    );
}

#[test]
fn a_regular_expression_stands_for_whole_names() {
    let mut rig = Rig::quick();
    for topic in ["t", "t1", "at", "T"] {
        rig.set_topic(topic, 1);
    }
    let matching = |text: &str| HeartbeatRequest {
        topics: None,
        expression: Some(text.to_owned()),
        ..joining("a")
    };
    let Err(Refusal::InvalidExpression(_)) = rig.beat(matching("t(")) else { panic!("accepted") };
    let Err(Refusal::InvalidExpression(_)) = rig.beat(matching(r"(\w{900}){900}")) else {
        panic!("it takes gigabytes")
    };
    assert_eq!(rig.beat(alive("a", 1)), Err(Refusal::NoSuchGroup), "nothing was made of those");
    assert_eq!(rig.told(matching("t|t[0-9]")), (1, Some(Assignment::new())), "not looked up yet");
    rig.work_off();
    let names = |assignment: Option<Assignment>| {
        assignment.map(|assignment| assignment.into_keys().collect::<Vec<_>>())
    };
    let (epoch, assignment) = rig.told(alive("a", 1));
    assert_eq!((epoch, names(assignment)), (2, Some(vec![id_of("t"), id_of("t1")])));
    rig.set_topic("t2", 1);
    rig.told(alive("a", 2));
    rig.work_off();
    assert_eq!(rig.told(alive("a", 2)), (2, None), "one look in ten seconds");
    rig.pass(10_001);
    rig.told(alive("a", 2));
    rig.restart();
    assert_eq!(rig.told(alive("a", 2)), (2, None), "the log knows the topics");
    rig.work_off();
    let (epoch, assignment) = rig.told(alive("a", 2));
    assert_eq!((epoch, names(assignment).map(|names| names.len())), (3, Some(3)));
}

#[test]
fn a_group_without_a_resolved_expression_resolves_the_next_one_at_once() {
    let matching = |text: &str| HeartbeatRequest {
        topics: None,
        expression: Some(text.to_owned()),
        ..joining("a")
    };
    for (is_resolved, leaves) in [(true, true), (true, false), (false, true), (false, false)] {
        let mut rig = Rig::with_t();
        rig.told(matching("other.*"));
        if is_resolved {
            rig.work_off();
        }
        if leaves {
            rig.told(alive("a", -1));
        }
        for _ in 0..2 {
            rig.told(matching("t.*"));
            rig.work_off();
        }
        let (_, assignment) = rig.told(matching("t.*"));
        assert!(
            assignment.is_some_and(|it| it.contains_key(&id_of("t"))),
            "{is_resolved} {leaves}"
        );
    }
}

#[test]
fn members_choose_among_the_assignors_that_are_allowed() {
    let mut rig = Rig::with_t();
    let asks = |name: &str| HeartbeatRequest { assignor: Some(name.to_owned()), ..joining("a") };
    assert_eq!(rig.beat(asks("sticky")), Err(Refusal::UnsupportedAssignor));
    rig.told(joining("b"));
    assert_eq!(rig.described().assignor, "uniform");
    rig.told(asks("range"));
    assert_eq!(rig.described().assignor, "range");
    let mut settings = rig.settings;
    settings.consumer.assignors = [Some(super::super::assignor::Assignor::Range), None];
    let mut rig = Rig::new(settings);
    assert_eq!(rig.beat(asks("uniform")), Err(Refusal::UnsupportedAssignor));
}

fn commit(member_id: &str, generation: i32) -> CommitOffsets {
    let (group, member_id) = ("g".to_owned(), member_id.to_owned());
    let metadata = Arc::default();
    let offset =
        Committed { topic: "t".into(), partition: 0, offset: 5, leader_epoch: 0, metadata };
    CommitOffsets {
        caller: Caller { group, generation, member_id, instance_id: None },
        offsets: vec![offset],
        can_tell_epochs: true,
        ..CommitOffsets::default()
    }
}

#[test]
fn members_commit_with_the_epoch_that_they_have() {
    let mut rig = Rig::with_t();
    rig.settled_pair();
    let mut commits = |commit| rig.ask(Call::CommitOffsets(commit)).map(drop);
    assert_eq!(commits(commit("a", 2)), Ok(()));
    assert_eq!(commits(commit("a", 3)), Err(Refusal::StaleEpoch));
    assert_eq!(commits(commit("c", 2)), Err(Refusal::UnknownMember));
    assert_eq!(commits(commit("", -1)), Err(Refusal::UnknownMember), "as a tool");
    let old = CommitOffsets { can_tell_epochs: false, ..commit("a", 2) };
    assert_eq!(commits(old), Err(Refusal::UnsupportedVersion));
    let fetch = |member: Option<(&str, i32)>| {
        let member = member.map(|(id, epoch)| (id.to_owned(), epoch));
        Call::FetchOffsets(FetchOffsets { group: "g".to_owned(), partitions: None, member })
    };
    assert_eq!(rig.ask(fetch(Some(("a", 1)))), Err(Refusal::StaleEpoch));
    assert_eq!(rig.ask(fetch(Some(("c", 2)))), Err(Refusal::UnknownMember));
    for asker in [None, Some(("b", 2))] {
        assert!(
            matches!(rig.ask(fetch(asker)), Ok(GroupResponse::Offsets(found)) if found.len() == 1)
        );
    }
}

/// The partitions of "t" that a member may commit with this epoch.
fn committable(rig: &mut Rig, member_id: &str, epoch: i32) -> Assignment {
    of_t((0..4).filter(|partition| {
        let mut commit = commit(member_id, epoch);
        commit.offsets[0].partition = *partition;
        let refusal = rig.ask(Call::CommitOffsets(commit)).err();
        assert!(matches!(refusal, None | Some(Refusal::StaleEpoch)), "{refusal:?}");
        refusal.is_none()
    }))
}

#[test]
fn an_older_epoch_commits_only_partitions_that_the_member_has_owned_since_then() {
    let mut rig = Rig::with_t();
    let [kept, _] = rig.settled_pair();
    assert_eq!(committable(&mut rig, "a", 1), kept);
    assert_eq!(committable(&mut rig, "b", 1), of_t([]));
    let mut all = commit("a", 1);
    let offset = all.offsets.remove(0);
    all.offsets.extend((0..4).map(|partition| Committed { partition, ..offset.clone() }));
    assert_eq!(rig.ask(Call::CommitOffsets(all)), Err(Refusal::StaleEpoch));

    // "a" gets back the partitions that "b" had at epoch 2.
    rig.beat(alive("b", epoch::LEAVE)).expect("it leaves");
    assert_eq!(rig.told(alive("a", 2)), (3, Some(of_t(0..4))));
    for _ in 0..2 {
        for (epoch, expected) in [(0, of_t([])), (1, kept.clone()), (2, kept.clone())] {
            assert_eq!(committable(&mut rig, "a", epoch), expected, "epoch {epoch}");
        }
        rig.restart();
    }

    // A partition counts until the member has released it.
    rig.told(joining("c"));
    assert!(matches!(rig.told(alive("a", 3)), (3, Some(_))));
    assert_eq!(committable(&mut rig, "a", 2), kept);
}

#[test]
fn an_empty_group_takes_the_protocol_of_who_comes() {
    let mut rig = Rig::with_t();
    let mut offsets = commit("", -1);
    offsets.caller.member_id.clear();
    rig.ask(Call::CommitOffsets(offsets)).expect("committed");
    let listed = |rig: &mut Rig| match rig.ask(Call::List) {
        Ok(GroupResponse::Listed(groups)) => groups[0].group_type,
        other => panic!("{other:?}"),
    };
    let offset = |rig: &mut Rig| {
        let fetch = FetchOffsets { group: "g".to_owned(), ..FetchOffsets::default() };
        match rig.ask(Call::FetchOffsets(fetch)) {
            Ok(GroupResponse::Offsets(offsets)) => offsets[0].offset,
            other => panic!("{other:?}"),
        }
    };
    for _ in 0..2 {
        rig.told(joining("a"));
        for _ in 0..2 {
            assert_eq!((listed(&mut rig), offset(&mut rig)), (GroupType::Consumer, 5));
            assert_eq!(rig.ask(Call::Describe("g".to_owned())), Err(Refusal::NoSuchGroup));
            rig.restart();
        }
        rig.beat(alive("a", epoch::LEAVE)).expect("a member");
        let (ticket, member_id) = rig.join_new(&consumer());
        rig.pass(0);
        let joined = rig.joined(ticket);
        let led = rig.lead(&joined);
        assert_eq!(rig.part(led), Ok(member_id.clone()));
        for _ in 0..2 {
            assert_eq!((listed(&mut rig), offset(&mut rig)), (GroupType::Classic, 5));
            assert_eq!(rig.ask(Call::DescribeConsumers("g".into())), Err(Refusal::NoSuchGroup));
            rig.restart();
        }
        rig.leave(&member_id).expect("a member");
    }
    assert_eq!(rig.ask(Call::Delete("g".to_owned())), Ok(GroupResponse::Deleted));
    rig.restart();
    assert_eq!(rig.ask(Call::List), Ok(GroupResponse::Listed(Vec::new())));
}

#[test]
fn a_group_may_have_times_of_its_own() {
    let mut rig = Rig::with_t();
    let times = GroupSettings { session_timeout_ms: 50_000, heartbeat_interval_ms: 7_000 };
    rig.cluster.times.insert("g".to_owned(), times);
    rig.set_topic("other", 1);
    assert_eq!(rig.beat(joining("a")).map(|beaten| beaten.heartbeat_interval_ms), Ok(7_000));
    let elsewhere = HeartbeatRequest { group: "h".to_owned(), ..joining("a") };
    assert_eq!(rig.beat(elsewhere).map(|beaten| beaten.heartbeat_interval_ms), Ok(5_000));
    for restarts in [false, true] {
        if restarts {
            rig.restart();
        }
        rig.pass(49_999);
        assert_eq!(rig.told(alive("a", 1)), (1, None));
    }
    rig.pass(50_000);
    assert_eq!(rig.beat(alive("a", 1)), Err(Refusal::UnknownMember));
}
