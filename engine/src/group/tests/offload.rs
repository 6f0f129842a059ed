//! Assignments that are computed apart from their group: what members do meanwhile, and what an
//! answer is worth that comes late.

use super::{
    super::{
        State,
        assignor::Assignment,
        call::consumer::{HeartbeatRequest, epoch},
    },
    consumer::{alive, joining, of_t},
    *,
};

impl Rig {
    /// One with the topic "t" of four partitions that makes no assignment itself.
    fn elsewhere() -> Self {
        let mut rig = Self::new(Settings { assign_steps_max: 0, ..Settings::default() });
        rig.set_topic("t", 4);
        rig
    }
}

#[test]
fn members_go_on_with_what_there_is_until_the_answer_comes() {
    let mut rig = Rig::elsewhere();
    let first = rig.told(joining("a"));
    assert_eq!(first, (1, Some(Assignment::new())), "the epoch 0 would have it join again");
    assert_eq!(rig.described().state, State::Assigning);
    assert_eq!(rig.told(alive("a", 1)), (1, None));
    rig.work_off();
    assert_eq!(rig.told(alive("a", 1)), (2, Some(of_t(0..4))));
    assert_eq!(rig.described().state, State::Stable);
    assert!(rig.work.is_empty());
}

/// A group whose members come and go faster than it is assigned would else never have anything.
#[test]
fn an_answer_that_the_group_outran_holds_until_the_next_one() {
    let mut rig = Rig::elsewhere();
    rig.told(joining("a"));
    assert_eq!(rig.told(joining("b")), (1, Some(Assignment::new())));
    assert_eq!(rig.work.len(), 1, "one after the other");
    rig.work_off();
    assert_eq!(rig.work.len(), 1, "b has come since");
    assert_eq!(rig.told(alive("a", 1)), (2, Some(of_t(0..4))));
    assert_eq!(rig.told(alive("b", 1)), (2, None));
    rig.work_off();
    let (epoch, kept) = rig.told(alive("a", 2));
    let kept = kept.map(|kept| kept[&id_of("t")].len());
    assert_eq!((epoch, kept), (2, Some(2)), "it is to give up two");
}

#[test]
fn an_answer_to_a_group_that_is_gone_is_not_taken_by_the_next_one() {
    let mut rig = Rig::elsewhere();
    rig.told(joining("a"));
    let late = std::mem::take(&mut rig.work);
    rig.beat(alive("a", epoch::LEAVE)).expect("a member");
    assert_eq!(rig.ask(Call::Delete("g".to_owned())), Ok(GroupResponse::Deleted));
    late.iter().cloned().for_each(|work| rig.finish(work));
    rig.told(joining("b"));
    let records = rig.log.len();
    late.into_iter().for_each(|work| rig.finish(work));
    assert_eq!(rig.log.len(), records);
    rig.work_off();
    assert_eq!(rig.told(alive("b", 1)), (2, Some(of_t(0..4))));
}

#[test]
fn the_next_process_of_a_static_member_has_what_was_meant_for_the_last_one() {
    let mut rig = Rig::elsewhere();
    let named = |beat| HeartbeatRequest { instance_id: Some("one".to_owned()), ..beat };
    rig.told(named(joining("a")));
    rig.beat(named(alive("a", epoch::LEAVE_FOR_NOW))).expect("a member");
    rig.told(named(joining("a2")));
    rig.work_off();
    assert_eq!(rig.told(named(alive("a2", 1))), (2, Some(of_t(0..4))));
    rig.restart();
    assert_eq!(rig.told(named(alive("a2", 2))), (2, None));
}

#[test]
fn a_restart_asks_anew() {
    let mut rig = Rig::elsewhere();
    rig.told(joining("a"));
    rig.restart();
    assert_eq!(rig.told(alive("a", 1)), (1, None));
    rig.work_off();
    assert_eq!(rig.told(alive("a", 1)), (2, Some(of_t(0..4))));
}
