//! Several shards with one synced journal: power cuts with many writes in flight, corruption, and a
//! shard that is stuck.

use std::time::Duration;

use super::{
    journal::{ROOT, replay},
    *,
};
use crate::{
    io::{Disk, fake::Random},
    log::{
        JournalOptions,
        format::{
            journal::{HEADER_BYTES as BLOCK_BYTES, Header as JournalHeader},
            loss_marker::{LossMarker, RUN_FILE_NAME},
        },
        is_journal_name,
        state::tasks::journaled::JournalKind,
    },
    planted::{
        Bug,
        seeds::{assert_caught, run_seeds},
    },
};

const LOGS_PER_SHARD: usize = 2;

/// Shards with two logs each. A log's records hold their offsets.
struct Node {
    world: World,
    volumes: Vec<Volume<FakeEnv>>,
    logs: Vec<Log<FakeEnv>>,
}

impl Node {
    /// The directory is that of a cluster member, so a replay leaves a marker if it finds damage.
    fn start(sim: Sim, shards: usize, journal_bytes: u64) -> Self {
        let disk = sim.disk();
        let marked = sim.block_on(async move {
            disk.create_dir(Path::new(ROOT)).await?;
            disk.write_file(&Path::new(ROOT).join(RUN_FILE_NAME), b"a member").await
        });
        marked.expect("written");
        replay(&sim).expect("replayed");
        let (world, health) = (World::new(sim), DiskHealth::new());
        let options = JournalOptions::new(ROOT.into(), journal_bytes, 0);
        let (mut volumes, mut logs) = (Vec::new(), Vec::new());
        for shard in 0..shards {
            let env = world.sim.env_of_thread(shard + 1);
            let volume = Volume::new(env.clone(), world.sim.disk(), health.clone(), 1 << 20);
            volume.enable_journals(options.clone());
            for _ in 0..LOGS_PER_SHARD {
                let dir = Path::new(ROOT).join(format!("t-{}", logs.len()));
                let (volume, pool) = (volume.clone(), world.pool.clone());
                let opening = Log::open(env.clone(), volume, pool, dir, Settings::default());
                let (log, report) = world.sim.block_on(opening).expect("it opens");
                assert_eq!(report.damage.len(), 0);
                logs.push(log);
            }
            volumes.push(volume);
        }
        world.sim.settle();
        Self { world, volumes, logs }
    }

    fn send(&self, index: usize, bytes: usize) {
        let log = &self.logs[index];
        let value = end(log).0.to_be_bytes().repeat(1 + bytes / 8);
        self.world.send(log, &[&value], &BatchOptions::default()).expect("taken");
    }

    /// Gives each log its first segment, so that its next records go to the journal.
    fn warm_up(&self) {
        (0..self.logs.len()).for_each(|index| self.send(index, 10));
        self.world.sim.settle();
    }

    /// Keeps writes in flight, and stops at an acknowledgement, where a cut shows if it was early.
    fn load_until_acknowledged(&self, random: &mut Random) {
        let ends = || Vec::from_iter(self.logs.iter().map(|log| log.offsets().ack_end()));
        let mut left = 1 + random.below(8);
        for _ in 0..1_000 {
            let before = ends();
            if random.below(4) == 0 {
                self.send(random.below(self.logs.len()), 10);
            }
            self.world.sim.run(1);
            left -= usize::from(ends() != before);
            if left == 0 {
                return;
            }
        }
    }

    fn has_reported_a_loss(&self) -> bool {
        let disk = self.world.sim.disk();
        self.world
            .sim
            .block_on(async move { LossMarker::find(&disk, Path::new(ROOT)).await })
            .is_some()
    }

    /// Cuts the power, or kills the process, and checks that each log has what it had acknowledged.
    fn restart(self, seed: u64, shards: usize) -> Self {
        let acknowledged = Vec::from_iter(self.logs.iter().map(|log| log.offsets().ack_end()));
        let sim = self.world.sim;
        let node = Self::start(
            if seed % 4 == 3 { sim.kill(seed) } else { sim.crash(seed) },
            shards,
            128 << 10,
        );
        for (log, acknowledged) in node.logs.iter().zip(acknowledged) {
            assert!(end(log) >= acknowledged, "{} of {acknowledged} records", end(log));
            let mut batches = &node.world.read_all(log)[..];
            while let Some(header) = Header::from_prefix(batches) {
                let (batch, rest) = batches.split_at(header.size_bytes());
                assert_eq!(batch[batch.len() - 9..][..8], header.base_offset.0.to_be_bytes());
                batches = rest;
            }
        }
        assert!(!node.has_reported_a_loss(), "a cut is no corruption");
        node
    }
}

/// Appends, completions and pauses of single shards come in any order, until the cut.
fn cut_under_load(seed: u64) {
    let mut random = Random::new(seed);
    let shards = random.pick(&[1, 2, 3, 8]);
    let mut node = Node::start(Sim::new(seed), shards, 128 << 10);
    for life in 0..3 {
        node.warm_up();
        for _ in 0..random.below(300) {
            let sim = &node.world.sim;
            match random.below(40) {
                0 => sim.set_stuck_thread(Some(1 + random.below(shards))),
                1 => sim.set_stuck_thread(None),
                2 => sim.advance_slowly(Duration::from_millis(300), random.below(4)),
                3..20 => node.send(random.below(node.logs.len()), random.pick(&[10, 900, 6_000])),
                _ => _ = sim.run(random.below(12)),
            }
        }
        if life == 1 {
            node.load_until_acknowledged(&mut random);
        }
        node = node.restart(seed + life, shards);
    }
}

#[test]
fn a_cut_with_many_writes_in_flight_loses_nothing_and_is_no_corruption() {
    run_seeds(150, cut_under_load);
}

#[test]
fn acknowledging_out_of_order_is_caught() {
    assert_caught(Bug::AcknowledgeOutOfOrder, 300, cut_under_load);
}

#[test]
fn reusing_a_file_before_every_shard_has_released_it_is_caught() {
    assert_caught(Bug::ReuseUnreleasedFile, 300, cut_under_load);
}

/// If the files `switch`, the lost records are in the older one, and their shards go on.
#[test]
fn the_loss_of_any_acknowledged_record_is_noticed() {
    for (lost, switch) in (0..6).flat_map(|lost| [(lost, false), (lost, true)]) {
        let node = Node::start(Sim::new(SEED), 4, 1 << 20);
        node.warm_up();
        let commit = |index| {
            node.send(index, 100);
            node.world.sim.settle();
        };
        (0..6).for_each(commit);
        if switch {
            let journal = node.volumes[3].journal(JournalKind::Synced);
            while journal.ledger(|it| it.generation()) == 0 {
                commit(6);
            }
            commit(lost ^ 1);
        }
        node.world.sim.advance(Duration::from_secs(1));
        let sim = node.world.sim.crash(SEED);
        let names = sim.disk().names(Path::new(ROOT)).into_iter().filter(|it| is_journal_name(it));
        let (name, mut erased) = (format!("t-{lost}"), 0);
        for path in names.map(|name| Path::new(ROOT).join(name)) {
            sim.disk().edit(&path, |file| {
                assert!(JournalHeader::decode(file).is_some());
                let has_log = |block: &&mut [u8]| block.windows(3).any(|it| it == name.as_bytes());
                for block in file.chunks_mut(BLOCK_BYTES).skip(1).filter(has_log) {
                    block.fill(0);
                    erased += 1;
                }
            });
        }
        assert!(erased > 0);
        assert!(Node::start(sim, 4, 1 << 20).has_reported_a_loss(), "{name}");
    }
}

/// The shard gets stuck at each step of a commit, also with the others' entries in its write. They
/// go on while both files fill up, and can delete a log.
#[test]
fn a_stuck_shard_stops_no_other_shard() {
    for steps in 0..40 {
        let node = Node::start(Sim::new(SEED + steps), 3, 512 << 10);
        let (sim, others) = (&node.world.sim, LOGS_PER_SHARD..node.logs.len());
        node.warm_up();
        (0..node.logs.len()).for_each(|index| node.send(index, 100));
        sim.run(usize::try_from(steps).expect("small"));
        sim.set_stuck_thread(Some(1));
        for round in 0..60 {
            others.clone().for_each(|index| node.send(index, 3_000));
            sim.advance(Duration::from_millis(if round == 0 { 600 } else { 1 }));
            let mut logs = node.logs[others.clone()].iter();
            assert!(logs.all(|log| log.offsets().ack_end() == end(log)), "{steps} {round}");
        }
        let last = node.logs.last().expect("it has logs").clone();
        sim.block_on(async move { last.close().await }).expect("closed");
        node.restart(steps, 3);
    }
}

#[test]
fn a_shard_without_appends_releases_its_entries_while_the_others_fill_the_journal() {
    let node = Node::start(Sim::new(SEED), 2, 512 << 10);
    node.warm_up();
    node.send(0, 100);
    let journaled = || node.volumes[1].disk().metering().writes().journaled_bytes.get();
    for _ in 0..300 {
        let before = journaled();
        node.send(LOGS_PER_SHARD, 100);
        node.world.sim.settle();
        assert!(journaled() > before);
    }
}

#[test]
fn the_last_shard_of_a_clean_shutdown_leaves_no_journal() {
    let node = Node::start(Sim::new(SEED), 3, 256 << 10);
    node.warm_up();
    node.warm_up();
    for volume in node.volumes.clone() {
        node.world.sim.block_on(async move { volume.close_journals().await });
        node.warm_up();
    }
    let names = node.world.sim.disk().names(Path::new(ROOT));
    assert!(!names.iter().any(|name| is_journal_name(name)), "{names:?}");
    node.restart(SEED, 3);
}
