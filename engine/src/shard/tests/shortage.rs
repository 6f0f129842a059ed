//! One shard over the fake disk, short of room or descriptors: who is answered what, and what
//! becomes of deleted topics.

use super::{
    images::Work,
    join::{Answers, Join},
    *,
};
use crate::{
    batch::{BatchBuilder, BatchOptions, NewRecord},
    config::{BrokerConfig, Sources},
    io::{
        buf::Slice,
        fake::{FakeEnv, FaultPoint, Sim, lone_mesh},
    },
    meta::{Command, NewTopic, Record, State, TopicRef},
    shard::directories::leftovers::Leftover,
    types::{NodeId, Offset},
};

pub(super) const ORDERS: TopicId = TopicId([0x5a; 16]);
/// Another topic of the same name.
pub(super) const NEW_ORDERS: TopicId = TopicId([0xc3; 16]);

/// A broker of one shard, its metadata and its world.
pub(super) struct World {
    pub(super) sim: Sim,
    pub(super) state: State,
    pub(super) shard: Shard<FakeEnv>,
}

impl World {
    pub(super) fn new() -> Self {
        let broker = BrokerConfig::load(&Sources::default()).expect("the defaults are valid");
        let mut state = State::new(Arc::new(broker));
        let identity = Record::Identity { cluster_id: "c".to_owned(), node_id: NodeId(1) };
        state.apply(&identity).expect("applied");
        let sim = Sim::new(8);
        let shard = shard_in(&sim);
        Self { sim, state, shard }
    }

    /// The broker is killed and started again; it has not looked at its metadata yet.
    pub(super) fn restarted(self) -> Self {
        self.restarted_by(|sim| sim.kill(8))
    }

    /// The same after a power cut.
    pub(super) fn after_a_power_cut(self, seed: u64) -> Self {
        self.restarted_by(|sim| sim.crash(seed))
    }

    fn restarted_by(self, end: impl FnOnce(Sim) -> Sim) -> Self {
        let Self { sim, state, shard } = self;
        drop(shard);
        let sim = end(sim);
        let shard = shard_in(&sim);
        Self { sim, state, shard }
    }

    /// Has the shard follow the metadata as it is.
    pub(super) fn publish(&self) {
        self.shard.queue_work(Work::Image(Arc::new(self.state.image().clone())));
        self.sim.settle();
    }

    fn create(&mut self, id: TopicId) {
        self.create_named("orders", id);
    }

    /// A topic of one partition.
    pub(super) fn create_named(&mut self, name: &str, id: TopicId) {
        let topic = NewTopic { partitions: 1, ..NewTopic::with_defaults(name) };
        self.state.execute(&Command::CreateTopic(topic), id).expect("made");
        self.publish();
    }

    pub(super) fn delete(&mut self, id: TopicId) {
        self.state.execute(&Command::DeleteTopic(TopicRef::Id(id)), id).expect("deleted");
        self.publish();
    }

    fn produce(&self, topic: TopicId, batches: usize, bytes: usize) -> Answers<Produced> {
        produce(&self.sim, &self.shard, topic, batches, bytes)
    }

    fn names(&self) -> Vec<String> {
        self.sim.disk().names(Path::new("/data"))
    }

    pub(super) fn pass(&self, seconds: u64) {
        self.sim.advance(Duration::from_secs(seconds));
    }
}

fn shard_in(sim: &Sim) -> Shard<FakeEnv> {
    let (env, pool) = (sim.env(), Pool::new(8 << 20));
    let health = DiskHealth::new();
    let directory = LogDirectory::new(&env, &pool, "/data".into(), sim.disk(), health);
    let setup = ShardSetup {
        id: ShardId(0),
        count: 1,
        env,
        pool,
        directories: vec![directory],
        absent: Vec::new(),
        offline: OfflinePartitions::default(),
        image: Arc::new(Image::empty()),
        groups: group::Settings::default(),
        quotas: crate::quota::Settings::default(),
        rates: crate::io::rates::NodeRates::default(),
        disk_use: Default::default(),
        memory_bytes: 0,
    };
    let shard = Shard::without_partitions(setup, lone_mesh());
    shard.end_with_its_tasks();
    shard
}

pub(super) fn partition_of(topic: TopicId) -> TopicPartition {
    TopicPartition { topic, partition: PartitionIndex(0) }
}

pub(super) fn batch(now_ms: i64, bytes: usize) -> Accepted {
    let mut builder = BatchBuilder::new();
    let value = vec![1; bytes];
    let record = NewRecord { timestamp_ms: now_ms, key: None, value: Some(&value), headers: &[] };
    builder.push(&record).expect("it fits");
    let mut bytes = Vec::new();
    let header = builder.finish(&BatchOptions::default(), &mut bytes).expect("it has a record");
    Accepted { header, payload: Slice::copy_of(&bytes[HEADER_BYTES..]).into() }
}

/// Sends batches of one record of so many bytes each, together.
pub(super) fn produce(
    sim: &Sim,
    shard: &Shard<FakeEnv>,
    topic: TopicId,
    batches: usize,
    bytes: usize,
) -> Answers<Produced> {
    let join = Join::new(batches);
    for index in 0..batches {
        let (shard, slot, now_ms) = (shard.clone(), join.slot(index), sim.env().wall_ms());
        let batch = batch(now_ms, bytes);
        sim.block_on(async move {
            shard.produce(partition_of(topic), batch, 1, now_ms, slot).await;
        });
    }
    sim.block_on(join.wait())
}

#[test]
fn only_a_batch_that_has_offsets_is_possibly_stored() {
    use failure::Failure::{Full, PossiblyStored, Storage};
    for (point, errno, before_append) in [
        (FaultPoint::Write, libc::ENOSPC, Full),
        (FaultPoint::Write, libc::EIO, Storage),
        (FaultPoint::Flush, libc::EIO, Storage),
    ] {
        let mut world = World::new();
        world.create(ORDERS);
        assert_eq!(taken(&world.produce(ORDERS, 1, 10)), 1);
        world.sim.disk().fail_until_healed(point, errno);
        for expected in [PossiblyStored, before_append] {
            assert_eq!(world.produce(ORDERS, 1, 10)[0], Some(Err(expected)), "{point:?}, {errno}");
        }
    }
}

/// How many of them were acknowledged.
pub(super) fn taken(answers: &Answers<Produced>) -> i64 {
    answers.iter().flatten().map(|answer| i64::from(answer.is_ok())).sum()
}

/// Batches whose flush was in flight were answered as if there were no room for them; who sent them
/// again had them twice. One that is refused had its place in the log already, and appears once
/// there is room, as in Kafka after a timeout.
#[test]
fn want_of_room_refuses_what_is_not_written_and_may_keep_it() {
    let mut appeared = 0;
    for batches in 1..8 {
        let mut world = World::new();
        world.create(ORDERS);
        let mut acknowledged = taken(&world.produce(ORDERS, 1, 10));
        let mut sent = 1;
        world.sim.disk().fail_until_healed(FaultPoint::Zeros, libc::ENOSPC);
        loop {
            let answers = world.produce(ORDERS, batches, 5_000);
            acknowledged += taken(&answers);
            sent += i64::try_from(batches).expect("few");
            if let Some(failure) = answers.iter().flatten().find_map(|one| one.as_ref().err()) {
                assert_eq!(*failure, failure::Failure::PossiblyStored);
                break;
            }
        }
        assert!(acknowledged >= 8, "64 KiB were there: {acknowledged}");
        world.sim.settle();
        let partition = world.shard.find(partition_of(ORDERS)).expect("open");
        let log = partition.log();
        assert_eq!(log.offsets().ack_end().0, acknowledged, "{batches} at a time");
        world.sim.disk().heal();
        world.pass(60);
        let end = log.offsets().ack_end();
        assert_eq!(end, log.offsets().log_end(), "nothing waits any more");
        assert!((acknowledged..=sent).contains(&end.0), "{acknowledged} <= {end} <= {sent}");
        appeared += end.0 - acknowledged;
        assert_eq!(taken(&world.produce(ORDERS, 1, 10)), 1, "and it goes on");
    }
    assert!(appeared > 0, "some did");
}

/// However many there were, one round tried them all, each against all others, and the images of
/// the metadata waited for it.
#[test]
fn deletions_are_tried_again_in_rounds_in_which_each_has_its_turn() {
    let mut world = World::new();
    world.create(ORDERS);
    let topic = world.state.image().topic_by_id(ORDERS).expect("made").clone();
    let count = 2 * limits::REOPEN_ROUND + 1;
    for index in (1..=count).chain(1..=count) {
        let index = PartitionIndex(i32::try_from(index).expect("few"));
        let partition = TopicPartition { topic: ORDERS, partition: index };
        world.shard.inner.leftovers.retries().keep(Leftover::new(&topic, partition));
    }
    assert_eq!(world.shard.inner.leftovers.retries().len(), count, "each once");
    let round = || {
        let shard = world.shard.clone();
        world.sim.block_on(async move { shard.inner.leftovers.give_up_again().await })
    };
    world.sim.disk().fail_until_healed(FaultPoint::Other, libc::EMFILE);
    assert_eq!(round(), 0);
    world.sim.disk().heal();
    let full = limits::REOPEN_ROUND;
    assert_eq!([round(), round(), round(), round()], [full, full, 1, 0]);
}

/// A deletion that found no descriptor to look at the directory with said nothing; the directory
/// was set aside as a stray at the next start, for ever.
#[test]
fn a_deleted_topic_that_was_never_opened_goes_once_there_are_descriptors() {
    let mut world = World::new();
    world.create(ORDERS);
    assert_eq!(taken(&world.produce(ORDERS, 1, 100)), 1);
    let mut world = world.restarted();
    world.sim.disk().fail_until_healed(FaultPoint::Descriptor, libc::EMFILE);
    world.publish();
    assert_eq!(world.shard.absence(partition_of(ORDERS)), failure::Failure::Storage);
    world.delete(ORDERS);
    world.pass(60);
    assert_eq!(world.names(), ["orders-0"]);
    world.sim.disk().heal();
    world.pass(60);
    assert_eq!(world.names(), Vec::<String>::new());
    assert!(world.shard.inner.leftovers.retries().len() == 0);
}

/// The same when the log was open and its directory could not be renamed; and the next topic of the
/// name keeps its own directory, whatever is tried again when.
#[test]
fn a_deletion_tried_again_leaves_the_next_topic_of_the_name_alone() {
    for successor in [false, true] {
        let mut world = World::new();
        world.create(ORDERS);
        assert_eq!(taken(&world.produce(ORDERS, 1, 100)), 1);
        world.sim.disk().fail_until_healed(FaultPoint::Other, libc::ENOSPC);
        world.delete(ORDERS);
        assert_eq!(world.names(), ["orders-0"], "it has no room for the other name");
        if successor {
            world.create(NEW_ORDERS);
        }
        world.pass(60);
        world.sim.disk().heal();
        world.pass(60);
        if !successor {
            assert_eq!(world.names(), Vec::<String>::new());
            continue;
        }
        assert_eq!(world.names(), ["orders-0"]);
        assert_eq!(taken(&world.produce(NEW_ORDERS, 1, 100)), 1);
        let offsets = world.shard.find(partition_of(NEW_ORDERS)).expect("open").log().offsets();
        assert_eq!(offsets.ack_end(), Offset(1), "it starts again from offset 0");
    }
}
