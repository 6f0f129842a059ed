//! Imports onto the fake disk with a fault at each I/O step in turn, and at each step of the start
//! that has to finish one.
//!
//! Checked, after a shard has started: a topic that was said to be imported is there, one that was
//! refused is not and can be imported again, and one that is there has every batch.

#![expect(clippy::disallowed_methods, reason = "Kafka's directory is a real one")]

use std::{fs, sync::Arc};

use super::*;
use crate::{
    batch::{BatchBuilder, BatchOptions, HEADER_BYTES, NewRecord},
    io::{
        buf::Pool,
        fake::{Mount, Random, Sim, StepFault},
    },
    log::{inspect, is_deleted_name},
    meta::Image,
    planted::seeds::{assert_caught, run_seeds, seeds},
    shard::{LogDirectory, OfflinePartitions, Shard, ShardSetup},
    types::{Offset, ShardId},
};

const LOG_DIRS: [&str; 2] = ["/first", "/second"];
const TOPICS: [(&str, usize); 2] = [("orders", 2), ("users", 1)];
/// Of each partition; a segment has one batch of one record.
const SEGMENTS: i64 = 2;

/// Kafka's data directory, and the settings of the node.
struct Case {
    kafka: tempfile::TempDir,
    broker: BrokerConfig,
}

/// What the operator was told of each of [`TOPICS`]: whether it is there, if that was said.
type Told = [Option<bool>; 2];

fn partitions((topic, count): (&str, usize)) -> impl Iterator<Item = String> {
    (0..count).map(move |index| format!("{topic}-{index}"))
}

fn segment_name(base: i64) -> String {
    format!("{base:020}.log")
}

fn batch(base: i64, value: &[u8]) -> Vec<u8> {
    let (mut builder, mut bytes) = (BatchBuilder::new(), Vec::new());
    let record = NewRecord { timestamp_ms: 1, key: None, value: Some(value), headers: &[] };
    builder.push(&record).expect("it fits");
    let mut header = builder.finish(&BatchOptions::default(), &mut bytes).expect("it has one");
    (header.base_offset, header.partition_leader_epoch) = (Offset(base), LeaderEpoch(0));
    bytes[..HEADER_BYTES].copy_from_slice(&header.encode());
    bytes
}

impl Case {
    fn new(random: &mut Random) -> Self {
        let kafka = tempfile::tempdir().expect("a directory");
        for name in TOPICS.into_iter().flat_map(partitions) {
            let dir = kafka.path().join(name);
            fs::create_dir(&dir).expect("made");
            for base in 0..SEGMENTS {
                let bytes = batch(base, &random.bytes(3_000));
                fs::write(dir.join(segment_name(base)), bytes).expect("written");
            }
        }
        let mut broker = BrokerConfig::default();
        broker.log_dirs = LOG_DIRS.map(PathBuf::from).into();
        Self { kafka, broker }
    }

    fn begin(&self) -> Result<Import> {
        Import::begin(&[self.kafka.path().to_owned()], self.broker.clone())
    }

    /// Imports all topics, going on after a failure as the command does. A process that has
    /// crashed tells nothing of what it failed at.
    fn import(&self, sim: &Sim, fault: StepFault) -> Told {
        let _mount = Mount::of(sim.disk());
        let Ok(mut import) = self.begin() else { return [Some(false); 2] };
        TOPICS.map(|(name, count)| match import.topic(name, &Overrides::new()) {
            Ok(imported) => Some(imported.0 == count),
            Err(error) if fault == StepFault::Crash || error.to_string().contains(IN_DOUBT) => None,
            Err(error) => {
                let is_left = names(sim).any(|it| it.starts_with(name));
                assert!(!is_left || import.health.is_failed(), "copies take room after: {error}");
                Some(false)
            }
        })
    }

    fn image(&self, sim: &Sim) -> Arc<Image> {
        let _mount = Mount::of(sim.disk());
        let node = Stopped::open(self.broker.clone(), &DiskHealth::new());
        Arc::new(node.expect("a node starts after any crash").image().clone())
    }

    /// Starts the node and compares. Returns the topics that are not there.
    fn check(&self, sim: &Sim, told: Told) -> Vec<&'static str> {
        let image = self.image(sim);
        start_shard(sim, image.clone());
        assert!(!names(sim).any(|name| is_deleted_name(&name)), "a start removes half copies");
        let mut absent = Vec::new();
        for (topic, told) in TOPICS.into_iter().zip(told) {
            let found = image.topic(topic.0).map(|it| it.partitions.len());
            assert!(told.is_none_or(|told| told == found.is_some()), "{topic:?}: told {told:?}");
            if found.is_some() {
                assert_eq!(found, Some(topic.1));
                partitions(topic).for_each(|name| self.compare(sim, &name));
            } else {
                absent.push(topic.0);
            }
        }
        absent
    }

    fn compare(&self, sim: &Sim, name: &str) {
        let disk = sim.disk();
        let has_it = |dir: &&Path| disk.names(dir).iter().any(|it| it == name);
        let places: Vec<_> = LOG_DIRS.map(Path::new).into_iter().filter(has_it).collect();
        let [place] = places[..] else { panic!("{name} is in {places:?}") };
        let dir = place.join(name);
        for segment in (0..SEGMENTS).map(segment_name) {
            let source = fs::read(self.kafka.path().join(name).join(&segment)).expect("there");
            assert!(disk.content(&dir.join(&segment)) == Some(source), "{name}/{segment}");
        }
        let seen = sim.block_on(async move { inspect::verify(&disk, &dir).await }).expect("read");
        assert_eq!((seen.damage, seen.stats.log_end), (vec![], Offset(SEGMENTS)), "{name}");
    }

    /// A fault at a step of the import, a kill or a power cut, and the rest once more. Returns
    /// whether there is such a step.
    fn survive(&self, fault: StepFault, step: usize, is_killed: bool, luck: &mut Random) -> bool {
        let sim = Sim::new(luck.bits());
        fault.set(&sim.disk(), step);
        let told = self.import(&sim, fault);
        let is_met = !sim.disk().fault_lies_ahead();
        assert!(is_met || told == [Some(true); 2], "without a fault all is imported");
        let sim = if is_killed { sim.kill(luck.bits()) } else { sim.crash(luck.bits()) };
        let absent = self.check(&sim, told);
        let sim = sim.kill(luck.bits());
        {
            let _mount = Mount::of(sim.disk());
            let mut import = self.begin().expect("it begins again");
            for name in absent {
                import.topic(name, &Overrides::new()).expect("nothing is in its way");
            }
        }
        self.check(&sim.crash(luck.bits()), [Some(true); 2]);
        is_met
    }

    /// An import that is killed at step `killed_at`, and what it leaves.
    fn killed(&self, killed_at: usize, seed: u64) -> (Sim, Arc<Image>) {
        let sim = Sim::new(seed);
        StepFault::Crash.set(&sim.disk(), killed_at);
        self.import(&sim, StepFault::Crash);
        let sim = sim.kill(seed);
        let image = self.image(&sim);
        (sim, image)
    }

    /// Faults at the steps of a start that finds a topic whose copies are all strays; how many.
    fn survive_starts(&self, fault: StepFault, luck: &mut Random) -> usize {
        let is_made = |step: &usize| self.killed(*step, 0).1.topic(TOPICS[0].0).is_some();
        let killed_at = (0..).find(is_made).expect("it is made at some step");
        let survive = |step: &usize| {
            let (sim, image) = self.killed(killed_at, luck.bits());
            assert_eq!(names(&sim).filter(|name| name.ends_with("-stray")).count(), TOPICS[0].1);
            fault.set(&sim.disk(), *step);
            start_shard(&sim, image);
            let is_met = !sim.disk().fault_lies_ahead();
            self.check(&sim.crash(luck.bits()), [Some(true), Some(false)]);
            is_met
        };
        (0..).take_while(survive).count()
    }
}

/// All names in the node's directories.
fn names(sim: &Sim) -> impl Iterator<Item = String> {
    LOG_DIRS.into_iter().flat_map(|dir| sim.disk().names(Path::new(dir)))
}

fn start_shard(sim: &Sim, image: Arc<Image>) {
    let (env, pool, health) = (sim.env(), Pool::new(8 << 20), DiskHealth::new());
    let directory =
        |dir: &str| LogDirectory::new(&env, &pool, dir.into(), sim.disk(), health.clone());
    let setup = ShardSetup {
        id: ShardId(0),
        count: 1,
        directories: LOG_DIRS.map(directory).into(),
        env,
        pool,
        absent: Vec::new(),
        offline: OfflinePartitions::default(),
        image,
        groups: crate::group::Settings::default(),
        quotas: crate::quota::Settings::default(),
        rates: crate::io::rates::NodeRates::default(),
        disk_use: Default::default(),
        memory_bytes: 0,
    };
    sim.block_on(Shard::start_alone(setup));
    sim.settle();
}

/// Runs one seed; panics when something does not hold.
fn run(seed: u64) {
    crate::notice::HUSHED.set(true);
    let mut luck = Random::new(seed);
    let case = Case::new(&mut luck);
    for fault in StepFault::ALL {
        let [cut, killed] = [false, true].map(|is_killed| {
            (0..).take_while(|step| case.survive(fault, *step, is_killed, &mut luck)).count()
        });
        let starts = case.survive_starts(fault, &mut luck);
        let all = cut + killed + starts;
        println!("import, seed {seed}, {fault:?}: {all} steps met, {starts} in a start");
    }
}

/// After a failed flush the next topic was flushed on the same disk. A topic was said not to be
/// imported that was, and one that was not left its copies behind for good.
#[test]
fn nothing_is_half_imported_after_a_fault_at_any_step() {
    run_seeds(seeds().div_ceil(300), run);
}

#[test]
fn a_topic_that_is_made_before_its_names_are_durable_is_caught() {
    assert_caught(Bug::ImportUnsyncedNames, 1, run);
}
