//! Transactions on a shard over the fake disk, while appends fail for a time.

use super::{
    failure::Failure,
    shortage::{self, ORDERS, World, partition_of},
    *,
};
use crate::{
    batch::Marker,
    io::fake::FaultPoint,
    txn::{
        TRANSACTION_STATE_TOPIC,
        call::{Call, End, Outcome, ProducerCall},
    },
    types::{ProducerId, ProducerIdAndEpoch},
};

const STATE: TopicId = TopicId([0x7a; 16]);
const PRODUCER: ProducerIdAndEpoch = ProducerIdAndEpoch { id: ProducerId(1), epoch: 0 };

fn call(world: &World, id: &str, call: ProducerCall) -> Outcome {
    let (shard, call) = (world.shard.clone(), Call::Producer(id.into(), call));
    world.sim.block_on(async move { shard.call_transactions(partition_of(STATE), call).await })
}

fn init(world: &World, id: &str) -> Outcome {
    call(world, id, ProducerCall::Init { timeout_ms: 30_000, current: None, fresh_id: PRODUCER.id })
}

fn with_orders() -> World {
    let mut world = World::new();
    world.create_named("orders", ORDERS);
    world
}

fn begin(world: &mut World) {
    world.create_named(TRANSACTION_STATE_TOPIC, STATE);
    init(world, "ours").expect("a producer");
    call(world, "ours", ProducerCall::Add(PRODUCER, vec![("orders".into(), 0)])).expect("added");
}

fn write(world: &World, sequence: i32) -> Result<(), Failure> {
    let (shard, now_ms) = (world.shard.clone(), world.sim.env().wall_ms());
    let mut batch = shortage::batch(now_ms, 10);
    batch.header.set_transactional(true);
    let header = &mut batch.header;
    (header.producer_id, header.producer_epoch, header.base_sequence) = (PRODUCER.id, 0, sequence);
    let claim = Claim { id: "ours".into(), adds_partition: false };
    let claimed = ClaimedBatch { partition: partition_of(ORDERS), batch, claim, acks: -1, now_ms };
    world.sim.block_on(async move {
        let join = Join::new(1);
        shard.produce_claimed(claimed, join.slot(0)).await;
        join.wait().await.pop().flatten().expect("a response").map(drop)
    })
}

fn open_transactions(world: &World) -> usize {
    world.shard.find(partition_of(ORDERS)).expect("it is open").log().open_transactions()
}

#[test]
fn a_marker_that_a_full_disk_refused_is_written_later() {
    let mut world = with_orders();
    begin(&mut world);
    write(&world, 0).expect("appended");
    world.sim.disk().fail_until_healed(FaultPoint::Zeros, libc::ENOSPC);
    while matches!(shortage::produce(&world.sim, &world.shard, ORDERS, 1, 50_000)[0], Some(Ok(_))) {
    }
    let end =
        End { producer: PRODUCER, outcome: Marker::Commit, bumps_epoch: false, fresh_id: None };
    call(&world, "ours", ProducerCall::End(end)).expect("committed");
    world.pass(1);
    assert_eq!(open_transactions(&world), 1);
    world.sim.disk().heal();
    world.pass(60);
    assert_eq!(open_transactions(&world), 0);
}

#[test]
fn a_coordinator_whose_append_failed_reloads_without_a_call_and_aborts_what_timed_out() {
    let mut world = with_orders();
    begin(&mut world);
    write(&world, 0).expect("appended");
    world.sim.disk().fail_until_healed(FaultPoint::Zeros, libc::ENOSPC);
    while init(&world, &"x".repeat(20_000)).is_ok() {}
    world.sim.disk().heal();
    assert_eq!(open_transactions(&world), 1);
    world.pass(120);
    assert_eq!(open_transactions(&world), 0);
}

#[test]
fn a_batch_does_not_overtake_an_earlier_one_that_found_no_coordinator() {
    let mut world = with_orders();
    // An empty partition takes only sequence 0.
    assert!(matches!(shortage::produce(&world.sim, &world.shard, ORDERS, 1, 10)[0], Some(Ok(_))));
    assert_eq!(write(&world, 5), Err(Failure::NotEnoughReplicas));
    begin(&mut world);
    assert_eq!(write(&world, 6), Err(Failure::OutOfOrderSequence));
    assert_eq!([write(&world, 5), write(&world, 6)], [Ok(()), Ok(())]);
}
