//! Static members (KIP-345): who comes back under its instance id takes up where it was.

use super::*;

fn static_member(instance_id: &str) -> Join {
    Join { instance_id: Some(instance_id.to_owned()), must_know_its_id: false, ..consumer() }
}

/// A stable group of the static members "a", which leads, and "b".
fn pair(rig: &mut Rig) -> (Joined, Joined) {
    let first = rig.call(Call::Join(Box::new(static_member("a"))));
    let second = rig.call(Call::Join(Box::new(static_member("b"))));
    rig.pass(10_000);
    let (leader, follower) = (rig.joined(first), rig.joined(second));
    let waiting = rig.sync(&follower, Vec::new());
    let led = rig.lead(&leader);
    assert_eq!(rig.part(led), Ok(leader.member_id.clone()));
    assert_eq!(rig.part(waiting), Ok(follower.member_id.clone()));
    (leader, follower)
}

#[test]
fn one_that_comes_back_keeps_its_part_and_bothers_nobody() {
    let mut rig = Rig::new(Settings::default());
    let (leader, follower) = pair(&mut rig);
    assert!(follower.member_id.starts_with("b-"), "{}", follower.member_id);
    let ticket = rig.call(Call::Join(Box::new(static_member("b"))));
    let back = rig.joined(ticket);
    assert_eq!(back.generation, follower.generation);
    assert_ne!(back.member_id, follower.member_id);
    let ticket = rig.sync(&back, Vec::new());
    assert_eq!(rig.part(ticket), Ok(follower.member_id.clone()), "the part that it had");
    assert_eq!(rig.heartbeat(&leader), Ok(()));
    let mut old = caller(&follower);
    old.instance_id = Some("b".to_owned());
    assert_eq!(rig.ask(Call::Heartbeat(old)), Err(Refusal::FencedInstance));
    rig.restart();
    assert_eq!(rig.heartbeat(&back), Ok(()), "the log knows its new id");
}

#[test]
fn a_leader_that_comes_back_does_not_assign_anew() {
    let mut rig = Rig::new(Settings::default());
    let (leader, _) = pair(&mut rig);
    let ticket = rig.call(Call::Join(Box::new(static_member("a"))));
    let back = rig.joined(ticket);
    assert_eq!((&back.leader, back.members.len()), (&leader.member_id, 0), "it is told to follow");
    let modern = Join { can_skip_assignment: true, ..static_member("a") };
    let ticket = rig.call(Call::Join(Box::new(modern)));
    let back = rig.joined(ticket);
    assert_eq!((&back.leader, back.members.len()), (&back.member_id, 2));
    assert!(back.skip_assignment);
    let ticket = rig.sync(&back, Vec::new());
    assert_eq!(rig.part(ticket), Ok(leader.member_id));
}

#[test]
fn one_that_is_away_keeps_its_place_until_its_session_ends() {
    let mut rig = Rig::new(Settings::default());
    let (leader, follower) = pair(&mut rig);
    let again = Join { member_id: leader.member_id, ..static_member("a") };
    let ticket = rig.call(Call::Join(Box::new(again)));
    let mut answered = None;
    for _ in 0..30 {
        rig.pass(3_000);
        answered = answered.or_else(|| rig.answers.remove(&ticket));
    }
    let Some(Ok(GroupResponse::Joined(joined))) = answered else { panic!("{answered:?}") };
    assert_eq!(joined.members.len(), 1, "it was silent for longer than its session");
    let caller = Caller { instance_id: Some("b".to_owned()), ..caller(&follower) };
    assert_eq!(rig.ask(Call::Heartbeat(caller)), Err(Refusal::UnknownMember));
}

#[test]
fn a_tool_removes_one_by_its_instance_id() {
    let mut rig = Rig::new(Settings::default());
    let (leader, _) = pair(&mut rig);
    let leaver = |instance_id: &str| Leaver {
        member_id: String::new(),
        instance_id: Some(instance_id.to_owned()),
    };
    let members = vec![leaver("b"), leaver("c")];
    let outcome = rig.ask(Call::Leave(Leave { group: "g".to_owned(), members }));
    assert_eq!(outcome, Ok(GroupResponse::Left(vec![Ok(()), Err(Refusal::UnknownMember)])));
    assert_eq!(rig.heartbeat(&leader), Err(Refusal::RebalanceInProgress));
}

/// All are static and none comes: they are looked for again and again, without haste, whatever
/// timeout they named.
#[test]
fn a_group_of_absent_members_finds_rest() {
    let mut rig = Rig::new(Settings::default());
    let hasty = |id: &str| Join { rebalance_timeout_ms: 0, ..static_member(id) };
    let ticket = rig.call(Call::Join(Box::new(hasty("a"))));
    let joined = rig.joined(ticket);
    let led = rig.lead(&joined);
    assert_eq!(rig.part(led), Ok(joined.member_id));
    let ticket = rig.call(Call::Join(Box::new(hasty("b"))));
    rig.pass(60_000);
    assert!(rig.answers.contains_key(&ticket));
    assert_eq!(rig.coordinator.wake_at_ms().map(|at_ms| at_ms > rig.now.monotonic_ms), Some(true));
}
