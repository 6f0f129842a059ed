//! One generation after the other.

use super::*;

#[test]
fn the_first_members_wait_for_others_and_the_first_leads() {
    let mut rig = Rig::new(Settings::default());
    let (first, leader) = rig.join_new(&consumer());
    rig.pass(2_900);
    let (second, _) = rig.join_new(&consumer());
    rig.pass(2_900);
    assert!(rig.answers.is_empty(), "the newcomer made it longer");
    rig.pass(200);
    let (first, second) = (rig.joined(first), rig.joined(second));
    assert_eq!((first.generation, second.generation), (1, 1));
    assert_eq!((&first.leader, &second.leader), (&leader, &leader));
    assert_eq!((first.members.len(), second.members.len()), (2, 0));
    assert_eq!(first.protocol.as_deref(), Some("range"));
    assert_eq!(first.members[0].metadata, reads_t());
}

#[test]
fn newcomers_make_the_first_wait_no_longer_than_the_rebalance_timeout() {
    let mut rig = Rig::new(Settings::default());
    let join = Join { rebalance_timeout_ms: 7_000, ..consumer() };
    let mut tickets = vec![rig.join_new(&join).0];
    for _ in 0..8 {
        rig.pass(1_000);
        tickets.push(rig.join_new(&join).0);
    }
    let answered = tickets.into_iter().filter(|ticket| rig.answers.contains_key(ticket)).count();
    assert_eq!(answered, 7, "those that came within 7 s");
}

#[test]
fn a_newcomer_has_all_join_again() {
    let mut rig = Rig::quick();
    let (leader, follower) = rig.pair();
    assert_eq!((leader.generation, follower.generation), (2, 2));
    assert_eq!(leader.members.len(), 2);
    assert_eq!((rig.heartbeat(&leader), rig.heartbeat(&follower)), (Ok(()), Ok(())));
    let stale = Joined { generation: 1, ..leader };
    assert_eq!(rig.heartbeat(&stale), Err(Refusal::IllegalGeneration));
}

/// It read on until its next heartbeat, and the newcomer waited for that.
#[test]
fn who_is_not_told_yet_of_its_part_joins_again_at_once() {
    let mut rig = Rig::quick();
    rig.is_log_slow = true;
    let (first, leader) = rig.join_new(&consumer());
    rig.pass(0);
    let joined = rig.joined(first);
    let led = rig.lead(&joined);
    let (second, _) = rig.join_new(&consumer());
    assert_eq!(rig.part(led), Err(Refusal::RebalanceInProgress));
    let again = Join { member_id: leader, ..consumer() };
    let first = rig.call(Call::Join(Box::new(again)));
    let (leader, follower) = (rig.joined(first), rig.joined(second));
    assert_eq!((leader.generation, follower.generation), (2, 2));
    let (waiting, led) = (rig.sync(&follower, Vec::new()), rig.lead(&leader));
    assert_eq!(rig.part(waiting), Ok(follower.member_id));
    rig.leave(&leader.member_id).expect("an answer");
    assert_eq!(rig.part(led), Err(Refusal::UnknownMember));
}

#[test]
fn who_is_silent_goes_and_who_leaves_goes_at_once() {
    let mut rig = Rig::quick();
    let (leader, follower) = rig.pair();
    for _ in 0..4 {
        rig.pass(3_000);
        let _ = rig.heartbeat(&leader);
    }
    assert_eq!(rig.heartbeat(&follower), Err(Refusal::UnknownMember));
    assert_eq!(rig.heartbeat(&leader), Err(Refusal::RebalanceInProgress));
    let again = Join { member_id: leader.member_id.clone(), ..consumer() };
    let ticket = rig.call(Call::Join(Box::new(again)));
    let alone = rig.joined(ticket);
    assert_eq!((alone.generation, alone.members.len()), (3, 1));
    assert_eq!(rig.leave(&leader.member_id), Ok(GroupResponse::Left(vec![Ok(())])));
    assert_eq!(
        rig.leave(&leader.member_id),
        Ok(GroupResponse::Left(vec![Err(Refusal::UnknownMember)]))
    );
    let described = rig.ask(Call::Describe("g".to_owned()));
    let Ok(GroupResponse::Described(described)) = described else { panic!("{described:?}") };
    assert_eq!((described.state.name(), described.members.len()), ("Empty", 0));
}

/// A member of the old generation that does not come back is waited for as long as it said.
#[test]
fn a_rebalance_ends_without_those_who_do_not_come() {
    let mut rig = Rig::quick();
    let (leader, follower) = rig.pair();
    let (third, _) = rig.join_new(&consumer());
    let again = Join { member_id: leader.member_id, ..consumer() };
    let first = rig.call(Call::Join(Box::new(again)));
    for _ in 0..19 {
        rig.pass(3_000);
        // It is alive, but busy with what it has.
        assert_eq!(rig.heartbeat(&follower), Err(Refusal::RebalanceInProgress));
    }
    assert!(rig.answers.is_empty());
    rig.pass(3_000);
    assert_eq!(rig.joined(first).members.len(), 2);
    assert_eq!(rig.joined(third).generation, 3);
    assert_eq!(rig.heartbeat(&follower), Err(Refusal::UnknownMember));
}

#[test]
fn a_follower_that_missed_its_answer_gets_it_again_and_a_leader_starts_anew() {
    let mut rig = Rig::quick();
    let (leader, follower) = rig.pair();
    let again = |joined: &Joined| {
        Call::Join(Box::new(Join { member_id: joined.member_id.clone(), ..consumer() }))
    };
    let ticket = rig.call(again(&follower));
    assert_eq!(rig.joined(ticket), follower, "nothing has changed");
    let first = rig.call(again(&leader));
    assert!(!rig.answers.contains_key(&first), "it wants a new assignment");
    let second = rig.call(again(&follower));
    assert_eq!((rig.joined(first).generation, rig.joined(second).generation), (3, 3));
}

#[test]
fn who_never_asks_for_its_part_goes() {
    let mut rig = Rig::quick();
    let (first, _) = rig.join_new(&consumer());
    let joined = rig.joined(first);
    for _ in 0..21 {
        rig.pass(3_000);
        let _ = rig.heartbeat(&joined);
    }
    assert_eq!(rig.heartbeat(&joined), Err(Refusal::UnknownMember));
}

/// While the leader computes, a newcomer or a leaver makes what it hands in worthless.
#[test]
fn an_assignment_of_members_that_are_not_the_groups_is_not_taken() {
    let mut rig = Rig::quick();
    let (leader, follower) = rig.pair();
    let (_, third) = rig.join_new(&consumer());
    let again = Join { member_id: follower.member_id.clone(), ..consumer() };
    let waiting = rig.call(Call::Join(Box::new(again)));
    let led = rig.lead(&leader);
    assert_eq!(rig.part(led), Err(Refusal::RebalanceInProgress));
    rig.leave(&leader.member_id).expect("an answer");
    let next = rig.joined(waiting);
    assert_eq!((next.leader.as_str(), next.members.len()), (&*follower.member_id, 2));
    let led = rig.lead(&next);
    assert_eq!(rig.part(led), Ok(follower.member_id), "of its own generation it is");
    assert_eq!(rig.leave(&third), Ok(GroupResponse::Left(vec![Ok(())])));
}

#[test]
fn the_protocol_is_one_that_all_speak_and_most_prefer() {
    let mut rig = Rig::new(Settings::default());
    let speaks = |names: &[&str]| Join {
        protocols: names.iter().map(|name| ((*name).to_owned(), reads_t())).collect(),
        ..consumer()
    };
    let lists: [&[&str]; 3] = [&["a", "b", "c"], &["b", "c"], &["c", "b", "a"]];
    let tickets = lists.map(|names| rig.join_new(&speaks(names)).0);
    let refused = rig.ask(Call::Join(Box::new(speaks(&["a"]))));
    assert_eq!(refused, Err(Refusal::InconsistentProtocol));
    let other_kind = Join { protocol_type: "connect".to_owned(), ..speaks(&["b"]) };
    let refused = rig.ask(Call::Join(Box::new(other_kind)));
    assert_eq!(refused, Err(Refusal::InconsistentProtocol));
    rig.pass(10_000);
    for ticket in tickets {
        assert_eq!(rig.joined(ticket).protocol.as_deref(), Some("b"));
    }
}

#[test]
fn what_a_group_does_not_allow_is_refused() {
    let mut rig =
        Rig::new(Settings { max_size: 2, initial_rebalance_delay_ms: 0, ..Settings::default() });
    let refuse = |rig: &mut Rig, join: Join| rig.ask(Call::Join(Box::new(join))).expect_err("no");
    let nameless = Join { group: String::new(), ..consumer() };
    assert_eq!(refuse(&mut rig, nameless), Refusal::InvalidGroupId);
    for session_timeout_ms in [5_999, 1_800_001, -1] {
        let join = Join { session_timeout_ms, ..consumer() };
        assert_eq!(refuse(&mut rig, join), Refusal::InvalidSessionTimeout);
    }
    let unknown = Join { member_id: "x".to_owned(), ..consumer() };
    assert_eq!(refuse(&mut rig, unknown), Refusal::UnknownMember);
    let speechless = Join { protocols: Vec::new(), ..consumer() };
    assert_eq!(refuse(&mut rig, speechless), Refusal::InconsistentProtocol);
    assert_eq!(
        rig.ask(Call::List),
        Ok(GroupResponse::Listed(Vec::new())),
        "none of it made a group"
    );
    rig.pair();
    assert_eq!(refuse(&mut rig, consumer()), Refusal::GroupIsFull);
}

/// Ids that were given and not used hold up a generation no longer than a session.
#[test]
fn an_id_that_nobody_uses_is_forgotten() {
    let mut rig = Rig::quick();
    let (leader, _) = rig.pair();
    let refused = rig.ask(Call::Join(Box::new(consumer())));
    assert!(matches!(refused, Err(Refusal::MemberIdRequired(_))));
    assert_eq!(rig.heartbeat(&leader), Ok(()), "it may never come");
    let Err(Refusal::MemberIdRequired(id)) = refused else { return };
    rig.pass(10_000);
    let late = Join { member_id: id, ..consumer() };
    assert_eq!(rig.ask(Call::Join(Box::new(late))), Err(Refusal::UnknownMember));
}

#[test]
fn members_go_on_after_a_restart_and_the_dead_do_not() {
    let mut rig = Rig::quick();
    let (leader, follower) = rig.pair();
    rig.restart();
    for _ in 0..4 {
        assert_eq!(rig.heartbeat(&leader), Ok(()), "no new generation");
        rig.pass(2_400);
    }
    rig.pass(500);
    assert_eq!(rig.heartbeat(&follower), Err(Refusal::UnknownMember));
    assert_eq!(rig.heartbeat(&leader), Err(Refusal::RebalanceInProgress));
}

/// The others waited for it until their time was up.
#[test]
fn a_member_that_finds_its_group_full_is_none_any_more() {
    let mut rig = Rig::quick();
    let (leader, follower) = rig.pair();
    rig.settings.max_size = 1;
    rig.restart();
    let again = |joined: &Joined| {
        Call::Join(Box::new(Join { member_id: joined.member_id.clone(), ..consumer() }))
    };
    let first = rig.call(again(&leader));
    assert!(!rig.answers.contains_key(&first), "it waits for the other one");
    assert_eq!(rig.ask(again(&follower)), Err(Refusal::GroupIsFull));
    assert_eq!(rig.joined(first).members.len(), 1);
    assert_eq!(rig.heartbeat(&follower), Err(Refusal::UnknownMember));
}

/// A follower that asked later had its part of an assignment that no restart would find.
#[test]
fn an_assignment_too_large_for_its_record_is_nobodys() {
    let settings = Settings { record_bytes_max: 1_000, ..Rig::quick().settings };
    let mut rig = Rig::new(settings);
    let (leader, follower) = rig.pair();
    let again = |joined: &Joined| {
        Call::Join(Box::new(Join { member_id: joined.member_id.clone(), ..consumer() }))
    };
    let tickets = [&leader, &follower].map(|joined| rig.call(again(joined)));
    let [leader, follower] = tickets.map(|ticket| rig.joined(ticket));
    let (records, part) = (rig.log.len(), |bytes: usize| Opaque::from(vec![7; bytes]));
    let parts =
        vec![(leader.member_id.clone(), part(1_000)), (follower.member_id.clone(), part(1))];
    let led = rig.sync(&leader, parts);
    assert_eq!(rig.part(led), Err(Refusal::GroupTooLarge));
    assert_eq!(rig.log.len(), records);
    let late = rig.sync(&follower, Vec::new());
    assert_eq!(rig.part(late), Err(Refusal::RebalanceInProgress));
    let tickets = [&leader, &follower].map(|joined| rig.call(again(joined)));
    let [leader, _] = tickets.map(|ticket| rig.joined(ticket));
    let led = rig.lead(&leader);
    assert_eq!(rig.part(led), Ok(leader.member_id), "a shorter one is taken");
}
