//! What members take is bounded, whatever they say and however many groups they make.

use super::{
    super::{Memory, call::consumer::HeartbeatRequest},
    consumer::joining,
    *,
};

const ROOM_BYTES: usize = 1 << 20;

/// A coordinator with little memory for members.
pub(super) fn small() -> (Rig, Memory) {
    let (mut rig, memory) = (Rig::quick(), Memory::new(ROOM_BYTES));
    rig.coordinator = Coordinator::new(rig.settings).sharing(memory.clone());
    rig.coordinator.begin(rig.now);
    (rig, memory)
}

/// The only member of a group of its own, which says so many bytes of itself.
fn talkative(group: &str, bytes: usize) -> Join {
    let protocols = vec![("range".to_owned(), vec![0; bytes].into())];
    Join { group: group.to_owned(), protocols, must_know_its_id: false, ..consumer() }
}

/// A member of the consumer protocol that names so many topics, in a group of its own.
fn well_read(group: &str, topics: usize) -> HeartbeatRequest {
    let topics = (0..topics).map(|number| format!("{number:0>200}")).collect();
    HeartbeatRequest { group: group.to_owned(), topics: Some(topics), ..joining("a") }
}

fn ask(rig: &mut Rig, join: Join) -> Outcome {
    rig.ask(Call::Join(Box::new(join)))
}

/// Each kept up to 1 MiB until its session ended, in as many groups as a client liked.
#[test]
fn there_are_no_more_members_than_memory_for_them() {
    let (mut rig, memory) = small();
    let mut outcomes =
        (0..50).map(|group| ask(&mut rig, talkative(&group.to_string(), ROOM_BYTES / 10 - 2_000)));
    let Some(Ok(GroupResponse::Joined(first))) = outcomes.next() else { panic!("there is room") };
    let (taken, refused): (Vec<_>, Vec<_>) = outcomes.partition(Outcome::is_ok);
    assert_eq!(taken.len(), 9);
    assert!(refused.iter().all(|outcome| outcome == &Err(Refusal::NoMemory)));
    assert!(memory.held_bytes() <= ROOM_BYTES);
    let again = |bytes| Join { member_id: first.member_id.clone(), ..talkative("0", bytes) };
    assert!(ask(&mut rig, again(ROOM_BYTES / 10 - 2_000)).is_ok(), "who is there goes on");
    assert_eq!(ask(&mut rig, again(ROOM_BYTES / 5)), Err(Refusal::NoMemory), "and takes no more");
    rig.pass(60_000);
    assert_eq!(memory.held_bytes(), 0, "their sessions are over");
    assert!(ask(&mut rig, talkative("0", ROOM_BYTES / 2)).is_ok());
}

#[test]
fn ids_that_nobody_uses_are_bounded_as_well() {
    let (mut rig, memory) = small();
    let join = Join { client_id: "x".repeat(10_000), ..consumer() };
    let given = (0..1_000).take_while(|_| {
        let outcome = ask(&mut rig, join.clone());
        matches!(outcome, Err(Refusal::MemberIdRequired(_)))
    });
    let given = given.count();
    assert!((50..100).contains(&given), "{given}");
    rig.pass(SESSION_MS.unsigned_abs().into());
    assert_eq!(memory.held_bytes(), 0);
}

#[test]
fn parts_count_and_so_do_members_out_of_the_log() {
    let (mut rig, memory) = small();
    let outcome = ask(&mut rig, Join { must_know_its_id: false, ..consumer() });
    let Ok(GroupResponse::Joined(joined)) = outcome else { panic!("{outcome:?}") };
    let part = |bytes: usize| vec![(joined.member_id.clone(), vec![0; bytes].into())];
    let refused = rig.sync(&joined, part(ROOM_BYTES));
    assert_eq!(rig.part(refused), Err(Refusal::NoMemory));
    let led = rig.sync(&joined, part(ROOM_BYTES / 2));
    assert!(rig.part(led).is_ok());
    let held_bytes = memory.held_bytes();
    assert!(held_bytes > ROOM_BYTES / 2);
    let mut next = Coordinator::new(rig.settings).sharing(memory.clone());
    for record in &rig.log {
        next.replay(&record.key, record.value.as_deref()).expect("as written");
    }
    next.begin(rig.now);
    assert_eq!(memory.held_bytes(), 2 * held_bytes);
    drop(next);
    assert_eq!(memory.held_bytes(), held_bytes);
}

#[test]
fn members_of_the_consumer_protocol_count_as_well() {
    let (mut rig, memory) = small();
    let taken = (0..50).take_while(|group| match rig.beat(well_read(&group.to_string(), 400)) {
        Ok(_) => true,
        Err(refusal) => {
            assert_eq!(refusal, Refusal::NoMemory);
            false
        }
    });
    let taken = taken.count();
    assert!((8..12).contains(&taken), "{taken}");
    assert!(rig.beat(well_read("0", 400)).is_ok(), "who is there goes on");
    rig.pass(60_000);
    assert_eq!(memory.held_bytes(), 0, "their sessions are over");
    assert!(rig.beat(well_read("0", 400)).is_ok());
    let held_bytes = memory.held_bytes();
    let mut next = Coordinator::new(rig.settings).sharing(memory.clone());
    for record in &rig.log {
        next.replay(&record.key, record.value.as_deref()).expect("as written");
    }
    next.begin(rig.now);
    assert_eq!(memory.held_bytes(), 2 * held_bytes);
}

/// A record that no log takes would end the coordinator for all of its groups.
#[test]
fn what_no_record_can_hold_is_refused_or_not_remembered() {
    let mut rig = Rig::new(Settings { record_bytes_max: 10_000, ..Settings::default() });
    assert_eq!(rig.beat(well_read("g", 100)), Err(Refusal::GroupTooLarge));
    assert!(rig.log.is_empty());
    (0..100).for_each(|number| rig.set_topic(&format!("{number:0>200}"), 1));
    let all = HeartbeatRequest { topics: None, expression: Some("0.*".to_owned()), ..joining("a") };
    assert!(rig.beat(all).is_ok());
    rig.work_off();
    let longest = rig.log.iter().map(Record::bytes).max();
    assert!(longest.is_some_and(|bytes| bytes <= 10_000), "{longest:?}");
}

/// The leader could not be told of such a member, and the group never had an assignment again.
#[test]
fn the_id_of_a_member_fits_a_string_whatever_it_calls_itself() {
    let longest = "\u{20ac}".repeat(32_767 / 3);
    let by_client = Join { client_id: longest.clone(), ..talkative("g", 0) };
    for join in [by_client, Join { instance_id: Some(longest), ..talkative("g", 0) }] {
        let Ok(GroupResponse::Joined(joined)) = ask(&mut Rig::quick(), join) else {
            panic!("refused")
        };
        assert!(i16::try_from(joined.member_id.len()).is_ok());
    }
}
