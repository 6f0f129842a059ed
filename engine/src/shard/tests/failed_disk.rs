//! A shard on a disk that fails: what it could not open stays closed until a restart.

use super::{
    calls::CallResponse,
    directories::{NOTES, ORDERS, image},
    *,
};
use crate::io::{
    Disk,
    fake::{FakeEnv, FaultPoint, Sim},
    mesh::Mesh,
};

const TOPICS: [(&str, TopicId); 2] = [("orders", ORDERS), ("notes", NOTES)];
const DATA: &str = "/data";

/// Runs `main` with the queues of a process of one shard, whose world it makes itself.
fn with_mesh(main: impl Fn(Mesh<Message>) + Send + Sync + 'static) {
    let main = Arc::new(main);
    let shards = run_shards(&RuntimeOptions::for_tests(1), move |context| {
        let main = main.clone();
        async move { main(context.mesh) }
    });
    shards.expect("starts").join().expect("ends");
}

/// A shard with `topics` on the disk of `sim`.
fn start_on(
    sim: &Sim,
    mesh: Mesh<Message>,
    health: &DiskHealth,
    topics: &[(&str, TopicId)],
) -> Shard<FakeEnv> {
    let (env, pool) = (sim.env(), Pool::new(8 << 20));
    let directory = LogDirectory::new(&env, &pool, DATA.into(), sim.disk(), health.clone());
    let setup = ShardSetup {
        id: ShardId(0),
        count: 1,
        env,
        pool,
        directories: vec![directory],
        absent: Vec::new(),
        offline: OfflinePartitions::default(),
        image: image(topics),
        groups: group::Settings::default(),
        quotas: crate::quota::Settings::default(),
        rates: crate::io::rates::NodeRates::default(),
        disk_use: Default::default(),
        memory_bytes: 0,
    };
    sim.block_on(Shard::start(setup, mesh, None))
}

fn fresh() -> Sim {
    let sim = Sim::new(8);
    let disk = sim.disk();
    sim.block_on(async move { disk.create_dir(Path::new(DATA)).await }).expect("made");
    sim
}

fn of(topic: TopicId) -> TopicPartition {
    TopicPartition { topic, partition: PartitionIndex(0) }
}

fn delete_records(
    sim: &Sim,
    shard: &Shard<FakeEnv>,
    topic: TopicId,
) -> Result<CallResponse, failure::Failure> {
    let shard = shard.clone();
    sim.block_on(async move { shard.call(of(topic), Call::DeleteRecords, 0).await })
}

fn assert_closed(sim: &Sim, shard: &Shard<FakeEnv>) {
    for (name, topic) in TOPICS {
        assert_eq!(delete_records(sim, shard, topic), Err(failure::Failure::Storage), "{name}");
        let given_up = shard.inner.unopened.is_given_up(of(topic));
        assert_ne!(given_up, shard.find(of(topic)).is_some(), "{name} is tried again");
    }
}

/// The flush that failed was repeated after 100 ms, which succeeds, and the partition was served.
#[test]
fn a_partition_whose_flush_failed_is_not_opened_again() {
    with_mesh(|mesh| {
        for point in [FaultPoint::Sync, FaultPoint::SyncDir] {
            for errno in [libc::EIO, libc::ENOSPC] {
                let failures = (0..).take_while(|after| {
                    let (sim, health) = (fresh(), DiskHealth::new());
                    sim.disk().fail(point, *after, errno);
                    let shard = start_on(&sim, mesh.clone(), &health, &TOPICS);
                    if !health.is_failed() {
                        return false;
                    }
                    let flushed = sim.disk().syncs();
                    sim.advance(Duration::from_secs(3_600));
                    assert_closed(&sim, &shard);
                    assert_eq!(sim.disk().syncs(), flushed, "no flush after a failed one");
                    true
                });
                assert!(failures.count() >= 2, "each partition's directory is flushed");
            }
        }
    });
}

/// Partitions on a disk that had failed on another shard were opened, cut and served.
#[test]
fn nothing_is_opened_on_a_disk_that_failed_elsewhere() {
    with_mesh(|mesh| {
        for fails_at_start in [true, false] {
            let (sim, health) = (fresh(), DiskHealth::new());
            if fails_at_start {
                health.fail("lost elsewhere");
            } else {
                // One is not opened by the start and is tried again.
                sim.disk().fail(FaultPoint::Other, 0, libc::EACCES);
            }
            let shard = start_on(&sim, mesh.clone(), &health, &TOPICS);
            health.fail("lost elsewhere");
            let before = sim.disk().names(Path::new(DATA));
            sim.advance(Duration::from_secs(3_600));
            assert_closed(&sim, &shard);
            assert_eq!(sim.disk().names(Path::new(DATA)), before, "nothing is made");
        }
    });
}

/// A directory that a killed process had made and not synced was taken for durable: a power cut
/// took the partition and all that was acknowledged in it.
#[test]
fn a_directory_that_a_killed_process_left_is_made_durable() {
    with_mesh(|mesh| {
        for seed in 0..32 {
            let sim = fresh();
            // As if it had ended there.
            sim.disk().fail(FaultPoint::SyncDir, 0, libc::EIO);
            let start = |sim: &Sim| start_on(sim, mesh.clone(), &DiskHealth::new(), &TOPICS[..1]);
            drop(start(&sim));
            let sim = sim.kill(seed);
            assert!(start(&sim).find(of(ORDERS)).is_some(), "served");
            let names = sim.crash(seed).disk().names(Path::new(DATA));
            assert_eq!(names, ["orders-0"], "seed {seed}");
        }
    });
}

#[test]
fn a_directory_tells_its_room_until_it_fails() {
    with_mesh(|mesh| {
        let (sim, health) = (fresh(), DiskHealth::new());
        let shard = start_on(&sim, mesh, &health, &TOPICS);
        sim.disk().set_room(1 << 30);
        let space = || {
            let shard = shard.clone();
            sim.block_on(async move { shard.space_of_directory(0).await })
        };
        let found = space().expect("it is sound");
        assert_eq!(found.total_bytes, 1 << 30);
        assert!((1..found.total_bytes).contains(&found.usable_bytes), "{found:?}");
        health.fail("a flush has failed");
        assert_eq!(space(), Err(failure::Failure::Storage));
    });
}
