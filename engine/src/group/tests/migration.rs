//! Groups that change from the classic to the consumer protocol with their members, and back.

use super::{
    super::{
        assignor::Assignment,
        call::{
            CommitOffsets, Committed, GroupType,
            consumer::{HeartbeatRequest, epoch},
        },
        subscription::{Named, parse_assignment, write_assignment},
    },
    consumer::{joining, of_t},
    *,
};

fn named(partitions: impl IntoIterator<Item = i32>) -> Named {
    [("t".to_owned(), partitions.into_iter().collect())].into_iter().collect()
}

impl Rig {
    /// A classic group whose only member has the four partitions of "t".
    fn with_older(settings: Settings) -> (Self, Joined) {
        let mut rig = Self::new(Settings { initial_rebalance_delay_ms: 0, ..settings });
        rig.set_topic("t", 4);
        let (ticket, member_id) = rig.join_new(&consumer());
        rig.pass(0);
        let joined = rig.joined(ticket);
        let all = Opaque::from(write_assignment(1, &named(0..4)));
        let ticket = rig.sync(&joined, vec![(member_id, all)]);
        assert_eq!(rig.partitions(ticket), named(0..4));
        (rig, joined)
    }

    fn partitions(&mut self, ticket: Ticket) -> Named {
        match self.answer(ticket) {
            Ok(GroupResponse::Synced(synced)) => {
                parse_assignment(&synced.assignment).expect("readable")
            }
            other => panic!("{other:?}"),
        }
    }

    /// A known member joins again and takes its part.
    fn join_again(&mut self, joined: &Joined) -> (Joined, Named) {
        let join = Join { member_id: joined.member_id.clone(), ..consumer() };
        let ticket = self.call(Call::Join(Box::new(join)));
        let joined = self.joined(ticket);
        let ticket = self.sync(&joined, Vec::new());
        (joined, self.partitions(ticket))
    }

    fn group_type(&mut self) -> GroupType {
        match self.ask(Call::List) {
            Ok(GroupResponse::Listed(groups)) => groups[0].group_type,
            other => panic!("{other:?}"),
        }
    }
}

/// A sign of life of the member "new".
fn alive(epoch: i32) -> HeartbeatRequest {
    let (owned, topics, rebalance_timeout_ms) = (None, None, None);
    HeartbeatRequest { epoch, owned, topics, rebalance_timeout_ms, ..joining("new") }
}

#[test]
fn a_group_goes_over_to_the_newer_protocol_and_back() {
    let (mut rig, old) = Rig::with_older(Settings::default());
    let beaten = rig.beat(joining("new")).expect("the group takes it in");
    assert_eq!((beaten.epoch, beaten.assignment), (2, Some(Assignment::new())));
    assert_eq!(rig.group_type(), GroupType::Consumer);
    rig.restart();
    assert_eq!(rig.heartbeat(&old), Err(Refusal::RebalanceInProgress));
    let (old, kept) = rig.join_again(&old);
    assert_eq!((old.generation, old.protocol.as_deref()), (2, Some("range")));
    assert_eq!(kept["t"].len(), 2);
    assert_eq!(rig.heartbeat(&old), Ok(()));
    let rest = rig.beat(alive(2)).expect("a member").assignment.expect("two are free");
    assert!(rest[&id_of("t")].is_disjoint(&kept["t"]) && rest[&id_of("t")].len() == 2);
    let offset = Committed {
        topic: "t".into(),
        partition: 0,
        offset: 1,
        leader_epoch: 0,
        metadata: Arc::default(),
    };
    let commit =
        CommitOffsets { caller: caller(&old), offsets: vec![offset], ..CommitOffsets::default() };
    assert_eq!(rig.ask(Call::CommitOffsets(commit)), Ok(GroupResponse::Committed(vec![Ok(())])));
    rig.restart();
    assert_eq!(rig.heartbeat(&old), Ok(()));

    rig.beat(alive(epoch::LEAVE)).expect("a member");
    assert_eq!(rig.group_type(), GroupType::Classic);
    assert_eq!(rig.heartbeat(&old), Err(Refusal::RebalanceInProgress));
    let join = Join { member_id: old.member_id.clone(), ..consumer() };
    let ticket = rig.call(Call::Join(Box::new(join)));
    let joined = rig.joined(ticket);
    assert_eq!((joined.generation, &joined.leader), (3, &old.member_id), "it assigns by itself");
}

#[test]
fn members_that_wait_for_a_rebalance_are_called_to_the_new_group() {
    let (mut rig, old) = Rig::with_older(Settings::default());
    let (waiting, _) = rig.join_new(&consumer());
    rig.beat(joining("new")).expect("the group takes it in");
    assert_eq!(rig.answer(waiting), Err(Refusal::RebalanceInProgress));
    assert_eq!(rig.heartbeat(&old), Err(Refusal::RebalanceInProgress));
}

#[test]
fn groups_that_cannot_change_are_left_alone() {
    let mut settings = Settings::default();
    settings.consumer.migration.can_upgrade = false;
    let (mut rig, old) = Rig::with_older(settings);
    assert_eq!(rig.beat(joining("new")), Err(Refusal::NoSuchGroup));
    assert_eq!(rig.heartbeat(&old), Ok(()));
    // What the leader gave them is nothing that another could keep.
    let mut rig = Rig::quick();
    let (leader, _) = rig.pair();
    assert_eq!(rig.beat(joining("new")), Err(Refusal::NoSuchGroup));
    assert_eq!(rig.heartbeat(&leader), Ok(()));

    settings.consumer.migration.can_upgrade = true;
    settings.consumer.migration.can_downgrade = false;
    let (mut rig, old) = Rig::with_older(settings);
    rig.beat(joining("new")).expect("the group takes it in");
    rig.beat(alive(epoch::LEAVE)).expect("a member");
    assert_eq!(rig.group_type(), GroupType::Consumer);
    assert_eq!(rig.heartbeat(&old), Err(Refusal::RebalanceInProgress));
    let (old, all) = rig.join_again(&old);
    assert_eq!((all, rig.heartbeat(&old)), (named(0..4), Ok(())));
}

#[test]
fn an_older_process_takes_the_place_of_the_last_newer_one() {
    let mut rig = Rig::quick();
    rig.set_topic("t", 4);
    let instance_id = Some("one".to_owned());
    let beat = HeartbeatRequest { instance_id: instance_id.clone(), ..joining("new") };
    let beaten = rig.beat(beat).expect("a new group");
    assert_eq!(beaten.assignment, Some(of_t(0..4)));
    let join = Join { instance_id, must_know_its_id: false, ..consumer() };
    let ticket = rig.call(Call::Join(Box::new(join)));
    let joined = rig.joined(ticket);
    assert_eq!((rig.group_type(), joined.generation), (GroupType::Classic, 1));
    let ticket = rig.sync(&joined, Vec::new());
    assert_eq!(rig.partitions(ticket), named(0..4), "without a rebalance");
    rig.restart();
    assert_eq!(rig.heartbeat(&joined), Ok(()));
}
