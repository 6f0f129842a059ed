//! Consumer groups on a shard over the fake disk: what the log keeps, and who is answered when.

use std::rc::Rc;

use super::{
    shortage::{NEW_ORDERS, ORDERS, World, partition_of},
    *,
};
use crate::{
    batch::{BatchBuilder, BatchOptions, NewRecord},
    group::{
        OFFSETS_TOPIC, State,
        assignor::Assignment,
        call::{
            Call, Caller, CommitOffsets, Committed, FetchOffsets, GroupResponse, Join as JoinGroup,
            Joined, Opaque, Outcome, Refusal, Sync, consumer::HeartbeatRequest,
        },
        record,
    },
    io::{
        Spawn,
        buf::Slice,
        fake::{FakeEnv, FaultPoint},
    },
    types::LeaderEpoch,
};

const OFFSETS: TopicId = TopicId([0x0f; 16]);
const READERS: &str = "readers";

/// A broker with the topics "orders" and `__consumer_offsets`.
fn world() -> World {
    let mut world = World::new();
    world.create_named("orders", ORDERS);
    world.create_named(OFFSETS_TOPIC, OFFSETS);
    world
}

/// The place of the answer to a call.
type Place = Rc<std::cell::RefCell<Option<Outcome>>>;

/// Calls the group's coordinator, without waiting for its answer.
fn begin(world: &World, call: Call) -> Place {
    let place = send(world, call);
    world.sim.settle();
    place
}

/// The same, while nothing happens yet.
fn send(world: &World, call: Call) -> Place {
    let (place, shard) = (Place::default(), world.shard.clone());
    let answer = place.clone();
    world.sim.env().spawn(async move {
        let outcome = shard.call_group(partition_of(OFFSETS), call).await;
        *answer.borrow_mut() = Some(outcome);
    });
    place
}

fn ask(world: &World, call: Call) -> Outcome {
    let shard = world.shard.clone();
    world.sim.block_on(async move { shard.call_group(partition_of(OFFSETS), call).await })
}

fn offset_of(topic: &str, offset: i64) -> Committed {
    let metadata = Arc::default();
    Committed { topic: topic.into(), partition: 0, offset, leader_epoch: -1, metadata }
}

/// A commit of a consumer that is no member.
fn commit(topic: &str, offset: i64) -> Call {
    let caller = Caller { group: READERS.to_owned(), generation: -1, ..Caller::default() };
    let offsets = vec![offset_of(topic, offset)];
    Call::CommitOffsets(CommitOffsets { caller, offsets, ..CommitOffsets::default() })
}

fn done() -> Outcome {
    Ok(GroupResponse::Committed(vec![Ok(())]))
}

fn fetch() -> Call {
    Call::FetchOffsets(FetchOffsets { group: READERS.to_owned(), ..FetchOffsets::default() })
}

/// All that the group has committed.
fn committed(world: &World) -> Vec<Committed> {
    match ask(world, fetch()) {
        Ok(GroupResponse::Offsets(offsets)) => offsets,
        other => panic!("{other:?}"),
    }
}

fn join(group: &str) -> Call {
    Call::Join(Box::new(JoinGroup {
        group: group.to_owned(),
        session_timeout_ms: 10_000,
        rebalance_timeout_ms: 60_000,
        protocol_type: "consumer".to_owned(),
        protocols: vec![("range".to_owned(), Opaque::default())],
        ..JoinGroup::default()
    }))
}

/// The assignment of a group's only member.
fn lead(group: &str, joined: &Joined, assignment: &[u8]) -> Call {
    let (generation, member_id) = (joined.generation, joined.member_id.clone());
    let assignments = vec![(member_id.clone(), Opaque::from(assignment))];
    let caller = Caller { group: group.to_owned(), generation, member_id, instance_id: None };
    Call::Sync(Box::new(Sync { caller, assignments, ..Sync::default() }))
}

fn joined(outcome: Outcome) -> Joined {
    match outcome {
        Ok(GroupResponse::Joined(joined)) => *joined,
        other => panic!("{other:?}"),
    }
}

fn state(world: &World) -> State {
    match ask(world, Call::Describe(READERS.to_owned())) {
        Ok(GroupResponse::Described(described)) => described.state,
        other => panic!("{other:?}"),
    }
}

/// Appends a commit behind the coordinator's back. It is not acknowledged yet.
fn append_unseen(world: &World, offset: i64) {
    let (log, now_ms) = (&log_of(world), world.sim.env().wall_ms());
    let record = record::offset(READERS, &offset_of("orders", offset), now_ms, -1);
    let mut builder = BatchBuilder::new();
    let (key, value) = (Some(&record.key[..]), record.value.as_deref());
    builder.push(&NewRecord { key, value, ..NewRecord::default() }).expect("it fits");
    let mut bytes = Vec::new();
    let header = builder.finish(&BatchOptions::default(), &mut bytes).expect("it has a record");
    let payload = Slice::copy_of(&bytes[HEADER_BYTES..]).into();
    log.append_parts(&header, &payload, LeaderEpoch(0), now_ms).expect("appended");
    assert!(log.offsets().ack_end() < log.offsets().log_end());
}

fn log_of(world: &World) -> crate::log::Log<FakeEnv> {
    (*world.shard.find(partition_of(OFFSETS)).expect("open").log()).clone()
}

/// Commits until the disk has no room for more. Returns the last offset that was acknowledged.
fn fill_up(world: &World) -> i64 {
    // The first record has space made for more.
    assert_eq!(ask(world, commit("orders", 0)), done());
    world.sim.disk().fail_until_healed(FaultPoint::Zeros, libc::ENOSPC);
    let refused = (1..).find(|offset| {
        let outcome = ask(world, commit("orders", *offset));
        assert!([done(), Err(Refusal::NotCoordinator)].contains(&outcome), "{outcome:?}");
        outcome != done()
    });
    refused.expect("the disk is full") - 1
}

/// Has the coordinator given up, and its disk in order again.
fn give_up(world: &World) -> i64 {
    let acknowledged = fill_up(world);
    world.sim.disk().heal();
    world.pass(60);
    acknowledged
}

#[test]
fn what_is_acknowledged_survives_a_power_cut_at_any_moment() {
    let mut most = 0;
    for seed in 0..100 {
        let world = world();
        let (shard, acknowledged) = (world.shard.clone(), Rc::new(Cell::new(0)));
        let latest = acknowledged.clone();
        world.sim.env().spawn(async move {
            for offset in 1.. {
                let outcome = shard.call_group(partition_of(OFFSETS), commit("orders", offset));
                assert_eq!(outcome.await, done());
                latest.set(offset);
            }
        });
        world.sim.run(usize::try_from(seed * 13).expect("small"));
        let world = world.after_a_power_cut(seed);
        world.publish();
        let found = committed(&world).first().map_or(0, |committed| committed.offset);
        let acknowledged = acknowledged.get();
        assert!((acknowledged..=acknowledged + 1).contains(&found), "{found}, {acknowledged}");
        assert_eq!(ask(&world, commit("orders", found + 1)), done(), "and it goes on");
        most = most.max(acknowledged);
    }
    assert!(most > 5, "{most}");
}

#[test]
fn a_failed_append_sends_all_away_and_the_log_is_read_anew() {
    let world = world();
    let member = begin(&world, join("others"));
    assert_eq!(*member.borrow(), None, "it waits for other members");
    let acknowledged = fill_up(&world);
    assert!(acknowledged > 10, "there was some room: {acknowledged}");
    world.sim.settle();
    assert_eq!(*member.borrow(), Some(Err(Refusal::NotCoordinator)));
    world.pass(60);
    assert_eq!(ask(&world, fetch()), Err(Refusal::Unreadable), "there is still no room");
    world.sim.disk().heal();
    world.pass(60);
    let found = committed(&world);
    let offset = found[0].offset;
    assert!((acknowledged..=acknowledged + 1).contains(&offset), "{offset}, {acknowledged}");
    assert_eq!(ask(&world, commit("notes", 7)), done());
    let both = committed(&world);
    assert_eq!(both.len(), 2);
    let mut world = world.restarted();
    world.create_named("notes", NEW_ORDERS);
    assert_eq!(committed(&world), both, "the coordinator knew what its log has");
}

/// A batch that was refused for want of room is written once there is some.
#[test]
fn a_coordinator_knows_what_appears_late_in_its_log() {
    let world = world();
    give_up(&world);
    append_unseen(&world, 1_000_000);
    assert_eq!(committed(&world), [offset_of("orders", 1_000_000)]);
}

#[test]
fn a_call_waits_for_the_log_but_not_for_ever() {
    let world = world();
    let acknowledged = give_up(&world);
    let mut hoard = Vec::new();
    for class in limits::BUFFER_CLASS_BYTES.into_iter().rev() {
        hoard.extend(std::iter::from_fn(|| world.shard.pool().take(class)));
    }
    let (shard, now_ms) = (world.shard.clone(), world.sim.env().wall_ms());
    let stalled = Join::new(1);
    let slot = stalled.slot(0);
    let batch = super::stalled::batch();
    world.sim.block_on(async move {
        shard.produce(partition_of(OFFSETS), batch, -1, now_ms, slot).await;
    });
    let early = begin(&world, fetch());
    world.pass(limits::GROUP_LOAD_WAIT_MS / 1000 - 1);
    let late = begin(&world, fetch());
    assert_eq!(*early.borrow(), None);
    world.pass(2);
    assert_eq!(*early.borrow(), Some(Err(Refusal::Unavailable)));
    assert_eq!(*late.borrow(), None);
    drop(hoard);
    world.shard.find(partition_of(OFFSETS)).expect("open").unstall();
    world.pass(1);
    let found = late.borrow_mut().take().expect("the log is read");
    let Ok(GroupResponse::Offsets(found)) = found else { panic!("{found:?}") };
    assert!(found[0].offset >= acknowledged);
}

#[test]
fn a_log_that_cannot_be_read_is_read_again_at_a_later_call() {
    let mut unreadable = 0;
    for after in 0..20 {
        let world = world();
        assert_eq!(ask(&world, commit("orders", 7)), done());
        let world = world.restarted();
        world.sim.disk().fail(FaultPoint::Read, after, libc::EACCES);
        world.publish();
        let is_open = world.shard.find(partition_of(OFFSETS)).is_some();
        match ask(&world, fetch()) {
            Err(refusal) => {
                assert_eq!(refusal, Refusal::Unreadable);
                unreadable += usize::from(is_open);
            }
            found => assert_eq!(found, Ok(GroupResponse::Offsets(vec![offset_of("orders", 7)]))),
        }
        world.pass(60);
        assert_eq!(committed(&world), [offset_of("orders", 7)]);
    }
    assert!(unreadable > 0, "the log was open, and could not be read");
}

#[test]
fn a_silent_member_goes_when_its_session_is_over() {
    let world = world();
    let member = begin(&world, join(READERS));
    assert_eq!(*member.borrow(), None, "the first one waits for others");
    world.pass(4);
    let joined = joined(member.take().expect("nobody else came"));
    assert!(ask(&world, lead(READERS, &joined, b"all")).is_ok());
    world.pass(9);
    assert_eq!(state(&world), State::Stable);
    world.pass(2);
    assert_eq!(state(&world), State::Empty);
}

/// Members heard of their parts although somebody had joined meanwhile, and he was given his id no
/// sooner than they: so they read on until their next heartbeats while he waited.
#[test]
fn who_joins_before_an_assignment_is_on_the_disk_has_nobody_begin_with_it() {
    let (mut refused, mut told) = (0, 0);
    for steps in 0..400 {
        let world = world();
        let member = begin(&world, join(READERS));
        world.pass(4);
        let joined = joined(member.take().expect("nobody else came"));
        let part = send(&world, lead(READERS, &joined, b"all"));
        world.sim.run(steps);
        let marks = log_of(&world).offsets();
        if marks.ack_end() == marks.log_end() {
            continue;
        }
        let shard = world.shard.clone();
        world.sim.env().spawn(async move {
            let Call::Join(mut newcomer) = join(READERS) else { unreachable!("it joins") };
            newcomer.must_know_its_id = true;
            let named = shard.call_group(partition_of(OFFSETS), Call::Join(newcomer.clone()));
            let Err(Refusal::MemberIdRequired(id)) = named.await else { panic!("it has no id") };
            newcomer.member_id = id;
            let _ = shard.call_group(partition_of(OFFSETS), Call::Join(newcomer)).await;
        });
        world.sim.settle();
        match part.take() {
            Some(Err(Refusal::RebalanceInProgress)) => refused += 1,
            Some(Ok(GroupResponse::Synced(_))) => told += 1,
            other => panic!("{other:?}"),
        }
    }
    assert!(refused > 0, "told {told} times");
}

/// A member of the consumer protocol that says all of itself, but for an expression it had before.
fn beat(epoch: i32, expression: Option<&str>) -> Call {
    Call::Beat(Box::new(HeartbeatRequest {
        group: READERS.to_owned(),
        member_id: "m".to_owned(),
        epoch,
        rebalance_timeout_ms: Some(60_000),
        topics: Some(Vec::new()),
        expression: expression.map(str::to_owned),
        owned: Some(Assignment::new()),
        ..HeartbeatRequest::default()
    }))
}

#[test]
fn what_takes_long_is_done_elsewhere_and_heard_of_later() {
    let world = world();
    let refused = ask(&world, beat(0, Some("(")));
    assert!(matches!(refused, Err(Refusal::InvalidExpression(_))), "{refused:?}");
    let told = |call| match ask(&world, call) {
        Ok(GroupResponse::Beaten(beaten)) => {
            (beaten.epoch, beaten.assignment.map(|all| all.into_keys().collect::<Vec<_>>()))
        }
        other => panic!("{other:?}"),
    };
    assert_eq!(told(beat(0, Some("ord.*"))), (1, Some(Vec::new())));
    world.sim.settle();
    assert_eq!(told(beat(1, None)), (2, Some(vec![ORDERS])));
}

/// A join may wait for minutes, and its connection with it.
#[test]
fn a_stop_waits_for_no_member_and_still_takes_offsets() {
    let world = world();
    let member = begin(&world, join("others"));
    let other = begin(&world, join("yet others"));
    world.shard.begin_stop();
    world.sim.settle();
    for place in [member, other, begin(&world, join("more"))] {
        assert_eq!(*place.borrow(), Some(Err(Refusal::NotCoordinator)));
    }
    // A consumer commits once more when it is closed.
    assert_eq!(*begin(&world, commit("orders", 7)).borrow(), Some(done()));
    let shard = world.shard.clone();
    world.sim.block_on(async move { shard.close().await }).expect("closed");
    assert_eq!(ask(&world, fetch()), Err(Refusal::NotCoordinator));
    let world = world.restarted();
    world.publish();
    assert_eq!(committed(&world), [offset_of("orders", 7)]);
}

/// The next topic of the name begins at 0, and would be read from where the old one ended.
#[test]
fn the_offsets_of_a_deleted_topic_go_with_it() {
    for while_stopped in [false, true] {
        let mut world = world();
        world.create_named("notes", NEW_ORDERS);
        assert_eq!(ask(&world, commit("orders", 7)), done());
        assert_eq!(ask(&world, commit("notes", 8)), done());
        if while_stopped {
            world = world.restarted();
        }
        world.delete(ORDERS);
        assert_eq!(committed(&world), [offset_of("notes", 8)]);
        let mut world = world.restarted();
        world.create_named("orders", ORDERS);
        assert_eq!(committed(&world), [offset_of("notes", 8)], "for good");
    }
}

/// The same where no coordinator hears of it, and there is a topic of that name again when one is
/// read: it had given up, or its log could not be read since the start.
#[test]
fn the_next_topic_of_a_name_has_no_offsets_of_the_one_before() {
    let again = |world: &mut World| {
        world.delete(ORDERS);
        world.create_named("orders", NEW_ORDERS);
        world.pass(60);
        assert_eq!(committed(world), [], "it begins at 0");
        assert_eq!(ask(world, commit("orders", 3)), done());
    };
    let mut world = self::world();
    give_up(&world);
    again(&mut world);
    let acknowledged = give_up(&world);
    assert!(committed(&world)[0].offset >= acknowledged, "the topic is still the same");
    let mut unreadable = 0;
    for after in 0..20 {
        let world = self::world();
        assert_eq!(ask(&world, commit("orders", 7)), done());
        let mut world = world.restarted();
        world.sim.disk().fail(FaultPoint::Read, after, libc::EACCES);
        world.publish();
        unreadable += usize::from(ask(&world, fetch()) == Err(Refusal::Unreadable));
        world.sim.disk().heal();
        again(&mut world);
    }
    assert!(unreadable > 0);
}

#[test]
fn offsets_of_a_topic_that_was_recreated_without_a_coordinator_end_at_a_restart() {
    let mut world = world();
    fill_up(&world);
    world.sim.disk().fail_until_healed(FaultPoint::Read, libc::EACCES);
    world.delete(ORDERS);
    world.create_named("orders", NEW_ORDERS);
    let world = world.after_a_power_cut(0);
    world.sim.disk().heal();
    world.publish();
    assert_eq!(committed(&world), []);
}

#[test]
fn who_waits_for_a_coordinator_that_goes_is_told() {
    let mut world = world();
    assert_eq!(world.shard.coordinator_of(READERS), Some(partition_of(OFFSETS)));
    let member = begin(&world, join(READERS));
    world.delete(OFFSETS);
    assert_eq!(*member.borrow(), Some(Err(Refusal::NotCoordinator)));
    assert_eq!(world.shard.coordinator_of(READERS), None);
    assert_eq!(ask(&world, fetch()), Err(Refusal::NotCoordinator));
}

/// Kafka answers such members with an error that ends them. Others hear nothing of it.
#[test]
fn a_group_too_large_for_a_record_is_refused_alone() {
    let world = world();
    let member = begin(&world, join(READERS));
    world.pass(4);
    let joined = joined(member.take().expect("nobody else came"));
    let other = begin(&world, join("others"));
    let assignment = vec![7; world.shard.pool().budget_bytes() / limits::BATCH_SHARE];
    let outcome = ask(&world, lead(READERS, &joined, &assignment));
    assert_eq!(outcome, Err(Refusal::GroupTooLarge));
    assert_eq!(*other.borrow(), None, "it goes on to wait");
    world.pass(4);
    assert!(matches!(*other.borrow(), Some(Ok(GroupResponse::Joined(_)))));
}

/// Two shards with a partition of `__consumer_offsets` each. The other one stops while a call of
/// this one waits there.
#[test]
fn a_call_finds_its_coordinator_on_the_other_shard() {
    let folder = tempfile::tempdir().expect("a directory");
    let path = folder.path().to_owned();
    let image = image_with_topic(&path, OFFSETS_TOPIC);
    let phase = Arc::new(std::sync::atomic::AtomicUsize::new(0));
    let shards = run_shards(&RuntimeOptions::for_tests(2), move |context| {
        let (path, image, phase) = (path.clone(), image.clone(), phase.clone());
        async move {
            let shard = start(context, path, 2, image).await;
            if shard.id() == ShardId(0) {
                call_both(&shard, &phase).await;
            } else {
                until(&shard, &phase, 1).await;
                shard.begin_stop();
                until(&shard, &phase, 2).await;
            }
            shard.close().await.expect("closed");
        }
    });
    shards.expect("starts").join().expect("ends");
}

async fn until(shard: &Shard<RealEnv>, phase: &std::sync::atomic::AtomicUsize, reached: usize) {
    while phase.load(Ordering::Acquire) < reached {
        shard.env().sleep(Duration::from_millis(1)).await;
    }
}

async fn call_both(shard: &Shard<RealEnv>, phase: &std::sync::atomic::AtomicUsize) {
    let groups = ["a", "b"].map(|group| (group, shard.coordinator_of(group).expect("made")));
    let owners = groups.map(|(_, coordinator)| shard.owner(coordinator));
    assert_ne!(owners[0], owners[1], "one for each shard");
    for (group, coordinator) in groups {
        let caller = Caller { group: group.to_owned(), generation: -1, ..Caller::default() };
        let offsets = vec![offset_of("orders", 7)];
        let commit = CommitOffsets { caller, offsets, ..CommitOffsets::default() };
        assert_eq!(shard.call_group(coordinator, Call::CommitOffsets(commit)).await, done());
        let fetch = FetchOffsets { group: group.to_owned(), ..FetchOffsets::default() };
        let found = shard.call_group(coordinator, Call::FetchOffsets(fetch)).await;
        assert_eq!(found, Ok(GroupResponse::Offsets(vec![offset_of("orders", 7)])));
    }
    let (group, coordinator) = groups[usize::from(owners[1] != shard.id())];
    let mut waiting = std::pin::pin!(shard.call_group(coordinator, join(group)));
    assert!(!poll_once(waiting.as_mut()), "it waits for other members");
    phase.store(1, Ordering::Release);
    assert_eq!(waiting.await, Err(Refusal::NotCoordinator));
    phase.store(2, Ordering::Release);
}
